#!/usr/bin/env bash
# The target of a migration crashes if the job fails while the target's writes are paused.
# Usage: repeat.sh [SERVER]. README.md explains the fault.
server=${1:-valkey-server}
# shellcheck source-path=SCRIPTDIR source=../cluster.sh
. "$(dirname "$0")/../cluster.sh"

needs 'cluster|migrateslots'
masters
replica R B
show A SET '{b}k' 1

echo "# The job is kept open, as a large snapshot would keep it."
show A DEBUG SLOTMIGRATION PREVENT-PAUSE 1
show A CLUSTER MIGRATESLOTS SLOTSRANGE 3300 3300 NODE "${id[B]}"
await says waiting-to-pause A CLUSTER GETSLOTMIGRATIONS
show B CLIENT PAUSE 30000 WRITE
show A CLUSTER CANCELSLOTMIGRATIONS
fault_if "B has crashed" has_crashed B
show B CLIENT UNPAUSE
await says '^(failed|cancelled)' B CLUSTER GETSLOTMIGRATIONS
passed_if "the import has ended, and B runs" await caught_up B R
