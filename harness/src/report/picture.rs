//! Draws a run as a sequence diagram (SVG). Time goes down, and each operator, node and client has
//! a lane. `content` chooses what is shown, `layout` places it, and `canvas` writes it.

mod canvas;
mod content;
mod layout;
mod legend;
#[cfg(test)]
mod tests;

use slotproof_model::check::world::{Sequence, Story};

/// Returns the sequence diagram of a run as the text of an SVG file. A search has the story and the
/// sequence in [`Judged`](slotproof_model::check::world::Judged).
pub fn diagram(title: &str, story: &Story, sequence: &Sequence) -> String {
    layout::draw(title, story, sequence).svg()
}

/// Is like [`diagram`], for a story alone. Only nodes have lanes then, and no message looks late.
pub fn picture(title: &str, story: &Story) -> String {
    diagram(title, story, &story.into())
}

/// Escapes a text for XML or HTML. Control characters become [visible](crate::text::printable).
pub fn escaped(text: &str) -> String {
    let text = crate::text::printable(text);
    text.replace('&', "&amp;").replace('<', "&lt;").replace('>', "&gt;").replace('"', "&quot;")
}
