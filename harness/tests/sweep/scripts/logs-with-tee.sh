#!/usr/bin/env bash
# Moves a slot, and keeps a log. Its exit status is that of tee.
# shellcheck source-path=SCRIPTDIR source=steps.sh
. "$(dirname "$0")/steps.sh"

{ open_slot && move_keys && give_slot; } 2>&1 | tee "$SWEEP_DIR/move.log"
