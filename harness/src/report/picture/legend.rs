//! The legend below a diagram. It explains only the symbols that were drawn.

use slotproof_model::check::world::Channel;

use super::canvas::{Area, Canvas, Delay, LINE, Layer, Route, width_of};

/// The width of the sample of a symbol.
const SAMPLE: usize = 30;

/// A part of a diagram that needs an explanation.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Symbol {
    Arrow(Channel),
    Late,
    Lost,
    State,
    Fault,
    Deciding,
}

const MEANINGS: [(Symbol, &str); 9] = [
    (Symbol::Arrow(Channel::Command), "command"),
    (Symbol::Arrow(Channel::Reply), "reply"),
    (Symbol::Arrow(Channel::Bus), "cluster bus"),
    (Symbol::Arrow(Channel::Data), "migration or replication"),
    (Symbol::Late, "sent at the dot, then in flight"),
    (Symbol::Lost, "never arrives"),
    (Symbol::State, "event or new state"),
    (Symbol::Fault, "injected fault"),
    (Symbol::Deciding, "deciding step: the property is violated from here on"),
];

/// Draws the legend from the top left corner of `room`, and returns where it ends.
pub(super) fn draw(canvas: &mut Canvas, drawn: &[Symbol], room: Area) -> usize {
    let Area { mut x, mut y, .. } = room;
    for (symbol, meaning) in MEANINGS.into_iter().filter(|(symbol, _)| drawn.contains(symbol)) {
        let text = [meaning.to_string()];
        let width = SAMPLE + 8 + width_of(&text);
        if x + width > room.x + room.width {
            x = room.x;
            y += LINE + 6;
        }
        let level = Route { from_x: x, to_x: x + SAMPLE, y: y + LINE / 2, delay: None };
        let area = Area { x, y, width: SAMPLE, height: LINE };
        match symbol {
            Symbol::Arrow(channel) => canvas.arrow(level, channel, false),
            Symbol::Late => {
                let delay = Some(Delay { sent_y: y + 1, track_x: x + 12 });
                canvas.arrow(Route { y: y + LINE - 2, delay, ..level }, Channel::Command, false);
            }
            Symbol::Lost => canvas.arrow(level, Channel::Command, true),
            Symbol::State => canvas.rectangle(Layer::Front, "box", area),
            Symbol::Fault => canvas.rectangle(Layer::Front, "alarm", area),
            Symbol::Deciding => canvas.rectangle(Layer::Front, "mark", area),
        }
        canvas.write(x + SAMPLE + 8, y, "faint", &text);
        x += width + 22;
    }
    y + LINE
}
