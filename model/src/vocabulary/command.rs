//! Reads CLUSTER commands that change the node, and finds errors in their syntax.
//!
//! [`crate::NodeState::step`] executes a well-formed command, or refuses it for other reasons.

use crate::types::id::NodeId;
use crate::types::slot::{SLOTS, Slot};

/// A CLUSTER command that may change the node's state (rules of cluster.c `clusterCommand`, 7.0).
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
pub enum Command {
    /// `MEET ip port [cport]`, with the numbers already read. The step checks whether the address
    /// is valid.
    Meet {
        /// As given.
        ip: Box<str>,
        /// Client port as given.
        port: i64,
        /// Bus port as given, or port + 10000.
        cport: i64,
    },
    /// `ADDSLOTS` and `ADDSLOTSRANGE`, as listed.
    AddSlots(SlotList),
    /// `DELSLOTS` and `DELSLOTSRANGE`, as listed.
    DelSlots(SlotList),
    /// `FLUSHSLOTS`.
    FlushSlots,
    /// `SETSLOT slot ...`, and `SETSLOTSRANGE first last ...`, which Redis does not have. It does
    /// the same for several slots in one step.
    SetSlot {
        /// The slots in the given order, with repetitions.
        slots: Vec<Slot>,
        /// What is done with each slot.
        action: SetSlot,
    },
    /// A SETSLOT with a wrong slot or a wrong syntax. A master refuses it with this text. A replica
    /// refuses every SETSLOT with another text.
    BadSetSlot(Box<str>),
    /// `FORGET node`. If no node can have the given name, it is an `Err` with that name. This is so
    /// for all names of nodes below.
    Forget(Result<NodeId, Box<str>>),
    /// `REPLICATE node`.
    Replicate(Result<NodeId, Box<str>>),
    /// `BUMPEPOCH`.
    BumpEpoch,
    /// `SET-CONFIG-EPOCH n`.
    SetConfigEpoch(i64),
    /// `RESET [HARD|SOFT]`.
    Reset {
        /// Whether it is HARD.
        hard: bool,
    },
    /// `SAVECONFIG`.
    SaveConfig,
    /// `FAILOVER [FORCE|TAKEOVER]`.
    Failover(Failover),
    /// Valkey's REPLICATE NO ONE. A node refuses it unless it has the switch `replicate_no_one`.
    ReplicateNoOne,
}

/// How a replica is to replace its master.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
pub enum Failover {
    /// After the master has stopped all writes, and the replica has all data.
    Agreed {
        /// Whether this node has a connection to its master, which the shell knows.
        connected: bool,
    },
    /// By an election, whatever state the master is in.
    Force,
    /// Without asking any other node.
    Takeover,
}

/// Slots as an operator listed them.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
pub struct SlotList {
    /// The slots in the given order, with repetitions.
    pub slots: Vec<Slot>,
    /// The error in a later argument. It is the answer, unless one of these slots causes another
    /// error.
    pub then: Option<Box<str>>,
}

/// The subcommands of SETSLOT.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
pub enum SetSlot {
    /// `MIGRATING node`.
    Migrating(Result<NodeId, Box<str>>),
    /// `IMPORTING node`.
    Importing(Result<NodeId, Box<str>>),
    /// `STABLE`.
    Stable,
    /// `NODE node`.
    Node(Result<NodeId, Box<str>>),
}

/// Why a command was not understood.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum CommandError {
    /// This module does not know the subcommand, which may be one that only reads.
    Unknown,
    /// Wrong number of arguments for this subcommand (its name in lower case).
    Arity(&'static str),
    /// Another mistake, as the error text without `-ERR `.
    Text(String),
}

impl Command {
    /// Reads the arguments after `CLUSTER`. The numbers of arguments and the error texts are those
    /// of Redis 7.0.
    ///
    /// - **Source**: `clusterCommand` (7.0:5241)
    /// - **Worlds**: `gossip-2`
    pub fn parse(args: &[&[u8]]) -> Result<Self, CommandError> {
        let Some((name, rest)) = args.split_first() else { return Err(CommandError::Unknown) };
        let lower = String::from_utf8_lossy(name).to_ascii_lowercase();
        let argc = args.len() + 1;
        let exactly = |n: usize, name: &'static str| {
            if argc == n { Ok(()) } else { Err(CommandError::Arity(name)) }
        };
        let at_least = |n: usize, name: &'static str| {
            if argc >= n { Ok(()) } else { Err(CommandError::Arity(name)) }
        };
        match lower.as_str() {
            "meet" => {
                at_least(4, "meet")?;
                if argc > 5 {
                    return Err(CommandError::Text(too_many(name)));
                }
                let number = |arg: &[u8], what: &str| {
                    integer(arg).ok_or_else(|| {
                        CommandError::Text(format!("Invalid TCP {what} port specified: {}", lossy(arg)))
                    })
                };
                let port = number(rest[1], "base")?;
                let cport = match rest.get(2) {
                    Some(arg) => number(arg, "bus")?,
                    None => port.saturating_add(10_000),
                };
                Ok(Self::Meet { ip: lossy(rest[0]).into(), port, cport })
            }
            "addslots" => {
                at_least(3, "addslots")?;
                slots(rest).map(Self::AddSlots)
            }
            "delslots" => {
                at_least(3, "delslots")?;
                slots(rest).map(Self::DelSlots)
            }
            "addslotsrange" => {
                at_least(4, "addslotsrange")?;
                slot_ranges(rest, "addslotsrange").map(Self::AddSlots)
            }
            "delslotsrange" => {
                at_least(4, "delslotsrange")?;
                slot_ranges(rest, "delslotsrange").map(Self::DelSlots)
            }
            "flushslots" => exactly(2, "flushslots").map(|()| Self::FlushSlots),
            "setslot" => {
                at_least(4, "setslot")?;
                Ok(set_slot(rest))
            }
            "setslotsrange" => {
                at_least(5, "setslotsrange")?;
                set_slots(rest)
            }
            "forget" => exactly(3, "forget").map(|()| Self::Forget(node(rest[0]))),
            "replicate" => exactly(3, "replicate").map(|()| Self::Replicate(node(rest[0]))),
            "bumpepoch" => exactly(2, "bumpepoch").map(|()| Self::BumpEpoch),
            "set-config-epoch" => {
                exactly(3, "set-config-epoch")?;
                let epoch = integer(rest[0])
                    .ok_or_else(|| CommandError::Text("value is not an integer or out of range".into()))?;
                Ok(Self::SetConfigEpoch(epoch))
            }
            "reset" => {
                at_least(2, "reset")?;
                if argc > 3 {
                    return Err(CommandError::Text(too_many(name)));
                }
                match rest.first() {
                    None => Ok(Self::Reset { hard: false }),
                    Some(word) if word.eq_ignore_ascii_case(b"hard") => Ok(Self::Reset { hard: true }),
                    Some(word) if word.eq_ignore_ascii_case(b"soft") => Ok(Self::Reset { hard: false }),
                    Some(_) => Err(CommandError::Text("syntax error".into())),
                }
            }
            "saveconfig" => exactly(2, "saveconfig").map(|()| Self::SaveConfig),
            "failover" if argc > 3 => Err(CommandError::Text(too_many(name))),
            "failover" => match rest.first() {
                None => Ok(Self::Failover(Failover::Agreed { connected: true })),
                Some(word) if word.eq_ignore_ascii_case(b"force") => Ok(Self::Failover(Failover::Force)),
                Some(word) if word.eq_ignore_ascii_case(b"takeover") => {
                    Ok(Self::Failover(Failover::Takeover))
                }
                Some(_) => Err(CommandError::Text("syntax error".into())),
            },
            _ => Err(CommandError::Unknown),
        }
    }
}

/// Reads a slot from an argument. It must be a decimal number in range.
pub(crate) fn parse_slot(arg: &[u8]) -> Result<Slot, CommandError> {
    integer(arg)
        .and_then(|n| u16::try_from(n).ok())
        .and_then(|n| Slot::try_from(n).ok())
        .ok_or_else(|| CommandError::Text("Invalid or out of range slot".into()))
}

fn slots(args: &[&[u8]]) -> Result<SlotList, CommandError> {
    let slots = args.iter().map(|a| parse_slot(a)).collect::<Result<_, _>>()?;
    Ok(SlotList { slots, then: None })
}

fn slot_ranges(args: &[&[u8]], name: &'static str) -> Result<SlotList, CommandError> {
    if args.len() % 2 == 1 {
        return Err(CommandError::Arity(name));
    }
    let mut list = SlotList::default();
    for pair in args.chunks(2) {
        let range = match (parse_slot(pair[0]), parse_slot(pair[1])) {
            (Ok(first), Ok(last)) if first <= last => u16::from(first)..=u16::from(last),
            (Ok(first), Ok(last)) => {
                let text = format!("start slot number {first} is greater than end slot number {last}");
                list.then = Some(text.into());
                break;
            }
            _ => {
                list.then = Some("Invalid or out of range slot".into());
                break;
            }
        };
        list.slots.extend(range.map(Slot::new));
        // The list is longer than the cluster has slots, so one of them is listed twice. The step
        // will report that.
        if list.slots.len() > usize::from(SLOTS) {
            break;
        }
    }
    Ok(list)
}

fn set_slot(rest: &[&[u8]]) -> Command {
    let slot = match parse_slot(rest[0]) {
        Ok(slot) => slot,
        Err(_) => return Command::BadSetSlot("Invalid or out of range slot".into()),
    };
    match action(&rest[1..]) {
        Some(action) => Command::SetSlot { slots: vec![slot], action },
        None => Command::BadSetSlot(BAD_ACTION.into()),
    }
}

const BAD_ACTION: &str = "Invalid CLUSTER SETSLOT action or number of arguments. Try CLUSTER HELP";

/// Reads ranges of slots, and what is done with them.
fn set_slots(rest: &[&[u8]]) -> Result<Command, CommandError> {
    let ranges = rest.iter().take_while(|arg| integer(arg).is_some()).count();
    let (ranges, words) = rest.split_at(ranges);
    let SlotList { slots, then } = slot_ranges(ranges, "setslotsrange")?;
    match (then, action(words)) {
        (Some(why), _) => Err(CommandError::Text(why.into())),
        (None, Some(action)) if !slots.is_empty() => Ok(Command::SetSlot { slots, action }),
        _ => Err(CommandError::Text(BAD_ACTION.into())),
    }
}

fn action(words: &[&[u8]]) -> Option<SetSlot> {
    let (verb, names) = words.split_first()?;
    Some(match (verb.to_ascii_lowercase().as_slice(), names) {
        (b"migrating", [name]) => SetSlot::Migrating(node(name)),
        (b"importing", [name]) => SetSlot::Importing(node(name)),
        (b"node", [name]) => SetSlot::Node(node(name)),
        (b"stable", []) => SetSlot::Stable,
        _ => return None,
    })
}

/// Reads the name of a node. The error is the given text, if no node can have that name.
fn node(arg: &[u8]) -> Result<NodeId, Box<str>> {
    NodeId::parse(arg).map_err(|_| lossy(arg).into())
}

fn lossy(arg: &[u8]) -> String {
    String::from_utf8_lossy(arg).into_owned()
}

fn too_many(name: &[u8]) -> String {
    let shown: String = lossy(name).chars().take(128).collect();
    format!("unknown subcommand or wrong number of arguments for '{shown}'. Try CLUSTER HELP.")
}

/// Reads a decimal integer of 64 bits like Redis (`string2ll`): no sign but `-`, no leading zeros,
/// no spaces.
pub(crate) fn integer(arg: &[u8]) -> Option<i64> {
    let digits = arg.strip_prefix(b"-").unwrap_or(arg);
    let canonical = match digits {
        [b'0'] => arg.len() == 1,
        [b'1'..=b'9', rest @ ..] => rest.iter().all(u8::is_ascii_digit),
        _ => false,
    };
    if canonical { core::str::from_utf8(arg).ok()?.parse().ok() } else { None }
}
