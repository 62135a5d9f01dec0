#!/usr/bin/env bash
# CLUSTER SHARDS never returns at a master that takes two nodes for replicas of each other.
# Usage: repeat.sh [SERVER]. README.md explains the fault.
server=${1:-redis-server}
# shellcheck source-path=SCRIPTDIR source=../cluster.sh
. "$(dirname "$0")/../cluster.sh"

masters
! is_valkey || skip "Valkey does not record the circle that these steps make"
start C
start D
{
    ask C CLUSTER SET-CONFIG-EPOCH 3
    ask D CLUSTER SET-CONFIG-EPOCH 4
    for node in C D; do
        for peer in A B C; do ask $node CLUSTER MEET 127.0.0.1 "${port[$peer]}"; done
    done
} >/dev/null
await says "^${id[D]} .* 4 connected" A CLUSTER NODES
await says "^${id[D]} .* 4 connected" C CLUSTER NODES
await says "^${id[C]} .* 3 connected" A CLUSTER NODES
await says "^${id[C]} .* 3 connected" D CLUSTER NODES

echo "# The empty masters C and D are told to follow each other, before they hear of that."
for node in A B C D; do show $node DEBUG PAUSE-CRON 1; done
show C DEBUG DROP-CLUSTER-PACKET-FILTER 1
show D DEBUG DROP-CLUSTER-PACKET-FILTER 1
show C CLUSTER REPLICATE "${id[D]}"
await says "^${id[C]} .*slave ${id[D]}" A CLUSTER NODES
show D CLUSTER REPLICATE "${id[C]}"
await says "^${id[D]} .*slave ${id[C]}" A CLUSTER NODES

echo "# A serves half of the slots. A client asks it for the shards."
within() { timeout "$1" "$cli" -e -h 127.0.0.1 -p "${port[A]}" "${@:2}" >/dev/null; }
show A PING
within 5 CLUSTER SHARDS || echo "A> CLUSTER SHARDS  ->  no answer in 5 s"
is_stuck() { ! within 5 PING && ! is_down A; }
fault_if "A runs, and answers no client any more" is_stuck
has_circle() { [ "$(ask A CLUSTER NODES | grep -Ec "slave (${id[C]}|${id[D]})")" = 2 ]; }
within 5 CLUSTER SHARDS || give_up "A does not answer CLUSTER SHARDS"
passed_if "A answers CLUSTER SHARDS while it has the circle" has_circle
