//! Turns the Markdown of `docs/` into HTML. Links to other documents become plain text, because a
//! report has no copy of them.

use slotproof::report::picture::escaped;

use crate::cli::explain::with_links;

/// Returns paragraphs and lists. A list has one level.
pub(super) fn blocks(markdown: &str) -> String {
    let mut html = String::new();
    for block in markdown.split("\n\n") {
        for run in parts(block).chunk_by(|a, b| a.0 == b.0) {
            let element = run[0].0;
            if element == "p" {
                html.push_str(&format!("<p>{}</p>\n", inline(&run[0].1)));
            } else {
                let items = run.iter().map(|(_, text)| format!("<li>{}</li>", inline(text)));
                html.push_str(&format!("<{element}>{}</{element}>\n", items.collect::<String>()));
            }
        }
    }
    html
}

/// Splits a block into a paragraph and the items of lists. Each has the name of an HTML element: of
/// the paragraph, or of its list.
fn parts(block: &str) -> Vec<(&'static str, String)> {
    let is_number = |word: &str| word.strip_suffix('.').is_some_and(|n| n.parse::<u8>().is_ok());
    let mut parts: Vec<(&str, String)> = Vec::new();
    for line in block.lines().map(str::trim).filter(|line| !line.is_empty()) {
        let (element, text) = match line.split_once(' ') {
            Some(("-", text)) => ("ul", text),
            Some((number, text)) if is_number(number) => ("ol", text),
            _ => ("p", line),
        };
        match parts.last_mut() {
            // The line goes on with the paragraph or the item above it.
            Some((_, above)) if element == "p" => above.push_str(&format!(" {text}")),
            _ => parts.push((element, text.to_string())),
        }
    }
    parts
}

/// Returns a text with links to web pages, code and bold words.
pub(super) fn inline(markdown: &str) -> String {
    let link = |name: &str, address: &str| match address.starts_with("https://") {
        true => format!("<a href=\"{}\">{}</a>", escaped(address), escaped(name)),
        false => escaped(name),
    };
    let text = with_links(markdown, escaped, link);
    marked(&marked(&text, "**", "b"), "`", "code")
}

/// Puts each text between two marks into an element.
fn marked(text: &str, mark: &str, element: &str) -> String {
    let mut html = String::new();
    for (i, part) in text.split(mark).enumerate() {
        if i % 2 == 1 {
            html.push_str(&format!("<{element}>{part}</{element}>"));
        } else {
            html.push_str(part);
        }
    }
    html
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn markdown_becomes_escaped_html() {
        let text = "**Source**: [redis `#1`](https://e/?a&b), [H1](x.md#h1)\nand `[1<-A]`\n\n\
                    1. one\n   more\n2. two";
        let html = "<p><b>Source</b>: <a href=\"https://e/?a&amp;b\">redis <code>#1</code></a>, H1 and \
                    <code>[1&lt;-A]</code></p>\n<ol><li>one more</li><li>two</li></ol>\n";
        assert_eq!(blocks(text), html);
        assert_eq!(blocks("two:\n  - a\n    b\n  - c"), "<p>two:</p>\n<ul><li>a b</li><li>c</li></ul>\n");
    }
}
