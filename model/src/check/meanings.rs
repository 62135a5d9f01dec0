//! What each property means, in a few words. All outputs put these words before a code such as S6.
//! `docs/reference/properties.md` has the exact definitions.

/// Each code with a clause that is true if the property holds. A clause has no punctuation, because
/// lists and stored counterexamples are split at that.
pub const MEANINGS: &[(&str, &str)] = &[
    ("S1", "a slot has at most one owner per epoch"),
    ("S2", "a master votes at most once per epoch"),
    ("S3", "an election has one winner with a majority"),
    ("S4", "config epochs never decrease"),
    ("S5", "only a majority marks a node FAIL"),
    ("S6", "clients find every key"),
    ("S6m", "only replication lag loses writes"),
    ("S7", "a key is on at most one master"),
    ("S8", "deleted keys stay deleted"),
    ("S9", "a slot's new owner has a greater epoch"),
    ("S10", "a former owner deletes only moved keys"),
    ("S11", "every replica follows a master"),
    ("S12", "each shard has one master with slots"),
    ("S13", "separate clusters never merge"),
    ("S14", "a multi-key command sees all its keys"),
    ("S15", "a restart keeps a master's claim and vote"),
    ("S16", "a node's effects match its state"),
    ("S17", "replicas never diverge from their master"),
    ("S18", "the master serves each confirmed write"),
    ("S19", "some node keeps each confirmed write"),
    ("S20", "nodes follow the hand-over's specification"),
    ("S21", "reads at masters are linearizable"),
    ("S22", "reads at replicas miss no key"),
    ("S23", "a node sends the heartbeats that it owes"),
    ("S24", "only introduced nodes become members"),
    ("S25", "a node follows the addresses of its peers"),
    ("S26", "epochs spread and rise only for a cause"),
    ("S27", "the claim with the greater epoch gets the slot"),
    ("S28", "roles follow the slots"),
    ("S29", "a node saves what its next start needs"),
    ("S30", "only silence makes a peer suspected"),
    ("S31", "the reports of a majority make a peer FAIL"),
    ("S32", "the cluster is ok only with a majority and all slots"),
    ("S33", "only an eligible replica asks for votes"),
    ("S34", "a master votes exactly for entitled candidates"),
    ("S35", "a majority of votes promotes a replica"),
    ("S36", "a manual failover waits for all writes"),
    ("S37", "a cluster that is down serves no write"),
    ("S38", "other nodes redirect to the owner"),
    ("S39", "ASK and ASKING apply only to an open slot"),
    ("S40", "SETSLOT does what it says"),
    ("S41", "a slot stays open until its move ends"),
    ("S42", "a command takes effect or changes nothing"),
    ("S43", "a node keeps its promises for other inputs too"),
    ("S44", "members keep each answered write"),
    ("S45", "durable views decide who serves"),
    ("S46", "nodes follow the specification of the views"),
    ("L1", "every slot gets one owner"),
    ("L2", "all nodes come to agree on owners and epochs"),
    ("L3", "masters get distinct config epochs"),
    ("L4", "a failed master is replaced"),
    ("L5", "every migration is cleaned up"),
    ("L6", "no running node stays suspected"),
    ("L7", "a removed node stays out"),
    ("L8", "replicas catch up"),
    ("L9", "a minority stops serving"),
    ("L10", "every failure is detected"),
    ("L11", "a cluster with all its owners serves"),
    ("L12", "all nodes come to agree on members and roles"),
    ("L13", "a linearizable shard serves again or says why not"),
];

/// Each code with a clause that is true if the property is violated.
const VIOLATIONS: &[(&str, &str)] = &[
    ("S1", "two masters claim a slot in one epoch"),
    ("S2", "a master votes twice in one epoch"),
    ("S3", "an election has two winners or a winner without a majority"),
    ("S4", "a config epoch decreases"),
    ("S5", "a node is marked FAIL without a majority"),
    ("S6", "a client misses a written key"),
    ("S6m", "a write is lost without replication lag as its cause"),
    ("S7", "a key is on two masters"),
    ("S8", "a deleted key comes back"),
    ("S9", "a node takes a slot without a greater epoch"),
    ("S10", "a former owner deletes a key that has not moved"),
    ("S11", "a replica follows no master or owns slots"),
    ("S12", "a shard has no master with slots or several"),
    ("S13", "separate clusters merge"),
    ("S14", "a multi-key command misses some of its keys"),
    ("S15", "a restart loses a master's claim or vote"),
    ("S16", "a node's effects contradict its state"),
    ("S17", "a replica diverges from its master"),
    ("S18", "a master serves without a confirmed write"),
    ("S19", "every node loses a confirmed write"),
    ("S20", "a node departs from the hand-over's specification"),
    ("S21", "reads at masters are not linearizable"),
    ("S22", "a read at a replica misses a key"),
    ("S23", "a node omits a heartbeat or sends a wrong one"),
    ("S24", "a node admits or forgets a peer wrongly"),
    ("S25", "a node records a wrong address of a peer"),
    ("S26", "an epoch fails to spread or changes without a cause"),
    ("S27", "a node handles a claim of a slot wrongly"),
    ("S28", "a node takes or records a wrong role"),
    ("S29", "a node fails to save what its next start needs"),
    ("S30", "a suspicion begins or ends at a wrong time"),
    ("S31", "a node handles failure reports wrongly"),
    ("S32", "a node misjudges whether the cluster is ok"),
    ("S33", "a replica asks for votes wrongly or fails to ask"),
    ("S34", "a master grants or refuses a vote wrongly"),
    ("S35", "a candidate miscounts its votes or fails to take over"),
    ("S36", "a manual failover pauses or proceeds wrongly"),
    ("S37", "a node serves while the cluster or the slot is down"),
    ("S38", "a node serves or redirects a request wrongly"),
    ("S39", "a node handles ASK or ASKING wrongly"),
    ("S40", "SETSLOT has a wrong result"),
    ("S41", "the mark of an open slot is lost or wrong"),
    ("S42", "a command is refused wrongly or has a wrong effect"),
    ("S43", "a node breaks a promise for another input"),
    ("S44", "a member lacks an answered write"),
    ("S45", "a node loses or bypasses its view"),
    ("S46", "a node departs from the specification of the views"),
    ("L1", "a slot ends with no owner or with several"),
    ("L2", "nodes disagree forever on owners or epochs"),
    ("L3", "two masters keep the same config epoch"),
    ("L4", "a failed master is never replaced"),
    ("L5", "a slot stays open forever"),
    ("L6", "a running node stays suspected"),
    ("L7", "a removed node comes back"),
    ("L8", "a replica never catches up"),
    ("L9", "a minority goes on accepting writes"),
    ("L10", "a failure is never detected"),
    ("L11", "a cluster with all its owners fails to serve"),
    ("L12", "nodes disagree forever on members or roles"),
    ("L13", "a linearizable shard stays stopped without a reason"),
];

const SUBJECT_PREFIX: &str = "the property that ";

/// Returns the meaning of a code, or `None` for another name, such as that of a question.
pub fn meaning(code: &str) -> Option<&'static str> {
    MEANINGS.iter().find(|(known, _)| *known == code).map(|(_, meaning)| *meaning)
}

/// Returns the meaning of a property with its code, such as `clients find every key (S6)`. Any
/// other name comes back unchanged.
pub fn property_in_words(code: &str) -> String {
    meaning(code).map_or_else(|| code.into(), |meaning| format!("{meaning} ({code})"))
}

/// Returns [`property_in_words`] as the subject of a sentence: `the property that clients find
/// every key (S6)`. Any other name comes back unchanged.
pub fn property_as_subject(code: &str) -> String {
    let prefix = if meaning(code).is_some() { SUBJECT_PREFIX } else { "" };
    format!("{prefix}{}", property_in_words(code))
}

/// Returns what goes wrong if a property is violated, with its code: `a client misses a written key
/// (S6)`. This is the name of a violation in titles and lists, where [`property_in_words`] would read
/// like good news. Any other name comes back unchanged.
pub fn violation_in_words(code: &str) -> String {
    let found = VIOLATIONS.iter().find(|(known, _)| *known == code);
    found.map_or_else(|| code.into(), |(_, violation)| format!("{violation} ({code})"))
}

/// Says that a property is violated, or that the forbidden state with this name happens.
pub fn failure_in_words(name: &str) -> String {
    match meaning(name) {
        Some(_) => format!("{} is violated", property_as_subject(name)),
        None => format!("the forbidden state \"{name}\" happens"),
    }
}

/// Reads the code from a result of [`property_as_subject`], or from a bare code. The words are
/// ignored, so that a stored text outlives a better wording.
pub(crate) fn code_of_subject(subject: &str) -> Option<&str> {
    let code = match subject.strip_prefix(SUBJECT_PREFIX) {
        Some(words) => words.strip_suffix(')')?.rsplit_once('(')?.1,
        None => subject,
    };
    meaning(code).map(|_| code)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_property_has_words_for_its_violation() {
        assert_eq!(violation_in_words("S8"), "a deleted key comes back (S8)");
        assert_eq!(violation_in_words("mine"), "mine");
        assert!(VIOLATIONS.iter().map(|it| it.0).eq(MEANINGS.iter().map(|it| it.0)));
        assert!(VIOLATIONS.iter().all(|(_, words)| !words.contains([',', ';', ':', '('])));
    }

    #[test]
    fn a_code_follows_its_meaning_and_is_read_again() {
        assert_eq!(property_in_words("S6"), "clients find every key (S6)");
        assert_eq!([property_in_words("mine"), property_as_subject("mine")], ["mine"; 2]);
        for (code, meaning) in MEANINGS {
            assert!(!meaning.contains([',', ';', ':', '(']), "{meaning}");
            assert_eq!(code_of_subject(&property_as_subject(code)), Some(*code));
        }
        assert_eq!([code_of_subject("S6"), code_of_subject("mine (S6)")], [Some("S6"), None]);
    }
}
