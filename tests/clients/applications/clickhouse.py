"""clickhouse.py SETTINGS - ClickHouse's job for run.py: two replicas that work in rounds, as described in Job.java.

SETTINGS is the XML file from the manual. Before the first round, the job checks the features that the manual lists.
It needs a network namespace of its own, because the servers use fixed ports. With `--serve` after SETTINGS, it
runs no rounds, and the replicas serve other clients until standard input ends.
"""

import select
import sys
from contextlib import ExitStack
from pathlib import Path

sys.path.insert(0, str(Path(__file__).resolve().parents[2] / "lib"))
from clickhouse_server import REPLICAS, QueryError, expect, query, start_replicas  # noqa: E402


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
        raise AssertionError("a refreshable view was accepted, but the manual says that it requires a setting")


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


def work() -> None:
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
    with ExitStack() as stack:
        start_replicas(stack, sys.argv[1])
        work()
