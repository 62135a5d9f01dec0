#!/usr/bin/env bash
# Moves a slot, and closes it after an error. That hides the keys that have moved.
# shellcheck source-path=SCRIPTDIR source=steps.sh
. "$(dirname "$0")/steps.sh"

open_slot && move_keys && give_slot && exit
at_source CLUSTER SETSLOT "$SWEEP_SLOT" STABLE
at_target CLUSTER SETSLOT "$SWEEP_SLOT" STABLE
exit 1
