"""Checks the ClickHouse features that use the ensemble. Each check needs two running replicas, and can run once."""

import s3_bucket
from clickhouse_server import REPLICAS, expect, query


def create_table(name: str) -> None:
    engine = f"ReplicatedMergeTree('/tables/{name}', '{{replica}}')"
    query(1, f"CREATE TABLE {name} ON CLUSTER pair (key UInt64) ENGINE = {engine} ORDER BY key")


def create_database(name: str) -> None:
    """Creates a replicated database with the table `events`."""
    for replica in REPLICAS:
        query(replica, f"CREATE DATABASE {name} ENGINE = Replicated('/{name}', 'shard', '{{replica}}')")
    query(1, f"CREATE TABLE {name}.events (key UInt64) ENGINE = ReplicatedMergeTree ORDER BY key")


def replicated_inserts() -> None:
    """Both replicas receive each block, which must be stored only once."""
    create_table("inserts")
    for key in range(10):
        for replica in REPLICAS:
            query(replica, f"INSERT INTO inserts VALUES ({key})")
    query(1, "INSERT INTO inserts SETTINGS insert_quorum = 2 VALUES (100)")
    query(2, "ALTER TABLE inserts DELETE WHERE key = 9 SETTINGS mutations_sync = 2")
    query(1, "OPTIMIZE TABLE inserts FINAL")
    expect(2, "SELECT count(), sum(key) FROM inserts", "10,136")
    expect(2, "SELECT count() FROM system.zookeeper WHERE path = '/tables/inserts/replicas'", "2")
    query(1, "DROP TABLE inserts ON CLUSTER pair SYNC")


def replicated_database() -> None:
    create_database("altered")
    query(2, "INSERT INTO altered.events VALUES (1)")
    query(2, "ALTER TABLE altered.events ADD COLUMN value UInt8 DEFAULT 7")
    query(2, "RENAME TABLE altered.events TO altered.renamed")
    expect(1, "SELECT * FROM altered.renamed", "1,7")
    query(1, "DROP DATABASE altered ON CLUSTER pair SYNC")


def refreshable_view() -> None:
    """One view appends rows, and another replaces its only row with their count."""
    create_database("views")
    for name, definition in (
        ("appending", "APPEND TO views.events AS SELECT rand64() AS key"),
        ("replacing", "ENGINE = ReplicatedMergeTree ORDER BY total AS SELECT count() AS total FROM views.events"),
    ):
        query(1, f"CREATE MATERIALIZED VIEW views.{name} REFRESH EVERY 1 SECOND {definition}")
    wanted = int(query(1, "SELECT count() FROM views.events")) + 3
    for replica in REPLICAS:
        expect(replica, f"SELECT total >= {wanted} FROM views.replacing", "1")
    query(1, "DROP DATABASE views ON CLUSTER pair SYNC")


def keeper_map() -> None:
    query(1, "CREATE TABLE map ON CLUSTER pair (key UInt64, value UInt64) ENGINE = KeeperMap('/map') PRIMARY KEY key")
    query(1, "INSERT INTO map SELECT number, 1 FROM numbers(1000)")
    query(1, "ALTER TABLE map UPDATE value = 2 WHERE key < 100")
    query(1, "DELETE FROM map WHERE key >= 990")
    expect(2, "SELECT count(), sum(value) FROM map", "990,1090")
    query(1, "DROP TABLE map ON CLUSTER pair SYNC")


def s3_queue() -> None:
    with s3_bucket.serve() as url:
        for mode in "unordered", "ordered":
            create_table(mode)
            queue = f"{mode}_queue"
            engine = f"S3Queue('{url}/*.csv', NOSIGN, CSV)"
            settings = f"mode = '{mode}', keeper_path = '/{queue}', buckets = 2"
            query(1, f"CREATE TABLE {queue} ON CLUSTER pair (key UInt64) ENGINE = {engine} SETTINGS {settings}")
            query(1, f"CREATE MATERIALIZED VIEW {mode}_view ON CLUSTER pair TO {mode} AS SELECT key FROM {queue}")
            expect(2, f"SELECT count(), sum(key) FROM {mode}", "20,190")
            query(1, f"DROP TABLE {queue} ON CLUSTER pair SYNC")


def users_and_functions() -> None:
    query(1, "CREATE ROLE readers")
    query(1, "CREATE FUNCTION twice AS (x) -> 2 * x")
    expect(2, "SELECT twice(count()) FROM system.roles", "2")


def backup() -> None:
    create_table("saved")
    query(1, "INSERT INTO saved VALUES (5)")
    query(1, "BACKUP TABLE saved ON CLUSTER pair TO File('saved')")
    query(1, "DROP TABLE saved ON CLUSTER pair SYNC")
    query(1, "RESTORE TABLE saved ON CLUSTER pair FROM File('saved')")
    expect(2, "SELECT * FROM saved", "5")
