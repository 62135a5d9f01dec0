//! The built-in worlds.

use super::state::Stall;
use super::worlds::Kind::{self, Acks, Calls, Files, Links, Marks, Names, Streams};
use super::worlds::{Counts, Order, Start, Syncs, ViewWorld};

const NONE: Counts = Counts {
    requests: 0,
    ballots: 0,
    crashes: 0,
    power_failures: 0,
    cuts: 0,
    dumps: 0,
    stalls: 0,
    moves: 0,
    timeouts: 0,
    heartbeats: 0,
    attempts: 0,
    elections: 0,
    failovers: 0,
};
const ALL_BUT_CALLS: &[Kind] = &[Marks, Names, Files, Links, Streams, Acks];
const ALL_BUT_DATA: &[Kind] = &[Marks, Names, Files, Links, Acks, Calls];

/// A master, its replica and a third voter.
const PAIR: ViewWorld = ViewWorld {
    name: "",
    nodes: "AaW",
    start: Start::Ready,
    limits: NONE,
    stalls: &[],
    instant: &[],
    order: Order::Any,
    syncs: Syncs::None,
    has_bus: false,
    rests: false,
    is_compared: false,
};

pub(super) const WORLDS: &[ViewWorld] = &[
    ViewWorld {
        name: "gate",
        limits: Counts { requests: 2, ballots: 1, ..NONE },
        instant: &[Calls],
        is_compared: true,
        ..PAIR
    },
    ViewWorld {
        name: "ballot",
        limits: Counts { requests: 1, ballots: 1, ..NONE },
        instant: &[Marks, Files, Names],
        is_compared: true,
        ..PAIR
    },
    ViewWorld {
        name: "reads",
        limits: Counts { requests: 3, ballots: 1, ..NONE },
        instant: ALL_BUT_CALLS,
        ..PAIR
    },
    ViewWorld {
        name: "all-orders",
        limits: Counts { requests: 2, ballots: 1, ..NONE },
        is_compared: true,
        ..PAIR
    },
    ViewWorld {
        name: "two-views",
        limits: Counts { requests: 1, ballots: 2, ..NONE },
        instant: &[Calls, Names],
        is_compared: true,
        ..PAIR
    },
    ViewWorld {
        name: "rivals",
        limits: Counts { requests: 1, ballots: 2, ..NONE },
        instant: ALL_BUT_CALLS,
        is_compared: true,
        ..PAIR
    },
    ViewWorld {
        name: "four-voters",
        nodes: "AaWW",
        limits: Counts { ballots: 1, ..NONE },
        instant: ALL_BUT_CALLS,
        is_compared: true,
        ..PAIR
    },
    ViewWorld {
        name: "weights",
        nodes: "AaaBb",
        limits: Counts { ballots: 1, ..NONE },
        instant: ALL_BUT_CALLS,
        is_compared: true,
        ..PAIR
    },
    ViewWorld {
        name: "two-nodes",
        nodes: "Aa",
        limits: Counts { requests: 1, ballots: 2, failovers: 1, ..NONE },
        instant: &[Names, Files],
        is_compared: true,
        ..PAIR
    },
    ViewWorld {
        name: "three-members",
        nodes: "AaaW",
        limits: Counts { requests: 1, ballots: 1, ..NONE },
        instant: &[Files, Acks],
        is_compared: true,
        ..PAIR
    },
    ViewWorld {
        name: "joining",
        limits: Counts { requests: 1, ballots: 1, dumps: 1, ..NONE },
        start: Start::Alone,
        is_compared: true,
        ..PAIR
    },
    ViewWorld {
        name: "restart",
        limits: Counts { requests: 1, ballots: 1, crashes: 1, ..NONE },
        instant: &[Calls],
        is_compared: true,
        ..PAIR
    },
    ViewWorld {
        name: "power",
        limits: Counts { requests: 1, ballots: 1, power_failures: 1, ..NONE },
        instant: &[Calls],
        is_compared: true,
        ..PAIR
    },
    ViewWorld {
        name: "power-without-boot-id",
        limits: Counts { requests: 1, ballots: 1, power_failures: 1, ..NONE },
        instant: &[Calls],
        start: Start::Clean,
        is_compared: true,
        ..PAIR
    },
    ViewWorld {
        name: "power-with-fsync",
        limits: Counts { requests: 1, ballots: 1, power_failures: 1, ..NONE },
        instant: &[Calls],
        syncs: Syncs::All,
        is_compared: true,
        ..PAIR
    },
    ViewWorld {
        name: "master-syncs",
        limits: Counts { requests: 1, ballots: 1, power_failures: 2, ..NONE },
        instant: &[Calls, Links],
        syncs: Syncs::Masters,
        is_compared: true,
        ..PAIR
    },
    ViewWorld {
        name: "power-failover-power",
        limits: Counts { requests: 1, ballots: 2, power_failures: 3, ..NONE },
        instant: &[Marks, Names, Files, Links, Streams, Acks, Calls],
        syncs: Syncs::Masters,
        ..PAIR
    },
    ViewWorld {
        name: "cut",
        limits: Counts { requests: 1, ballots: 1, crashes: 1, cuts: 1, ..NONE },
        instant: &[Marks, Names, Links, Acks, Calls],
        ..PAIR
    },
    ViewWorld {
        name: "memory",
        limits: Counts { requests: 1, ballots: 1, crashes: 1, ..NONE },
        instant: &[Calls, Links],
        start: Start::Fileless,
        is_compared: true,
        ..PAIR
    },
    ViewWorld {
        name: "recovery",
        limits: Counts { requests: 1, ballots: 1, crashes: 1, stalls: 1, ..NONE },
        stalls: &[Stall::Network],
        order: Order::Fixed,
        rests: true,
        ..PAIR
    },
    ViewWorld {
        name: "recovery-from-power",
        limits: Counts { requests: 1, ballots: 1, power_failures: 1, ..NONE },
        order: Order::Fixed,
        rests: true,
        ..PAIR
    },
    ViewWorld {
        name: "handover",
        nodes: "AaBb",
        limits: Counts { requests: 2, ballots: 1, moves: 1, ..NONE },
        instant: &[Marks, Names, Files, Links, Acks],
        order: Order::Fixed,
        ..PAIR
    },
    ViewWorld {
        name: "handover-recovery",
        nodes: "AaBb",
        limits: Counts { requests: 1, crashes: 1, moves: 1, ..NONE },
        order: Order::Fixed,
        rests: true,
        ..PAIR
    },
    ViewWorld {
        name: "first-view",
        nodes: "AaBC",
        limits: Counts { stalls: 2, attempts: 2, elections: 1, ..NONE },
        stalls: &[Stall::Network],
        start: Start::Ordinary,
        has_bus: true,
        order: Order::Fixed,
        ..PAIR
    },
    ViewWorld {
        name: "ordinary-no-fault",
        nodes: "AaBbCc",
        limits: Counts { requests: 2, moves: 1, ..NONE },
        instant: &[Marks, Names],
        order: Order::Fixed,
        rests: true,
        ..PAIR
    },
    ViewWorld {
        name: "ordinary-restart",
        nodes: "AaBbCc",
        limits: Counts { requests: 2, ballots: 1, crashes: 1, moves: 1, ..NONE },
        instant: ALL_BUT_DATA,
        order: Order::Fixed,
        ..PAIR
    },
    ViewWorld {
        name: "ordinary-failure",
        nodes: "AaBbCc",
        limits: Counts { requests: 2, ballots: 1, stalls: 1, moves: 1, ..NONE },
        stalls: &[Stall::Process],
        instant: ALL_BUT_DATA,
        order: Order::Fixed,
        ..PAIR
    },
    ViewWorld {
        name: "ordinary-partition",
        nodes: "AaBbCc",
        limits: Counts { requests: 2, ballots: 1, stalls: 1, moves: 1, ..NONE },
        stalls: &[Stall::Network],
        instant: ALL_BUT_DATA,
        order: Order::Fixed,
        ..PAIR
    },
];

pub(super) const WALKS: &[ViewWorld] = &[
    ViewWorld {
        name: "walk-shard",
        nodes: "AaaW",
        limits: Counts {
            requests: 4,
            ballots: 4,
            crashes: 2,
            power_failures: 1,
            dumps: 1,
            stalls: 3,
            heartbeats: 2,
            ..NONE
        },
        stalls: &[Stall::Network, Stall::Stream, Stall::Files],
        has_bus: true,
        is_compared: true,
        ..PAIR
    },
    ViewWorld {
        name: "walk-power",
        nodes: "AaaW",
        limits: Counts { requests: 4, ballots: 4, crashes: 2, power_failures: 4, stalls: 2, ..NONE },
        stalls: &[Stall::Network, Stall::Stream, Stall::Files],
        syncs: Syncs::Masters,
        has_bus: true,
        ..PAIR
    },
    ViewWorld {
        name: "walk-handovers",
        nodes: "AaBb",
        limits: Counts {
            requests: 6,
            ballots: 4,
            crashes: 1,
            moves: 2,
            timeouts: 2,
            stalls: 3,
            heartbeats: 4,
            ..NONE
        },
        stalls: &[Stall::Network, Stall::Stream, Stall::Files],
        has_bus: true,
        ..PAIR
    },
    ViewWorld {
        name: "walk-ordinary",
        nodes: "AaBbCc",
        limits: Counts {
            requests: 6,
            ballots: 3,
            crashes: 1,
            power_failures: 1,
            moves: 2,
            timeouts: 2,
            stalls: 3,
            heartbeats: 2,
            ..NONE
        },
        stalls: &[Stall::Network, Stall::Stream, Stall::Files],
        has_bus: true,
        is_compared: true,
        ..PAIR
    },
];
