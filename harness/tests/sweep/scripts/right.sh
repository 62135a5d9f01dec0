#!/usr/bin/env bash
# Moves a slot. It refuses a target that a restart would empty, and leaves the slot open after an error.
# shellcheck source-path=SCRIPTDIR source=steps.sh
. "$(dirname "$0")/steps.sh"

[[ $(at_target CONFIG GET appendonly) == *yes ]] || exit
open_slot && move_keys && give_slot
