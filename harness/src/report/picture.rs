//! Draws a counterexample as a sequence diagram (SVG). Each step is a row. On the left stands what
//! happens. On the right each node has a column, with the arriving message and the changes at the
//! node. Rows are as high as their longest text, so nothing overlaps.

use std::fmt::Write;

use slotproof_model::check::world::{Arrow, Change, Event, Story};

/// Colours of nodes and of the connections that they open. They differ clearly on light and dark
/// backgrounds, also for people with colour blindness.
const COLOURS: [&str; 8] =
    ["#3a86c8", "#dd7722", "#2e9950", "#cc4455", "#9966cc", "#a08020", "#2a9d9d", "#c05a9a"];
/// Width of a character and height of a line, in pixels. Each text element states its length, so
/// another font does not change the layout.
const CHARACTER: usize = 7;
const LINE: usize = 16;
const PADDING: usize = 8;
/// The number of characters in a line of the left part, and in a line of a node's column.
const LEFT: usize = 46;
const COLUMN: usize = 28;

const STYLE: &str = "\
svg{--ground:#fff;--text:#1d2430;--faint:#667;--line:#c4c9d4;--box:#f3f5f9;--mark:#fff0c2;--fault:#b3261e}
@media(prefers-color-scheme:dark){svg{--ground:#14181f;--text:#e6e9ef;--faint:#a0a7b5;--line:#454d5c;--box:#222935;--mark:#4a3c10;--fault:#ff8a80}}
text{font:12px monospace;fill:var(--text);white-space:pre}.faint{fill:var(--faint)}.fault{fill:var(--fault)}.strong{font-weight:bold}
.ground{fill:var(--ground)}.life{stroke:var(--line)}.box{fill:var(--box);stroke:var(--line)}.mark{fill:var(--mark)}";

/// A rectangle that nothing else may cover: a text, or a box with texts.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
struct Area {
    x: usize,
    y: usize,
    width: usize,
    height: usize,
}

/// A picture that is being drawn.
struct Picture<'a> {
    nodes: &'a [String],
    svg: String,
    /// Elements below everything else: the background of the deciding step.
    marks: String,
    /// The areas that texts cover.
    texts: Vec<Area>,
}

/// Returns the picture of a run as the text of an SVG file.
pub fn picture(title: &str, story: &Story) -> String {
    draw(title, story).0
}

fn draw(title: &str, story: &Story) -> (String, Vec<Area>) {
    let mut p = Picture { nodes: &story.nodes, svg: String::new(), marks: String::new(), texts: Vec::new() };
    let width = p.column(story.nodes.len()) + PADDING;
    let all = (width - 2 * PADDING) / CHARACTER;
    let mut y = PADDING;
    y = p.lines(PADDING, y, "faint", &wrapped(title, all));
    let broken = match story.property.as_str() {
        "" => story.complaint.clone(),
        property => format!("{property} is violated: {}", story.complaint),
    };
    y = p.lines(PADDING, y, "strong", &wrapped(&broken, all)) + PADDING;
    for (i, name) in story.nodes.iter().enumerate() {
        let (x, colour) = (p.column(i), colour(i));
        let w = COLUMN * CHARACTER;
        p.add(format_args!("<rect x=\"{x}\" y=\"{y}\" width=\"{w}\" height=\"4\" fill=\"{colour}\"/>"));
        p.lines(x, y + 6, "strong", &wrapped(name, COLUMN));
    }
    let names = story.nodes.iter().map(|name| wrapped(name, COLUMN).len()).max().unwrap_or(1);
    y += 6 + names * LINE + PADDING;
    let top = y;
    y = p.start(story, y);
    for (n, event) in story.events.iter().enumerate() {
        if story.repeats_from == Some(n) {
            y = p.lines(PADDING, y, "strong", &["then for ever:".to_string()]);
        }
        y = p.event(n + 1, event, y, width);
    }
    let legend = "An arrow has the colour of the node that opened the connection. It is dashed if it goes back to that node. \
                  Thin arrows are on the cluster bus, and thick ones on a connection for data.";
    let mark = if p.marks.is_empty() {
        ""
    } else {
        " The marked step decides: from there on the property stays violated."
    };
    let bottom = y;
    y = p.lines(PADDING, y + PADDING, "faint", &wrapped(&format!("{legend}{mark}"), all)) + PADDING;
    let mut svg = format!(
        "<svg xmlns=\"http://www.w3.org/2000/svg\" viewBox=\"0 0 {width} {y}\" width=\"{width}\" height=\"{y}\" role=\"img\">\n\
         <title>{}</title>\n<style>{STYLE}</style>\n<rect class=\"ground\" width=\"100%\" height=\"100%\"/>\n",
        escaped(&broken)
    );
    svg.push_str(&p.marks);
    for i in 0..story.nodes.len() {
        let x = p.middle(i);
        let _ = writeln!(svg, "<line class=\"life\" x1=\"{x}\" y1=\"{top}\" x2=\"{x}\" y2=\"{bottom}\"/>");
    }
    (svg + &p.svg + "</svg>\n", p.texts)
}

fn colour(node: usize) -> &'static str {
    COLOURS[node % COLOURS.len()]
}

impl Picture<'_> {
    /// Returns where the column of a node begins.
    fn column(&self, node: usize) -> usize {
        2 * PADDING + LEFT * CHARACTER + node * (COLUMN * CHARACTER + 2 * PADDING)
    }

    fn middle(&self, node: usize) -> usize {
        self.column(node) + COLUMN * CHARACTER / 2
    }

    fn add(&mut self, element: std::fmt::Arguments<'_>) {
        let _ = writeln!(self.svg, "{element}");
    }

    /// Writes lines below each other, and returns where the last one ends.
    fn lines(&mut self, x: usize, y: usize, class: &str, lines: &[String]) -> usize {
        for (i, line) in lines.iter().enumerate() {
            let text = line.trim_start();
            // Not every program keeps leading spaces, so the text is shifted instead.
            let x = x + (line.len() - text.len()) * CHARACTER;
            let (top, width) = (y + i * LINE, text.chars().count() * CHARACTER);
            if width > 0 {
                let (base, text) = (top + LINE - 4, escaped(text));
                self.add(format_args!(
                    "<text class=\"{class}\" x=\"{x}\" y=\"{base}\" textLength=\"{width}\">{text}</text>"
                ));
                self.texts.push(Area { x, y: top, width, height: LINE });
            }
        }
        y + lines.len() * LINE
    }

    /// Draws a box with text in a node's column, and returns where it ends.
    fn note(&mut self, node: usize, y: usize, lines: &[String]) -> usize {
        if lines.is_empty() {
            return y;
        }
        let (x, width, height) = (self.column(node), COLUMN * CHARACTER + PADDING, lines.len() * LINE + 6);
        self.add(format_args!(
            "<rect class=\"box\" x=\"{}\" y=\"{y}\" width=\"{width}\" height=\"{height}\" rx=\"3\"/>",
            x - PADDING / 2
        ));
        self.lines(x, y + 2, "", lines);
        y + height
    }

    /// Shows the state at the start: facts about a node in its column, all others on the left.
    fn start(&mut self, story: &Story, y: usize) -> usize {
        let mut left = vec!["   start".to_string()];
        let mut end = y;
        for line in story.start.in_full(&story.nodes) {
            let (subject, text) = line.split_once(": ").unwrap_or(("", &line));
            match self.nodes.iter().position(|name| name == subject) {
                Some(node) => {
                    let lines: Vec<String> =
                        text.split(", ").flat_map(|fact| wrapped(fact, COLUMN)).collect();
                    end = end.max(self.note(node, y, &lines));
                }
                None => left.extend(indented(&line)),
            }
        }
        end.max(self.lines(PADDING, y, "faint", &left)) + PADDING
    }

    fn event(&mut self, number: usize, event: &Event, y: usize, width: usize) -> usize {
        let fault = if event.is_fault { " (fault)" } else { "" };
        let mut text = indented(&format!("{}{fault}", event.text));
        if let Some(first) = text.first_mut() {
            first.replace_range(..3, &format!("{number:>2} "));
        }
        let class = match (event.is_deciding, event.is_fault) {
            (_, true) => "fault",
            (true, _) => "strong",
            _ => "",
        };
        let mut left = self.lines(PADDING, y, class, &text);
        let mut right = y;
        if let Some(arrow) = event.arrow {
            self.arrow(arrow, y + LINE / 2);
            right += LINE;
        }
        let mut ends = vec![right; self.nodes.len()];
        for (subject, changes) in &event.changes {
            if let Some(node) = self.nodes.iter().position(|name| name == subject) {
                let lines: Vec<String> =
                    changes.iter().flat_map(|change| wrapped(&change.to_string(), COLUMN)).collect();
                ends[node] = self.note(node, ends[node], &lines);
            } else if let Some(key) = subject.strip_prefix("key ") {
                left = self.key(key, changes, left, &mut ends);
            } else {
                let changes: Vec<String> = changes.iter().map(Change::to_string).collect();
                left = self.lines(
                    PADDING,
                    left,
                    "faint",
                    &indented(&format!("{subject}: {}", changes.join(", "))),
                );
            }
        }
        for message in &event.sent {
            left = self.lines(PADDING, left, "faint", &indented(message));
        }
        let end = ends.into_iter().fold(left, usize::max) + PADDING;
        if event.is_deciding {
            let (top, height) = (y - PADDING / 2, end - y);
            let _ = writeln!(
                self.marks,
                "<rect class=\"mark\" x=\"0\" y=\"{top}\" width=\"{width}\" height=\"{height}\"/>"
            );
        }
        end
    }

    /// Shows changed copies of a key in the columns of their nodes, and its other changes on the
    /// left.
    fn key(&mut self, key: &str, changes: &[Change], mut left: usize, ends: &mut [usize]) -> usize {
        for change in changes {
            let node = change.name.strip_prefix("at ").and_then(|at| self.nodes.iter().position(|n| n == at));
            let value = change.after.as_deref().unwrap_or("no copy");
            if let Some(node) = node {
                ends[node] = self.note(node, ends[node], &wrapped(&format!("key {key}: {value}"), COLUMN));
            } else {
                left = self.lines(PADDING, left, "faint", &indented(&format!("key {key}: {change}")));
            }
        }
        left
    }

    fn arrow(&mut self, arrow: Arrow, y: usize) {
        let (from, to) = (self.middle(arrow.from), self.middle(arrow.to));
        let colour = colour(arrow.opener);
        let dashes = if arrow.opener == arrow.to { " stroke-dasharray=\"6 4\"" } else { "" };
        let width = if arrow.is_migrate { 5 } else { 2 };
        let back = if from < to { to - 8 } else { to + 8 };
        self.add(format_args!(
            "<line x1=\"{from}\" y1=\"{y}\" x2=\"{back}\" y2=\"{y}\" stroke=\"{colour}\" stroke-width=\"{width}\"{dashes}/>"
        ));
        self.add(format_args!(
            "<path d=\"M{to} {y}L{back} {}L{back} {}Z\" fill=\"{colour}\"/>",
            y - 5,
            y + 5
        ));
    }
}

/// Splits a text into lines for the left part, with room for the number of a step.
fn indented(text: &str) -> Vec<String> {
    wrapped(text, LEFT - 3).into_iter().map(|line| format!("   {line}")).collect()
}

/// Splits a text into lines of at most `width` characters. Longer words are cut.
fn wrapped(text: &str, width: usize) -> Vec<String> {
    let mut lines = vec![String::new()];
    for word in text.split_whitespace() {
        let mut word: Vec<char> = crate::text::printable(word).chars().collect();
        let used = lines.last().map_or(0, |line| line.chars().count());
        if used > 0 && used + 1 + word.len() > width {
            lines.push(String::new());
        }
        while word.len() > width {
            let rest = word.split_off(width);
            lines.last_mut().expect("a line").extend(word);
            lines.push(String::new());
            word = rest;
        }
        let line = lines.last_mut().expect("a line");
        if !line.is_empty() {
            line.push(' ');
        }
        line.extend(word);
    }
    lines
}

/// Escapes a text for XML or HTML. Control characters become [visible](crate::text::printable).
pub fn escaped(text: &str) -> String {
    let text = crate::text::printable(text);
    text.replace('&', "&amp;").replace('<', "&lt;").replace('>', "&gt;").replace('"', "&quot;")
}

#[cfg(test)]
mod tests {
    use slotproof_model::check::explore::Explorer;
    use slotproof_model::check::scenario::Scenario;
    use slotproof_model::check::world::World;

    use super::*;

    fn story(world: &str, property: &str) -> Story {
        let world = World::new(Scenario::built_in(world).expect("it ships")).expect("a world");
        let report = World::explored(Explorer::new(&world).properties(world.all_properties()), 1);
        world.story(property, report.counterexample(property).expect("violated"))
    }

    #[test]
    fn the_picture_of_the_readme_is_the_one_that_is_drawn() {
        let path = concat!(env!("CARGO_MANIFEST_DIR"), "/../docs/pictures/abort-during-ask.svg");
        let drawn = picture("abort-during-ask (rules: redis_7_0)", &story("abort-during-ask", "S6"));
        if std::env::var_os("SLOTPROOF_WRITE_TABLES").is_some() {
            std::fs::write(path, &drawn).expect("the file can be written");
        }
        let there = std::fs::read_to_string(path).unwrap_or_default();
        assert!(
            there == drawn,
            "out of date: SLOTPROOF_WRITE_TABLES=1 cargo test -p slotproof --lib picture"
        );
    }

    fn overlap(a: &Area, b: &Area) -> bool {
        a.x < b.x + b.width && b.x < a.x + a.width && a.y < b.y + b.height && b.y < a.y + a.height
    }

    fn is_clear(texts: &[Area]) -> bool {
        texts.iter().enumerate().all(|(i, a)| texts[i + 1..].iter().all(|b| !overlap(a, b)))
    }

    #[test]
    fn no_text_covers_another_one() {
        for (world, property) in
            [("gossip-2-reset", "L2"), ("power-loss-after-takeover", "S6"), ("failover-old-epoch", "L4")]
        {
            let (svg, texts) = draw(world, &story(world, property));
            assert!(texts.len() > 20 && is_clear(&texts), "{world}");
            assert!(svg.contains("class=\"mark\""), "{world}: the deciding step is marked");
        }
        let area = Area { x: 0, y: 0, width: 10, height: 10 };
        assert!(!is_clear(&[area, Area { x: 9, y: 9, ..area }]), "a text that covers another one is found");
    }

    #[test]
    fn a_key_that_moves_has_an_arrow_and_so_has_the_answer() {
        let story = story("power-loss-after-takeover", "S6");
        let arrows = story.events.iter().filter_map(|event| event.arrow).filter(|arrow| arrow.is_migrate);
        assert_eq!(arrows.map(|a| (a.from, a.to, a.opener)).collect::<Vec<_>>(), [(0, 1, 0), (1, 0, 0)]);
        assert_eq!(picture("", &story).matches("stroke-width=\"5\"").count(), 2);
    }

    #[test]
    fn five_nodes_and_forty_steps_have_room() {
        let mut long = story("power-loss-after-takeover", "S6");
        for name in ["a-node-with-a-name-that-is-longer-than-its-column", "E"] {
            long.nodes.push(name.to_string());
        }
        let events = long.events.clone();
        long.events = events.into_iter().cycle().take(40).collect();
        for (i, event) in long.events.iter_mut().enumerate() {
            event.arrow = Some(Arrow { from: i % 5, to: (i + 2) % 5, opener: i % 5, is_migrate: i % 2 == 0 });
        }
        assert!(is_clear(&draw("long", &long).1));
    }

    #[test]
    fn lines_are_not_longer_than_they_may_be() {
        assert_eq!(wrapped("ab cd efghijk l", 5), ["ab cd", "efghi", "jk l"]);
        assert_eq!(wrapped("", 5), [""]);
        assert_eq!(escaped("a<b> & \"c\""), "a&lt;b&gt; &amp; &quot;c&quot;");
    }
}
