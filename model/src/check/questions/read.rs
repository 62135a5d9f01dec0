//! Reads a condition. The crate `cel` parses the text. The names and types are then checked here
//! with those of the scenario.

use cel::common::ast::{CallExpr, Expr as Tree, LiteralValue, operators as cel_names};

use super::condition::{Condition, Expr, MAX_VARIABLES, Mentions, NULL, Quantifier, Relation};
use super::names::{Fact, NAMES, Name, Type};
use crate::check::limits::{MAX_CONDITION_DEPTH, MAX_TEXT_BYTES};
use crate::check::scenario::{Scenario, ScenarioError, nearest};

/// The type of a value, and the expression that computes it.
type Typed = (Type, Expr);
type Result<T> = core::result::Result<T, ScenarioError>;

const FORM: &str =
    "a condition reads like `A.claims(0) && !B.up`, with ==, !=, <, <=, >, >=, &&, ||, ! and brackets";

/// The stack on which a condition is parsed, in bytes. The parser of `cel` recurses for each link of
/// a chain such as `a.b.c`. This size holds the longest chain in a text of
/// [`MAX_TEXT_BYTES`]. Only the part that is used takes memory.
const PARSER_STACK_BYTES: usize = 256 << 20;

/// The depth at which the parser gives up. A condition meets [`MAX_CONDITION_DEPTH`] before that.
const PARSER_DEPTH: u16 = MAX_CONDITION_DEPTH as u16 + 8;

fn wrong<T>(text: impl Into<String>) -> Result<T> {
    Err(ScenarioError(text.into()))
}

struct Reader<'a> {
    scenario: &'a Scenario,
    variables: Vec<(String, Type)>,
    mentions: Mentions,
    /// How many values are being read within each other.
    depth: usize,
}

impl Condition {
    /// Reads a condition over the nodes, keys and operators of a scenario.
    ///
    /// # Errors
    /// If the condition is wrong. The error says why, and lists the names that exist.
    pub fn read(scenario: &Scenario, text: &str) -> Result<Self> {
        if text.len() > MAX_TEXT_BYTES {
            return wrong(format!("a condition has at most {MAX_TEXT_BYTES} bytes"));
        }
        std::thread::scope(|scope| {
            let parser = std::thread::Builder::new().stack_size(PARSER_STACK_BYTES);
            let parser = parser.spawn_scoped(scope, || Self::parse(scenario, text));
            let parser = parser.map_err(|e| ScenarioError(format!("no thread to read a condition: {e}")))?;
            parser.join().unwrap_or_else(|_| wrong(format!("condition `{text}`: {FORM}")))
        })
    }

    fn parse(scenario: &Scenario, text: &str) -> Result<Self> {
        let located = |ScenarioError(why)| ScenarioError(format!("condition `{text}`: {why}"));
        // This environment has no macros: `exists` and `all` are calls like others.
        let tree = cel::Env::default().parser().max_recursion_depth(PARSER_DEPTH).parse(text);
        let tree = tree.map_err(|errors| located(syntax(&errors)))?;
        let mut reader = Reader { scenario, variables: Vec::new(), mentions: Mentions::default(), depth: 0 };
        let root = reader.value(&tree.expr, Type::Bool).map_err(located)?;
        if reader.mentions.facts.is_empty() {
            return Err(located(ScenarioError(format!("it says nothing of the world; {FORM}"))));
        }
        Ok(Self { text: text.to_string(), root, mentions: reader.mentions })
    }
}

fn syntax(errors: &cel::ParseErrors) -> ScenarioError {
    let Some(first) = errors.errors.first() else { return ScenarioError(FORM.into()) };
    let (what, _) = first.msg.split_once(" expecting ").unwrap_or((&first.msg, ""));
    ScenarioError(format!("at character {}: {what}; {FORM}", first.pos.1))
}

impl Reader<'_> {
    /// Reads a value that must have this type.
    fn value(&mut self, tree: &Tree, wanted: Type) -> Result<Expr> {
        if let (Tree::Literal(LiteralValue::Int(number)), Type::Slot) = (tree, wanted) {
            let number = *number.inner();
            self.mentions.slot = true;
            let last = self.scenario.slots - 1;
            return match u16::try_from(number) {
                Ok(slot) if slot <= last => Ok(Expr::Value(number)),
                _ => wrong(format!("there is no slot {number}: the slots are 0 to {last}")),
            };
        }
        let (found, value) = self.any(tree)?;
        if found == wanted {
            return Ok(value);
        }
        let hint = match (found, wanted) {
            (Type::Node, Type::Bool) => {
                ": compare it with a node or with `null`, or ask `.up` whether it runs"
            }
            (Type::Opinion, _) => ": a name such as `.epoch` or `.fail` follows `sees(NODE)`",
            _ => "",
        };
        let (found, wanted) = (found.in_words(), wanted.in_words());
        wrong(format!("here is a value of type \"{found}\", and \"{wanted}\" is wanted{hint}"))
    }

    /// Reads a value of any type. The depth is limited, because evaluation recurses too.
    fn any(&mut self, tree: &Tree) -> Result<Typed> {
        if self.depth == MAX_CONDITION_DEPTH {
            return wrong(format!("more than {MAX_CONDITION_DEPTH} values are within each other"));
        }
        self.depth += 1;
        let value = self.by_kind(tree);
        self.depth -= 1;
        value
    }

    fn by_kind(&mut self, tree: &Tree) -> Result<Typed> {
        match tree {
            Tree::Ident(name) => self.named(name),
            Tree::Literal(LiteralValue::Boolean(b)) => Ok((Type::Bool, Expr::Value((*b.inner()).into()))),
            Tree::Literal(LiteralValue::Int(n)) => Ok((Type::Number, Expr::Value(*n.inner()))),
            Tree::Literal(LiteralValue::Null) => Ok((Type::Node, Expr::Value(NULL))),
            Tree::Literal(LiteralValue::String(text)) => wrong(format!(
                "the text {:?} can be compared with `copy(KEY)` and `get(KEY)` only; names of nodes and keys \
                 are written without quotes",
                text.inner()
            )),
            Tree::Select(select) => self.member(&select.operand.expr, &select.field, None),
            Tree::Call(call) => self.call(call),
            _ => wrong(FORM),
        }
    }

    fn named(&mut self, name: &str) -> Result<Typed> {
        if let Some(n) = self.variables.iter().rposition(|(variable, _)| variable == name) {
            return Ok((self.variables[n].1, Expr::Variable(n)));
        }
        let all = |count: usize| Expr::Value(((1u128 << count) - 1) as i64);
        let s = self.scenario;
        let is_node = s.nodes.iter().any(|n| n.name == name);
        match (name, is_node, s.keys.iter().any(|k| k.name == name)) {
            (_, true, true) => {
                wrong(format!("{name:?} is a node and a key: write node('{name}') or key('{name}')"))
            }
            (_, true, false) => self.node(name),
            (_, false, true) => self.key(name),
            ("nodes", ..) => Ok((Type::Nodes, all(s.nodes.len()))),
            ("keys", ..) => Ok((Type::Keys, all(s.keys.len()))),
            ("slots", ..) => Ok((Type::Slots, all(s.slots.into()))),
            _ => {
                let known = self.known_names();
                let near = match name {
                    "operator" => " (write `operator(1)` for the first one)".into(),
                    _ => nearest(name, known.iter().map(String::as_str)),
                };
                wrong(format!("nothing is called {name:?}{near}; there are {}", known.join(", ")))
            }
        }
    }

    /// Returns all names that may stand alone. A name such as `a-1` has to be quoted, because it
    /// would be read as a subtraction.
    fn known_names(&self) -> Vec<String> {
        let written = |function: &str, name: &String| {
            let is_plain = name.chars().all(|c| c.is_ascii_alphanumeric() || c == '_')
                && !name.starts_with(|c: char| c.is_ascii_digit());
            if is_plain { name.clone() } else { format!("{function}('{name}')") }
        };
        let variables = self.variables.iter().map(|(name, _)| name.clone());
        let nodes = self.scenario.nodes.iter().map(|n| written("node", &n.name));
        let keys = self.scenario.keys.iter().map(|k| written("key", &k.name));
        variables.chain(nodes).chain(keys).chain(["nodes", "keys", "slots"].map(String::from)).collect()
    }

    fn node(&mut self, name: &str) -> Result<Typed> {
        let position = self.scenario.position(name)?;
        self.mentions.nodes |= 1 << position;
        Ok((Type::Node, Expr::Value(position as i64)))
    }

    fn key(&mut self, name: &str) -> Result<Typed> {
        let keys = &self.scenario.keys;
        match keys.iter().position(|k| k.name == name) {
            Some(position) => Ok((Type::Key, Expr::Value(position as i64))),
            None => {
                let names: Vec<&str> = keys.iter().map(|k| k.name.as_str()).collect();
                wrong(format!("no key {name:?}; there are {}", names.join(", ")))
            }
        }
    }

    /// Reads a name that follows a dot.
    fn member(&mut self, target: &Tree, name: &str, argument: Option<&Tree>) -> Result<Typed> {
        let (of, value) = self.any(target)?;
        let names = || NAMES.iter().filter(|n| n.of == of);
        let Some(found) = names().find(|n| n.name == name) else {
            let known: Vec<&str> = names().map(|n| n.name).collect();
            let near = nearest(name, known.iter().copied());
            let what = of.in_words();
            return match known.as_slice() {
                [] => wrong(format!("nothing can stand behind \"{what}\" but exists, all, filter and size")),
                _ => {
                    let article = if what.starts_with(['a', 'e', 'i', 'o', 'u']) { "an" } else { "a" };
                    wrong(format!("{article} {what} has no {name:?}{near}; there are {}", known.join(", ")))
                }
            };
        };
        let with = match (found.takes, argument) {
            (Some(wanted), Some(argument)) => self.value(argument, wanted)?,
            (None, None) => Expr::Value(0),
            (Some(_), None) | (None, Some(_)) => return wrong(format!("it reads `{}`", form(found))),
        };
        self.mention(found.fact, &value);
        Ok((found.gives, Expr::Fact(found.fact, Box::new([value, with]))))
    }

    fn mention(&mut self, fact: Fact, of: &Expr) {
        self.mentions.facts.push(fact);
        if matches!(fact, Fact::Shard | Fact::SeenShard) {
            let reader = if let Expr::Fact(Fact::Sees, two) = of { &two[0] } else { of };
            self.mentions.shards_at |=
                if let Expr::Value(node @ 0..8) = *reader { 1 << node } else { u8::MAX };
        }
        if matches!(fact, Fact::SeenPfail | Fact::SeenFail) {
            self.mentions.suspected |= match of {
                Expr::Fact(Fact::Sees, two) => match two[1] {
                    Expr::Value(node) => 1 << node.clamp(0, 7),
                    _ => u8::MAX,
                },
                _ => u8::MAX,
            };
        }
    }

    fn call(&mut self, call: &CallExpr) -> Result<Typed> {
        let args: Vec<&Tree> = call.args.iter().map(|a| &a.expr).collect();
        let name = call.func_name.as_str();
        let Some(target) = &call.target else { return self.operation(name, &args) };
        match (name, args.as_slice()) {
            ("exists", [variable, test]) => self.each(Quantifier::Exists, &target.expr, variable, test),
            ("all", [variable, test]) => self.each(Quantifier::All, &target.expr, variable, test),
            ("filter", [variable, test]) => self.each(Quantifier::Filter, &target.expr, variable, test),
            ("exists" | "all" | "filter", _) => wrong(format!("it reads `nodes.{name}(n, CONDITION)`")),
            ("size", []) => {
                let (of, value) = self.any(&target.expr)?;
                match of.member() {
                    Some(_) => Ok((Type::Number, Expr::Count(Box::new(value)))),
                    None => wrong("`size()` counts nodes, keys or slots"),
                }
            }
            (_, [] | [_]) => self.member(&target.expr, name, args.first().copied()),
            _ => wrong(format!("nothing is called {name:?} that has {} values in brackets", args.len())),
        }
    }

    fn each(&mut self, kind: Quantifier, of: &Tree, variable: &Tree, test: &Tree) -> Result<Typed> {
        let (several, members) = self.any(of)?;
        let (Some(member), Tree::Ident(name)) = (several.member(), variable) else {
            return wrong("it reads `nodes.exists(n, CONDITION)`, with nodes, keys or slots");
        };
        if self.variables.len() == MAX_VARIABLES {
            return wrong(format!("more than {MAX_VARIABLES} variables within each other"));
        }
        let number = self.variables.len();
        self.variables.push((name.clone(), member));
        let test = self.value(test, Type::Bool);
        self.variables.pop();
        let gives = if kind == Quantifier::Filter { several } else { Type::Bool };
        Ok((gives, Expr::Each(kind, number, Box::new([members, test?]))))
    }

    /// Reads an operator such as `==`, or a function.
    fn operation(&mut self, name: &str, args: &[&Tree]) -> Result<Typed> {
        let relation = match name {
            cel_names::EQUALS => Some(Relation::Equal),
            cel_names::NOT_EQUALS => Some(Relation::NotEqual),
            cel_names::LESS => Some(Relation::Less),
            cel_names::LESS_EQUALS => Some(Relation::LessOrEqual),
            cel_names::GREATER => Some(Relation::Greater),
            cel_names::GREATER_EQUALS => Some(Relation::GreaterOrEqual),
            _ => None,
        };
        if let (Some(relation), [a, b]) = (relation, args) {
            return self.compare(relation, a, b);
        }
        let mut all = |wanted: Type| args.iter().map(|a| self.value(a, wanted)).collect::<Result<Vec<_>>>();
        let two = |values: Vec<Expr>| {
            values.try_into().map(Box::<[Expr; 2]>::new).map_err(|_| ScenarioError(FORM.into()))
        };
        match (name, args) {
            (cel_names::LOGICAL_AND, _) => Ok((Type::Bool, Expr::And(two(all(Type::Bool)?)?))),
            (cel_names::LOGICAL_OR, _) => Ok((Type::Bool, Expr::Or(two(all(Type::Bool)?)?))),
            (cel_names::ADD, _) => Ok((Type::Number, Expr::Add(two(all(Type::Number)?)?))),
            (cel_names::SUBSTRACT, _) => Ok((Type::Number, Expr::Subtract(two(all(Type::Number)?)?))),
            (cel_names::LOGICAL_NOT, [one]) => {
                Ok((Type::Bool, Expr::Not(Box::new(self.value(one, Type::Bool)?))))
            }
            (cel_names::CONDITIONAL, [test, yes, no]) => {
                let test = self.value(test, Type::Bool)?;
                let (kind, yes) = self.any(yes)?;
                Ok((kind, Expr::If(Box::new([test, yes, self.value(no, kind)?]))))
            }
            ("node", [Tree::Literal(LiteralValue::String(name))]) => self.node(name.inner()),
            ("key", [Tree::Literal(LiteralValue::String(name))]) => self.key(name.inner()),
            ("operator", [Tree::Literal(LiteralValue::Int(number))]) => {
                let (number, count) = (*number.inner(), self.scenario.operators.len());
                match usize::try_from(number) {
                    Ok(n) if (1..=count).contains(&n) => Ok((Type::Operator, Expr::Value(number - 1))),
                    _ => wrong(format!("there is no operator {number}: the world has {count}")),
                }
            }
            (cel_names::INDEX, _) => wrong("values stand in round brackets, as in `A.owner(0)`"),
            _ if name.starts_with(|c: char| c.is_alphabetic()) => wrong(format!(
                "there is no function {name:?}; there are node(\"A\"), key(\"k\") and operator(1)"
            )),
            _ => wrong(format!("the operation {name:?} is not there; {FORM}")),
        }
    }

    fn compare(&mut self, relation: Relation, a: &Tree, b: &Tree) -> Result<Typed> {
        // A literal gets its type from the other side, so the other side is read first.
        let swapped = matches!(a, Tree::Literal(_)) && !matches!(b, Tree::Literal(_));
        let (first, second) = if swapped { (b, a) } else { (a, b) };
        let (kind, first) = self.any(first)?;
        let second = self.comparable(kind, second)?;
        let is_equality = matches!(relation, Relation::Equal | Relation::NotEqual);
        if !is_equality && !matches!(kind, Type::Number | Type::Slot) {
            return wrong(format!("a {} can be compared with == and != only", kind.in_words()));
        }
        let two = if swapped { [second, first] } else { [first, second] };
        Ok((Type::Bool, Expr::Compare(relation, Box::new(two))))
    }

    /// Reads the other side of a comparison with a value of this type.
    fn comparable(&mut self, kind: Type, other: &Tree) -> Result<Expr> {
        let texts = kind.texts();
        match other {
            Tree::Literal(LiteralValue::String(text)) if !texts.is_empty() => {
                match texts.iter().position(|t| *t == text.inner()) {
                    Some(n) => Ok(Expr::Value(n as i64)),
                    None => {
                        wrong(format!("it is never {:?}; it is one of {}", text.inner(), texts.join(", ")))
                    }
                }
            }
            Tree::Ident(name) if texts.contains(&name.as_str()) => {
                wrong(format!("{name} is a text, so it stands in quotes: '{name}'"))
            }
            _ if kind == Type::Opinion => {
                wrong("a name such as `.fail` or `.epoch` must follow `sees(NODE)` before it can be compared")
            }
            _ if matches!(kind, Type::Nodes | Type::Keys | Type::Slots) => {
                wrong(format!("a value of type \"{}\" can't be compared", kind.in_words()))
            }
            _ => self.value(other, kind),
        }
    }
}

/// Returns how a name is written, with its brackets.
fn form(name: &Name) -> String {
    match name.takes {
        Some(takes) => format!("{}({})", name.name, takes.in_words().to_uppercase()),
        None => name.name.to_string(),
    }
}

impl Name {
    /// Returns how the name is written, with its brackets.
    pub(crate) fn form(&self) -> String {
        form(self)
    }
}
