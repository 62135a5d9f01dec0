#!/usr/bin/env bash
# Runs the scripts of the findings against one server, and prints which faults it has.
set -u
here=$(dirname "$0") limit=${LIMIT:-180}

usage() {
    cat <<'END'
Usage: repeat-all.sh SERVER [FINDING...]

SERVER is a valkey-server or redis-server program. Each script starts its own cluster on 127.0.0.1.
  FAULT    the fault has happened
  PASSED   the server has taken the steps, and has shown the right behaviour
  SKIPPED  the script does not apply to this server
  UNKNOWN  a step has failed, or the time has run out

The exit status is 1 with a FAULT. Otherwise it is 2 with an UNKNOWN or without a PASSED, and else 0.
LIMIT=SECONDS is the time for each script (180). LOGS=FOLDER keeps the output of each script.
END
}

refuse() {
    echo "repeat-all.sh: $*" >&2
    exit 2
}

case ${1:-} in
-h | --help) usage; exit ;;
'') usage >&2; exit 2 ;;
esac
server=$(type -P -- "$1") || refuse "$1 is not a program"
[[ $limit =~ ^[1-9][0-9]*$ ]] || refuse "LIMIT must be a number of seconds above 0"
command -v timeout >/dev/null || refuse "the program timeout of GNU coreutils is missing"
names=("${@:2}") without_script=0
if [ $# -eq 1 ]; then
    for path in "$here"/*/; do
        if [ -e "$path/repeat.sh" ]; then names+=("$(basename "$path")"); else ((++without_script)); fi
    done
fi
for name in "${names[@]}"; do
    [[ $name != */* && -e $here/$name/repeat.sh ]] || refuse "$name is not a finding with a repeat.sh"
done
version=$(timeout -k 1 10 "$server" --version) || refuse "$server does not print its version"
logs=${LOGS:-$(mktemp -d)}
mkdir -p -- "$logs" || refuse "there is no folder for the logs"

running=
finish() {
    if [ -n "$running" ]; then kill "$running" && wait "$running"; fi
    if [ -z "${LOGS:-}" ]; then rm -rf "$logs"; fi
}
trap finish EXIT
trap 'exit 2' INT TERM HUP

head -n 1 <<<"$version" | cut -d' ' -f1-3
declare -A count=([FAULT]=0 [PASSED]=0 [SKIPPED]=0 [UNKNOWN]=0)
for name in "${names[@]}"; do
    log=$logs/$name.log
    : >"$log" || refuse "$log cannot be written"
    # `timeout` signals the script's whole process group, so its servers end too.
    timeout -k 10 "$limit" "$here/$name/repeat.sh" "$server" >"$log" 2>&1 &
    running=$!
    wait "$running"
    status=$? running=
    # The status and the last verdict must agree, because an error of the shell also exits with 1.
    verdict=$(grep -aE '^(FAULT|PASSED|SKIPPED|UNKNOWN): ' "$log" | tail -n 1 | tr -d '[:cntrl:]')
    case "$status ${verdict%%:*}" in
    '0 FAULT' | '1 PASSED' | '2 UNKNOWN' | '3 SKIPPED') ;;
    124*) verdict="UNKNOWN: no result in $limit s" ;;
    *) verdict="UNKNOWN: the script has ended with status $status" ;;
    esac
    word=${verdict%%:*}
    count[$word]=$((${count[$word]} + 1))
    printf '%-8s %-24s %s\n' "$word" "$name" "${verdict#*: }"
done

echo "${count[FAULT]} FAULT, ${count[PASSED]} PASSED, ${count[SKIPPED]} SKIPPED, ${count[UNKNOWN]} UNKNOWN"
if [ "$without_script" -gt 0 ]; then
    echo "Not tried: $without_script findings without a script. Their pages have a command for a live replay."
fi
if [ "${count[FAULT]}" -gt 0 ]; then exit 1; fi
if [ "${count[UNKNOWN]}" -gt 0 ] || [ "${count[PASSED]}" -eq 0 ]; then exit 2; fi
