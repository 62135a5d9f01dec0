#!/usr/bin/env bash
# A replica is elected without the slot of its master, which then has no replica.
# Usage: repeat.sh [SERVER]. README.md explains the fault.
server=${1:-valkey-server}
# shellcheck source-path=SCRIPTDIR source=../cluster.sh
. "$(dirname "$0")/../cluster.sh"

timeout=(--cluster-node-timeout 3000)
masters "${timeout[@]}"
is_valkey || skip "the steps need a rule of Valkey"
for node in A B; do ask $node CLUSTER DELSLOTS 16383 >/dev/null; done
start N "${timeout[@]}"
start R "${timeout[@]}"
for node in N R; do ask $node CLUSTER MEET 127.0.0.1 "${port[A]}" >/dev/null; done
for node in A B N R; do
    for peer in A B N R; do await says "^${id[$peer]} .*master" $node CLUSTER NODES; done
    ask $node CLUSTER DELSLOTS 16383 >/dev/null
done
ask R CLUSTER REPLICATE "${id[N]}" >/dev/null
await says master_link_status:up R INFO replication
for node in A B; do await says "^${id[R]} .*slave" $node CLUSTER NODES; done

echo "# N gets its first slot, and dies before a heartbeat of it has reached its replica R."
ask R DEBUG DROP-CLUSTER-PACKET-FILTER -2 >/dev/null
show N CLUSTER ADDSLOTS 16383
for node in A B; do await says "^${id[N]} .* 16383$" $node CLUSTER NODES; done
stop N
says "^${id[N]} .*connected$" R CLUSTER NODES || give_up "R has heard of the slot too early"
ask R DEBUG DROP-CLUSTER-PACKET-FILTER -1 >/dev/null
await says "^${id[N]} .*master,fail " R CLUSTER NODES
for _ in $(seq 200); do
    if says role:master R INFO replication; then break; fi
    sleep 0.1
done

grep -ho 'Failover election won.*' "$folder/R/log" | sed 's/^/R logs: /'
ask A CLUSTER INFO | tr -d '\r' | grep -E 'cluster_state|cluster_slots_fail' | sed 's/^/A says: /'
says role:master R INFO replication || give_up "R was not elected"
try R CLUSTER FAILOVER TAKEOVER
is_orphaned() { says "^${id[R]} .*connected$" R CLUSTER NODES && says "^${id[N]} .* 16383$" A CLUSTER NODES; }
fault_if "R is a master without slots, and slot 16383 stays with the dead N" is_orphaned
passed_if "R has the slot of N" await says "^${id[R]} .* 16383$" A CLUSTER NODES
