#!/usr/bin/env bash
# Tests the rules and the dashboard of packaging/monitoring: by promtool, and in a real Prometheus (live.py).
#   ZK_AGENT_BIN, ZKCTL_BIN   the programs (those of target/dist)
set -euo pipefail
here=$(cd "$(dirname "$0")" && pwd)
. "$here/../../lib/common.sh"
dist=$(realpath -m "${CARGO_TARGET_DIR:-$here/../../../target}")/dist
export ZK_AGENT_BIN=${ZK_AGENT_BIN:-$dist/zk-agent} ZKCTL_BIN=${ZKCTL_BIN:-$dist/zkctl}
[ -x "$ZK_AGENT_BIN" ] && [ -x "$ZKCTL_BIN" ] || fail "no zk-agent and zkctl; set ZK_AGENT_BIN and ZKCTL_BIN"

need prometheus promtool

rules=$here/../../../packaging/monitoring/rules.yml
promtool check rules "$rules"
promtool test rules "$here/rules-test.yml"
for alert in $(sed -n 's/^ *- alert: //p' "$rules"); do
    grep -q "alertname=\"$alert\"" "$here/rules-test.yml" || fail "$alert never fires in rules-test.yml"
done
exec python3 "$here/live.py"
