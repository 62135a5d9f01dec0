//! Writes the elements of an SVG file: text of a known size, boxes and arrows.

use std::fmt::Write;

use slotproof_model::check::world::Channel;

use super::escaped;

/// The width of a character and the height of a line, in pixels. Each text element states its
/// length, so another font does not change the layout.
pub(super) const CHARACTER: usize = 7;
pub(super) const LINE: usize = 15;

/// The rules begin with the picture's class, because they also reach a page that embeds it.
const STYLE: &str = "\
.run{--ground:#fff;--text:#1d2430;--faint:#596173;--line:#b9bfcc;--box:#f1f3f8;--mark:#fff0c2;--fault:#b3261e;--bus:#1f6fb5;--data:#b85c00}
@media(prefers-color-scheme:dark){.run{--ground:#14181f;--text:#e6e9ef;--faint:#a8afbd;--line:#4d5668;--box:#222935;--mark:#40340e;--fault:#ff8a80;--bus:#6db3f2;--data:#f0a352}}
.run text{font:11.6px monospace;fill:var(--text);white-space:pre}.run text.faint{fill:var(--faint)}.run text.strong{font-weight:bold}.run text.fault{fill:var(--fault);font-weight:bold}
.run .ground{fill:var(--ground)}.run .mark{fill:var(--mark)}.run .life{stroke:var(--line)}.run .box{fill:var(--box);stroke:var(--line)}
.run .head{fill:var(--ground);stroke:var(--text)}.run .alarm{fill:var(--ground);stroke:var(--fault)}.run .fold{fill:var(--ground);stroke:var(--line);stroke-dasharray:4 3}
.run .command,.run .reply{color:var(--text)}.run .bus{color:var(--bus)}.run .data{color:var(--data)}
.run .shaft{fill:none;stroke:currentColor;stroke-width:1.3}.run .reply .shaft{stroke-dasharray:5 3}.run .data .shaft{stroke-width:2.6}
.run .tip{fill:currentColor}.run .cross{stroke:var(--fault);stroke-width:2}";

/// A rectangle.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Area {
    pub(super) x: usize,
    pub(super) y: usize,
    pub(super) width: usize,
    pub(super) height: usize,
}

/// The layers of a picture, from the back to the front.
#[derive(Clone, Copy)]
pub(super) enum Layer {
    Background,
    Lines,
    Front,
}

/// The course of an arrow, which ends horizontally.
#[derive(Clone, Copy, Debug)]
pub(super) struct Route {
    pub(super) from_x: usize,
    pub(super) to_x: usize,
    pub(super) y: usize,
    pub(super) delay: Option<Delay>,
}

/// The first part of an arrow that begins above its end.
#[derive(Clone, Copy, Debug)]
pub(super) struct Delay {
    pub(super) sent_y: usize,
    /// Where the arrow runs down.
    pub(super) track_x: usize,
}

/// A picture that is being drawn.
#[derive(Default)]
pub(super) struct Canvas {
    layers: [String; 3],
    /// The areas that texts cover.
    pub(super) texts: Vec<Area>,
}

impl Canvas {
    fn add(&mut self, layer: Layer, element: std::fmt::Arguments<'_>) {
        let _ = writeln!(self.layers[layer as usize], "{element}");
    }

    pub(super) fn rectangle(&mut self, layer: Layer, class: &str, Area { x, y, width, height }: Area) {
        self.add(
            layer,
            format_args!(
                r#"<rect class="{class}" x="{x}" y="{y}" width="{width}" height="{height}" rx="3"/>"#
            ),
        );
    }

    pub(super) fn lifeline(&mut self, x: usize, top: usize, bottom: usize) {
        self.add(Layer::Background, format_args!(r#"<path class="life" d="M{x} {top}V{bottom}"/>"#));
    }

    /// Writes lines below each other, and returns where the last one ends.
    pub(super) fn write(&mut self, x: usize, y: usize, class: &str, lines: &[String]) -> usize {
        for (i, line) in lines.iter().enumerate().filter(|(_, line)| !line.is_empty()) {
            let area = Area { x, y: y + i * LINE, width: line.chars().count() * CHARACTER, height: LINE };
            let base = area.y + LINE - 4;
            let text = escaped(line);
            self.add(
                Layer::Front,
                format_args!(
                    r#"<text class="{class}" x="{x}" y="{base}" textLength="{}">{text}</text>"#,
                    area.width
                ),
            );
            self.texts.push(area);
        }
        y + lines.len() * LINE
    }

    pub(super) fn arrow(&mut self, Route { from_x, to_x, y, delay }: Route, channel: Channel, is_lost: bool) {
        let ahead = |x: usize, by: isize| x.saturating_add_signed(if from_x < to_x { by } else { -by });
        let neck = ahead(to_x, if is_lost { 0 } else { -8 });
        let shaft = match delay {
            None => format!(r#"<path class="shaft" d="M{from_x} {y}H{neck}"/>"#),
            Some(Delay { sent_y, track_x }) => {
                let down = format!("H{}Q{track_x} {sent_y} {track_x} {}", ahead(track_x, -6), sent_y + 6);
                let across = format!("V{}Q{track_x} {y} {} {y}", y - 6, ahead(track_x, 6));
                format!(
                    r#"<circle class="tip" cx="{from_x}" cy="{sent_y}" r="3"/><path class="shaft" d="M{from_x} {sent_y}{down}{across}H{neck}"/>"#
                )
            }
        };
        let tip = if is_lost {
            format!(r#"<path class="cross" d="M{} {}l8 8m0 -8l-8 8"/>"#, to_x - 4, y - 4)
        } else {
            format!(r#"<path class="tip" d="M{to_x} {y}L{neck} {}v8Z"/>"#, y - 4)
        };
        let class = match channel {
            Channel::Reply => "reply",
            Channel::Bus => "bus",
            Channel::Data => "data",
            _ => "command",
        };
        self.add(Layer::Lines, format_args!(r#"<g class="{class}">{shaft}{tip}</g>"#));
    }

    /// Returns the text of the file.
    pub(super) fn svg(&self, title: &str, width: usize, height: usize) -> String {
        format!(
            "<svg xmlns=\"http://www.w3.org/2000/svg\" class=\"run\" viewBox=\"0 0 {width} {height}\" \
             width=\"{width}\" height=\"{height}\" role=\"img\">\n<title>{}</title>\n<style>{STYLE}</style>\n\
             <rect class=\"ground\" width=\"100%\" height=\"100%\"/>\n{}</svg>\n",
            escaped(title),
            self.layers.concat()
        )
    }
}

/// Returns the width of the longest line, in pixels.
pub(super) fn width_of(lines: &[String]) -> usize {
    lines.iter().map(|line| line.chars().count()).max().unwrap_or(0) * CHARACTER
}

/// Splits a text into lines of at most `width` characters. Longer words are cut, after a hyphen if possible.
pub(super) fn wrapped(text: &str, width: usize) -> Vec<String> {
    let mut lines = vec![String::new()];
    for word in text.split_whitespace() {
        let mut word: Vec<char> = crate::text::printable(word).chars().collect();
        let used = lines.last().map_or(0, |line| line.chars().count());
        if used > 0 && used + 1 + word.len() > width {
            lines.push(String::new());
        }
        while word.len() > width {
            let hyphen = word[..width].iter().rposition(|c| *c == '-');
            let rest = word.split_off(hyphen.map_or(width, |at| at + 1));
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
