//! Lists the steps that need no message, in sections that a search of sets learns one by one.

use crate::check::world::World;
use crate::check::world::state::Rest;
use crate::check::world::store::successors::Events;

/// A part of the steps that need no message.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Section {
    /// It has no steps, and only notes which properties a state puts to the test.
    Premises,
    Pings,
    Addresses,
    Invitations,
    Nodes,
    Jobs,
    Operators,
    Transfers,
    Clients,
    FaultsOfNodes,
    OtherFaults,
}

impl Section {
    /// All sections, in the order of the steps.
    pub(crate) const ALL: [Self; 11] = [
        Self::Premises,
        Self::Pings,
        Self::Addresses,
        Self::Invitations,
        Self::Nodes,
        Self::Jobs,
        Self::Operators,
        Self::Transfers,
        Self::Clients,
        Self::FaultsOfNodes,
        Self::OtherFaults,
    ];

    /// Whether each of its steps belongs to one node, and is found only for [`Events::nodes`].
    pub(crate) fn is_of_nodes(self) -> bool {
        matches!(self, Self::Nodes | Self::Clients | Self::FaultsOfNodes)
    }
}

impl World {
    /// Finds all steps that do not deliver or lose a queued message, except for heartbeats.
    pub(crate) fn own_moves(&self, s: &Rest, steps: &mut Events<'_>) {
        Section::ALL.into_iter().for_each(|section| self.moves_in(section, s, steps));
    }

    #[inline]
    pub(crate) fn moves_in(&self, section: Section, s: &Rest, steps: &mut Events<'_>) {
        match section {
            Section::Premises => self.test_liveness(s),
            Section::Pings if self.shape.pings => self.unanswered(s, steps),
            Section::Addresses => self.wrong_addresses(s, steps),
            Section::Invitations => self.invitations(s, steps),
            Section::Nodes => self.node_moves(s, steps),
            Section::Jobs if self.shape.jobs => self.job_moves(s, steps),
            Section::Operators => self.in_turn(s, steps, Self::operator_moves),
            Section::Transfers => (0..s.transfers.len()).for_each(|n| self.transfer_moves(s, n, steps)),
            Section::Clients => self.in_turn(s, steps, Self::client_moves),
            Section::FaultsOfNodes if self.shape.faults => self.in_turn(s, steps, Self::faults_of_nodes),
            Section::OtherFaults if self.shape.faults => self.in_turn(s, steps, Self::other_faults),
            Section::Pings | Section::Jobs | Section::FaultsOfNodes | Section::OtherFaults => {}
        }
    }
}
