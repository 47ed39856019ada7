#!/usr/bin/env bash
# with-server.sh ours|apache COMMAND.. - starts an empty server on loopback, runs the command with
# its address in ZK_ADDRESS, its process in ZK_PID and its file of settings in ZK_CONFIG, and stops the
# server. The exit code is that of the command.
#   ZK_AGENT_BIN  our server (ours)         ZKPEER  directory above zookeeper/ (apache), /opt/zkpeer
#   SERVER_LINES  more lines of settings    SERVER_FLAGS  JVM properties, as -Dname=value
set -euo pipefail
. "$(dirname "$0")/../lib/common.sh"
target=${1:?ours or apache}
shift
temp_dir
server=
stop() {
    if [ -n "$server" ]; then
        kill "$server" 2>/dev/null || true
        wait "$server" 2>/dev/null || true
    fi
}
at_exit stop
take_ports
cat > "$work/zoo.cfg" <<CFG
tickTime=2000
dataDir=$work/data
clientPort=$port
clientPortAddress=127.0.0.1
admin.enableServer=false
4lw.commands.whitelist=*
extendedTypesEnabled=true
${SERVER_LINES-}
CFG
mkdir "$work/data"
case $target in
ours) JVMFLAGS=${SERVER_FLAGS-} "${ZK_AGENT_BIN:?the server to test}" --config "$work/zoo.cfg" > "$work/out" 2>&1 & ;;
apache)
    # shellcheck disable=SC2086  # one word for each property
    java -Xmx512m ${SERVER_FLAGS-} -cp "${ZKPEER:-/opt/zkpeer}/zookeeper/*" \
        org.apache.zookeeper.server.quorum.QuorumPeerMain "$work/zoo.cfg" > "$work/out" 2>&1 &
    ;;
*) echo "with-server.sh: $target is neither ours nor apache" >&2; exit 2 ;;
esac
server=$!
serves_or_ended() { serves_at "$port" || ! kill -0 "$server"; }
if ! wait_for serves_or_ended || ! kill -0 "$server"; then fail "the server does not serve: $(cat "$work/out")"; fi
ZK_ADDRESS=127.0.0.1:$port ZK_PID=$server ZK_CONFIG=$work/zoo.cfg "$@"
