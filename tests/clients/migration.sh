#!/usr/bin/env bash
# migration.sh [zookeeper|zk39|zk38 [secured]] - a rolling migration of a live ensemble and back, see migration.py.
#   ZK_AGENT_BIN  our server                     ZKPEER  directory above zookeeper/, /opt/zkpeer
#   ZKCTL_BIN     zkctl (beside ZK_AGENT_BIN)
#   CLIENTS_OUT   where the Java client goes
# Needs root: everything runs in a pid namespace, and ends with it.
set -euo pipefail
here=$(cd "$(dirname "$0")" && pwd)
. "$here/../lib/common.sh"
venv=$ZKPEER/kazoo-venv
need "$venv/bin/python"
CLASSES=$(realpath -m "${CLIENTS_OUT:-$here/../../target/clients}")/java
export CLASSES
mkdir -p "$CLASSES"
javac -nowarn -XDrawDiagnostics -Xlint:-classfile -cp "$ZKPEER/zookeeper/*" -d "$CLASSES" "$here"/java/*.java
ZK_AGENT_BIN=$(realpath "${ZK_AGENT_BIN:?the server to test}")
ZKCTL_BIN=$(realpath "${ZKCTL_BIN:-$(dirname "$ZK_AGENT_BIN")/zkctl}")
export ZK_AGENT_BIN ZKCTL_BIN
exec timeout 500 unshare --pid --fork --kill-child --mount-proc \
    "$venv/bin/python" "$here/migration.py" "${1:-zookeeper}" "${@:2}"
