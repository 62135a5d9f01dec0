//! Lists the steps that need no message, in sections that a search of sets learns one by one.

use crate::check::world::World;
use crate::check::world::events::sink::Events;
use crate::check::world::state::Rest;

/// A part of the steps that need no message.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Section {
    /// It has no steps, and only notes which properties a state puts to the test.
    Premises,
    Pings,
    Addresses,
    Invitations,
    Nodes,
    Calls,
    OverdueRecords,
    LateTidying,
    Jobs,
    Views,
    Operators,
    Transfers,
    Clients,
    FaultsOfNodes,
    OtherFaults,
}

impl Section {
    /// All sections, in the order of the steps.
    const ALL: [Self; 15] = [
        Self::Premises,
        Self::Pings,
        Self::Addresses,
        Self::Invitations,
        Self::Nodes,
        Self::Calls,
        Self::OverdueRecords,
        Self::LateTidying,
        Self::Jobs,
        Self::Views,
        Self::Operators,
        Self::Transfers,
        Self::Clients,
        Self::FaultsOfNodes,
        Self::OtherFaults,
    ];

    /// Whether each of its steps belongs to one node, and is found only for [`Events::nodes`].
    pub(crate) fn is_of_nodes(self) -> bool {
        matches!(
            self,
            Self::Nodes
                | Self::Calls
                | Self::OverdueRecords
                | Self::Jobs
                | Self::Clients
                | Self::FaultsOfNodes
        )
    }
}

impl World {
    /// Finds all steps that do not deliver or lose a queued message, except for heartbeats.
    pub(crate) fn own_moves(&self, s: &Rest, steps: &mut Events<'_>) {
        self.sections().for_each(|section| self.moves_in(section, s, steps));
    }

    /// Returns the sections that this world has.
    pub(crate) fn sections(&self) -> impl Iterator<Item = Section> {
        Section::ALL.into_iter().filter(|section| match section {
            Section::Pings => self.shape.pings,
            Section::Calls => self.shape.jobs || self.shape.views,
            Section::OverdueRecords | Section::LateTidying | Section::Jobs => self.shape.jobs,
            Section::Views => self.shape.views,
            Section::FaultsOfNodes | Section::OtherFaults => self.shape.faults,
            _ => true,
        })
    }

    #[inline]
    pub(crate) fn moves_in(&self, section: Section, s: &Rest, steps: &mut Events<'_>) {
        match section {
            Section::Premises => self.test_liveness(s),
            Section::Pings => self.unanswered(s, steps),
            Section::Addresses => self.wrong_addresses(s, steps),
            Section::Invitations => self.invitations(s, steps),
            Section::Nodes => self.node_moves(s, steps),
            Section::Calls => self.call_moves(s, steps),
            Section::OverdueRecords => self.overdue_records(s, steps),
            Section::LateTidying => self.late_tidying(s, steps),
            Section::Jobs => self.job_moves(s, steps),
            Section::Views => self.view_moves(s, steps),
            Section::Operators => self.in_turn(s, steps, Self::operator_moves),
            Section::Transfers => (0..s.transfers.len()).for_each(|n| self.transfer_moves(s, n, steps)),
            Section::Clients => self.in_turn(s, steps, Self::client_moves),
            Section::FaultsOfNodes => self.in_turn(s, steps, Self::faults_of_nodes),
            Section::OtherFaults => self.in_turn(s, steps, Self::other_faults),
        }
    }
}
