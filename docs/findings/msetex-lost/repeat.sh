#!/usr/bin/env bash
# MSETEX during a migration is not sent to the target. It works with Redis and with Valkey.
# Usage: repeat.sh [SERVER]. README.md explains the fault.
server=${1:-redis-server}
# shellcheck source-path=SCRIPTDIR source=../cluster.sh
. "$(dirname "$0")/../cluster.sh"

needs msetex
has 'cluster|migrateslots' || needs 'cluster|migration'
masters
show A SET '{b}k' old

echo "# The job is kept open, as a large snapshot would keep it."
if has 'cluster|migrateslots'; then
    show A DEBUG SLOTMIGRATION PREVENT-PAUSE 1
    show A CLUSTER MIGRATESLOTS SLOTSRANGE 3300 3300 NODE "${id[B]}"
    await says waiting-to-pause A CLUSTER GETSLOTMIGRATIONS
    show A MSETEX 1 '{b}k' new EX 1000
    show A DEBUG SLOTMIGRATION PREVENT-PAUSE 0
else
    show A DEBUG ASM-FAILPOINT migrate-main-channel handoff-prep
    show B CLUSTER MIGRATION IMPORT 3300 3300
    await says wait-stream-eof B CLUSTER MIGRATION STATUS ALL
    show A MSETEX 1 '{b}k' new EX 1000
    show A DEBUG ASM-FAILPOINT '' ''
fi
await says '^MOVED' A GET '{b}k'

echo "# The job has succeeded. B should have 'new'."
show B GET '{b}k'
fault_if "the acknowledged write is lost" says '^old$' B GET '{b}k'
passed_if "the target has the write" says '^new$' B GET '{b}k'
