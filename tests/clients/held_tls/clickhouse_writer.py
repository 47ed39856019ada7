"""clickhouse_writer.py SERVER REPLICA - a ClickHouse replica that inserts into a replicated table. See main.py."""

import itertools
import sys
import time
from pathlib import Path

sys.path.insert(0, str(Path(__file__).resolve().parents[2] / "lib"))
import clickhouse_server
from clickhouse_server import QueryError, query

PAUSE_S = 1
SESSION = "SELECT client_id FROM system.zookeeper_connection WHERE NOT is_expired"
TABLE = """CREATE TABLE rows (writer UInt8, number UInt32)
    ENGINE = ReplicatedMergeTree('/rows', '{replica}') ORDER BY number"""
# Without retries and deduplication, ClickHouse hides neither a lost connection nor a repeated write.
INSERT = "INSERT INTO rows SETTINGS insert_keeper_max_retries = 0, insert_deduplicate = 0 VALUES"

host, replica = sys.argv[1].partition(":")[0], int(sys.argv[2])
settings = Path("apps/clickhouse/clickhouse.xml").read_text().splitlines()
own_settings = [line for line in settings if "<node>" not in line or f">{host}<" in line]
clickhouse_server.start_replica(replica, "\n".join(own_settings))
clickhouse_server.expect(replica, "SELECT count() > 0 FROM system.zookeeper WHERE path = '/'", "1")
query(replica, TABLE)
session = query(replica, SESSION)
# After a failed insert, a replica may show the row for a while and then remove it, so only acknowledged rows count.
acknowledged = []
for number in itertools.count():
    try:
        previous, session = session, query(replica, SESSION)
        if session != previous:
            print("disconnected", flush=True)
        query(replica, f"{INSERT} ({replica}, {number})")
        acknowledged.append(number)
        count = query(replica, f"SELECT count() FROM rows WHERE writer = {replica} AND has({acknowledged}, number)")
        print("wrote", count, flush=True)
    except QueryError as error:
        print("failed", repr(error), flush=True)
    time.sleep(PAUSE_S)
