#!/usr/bin/env bash
# Shows on real servers that an old copy of a key can come back with the replica of the source of a migration. It
# starts a cluster of five nodes on this machine, and ends it.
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
    "$server" --port "$port" --dir "$dir/$port" --cluster-enabled yes --cluster-node-timeout 5000 \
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
at $r cluster replicate "$id_a" >/dev/null
at $q cluster replicate "$id_b" >/dev/null
for port in $q $r; do await link_status:up at "$port" info replication; done
for port in $a $b $c; do await cluster_state:ok at "$port" cluster info; done

# The key k2 is in slot 449, which A owns. This writes a value to it, follows redirections, and prints how many
# replicas confirm the write.
write() { printf 'set k2 %s\nwait 1 5000\n' "$1" | at $a -c | tail -1; }
say "A client writes \"old\" to k2 at A. Replicas of A that confirm it: $(write old)"
at $b cluster setslot 449 importing "$id_a" >/dev/null
at $a cluster setslot 449 migrating "$id_b" >/dev/null

# This is more data than the connection can hold. What A sends to its replica afterwards waits in the memory of A.
kill -STOP "${pids[4]}"
head -c 64000000 /dev/zero | at $a -x set bar >/dev/null
say "The replica of A is paused, and a client writes 64 MB at A."

say "MIGRATE sends k2 from A to B: $(at $a migrate 127.0.0.1 $b k2 0 5000)"
answer=$(at $a get k2)
say "A client asks A for k2: $answer"
if [[ $answer == TRYAGAIN* ]]; then
    say "A does not send the client to B, so no new value can be hidden."
    exit
fi
say "It writes \"new\" to k2 at B. Replicas of B that confirm it: $(write new)"

kill -9 "${pids[0]}"
kill -CONT "${pids[4]}"
await master at $r role
await cluster_state:ok at $c cluster info
say "A was killed. Its replica runs again, and has replaced it."
say "GET k2 answers: \"$(at $c -c get k2 | tail -1)\""

# With Redis 7.0, B takes A for the owner of the slot and serves no client, until it is told the new owner (H43).
at $b cluster setslot 449 node "$(at $r cluster myid)" >/dev/null
at_b() { printf 'asking\nget k2\n' | at $b | tail -1; }
await new at_b
say "B still has \"$(at_b)\", and clients do not get it."
