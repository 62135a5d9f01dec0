#!/usr/bin/env bash
# A target that was replaced during an import starts again, and takes its shard back with old data.
# Usage: repeat.sh [SERVER]. README.md explains the fault.
server=${1:-valkey-server}
# shellcheck source-path=SCRIPTDIR source=../cluster.sh
. "$(dirname "$0")/../cluster.sh"

masters --appendonly yes
is_valkey || skip "the steps need a rule of Valkey"
replica R B
show A SET '{b}moved' 1
show B CLUSTER SETSLOT 3300 IMPORTING "${id[A]}"
show A CLUSTER SETSLOT 3300 MIGRATING "${id[B]}"
await grep -q 3300-\< "$folder/B/nodes.conf"
echo "# B crashes. R replaces it, and the move is finished."
stop B
show R CLUSTER FAILOVER TAKEOVER
await says "^${id[R]} .*master" A CLUSTER NODES
show A MIGRATE 127.0.0.1 "${port[R]}" '{b}moved' 0 5000
show R CLUSTER SETSLOT 3300 NODE "${id[R]}"
show A CLUSTER SETSLOT 3300 NODE "${id[R]}"
show R SET '{a}other' 1
epoch=$(ask R CLUSTER INFO | tr -d '\r' | grep ^cluster_current_epoch)
await says "^$epoch$" A CLUSTER INFO
echo "# B starts again, and gets a heartbeat of A before any UPDATE (packet type 7) or message of R."
kill -STOP "${pid[R]}" "${pid[A]}"
start B --appendonly yes
show B DEBUG DROP-CLUSTER-PACKET-FILTER 7
kill -CONT "${pid[A]}"
await says 'cluster_stats_messages_pong_received' B CLUSTER INFO
show B DEBUG DROP-CLUSTER-PACKET-FILTER -1
kill -CONT "${pid[R]}"
await says slave A CLUSTER NODES
await says cluster_state:ok B CLUSTER INFO
try B EXISTS '{b}moved'
try B EXISTS '{a}other'
fault_if "B has its shard again, without the moved key and without the write of R" says '^0$' B EXISTS '{a}other'
await says master_link_status:up B INFO replication
passed_if "B follows R, which has its write" says '^1$' R EXISTS '{a}other'
