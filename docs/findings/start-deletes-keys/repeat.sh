#!/usr/bin/env bash
# The target of a migration deletes the moved keys after a power failure.
# Usage: repeat.sh [SERVER]. README.md explains the fault.
server=${1:-redis-server}
# shellcheck source-path=SCRIPTDIR source=../cluster.sh
. "$(dirname "$0")/../cluster.sh"

durable=(--appendonly yes --appendfsync always)
masters "${durable[@]}"
show A SET '{b}k' 1
ask B CLUSTER SAVECONFIG >/dev/null
cp "$folder/B/nodes.conf" "$folder/durable.conf"

show B CLUSTER SETSLOT 3300 IMPORTING "${id[A]}"
show A CLUSTER SETSLOT 3300 MIGRATING "${id[B]}"
show A MIGRATE 127.0.0.1 "${port[B]}" '{b}k' 0 5000

echo "# B loses power. The script stands in for that: it puts back the last nodes.conf that was synced."
stop B
cp "$folder/durable.conf" "$folder/B/nodes.conf"
start B "${durable[@]}"
grep -ho 'I have keys for slot.*' "$folder/B/log" | sed 's/^/B logs: /'
show A DBSIZE
show B DBSIZE
is_lost() { says '^0$' A DBSIZE && grep -q 'Deleting keys in the slot' "$folder/B/log"; }
fault_if "no node has the key" is_lost
passed_if "B has kept the key" says '^db0:keys=1,' B INFO keyspace
