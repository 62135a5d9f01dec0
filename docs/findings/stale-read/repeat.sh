#!/usr/bin/env bash
# The source of an atomic migration returns an old value after the target has acknowledged a new one.
# Usage: repeat.sh [SERVER]. README.md explains the fault.
server=${1:-valkey-server}
# shellcheck source-path=SCRIPTDIR source=../cluster.sh
. "$(dirname "$0")/../cluster.sh"

has 'cluster|migrateslots' || needs 'cluster|migration'
# The pause of the source must outlast these steps on a busy machine too.
if has 'cluster|migrateslots'; then
    masters --cluster-manual-failover-timeout 60000 --cluster-node-timeout 60000
else
    masters --cluster-slot-migration-write-pause-timeout 60000 --cluster-node-timeout 60000
fi
show A SET '{b}k' old

echo "# The slot moves from A to B. A has not heard of that yet."
if has 'cluster|migrateslots'; then
    show A DEBUG DROP-CLUSTER-PACKET-FILTER -2
    show A CLUSTER MIGRATESLOTS SLOTSRANGE 3300 3300 NODE "${id[B]}"
else
    # Redis drops only one type of packet. This is PONG, and B sends no PING without its cron.
    show B DEBUG PAUSE-CRON 1
    show A DEBUG DROP-CLUSTER-PACKET-FILTER 1
    show B CLUSTER MIGRATION IMPORT 3300 3300
fi
await says '^old$' B GET '{b}k'
show B SET '{b}k' new

echo "# B has acknowledged 'new'. A should hold this read."
reply=$(timeout 5 "$cli" -h 127.0.0.1 -p "${port[A]}" GET '{b}k' 2>&1)
status=$?
echo "A> GET {b}k  ->  $reply"
fault_if "A returns the old value after B has acknowledged the new one" [ "$reply" = old ]
# A redirection may only show that the news has reached A too early.
passed_if "A holds the read" [ "$status" = 124 ]
