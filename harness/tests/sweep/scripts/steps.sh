# shellcheck shell=bash
# The steps that the scripts of this folder share. Each fails after an error reply.

# ask HOST:PORT WORD...
ask() { "$SWEEP_CLI" -e -h "${1%:*}" -p "${1##*:}" "${@:2}"; }
at_source() { ask "$SWEEP_SOURCE" "$@"; }
at_target() { ask "$SWEEP_TARGET" "$@"; }

open_slot() {
    at_target CLUSTER SETSLOT "$SWEEP_SLOT" IMPORTING "$SWEEP_SOURCE_ID" &&
        at_source CLUSTER SETSLOT "$SWEEP_SLOT" MIGRATING "$SWEEP_TARGET_ID"
}

# list_keys COUNT: sets `keys` to names that the source still has.
list_keys() {
    local names
    names=$(at_source CLUSTER GETKEYSINSLOT "$SWEEP_SLOT" "$1") || return
    mapfile -t keys < <(printf %s "$names")
}

migrate() { at_source MIGRATE "$SWEEP_TARGET_HOST" "$SWEEP_TARGET_PORT" "" 0 5000 KEYS "$@"; }

# The batches grow, so that a few keys take two of them, and many keys take only a few more.
move_keys() {
    local count=10
    while list_keys "$count"; do
        [ ${#keys[@]} -gt 0 ] || return 0
        migrate "${keys[@]}" || break
        count=$((count * 2))
    done
    false
}

give_slot() {
    at_target CLUSTER SETSLOT "$SWEEP_SLOT" NODE "$SWEEP_TARGET_ID" &&
        at_source CLUSTER SETSLOT "$SWEEP_SLOT" NODE "$SWEEP_TARGET_ID"
}
