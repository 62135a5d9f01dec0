#!/usr/bin/env bash
# After its grant, the source gives the slot to an old claim of the former owner.
# Usage: repeat.sh [SERVER]. README.md explains the fault.
server=${1:-valkey-server}
# shellcheck source-path=SCRIPTDIR source=../cluster.sh
. "$(dirname "$0")/../cluster.sh"

needs 'cluster|migrateslots'
masters
start C
ask C CLUSTER MEET 127.0.0.1 "${port[A]}" >/dev/null
ask C CLUSTER MEET 127.0.0.1 "${port[B]}" >/dev/null
await says cluster_state:ok C CLUSTER INFO
await says "^${id[C]} .* master" B CLUSTER NODES
show A SET '{b}k' old

echo "# The slot moves from A to B. A has not heard of that yet."
show A DEBUG DROP-CLUSTER-PACKET-FILTER -2
show A CLUSTER MIGRATESLOTS SLOTSRANGE 3300 3300 NODE "${id[B]}"
await says '^old$' B GET '{b}k'
show B SET '{b}k' new
await says "MOVED 3300 .*:${port[B]}" C GET '{b}k'

echo "# The slot moves on to C. B has sent its grant, and a PING of A arrives before C takes the slot."
show C DEBUG SLOTMIGRATION PREVENT-FAILOVER 1
show B CLUSTER MIGRATESLOTS SLOTSRANGE 3300 3300 NODE "${id[C]}"
await says '^failover-granted' C CLUSTER GETSLOTMIGRATIONS
updates() { ask B CLUSTER INFO | grep messages_update_sent; }
has_yielded() { says "MOVED 3300 .*:${port[A]}" B GET '{b}k'; }
# A node that refuses a claim answers with an UPDATE.
has_read_claim() { has_yielded || [ "$(updates)" != "$before" ]; }
before=$(updates)
show A DEBUG CLUSTERLINK KILL TO "${id[B]}"
await has_read_claim
if ! has_yielded; then
    show C DEBUG SLOTMIGRATION PREVENT-FAILOVER 0
    passed_if "B has refused the old claim, and C has the write" await says '^new$' C GET '{b}k'
fi
await says '^failed' C CLUSTER GETSLOTMIGRATIONS
show A DEBUG DROP-CLUSTER-PACKET-FILTER -1

echo "# B has given the slot to A, whose epoch is smaller. No node has 'new'."
show B CLUSTER COUNTKEYSINSLOT 3300
show C CLUSTER COUNTKEYSINSLOT 3300
show A GET '{b}k'
fault_if "the write that B has acknowledged is lost" says '^old$' A GET '{b}k'
give_up "B has given the slot to A, but A does not have its old copy"
