#!/usr/bin/env bash
# After a migration, the target's replica executes the target's own writes in another database.
# Usage: repeat.sh [SERVER]. README.md explains the fault.
server=${1:-valkey-server}
# shellcheck source-path=SCRIPTDIR source=../cluster.sh
. "$(dirname "$0")/../cluster.sh"

needs 'cluster|migrateslots'
masters --cluster-databases 2
replica R B --cluster-databases 2
show A -n 0 SET '{b}moved' 1
show B -n 1 SET '{a}k' old
show A CLUSTER MIGRATESLOTS SLOTSRANGE 3300 3300 NODE "${id[B]}"
await says '^success' A CLUSTER GETSLOTMIGRATIONS

echo "# The job has succeeded. A client writes a key of a slot that has not moved."
show B -n 1 SET '{a}k' new
await caught_up B R
show R CLUSTER FAILOVER
await says '^master' R ROLE

echo "# Database 1 should have 'new', and database 0 no such key."
show R -n 1 GET '{a}k'
show R -n 0 GET '{a}k'
fault_if "the replica has executed the write in database 0" says '^new$' R -n 0 GET '{a}k'
passed_if "the replica has the write in database 1" says '^new$' R -n 1 GET '{a}k'
