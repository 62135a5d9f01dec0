#!/usr/bin/env bash
# `--cluster rebalance` of the server's client exits with 0 after a move has failed.
# Usage: repeat.sh [SERVER]. README.md explains the fault.
server=${1:-valkey-server}
# shellcheck source-path=SCRIPTDIR source=../cluster.sh
. "$(dirname "$0")/../cluster.sh"

masters
"$cli" --version | cut -d' ' -f1-2
echo "# A has a key in slot 0, and B has no room for it."
show A SET '{3560}k' v
show B CONFIG SET maxmemory 1

echo "# An operator moves one slot from A to B by weights."
"$cli" --cluster rebalance "127.0.0.1:${port[A]}" --cluster-weight "${id[A]}=8191" "${id[B]}=8193" \
    --cluster-threshold 0.001 >"$folder/output" 2>&1
status=$?
grep -m1 OOM "$folder/output" || give_up "the move has not failed for lack of memory"
echo "exit status: $status"
says 'myself.*\[0->-' A CLUSTER NODES || give_up "slot 0 is not open"
fault_if "the move has failed and slot 0 is open, but the exit status is 0" test "$status" = 0
passed_if "the exit status shows that the move has failed" test "$status" = 1
