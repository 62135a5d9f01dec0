//! The Redis Cluster protocol without I/O.
//!
//! This crate never touches a clock, a socket, a file, a thread or a source of randomness. A shell
//! (the node of `slotproof-node`, or the world under the feature `check`) turns what happens into
//! [`Input`]s, calls [`NodeState::step`], and executes the [`Effect`]s in order.
//!
//! # Parts
//!
//! | part | is | made by |
//! |---|---|---|
//! | [`Config`] | the settings that the protocol reads, and its [`Rules`] | the shell, which reports a change by [`Input::Reconfigured`] |
//! | [`NodeState`] | all that the protocol remembers: the table of nodes, the owner of each slot, epochs, open slots, failure reports | [`NodeState::new`] for a new node, [`NodeState::from_saved`] from nodes.conf |
//! | [`Input`] | one thing that happened: a message, a connection that is up, a timer, an operator's command, an event of a job or a view | the shell |
//! | [`Keyspace`] | the number of keys in a slot, and in all slots | the shell, which keeps the data |
//! | [`Effects`] | what the shell has to do, in order | the step |
//! | [`RouteTable`] | which node serves a client's request; routing reads nothing else | [`NodeState::route_table`], after [`Effect::RoutesChanged`] |
//! | [`migrate::Transfer`] | which keys MIGRATE deletes, when it does so, and what it answers | the shell, one for each MIGRATE |
//! | [`migration`] | the jobs of atomic slot migration, as Valkey and Redis run them | [`NodeState::step`], for [`Input::Job`] |
//! | [`views`] | the members of a linearizable shard, and the gate that holds its replies | [`NodeState::step`], for [`migration::JobInput::View`] |
//! | [`shard`] | whose data is newer, who copies whom, and who may join after a start | the shell, which moves the data |
//! | [`split`] | which of two linearizable shards serves a key during a SETSLOT move | the shell, beside its keys |
//! | [`pace`] | time stamps, armed timers, and when a heartbeat is due | the shell, which passes its clock in |
//! | [`OwnRule`] | a rule of your own, which stands between the input and the built-in rules | you; [`NodeState::follow_own_rule`] sets it |
//! | [`wire`], [`nodes_conf`], [`view`] | messages as bytes, nodes.conf as text, what CLUSTER NODES, SLOTS, SHARDS and INFO show | |
//!
//! A step reads only the state, the configuration, its input and the keyspace. So equal inputs lead
//! to equal states and effects, bit for bit.
//!
//! ```
//! use slotproof_model::{
//!     Command, Config, Dice, Effect, Effects, Input, NoKeys, NodeId, NodeState, Reply, RequestKind, Route, Timer,
//!     key_slot, nodes_conf, NoStamps,
//! };
//!
//! let mut config = Config::default();
//! config.announce.port = 7000;
//! config.announce.cport = 17000;
//! let mut node = NodeState::new(NodeId::from_seed(1), &config);
//!
//! // The first input of every life. A master waits two seconds before it serves; the shell keeps the time.
//! let mut effects = Effects::new();
//! node.step(&config, Input::Start, &NoKeys, &mut effects);
//! assert!(effects.0.iter().any(|e| matches!(e, Effect::Arm { timer: Timer::StartupDelay, .. })));
//!
//! // An operator's command. What it changes is in nodes.conf before it is answered.
//! let args: Vec<&[u8]> = vec![b"ADDSLOTSRANGE", b"0", b"16383"];
//! let command = Command::parse(&args).expect("well formed");
//! let mut effects = Effects::new();
//! node.step(&config, Input::Command { command, dice: Dice::Least }, &NoKeys, &mut effects);
//! assert_eq!(effects.0.first(), Some(&Effect::Persist { fsync: false }));
//! assert_eq!(effects.reply(), Some(&Reply::Ok));
//! let file = nodes_conf::render(&node.saved(), &NoStamps);
//! assert!(file.contains("myself,master - 0 0 0 connected 0-16383"));
//!
//! // The two seconds are over: clients are served.
//! let mut effects = Effects::new();
//! node.step(&config, Input::Timer(Timer::StartupDelay), &NoKeys, &mut effects);
//! assert!(node.state_ok() && effects.0.contains(&Effect::RoutesChanged));
//! let routes = node.route_table(&config);
//! let route = routes.route(RequestKind::default(), [b"foo"], |k| key_slot(*k), |_| false);
//! assert_eq!(route, Route::Serve);
//! ```
//!
//! The example `cluster` (`cargo run -p slotproof-model --example cluster`) builds a whole cluster
//! from these parts, in one process and in virtual time. Its nodes meet, share the slots, serve
//! clients and move a slot. Then one node is lost, and starts again from its nodes.conf. A real
//! node has sockets, a file and a clock in place of the example's `net.rs`.
//!
//! # What a shell must promise
//!
//! The results of the model checker apply to a real node only if its shell keeps these promises.
//!
//! - **One input at a time, its effects in order.** The shell executes all effects of a step before
//!   it takes the next input. No other code sees the state in between. A client's request is routed
//!   by the newest table, and runs completely between two inputs.
//! - **Persist first.** A step emits at most one [`Effect::Persist`], ahead of its other effects.
//!   The shell then writes the state after the step ([`NodeState::saved`], [`nodes_conf::render`]).
//!   With `fsync` the file and its directory are durable before any later effect is executed.
//!   Otherwise a node could forget a vote or a claim that it has sent. The file is replaced as a
//!   whole, and may have a durable copy: [`shard::conf`] says which of both counts at a start. One
//!   process has one nodes.conf, which it locks. A new node is saved before anything else happens.
//! - **No promise that is not saved.** If nodes.conf can't be written, the shell ends the node, or
//!   it takes steps by [`NodeState::step_and_save`]. That function then refuses commands and takes
//!   back new epochs.
//! - **Connections.** A connection that the node opened is [`Link::Outbound`], with the name of its
//!   peer in the table. During a handshake that name is a placeholder, and [`Effect::Rename`]
//!   brings the real one. A connection that was opened to the node is [`Link::Inbound`], and
//!   [`Effect::TieInbound`] ties it to a peer. The shell opens a connection to every node of the
//!   table that has an address and no connection yet. It repeats this without end, and reports each
//!   new connection by [`Input::LinkUp`]. Messages on one connection arrive in the order in which
//!   they were sent, until the connection breaks. [`Effect::Send`] on a connection that does not
//!   exist does nothing. [`wire::frame_length`] finds the end of a frame, and [`wire::decode`]
//!   reads it. The shell closes a connection on a [`wire::FrameError`], and drops a packet on a
//!   [`wire::PacketError`].
//! - **Stamps.** The shell remembers when each PING was sent and each PONG was received.
//!   [`Effect::Stamp`] says when to record such a time. A PING that is sent on an outbound
//!   connection begins the wait for its PONG. The shell fills in the two time stamps of each
//!   [`GossipEntry`] that is sent.
//! - **Receipts.** A message comes with answers to the questions for which the core would need a
//!   clock: see [`Receipt`]. [`NodeState::speaker`] and [`Message::tells_slots_of`] tell the shell
//!   which node's time stamps these answers depend on.
//! - **Timers.** [`Effect::Arm`] starts a timer for [`Delay::millis`], or starts it again from the
//!   beginning. The timer fires once, as [`Input::Timer`], not before its time and not after an
//!   [`Effect::Cancel`]. It may fire late, and the world explores that. Three timers are special:
//!   - No effect arms [`Timer::PongOverdue`]. The shell looks at all peers about ten times a
//!     second. It fires the timer for a peer if a PING is pending and nothing has been heard from
//!     the peer, both for longer than the node timeout. Peers that are suspected already are left
//!     out.
//!   - [`Timer::HandshakeExpires`] is armed only for a placeholder. Under [`Rules::sends_invitations`]
//!     the shell also fires it for a peer that answers and does not connect to this node.
//!   - [`Timer::ManualFailoverEnds`] must not be late. Once its time is over, it fires before any
//!     [`Input::Replicated`] and any message, also in a process that was stopped. The master then
//!     lets clients write again, so its replica must not replace it any more.
//! - **Pace.** The shell chooses which peer [`Input::HeartbeatDue`] names. No peer may wait for
//!   longer than half the node timeout. [`NodeState::failover_partner`] is named about ten times a
//!   second.
//! - **Dice.** Each input that has [`Dice`] gets 128 new random bits that no one can guess, because
//!   names of nodes are made from them. A run that is to be repeated records them. [`Dice::Least`]
//!   is for tests and worlds.
//! - **Keys.** Between an input and the end of its effects, only [`Effect::DropKeys`] and
//!   [`Effect::FlushAll`] change which keys exist. The data set is loaded before [`Input::Start`].
//! - **Replicas.** On [`Effect::TellReplicas`] the shell writes the master's slots into the stream
//!   of the data, in order with the writes. The replica's shell gives them to the core as
//!   [`Input::MasterSlots`] before it executes any later write. When a replica begins to read the
//!   stream, its master gets [`Input::ReplicaJoined`], at the latest before the next
//!   [`Body::ManualFailoverStart`]. Before a message for which [`NodeState::is_ahead_of_me`] holds, a
//!   master gets its exact offset. Before a vote, a replica gets [`Input::Replicated`] if that is due.
//! - **Epochs.** Before a command, the shell awaits a new PONG of each peer that
//!   [`NodeState::masters_to_ask_before`] names.
//! - **MIGRATE.** The source sends its [`NodeState::source_claim`] before the keys, and the target asks
//!   [`NodeState::refusal_of_claim`] for each key. The source waits for a replica as
//!   [`NodeState::confirms_departures`] says, and asks [`NodeState::refusal_of_empty_list`].
//! - **Start.** Before a node with a nodes.conf gets [`Input::Start`], the shell asks the peers that
//!   a [`shard::Inquiry`] names. It waits, or copies the data of a replica, as that decides. It gives
//!   no data to a replica meanwhile ([`shard::Wait`]).
//! - **Bounds.** The shell limits the size of a message, and the bytes that wait to be sent on a
//!   connection. The core limits the size of the table of nodes.
#![forbid(unsafe_code)]

#[macro_use]
mod clone_in_place;
#[cfg(test)]
#[path = "../tests/seeded.rs"]
mod seeded;

#[cfg(feature = "check")]
pub mod check;
mod compact;
mod config;
mod effect;
mod input;
mod message;
pub mod migrate;
pub mod migration;
mod note;
pub mod pace;
mod paxos;
mod protocol;
pub mod recipe;
mod route;
pub mod rules;
pub mod shard;
pub mod split;
mod state;
mod text;
mod types;
pub mod views;
mod vocabulary;
pub mod wire;

pub use config::{Config, EndpointType, Keyspace, NoKeys, Pin};
pub use effect::{Effect, Effects, Reply, Stamp, To};
pub use input::{Delay, Dice, Input, Link, Receipt, Timer};
pub use message::{Body, GossipEntry, Header, Heartbeat, Message};
pub use note::{Denial, Invalid, Note};
pub use protocol::election::{Election, Stage as ElectionStage, Validity};
pub use protocol::manual_failover::{BEING_REPLACED, ManualFailover};
pub use protocol::own_rule::{OwnRule, Turn};
pub use route::{Copied, RequestKind, Route, RouteNode, RouteTable};
pub use rules::Rules;
pub use shard::admission::{Admission, Busy, Gap, Objection, Return, Witness};
pub use state::{NodeState, Peer, Rejoin, Report, Saved, SavedNode, Todo};
pub use text::node_line::{NoStamps, Stamps};
pub use text::{nodes_conf, view};
pub use types::address::{Address, Flags};
pub use types::files::{FileReport, Progress};
pub use types::id::{Epoch, NodeId, ParseNodeIdError};
pub use types::key_slot::{crc16, hash_tag, key_slot};
pub use types::shard_id::ShardId;
pub use types::slot::{SLOTS, Slot, SlotOutOfRange, SlotSet};
pub use vocabulary::command::{Command, CommandError, Failover, SetSlot, SlotList};
pub use vocabulary::own_slots::OwnSlots;

#[cfg(feature = "check")]
pub mod mutation;
