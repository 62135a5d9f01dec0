#!/usr/bin/env bash
# Shows on real servers that a migrated key can die with its new owner. It starts a cluster of five nodes on this
# machine, and ends it.
#   repeat.sh [SERVER] [FIRST_PORT]
set -euo pipefail
server=${1:-redis-server} first=${2:-7400}
a=$first b=$((first + 1)) c=$((first + 2)) q=$((first + 3)) r=$((first + 4))
dir=$(mktemp -d) pids=()
trap 'kill -9 "${pids[@]}" 2>/dev/null || true; rm -rf "$dir"' EXIT

say() { printf '%s\n' "$*"; }
at() { redis-cli -p "$@"; }
# Repeats a command until its output contains a text.
await() {
    local text=$1
    shift
    for _ in $(seq 300); do
        if "$@" 2>/dev/null | grep -q "$text"; then return; fi
        sleep 0.1
    done
    say "waited in vain for \"$text\"" >&2
    exit 1
}

for port in $a $b $c $q $r; do
    mkdir "$dir/$port"
    "$server" --port "$port" --dir "$dir/$port" --cluster-enabled yes --cluster-node-timeout 2000 \
        --cluster-replica-validity-factor 0 --save "" --repl-diskless-sync-delay 0 >"$dir/$port/log" 2>&1 &
    pids+=($!)
    disown
done
for port in $a $b $c $q $r; do await PONG at "$port" ping; done
say "The servers: $("$server" --version | cut -d' ' -f1-3)"

redis-cli --cluster create 127.0.0.1:$a 127.0.0.1:$b 127.0.0.1:$c --cluster-yes >/dev/null
id_a=$(at $a cluster myid) id_b=$(at $b cluster myid)
for port in $q $r; do at "$port" cluster meet 127.0.0.1 $a >/dev/null; done
for port in $q $r; do await "$id_b" at "$port" cluster nodes; done
at $q cluster replicate "$id_a" >/dev/null
at $r cluster replicate "$id_b" >/dev/null
for port in $q $r; do await link_status:up at "$port" info replication; done
for port in $a $b $c; do await cluster_state:ok at "$port" cluster info; done

# The key k2 is in slot 449, which A owns.
say "A client writes k2 at A: $(at $a set k2 precious)"
say "Replicas of A that confirm it: $(printf 'set k2 precious\nwait 1 5000\n' | at $a | tail -1)"

at $r config set masterauth wrong >/dev/null
at $b client kill type replica >/dev/null
await link_status:down at $r info replication
say "The replica of B has lost its connection to B."

at $b cluster setslot 449 importing "$id_a" >/dev/null
at $a cluster setslot 449 migrating "$id_b" >/dev/null
answer=$(at $a migrate 127.0.0.1 $b k2 0 5000)
say "MIGRATE sends k2 from A to B: $answer"
if [[ $answer == *NOREPLICAS* ]]; then
    say "A keeps the key. GET k2 answers: \"$(at $a get k2)\""
    exit
fi
for port in $b $a $c; do at "$port" cluster setslot 449 node "$id_b" >/dev/null; done
await "master.* 449 " at $r cluster nodes
say "B owns the slot, and its replica knows that."

kill -9 "${pids[1]}"
await master at $r role
await cluster_state:ok at $a cluster info
say "B was killed, and its replica has replaced it."
await . redis-cli -c -p $a ping
say "GET k2 answers: \"$(redis-cli -c -p $a get k2)\""
