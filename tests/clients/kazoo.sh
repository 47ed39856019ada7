#!/usr/bin/env bash
# kazoo.sh ours|apache [pytest arguments] - kazoo's own test suite against our server, or against a
# genuine one, which tells whether a failure is ours.
#   ZK_AGENT_BIN  our server (ours)         ZKPEER  directory above zookeeper/ (apache), /opt/zkpeer
#   KAZOO_SERVERS 1 (default) or 3: the ensemble that the suite is written for
#   LINEARIZABLE_READS  if not empty, our servers set agent.linearizableReads
# Tests that need an ensemble are listed in kazoo-left-out.txt; with three servers none is left out.
set -euo pipefail
here=$(cd "$(dirname "$0")" && pwd)
. "$here/../lib/common.sh"
target=${1:?ours or apache}
shift
venv=$ZKPEER/kazoo-venv
need "$venv/bin/python"
case $target in
ours)
    ZK_AGENT_BIN=$(realpath "${ZK_AGENT_BIN:?the server to test}")
    export ZK_AGENT_BIN PATH="$here/shim:$PATH" ZOOKEEPER_CLASSPATH=unused
    ;;
apache) export ZOOKEEPER_CLASSPATH="${ZKPEER:-/opt/zkpeer}/zookeeper/*" JDK_JAVA_OPTIONS=-Dzookeeper.fips-mode=false ;;
*) echo "kazoo.sh: $target is neither ours nor apache" >&2; exit 2 ;;
esac
servers=${KAZOO_SERVERS:-1}
list=$here/kazoo-left-out.txt
[ "$servers" = 1 ] || list=/dev/null
# The harness counts its ports up from one; it takes ten for each server.
take_ports
export ZOOKEEPER_VERSION=3.10.0 ZOOKEEPER_CLUSTER_SIZE=$servers ZOOKEEPER_PORT_OFFSET=$port
left_out=()
while read -r test _; do
    case $test in '' | '#'*) ;; *) left_out+=(--deselect "kazoo/tests/$test") ;; esac
done < "$list"
temp_dir
cd "$work"
site=$("$venv/bin/python" -c 'import kazoo, os; print(os.path.dirname(os.path.dirname(kazoo.__file__)))')
SERVER_LINES=maxSessionTimeout=400000 timeout 120 "$here/with-tls.sh" "$target" "$venv/bin/python" "$here/kazoo_secure.py"
cp "$here/kazoo_setup.py" "$here/../lib/zk.py" .
TMPDIR=$work "$venv/bin/python" -m pytest -p kazoo_setup --rootdir "$site" "$site/kazoo/tests" -p no:cacheprovider \
    --timeout 120 -q -ra "${left_out[@]}" "$@"
