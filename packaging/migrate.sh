#!/usr/bin/env bash
# migrate.sh to-zk-agent|to-apache CONFIG - calls `zkctl migrate in-place`, with its options taken from
# variables. See docs/guides/migrate-in-place.md.
#
#   STOP, START       --stop, --start
#   MEMBERS           --members, separated by spaces, this member first
#   WAIT_S            --wait (120)
#   ZK_AGENT          --zk-agent (zk-agent in the PATH)
#   LEADER_LAST=1     --leader-last
#   FORCE=1           --force
#   OPTIONS=taken     --options-taken
#   EXTENDED_TYPES=1  --extended-types
#   ZKCTL             the zkctl program (beside ZK_AGENT, or in the PATH)
#
# Exit codes: 0 the member serves again, 2 nothing was changed, 1 a step failed (the last line names it).
set -euo pipefail
refuse() { echo "migrate: $*; nothing was changed" >&2; exit 2; }

[ -n "${STOP-}" ] && [ -n "${START-}" ] && [ -n "${MEMBERS-}" ] || refuse "STOP, START and MEMBERS are needed"
agent=$(command -v "${ZK_AGENT:-zk-agent}") || refuse "${ZK_AGENT:-zk-agent} was not found; set ZK_AGENT"
zkctl=${ZKCTL:-$(command -v "$(dirname "$agent")/zkctl" || echo zkctl)}
command -v "$zkctl" > /dev/null || refuse "$zkctl was not found; set ZKCTL"

read -r -a members <<< "$MEMBERS"
options=(--stop="$STOP" --start="$START" --members="$(IFS=,; echo "${members[*]}")")
options+=(--zk-agent="$agent" --wait="${WAIT_S:-120}")
[ "${LEADER_LAST-}" != 1 ] || options+=(--leader-last)
[ "${FORCE-}" != 1 ] || options+=(--force)
[ "${OPTIONS-}" != taken ] || options+=(--options-taken)
[ -z "${EXTENDED_TYPES-}" ] || options+=(--extended-types)
exec "$zkctl" migrate in-place "${options[@]}" -- "${@:1:2}"
