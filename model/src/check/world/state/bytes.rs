//! The bytes under which a search stores a state.

use super::*;
use crate::check::world::store::messages::{Bytes, number};

impl WorldState {
    /// Returns the bytes of the state in a form that does not depend on the world.
    pub(crate) fn bytes(&self) -> Vec<u8> {
        let shape = Shape {
            nodes: MAX_NODES,
            keys: MAX_KEYS,
            clients: MAX_CLIENTS,
            equal_clients: 0,
            operators: MAX_OPERATORS,
            disks: true,
            full_disks: true,
            marks: true,
            wakings: true,
            asks_epochs: true,
            faults: true,
            budgets: MAX_BUDGETS,
            lost_replies: 0,
            link_cuts: true,
            partitions: true,
            fails: true,
            pings: true,
            ballots: true,
            streams: true,
            views: true,
            jobs: true,
            aborts: true,
            stops: u8::MAX,
            schedules: true,
        };
        let mut bytes = Vec::with_capacity(128);
        self.rest.encode(shape, &mut bytes);
        self.messages.encode(&mut bytes);
        bytes
    }
}

impl Rest {
    /// Appends the bytes of this part. Equal parts have equal bytes.
    pub(crate) fn encode(&self, shape: Shape, out: &mut Vec<u8>) {
        let mut lives = 0u32;
        for cell in &self.nodes[..shape.nodes] {
            number(cell.state, out);
            if shape.disks {
                number(cell.saved, out);
                number(cell.synced, out);
            }
            lives = lives << 3 | cell.life as u32;
        }
        if shape.faults {
            number(lives, out);
            self.nodes[..shape.nodes].iter().for_each(|c| out.push(c.suspectable_after_pause));
            out.extend_from_slice(&self.budgets[..shape.budgets]);
            out.extend_from_slice(&[self.cut_out, self.cut_in]);
            if shape.link_cuts {
                out.extend_from_slice(&self.cut_links.to_le_bytes()[..LINK_BYTES]);
            }
        }
        if shape.partitions {
            out.extend_from_slice(&self.partitions.to_le_bytes());
        }
        if shape.full_disks {
            self.nodes[..shape.nodes].iter().for_each(|c| out.push(c.disk as u8));
        }
        if shape.marks {
            self.nodes[..shape.nodes].iter().for_each(|c| out.push(c.marks));
        }
        if shape.wakings {
            out.extend(self.wakings[..shape.nodes].iter().flat_map(|it| [it.heard, it.replicas]));
        }
        if shape.pings {
            out.extend_from_slice(&self.lost_pings.to_le_bytes()[..LINK_BYTES]);
        }
        if shape.ballots {
            for b in &self.ballots[..shape.nodes] {
                out.extend_from_slice(&[b.voted, b.backers, b.won]);
            }
        }
        if shape.streams {
            number(self.shards, out);
        }
        if shape.has_traffic() {
            number(self.traffic, out);
        }
        if shape.views {
            number(self.gates, out);
        }
        if shape.schedules {
            out.push(self.schedule);
        }
        for key in &self.keys[..shape.keys] {
            let pack = |labels: &[Label]| labels.iter().fold(0u16, |w, l| w << 2 | *l as u16);
            let bits = u16::from(key.confirmed) << 1 | u16::from(key.written);
            out.extend_from_slice(&(pack(&key.memory[..shape.nodes]) << 2 | bits).to_le_bytes());
            if shape.disks {
                out.extend_from_slice(&pack(&key.disk[..shape.nodes]).to_le_bytes());
            }
        }
        for redirect in &self.redirects[..shape.clients] {
            let bits = |r: PendingRedirect| {
                1 | r.to << 1 | r.key << 4 | u8::from(r.moved) << 6 | u8::from(r.legitimate) << 7
            };
            out.push(redirect.map_or(0, bits));
        }
        for op in &self.operators[..shape.operators] {
            let has_journal = u8::from(op.journal.is_some());
            let repeated = op.repeated | u8::from(op.departed.is_some()) << MAX_NODES;
            out.extend_from_slice(&[op.at, repeated, op.phase as u8 | has_journal << 3 | op.deaths << 4]);
            out.extend(op.journal.map(|it| it.at | it.key << 3 | (it.label as u8) << 5));
            op.departed.iter().for_each(|it| it.encode(out));
            if shape.asks_epochs {
                out.push(op.awaited.map_or(0, |it| it.of + 1));
                op.awaited.iter().for_each(|it| number(it.epoch, out));
            }
        }
        if shape.operators > 0 {
            out.push(self.transfers.len() as u8);
            for t in self.transfers.iter() {
                out.push(t.from | t.to << 3 | (t.stage as u8) << 6);
                out.push(
                    t.key
                        | (t.label as u8) << 2
                        | u8::from(t.replace) << 4
                        | t.operator.unwrap_or(NO_OPERATOR) << 5,
                );
                out.push(
                    u8::from(t.retried)
                        | u8::from(t.unconfirmed) << 1
                        | u8::from(t.has_replaced) << 2
                        | u8::from(t.claimed_epoch.is_some()) << 3,
                );
                out.extend(t.claimed_epoch);
            }
        }
    }

    /// Reads what [`Self::encode`] has written.
    pub(crate) fn decode(bytes: &[u8], shape: Shape) -> Self {
        let mut state = Self::default();
        let mut r = Bytes(bytes);
        for cell in &mut state.nodes[..shape.nodes] {
            cell.state = r.number();
            if shape.disks {
                cell.saved = r.number();
                cell.synced = r.number();
            }
        }
        if shape.faults {
            let lives = r.number();
            for (i, cell) in state.nodes[..shape.nodes].iter_mut().enumerate() {
                cell.life = [Life::Up, Life::Paused, Life::Down, Life::Dead, Life::Absent, Life::Stopped]
                    [(lives >> (3 * (shape.nodes - 1 - i)) & 7) as usize];
                cell.suspectable_after_pause = r.byte();
            }
            state.budgets[..shape.budgets].iter_mut().for_each(|b| *b = r.byte());
            state.cut_out = r.byte();
            state.cut_in = r.byte();
            if shape.link_cuts {
                state.cut_links = pairs_of_nodes(&mut r);
            }
        }
        if shape.partitions {
            state.partitions = r.short();
        }
        if shape.full_disks {
            for cell in &mut state.nodes[..shape.nodes] {
                cell.disk = [Disk::Free, Disk::Full, Disk::Behind][usize::from(r.byte())];
            }
        }
        if shape.marks {
            state.nodes[..shape.nodes].iter_mut().for_each(|c| c.marks = r.byte());
        }
        if shape.wakings {
            state.wakings[..shape.nodes].fill_with(|| WakingCell { heard: r.byte(), replicas: r.byte() });
        }
        if shape.pings {
            state.lost_pings = pairs_of_nodes(&mut r);
        }
        if shape.ballots {
            for b in &mut state.ballots[..shape.nodes] {
                *b = Ballots { voted: r.byte(), backers: r.byte(), won: r.byte() };
            }
        }
        if shape.streams {
            state.shards = r.number();
        }
        if shape.has_traffic() {
            state.traffic = r.number();
        }
        if shape.views {
            state.gates = r.number();
        }
        if shape.schedules {
            state.schedule = r.byte();
        }
        const LABELS: [Label; 4] = [Label::None, Label::Latest, Label::Old, Label::Foreign];
        let unpack = |packed: u16, labels: &mut [Label]| {
            let n = labels.len();
            for (i, l) in labels.iter_mut().enumerate() {
                *l = LABELS[usize::from(packed >> (2 * (n - 1 - i)) & 3)];
            }
        };
        for key in &mut state.keys[..shape.keys] {
            let memory = r.short();
            key.written = memory & 1 == 1;
            key.confirmed = memory >> 1 & 1 == 1;
            unpack(memory >> 2, &mut key.memory[..shape.nodes]);
            if shape.disks {
                unpack(r.short(), &mut key.disk[..shape.nodes]);
            }
        }
        for redirect in &mut state.redirects[..shape.clients] {
            let b = r.byte();
            let (legitimate, moved) = (b >> 7 == 1, b >> 6 & 1 == 1);
            *redirect = (b & 1 == 1).then_some(PendingRedirect {
                to: b >> 1 & 7,
                key: b >> 4 & 3,
                legitimate,
                moved,
            });
        }
        for op in &mut state.operators[..shape.operators] {
            op.at = r.byte();
            let repeated = r.byte();
            op.repeated = repeated & !(1 << MAX_NODES);
            let b = r.byte();
            op.phase = [
                OperatorPhase::Works,
                OperatorPhase::Waits,
                OperatorPhase::Dead,
                OperatorPhase::Gone,
                OperatorPhase::Stopped,
                OperatorPhase::Done,
            ][usize::from(b & 7)];
            op.deaths = b >> 4;
            let journal = |b: u8| Journal { at: b & 7, key: b >> 3 & 3, label: LABELS[usize::from(b >> 5)] };
            op.journal = (b & 8 != 0).then(|| journal(r.byte()));
            op.departed = (repeated >> MAX_NODES == 1).then(|| Departed::decode(|| r.byte()));
            if shape.asks_epochs {
                op.awaited = r.byte().checked_sub(1).map(|of| AwaitedEpoch { of, epoch: r.number() });
            }
        }
        if shape.operators > 0 {
            for _ in 0..r.byte() {
                let (a, b, flags) = (r.byte(), r.byte(), r.byte());
                state.transfers.push(TransferCell {
                    from: a & 7,
                    to: a >> 3 & 7,
                    stage: [Stage::Sent, Stage::Taken, Stage::Refused, Stage::Orphaned][usize::from(a >> 6)],
                    key: b & 3,
                    label: LABELS[usize::from(b >> 2 & 3)],
                    replace: b >> 4 & 1 == 1,
                    operator: Some(b >> 5).filter(|o| *o != NO_OPERATOR),
                    retried: flags & 1 == 1,
                    unconfirmed: flags & 2 == 2,
                    has_replaced: flags & 4 == 4,
                    claimed_epoch: (flags & 8 == 8).then(|| r.byte()),
                });
            }
        }
        state
    }
}

/// Stands for no operator in the three bits that an encoded MIGRATE has for it.
const NO_OPERATOR: u8 = 7;
const _: () = assert!(MAX_OPERATORS <= NO_OPERATOR as usize, "no operator has the number NO_OPERATOR");

/// The number of bytes that a set of ordered pairs of nodes takes.
const LINK_BYTES: usize = (MAX_NODES * MAX_NODES).div_ceil(8);

fn pairs_of_nodes(r: &mut Bytes<'_>) -> u64 {
    let mut bytes = [0; 8];
    bytes[..LINK_BYTES].iter_mut().for_each(|b| *b = r.byte());
    u64::from_le_bytes(bytes)
}

/// Writes all bytes in one call, so that the hasher gets one slice.
impl core::hash::Hash for WorldState {
    fn hash<H: core::hash::Hasher>(&self, hasher: &mut H) {
        hasher.write(&self.bytes());
    }
}
