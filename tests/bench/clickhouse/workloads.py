"""The measured workloads. Each checks its result, and returns its figures by name."""

import contextlib
import itertools
import math
import time
from collections.abc import Callable, Iterator
from concurrent.futures import ThreadPoolExecutor

from clickhouse_server import REPLICAS, QueryError, expect, query
from launcher import Ensemble
from usage import cpu_s, resident_bytes

Figures = dict[str, float]

CLIENTS = 8
REPLICATION_TIMEOUT_S = 300
# An insert of this many rows fits in ZooKeeper's request limit.
MAP_BATCH_ROWS = 2_000
TABLE_NAMES = (f"events{number}" for number in itertools.count())


def inserts(ensemble: Ensemble, count: int) -> Figures:
    with replicated_table(ensemble) as table:
        cpu_before_s = cpu_s(ensemble)
        figures = insert_rows(table, count)
        return figures | resource_use(ensemble, cpu_before_s)


def inserts_during_failover(ensemble: Ensemble, count: int) -> Figures:
    [leader] = ensemble.with_mode("leader")
    with replicated_table(ensemble) as table:
        figures = insert_rows(table, count, fault=ensemble.servers[leader].kill)
    ensemble.servers[leader].wait()
    ensemble.start(leader)
    # The member's startup must not take CPU time from the next measurement.
    ensemble.with_mode("leader")
    return figures


def fill_map(ensemble: Ensemble, rows: int, has_keeper_features: bool) -> None:
    connection = f"member{ensemble.with_mode('follower')[0]}"
    table = map_name(ensemble)
    query(1, f"CREATE TABLE {table} (key UInt64, value UInt64) ENGINE = KeeperMap('{connection}:/map') PRIMARY KEY key")
    for first in range(0, rows, MAP_BATCH_ROWS):
        query(1, f"INSERT INTO {table} SELECT number, 2 FROM numbers({first}, {min(MAP_BATCH_ROWS, rows - first)})")
    flags = query(1, f"SELECT enabled_feature_flags FROM system.zookeeper_connection WHERE name = '{connection}'")
    assert flags, f"{table} does not use {connection}"
    assert ("MULTI_READ" in flags) == has_keeper_features, f"{connection} has the feature flags {flags}"


def scan(ensemble: Ensemble, rows: int) -> Figures:
    cpu_before_s = cpu_s(ensemble)
    start_s = time.monotonic()
    totals = query(1, f"SELECT count(), sum(value) FROM {map_name(ensemble)}")
    elapsed_s = time.monotonic() - start_s
    assert totals == f"{rows},{2 * rows}", totals
    return {"rows per second": rows / elapsed_s} | resource_use(ensemble, cpu_before_s)


def map_name(ensemble: Ensemble) -> str:
    return f"map{ensemble.ports[0]}"


@contextlib.contextmanager
def replicated_table(ensemble: Ensemble) -> Iterator[str]:
    """Yields the name of a new table, whose replicas use different followers."""
    table = next(TABLE_NAMES)
    for replica, port in zip(REPLICAS, ensemble.with_mode("follower"), strict=True):
        engine = f"ReplicatedMergeTree('member{port}:/{table}', '{{replica}}')"
        query(replica, f"CREATE TABLE {table} (key UInt64) ENGINE = {engine} ORDER BY key")
    yield table
    for replica in REPLICAS:
        query(replica, f"DROP TABLE {table} SYNC")


def insert_rows(table: str, count: int, fault: Callable[[], None] | None = None) -> Figures:
    """Inserts single rows and waits until both replicas have them. The fault occurs after a quarter of the rows."""
    failed_keys = []

    def timed_insert(key: int) -> float:
        if fault and key == count // 4:
            fault()
        start_s = time.monotonic()
        try:
            query(REPLICAS[key % 2], f"INSERT INTO {table} VALUES ({key})")
        except QueryError:
            if not fault:
                raise
            failed_keys.append(key)
        return time.monotonic() - start_s

    start_s = time.monotonic()
    with ThreadPoolExecutor(CLIENTS) as pool:
        latencies_s = sorted(pool.map(timed_insert, range(count)))
    elapsed_s = time.monotonic() - start_s
    stored = count - len(failed_keys)
    for replica in REPLICAS:
        query(replica, f"SYSTEM SYNC REPLICA {table} LIGHTWEIGHT", REPLICATION_TIMEOUT_S)
        sql = f"SELECT count(), uniqExact(key) FROM {table} WHERE NOT has({failed_keys}, key)"
        expect(replica, sql, f"{stored},{stored}")
    figures = {
        "inserts per second": stored / elapsed_s,
        "p99 latency, ms": 1000 * latencies_s[math.ceil(0.99 * count) - 1],
    }
    if fault:
        figures["failed inserts"] = len(failed_keys)
    else:
        figures["replicated rows per second"] = stored / (time.monotonic() - start_s)
    return figures


def resource_use(ensemble: Ensemble, cpu_before_s: float) -> Figures:
    return {
        "ensemble CPU time, ms": 1000 * (cpu_s(ensemble) - cpu_before_s),
        "ensemble memory, MB": resident_bytes(ensemble) / 1e6,
    }
