#!/usr/bin/env bash
# Moves a slot, and checks each reply. It does not notice that the target has restarted without the keys.
# shellcheck source-path=SCRIPTDIR source=steps.sh
. "$(dirname "$0")/steps.sh"

open_slot && move_keys && give_slot
