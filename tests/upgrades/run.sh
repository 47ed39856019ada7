#!/usr/bin/env bash
# run.sh [COUNT [KIND..]] - compares this build with the previous release on COUNT generated inputs of each kind:
# files, environments, options and charts. compare.py describes the rules. CI_SEED selects the inputs.
# Needs root, tests/setup.sh gate and .ci/run build-earlier-servers.
set -euo pipefail
cd "$(dirname "$0")/../.."
# shellcheck source=../lib/common.sh
. tests/lib/common.sh
target=${CARGO_TARGET_DIR:-$PWD/target}
export ZK_AGENT_BIN=${ZK_AGENT_BIN:-$target/debug/zk-agent} ZK_EARLIER_SERVERS=${ZK_EARLIER_SERVERS:-$target/earlier}
export HELM=$ZKPEER/helm3/env/bin/helm PYTHONPATH=tests/lib PYTHONDONTWRITEBYTECODE=1
need "$HELM" "$ZK_AGENT_BIN" "$ZK_EARLIER_SERVERS" iproute2
temp_dir
# The servers use their default ports and directories, so they get private namespaces.
unshare --net --mount --pid --fork --kill-child "$ZKPEER/schemas-venv/bin/python" tests/upgrades/compare.py "$work" "$@"
