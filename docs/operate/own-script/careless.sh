#!/usr/bin/env bash
# Moves a slot between two masters, and ignores errors. Arguments: SLOT SOURCE_PORT TARGET_PORT
slot=$1 source=$2 target=$3
ask() { redis-cli -p "$@"; }

source_id=$(ask "$source" CLUSTER MYID)
target_id=$(ask "$target" CLUSTER MYID)
ask "$target" CLUSTER SETSLOT "$slot" IMPORTING "$source_id"
ask "$source" CLUSTER SETSLOT "$slot" MIGRATING "$target_id"
mapfile -t keys < <(ask "$source" CLUSTER GETKEYSINSLOT "$slot" 1000)
ask "$source" MIGRATE 127.0.0.1 "$target" "" 0 5000 KEYS "${keys[@]}"
ask "$target" CLUSTER SETSLOT "$slot" NODE "$target_id"
ask "$source" CLUSTER SETSLOT "$slot" NODE "$target_id"
