# shellcheck shell=bash
# Starts a small cluster on 127.0.0.1 for the scripts in this folder, and ends it at their exit.
# A script sets `server` to a program and then sources this file. The client of that server
# (valkey-cli or redis-cli) must be in the folder of the program.
#
# A script exits with 0 if the fault has happened, with 1 if it has not, and with 2 if the cluster
# did not get to the point. KEEP=1 keeps the servers' folders and logs.

set -u

give_up() {
    echo "could not try it: $*" >&2
    exit 2
}

server=$(command -v "${server:?}") || give_up "the server program was not found; give its path"
cli=${server%-server}-cli
[ -x "$cli" ] || give_up "there is no $cli"
folder=$(mktemp -d) || give_up "no temporary folder"
declare -A port pid id

end_all() {
    for name in "${!pid[@]}"; do stop "$name"; done
    if [ -n "${KEEP:-}" ]; then echo "the logs are in $folder"; else rm -rf "$folder"; fi
}
trap end_all EXIT
trap 'exit 2' INT TERM
"$server" --version | cut -d' ' -f1-3

# ask NODE COMMAND...: sends a command, and prints the reply.
ask() { "$cli" -h 127.0.0.1 -p "${port[$1]}" "${@:2}" 2>&1; }

# show NODE COMMAND...: sends a command, and prints it with its reply in one line.
show() {
    local line name
    line="$1> ${*:2}  ->  $(ask "$@" | paste -sd' ')"
    for name in "${!id[@]}"; do line=${line//${id[$name]}/<$name>}; done
    echo "$line"
}

# says PATTERN NODE COMMAND...: whether a line of the reply matches.
says() { ask "${@:2}" | tr -d '\r' | grep -Eq -- "$1"; }

# await COMMAND...: runs a shell command until it succeeds, for at most a minute.
await() {
    local end=$((SECONDS + 60))
    until "$@"; do
        [ "$SECONDS" -lt "$end" ] || give_up "waited in vain for: $*"
        sleep 0.05
    done
}

is_down() { ! kill -0 "${pid[$1]}" 2>/dev/null; }
has_settled() { is_down "$1" || grep -qs 'Ready to accept' "$folder/$1/log"; }

# start NODE [OPTION...]: starts a server. It tries other ports if its own are taken.
start() {
    local name=$1
    mkdir -p "$folder/$name"
    for _ in 1 2 3 4 5; do
        port[$name]=$((10000 + RANDOM % 10000))
        "$server" --bind 127.0.0.1 --port "${port[$name]}" --dir "$folder/$name" --save '' \
            --cluster-enabled yes --enable-debug-command yes --repl-diskless-sync-delay 0 \
            "${@:2}" >"$folder/$name/log" 2>&1 &
        pid[$name]=$!
        disown
        await has_settled "$name"
        if ! is_down "$name"; then
            id[$name]=$(ask "$name" CLUSTER MYID)
            return
        fi
    done
    give_up "$name does not start: $(tail -n 3 "$folder/$name/log")"
}

# stop NODE: ends a server as a crash would.
stop() {
    is_down "$1" || kill -KILL "${pid[$1]}"
    await is_down "$1"
    unset "pid[$1]"
}

# masters [OPTION...]: starts the masters A (slots 0-8191) and B (the others). B has the greater
# config epoch. Keys with the tag {b} are in slot 3300, and those with the tag {a} in slot 15495.
# shellcheck disable=SC2120
masters() {
    start A "$@"
    start B "$@"
    {
        ask A CLUSTER SET-CONFIG-EPOCH 1
        ask B CLUSTER SET-CONFIG-EPOCH 2
        ask A CLUSTER ADDSLOTSRANGE 0 8191
        ask B CLUSTER ADDSLOTSRANGE 8192 16383
        ask A CLUSTER MEET 127.0.0.1 "${port[B]}"
    } >/dev/null
    await says cluster_state:ok A CLUSTER INFO
    await says cluster_state:ok B CLUSTER INFO
}

# replica NODE MASTER [OPTION...]: starts a replica, and waits until it is connected and known.
replica() {
    start "$1" "${@:3}"
    ask "$1" CLUSTER MEET 127.0.0.1 "${port[A]}" >/dev/null
    ask "$1" CLUSTER MEET 127.0.0.1 "${port[B]}" >/dev/null
    await says cluster_state:ok "$1" CLUSTER INFO
    ask "$1" CLUSTER REPLICATE "${id[$2]}" >/dev/null
    await says master_link_status:up "$1" INFO replication
    await says "^${id[$1]} .*slave" A CLUSTER NODES
    await says "^${id[$1]} .*slave" B CLUSTER NODES
}

# caught_up MASTER REPLICA: whether the replica has executed the whole stream of its master.
caught_up() {
    says "^$(ask "$1" INFO replication | tr -d '\r' | grep ^master_repl_offset)$" "$2" INFO replication
}

# has_crashed NODE: waits up to ten seconds for a failed assertion, and prints it.
has_crashed() {
    for _ in $(seq 100); do
        if grep -A1 -m1 'ASSERTION FAILED ===' "$folder/$1/log"; then return; fi
        sleep 0.1
    done
    false
}

# verdict TEXT COMMAND...: ends the script. The command succeeds if the fault has happened.
verdict() {
    if "${@:2}"; then echo "FAULT: $1"; else echo "The fault did not happen." && exit 1; fi
    exit 0
}
