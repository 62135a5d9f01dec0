#!/usr/bin/env bash
# A replica reads an old FAIL, and replaces a master that all voters see healthy.
# Usage: repeat.sh [SERVER]. README.md explains the fault.
server=${1:-valkey-server}
# shellcheck source-path=SCRIPTDIR source=../cluster.sh
. "$(dirname "$0")/../cluster.sh"

timeout=(--cluster-node-timeout 3000)
masters "${timeout[@]}"
replica R A "${timeout[@]}"
start C "${timeout[@]}"
ask C CLUSTER MEET 127.0.0.1 "${port[A]}" >/dev/null
for node in A B R; do
    await says "^${id[$node]} " C CLUSTER NODES
    await says "^${id[C]} " $node CLUSTER NODES
done
await says "cluster_current_epoch:2" C CLUSTER INFO
{
    ask C CLUSTER SETSLOT 16383 IMPORTING "${id[B]}"
    ask C CLUSTER SETSLOT 16383 NODE "${id[C]}"
} >/dev/null
for node in A B C R; do await says cluster_size:3 $node CLUSTER INFO; done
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
# shellcheck disable=SC2317 # It is called by its name.
has_answered() { grep -Eq 'Failover auth (granted|denied)' "$folder/B/log"; }
await has_answered
grep -Eo "Clear FAIL state for node ${id[A]}|Failover auth (granted|denied)" "$folder/B/log" |
    sed "s/${id[A]}/A/; s/^/B logs: /"
grep -q 'Failover auth granted' "$folder/B/log" && await says role:slave A INFO replication
grep -ho 'This is the best ranked replica.*' "$folder/R/log" | sed 's/^/R logs: /'
show R GET '{b}k'
verdict "R has replaced the healthy master A, and the acknowledged write is lost" says '^old$' R GET '{b}k'
