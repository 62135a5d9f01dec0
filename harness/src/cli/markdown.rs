//! Turns the Markdown of `docs/` into plain text and into HTML. Links to other documents lose their
//! address, because a terminal or a report has no copy of them.

use pulldown_cmark::{Event, Parser, Tag, TagEnd, html};

fn is_web_page(address: &str) -> bool {
    address.starts_with("https://")
}

/// Removes `**`, and puts the web addresses of links in parentheses. The lines stay as they are.
pub(super) fn plain(markdown: &str) -> String {
    let mut edits = Vec::new();
    for (event, whole) in Parser::new(markdown).into_offset_iter() {
        let (start, end) = (whole.start, whole.end);
        match event {
            Event::Start(Tag::Strong) => edits.extend([(start, start + 2, None), (end - 2, end, None)]),
            Event::Start(Tag::Link { dest_url, .. }) if let Some(name) = markdown[whole].rfind("](") => {
                let address = is_web_page(&dest_url).then(|| format!(" ({dest_url})"));
                edits.extend([(start, start + 1, None), (start + name, end, address)]);
            }
            _ => {}
        }
    }
    edits.sort();
    let mut text = markdown.to_owned();
    for (start, end, new) in edits.into_iter().rev() {
        text.replace_range(start..end, &new.unwrap_or_default());
    }
    text
}

/// Returns the HTML of paragraphs and lists.
pub(super) fn blocks(markdown: &str) -> String {
    html_of(Parser::new(markdown))
}

/// Returns the HTML of one paragraph's content.
pub(super) fn inline(markdown: &str) -> String {
    html_of(
        Parser::new(markdown)
            .filter(|it| !matches!(it, Event::Start(Tag::Paragraph) | Event::End(TagEnd::Paragraph))),
    )
}

fn html_of<'a>(events: impl Iterator<Item = Event<'a>>) -> String {
    let (mut text, mut has_address) = (String::new(), false);
    let shown = events.filter_map(|event| match event {
        Event::Start(Tag::Link { ref dest_url, .. }) => {
            has_address = is_web_page(dest_url);
            has_address.then_some(event)
        }
        Event::End(TagEnd::Link) => has_address.then_some(event),
        Event::Html(text) | Event::InlineHtml(text) => Some(Event::Text(text)),
        _ => Some(event),
    });
    html::push_html(&mut text, shown);
    text
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn markdown_becomes_plain_text() {
        let text = plain("**a** [b](c.md) [**d**](https://e) `[1<-A]` f [");
        assert_eq!(text, "a b d (https://e) `[1<-A]` f [");
    }

    #[test]
    fn markdown_becomes_escaped_html() {
        let text = "**Source**: [redis `#1`](https://e/?a&b), [H1](x.md#h1) and `[1<-A]` <i>";
        let html = "<strong>Source</strong>: <a href=\"https://e/?a&amp;b\">redis <code>#1</code></a>, H1 and \
                    <code>[1&lt;-A]</code> &lt;i&gt;";
        assert_eq!(inline(text), html);
        assert_eq!(
            blocks("two:\n  - a\n    b\n  - c"),
            "<p>two:</p>\n<ul>\n<li>a\nb</li>\n<li>c</li>\n</ul>\n"
        );
    }
}
