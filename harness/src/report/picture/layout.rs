//! Places the steps of a run in rows. A row is as high as its texts, so nothing overlaps. A message
//! that is in flight during other steps runs down in the gap between two lanes, where no box is.

use std::ops::Range;

use slotproof_model::check::world::{Event, Interaction, Participant, SentAt, Sequence, Story, Transmission};

use super::canvas::{Area, CHARACTER, Canvas, Delay, LINE, Layer, Route, width_of, wrapped};
use super::content::{self, Notes};
use super::legend::{self, Symbol};
use crate::report::check::violation_in_words;

const PADDING: usize = 10;
/// The width of the column of step numbers.
const NUMBERS: usize = 36;
/// The gap between the boxes of two lanes, and the places in it where a late message can run down.
const GAP: usize = 28;
const TRACKS: [isize; 5] = [0, -5, 5, -10, 10];
/// The width of an operator's or a client's lane, whose boxes have little text.
const NARROW_LANE: usize = 160;
const MIN_WIDTH: usize = 560;

/// A diagram that is being drawn from the top down.
pub(super) struct Diagram<'a> {
    story: &'a Story,
    sequence: &'a Sequence,
    lanes: Vec<(Participant, Range<usize>)>,
    pub(super) canvas: Canvas,
    pub(super) width: usize,
    /// Where the drawn part ends.
    pub(super) y: usize,
    /// The vertical extent of each step so far. Folded steps share one.
    pub(super) rows: Vec<Range<usize>>,
    pub(super) routes: Vec<Route>,
    symbols: Vec<Symbol>,
}

pub(super) fn draw<'a>(title: &str, story: &'a Story, sequence: &'a Sequence) -> Diagram<'a> {
    let mut diagram = Diagram::new(story, sequence);
    diagram.write_across(PADDING, "strong", &headline(story));
    diagram.write_across(PADDING, "faint", title);
    let start = content::start(story);
    if let Some(facts) = start.get(&None) {
        diagram.write_across(PADDING, "faint", &format!("At the start: {}", facts.join("; ")));
    }
    diagram.y += PADDING;
    let top = diagram.y;
    diagram.draw_heads(&start);
    diagram.draw_steps();
    diagram.finish(top);
    diagram
}

fn headline(story: &Story) -> String {
    match story.property.as_str() {
        "" => story.complaint.clone(),
        property => format!("Violation: {}", violation_in_words(property)),
    }
}

/// Joins neighbouring facts as long as they fit on one line.
fn packed(facts: &[String], columns: usize) -> Vec<String> {
    let mut lines: Vec<String> = Vec::new();
    for fact in facts {
        match lines.last_mut() {
            Some(line) if line.len() + 2 + fact.len() <= columns => *line += &format!(", {fact}"),
            _ => lines.push(fact.clone()),
        }
    }
    lines
}

fn middle(lane: &Range<usize>) -> usize {
    lane.start.midpoint(lane.end)
}

impl<'a> Diagram<'a> {
    fn new(story: &'a Story, sequence: &'a Sequence) -> Self {
        let node_width = if story.nodes.len() <= 3 { 280 } else { 218 };
        let mut lanes = Vec::new();
        let mut x = NUMBERS;
        for participant in content::lanes(story, sequence) {
            let width = if matches!(participant, Participant::Node(_)) { node_width } else { NARROW_LANE };
            lanes.push((participant, x..x + width));
            x += width;
        }
        Self {
            story,
            sequence,
            lanes,
            canvas: Canvas::default(),
            width: x.max(MIN_WIDTH),
            y: PADDING,
            rows: Vec::new(),
            routes: Vec::new(),
            symbols: Vec::new(),
        }
    }

    pub(super) fn svg(&self) -> String {
        self.canvas.svg(&headline(self.story), self.width, self.y)
    }

    /// Returns the horizontal extent of a lane, or that of all lanes.
    fn lane(&self, participant: Option<&Participant>) -> Range<usize> {
        let found = self.lanes.iter().find(|(owner, _)| Some(owner) == participant);
        found.map_or(NUMBERS..self.width, |(_, lane)| lane.clone())
    }

    fn write_across(&mut self, x: usize, class: &str, text: &str) {
        self.y = self.canvas.write(x, self.y, class, &wrapped(text, (self.width - 2 * x) / CHARACTER));
    }

    /// Draws a box across all lanes.
    fn draw_band(&mut self, frame: &str, class: &str, text: &str) {
        let y = self.y;
        let lines = wrapped(text, (self.width - 4 * PADDING) / CHARACTER);
        let area = Area { x: PADDING, y, width: self.width - 2 * PADDING, height: lines.len() * LINE + 8 };
        self.canvas.rectangle(Layer::Front, frame, area);
        self.canvas.write(2 * PADDING, y + 4, class, &lines);
        self.y += area.height + PADDING;
    }

    /// Draws a box in the middle of a lane, and returns where it ends.
    fn draw_box(
        &mut self,
        lane: &Range<usize>,
        frame: &str,
        heading: Option<&str>,
        notes: &[String],
    ) -> usize {
        let columns = (lane.len() - GAP - 8) / CHARACTER;
        let heading = heading.map_or(Vec::new(), |text| wrapped(text, columns));
        let notes = if frame == "head" { packed(notes, columns) } else { notes.to_vec() };
        let notes = Vec::from_iter(notes.iter().flat_map(|note| wrapped(note, columns)));
        let width = width_of(&heading).max(width_of(&notes)) + 8;
        let height = (heading.len() + notes.len()) * LINE + 4;
        let x = middle(lane) - width / 2;
        self.canvas.rectangle(Layer::Front, frame, Area { x, y: self.y, width, height });
        let heading_x = if frame == "head" { middle(lane) - width_of(&heading) / 2 } else { x + 4 };
        let y = self.canvas.write(
            heading_x,
            self.y + 2,
            if frame == "alarm" { "fault" } else { "strong" },
            &heading,
        );
        self.canvas.write(x + 4, y, "", &notes);
        self.y + height
    }

    fn draw_heads(&mut self, notes: &Notes) {
        let mut bottom = self.y;
        for (participant, lane) in self.lanes.clone() {
            let facts = notes.get(&Some(participant.clone())).map_or(&[][..], Vec::as_slice);
            bottom = bottom.max(self.draw_box(
                &lane,
                "head",
                Some(content::name(self.story, &participant)),
                facts,
            ));
        }
        self.y = bottom + PADDING;
    }

    fn draw_steps(&mut self) {
        let Self { story, sequence, .. } = *self;
        while let Some((event, step)) =
            story.events.get(self.rows.len()).zip(sequence.steps.get(self.rows.len()))
        {
            let done = self.rows.len();
            if story.repeats_from == Some(done) {
                self.draw_band("fold", "strong", "The steps below repeat forever.");
            }
            let top = self.y;
            let count = content::routine_steps(story, sequence, done).max(1);
            if count > 1 {
                let text = format!(
                    "Steps {} to {} are routine: no node gains or loses a key, a slot or a role.",
                    done + 1,
                    done + count
                );
                self.draw_band("fold", "faint", &text);
            } else {
                self.draw_step(event, step);
            }
            self.rows.resize(done + count, top..self.y);
        }
    }

    fn draw_step(&mut self, event: &Event, step: &Interaction) {
        let top = self.y;
        let number = [(self.rows.len() + 1).to_string()];
        let class = if event.is_deciding { "strong" } else { "faint" };
        self.canvas.write(NUMBERS.saturating_sub(6 + width_of(&number)), top + 2, class, &number);
        // The message that causes the step stands above the changes, and its consequences below them.
        let causes = usize::from(step.messages.first().is_some_and(|message| !message.is_lost));
        let (cause, consequences) = step.messages.split_at(causes);
        cause.iter().for_each(|message| self.draw_message(message, event.is_deciding));
        self.draw_changes(event, step);
        consequences.iter().for_each(|message| self.draw_message(message, event.is_deciding));
        self.y = self.y.max(top + LINE) + 7;
        if event.is_deciding {
            let area = Area { x: 0, y: top - 3, width: self.width, height: self.y - top };
            self.canvas.rectangle(Layer::Background, "mark", area);
            self.symbols.push(Symbol::Deciding);
        }
    }

    fn draw_changes(&mut self, event: &Event, step: &Interaction) {
        let mut notes = content::changes(self.story, event, step);
        let action = step.action.as_deref().or(event.is_fault.then_some(&event.text));
        if action.is_some() {
            notes.entry(step.at.clone()).or_default();
        }
        let mut bottom = self.y;
        for (participant, notes) in &notes {
            let heading = action.filter(|_| *participant == step.at);
            let (frame, symbol) = if heading.is_some() && event.is_fault {
                ("alarm", Symbol::Fault)
            } else {
                ("box", Symbol::State)
            };
            bottom = bottom.max(self.draw_box(&self.lane(participant.as_ref()), frame, heading, notes) + 2);
            self.symbols.push(symbol);
            if participant.is_none() {
                self.y = bottom;
            }
        }
        self.y = bottom;
    }

    fn draw_message(&mut self, message: &Transmission, is_marked: bool) {
        let sender = self.lane(Some(&message.from));
        let from_x = middle(&sender);
        let receiver_x = middle(&self.lane(Some(&message.to)));
        let goes_right = from_x < receiver_x;
        let short_by = if message.is_lost { 16 } else { 0 };
        let to_x = if goes_right { receiver_x - short_by } else { receiver_x + short_by };
        let gap_x = if goes_right { sender.end } else { sender.start };
        let delay =
            self.sent_y(message).map(|sent_y| Delay { sent_y, track_x: self.free_track(gap_x, sent_y) });

        // The label stands above the arrow's last part. If that is short, the label goes on beyond it.
        let start_x = delay.map_or(from_x, |delay| delay.track_x);
        let to_edge = if goes_right { self.width - start_x } else { start_x - NUMBERS };
        let room = start_x.abs_diff(to_x).max(if delay.is_some() { 320 } else { 240 }).min(to_edge);
        let indent = if delay.is_some() { GAP / 2 } else { 8 };
        let label = wrapped(&message.label, (room - 2 * indent) / CHARACTER);
        let width = width_of(&label);
        let x = if goes_right { start_x + indent } else { start_x - indent - width };
        let behind = Area { x, y: self.y, width, height: label.len() * LINE - 1 };
        self.canvas.rectangle(Layer::Front, if is_marked { "mark" } else { "ground" }, behind);
        let y = self.canvas.write(x, self.y, "", &label) + 3;

        let route = Route { from_x, to_x, y, delay };
        self.canvas.arrow(route, message.channel, message.is_lost);
        self.routes.push(route);
        self.symbols.push(Symbol::Arrow(message.channel));
        self.symbols.extend(delay.map(|_| Symbol::Late));
        self.symbols.extend(message.is_lost.then_some(Symbol::Lost));
        self.y = y + 6;
    }

    /// Returns where a message begins if another step has happened since it was sent. One from
    /// the previous step is level, unless it would then seem to overtake another one from that step, or to
    /// leave after the fault that loses it.
    fn sent_y(&self, &Transmission { sent, is_lost, .. }: &Transmission) -> Option<usize> {
        let row = |step: usize| self.rows.get(step.checked_sub(1)?);
        let mut later = self.sequence.steps[self.rows.len() + 1..].iter().flat_map(|step| &step.messages);
        let has_follower = later.any(|message| message.sent == sent);
        match sent {
            SentAt::In(step) if step < self.rows.len() || has_follower || is_lost => Some(row(step)?.end - 5),
            SentAt::Before(step) => Some(row(step)?.start - 5),
            _ => None,
        }
    }

    /// Returns the place in a gap that the fewest other messages use below `sent_y`. The messages of
    /// one step share a line.
    fn free_track(&self, gap_x: usize, sent_y: usize) -> usize {
        let others = || self.routes.iter().filter(|route| route.y > sent_y).filter_map(|route| route.delay);
        let tracks = TRACKS.into_iter().map(|offset| gap_x.saturating_add_signed(offset));
        tracks
            .min_by_key(|x| others().filter(|delay| delay.track_x == *x && delay.sent_y != sent_y).count())
            .unwrap_or(gap_x)
    }

    /// Draws the lifelines from `top` on, the names again, the result and the legend.
    fn finish(&mut self, top: usize) {
        for (_, lane) in &self.lanes {
            self.canvas.lifeline(middle(lane), top, self.y);
        }
        self.draw_heads(&Notes::new());
        if !self.story.property.is_empty() {
            self.draw_band("head", "strong", &format!("Result: {}", self.story.complaint));
        }
        let room = Area { x: PADDING, y: self.y, width: self.width - 2 * PADDING, height: 0 };
        self.y = legend::draw(&mut self.canvas, &self.symbols, room) + PADDING;
    }
}
