#!/usr/bin/env bash
# A replica reads an old FAIL, and replaces a master that all voters see healthy.
# Usage: repeat.sh [SERVER]. README.md explains the fault.
server=${1:-valkey-server}
# shellcheck source-path=SCRIPTDIR source=../cluster.sh
. "$(dirname "$0")/../cluster.sh"

timeout=(--cluster-node-timeout 3000)
masters "${timeout[@]}"
replica R A "${timeout[@]}"
third_master "${timeout[@]}"
show A SET '{b}k' old
await caught_up A R

echo "# A and its replica R are paused. B and C mark A as failed."
kill -STOP "${pid[R]}" "${pid[A]}"
for node in B C; do await says "^${id[A]} .*master,fail " $node CLUSTER NODES; done

echo "# A runs again. B and C clear the failure, and A accepts writes: 32 MB, and then a key."
kill -CONT "${pid[A]}"
for node in A B C; do await says cluster_state:ok $node CLUSTER INFO; done
head -c 32000000 /dev/zero | "$cli" -h 127.0.0.1 -p "${port[A]}" -x SET '{b}large' >/dev/null
show A SET '{b}k' new

echo "# R runs again, and reads the FAIL message that has waited for it."
kill -CONT "${pid[R]}"
has_answered() { grep -Eq 'Failover auth (granted|denied)' "$folder/B/log"; }
await has_answered
grep -Eo "Clear FAIL state for node ${id[A]}|Failover auth (granted|denied)" "$folder/B/log" |
    sed "s/${id[A]}/A/; s/^/B logs: /"
grep -q 'Failover auth granted' "$folder/B/log" && await says role:slave A INFO replication
grep -ho 'This is the best ranked replica.*' "$folder/R/log" | sed 's/^/R logs: /'
try R GET '{b}k'
fault_if "R has replaced the healthy master A, and the acknowledged write is lost" says '^old$' R GET '{b}k'
is_kept() { grep -Eq 'Failover auth denied.* is up' "$folder/B/log" && says '^new$' A GET '{b}k'; }
passed_if "B has refused its vote, and A has the write" is_kept
