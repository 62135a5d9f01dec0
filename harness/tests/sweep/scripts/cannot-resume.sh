#!/usr/bin/env bash
# Removes a replica. After an interruption it stops at the first node that has forgotten it already.
# shellcheck source-path=SCRIPTDIR source=steps.sh
. "$(dirname "$0")/steps.sh"

for node in "$SWEEP_SOURCE" "$SWEEP_TARGET" "$SWEEP_THIRD"; do
    ask "$node" CLUSTER FORGET "$SWEEP_SOURCE_REPLICA_ID" || exit
done
