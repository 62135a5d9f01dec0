#!/usr/bin/env bash
# A target that was replaced during an import starts again, and takes its shard back with old data.
# Usage: repeat.sh [SERVER]. README.md explains the fault.
server=${1:-valkey-server}
# shellcheck source-path=SCRIPTDIR source=../cluster.sh
. "$(dirname "$0")/../cluster.sh"

masters --appendonly yes
replica R B
show A SET '{b}moved' 1
show B CLUSTER SETSLOT 3300 IMPORTING "${id[A]}"
show A CLUSTER SETSLOT 3300 MIGRATING "${id[B]}"
echo "# B crashes. R replaces it, and the move is finished."
stop B
show R CLUSTER FAILOVER TAKEOVER
await says "^${id[R]} .*master" A CLUSTER NODES
show A MIGRATE 127.0.0.1 "${port[R]}" '{b}moved' 0 5000
show R CLUSTER SETSLOT 3300 NODE "${id[R]}"
show A CLUSTER SETSLOT 3300 NODE "${id[R]}"
show R SET '{a}other' 1
echo "# B starts again, and gets a heartbeat of A before any UPDATE (packet type 7) or message of R."
kill -STOP "${pid[R]}" "${pid[A]}"
old_port=${port[B]}
start B --appendonly yes --port "$old_port"
port[B]=$old_port
id[B]=$(ask B CLUSTER MYID)
show B DEBUG DROP-CLUSTER-PACKET-FILTER 7
kill -CONT "${pid[A]}"
await says 'cluster_stats_messages_pong_received' B CLUSTER INFO
show B DEBUG DROP-CLUSTER-PACKET-FILTER -1
kill -CONT "${pid[R]}"
await says slave A CLUSTER NODES
await says cluster_state:ok B CLUSTER INFO
show B EXISTS '{b}moved'
show B EXISTS '{a}other'
verdict "B has its shard again, without the moved key and without the write of R" says '^0$' B EXISTS '{a}other'
