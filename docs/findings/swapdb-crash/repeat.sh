#!/usr/bin/env bash
# A replica with 'repl-diskless-load swapdb' crashes in a full sync during an import.
# Usage: repeat.sh [SERVER]. README.md explains the fault.
server=${1:-valkey-server}
# shellcheck source-path=SCRIPTDIR source=../cluster.sh
. "$(dirname "$0")/../cluster.sh"

needs 'cluster|migrateslots'
masters
replica R B --repl-diskless-load swapdb
show A SET '{b}k' 1

echo "# The job is kept open, as a large snapshot would keep it."
show A DEBUG SLOTMIGRATION PREVENT-PAUSE 1
show A CLUSTER MIGRATESLOTS SLOTSRANGE 3300 3300 NODE "${id[B]}"
await says waiting-to-pause A CLUSTER GETSLOTMIGRATIONS
await says '^1$' R CLUSTER COUNTKEYSINSLOT 3300

echo "# R loses its connection, and cannot continue from the backlog."
show B DEBUG CHANGE-REPL-ID
show B CLIENT KILL TYPE replica
fault_if "R has crashed" has_crashed R
says '^sync_full:2$' B INFO stats || give_up "R has not made a second full sync"
says waiting-to-pause A CLUSTER GETSLOTMIGRATIONS || give_up "the job has ended too early"
passed_if "R has loaded the data during the import" says master_link_status:up R INFO replication
