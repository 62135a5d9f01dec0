//! The properties of a command, and the positions of the keys in its requests.

use std::collections::HashMap;
use std::ops::Range;
use std::sync::atomic::{AtomicUsize, Ordering};

use ahash::RandomState;

use super::Call;
use crate::lua::Flags;
use crate::resp::{Args, parse_i64};

/// Runs a command whose arity is right, and writes exactly one reply.
pub(crate) type Handler = fn(&mut Call<'_>);

/// The entry of a command in the table of its family. Lists are words with spaces between them.
#[derive(Debug)]
pub struct Spec {
    /// The name in lower case. A subcommand has only its own name here.
    pub name: &'static str,
    /// The number of arguments, including the name. A negative number -n means at least n.
    pub arity: i32,
    /// The flags that COMMAND shows.
    pub flags: &'static str,
    /// The positions of the first and the last key (negative: counted from the end), and the step.
    pub keys: (i32, i32, i32),
    /// ACL categories without their `@`.
    pub(crate) acl: &'static str,
    /// Hints for clients.
    pub(crate) tips: &'static str,
    /// The key flags, which say what the command does with its keys. Empty if it has no keys.
    pub(crate) key_flags: &'static str,
    /// The position from which on the keys have other flags, and these flags. 0 if there is none.
    pub(crate) second: (i32, &'static str),
    /// The position of an argument that gives the number of keys after it, and the flags of these
    /// keys. 0 if there is none.
    pub counted: (i32, &'static str),
    /// The flags of keys that may stand at any position.
    pub(crate) elsewhere: &'static [&'static str],
    /// The group in the documentation.
    pub group: &'static str,
    /// The first version of Redis that had it.
    pub since: &'static str,
    /// What it does.
    pub summary: &'static str,
    /// Its subcommands.
    pub subs: &'static [Spec],
    /// The function that runs it.
    pub(crate) run: Handler,
}

impl Spec {
    /// A command without keys.
    pub(crate) const fn new(
        name: &'static str,
        arity: i32,
        flags: &'static str,
        acl: &'static str,
        run: Handler,
    ) -> Self {
        let (tips, key_flags, group, since, summary) = ("", "", "", "", "");
        Self {
            name,
            arity,
            flags,
            keys: (0, 0, 0),
            acl,
            tips,
            key_flags,
            second: (0, ""),
            counted: (0, ""),
            elsewhere: &[],
            group,
            since,
            summary,
            subs: &[],
            run,
        }
    }

    /// Sets the positions and the flags of its keys.
    pub(crate) const fn keys(mut self, first: i32, last: i32, step: i32, flags: &'static str) -> Self {
        self.keys = (first, last, step);
        self.key_flags = flags;
        self
    }

    /// Sets other flags for the keys from position `first` on.
    pub(crate) const fn second(mut self, first: i32, flags: &'static str) -> Self {
        self.second = (first, flags);
        self
    }

    /// Declares that argument `at` gives the number of keys after it.
    pub(crate) const fn counted(mut self, at: i32, flags: &'static str) -> Self {
        self.counted = (at, flags);
        self
    }

    /// Declares keys that may stand at any position.
    pub(crate) const fn elsewhere(mut self, flags: &'static [&'static str]) -> Self {
        self.elsewhere = flags;
        self
    }

    /// Hints for clients.
    pub(crate) const fn tips(mut self, tips: &'static str) -> Self {
        self.tips = tips;
        self
    }

    /// What COMMAND DOCS says.
    pub(crate) const fn about(
        mut self,
        group: &'static str,
        since: &'static str,
        summary: &'static str,
    ) -> Self {
        self.group = group;
        self.since = since;
        self.summary = summary;
        self
    }

    /// Its subcommands.
    pub(crate) const fn subs(mut self, subs: &'static [Self]) -> Self {
        self.subs = subs;
        self
    }
}

/// The bit of CLUSTER GETKEYSINSLOT, beside those of [`Flag`], whose variants are fixed.
const LISTS_SLOT: u32 = 1 << 27;
/// The bit of [`Command::uses_data`].
const USES_DATA: u32 = 1 << 28;
/// The bit of [`Command::changes_role`].
const CHANGES_ROLE: u32 = 1 << 29;
/// The bit of [`Command::acts_outside`].
const ACTS_OUTSIDE: u32 = 1 << 30;

/// The commands, with all their subcommands, whose replies neither show data nor acknowledge a change of it.
/// A server whose replies wait must still answer them, or nobody could see why, and end the wait. All other
/// commands of the table count as showing data. An operator compares stopped nodes by INFO.
const WITHOUT_DATA: &str = "acl asking auth bgrewriteaof bgsave client cluster command config discard echo \
    failover function|kill function|stats hello info lastsave latency memory|doctor memory|help \
    memory|malloc-stats memory|purge memory|stats module monitor multi ping psubscribe psync publish pubsub \
    punsubscribe quit readonly readwrite replconf replicaof reset role save script select shutdown slaveof \
    slowlog spublish ssubscribe subscribe sunsubscribe sync time unsubscribe unwatch watch";
/// The subcommands of DEBUG that only set how the server behaves. The table has no entries for them, as in Redis.
const DEBUG_WITHOUT_DATA: &str = "aof-flush-sleep drop-cluster-packet-filter help log pause-cron set-active-expire \
    set-disable-deny-scripts set-skip-checksum-validation sleep";
/// The exceptions among the subcommands of CLUSTER. The slots of a shard count as its data.
const WITH_DATA: &str = "addslots addslotsrange countkeysinslot delslots delslotsrange flushslot flushslots \
    getkeysinslot slot-stats";

/// A property of a command that is checked often.
#[derive(Clone, Copy, Debug)]
#[repr(u32)]
pub enum Flag {
    /// It may change keys.
    Write = 1,
    /// It runs before the client has authenticated itself.
    NoAuth = 2,
    /// It counts as if the client had said ASKING.
    Asking = 4,
    /// It is refused inside MULTI.
    NoMulti = 8,
    /// It runs inside MULTI instead of being queued.
    RunsInMulti = 16,
    /// It is EXEC.
    IsExec = 32,
    /// It is ASKING.
    IsAsking = 64,
    /// It is MIGRATE.
    IsMigrate = 128,
    /// It is refused when memory is short.
    DenyOom = 256,
    /// It always takes little time.
    Fast = 512,
    /// It does not show up in the slow log.
    SkipsSlowLog = 1024,
    /// It is for administrators, and not shown by MONITOR.
    Admin = 2048,
    /// It is allowed to a client that has subscriptions, in RESP2.
    Subscribes = 4096,
    /// It is SPUBLISH, SSUBSCRIBE or SUNSUBSCRIBE.
    IsShardPubSub = 8192,
    /// It is no write, but may send something to replicas: PUBLISH, SPUBLISH, PFCOUNT, a script or
    /// CLUSTER SYNCSLOTS.
    MayPropagate = 16384,
    /// It is SORT.
    IsSort = 32768,
    /// It is XREAD or XREADGROUP.
    ReadsStreams = 1 << 24,
    /// It is GEORADIUS or GEORADIUSBYMEMBER.
    IsRadius = 1 << 25,
    /// It is CLUSTER SETSLOT or CLUSTER SETSLOTSRANGE.
    IsSetSlot = 1 << 26,
    /// It may let its client wait.
    Blocks = 65536,
    /// It runs while the data set is loaded.
    Loading = 1 << 17,
    /// It is refused while a replica loads new data and still serves the old.
    NoAsyncLoading = 1 << 18,
    /// It runs on a replica that has lost its master and does not serve old data.
    Stale = 1 << 19,
    /// A master may send it to its replicas.
    IsRepeated = 1 << 20,
    /// It is refused in scripts.
    NoScript = 1 << 21,
    /// It runs while a script takes too long.
    AllowBusy = 1 << 22,
    /// It runs a script or a function.
    IsScript = 1 << 23,
}

/// The commands that a client with subscriptions may run in RESP2.
const SUBSCRIBER_MODE: [&str; 9] = [
    "ping",
    "subscribe",
    "ssubscribe",
    "psubscribe",
    "unsubscribe",
    "sunsubscribe",
    "punsubscribe",
    "quit",
    "reset",
];

/// The commands that a master sends to its replicas besides writes. Older versions of Redis also
/// send scripts, and write them to the append-only file.
const REPEATED: [&str; 11] = [
    "ping", "select", "multi", "exec", "discard", "publish", "spublish", "replconf", "eval", "evalsha",
    "pfcount",
];

/// The properties of a command that a script can declare.
const DECLARED: [Flag; 3] = [Flag::Write, Flag::DenyOom, Flag::Stale];

static NEXT_ID: AtomicUsize = AtomicUsize::new(0);

/// A command of the table, with its properties in a form that is quick to check.
#[derive(Debug)]
pub struct Command {
    /// Its entry.
    pub spec: &'static Spec,
    /// Its name. A subcommand has the form `container|subcommand`.
    pub full_name: &'static str,
    /// Its subcommands by their names in lower case.
    pub subs: HashMap<&'static [u8], Command, RandomState>,
    /// Its number, for statistics.
    pub id: usize,
    flags: u32,
    /// The same command for scripts that declare what they do ([`Command::declaring`]).
    variants: Box<[Command]>,
}

impl Command {
    pub(crate) fn new(spec: &'static Spec) -> Self {
        Self::within(spec, spec.name)
    }

    fn within(spec: &'static Spec, full_name: &'static str) -> Self {
        let listed = |name: &str| spec.flags.split(' ').any(|f| f == name);
        let flags = [
            (Flag::Write, listed("write")),
            (Flag::NoAuth, listed("no_auth")),
            (Flag::Asking, listed("asking")),
            (Flag::NoMulti, listed("no_multi")),
            (
                Flag::RunsInMulti,
                matches!(full_name, "exec" | "discard" | "multi" | "watch" | "quit" | "reset"),
            ),
            (Flag::IsExec, full_name == "exec"),
            (Flag::IsAsking, full_name == "asking"),
            (Flag::IsMigrate, full_name == "migrate"),
            (Flag::IsSetSlot, matches!(full_name, "cluster|setslot" | "cluster|setslotsrange")),
            (Flag::DenyOom, listed("denyoom")),
            (Flag::Fast, listed("fast")),
            (Flag::SkipsSlowLog, listed("skip_slowlog")),
            (Flag::Admin, listed("admin") || listed("skip_monitor")),
            (Flag::Subscribes, SUBSCRIBER_MODE.contains(&full_name)),
            (Flag::IsShardPubSub, matches!(full_name, "spublish" | "ssubscribe" | "sunsubscribe")),
            (
                Flag::MayPropagate,
                matches!(full_name, "publish" | "spublish" | "pfcount" | "eval" | "evalsha" | "fcall")
                    || full_name == "cluster|syncslots",
            ),
            (Flag::IsSort, full_name == "sort"),
            (Flag::IsRadius, matches!(full_name, "georadius" | "georadiusbymember")),
            (Flag::ReadsStreams, matches!(full_name, "xread" | "xreadgroup")),
            (Flag::Blocks, listed("blocking")),
            (Flag::Loading, listed("loading")),
            (Flag::NoAsyncLoading, listed("no_async_loading")),
            (Flag::Stale, listed("stale")),
            (Flag::IsRepeated, (listed("write") && full_name != "migrate") || REPEATED.contains(&full_name)),
            (Flag::NoScript, listed("noscript")),
            (Flag::AllowBusy, listed("allow_busy")),
            (
                Flag::IsScript,
                matches!(full_name, "eval" | "eval_ro" | "evalsha" | "evalsha_ro" | "fcall" | "fcall_ro"),
            ),
        ];
        let flags = flags.iter().filter(|(_, on)| *on).fold(0, |bits, (flag, _)| bits | *flag as u32);
        let flags = if full_name == "cluster|getkeysinslot" { flags | LISTS_SLOT } else { flags };
        let changes_role = matches!(full_name, "cluster|failover" | "cluster|replicate" | "cluster|reset")
            || matches!(full_name, "cluster|migrateslots" | "cluster|syncslots")
            || ["cluster|addslots", "cluster|delslots", "cluster|flushslots"]
                .iter()
                .any(|it| full_name.starts_with(it));
        let flags = if changes_role { flags | CHANGES_ROLE } else { flags };
        let acts_outside = listed("admin") || matches!(full_name, "migrate" | "publish" | "spublish");
        let flags = if acts_outside { flags | ACTS_OUTSIDE } else { flags };
        let is_in = |list: &str, name: &str| list.split(' ').any(|it| it == name);
        let (container, sub) = full_name.split_once('|').unwrap_or((full_name, ""));
        let is_without_data = (is_in(WITHOUT_DATA, container) || is_in(WITHOUT_DATA, full_name))
            && !(container == "cluster" && is_in(WITH_DATA, sub));
        let flags = if is_without_data { flags } else { flags | USES_DATA };
        let subs = spec.subs.iter().map(|sub| {
            // This memory is never freed. It is allocated once for each subcommand.
            let full: &'static str = Box::leak(format!("{}|{}", spec.name, sub.name).into_boxed_str());
            (sub.name.as_bytes(), Self::within(sub, full))
        });
        let subs = subs.collect();
        let id = NEXT_ID.fetch_add(1, Ordering::Relaxed);
        let with =
            |flags| Self { spec, full_name, subs: HashMap::default(), id, flags, variants: Box::default() };
        let variant = |declared: usize| {
            let undeclared =
                flags & !DECLARED.iter().fold(Flag::MayPropagate as u32, |all, f| all | *f as u32);
            let chosen = DECLARED.iter().enumerate().filter(|(i, _)| declared >> i & 1 == 1);
            with(chosen.fold(undeclared, |all, (_, flag)| all | *flag as u32))
        };
        let variants = match full_name {
            _ if flags & Flag::IsScript as u32 != 0 => (0..1 << DECLARED.len()).map(variant).collect(),
            "debug" => [with(flags & !USES_DATA)].into(),
            _ => Box::default(),
        };
        Self { spec, full_name, subs, id, flags, variants }
    }

    /// Returns this command, which runs a script, with the properties that the script has declared.
    /// All checks of commands then hold for the script.
    pub(super) fn declaring(&self, script: Flags) -> &Self {
        let writes = !script.has(Flags::NO_WRITES);
        let denies_oom = writes && !script.has(Flags::ALLOW_OOM);
        let runs_stale = script.has(Flags::ALLOW_STALE);
        let declared = usize::from(writes) | usize::from(denies_oom) << 1 | usize::from(runs_stale) << 2;
        self.variants.get(declared).unwrap_or(self)
    }

    /// Whether its properties depend on its arguments.
    #[inline]
    pub(super) fn has_variants(&self) -> bool {
        !self.variants.is_empty()
    }

    /// Returns this command, which is DEBUG, with the properties of a subcommand.
    pub(super) fn debugging(&self, args: Args<'_>) -> &Self {
        let is_without_data = DEBUG_WITHOUT_DATA.split(' ').any(|it| args.is(1, it));
        self.variants.first().filter(|_| is_without_data).unwrap_or(self)
    }

    /// Whether it has a property.
    pub fn has(&self, flag: Flag) -> bool {
        self.flags & flag as u32 != 0
    }

    /// Whether it is SETSLOT, MIGRATE or GETKEYSINSLOT, with which a script moves a slot.
    #[inline]
    pub(super) fn moves_slot(&self) -> bool {
        self.flags & (Flag::IsSetSlot as u32 | Flag::IsMigrate as u32 | LISTS_SLOT | CHANGES_ROLE) != 0
    }

    /// Whether it may give the node another role in the cluster, or other slots without SETSLOT.
    pub(super) fn changes_role(&self) -> bool {
        self.flags & CHANGES_ROLE != 0
    }

    /// Whether its reply may show data, or acknowledge a change of it.
    #[inline]
    pub(super) fn uses_data(&self) -> bool {
        self.flags & USES_DATA != 0
    }

    /// Whether its reply may wait for the commit point. That of SETSLOT does if a linearizable shard gets a slot.
    #[inline]
    pub(super) fn may_be_held(&self) -> bool {
        self.flags & (USES_DATA | Flag::IsSetSlot as u32) != 0
    }

    /// Whether it may have an effect although it changes no data.
    #[inline]
    pub(super) fn acts_outside(&self) -> bool {
        self.flags & ACTS_OUTSIDE != 0
    }

    /// Whether it shows keys or their values to an application. An operator's commands and counts do not.
    pub(super) fn reads_keys(&self) -> bool {
        let lists = matches!(self.full_name, "keys" | "scan" | "randomkey");
        self.uses_data()
            && !self.has(Flag::IsShardPubSub)
            && (self.takes_keys() || self.has(Flag::IsScript) || lists)
    }

    /// Whether it deletes the keys of all slots.
    pub(super) fn is_flush(&self) -> bool {
        matches!(self.full_name, "flushall" | "flushdb")
    }

    /// Whether a request may have `n` arguments.
    pub(crate) fn fits(&self, n: usize) -> bool {
        let wanted = self.spec.arity.unsigned_abs() as usize;
        if self.spec.arity < 0 { n >= wanted } else { n == wanted }
    }

    /// Whether its requests can have keys.
    pub fn takes_keys(&self) -> bool {
        self.spec.keys.0 > 0 || self.spec.counted.0 > 0 || self.has(Flag::ReadsStreams)
    }

    /// A subcommand by its name in any case.
    pub(crate) fn sub(&self, name: &[u8]) -> Option<&Self> {
        self.subs.get(name.to_ascii_lowercase().as_slice())
    }

    /// Returns the positions of the keys of a request. If the argument that counts the keys has no
    /// valid number, the request has no keys (db.c `genericGetKeys`).
    pub(crate) fn key_positions(&self, args: Args<'_>) -> impl Iterator<Item = usize> + use<> {
        let (first, last, step) = self.spec.keys;
        let (mut first, mut last, mut step) = (first as usize, last, (step as usize).max(1));
        if self.has(Flag::IsMigrate)
            && let Some(at) = migrate_keys(args)
        {
            // MIGRATE host port "" db timeout ... KEYS key ...: the keys follow the word KEYS. If
            // there is a key in place of "", the request is an error and has no keys.
            (first, last) = if args.get(3).is_some_and(<[u8]>::is_empty) { (at + 1, -1) } else { (0, 0) };
        }
        let end = match last {
            0.. => args.len().min(last as usize + 1),
            _ => (args.len() + 1).saturating_sub(last.unsigned_abs() as usize),
        };
        let mut range = if first == 0 { 0..0 } else { first..end };
        let mut others = 0..0;
        if self.spec.counted.0 > 0 {
            let at = self.spec.counted.0 as usize;
            let count = args.get(at).and_then(parse_i64).and_then(|n| usize::try_from(n).ok());
            step = self.counted_step();
            match count.filter(|&n| n > 0 && n <= args.len().saturating_sub(at + 1) / step) {
                Some(count) if step > 1 => range = at + 1..at + 1 + count * step,
                Some(count) => others = at + 1..at + 1 + count,
                None => range = 0..0,
            }
        } else if self.has(Flag::ReadsStreams) {
            range = stream_keys(args);
        } else if self.has(Flag::IsSort)
            && let Some(at) = sort_target(args)
        {
            others = at..at + 1;
        } else if self.has(Flag::IsRadius)
            && let Some(at) = radius_target(args)
        {
            others = at..at + 1;
        }
        range.step_by(step).chain(others)
    }

    /// Returns the key if the first argument is the only key of this command, as for most. That is much
    /// quicker than [`Self::keys`].
    #[inline]
    pub(super) fn only_key<'a>(&self, args: Args<'a>) -> Option<&'a [u8]> {
        let may_have_more = self.spec.counted.0 > 0 || self.has(Flag::IsSort) || self.has(Flag::IsRadius);
        let key = args.get(1).filter(|_| self.spec.keys == (1, 1, 1) && !may_have_more)?;
        debug_assert!(self.key_positions(args).eq([1]), "{}", self.full_name);
        Some(key)
    }

    /// Returns the distance between the keys that an argument counts. MSETEX has a value after each.
    pub(crate) fn counted_step(&self) -> usize {
        1 + usize::from(self.full_name == "msetex")
    }

    /// The keys of a request.
    pub(crate) fn keys<'a>(&self, args: Args<'a>) -> impl Iterator<Item = &'a [u8]> + use<'a> {
        self.key_positions(args).filter_map(move |i| args.get(i))
    }
}

/// Returns the position of the option KEYS of MIGRATE. The keys follow it.
fn migrate_keys(args: Args<'_>) -> Option<usize> {
    let mut i = 6;
    while i < args.len() {
        i += match () {
            () if args.is(i, "keys") => return Some(i),
            () if args.is(i, "auth") => 2,
            () if args.is(i, "auth2") => 3,
            () => 1,
        };
    }
    None
}

/// Returns the positions of the keys of XREAD or XREADGROUP. They follow the word STREAMS, and as
/// many ids follow them.
fn stream_keys(args: Args<'_>) -> Range<usize> {
    let mut i = 1;
    loop {
        i += match () {
            () if args.is(i, "block") || args.is(i, "count") => 2,
            () if args.is(i, "group") => 3,
            () if args.is(i, "noack") => 1,
            () if args.is(i, "streams") => break,
            () => return 0..0,
        };
    }
    let others = args.len() - i - 1;
    if others.is_multiple_of(2) { i + 1..i + 1 + others / 2 } else { 0..0 }
}

/// Returns the position of the key after the option STORE of SORT. The last STORE counts.
fn sort_target(args: Args<'_>) -> Option<usize> {
    let mut found = None;
    let mut i = 2;
    while i < args.len() {
        i += match () {
            () if args.is(i, "limit") => 3,
            () if args.is(i, "get") || args.is(i, "by") => 2,
            () if args.is(i, "store") && i + 1 < args.len() => {
                found = Some(i + 1);
                2
            }
            () => 1,
        };
    }
    found
}

/// Returns the position of the key after the option STORE or STOREDIST of GEORADIUS. The last such
/// option counts.
fn radius_target(args: Args<'_>) -> Option<usize> {
    let mut found = None;
    let mut i = 5;
    while i + 1 < args.len() {
        if args.is(i, "store") || args.is(i, "storedist") {
            i += 1;
            found = Some(i);
        }
        i += 1;
    }
    found
}
