#!/usr/bin/env bash
# A write during a migration lands in another database of the target.
# Usage: repeat.sh [SERVER]. README.md explains the fault.
server=${1:-valkey-server}
# shellcheck source-path=SCRIPTDIR source=../cluster.sh
. "$(dirname "$0")/../cluster.sh"

needs 'cluster|migrateslots'
masters --cluster-databases 2
show A -n 0 SET '{b}k' old
show A -n 1 SET '{b}k' other

echo "# The job is kept open, as a large snapshot would keep it."
show A DEBUG SLOTMIGRATION PREVENT-PAUSE 1
show A CLUSTER MIGRATESLOTS SLOTSRANGE 3300 3300 NODE "${id[B]}"
await says waiting-to-pause A CLUSTER GETSLOTMIGRATIONS
show A -n 0 SET '{b}k' new
show A DEBUG SLOTMIGRATION PREVENT-PAUSE 0
await says '^success' A CLUSTER GETSLOTMIGRATIONS

echo "# The job has succeeded. Database 0 should have 'new', and database 1 'other'."
show B -n 0 GET '{b}k'
show B -n 1 GET '{b}k'
fault_if "the write to database 0 is lost, and has replaced a key of database 1" says '^new$' B -n 1 GET '{b}k'
is_right() { says '^new$' B -n 0 GET '{b}k' && says '^other$' B -n 1 GET '{b}k'; }
passed_if "both databases have their values" is_right
