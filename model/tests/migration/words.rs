//! Commands, messages and notices as words.

use slotproof_model::CommandError;
use slotproof_model::migration::{JobCommand, JobName, Message, Notice};

use super::{A, B, borrowed, id, words};

fn bytes(words: Vec<String>) -> Vec<Vec<u8>> {
    words.into_iter().map(String::into_bytes).collect()
}

#[test]
fn what_is_read_is_written_again() {
    for line in [
        "MIGRATESLOTS SLOTSRANGE 0 9 20 20 NODE B SLOTSRANGE 16383 16383 NODE C",
        "CANCELSLOTMIGRATIONS",
        "MIGRATION IMPORT 0 9 20 29",
        "MIGRATION CANCEL ALL",
        "MIGRATION CANCEL ID B",
    ] {
        let command = JobCommand::parse(&borrowed(&words(line))).unwrap().unwrap();
        assert_eq!(bytes(command.words()), words(line));
    }
    let job = JobName::parse(id(B).as_bytes()).unwrap();
    let establish = "ESTABLISH SOURCE A NAME B SLOTSRANGE 5 9";
    for line in [establish, "ACK", "SNAPSHOT-EOF", "REQUEST-PAUSE", "PAUSED", "FAILOVER-GRANTED"] {
        let message = Message::parse(&borrowed(&words(line))).unwrap().unwrap();
        assert_eq!(message.words(job).map(bytes), Some(words(line)));
    }
    for line in [establish, "FINISH STATE SUCCESS NAME B", "FINISH STATE FAILED NAME B"] {
        let notice = Notice::parse(&borrowed(&words(line))).unwrap().unwrap();
        assert_eq!(notice.words(id(A)).map(bytes), Some(words(line)));
    }
}

#[test]
fn options_may_come_in_any_order_and_only_once() {
    let read = |line: &str| Message::parse(&borrowed(&words(line)));
    assert_eq!(
        read("establish slotsrange 5 9 name B source A"),
        read("ESTABLISH SOURCE A NAME B SLOTSRANGE 5 9")
    );
    for line in ["ESTABLISH NAME B SLOTSRANGE 5 9", "ESTABLISH SOURCE A SOURCE A NAME B SLOTSRANGE 5 9"] {
        assert_eq!(read(line), Err(CommandError::Text("syntax error".into())));
    }
    assert_eq!((read("CAPA x"), read("OTHER")), (Ok(None), Ok(Some(Message::Unknown))));
}

#[test]
fn malformed_commands_get_the_texts_of_the_servers() {
    for (line, text) in [
        ("MIGRATESLOTS SLOTS 1 1 NODE B", "syntax error"),
        ("MIGRATESLOTS SLOTSRANGE 1", "No end slot for final slot range"),
        ("MIGRATESLOTS SLOTSRANGE NODE B", "No slot ranges specified"),
        ("MIGRATESLOTS SLOTSRANGE 1 16384 NODE B", "Invalid or out of range slot"),
        ("MIGRATESLOTS SLOTSRANGE 2 1 NODE B", "Start slot number 2 is greater than end slot number 1."),
        ("MIGRATESLOTS SLOTSRANGE 1 5 5 6 NODE B", "Slot range 5-6 overlaps with previous range 1-5."),
        ("MIGRATESLOTS SLOTSRANGE 1 1 NODE B SLOTSRANGE 1 1 NODE C", "Slot ranges in migrations overlap"),
        ("MIGRATESLOTS SLOTSRANGE 1 1 NODE x", "Invalid node name: x"),
        ("MIGRATION IMPORT 2 1", "start slot number 2 is greater than end slot number 1"),
        ("MIGRATION IMPORT 1 5 5 6", "Slot 5 specified multiple times"),
        ("MIGRATION CANCEL SOME", "unknown argument"),
    ] {
        assert_eq!(
            JobCommand::parse(&borrowed(&words(line))),
            Err(CommandError::Text(text.into())),
            "{line}"
        );
    }
    assert_eq!(JobCommand::parse(&[b"MIGRATION", b"IMPORT", b"1"]), Err(CommandError::Arity("migration")));
    assert_eq!(JobCommand::parse(&[b"MIGRATION", b"STATUS", b"ALL"]), Ok(None));
}
