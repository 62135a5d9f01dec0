#!/usr/bin/env bash
# Moves a slot, and carries hashes by DUMP and RESTORE. A dump does not contain the expiry.
# shellcheck source-path=SCRIPTDIR source=steps.sh
. "$(dirname "$0")/steps.sh"

open_slot && list_keys 50 || exit
for key in "${keys[@]}"; do
    [ "$(at_source TYPE "$key")" = hash ] || continue
    at_source -D '' DUMP "$key" | at_target -x RESTORE-ASKING "$key" 0 && at_source DEL "$key" || exit
done
move_keys && give_slot
