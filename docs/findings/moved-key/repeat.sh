#!/usr/bin/env bash
# A migrated key dies with its new owner.
# Usage: repeat.sh [SERVER]. README.md explains the fault.
server=${1:-redis-server}
# shellcheck source-path=SCRIPTDIR source=../cluster.sh
. "$(dirname "$0")/../cluster.sh"

options=(--cluster-node-timeout 3000 --cluster-replica-validity-factor 0)
masters "${options[@]}"
replica R B "${options[@]}"
replica Q A "${options[@]}"
third_master "${options[@]}"
confirmed A 'SET {b}k old'
show B CLUSTER SETSLOT 3300 IMPORTING "${id[A]}"
show A CLUSTER SETSLOT 3300 MIGRATING "${id[B]}"

echo "# R, the replica of B, loses its connection. Then the key moves."
show R CONFIG SET masterauth wrong
show B CLIENT KILL TYPE replica
await says master_link_status:down R INFO replication
reply=$(try A MIGRATE 127.0.0.1 "${port[B]}" '{b}k' 0 5000)
echo "$reply"
[[ $reply != *NOREPLICAS* ]] || passed_if "A keeps the key" says '^old$' A GET '{b}k'
for node in B A C; do show $node CLUSTER SETSLOT 3300 NODE "${id[B]}"; done
await says "^${id[B]} .* 3300 " R CLUSTER NODES

echo "# B dies, and R is elected."
stop B
await says role:master R INFO replication
await says cluster_state:ok R CLUSTER INFO
show R EXISTS '{b}k'
fault_if "the confirmed write is lost" says '^0$' R EXISTS '{b}k'
give_up "R has got the key, although its connection was cut"
