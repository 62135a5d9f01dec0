#!/usr/bin/env bash
# A plain failover promotes a master's first replica before that has any data.
# Usage: repeat.sh [SERVER]. README.md explains the fault.
server=${1:-valkey-server}
# shellcheck source-path=SCRIPTDIR source=../cluster.sh
. "$(dirname "$0")/../cluster.sh"

# By default a master waits for five seconds before it sends its data. A longer time makes the steps certain.
masters --repl-diskless-sync-delay 3600
show A SET '{b}k' v

echo "# R becomes the first replica of A."
start R
for node in A B; do ask R CLUSTER MEET 127.0.0.1 "${port[$node]}" >/dev/null; done
await says cluster_state:ok R CLUSTER INFO
show R CLUSTER REPLICATE "${id[A]}"
for node in A B; do await says "^${id[R]} .*slave" $node CLUSTER NODES; done
show R CLUSTER COUNTKEYSINSLOT 3300

echo "# An operator lets R replace A."
is_promoted() { says role:master R INFO replication; }
has_ended() { is_promoted || grep -Eq 'Manual failover timed out|failover that an operator wanted is over' "$folder/R/log"; }
if try R CLUSTER FAILOVER; then await has_ended; fi
grep -o 'Received replication offset.*' "$folder/R/log" | sed 's/^/R logs: /'
if is_promoted; then await says master_link_status:up A INFO replication; fi
is_lost() { says '^0$' A DBSIZE && says '^0$' R DBSIZE; }
fault_if "the empty R has replaced A, and no node has the key" is_lost
passed_if "A has stayed the master, and has the key" says '^v$' A GET '{b}k'
