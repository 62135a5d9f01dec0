//! Describes steps and states in words.

use std::fmt::{Display, Write};

use crate::check::environment::methods::*;
use crate::check::scenario::{ProcessCommand, ScriptStep};
use crate::check::world::shell::Pick;
use crate::check::world::state::departed::CopyStep;
use crate::check::world::state::{Disk, Label, Life, Op, OperatorPhase, WorldState};
use crate::check::world::store::messages::What;
use crate::check::world::{Move, World};
use crate::input::Timer;
use crate::message::{Body, Heartbeat};
use crate::protocol::election::Election;
use crate::protocol::invitation::is_invitation;
use crate::protocol::manual_failover::ManualFailover;
use crate::route::RequestKind;
use crate::state::{NodeState, Rejoin};
use crate::types::slot::Slot;

/// Returns the end of a step in which a node has refused something, or nothing.
fn refused(why: Option<impl Display>) -> String {
    why.map_or(String::new(), |why| format!(" -> refused: {why}"))
}

pub(crate) fn verb(op: Op) -> &'static str {
    match op {
        Op::Write => "SET",
        Op::Delete => "DEL",
        Op::Read => "GET",
    }
}

impl World {
    /// Describes a step. `s` is the state before the step.
    pub(crate) fn tell(&self, s: &WorldState, what: Move) -> String {
        let n = |node: u8| self.name(node);
        let about = |header: u32, pick: Pick| self.tell_gossip(header, pick);
        let undo = |expired: bool| if expired { "" } else { " (too soon to undo FAIL)" };
        let word = |reply: bool| if reply { "PONG" } else { "PING" };
        match what {
            Move::Heartbeat { from, to, reply, pick, expired } => {
                let header = self.contents.facts(s.nodes[usize::from(from)].state).header;
                let kind = word(reply);
                format!("{} hears a {kind} from {}{}{}", n(to), n(from), about(header, pick), undo(expired))
            }
            Move::Parked { link, stays, pick, expired } => {
                let (from, to) = self.ends(link);
                let header = match s.messages.first(link).map(|i| i.what) {
                    Some(What::Parked(h)) => h,
                    Some(What::Pong(h)) => {
                        return format!("{to} hears the PONG that {from} broadcast{}", about(h, pick));
                    }
                    _ => return "?".into(),
                };
                let kind = word(crate::check::world::links::is_reply(link));
                let stays = if stays { "; a duplicate follows" } else { "" };
                format!(
                    "{to} hears a stale {kind} from {from}{}{}{stays}",
                    about(header, pick),
                    undo(expired)
                )
            }
            Move::Message { link, stays } => {
                let (from, to) = self.ends(link);
                let what = s.messages.first(link).map_or("?".into(), |i| self.tell_item(i.what));
                let stays = if stays { "; a duplicate follows" } else { "" };
                format!("{to} receives {what} from {from}{stays}")
            }
            Move::SendHeader { link } => {
                let (from, to) = self.ends(link);
                format!("{from} sends a heartbeat to {to}")
            }
            Move::Lose { link, keep } => {
                let (from, to) = self.ends(link);
                format!("the messages from {from} to {to} are lost after the first {keep}")
            }
            Move::LinkUp { node, placeholder } => {
                let facts = self.contents.facts(s.nodes[usize::from(node)].state);
                let to = facts.handshakes.iter().find(|(p, _)| *p == placeholder);
                format!("{} connects to the address of {}", n(node), to.map_or("?", |(_, to)| n(*to)))
            }
            Move::Timer { node, timer } => {
                let timers = &self.contents.facts(s.nodes[usize::from(node)].state).timers;
                format!("at {}, {}", n(node), self.tell_timer(timers[usize::from(timer)]))
            }
            Move::Invite { node, peer }
                if self.contents.configs[usize::from(node)].rules.one_sided_peers_get_meet =>
            {
                format!("{} sends MEET to {}, which does not connect", n(node), n(peer))
            }
            Move::Invite { node, peer } => format!("{} invites {}, which does not connect", n(node), n(peer)),
            Move::Pfail { node, peer } => format!("{} marks {} PFAIL", n(node), n(peer)),
            Move::BeforeSleep { node } => format!("{} runs its deferred work (beforeSleep)", n(node)),
            Move::ReplicaJoins { master } => format!("a replica begins to read the stream of {}", n(master)),
            Move::HasAllData { node } => format!("{} has all data of its master", n(node)),
            Move::Command { operator } => self.tell_command(s, operator),
            Move::Process { operator, node, command } => match command {
                ProcessCommand::Stop => format!("{} stops {}", self.operator(operator), n(node)),
                ProcessCommand::Shutdown => format!("{} shuts {} down", self.operator(operator), n(node)),
                ProcessCommand::StartAtNewAddress => {
                    format!("{} lets {} start at a new address", self.operator(operator), n(node))
                }
                ProcessCommand::Start => format!("{} lets {} start", self.operator(operator), n(node)),
            },
            Move::Repeats { node, operator } => {
                let text = self.replicated_setslot(s, operator.into()).map_or("?", |(_, text)| text);
                let refused =
                    refused(self.acted(s, s, what).and_then(|acted| self.outcome(acted).refused.clone()));
                format!("{} executes CLUSTER {text} before its master{refused}", n(node))
            }
            Move::WaitIsOver { operator } => {
                let awaited = match self.script_step(s, operator) {
                    Some(ScriptStep::Wait { condition, .. }) => &condition.text,
                    _ => "?",
                };
                format!("{} no longer waits: {awaited}", self.operator(operator))
            }
            Move::Journal { operator, restores_at } => {
                let key = s.operators[usize::from(operator)].journal.map_or("?", |it| self.key(it.key));
                let who = self.operator(operator);
                match restores_at {
                    Some(node) => {
                        format!("{who}: RESTORE of {key} from the journal, unless {} has it", n(node))
                    }
                    None => format!("{who}: the replicas have {key}, so it leaves the journal"),
                }
            }
            Move::OldCopy { operator, node, step } => {
                let what = match step {
                    CopyStep::Tracks { key } => format!("tracks writes to the copy of {}", self.key(key)),
                    CopyStep::Asks => "asks which of the moved keys it has".into(),
                    CopyStep::Deletes { key } => format!("deletes the copy of {}", self.key(key)),
                    CopyStep::Keeps { key } => format!("leaves the copy of {}", self.key(key)),
                    CopyStep::Ends => "has no old copy to delete".into(),
                };
                format!("{} at {}: {what}", self.operator(operator), n(node))
            }
            Move::Migrate { operator, key: None } => {
                format!("{}: no key is left to move", self.operator(operator))
            }
            Move::Migrate { operator, key: Some(key) } => {
                let to = match self.script_step(s, operator) {
                    Some(ScriptStep::Move { from, to, .. }) => {
                        let kind = RequestKind { write: true, migrate: true, ..RequestKind::default() };
                        let route = self.route(s, *from, key.into(), kind);
                        format!(
                            "{} sends {} to {}{}",
                            self.scenario.nodes[*from].name,
                            self.key(key),
                            self.scenario.nodes[*to].name,
                            refused(self.error(s, *from as u8, route))
                        )
                    }
                    _ => "?".into(),
                };
                format!("{}: MIGRATE, {to}", self.operator(operator))
            }
            Move::Restore { transfer } => {
                let t = s.transfers[usize::from(transfer)];
                let refused = refused(self.restore_error(s, t));
                format!("{} executes RESTORE-ASKING of {}{refused}", n(t.to), self.key(t.key))
            }
            Move::Answer { transfer } => {
                let t = s.transfers[usize::from(transfer)];
                format!("{} hears the answer about {}", n(t.from), self.key(t.key))
            }
            Move::TimeLimit(limit) => self.tell_time_limit(s, limit),
            Move::BreaksOff { transfer, timed_out } => {
                let t = s.transfers[usize::from(transfer)];
                let why = if timed_out { "hears no answer in time" } else { "loses its connection" };
                let again = if timed_out || t.retried { "" } else { ", and tries again on a fresh one" };
                format!("MIGRATE of {} at {} {why}{again}", self.key(t.key), n(t.from))
            }
            Move::OperatorDies { operator, returns: true } => format!("{} crashes", self.operator(operator)),
            Move::OperatorDies { operator, .. } => {
                format!("{} fails permanently", self.operator(operator))
            }
            Move::OperatorReturns { operator, at } => {
                let same = s.operators[usize::from(operator)].at == at;
                let how =
                    if same { "continues its script".to_string() } else { format!("begins at step {at}") };
                format!("{} comes back and {how}", self.operator(operator))
            }
            Move::OperatorRecovers { operator, at } => {
                let seen = match &self.scripts[usize::from(operator)].lines[usize::from(at)] {
                    Some(ScriptStep::Wait { condition, .. }) => &condition.text,
                    _ => "?",
                };
                format!("{} changes its course, because {seen}", self.operator(operator))
            }
            Move::Client { client, op: Some(op), key, node } => {
                format!("{}: {} {} at {}", self.client(client), verb(op), self.key(key), n(node))
            }
            Move::Client { client, op: None, key, node } => {
                let request = RequestKind { write: true, ..RequestKind::default() };
                let to = self.told_to_ask(s, node, key, request);
                format!("{} wants to change {} at {} -> {to}", self.client(client), self.key(key), n(node))
            }
            Move::FollowsRedirect { client, op } => {
                let Some(ask) = s.redirects[usize::from(client)] else { return "?".into() };
                let (who, word) = (self.client(client), if ask.moved { "MOVED" } else { "ASK" });
                match op {
                    Some(op) => format!(
                        "{who} follows its {word} to {}: {} {}",
                        n(ask.to),
                        verb(op),
                        self.key(ask.key)
                    ),
                    None => format!("{who} does not get through with its {word} at {}", n(ask.to)),
                }
            }
            Move::RedirectedAgain { client } => {
                let Some(ask) = s.redirects[usize::from(client)] else { return "?".into() };
                let request = RequestKind { write: true, asking: !ask.moved, ..RequestKind::default() };
                let (who, word) = (self.client(client), if ask.moved { "MOVED" } else { "ASK" });
                let to = self.told_to_ask(s, ask.to, ask.key, request);
                format!("{who} follows its {word} to {}, and is sent on -> {to}", n(ask.to))
            }
            Move::Gate { node, step } => self.tell_gate_step(s, node, step),
            Move::Fault(incident) => incident.in_words(n),
            Move::Restart { node } => format!("{} starts from its nodes.conf", n(node)),
            Move::WriteBack { node } => format!("what {} wrote becomes durable", n(node)),
            Move::Fail { node, subject, stays } => {
                let stays = if stays { "; a duplicate follows" } else { "" };
                format!("{} receives a FAIL about {}{stays}", n(node), n(subject))
            }
            Move::LoseFail { node, subject } => {
                format!("the FAILs about {} to {} are lost", n(subject), n(node))
            }
            Move::WrongName { node, peer, there } => {
                format!("{} hears a PONG from {} where it looks for {}", n(node), n(there), n(peer))
            }
            Move::WrongResync { node, there } => {
                format!("{} finds {} at the address of its master, and copies its data", n(node), n(there))
            }
            Move::Job(step) => self.tell_job_step(s, step),
            Move::Data { node, step } => self.tell_data_step(s, node, step),
            Move::Resync { node } => format!("{} copies its master's data", n(node)),
        }
    }

    /// Names the nodes that the gossip of a heartbeat was chosen to be about, as the end of a sentence.
    pub(crate) fn tell_gossip(&self, header: u32, pick: Pick) -> String {
        let content = self.contents.headers.get(header);
        let picked = content.picks.iter().enumerate().filter(|(n, _)| self.contents.is_picked(pick, *n));
        let names: Vec<String> = picked.map(|(_, e)| self.named(&e.node).to_string()).collect();
        if names.is_empty() { String::new() } else { format!(", with gossip about {}", names.join(" and ")) }
    }

    /// Names a client. It has a number only if the clients differ.
    fn client(&self, client: u8) -> String {
        let alike = self.clients.windows(2).all(|two| two[0] == two[1]);
        if alike { "a client".into() } else { format!("client {}", client + 1) }
    }

    /// Returns the redirection with which a node answers a client.
    fn told_to_ask(&self, s: &WorldState, node: u8, key: u8, request: RequestKind) -> String {
        let route = self.route(s, node.into(), key.into(), request);
        self.error(s, node, route).unwrap_or_else(|| "?".into())
    }

    pub(crate) fn operator(&self, operator: u8) -> String {
        if self.shape.operators == 1 { "operator".into() } else { format!("operator {}", operator + 1) }
    }

    pub(crate) fn script_step(&self, s: &WorldState, operator: u8) -> Option<&ScriptStep> {
        let who = usize::from(operator);
        self.scripts[who].lines.get(usize::from(s.operators[who].at))?.as_ref()
    }

    fn tell_command(&self, s: &WorldState, operator: u8) -> String {
        let Some(ScriptStep::Command { at, input, text, .. }) = self.script_step(s, operator) else {
            return "?".into();
        };
        let acted = self.acted(s, s, Move::Command { operator });
        let why = acted.and_then(|acted| self.outcome(acted).refused.clone());
        let refused =
            refused(why.map(|it| if self.shape.views { self.with_names_in(&it) } else { it.to_string() }));
        let family = ScriptStep::family(input);
        let (who, node) = (self.operator(operator), &self.scenario.nodes[*at].name);
        format!("{who} at {node}: {family}{text}{refused}")
    }

    pub(crate) fn tell_item(&self, what: What) -> String {
        let message = |id: u32| match &self.contents.messages.get(id).body {
            Body::Fail(id) => format!("FAIL about {}", self.named(id)),
            Body::Update { node, config_epoch, slots } => {
                format!("UPDATE about {} (epoch {config_epoch}, slots {slots:?})", self.named(node))
            }
            Body::Heartbeat { .. } if is_invitation(self.contents.messages.get(id)) => "an invitation".into(),
            Body::Heartbeat { kind: Heartbeat::Meet, .. } => "MEET".into(),
            Body::Heartbeat { kind: Heartbeat::Ping, .. } => "the first PING".into(),
            Body::Heartbeat { kind: Heartbeat::Pong, .. } => "the first PONG".into(),
            Body::Publish { .. } => "PUBLISH".into(),
            Body::AuthRequest => {
                format!("a request for votes (epoch {})", self.contents.messages.get(id).header.current_epoch)
            }
            Body::ManualFailoverStart => "MFSTART".into(),
            Body::AuthAck => {
                format!("a vote (epoch {})", self.contents.messages.get(id).header.current_epoch)
            }
            Body::Module { payload, .. } => format!("the message \"{}\"", payload.escape_ascii()),
            other => format!("{other:?}"),
        };
        match what {
            What::Parked(id) | What::Pong(id) => {
                let h = self.contents.headers.get(id);
                let kind = if matches!(what, What::Pong(_)) { "broadcast PONG" } else { "heartbeat" };
                format!("{kind} (epoch {}, slots {:?})", h.header.config_epoch, h.header.slots)
            }
            What::Message(id) | What::HandshakeRequest(id, _) | What::Answer(id, _) => message(id),
        }
    }

    pub(crate) fn tell_timer(&self, timer: Timer) -> String {
        match timer {
            Timer::PongOverdue(id) => format!("the PONG from {} is overdue", self.named(&id)),
            Timer::HandshakeExpires(id) => format!("the handshake with {} times out", self.named(&id)),
            Timer::ReportExpires { subject, reporter } => {
                format!(
                    "the failure report from {} about {} expires",
                    self.named(&reporter),
                    self.named(&subject)
                )
            }
            Timer::BlacklistExpires(id) => format!("the blacklist entry of {} expires", self.named(&id)),
            Timer::StartupDelay => "the startup delay expires".into(),
            Timer::RejoinDelay => "the rejoin delay expires".into(),
            Timer::ElectionDelay => "the election delay expires".into(),
            Timer::ElectionTimeout => "the election times out".into(),
            Timer::ElectionRetry => "it may stand for election again".into(),
            Timer::AskForVotesAgain => "it asks again for votes".into(),
            Timer::ManualFailoverEnds => "the manual failover times out".into(),
            Timer::ReplicaMigration => "it goes to a master that has no replica".into(),
            Timer::VoteExpires(master) => {
                format!("replicas of {} may get its vote again", self.named(&master))
            }
        }
    }

    /// Describes a state, with a line for each node, key, message and operator.
    pub(crate) fn describe(&self, s: &WorldState) -> String {
        let mut text = String::new();
        for (i, spec) in self.scenario.nodes.iter().enumerate() {
            let facts = self.contents.facts(s.nodes[i].state);
            let life = match s.nodes[i].life {
                Life::Up => "",
                Life::Paused => " PAUSED",
                Life::Down | Life::Absent => " DOWN",
                Life::Stopped => " STOPPED",
                Life::Dead => " DEAD",
            };
            let blocked = if s.blocked(i) { " BLOCKED" } else { "" };
            let disk = match s.nodes[i].disk {
                Disk::Free => "",
                Disk::Full => " DISK FULL",
                Disk::Behind => " DISK FULL, NOT SAVED",
            };
            let _ =
                writeln!(text, "{}{life}{blocked}{disk}: {}", spec.name, self.describe_node(&facts.state));
        }
        for (k, spec) in self.scenario.keys.iter().enumerate() {
            let cell = &s.keys[k];
            let told = if cell.written { "written" } else { "not there" };
            let _ = write!(text, "{} (slot {}, {told} for clients):", spec.name, spec.slot);
            for (i, label) in cell.memory[..self.shape.nodes].iter().enumerate() {
                if *label != Label::None {
                    let _ = write!(text, " {label:?} at {}", self.scenario.nodes[i].name);
                }
            }
            text.push('\n');
        }
        for (to, subject) in s.messages.fail_bits() {
            let _ = writeln!(text, "on its way to {}: FAIL about {}", self.name(to), self.name(subject));
        }
        for item in s.messages.iter() {
            let (from, to) = self.ends(item.link);
            let link = if crate::check::world::links::is_reply(item.link) { "reply link" } else { "link" };
            let _ = writeln!(text, "on the {link} from {from} to {to}: {}", self.tell_item(item.what));
        }
        for (i, t) in s.transfers.iter().enumerate() {
            let _ = writeln!(
                text,
                "transfer {i}: {} from {} to {}, {:?}",
                self.key(t.key),
                self.name(t.from),
                self.name(t.to),
                t.stage
            );
        }
        for (i, op) in s.operators[..self.shape.operators].iter().enumerate() {
            let phase = match op.phase {
                OperatorPhase::Works => format!("at step {}", op.at),
                OperatorPhase::Waits => "waits for MIGRATE".to_string(),
                OperatorPhase::Dead => format!("crashed at step {}", op.at),
                OperatorPhase::Gone => "failed permanently".to_string(),
                OperatorPhase::Stopped => "stopped by a refusal".to_string(),
                OperatorPhase::Done => "done".to_string(),
            };
            let _ = writeln!(text, "{}: {phase}", self.operator(i as u8));
        }
        text.truncate(text.trim_end().len());
        text
    }

    fn describe_node(&self, state: &NodeState) -> String {
        let mut text = format!(
            "current epoch {}, {}",
            state.current_epoch(),
            if state.state_ok() { "ok" } else { "fail" }
        );
        for p in state.peers() {
            let who = if p.id == state.me() { "self".to_string() } else { self.named(&p.id) };
            let role = match p.master {
                Some(m) if p.is_replica() => format!(" replica of {}", self.named(&m)),
                _ => String::new(),
            };
            let down = if p.is_fail() {
                " FAIL"
            } else if p.is_pfail() {
                " PFAIL"
            } else {
                ""
            };
            let _ = write!(text, "; {who}{role} epoch {} {:?}{down}", p.config_epoch, p.slots);
            if !p.reports.is_empty() {
                let by: Vec<String> = p.reports.iter().map(|r| self.named(&r.reporter)).collect();
                let _ = write!(text, " reported by {}", by.join(","));
            }
        }
        let arrows = |map: &std::collections::BTreeMap<Slot, crate::NodeId>, arrow: &str| {
            map.iter().map(|(s, n)| format!("; [{s}{arrow}{}]", self.named(n))).collect::<String>()
        };
        text.push_str(&arrows(state.migrating(), "->"));
        text.push_str(&arrows(state.importing(), "<-"));
        text.push_str(&arrows(state.recent_imports(), " from "));
        text.push_str(&arrows(state.former_owners(), " left by "));
        if !state.not_claiming().is_empty() {
            let _ = write!(text, "; not claimed {:?}", state.not_claiming());
        }
        let election = state.election();
        if *election != Election::default() {
            let Election { stage, epoch, votes, .. } = election;
            let _ = write!(text, "; election {stage:?}, epoch {epoch}, {} votes", votes.len());
        }
        match state.manual_failover() {
            ManualFailover::None => {}
            ManualFailover::Stopped(id) => {
                let _ = write!(text, "; writes stopped for {}", self.named(&id));
            }
            part => {
                let _ = write!(text, "; manual failover: {part:?}");
            }
        }
        if state.is_outdated() {
            text.push_str("; outdated data");
        }
        if state.rejoin != Rejoin::No {
            let _ = write!(text, "; {:?}", state.rejoin);
        }
        text
    }
}
