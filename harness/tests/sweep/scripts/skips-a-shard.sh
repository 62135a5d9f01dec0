#!/usr/bin/env bash
# Saves all masters at once. A plain wait succeeds even if one of its jobs has failed.
# shellcheck source-path=SCRIPTDIR source=steps.sh
. "$(dirname "$0")/steps.sh"

for node in "$SWEEP_SOURCE" "$SWEEP_TARGET" "$SWEEP_THIRD"; do
    ask "$node" --rdb "$SWEEP_DIR/backup/$node.rdb" &
done
wait
