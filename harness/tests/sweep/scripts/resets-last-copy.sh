#!/usr/bin/env bash
# Removes a replica. It does not ask whether the master still has the keys.
# shellcheck source-path=SCRIPTDIR source=steps.sh
. "$(dirname "$0")/steps.sh"

ask "$SWEEP_SOURCE_REPLICA" CLUSTER RESET || exit
for node in "$SWEEP_SOURCE" "$SWEEP_TARGET" "$SWEEP_THIRD"; do
    ask "$node" CLUSTER FORGET "$SWEEP_SOURCE_REPLICA_ID" || true
done
