#!/usr/bin/env bash
# Moves a slot, and takes its first 1,000 keys for all of them.
# shellcheck source-path=SCRIPTDIR source=steps.sh
. "$(dirname "$0")/steps.sh"

open_slot && list_keys 1000 && migrate "${keys[@]}" && give_slot
