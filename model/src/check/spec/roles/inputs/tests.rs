//! A new kind of input fails here until the search has it, or until it is left out for a reason.

use serde::de::DeserializeOwned;
use serde::de::value::{Error, StrDeserializer};

use super::super::course::courses;
use super::super::{Cluster, RoleSearch};
use super::letters;
use crate::migration::{Call, JobCommand, JobInput, JobTimer, Message, Notice};
use crate::{Body, Command, Input, Timer};

/// Returns the variants of an enum that never follow this text.
fn missing<T: DeserializeOwned>(inputs: &str, before: &str) -> String {
    let list = T::deserialize(StrDeserializer::<Error>::new("")).err().unwrap().to_string();
    let is_missing = |name: &&str| {
        [' ', '(', ')', ','].iter().all(|end| !inputs.contains(&format!("{before}{name}{end}")))
    };
    list.split('`').skip(3).step_by(2).filter(is_missing).collect::<Vec<_>>().join(" ")
}

#[test]
fn the_searches_have_each_kind_of_input() {
    let clusters = RoleSearch::all().into_iter().map(|search| Cluster::new(search, None));
    let all = clusters.flat_map(|cluster| letters(&cluster, &courses(&cluster, 1)).0);
    let inputs = &format!("{:?}", all.map(|letter| letter.given).collect::<Vec<_>>());
    // These nodes have no views. The worlds with `cluster-linearizable` give them. Each wait ends by itself here.
    assert_eq!(missing::<JobInput>(inputs, "Job("), "View ProceedAll");
    assert_eq!(missing::<Call>(inputs, "call: "), "");
    assert_eq!(missing::<Message>(inputs, "message: "), "");
    assert_eq!(missing::<JobTimer>(inputs, "timer: "), "");
    // Only Redis 8 has tasks.
    assert_eq!(missing::<Notice>(inputs, "FromMaster("), "Task View");
    // The duties try MIGRATESLOTS. The theorem excludes FORCE and FORGET, and the nodes are fixed.
    // The hardened rules refuse REPLICATE NO ONE.
    assert_eq!(missing::<JobCommand>(inputs, "command: "), "MigrateSlots DecideAlone");
    assert_eq!(missing::<Command>(inputs, "command: "), "Meet BadSetSlot Forget ReplicateNoOne");
    // A restart has the start and its delay. The others concern only addresses and channels.
    assert_eq!(missing::<Input>(inputs, "Input("), "Start Reconfigured Publish");
    assert_eq!(missing::<Body>(inputs, "body: "), "Publish Module");
    // A FAIL message stands for failure reports, and the node votes in one election.
    assert_eq!(
        missing::<Timer>(inputs, "Timer("),
        "HandshakeExpires ReportExpires BlacklistExpires StartupDelay VoteExpires"
    );
}
