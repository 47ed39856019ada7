#!/usr/bin/env bash
# clients.sh SETTINGS DEBS PID - creates a znode with each client's settings from `zkctl ensemble add-app`.
set -euo pipefail
top=$(cd "$(dirname "$0")/../../../.." && pwd)
# shellcheck source=tests/lib/common.sh
. "$top/tests/lib/common.sh"
need java c++ "$ZKPEER"/{zookeeper,clickhouse-venv,kazoo-venv}
for package in "$2"/libzkclient{1,-dev}_*.deb; do dpkg-deb -x "$package" "$1"; done
cd "$1"

cat > Create.java << 'END'
import org.apache.zookeeper.*;

public class Create {
    public static void main(String[] args) throws Exception {
        try (ZooKeeper client = new ZooKeeper(args[0], 120_000, event -> {})) {
            client.create("/java", null, ZooDefs.Ids.CREATOR_ALL_ACL, CreateMode.PERSISTENT);
        }
    }
}
END
timeout 180 java @java.options -cp "$ZKPEER/zookeeper/*" Create.java "$(sed -n 's/.*connect to //p' java.options)"

cat > create.cc << 'END'
#include <zkclient.hpp>

int main() {
#include "libzkclient.cpp"
  client.create("/cpp");
}
END
libraries=$PWD/usr/lib/$(c++ -print-multiarch)
c++ -std=c++17 create.cc -I usr/include -L "$libraries" -l zkclient -o create
LD_LIBRARY_PATH=$libraries timeout 180 ./create

timeout 180 "$ZKPEER/kazoo-venv/bin/python" -B -c 'from kazoo_client import client; client.create("/kazoo")'

# At startup, ClickHouse creates /ddl for its DDL queue. It runs in the network namespace of the process PID.
PYTHONPATH=$top/tests/lib nsenter --net --target "$3" "$ZKPEER/clickhouse-venv/bin/python" -B - << 'END'
from pathlib import Path

import clickhouse_server

clickhouse_server.start_replica(1, Path("clickhouse.xml").read_text())
clickhouse_server.expect(1, "SELECT count() FROM system.zookeeper WHERE path = '/' AND name = 'ddl'", "1")
END
