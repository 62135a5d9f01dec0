//! Views, calls and the saved state as text.
//!
//! | value | form |
//! |---|---|
//! | stamp | `shard.number`. The names of shards and copies are hexadecimal |
//! | view | `stamp/epoch/is_last/masters/node:copy,node:copy/voter,voter`, with the master first. `masters` is `count`, or `countxweight` |
//! | reach | `history:offset` |
//! | slots | `0-9,20-20`, or `none` |
//! | confirmation | `stamp/copy/offset` |
//! | call | a verb and its fields, with spaces between them |
//! | saved state | `1/is_wanted/copy/boot/shard/slots`, then `;record=view=promised=ballot=view` for each shard, `;consent=shard=founder=slots`, `;restart=reach=is_proven`, and `;auto=losses`, which may go on with `=reach=lacks_files` |
//!
//! A missing value is `-`.

use core::fmt;

use super::gate::Confirmation;
use super::state::MAX_SHARDS;
use super::status::MAX_KNOWN;
use crate::message::Body;
use crate::state::NodeState;
use crate::state::views::{Auto, Record, Remains, Restart, Views};
use crate::text::fields::{fields, optional, or_dash, parse_slots, slots_text};
use crate::types::files::Progress;
use crate::types::id::{Epoch, NodeId};
use crate::vocabulary::view::{Masters, Member, Stamp, View};
use crate::vocabulary::view_call::{Call, Offer, Report, Status};

/// The id of the module messages that carry calls. Other servers and older releases ignore them.
const MODULE: [u8; 8] = *b"Slotvws\0";
/// The id for the calls that release 0.1.3 lacks. It ignores them, and would warn of them under the other id.
const MODULE_OF_REACH: [u8; 8] = *b"Slotvws2";
/// The version of the calls and of the saved state.
const VERSION: u8 = 1;

fn hex(text: &str) -> Option<u64> {
    u64::from_str_radix(text, 16).ok()
}

fn flag(text: &str) -> Option<bool> {
    ["0", "1"].iter().position(|digit| *digit == text).map(|at| at == 1)
}

fn node(text: &str) -> Option<NodeId> {
    NodeId::parse(text.as_bytes()).ok()
}

fn progress(text: &str) -> Option<Progress> {
    let (history, offset) = text.split_once(':')?;
    Some(Progress { history: history.parse().ok()?, offset: offset.parse().ok()? })
}

fn list<T: fmt::Display>(items: impl IntoIterator<Item = T>) -> String {
    items.into_iter().map(|item| item.to_string()).collect::<Vec<_>>().join(",")
}

impl fmt::Display for Stamp {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{:x}.{}", self.shard, self.number)
    }
}

fn stamp(text: &str) -> Option<Stamp> {
    let (shard, number) = text.split_once('.')?;
    Some(Stamp { shard: hex(shard)?, number: number.parse().ok()? })
}

impl fmt::Display for View {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let members = list(self.members().map(|it| format!("{}:{:x}", it.node, it.copy)));
        let (is_last, voters) = (u8::from(self.is_last), list(&self.voters));
        let masters = match self.masters {
            Masters { count, weight: 1 } => count.to_string(),
            Masters { count, weight } => format!("{count}x{weight}"),
        };
        write!(f, "{}/{}/{is_last}/{masters}/{members}/{voters}", self.stamp, self.epoch)
    }
}

impl View {
    /// Reads what `to_string` has written.
    pub fn parse(text: &str) -> Option<Self> {
        let [of, epoch, is_last, masters, members, voters] = fields(text, '/')?;
        let (count, weight) = masters.split_once('x').unwrap_or((masters, "1"));
        let member = |text: &str| {
            text.split_once(':').and_then(|(id, copy)| Some(Member { node: node(id)?, copy: hex(copy)? }))
        };
        let mut members = members.split(',').map(member);
        let view = Self {
            stamp: stamp(of)?,
            epoch: Epoch(epoch.parse().ok()?),
            is_last: flag(is_last)?,
            master: members.next()??,
            replicas: members.collect::<Option<_>>()?,
            voters: voters.split(',').map(node).collect::<Option<_>>()?,
            masters: Masters { count: count.parse().ok()?, weight: weight.parse().ok()? },
        };
        Some(view).filter(Self::is_well_formed)
    }

    /// Returns the line for the log of a node of the shard.
    pub(super) fn in_words(&self) -> String {
        let (number, master) = (self.stamp.number, self.master.node);
        match (self.is_last, list(self.replicas.iter().map(|it| it.node))) {
            (true, _) => format!("View {number} is the last one. This shard is not linearizable any more."),
            (_, none) if none.is_empty() => format!("View {number}: the master {master} is the only member."),
            (_, replicas) => format!("View {number}: the master is {master}, with the members {replicas}."),
        }
    }
}

impl fmt::Display for Confirmation {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}/{:x}/{}", self.view, self.copy, self.offset)
    }
}

impl Confirmation {
    /// Reads what `to_string` has written.
    pub fn parse(text: &[u8]) -> Option<Self> {
        let mut words = core::str::from_utf8(text).ok()?.splitn(3, '/');
        Some(Self {
            view: stamp(words.next()?)?,
            copy: hex(words.next()?)?,
            offset: words.next()?.parse().ok()?,
        })
    }
}

impl fmt::Display for Call {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Status { status: Status { is_wanted, resigns, has_copy, knows }, asks } => {
                let [is_wanted, asks, has_copy] = [is_wanted, asks, has_copy].map(|it| u8::from(*it));
                write!(f, "STATUS {is_wanted} {asks} {} {has_copy} {}", or_dash(*resigns), list(knows))
            }
            Self::Chosen(view) => write!(f, "CHOSEN {view}"),
            Self::Prepare { view, ballot } => write!(f, "PREPARE {view} {ballot}"),
            Self::Promise { of, ballot, accepted: None } => write!(f, "PROMISE {of} {ballot}"),
            Self::Promise { of, ballot, accepted: Some((at, view)) } => {
                write!(f, "PROMISE {of} {ballot} {at} {view}")
            }
            Self::Accept { view, ballot, next } => write!(f, "ACCEPT {view} {ballot} {next}"),
            Self::Accepted { of, ballot } => write!(f, "ACCEPTED {of} {ballot}"),
            Self::Refused { of, ballot } => write!(f, "REFUSED {of} {ballot}"),
            Self::Founds { shard, slots } => write!(f, "FOUNDS {shard:x} {}", slots_text(slots)),
            Self::Consents(shard) => write!(f, "CONSENTS {shard:x}"),
            Self::Withdrawn(shard) => write!(f, "WITHDRAWN {shard:x}"),
            Self::AskOwners(shard) => write!(f, "ASK-OWNERS {shard:x}"),
            Self::Owners { of, elsewhere } => write!(f, "OWNERS {of} {}", slots_text(elsewhere)),
            Self::AskReach => f.write_str("ASK-REACH"),
            Self::Reach(Report { of, reach, has_restarted, offer }) => {
                write!(f, "REACH {of} {} {}", or_dash(*reach), u8::from(*has_restarted))?;
                let tell =
                    |it: &Offer| write!(f, " {:x} {} {}", it.copy, u8::from(it.has_keys), or_dash(it.reach));
                offer.iter().try_for_each(tell)
            }
            Self::Moves => f.write_str("MOVES"),
            Self::Resets => f.write_str("RESETS"),
        }
    }
}

impl Call {
    /// Returns the body of the bus message that carries this call.
    pub fn body(&self) -> Body {
        let id = if matches!(self, Self::AskReach | Self::Reach(_) | Self::Moves | Self::Resets) {
            MODULE_OF_REACH
        } else {
            MODULE
        };
        Body::Module { id, kind: VERSION, payload: self.to_string().into_bytes().into() }
    }

    /// Reads the call in a bus message. Returns `None` for any other message, and an error for a call that
    /// is damaged or of a later version.
    pub fn from_body(body: &Body) -> Option<Result<Self, &'static str>> {
        let Body::Module { id: MODULE | MODULE_OF_REACH, kind, payload } = body else { return None };
        let text = core::str::from_utf8(payload).ok().filter(|_| *kind == VERSION);
        Some(text.and_then(Self::parse).ok_or("a damaged or unknown call about a view"))
    }

    fn parse(text: &str) -> Option<Self> {
        let (view, number) = (|text| View::parse(text).map(Box::new), |text: &str| text.parse::<u64>().ok());
        Some(match text.splitn(7, ' ').collect::<Vec<_>>()[..] {
            ["STATUS", is_wanted, asks, resigns, has_copy, knows] => {
                let knows = knows.split_terminator(',').take(MAX_KNOWN).map(stamp).collect::<Option<_>>()?;
                let (is_wanted, has_copy) = (flag(is_wanted)?, flag(has_copy)?);
                Self::Status {
                    status: Status { is_wanted, resigns: optional(resigns, stamp)?, has_copy, knows },
                    asks: flag(asks)?,
                }
            }
            ["CHOSEN", chosen] => Self::Chosen(view(chosen)?),
            ["PREPARE", of, ballot] => Self::Prepare { view: view(of)?, ballot: number(ballot)? },
            ["PROMISE", of, ballot] => {
                Self::Promise { of: stamp(of)?, ballot: number(ballot)?, accepted: None }
            }
            ["PROMISE", of, ballot, at, accepted] => Self::Promise {
                of: stamp(of)?,
                ballot: number(ballot)?,
                accepted: Some((number(at)?, view(accepted)?)),
            },
            ["ACCEPT", of, ballot, next] => {
                Self::Accept { view: view(of)?, ballot: number(ballot)?, next: view(next)? }
            }
            ["ACCEPTED", of, ballot] => Self::Accepted { of: stamp(of)?, ballot: number(ballot)? },
            ["REFUSED", of, ballot] => Self::Refused { of: stamp(of)?, ballot: number(ballot)? },
            ["FOUNDS", shard, slots] => Self::Founds { shard: hex(shard)?, slots: parse_slots(slots)? },
            ["CONSENTS", shard] => Self::Consents(hex(shard)?),
            ["WITHDRAWN", shard] => Self::Withdrawn(hex(shard)?),
            ["ASK-OWNERS", shard] => Self::AskOwners(hex(shard)?),
            ["OWNERS", of, slots] => Self::Owners { of: stamp(of)?, elsewhere: parse_slots(slots)? },
            ["ASK-REACH"] => Self::AskReach,
            ["MOVES"] => Self::Moves,
            ["RESETS"] => Self::Resets,
            ["REACH", of, reach, has_restarted, ref offer @ ..] => Self::Reach(Report {
                of: stamp(of)?,
                reach: optional(reach, progress)?,
                has_restarted: flag(has_restarted)?,
                offer: match offer {
                    [] => None,
                    [copy, has_keys, reach] => Some(Offer {
                        copy: hex(copy)?,
                        has_keys: flag(has_keys)?,
                        reach: optional(reach, progress)?,
                    }),
                    _ => return None,
                },
            }),
            _ => return None,
        })
    }
}

impl fmt::Display for Views {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let (shard, slots) = (self.shard.map(|it| format!("{it:x}")), self.slots.as_ref().map(slots_text));
        let (is_wanted, boot) = (u8::from(self.is_wanted), or_dash(self.boot));
        write!(f, "{VERSION}/{is_wanted}/{:x}/{boot}/{}/{}", self.copy, or_dash(shard), or_dash(slots))?;
        for Record { view, promised, accepted, .. } in self.records.values() {
            write!(f, ";record={view}={promised}")?;
            accepted.iter().try_for_each(|(ballot, next)| write!(f, "={ballot}={next}"))?;
        }
        self.consents.iter().try_for_each(|(shard, (founder, slots))| {
            write!(f, ";consent={shard:x}={founder}={}", slots_text(slots))
        })
    }
}

impl NodeState {
    /// Returns the line of nodes.conf with my views, or `None` if there is nothing to save. A server that does
    /// not know the views must not start with a part in them, so that line is one that it refuses.
    pub fn saved_views(&self) -> Option<String> {
        let views = self
            .views
            .as_ref()
            .filter(|it| it.is_wanted || !it.records.is_empty() || !it.consents.is_empty())?;
        let votes = |view: &View| view.voters.contains(&self.me) && self.peer(&view.master.node).is_some();
        let has_part = views.shard.is_some() || !views.consents.is_empty() || views.live().any(votes);
        let restart =
            self.restart().map(|it| format!(";restart={}={}", or_dash(it.reach), u8::from(it.is_proven)));
        let restart = restart.unwrap_or_default();
        let auto = self.auto.as_ref().map_or_default(|auto| {
            let remains = |it: Remains| format!("={}={}", or_dash(it.reach), u8::from(it.lacks_files));
            format!(";auto={}{}", auto.losses, auto.remains.map_or_default(remains))
        });
        Some(format!("{}views {views}{restart}{auto}\n", if has_part { "" } else { "vars " }))
    }

    /// Loads the value of the line that [`Self::saved_views`] has returned.
    ///
    /// # Errors
    /// If it is damaged, or of a later version.
    pub fn load_views(&mut self, text: &str) -> Result<(), String> {
        let (views, restart, auto) =
            self.parse_views(text).ok_or("the views are damaged, or of a later version")?;
        (self.views, self.auto) = (Some(Box::new(views)), auto.map(Box::new));
        if restart.is_some() {
            self.comparison_mut().restart = restart;
        }
        Ok(())
    }

    fn parse_views(&self, text: &str) -> Option<(Views, Option<Restart>, Option<Auto>)> {
        let slots = |text: &str| self.own_sized(&parse_slots(text)?).ok();
        let mut entries = text.split(';');
        let [version, is_wanted, copy, boot, shard, own] = fields(entries.next()?, '/')?;
        let mut views = Views {
            is_wanted: flag(is_wanted).filter(|_| version.parse() == Ok(VERSION))?,
            copy: hex(copy)?,
            boot: optional(boot, |text| text.parse().ok())?,
            shard: optional(shard, hex)?,
            slots: optional(own, slots)?,
            ..Views::default()
        };
        let (mut restart, mut auto) = (None, None);
        for entry in entries {
            match entry.splitn(6, '=').collect::<Vec<_>>()[..] {
                ["consent", shard, founder, own] => {
                    drop(views.consents.insert(hex(shard)?, (node(founder)?, slots(own)?)))
                }
                ["restart", reach, is_proven] => {
                    restart =
                        Some(Restart { reach: optional(reach, progress)?, is_proven: flag(is_proven)? });
                }
                ["auto", losses, ref remains @ ..] if views.is_wanted => {
                    let remains = match remains {
                        [] => None,
                        [reach, lacks] => {
                            Some(Remains { reach: optional(reach, progress)?, lacks_files: flag(lacks)? })
                        }
                        _ => return None,
                    };
                    auto = Some(Auto { losses: losses.parse().ok()?, remains, ..Auto::default() });
                }
                ["record", view, promised, ref vote @ ..] => {
                    let mut record =
                        Record { promised: promised.parse().ok()?, ..Record::new(View::parse(view)?) };
                    record.accepted = match vote {
                        [] => None,
                        [ballot, next] => Some((ballot.parse().ok()?, View::parse(next)?)),
                        _ => return None,
                    };
                    views.records.insert(record.view.stamp.shard, record);
                }
                _ => return None,
            }
        }
        (views.records.len() <= MAX_SHARDS && views.shard.is_some() == views.own().is_some())
            .then_some((views, restart, auto))
    }
}
