#!/usr/bin/env bash
# A source that hears of the new owner late keeps the slot's keys, and serves them again later.
# Usage: repeat.sh [SERVER]. README.md explains the fault.
server=${1:-redis-server}
# shellcheck source-path=SCRIPTDIR source=../cluster.sh
. "$(dirname "$0")/../cluster.sh"

needs 'cluster|migration'
masters --cluster-slot-migration-write-pause-timeout 1000
show A SET '{b}k' old

echo "# A hears no heartbeat of B until its pause has run out. No client writes meanwhile."
show B DEBUG PAUSE-CRON 1
show A DEBUG DROP-CLUSTER-PACKET-FILTER 1
show B CLUSTER MIGRATION IMPORT 3300 3300
await says '^completed' B CLUSTER MIGRATION STATUS ALL
await says '^failed' A CLUSTER MIGRATION STATUS ALL
show A DEBUG DROP-CLUSTER-PACKET-FILTER -1
show B DEBUG PAUSE-CRON 0
await says '^MOVED' A GET '{b}k'

echo "# B owns the slot, and a client deletes the key. A still has it, hidden."
show B DEL '{b}k'
show A CLUSTER COUNTKEYSINSLOT 3300
show A INFO keyspace

echo "# The empty slot goes back to A."
show A CLUSTER SETSLOT 3300 IMPORTING "${id[B]}"
show B CLUSTER SETSLOT 3300 MIGRATING "${id[A]}"
show A CLUSTER SETSLOT 3300 NODE "${id[A]}"
show B CLUSTER SETSLOT 3300 NODE "${id[A]}"
show A GET '{b}k'
fault_if "the deleted key is back" says '^old$' A GET '{b}k'
passed_if "the key stays deleted" says '^0$' A EXISTS '{b}k'
