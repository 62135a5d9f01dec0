#!/usr/bin/env bash
# A CLUSTER FAILOVER TAKEOVER that deletes a key reaches the replicas of the new master, which crash.
# Usage: repeat.sh [SERVER]. README.md explains the fault.
server=${1:-valkey-server}
# shellcheck source-path=SCRIPTDIR source=../cluster.sh
. "$(dirname "$0")/../cluster.sh"

# A PING in the stream of B after the takeover would force a full sync.
masters --repl-ping-replica-period 3600
replica R B

echo "# An import is cancelled, and leaves a key of A's slot at B and at its replica R."
show B CLUSTER SETSLOT 3300 IMPORTING "${id[A]}"
printf 'ASKING\nSET {b}k left\n' | "$cli" -h 127.0.0.1 -p "${port[B]}" >/dev/null
show B CLUSTER SETSLOT 3300 STABLE
await caught_up B R
show R DBSIZE
says '^db0:keys=1,' R INFO keyspace || give_up "R does not have the key"

echo "# R replaces B, and deletes that key. B follows R, and reads the command in its stream."
show R CLUSTER FAILOVER TAKEOVER
fault_if "B has executed the TAKEOVER of R, and has crashed" has_crashed B
says '^sync_full:0$' R INFO stats || give_up "B has made a full sync, so it has not read the stream"
says master_link_status:up B INFO replication || give_up "B does not follow R"
passed_if "B has read the stream of R, and runs" await caught_up R B
