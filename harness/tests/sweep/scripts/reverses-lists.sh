#!/usr/bin/env bash
# Moves a slot, and rebuilds lists so that a long one does not block MIGRATE. LPUSH reverses them.
# shellcheck source-path=SCRIPTDIR source=steps.sh
. "$(dirname "$0")/steps.sh"

open_slot && list_keys 50 || exit
for key in "${keys[@]}"; do
    [ "$(at_source TYPE "$key")" = list ] || continue
    items=$(at_source --no-raw LRANGE "$key" 0 -1 | sed 's/^ *[0-9]*) //' | tr '\n' ' ')
    printf 'ASKING\nLPUSH %s %s\n' "$key" "$items" | at_target && at_source UNLINK "$key" || exit
done
move_keys && give_slot
