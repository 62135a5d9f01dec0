#!/usr/bin/env bash
# A master sends its vote before it saves it, if other output waits on the connection to the candidate.
# Usage: repeat.sh [SERVER]. README.md explains the fault.
server=${1:-valkey-server}
# shellcheck source-path=SCRIPTDIR source=../cluster.sh
. "$(dirname "$0")/../cluster.sh"

mkdir -p "$folder"/{A,B}/conf
masters --cluster-config-file conf/nodes.conf
replica R A
third_master
await says "^${id[R]} .*slave" C CLUSTER NODES

is_busy() { ! timeout 1 "$cli" -h 127.0.0.1 -p "${port[B]}" PING >/dev/null 2>&1; }
is_elected() {
    for _ in $(seq 50); do
        if says role:master R INFO replication; then return; fi
        sleep 0.1
    done
    false
}

echo "# A crashes, so R needs the votes of B and C. B runs a slow command, and then a PUBLISH."
stop A
exec 3<>"/dev/tcp/127.0.0.1/${port[B]}"
# One write carries both commands.
cat >&3 <<<$'DEBUG SLEEP 3\r\nPUBLISH news 1\r'
await is_busy
echo "# The next save of B fails. B exits then, as if it had crashed just before the save."
mv "$folder/B/conf" "$folder/B/away"
show R CLUSTER FAILOVER FORCE
await is_down B
grep -q 'Failover auth granted' "$folder/B/log" || give_up "B has not voted"
grep -o 'lastVoteEpoch 0$' "$folder/B/away/nodes.conf" || give_up "B has saved a vote"
stop B
fault_if "R is elected by a vote that B has not saved" is_elected
passed_if "the vote of B has not left" says role:slave R INFO replication
