#!/usr/bin/env bash
# An old copy of a key comes back with the replica of the source.
# Usage: repeat.sh [SERVER]. README.md explains the fault.
server=${1:-redis-server}
# shellcheck source-path=SCRIPTDIR source=../cluster.sh
. "$(dirname "$0")/../cluster.sh"

options=(--cluster-node-timeout 5000 --cluster-replica-validity-factor 0)
masters "${options[@]}"
replica R A "${options[@]}"
replica Q B "${options[@]}"
third_master "${options[@]}"
confirmed A 'SET {b}k old'
show B CLUSTER SETSLOT 3300 IMPORTING "${id[A]}"
show A CLUSTER SETSLOT 3300 MIGRATING "${id[B]}"

echo "# R, the replica of A, is paused. A client writes 64 MB, so the later stream waits in A's memory."
kill -STOP "${pid[R]}"
head -c 64000000 /dev/zero | show A -x SET bar || exit
show A MIGRATE 127.0.0.1 "${port[B]}" '{b}k' 0 5000
reply=$(try A GET '{b}k')
echo "$reply"
[[ $reply == *'ASK 3300'* ]] || passed_if "A sends no client to B yet" grep -q TRYAGAIN <<<"$reply"
confirmed A 'SET {b}k new'

echo "# B and its replica have 'new'. A dies, and R is elected."
stop A
kill -CONT "${pid[R]}"
await says role:master R INFO replication
await says cluster_state:ok R CLUSTER INFO
try R GET '{b}k'
show B CLUSTER COUNTKEYSINSLOT 3300
fault_if "R serves the old value, and hides the confirmed write at B" says '^old$' R GET '{b}k'
give_up "R does not serve the old value, perhaps because the deletion has reached it"
