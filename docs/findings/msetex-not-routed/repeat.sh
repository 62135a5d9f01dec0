#!/usr/bin/env bash
# Any master accepts MSETEX, whichever node owns the keys.
# Usage: repeat.sh [SERVER]. README.md explains the fault.
server=${1:-valkey-server}
# shellcheck source-path=SCRIPTDIR source=../cluster.sh
. "$(dirname "$0")/../cluster.sh"

needs msetex
masters
echo "# Slot 3300 belongs to A. B should answer both commands with MOVED."
try B SET '{b}k' 1
try B MSETEX 1 '{b}k' 1 EX 1000
show A GET '{b}k'
show B CLUSTER COUNTKEYSINSLOT 3300
fault_if "B has acknowledged a write that no client can read" says '^1$' B CLUSTER COUNTKEYSINSLOT 3300
passed_if "B redirects MSETEX" says '^MOVED 3300 ' B MSETEX 1 '{b}k' 1 EX 1000
