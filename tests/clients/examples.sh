#!/usr/bin/env bash
# examples.sh ours|apache [LANGUAGE..] - builds the programs of docs/examples/python, java, go and node, and runs
# examples.py with them against one server. Needs what tests/setup.sh installs.
#   ZK_AGENT_BIN  our server (ours)          ZKCTL_BIN  zkctl (beside ZK_AGENT_BIN)
#   CLIENTS_OUT   where the programs go      ZKPEER     directory above zookeeper/ and node/, /opt/zkpeer
set -euo pipefail
here=$(cd "$(dirname "$0")" && pwd)
. "$here/../lib/common.sh"
examples=$(realpath "$here/../../docs/examples")
target=${1:?ours or apache}
shift
[ $# -gt 0 ] || set -- python java go node
peer=${ZKPEER:-/opt/zkpeer}
python=$peer/examples-venv/bin/python
need "$python"
clients=$(realpath -m "${CLIENTS_OUT:-$here/../../target/clients}")
out=$clients/examples
mkdir -p "$out"
export ZKCTL_BIN=${ZKCTL_BIN:-$(dirname "${ZK_AGENT_BIN:?set it, or ZKCTL_BIN}")/zkctl}
export NODE_PATH=$peer/node/node_modules CLASSPATH=$out/java

for language in "$@"; do
    case $language in
    python) ;;
    java)
        # Without log4j, which would take most of the time of each start.
        for jar in "$peer"/zookeeper/{curator,zookeeper,slf4j-api,netty,audience}-*.jar; do CLASSPATH+=:$jar; done
        javac -J-XX:TieredStopAtLevel=1 -Xlint:all,-classfile,-path,-try -Werror -d "$out/java" "$examples"/java/*.java
        ;;
    go)
        unformatted=$(gofmt -l "$examples/go")
        [ -z "$unformatted" ] || { echo "examples.sh: run gofmt on $unformatted" >&2; exit 1; }
        # The packaged library has no module file: the old way of building finds it.
        (cd "$examples/go" &&
            GO111MODULE=off GOPATH=/usr/share/gocode GOFLAGS='' GOCACHE="$clients/go-cache" go build -o "$out/go" .)
        ;;
    node)
        # The examples must name the version that runs here.
        version=$(node -p 'require("node-zookeeper-client/package.json").version')
        grep -qF "\"node-zookeeper-client\": \"$version\"" "$examples/node/package.json" ||
            { echo "examples.sh: docs/examples/node/package.json does not name version $version" >&2; exit 1; }
        ;;
    *) echo "examples.sh: no language $language; there are python, java, go and node" >&2; exit 2 ;;
    esac
done
SERVER_LINES=maxClientCnxns=0 "$here/with-server.sh" "$target" "$python" "$here/examples.py" "$examples" "$out" "$@"
