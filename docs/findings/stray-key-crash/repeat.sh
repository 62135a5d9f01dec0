#!/usr/bin/env bash
# A migration crashes a target that has a key of the slot from an aborted migration.
# Usage: repeat.sh [SERVER]. README.md explains the fault.
server=${1:-valkey-server}
# shellcheck source-path=SCRIPTDIR source=../cluster.sh
. "$(dirname "$0")/../cluster.sh"

needs 'cluster|migrateslots'
masters
show A SET '{b}k' 1

echo "# A migration with SETSLOT is aborted after it has moved one key."
show B CLUSTER SETSLOT 3300 IMPORTING "${id[A]}"
show A CLUSTER SETSLOT 3300 MIGRATING "${id[B]}"
show A MIGRATE 127.0.0.1 "${port[B]}" '{b}k' 0 5000
show A CLUSTER SETSLOT 3300 STABLE
show B CLUSTER SETSLOT 3300 STABLE

show A CLUSTER MIGRATESLOTS SLOTSRANGE 3300 3300 NODE "${id[B]}"
fault_if "B has crashed" has_crashed B
passed_if "the job has ended, and B runs" says '^(success|failed)' A CLUSTER GETSLOTMIGRATIONS
