//! Faults that strike several nodes at once: partitions into two groups, and the loss of a host.

use super::faults::OVER;
use crate::check::explore::StepKind;
use crate::check::scenario::{Account, FaultKind};
use crate::check::world::events::sink::Events;
use crate::check::world::links::link;
use crate::check::world::state::{Life, Rest};
use crate::check::world::store::edit::{Next, Removal};
use crate::check::world::{Doing, Move, World};

impl Account {
    fn separates(&self, a: usize, b: usize) -> bool {
        self.nodes >> a & 1 != self.nodes >> b & 1
    }
}

impl World {
    pub(super) fn group_faults(&self, s: &Rest, steps: &mut Events<'_>) {
        for (budget, account) in self.accounts.iter().enumerate().filter(|(_, it)| it.kind.is_of_group()) {
            let incident = account.kind.at_group(account.nodes);
            if s.partitions >> budget & 1 == 1 {
                if account.kind == FaultKind::Partition {
                    let mut next = s.next();
                    next.partitions ^= 1 << budget;
                    steps.add(Move::Fault(incident.then(OVER)), StepKind::Fair, &mut next);
                }
            } else if s.budgets[budget] > 0 {
                let (next, doing) = (self.pay(s, budget), (Move::Fault(incident), StepKind::Fault));
                match account.kind.row().end {
                    Some(_) => self.lose_host(next, account, doing, steps),
                    None => self.split(next, budget, doing, steps),
                }
            }
        }
    }

    fn split(&self, mut next: Next, budget: usize, doing: Doing, steps: &mut Events<'_>) {
        next.partitions |= 1 << budget;
        let (account, nodes) = (&self.accounts[budget], Vec::from_iter(0..self.shape.nodes));
        if account.kind == FaultKind::Partition {
            return self.finish_step(next, &nodes, &[], doing, steps);
        }
        // These messages never arrive. On their links they would hold up each timer that waits for silence.
        for &from in &nodes {
            for &to in nodes.iter().filter(|&&to| account.separates(from, to)) {
                next.remove(Removal::Behind(link(from, to, false), 0));
                next.remove(Removal::Behind(link(from, to, true), 0));
            }
        }
        steps.add(doing.0, doing.1, &mut next);
    }

    fn lose_host(&self, mut next: Next, host: &Account, doing: Doing, steps: &mut Events<'_>) {
        let is_struck = |&node: &usize| host.nodes >> node & 1 == 1 && next.nodes[node].life != Life::Dead;
        let nodes = Vec::from_iter((0..self.shape.nodes).filter(is_struck));
        if nodes.is_empty() || steps.is_unwanted(doing) {
            return;
        }
        let kind = host.kind.at_each_node();
        for &node in &nodes {
            if kind == FaultKind::Death && !self.may_stay_away(&next, node) {
                return;
            }
            self.end_process(&mut next, node, kind, steps.from);
        }
        self.finish_crash(next, &nodes, doing, steps);
    }

    /// Returns whether a partition separates two nodes.
    #[inline]
    pub(crate) fn is_split(&self, s: &Rest, a: usize, b: usize) -> bool {
        s.partitions != 0 && self.partitions(s).any(|it| it.separates(a, b))
    }

    /// Returns whether a partition that never heals separates two nodes.
    pub(crate) fn stays_split(&self, s: &Rest, a: usize, b: usize) -> bool {
        s.partitions != 0
            && self.partitions(s).any(|it| it.kind == FaultKind::PermanentPartition && it.separates(a, b))
    }

    fn partitions(&self, s: &Rest) -> impl Iterator<Item = &Account> {
        self.accounts.iter().enumerate().filter(|(budget, _)| s.partitions >> budget & 1 == 1).map(|it| it.1)
    }
}
