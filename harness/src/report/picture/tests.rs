use std::path::{Path, PathBuf};

use slotproof_model::check::explore::Counterexample;
use slotproof_model::check::retrace::{follow, read};
use slotproof_model::check::scenario::Scenario;
use slotproof_model::check::world::{Arrow, Channel, Participant, SentAt, Transmission, World};

use super::canvas::{Area, wrapped};
use super::layout::{Diagram, draw};
use super::*;

fn docs() -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR")).join("../docs")
}

fn counterexamples() -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR")).join("../proofs/counterexamples")
}

/// Returns a stored counterexample.
fn run(name: &str, property: &str) -> (Story, Sequence) {
    let world = World::new(Scenario::built_in(name).expect("it ships")).expect("a world");
    let text = std::fs::read_to_string(counterexamples().join(format!("{name}/{property}.txt")));
    let (path, departure) = follow(&world, &read(&text.expect("a file")).expect("steps")[0]);
    assert_eq!(departure, None, "{name}");
    let found = Counterexample { path, lasso: None };
    (world.story(property, &found), world.sequence(&found))
}

fn drawn(name: &str, property: &str) -> String {
    let (story, sequence) = run(name, property);
    diagram(&format!("{name} (rules: redis_7_0)"), &story, &sequence)
}

fn messages(sequence: &Sequence) -> impl Iterator<Item = (usize, &Transmission)> {
    (1..)
        .zip(&sequence.steps)
        .flat_map(|(number, step)| step.messages.iter().map(move |message| (number, message)))
}

fn overlap(a: &Area, b: &Area) -> bool {
    a.x < b.x + b.width && b.x < a.x + a.width && a.y < b.y + b.height && b.y < a.y + a.height
}

/// Whether each text is within the picture, and covers no other one.
fn is_legible(diagram: &Diagram<'_>) -> bool {
    let texts = &diagram.canvas.texts;
    let is_inside = |text: &Area| text.x + text.width <= diagram.width && text.y + text.height <= diagram.y;
    texts.iter().enumerate().all(|(i, a)| is_inside(a) && texts[i + 1..].iter().all(|b| !overlap(a, b)))
}

#[test]
fn the_picture_of_the_readme_is_the_one_that_is_drawn() {
    let path = docs().join("pictures/abort-during-ask.svg");
    let svg = drawn("abort-during-ask", "S6");
    if std::env::var_os("SLOTPROOF_WRITE_TABLES").is_some() {
        std::fs::write(&path, &svg).expect("the file can be written");
    }
    let stored = std::fs::read_to_string(path).unwrap_or_default();
    assert!(stored == svg, "out of date: SLOTPROOF_WRITE_TABLES=1 cargo test --lib picture");
}

#[test]
fn clients_and_operators_have_lanes_and_labelled_arrows() {
    let (story, sequence) = run("abort-during-ask", "S6");
    let name = |lane| content::name(&story, lane);
    let arrows =
        messages(&sequence).map(|(_, m)| format!("{} > {}: {}", name(&m.from), name(&m.to), m.label));
    let expected = [
        "operator > B: CLUSTER SETSLOT 1 IMPORTING A",
        "operator > A: CLUSTER SETSLOT 1 MIGRATING B",
        "client > A: write k",
        "A > client: ASK B",
        "operator > A: CLUSTER SETSLOT 1 STABLE",
        "client > B: ASKING, SET k",
        "B > client: acknowledged",
        "operator > B: CLUSTER SETSLOT 1 STABLE",
    ];
    assert_eq!(Vec::from_iter(arrows), expected);
    assert_eq!(draw("", &story, &sequence).routes.len(), expected.len());
}

#[test]
fn a_key_that_moves_has_an_arrow_and_so_has_the_answer() {
    let (story, sequence) = run("power-loss-after-takeover", "S6");
    let arrows = story.events.iter().filter_map(|event| event.arrow).filter(|arrow| arrow.is_migrate);
    assert_eq!(arrows.map(|a| (a.from, a.to, a.opener)).collect::<Vec<_>>(), [(0, 1, 0), (1, 0, 0)]);
    let data = messages(&sequence).filter(|(_, message)| message.channel == Channel::Data);
    assert_eq!(Vec::from_iter(data.map(|(_, message)| &message.label)), ["RESTORE-ASKING k", "OK"]);
    assert_eq!(picture("", &story).matches("<g class=\"data\">").count(), 3, "one is in the legend");
}

#[test]
fn a_late_message_begins_at_the_step_that_sent_it() {
    let (story, sequence) = run("failover-late-votes", "S3");
    let diagram = draw("", &story, &sequence);
    let mut late = 0;
    for ((number, message), route) in messages(&sequence).zip(&diagram.routes) {
        assert!(diagram.rows[number - 1].contains(&route.y));
        if let SentAt::In(sent) = message.sent
            && sent + 1 < number
        {
            assert!(
                story.events[sent - 1].sent.iter().any(|line| line.ends_with(&message.label)),
                "{message:?}"
            );
            assert!(diagram.rows[sent - 1].contains(&route.delay.expect("a delay").sent_y));
            late += 1;
        }
    }
    assert!(late > 0);
}

#[test]
fn a_lost_message_begins_before_the_fault() {
    let (story, sequence) = run("gossip-2-reset", "L2");
    let diagram = draw("", &story, &sequence);
    let lost = messages(&sequence).zip(&diagram.routes).find(|((_, message), _)| message.is_lost);
    let ((fault, _), route) = lost.expect("the MEET is lost");
    assert!(route.delay.expect("a delay").sent_y < diagram.rows[fault - 1].start);
}

#[test]
fn the_legend_explains_only_what_is_drawn() {
    let entries = ["reply", "cluster bus", "migration or replication", "never arrives", "injected fault"];
    let legend =
        |svg: String| Vec::from_iter(entries.into_iter().filter(|entry| svg.contains(&format!(">{entry}<"))));
    assert_eq!(legend(drawn("abort-during-ask", "S6")), ["reply"]);
    assert_eq!(legend(drawn("gossip-2-reset", "L2")), ["cluster bus", "never arrives", "injected fault"]);
}

#[test]
fn routine_steps_after_the_deciding_one_are_folded() {
    let (mut story, sequence) = run("failover-source-open", "S6m");
    let rows = |story: &Story| draw("", story, &sequence).rows.chunk_by(|a, b| a == b).count();
    assert!(rows(&story) < story.events.len());
    story.events.iter_mut().for_each(|event| event.is_deciding = false);
    assert_eq!(rows(&story), story.events.len());
}

#[test]
fn no_text_covers_another_one() {
    for (world, property) in
        [("gossip-2-reset", "L2"), ("power-loss-after-takeover", "S6"), ("failover-old-epoch", "L4")]
    {
        let (story, sequence) = run(world, property);
        let mut diagram = draw(world, &story, &sequence);
        assert!(diagram.canvas.texts.len() > 20 && is_legible(&diagram), "{world}");
        assert!(diagram.svg().contains("class=\"mark\""), "{world}: the deciding step is marked");
        diagram.canvas.texts.push(diagram.canvas.texts[0]);
        assert!(!is_legible(&diagram), "a text that covers another one is found");
    }
}

/// Returns what is wrong in the diagram of a stored counterexample.
fn mistakes(story: &Story, sequence: &Sequence) -> Vec<String> {
    let mut all = Vec::new();
    let diagram = draw("", story, sequence);
    all.extend((!is_legible(&diagram)).then(|| "texts overlap".into()));
    for (event, step) in story.events.iter().zip(&sequence.steps) {
        let ends = step.messages.first().map(|message| [message.from.clone(), message.to.clone()]);
        // What a node sends to itself stands in a box.
        let has_arrow = event.arrow.is_none_or(|arrow| match arrow.from == arrow.to {
            true => step.action.is_some(),
            false => ends == Some([arrow.from, arrow.to].map(Participant::Node)),
        });
        all.extend((!has_arrow || step.at.is_none()).then(|| format!("no arrow or no lane: {}", event.text)));
    }
    for (number, message) in messages(sequence) {
        let is_sent_by_its_sender = match message.sent {
            SentAt::In(sent) => {
                let step = &sequence.steps[sent - 1];
                let acts = step.at.as_ref() == Some(&message.from)
                    || step.messages.iter().any(|m| m.to == message.from);
                // A reply or a stream goes on when a third node confirms something.
                sent < number && (acts || message.channel == Channel::Data)
            }
            _ => true,
        };
        all.extend(
            (!is_sent_by_its_sender || message.label.is_empty())
                .then(|| format!("step {number}: {message:?}")),
        );
    }
    all
}

#[test]
#[ignore = "slow"]
fn each_stored_counterexample_is_drawn_as_it_happens() {
    let entries =
        |folder: &Path| folder.read_dir().into_iter().flatten().map(|entry| entry.expect("an entry").path());
    let name = |path: &Path| path.file_stem().expect("a name").to_string_lossy().into_owned();
    let mut all = Vec::new();
    let mut count = 0;
    for world in entries(&counterexamples()) {
        for file in entries(&world) {
            let (story, sequence) = run(&name(&world), &name(&file));
            all.extend(
                mistakes(&story, &sequence).iter().map(|mistake| format!("{}: {mistake}", file.display())),
            );
            count += 1;
        }
    }
    assert!(count > 300 && all.is_empty(), "of {count}:\n{}", all.join("\n"));
}

#[test]
fn five_nodes_and_forty_steps_have_room() {
    let (mut long, _) = run("power-loss-after-takeover", "S6");
    for name in ["a-node-with-a-name-that-is-longer-than-its-column", "E"] {
        long.nodes.push(name.to_string());
    }
    long.events = long.events.iter().cycle().take(40).cloned().collect();
    for (i, event) in long.events.iter_mut().enumerate() {
        event.arrow = Some(Arrow { from: i % 5, to: (i + 2) % 5, opener: i % 5, is_migrate: i % 2 == 0 });
    }
    assert!(is_legible(&draw("long", &long, &Sequence::from(&long))));
}

#[test]
fn lines_are_not_longer_than_they_may_be() {
    assert_eq!(wrapped("ab cd efghijk l", 5), ["ab cd", "efghi", "jk l"]);
    assert_eq!(wrapped("ab-cdef", 5), ["ab-", "cdef"]);
    assert_eq!(wrapped("", 5), [""]);
    assert_eq!(escaped("a<b> & \"c\""), "a&lt;b&gt; &amp; &quot;c&quot;");
}
