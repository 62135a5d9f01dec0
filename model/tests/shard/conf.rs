//! Which nodes.conf counts at a start.

use slotproof_model::shard::Bus;
use slotproof_model::shard::conf::{Choice, Version, choose, former_address, is_second_node, old_backup};
use slotproof_model::{Address, Epoch, Saved};

use super::inquiry::{name, view};

const VARS: &str = "vars currentEpoch 2 lastVoteEpoch 0\n";

#[test]
fn a_file_that_ends_at_a_block_is_incomplete_without_its_last_line() {
    const BLOCK: usize = 512;
    let whole = format!("{}\n{VARS}", "x".repeat(BLOCK - 1 - VARS.len()));
    let cut = format!("{}\n", "x".repeat(BLOCK - 1));
    let cut_epochs = format!("{}\n{}", "x".repeat(BLOCK - VARS.len()), VARS.trim_end());
    assert_eq!([&whole, &cut, &cut_epochs].map(String::len), [BLOCK; 3]);
    for (text, torn) in [
        (&whole[..], false),
        (whole.trim_end(), false),
        (&cut, true),
        (&cut_epochs, true),
        ("", true),
        ("x\n", false),
        ("x\ny", true),
        ("x\0\n", true),
    ] {
        let choice = choose(Version::file(text.as_bytes(), 2, 0), Version::copy(b"", 1, None));
        assert_eq!(choice == Choice::Copy, torn, "{text:?}");
    }
}

#[test]
fn the_later_file_of_this_node_counts() {
    let [own, other] = ['a', 'b'].map(|letter| format!("{} :1@2 myself,master\n{VARS}", name(letter)));
    let with_hole = other.replace(":1", "\0\0");
    for (file, stamp, replaces, expected) in [
        (&with_hole, 4, None, Choice::Copy),
        (&own, 4, None, Choice::File),
        (&own, 5, Some(8), Choice::File),
        (&own, 6, None, Choice::Copy),
        (&own, 4, Some(7), Choice::Copy),
        (&other, 6, Some(7), Choice::OtherNode),
    ] {
        let copy = Version::copy(own.as_bytes(), stamp, replaces);
        assert_eq!(choose(Version::file(file.as_bytes(), 5, 7), copy), expected, "{stamp} {replaces:?}");
    }
}

#[test]
fn an_old_or_copied_file_is_refused() {
    let file = view('a');
    let voted = Saved { last_vote_epoch: Epoch(3), ..file.clone() };
    assert_eq!(old_backup(&file, &voted), Some(("last vote", Epoch(0), Epoch(3))));
    assert_eq!(old_backup(&voted, &file), None);

    let old = former_address(&file, None).expect("the file has an address");
    assert_eq!(former_address(&file, Some(&Address { ip: "".into(), ..old.clone() })), None);
    assert_eq!(former_address(&file, Some(&Address { cport: 9, ..old.clone() })), Some(old));
    let node = |letter| Bus::Node { name: name(letter), master: None };
    let found =
        |asks| [node('a'), node('b'), Bus::Silent, Bus::Closed].map(|bus| is_second_node(&file, bus, asks));
    assert_eq!([found(true), found(false)], [[true, false, true, false], [true, false, false, false]]);
}
