"""clickhouse.py SETTINGS - ClickHouse's job for run.py: two replicas that work in rounds, as described in Job.java.

SETTINGS is the XML file from the manual. Before the first round, the job checks the features that the manual lists.
It needs a network namespace of its own, because the servers use fixed ports. With `--serve` after SETTINGS, it
runs no rounds, and the replicas serve other clients until standard input ends.
"""

import contextlib
import ctypes
import http.client
import os
import select
import signal
import sys
import sysconfig
from pathlib import Path

HERE = Path(__file__).resolve().parent
sys.path.insert(0, str(HERE.parents[1] / "lib"))
import zk  # noqa: E402

REPLICAS = (1, 2)
PR_SET_PDEATHSIG = 1


class QueryError(Exception):
    """ClickHouse has rejected a query."""


def start_replica(replica: int, settings: str) -> None:
    """Runs the server from chdb's shared library in a child process, which is killed when this process exits."""
    home = Path(f"clickhouse{replica}").resolve()
    (home / "config.d").mkdir(parents=True)
    (home / "config.d/zookeeper.xml").write_text(settings)
    (home / "config.xml").write_text((HERE / "clickhouse-config.xml").read_text().format(home=home, replica=replica))
    if os.fork():
        return
    ctypes.CDLL(None).prctl(PR_SET_PDEATHSIG, signal.SIGKILL)
    log = os.open(f"{home}.log", os.O_WRONLY | os.O_CREAT)
    for stream in sys.stdout, sys.stderr:
        os.dup2(log, stream.fileno())
    os.environ.update(HOME=str(home), AWS_EC2_METADATA_DISABLED="true", CLICKHOUSE_WATCHDOG_ENABLE="0")
    # Importing the package would start an embedded engine instead.
    library = ctypes.CDLL(f"{sysconfig.get_path('platlib')}/chdb/_chdb.abi3.so")
    arguments = (ctypes.c_char_p * 3)(b"clickhouse-server", f"--config-file={home}/config.xml".encode())
    os._exit(library._Z25mainEntryClickHouseServeriPPc(2, arguments))


def query(replica: int, sql: str) -> str:
    with contextlib.closing(http.client.HTTPConnection(f"127.0.0.1:812{replica}", timeout=zk.DEADLINE_S)) as server:
        server.request("POST", "/?wait_end_of_query=1&default_format=CSV", sql)
        response = server.getresponse()
        body = response.read().decode().strip()
    if response.status != http.HTTPStatus.OK:
        raise QueryError(body)
    return body


def expect(replica: int, sql: str, result: str) -> None:
    zk.wait(
        f"{sql} to return {result}",
        lambda: query(replica, sql) == result,
        state=lambda: query(replica, sql),
        ignore=(ConnectionError, QueryError),
    )


def check_features() -> None:
    query(1, "CREATE DATABASE db ON CLUSTER pair ENGINE = Replicated('/db', 'shard', '{replica}')")
    query(1, "CREATE TABLE db.events (key UInt64) ENGINE = ReplicatedMergeTree ORDER BY key")
    query(1, "INSERT INTO db.events SETTINGS insert_quorum = 2 VALUES (7)")
    expect(2, "SELECT key FROM db.events", "7")

    query(1, "CREATE TABLE map ON CLUSTER pair (key UInt64, value UInt64) ENGINE = KeeperMap('/map') PRIMARY KEY key")
    query(1, "INSERT INTO map SELECT number, 2 FROM numbers(100)")
    expect(2, "SELECT sum(value) FROM map", "200")

    query(1, "CREATE ROLE readers")
    query(1, "CREATE FUNCTION twice AS (x) -> 2 * x")
    expect(2, "SELECT twice(count()) FROM system.roles", "2")

    try:
        query(1, "CREATE MATERIALIZED VIEW db.view REFRESH EVERY 1 HOUR APPEND TO db.events AS SELECT 1::UInt64 AS key")
    except QueryError as error:
        assert "multi-read" in str(error), error
    else:
        raise AssertionError("a refreshable view was accepted, but the manual says that it requires Keeper")


def write_round(number: int) -> None:
    """Both replicas receive the same block, which must be stored only once."""
    engine = f"ReplicatedMergeTree('/tables/{number}', '{{replica}}')"
    query(1, f"CREATE TABLE round{number} ON CLUSTER pair (key UInt64) ENGINE = {engine} ORDER BY key")
    for replica in REPLICAS:
        query(replica, f"INSERT INTO round{number} VALUES (100)")
        query(replica, f"INSERT INTO round{number} VALUES ({replica})")


def check_round(number: int) -> None:
    for replica in REPLICAS:
        expect(replica, f"SELECT count(), sum(key) FROM round{number}", "3,103")


def main() -> None:
    for replica in REPLICAS:
        start_replica(replica, sys.argv[1])
    for replica in REPLICAS:
        expect(replica, "SELECT count() > 0 FROM system.zookeeper WHERE path = '/'", "1")
    check_features()
    if "--serve" in sys.argv:
        print("ready for clients", flush=True)
        sys.stdin.read()
        return
    rounds = 0
    while not select.select([sys.stdin], [], [], 0)[0]:
        write_round(rounds)
        check_round(rounds)
        print(f"round {rounds} is done", flush=True)
        rounds += 1
    for number in range(rounds):
        check_round(number)
    print(f"all {rounds} rounds are there")


if __name__ == "__main__":
    main()
