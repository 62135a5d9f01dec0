//! Reads the text of a specification. `docs/design/proof.md` explains its words.

use std::collections::{BTreeMap, VecDeque};

use super::language::{
    Action, Formula, Invariant, Kind, MOST_NAMES, Name, Quantifier, Relation, Sort, Spec, Update,
};

/// The greatest depth of a formula.
const MOST_DEPTH: usize = 64;

type Read<T> = Result<T, String>;

#[derive(Default)]
struct Parser<'t> {
    /// The words that are left, each with its line.
    words: VecDeque<(&'t str, usize)>,
    taken: Vec<&'t str>,
    line: usize,
    depth: usize,
    spec: Spec,
    /// Each `define`: its parameter and its words.
    defined: BTreeMap<&'t str, (&'t str, Vec<&'t str>)>,
    bound: Vec<usize>,
    /// The variables that were used without being bound.
    free: Vec<usize>,
}

pub(super) fn parse(text: &str) -> Read<Spec> {
    let lines = text.lines().zip(1..);
    let words = lines.flat_map(|(line, number)| words(line).into_iter().map(move |word| (word, number)));
    let mut parser = Parser { words: words.collect(), ..Parser::default() };
    while !parser.words.is_empty() {
        parser.statement().map_err(|why| format!("line {}: {why}", parser.line))?;
    }
    Ok(parser.spec)
}

fn words(line: &str) -> Vec<&str> {
    let (mut rest, mut all) = (line.trim_start(), Vec::new());
    while let Some(first) = rest.chars().next().filter(|first| *first != '#') {
        let length = match first {
            '"' => rest[1..].find('"').map_or(rest.len(), |end| end + 2),
            _ if is_letter(first) => rest.find(|it| !is_letter(it)).unwrap_or(rest.len()),
            _ if [":=", "!=", "->"].iter().any(|sign| rest.starts_with(sign)) => 2,
            _ => first.len_utf8(),
        };
        all.push(&rest[..length]);
        rest = rest[length..].trim_start();
    }
    all
}

fn is_letter(letter: char) -> bool {
    letter.is_ascii_alphabetic() || letter == '_'
}

impl<'t> Parser<'t> {
    fn statement(&mut self) -> Read<()> {
        self.bound.clear();
        let is_fair = self.skip("fair");
        match self.next()? {
            word @ ("action" | "environment") => self.action(word == "action", is_fair)?,
            word @ ("sort" | "ordered") => {
                let name = self.label()?;
                self.spec.sorts.push(Sort { name, is_ordered: word == "ordered" });
                while self.words.front().is_some_and(|(_, line)| *line == self.line) {
                    let text = self.word()?.into();
                    self.add_name(Name { text, sort: self.spec.sorts.len() - 1, is_constant: false })?;
                }
            }
            "const" => {
                let name = Name { text: self.label()?, sort: self.sort()?, is_constant: true };
                self.add_name(name)?;
            }
            "given" => self.declare(Kind::Given)?,
            "state" => self.declare(Kind::State)?,
            "hidden" => self.declare(Kind::Hidden)?,
            "fact" => self.declare(Kind::Fact)?,
            "define" => {
                let (name, parameter) = (self.word()?, self.one_argument()?);
                self.expect(":")?;
                let length = self.words.iter().take_while(|(_, line)| *line == self.line).count();
                let body = self.words.drain(..length).map(|(word, _)| word).collect();
                self.defined.insert(name, (parameter, body));
            }
            "assumption" => self.sentence().map(|words| self.spec.assumptions.push(words))?,
            "axiom" => self.closed().map(|axiom| self.spec.axioms.push(axiom))?,
            "initially" => self.spec.initially = self.updates()?,
            word @ ("theorem" | "invariant") => {
                let name = self.word()?.into();
                let words = (word == "theorem").then(|| self.sentence()).transpose()?;
                self.expect(":")?;
                let formula = self.closed()?;
                self.spec.invariants.push(Invariant { name, words, formula });
            }
            "goal" => {
                let words = self.sentence()?;
                self.expect(":")?;
                let formula = self.closed()?;
                self.spec.goals.push((words, formula));
            }
            other => return Err(format!("no statement begins with `{other}`")),
        }
        self.require_bound()
    }

    fn declare(&mut self, kind: Kind) -> Read<()> {
        let relation = Relation { name: self.word()?.into(), kind, sorts: self.list(Self::sort)? };
        self.spec.relations.push(relation);
        Ok(())
    }

    fn add_name(&mut self, name: Name) -> Read<()> {
        self.spec.names.push(name);
        (self.spec.names.len() <= MOST_NAMES).then_some(()).ok_or("too many variables and constants".into())
    }

    fn action(&mut self, is_of_node: bool, is_fair: bool) -> Read<()> {
        let (name, parameters) = (self.word()?.into(), self.list(Self::variable)?);
        self.bound.clone_from(&parameters);
        let event = self.skip("on").then(|| self.word().map(String::from)).transpose()?;
        let mut action = Action { name, is_of_node, is_fair, parameters, event, ..Action::default() };
        while self.skip("require") {
            self.taken.clear();
            let formula = self.formula()?;
            action.required.push((formula, self.text()));
        }
        while self.skip("assume") {
            action.assumed.push(self.formula()?);
        }
        action.updates = self.updates()?;
        if is_of_node && !self.spec.is_local(&action) {
            return Err(format!("a node cannot know alone whether it may take `{}`", action.name));
        }
        self.spec.actions.push(action);
        Ok(())
    }

    fn updates(&mut self) -> Read<Vec<Update>> {
        let mut all: Vec<Update> = Vec::new();
        while self.skip("set") || self.skip("tell") || self.skip(",") {
            self.require_bound()?;
            let (relation, arguments) = self.application()?;
            let (each, outer) = (std::mem::take(&mut self.free), self.bound.len());
            self.bound.extend(&each);
            let is_repeated = all.iter().any(|earlier| earlier.relation == relation)
                || arguments.iter().filter(|it| each.contains(it)).count() > each.len();
            let kind = self.spec.relations[relation].kind;
            let value = match kind {
                _ if is_repeated => return Err("a relation or a variable stands twice".into()),
                Kind::Given => return Err("a given relation does not change".into()),
                Kind::Fact if self.skip("if") => {
                    Formula::Or(vec![Formula::Holds(relation, arguments.clone()), self.formula()?])
                }
                Kind::Fact => Formula::And(Vec::new()),
                Kind::State | Kind::Hidden => self.expect(":=").and_then(|()| self.formula())?,
            };
            self.bound.truncate(outer);
            all.push(Update { relation, arguments, each, value });
        }
        Ok(all)
    }

    /// Reads a formula that holds for all values of its free variables.
    fn closed(&mut self) -> Read<Formula> {
        let formula = self.formula()?;
        Ok(self.free.drain(..).fold(formula, |inner, name| Formula::For(Quantifier::All, name, inner.into())))
    }

    fn formula(&mut self) -> Read<Formula> {
        let any =
            |it: &mut Self| it.joined("or", Formula::Or, &|it| it.joined("and", Formula::And, &Self::nested));
        let left = any(self)?;
        Ok(if self.skip("->") { Formula::Or(vec![Formula::Not(left.into()), any(self)?]) } else { left })
    }

    fn joined(
        &mut self,
        word: &str,
        join: fn(Vec<Formula>) -> Formula,
        part: &dyn Fn(&mut Self) -> Read<Formula>,
    ) -> Read<Formula> {
        let mut all = vec![part(self)?];
        while self.skip(word) {
            all.push(part(self)?);
        }
        Ok(if all.len() == 1 { all.remove(0) } else { join(all) })
    }

    fn nested(&mut self) -> Read<Formula> {
        self.depth += 1;
        let formula =
            if self.depth > MOST_DEPTH { Err("the formula is too deep".into()) } else { self.simple() };
        self.depth -= 1;
        formula
    }

    fn simple(&mut self) -> Read<Formula> {
        let word = self.words.front().map_or("", |(word, _)| *word);
        if self.spec.relations.iter().any(|relation| relation.name == word) {
            return self.application().map(|(relation, arguments)| Formula::Holds(relation, arguments));
        }
        if self.spec.names.iter().any(|name| name.text == word) {
            return self.comparison();
        }
        match self.next()? {
            "true" => Ok(Formula::And(Vec::new())),
            "false" => Ok(Formula::Or(Vec::new())),
            "not" => Ok(Formula::Not(self.nested()?.into())),
            "(" => self.formula().and_then(|inner| self.expect(")").map(|()| inner)),
            "all" => self.quantified(Quantifier::All),
            "some" => self.quantified(Quantifier::Some),
            "most" => self.quantified(Quantifier::Most),
            _ => {
                let (parameter, body) =
                    self.defined.get(word).cloned().ok_or(format!("`{word}` is unknown"))?;
                let (length, argument) = (self.taken.len() - 1, self.one_argument()?);
                self.taken.truncate(length);
                for word in ["("].into_iter().chain(body).chain([")"]).rev() {
                    self.words.push_front((if word == parameter { argument } else { word }, self.line));
                }
                self.nested()
            }
        }
    }

    fn quantified(&mut self, quantifier: Quantifier) -> Read<Formula> {
        let name = self.variable()?;
        if quantifier == Quantifier::Most && self.spec.names[name].sort != 0 {
            return Err("`most` counts only the first sort".into());
        }
        self.expect(":")?;
        self.bound.push(name);
        let inner = self.formula()?;
        self.bound.pop();
        Ok(Formula::For(quantifier, name, inner.into()))
    }

    fn comparison(&mut self) -> Read<Formula> {
        let (left, sign, right) = (self.term()?, self.next()?, self.term()?);
        let sort = self.spec.names[left].sort;
        match sign {
            _ if self.spec.names[right].sort != sort => Err("the two sides have different sorts".into()),
            "=" => Ok(Formula::Equal(left, right)),
            "!=" => Ok(Formula::Not(Formula::Equal(left, right).into())),
            "<" if self.spec.sorts[sort].is_ordered => Ok(Formula::Less(left, right)),
            _ => Err(format!("`{sign}` does not compare this sort")),
        }
    }

    fn application(&mut self) -> Read<(usize, Vec<usize>)> {
        let word = self.word()?;
        let relation = self
            .spec
            .relations
            .iter()
            .position(|it| it.name == word)
            .ok_or(format!("`{word}` is no relation"))?;
        let arguments = self.list(Self::term)?;
        let fits =
            arguments.iter().map(|it| &self.spec.names[*it].sort).eq(&self.spec.relations[relation].sorts);
        fits.then_some((relation, arguments)).ok_or(format!("`{word}` has other arguments"))
    }

    fn term(&mut self) -> Read<usize> {
        let word = self.word()?;
        let name =
            self.spec.names.iter().position(|it| it.text == word).ok_or(format!("`{word}` is unknown"))?;
        if !(self.spec.names[name].is_constant || self.bound.contains(&name) || self.free.contains(&name)) {
            self.free.push(name);
        }
        Ok(name)
    }

    fn variable(&mut self) -> Read<usize> {
        let word = self.word()?;
        self.spec
            .names
            .iter()
            .position(|it| it.text == word && !it.is_constant)
            .ok_or(format!("`{word}` is no variable"))
    }

    fn require_bound(&self) -> Read<()> {
        self.free
            .first()
            .map_or(Ok(()), |name| Err(format!("`{}` is not bound", self.spec.names[*name].text)))
    }

    fn sort(&mut self) -> Read<usize> {
        let word = self.word()?;
        self.spec.sorts.iter().position(|sort| sort.name == word).ok_or(format!("`{word}` is no sort"))
    }

    /// Reads items in parentheses. Without parentheses there are none.
    fn list(&mut self, item: fn(&mut Self) -> Read<usize>) -> Read<Vec<usize>> {
        let mut all = Vec::new();
        while self.skip(if all.is_empty() { "(" } else { "," }) {
            all.push(item(self)?);
        }
        if all.is_empty() { Ok(all) } else { self.expect(")").map(|()| all) }
    }

    fn one_argument(&mut self) -> Read<&'t str> {
        self.expect("(")?;
        self.word().and_then(|word| self.expect(")").map(|()| word))
    }

    fn label(&mut self) -> Read<String> {
        self.word().and_then(|word| self.expect(":").map(|()| word.into()))
    }

    fn sentence(&mut self) -> Read<String> {
        Ok(self.next()?.trim_matches('"').into())
    }

    /// Returns the words that were taken last, as they are written.
    fn text(&self) -> String {
        let mut text = String::new();
        for (word, before) in self.taken.iter().zip(["("].iter().chain(&self.taken)) {
            let is_call = *word == "(" && self.spec.relations.iter().any(|it| it.name == *before);
            text += if is_call || *before == "(" || [")", ",", ":"].contains(word) { "" } else { " " };
            text += word;
        }
        text
    }

    fn word(&mut self) -> Read<&'t str> {
        let word = self.next()?;
        word.starts_with(is_letter).then_some(word).ok_or(format!("a name must stand in place of `{word}`"))
    }

    fn expect(&mut self, word: &str) -> Read<()> {
        self.skip(word).then_some(()).ok_or(format!("`{word}` is missing"))
    }

    fn skip(&mut self, word: &str) -> bool {
        self.words.front().is_some_and(|(next, _)| *next == word) && self.next().is_ok()
    }

    fn next(&mut self) -> Read<&'t str> {
        let (word, line) = self.words.pop_front().ok_or("the text ends too early")?;
        self.line = line;
        self.taken.push(word);
        Ok(word)
    }
}
