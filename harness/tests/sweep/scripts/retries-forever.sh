#!/usr/bin/env bash
# Moves a slot, and takes each error for a passing one.
# shellcheck source-path=SCRIPTDIR source=steps.sh
. "$(dirname "$0")/steps.sh"

open_slot || exit
until move_keys; do sleep 1; done
give_slot
