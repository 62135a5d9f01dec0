#!/usr/bin/env bash
# A write that follows a script in a transaction is not sent to the target of a migration.
# Usage: repeat.sh [SERVER]. README.md explains the fault.
server=${1:-valkey-server}
# shellcheck source-path=SCRIPTDIR source=../cluster.sh
. "$(dirname "$0")/../cluster.sh"

needs 'cluster|migrateslots'
masters
show A SET '{b}k' old

echo "# The job is kept open, as a large snapshot would keep it."
show A DEBUG SLOTMIGRATION PREVENT-PAUSE 1
show A CLUSTER MIGRATESLOTS SLOTSRANGE 3300 3300 NODE "${id[B]}"
await says waiting-to-pause A CLUSTER GETSLOTMIGRATIONS
transaction="MULTI
EVAL \"return redis.call('GET', KEYS[1])\" 1 {b}k
SET {b}k new
EXEC"
echo "A> ${transaction//$'\n'/; }  ->  $(ask A <<<"$transaction" | paste -sd' ')"
show A GET '{b}k'
show A DEBUG SLOTMIGRATION PREVENT-PAUSE 0
await says '^success' A CLUSTER GETSLOTMIGRATIONS

echo "# The job has succeeded. B should have 'new'."
show B GET '{b}k'
fault_if "the acknowledged write is lost" says '^old$' B GET '{b}k'
passed_if "the target has the write" says '^new$' B GET '{b}k'
