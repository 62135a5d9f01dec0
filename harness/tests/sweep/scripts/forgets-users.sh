#!/usr/bin/env bash
# Promotes a replica. Users are not replicated, and it does not compare them.
# shellcheck source-path=SCRIPTDIR source=steps.sh
. "$(dirname "$0")/steps.sh"

ask "$SWEEP_SOURCE_REPLICA" CLUSTER FAILOVER || exit
for _ in $(seq 30); do
    [[ $(ask "$SWEEP_SOURCE_REPLICA" ROLE) == master* ]] && exit
    sleep 1
done
exit 1
