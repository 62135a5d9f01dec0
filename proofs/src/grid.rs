//! The grid: a small world for each number of masters, with and without a replica, for each kind of
//! fault and each server. A client writes in all of them. `proofs/tests/grid.rs` explores them.

use std::fmt::Write;

use slotproof_model::check::scenario::Scenario;

/// The rules of the node, of Redis 8.8 and of Valkey 9.1.
pub const RULES: [&str; 3] = ["hardened", "redis_8", "valkey_9_1"];

const MASTERS: [&str; 5] = ["A", "B", "C", "D", "E"];

/// The numbers of masters, with and without a replica, from the smallest world to the largest.
const SHAPES: [(usize, bool); 8] =
    [(2, false), (3, false), (2, true), (4, false), (3, true), (5, false), (4, true), (5, true)];

/// Where a fault strikes.
#[derive(Clone, Copy)]
enum Place {
    /// The master A, which has the key and the replica.
    Master,
    /// These links.
    Links(&'static str),
    /// Half of the masters, rounded down. A is among them, and its replica is not.
    Side,
    /// Two nodes that are not of one shard.
    Host,
    /// This place, after A has failed permanently. The fault can only disturb what follows from that.
    AfterFailure(&'static str),
}

/// The key of a budget, its place, and for how many of the [`SHAPES`] `cargo test` tries all orders of events.
type Fault = (&'static str, Place, usize);

/// The kinds of faults that need neither a command of an operator nor `[streams]`.
const FAULTS: [Fault; 19] = [
    ("crashes", Place::Master, 4),
    ("power_failures", Place::Master, 3),
    ("deaths", Place::Master, 5),
    ("pauses", Place::Master, 3),
    ("cuts_out", Place::Master, 3),
    ("cuts_in", Place::Master, 3),
    ("link_cuts", Place::Links("'A -> B'"), 8),
    ("early_pfail", Place::Links("'B -> A'"), 8),
    ("lost_pings", Place::Links("'B -> A'"), 8),
    ("second_nodes", Place::Links("'A -> B'"), 8),
    ("partitions", Place::Side, 3),
    ("permanent_partitions", Place::Side, 4),
    ("host_crashes", Place::Host, 2),
    ("host_failures", Place::Host, 5),
    ("resets", Place::AfterFailure("links = ['B -> C', 'B -> R']"), 4),
    ("full_disks", Place::AfterFailure("nodes = ['B']"), 4),
    ("taken_addresses", Place::AfterFailure("nodes = ['A']"), 4),
    ("election_timeouts", Place::AfterFailure("nodes = ['R']"), 4),
    ("outdated_replicas", Place::AfterFailure("nodes = ['R']"), 4),
];

/// One world of the grid.
#[derive(Clone, Copy)]
pub struct Cell {
    /// One of [`RULES`].
    pub rules: &'static str,
    /// The number of masters.
    pub masters: usize,
    /// Whether the master A has the replica R.
    pub has_replica: bool,
    fault: Fault,
}

/// Returns the worlds in which the fault has something to strike.
pub fn cells() -> Vec<Cell> {
    let mut all = Vec::new();
    for rules in RULES {
        for fault in FAULTS {
            all.extend(SHAPES.map(|(masters, has_replica)| Cell { rules, masters, has_replica, fault }));
        }
    }
    all.retain(|cell| match cell.fault() {
        "resets" => cell.masters > 2,
        "election_timeouts" => cell.has_replica && cell.masters > 2,
        // No schedule orders the answers of the new node, so even a sample has up to 1.6 million states.
        "taken_addresses" => !cell.has_replica || cell.masters < 4,
        "outdated_replicas" => cell.has_replica,
        _ => true,
    });
    all
}

impl Cell {
    /// Returns the key of the fault's budget.
    pub fn fault(&self) -> &'static str {
        self.fault.0
    }

    /// Returns a name such as `hardened-partitions-3+1`.
    pub fn name(&self) -> String {
        format!("{}-{}-{}+{}", self.rules, self.fault(), self.masters, u8::from(self.has_replica))
    }

    /// Returns the world. A large one is sampled.
    ///
    /// # Panics
    /// If the generated text is wrong.
    pub fn scenario(&self) -> Scenario {
        let text = self.text();
        Scenario::parse(&text).unwrap_or_else(|error| panic!("{error}\n{text}"))
    }

    /// Returns the file of the world.
    pub fn text(&self) -> String {
        let (name, rules, masters) = (self.name(), self.rules, self.masters);
        let mut text = format!(
            "name = '{name}'\nfamily = 'failure-detection'\nabout = 'A world of the grid.'\nrules = '{rules}'\n\
             slots = {masters}\nstale_headers = 0\nkey = [{{ name = 'k', slot = 0, at = 'A' }}]\n\
             client = [{{ does = ['write'], follows = [] }}]\n"
        );
        // The masters have heard the replica, whose headers have the epoch of A. Valkey does not record that.
        let knows_epoch = self.has_replica && rules != "valkey_9_1";
        let believes = if knows_epoch { "believes = [{ node = 'R', epoch = 1 }]\n" } else { "" };
        for (slot, node) in MASTERS[..masters].iter().enumerate() {
            let down = slot == 0 && matches!(self.fault.1, Place::AfterFailure(_));
            let _ = write!(
                text,
                "[[node]]\nname = '{node}'\nepoch = {}\nslots = [{slot}]\ndown = {down}\n{believes}",
                slot + 1
            );
        }
        if self.has_replica {
            let _ = writeln!(
                text,
                "[[node]]\nname = 'R'\nreplica_of = 'A'\nhas_report = {}",
                rules == "hardened"
            );
        }
        text += &self.budgets();
        text += "[options]\nclear_reports = true\nfail_to_subject = false\nkeep_unread_reports = false\n\
                 keep_unread_disks = false\noutdated_messages = false\nlate_retries = true\n";
        if !SHAPES[..self.fault.2].contains(&(masters, self.has_replica)) {
            // Until these two faults end, some steps can repeat. A schedule would let them starve all others.
            let is_scheduled = !["full_disks", "taken_addresses"].contains(&self.fault());
            let _ = writeln!(text, "schedules = 2\nscheduled_ends = {is_scheduled}");
        }
        text += "[expect]\n";
        self.properties().fold(text, |text, code| text + code + " = 'holds'\n")
    }

    fn budgets(&self) -> String {
        let (key, place, _) = self.fault;
        let of_group = |nodes: &[&str]| format!("{key} = {{ times = 1, nodes = {nodes:?} }}");
        let budget = match place {
            Place::Master => format!("{key} = {{ times = 1, nodes = ['A'] }}"),
            Place::Links(links) => format!("{key} = {{ times = 1, links = [{links}] }}"),
            Place::AfterFailure(place) if self.has_replica => format!("{key} = {{ times = 1, {place} }}"),
            Place::AfterFailure(place) => {
                format!("{key} = {{ times = 1, {} }}", place.replace(", 'B -> R'", ""))
            }
            Place::Side => of_group(&MASTERS[..self.masters / 2]),
            Place::Host if self.has_replica && self.masters < 4 => of_group(&["B", "R"]),
            Place::Host => of_group(&["A", "B"]),
        };
        // A voter with a full disk refuses each election. Valkey marks A FAIL even if no majority is left to vote.
        let may_never_win = key == "full_disks" || key == "taken_addresses" && self.masters == 2;
        let elections = if may_never_win && self.has_replica { "more_elections = 1\n" } else { "" };
        format!("[faults]\n{elections}{budget}\n")
    }

    fn properties(&self) -> impl Iterator<Item = &'static str> {
        let of_all =
            ["promises", "S1", "S4", "S5", "S7", "S9", "L1", "L2", "L3", "L6", "L9", "L10", "L11", "L12"];
        let of_replicas = ["S2", "S3", "S11", "S12"].into_iter().filter(|_| self.has_replica);
        let is_eligible = self.has_replica && !["outdated_replicas", "full_disks"].contains(&self.fault());
        // The cluster stays down if a master is lost that no replica replaces.
        let recovers = match self.fault {
            ("host_failures", ..) => false,
            ("permanent_partitions", ..) => is_eligible && self.masters == 3,
            ("deaths", ..) | (_, Place::AfterFailure(_), _) => is_eligible && self.masters > 2,
            _ => true,
        };
        of_all
            .into_iter()
            .chain(of_replicas)
            .chain(is_eligible.then_some("L4"))
            .chain(recovers.then_some("S6m"))
    }
}
