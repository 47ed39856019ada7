"""clickhouse_transactions.py SETTINGS - commits and rolls back transactions in ClickHouse's embedded engine.

SETTINGS is the XML file from the manual. After its commits, the job prints a line, and stays connected until standard
input ends so that the caller can observe the cleanup of the transaction log.
"""

import importlib
import os
import sys
from pathlib import Path

COMMITS = 3
CONFIGURATION = """
  <allow_experimental_transactions>1</allow_experimental_transactions>
  <send_crash_reports><enabled>false</enabled></send_crash_reports>
  <placement><use_imds>0</use_imds><availability_zone>a</availability_zone></placement>
"""


def main() -> None:
    os.environ.update(HOME=os.getcwd(), AWS_EC2_METADATA_DISABLED="true")
    configuration = Path("engine.xml").resolve()
    configuration.write_text(sys.argv[1].replace("</clickhouse>", f"{CONFIGURATION}</clickhouse>"))
    # The package exists only in its virtual environment, where the type checker does not look.
    chdb = importlib.import_module("chdb")
    writer, reader = (chdb.connect(f"engine?config-file={configuration}") for _ in range(2))

    def begin_insert(key: int) -> None:
        writer.query("BEGIN TRANSACTION")
        writer.query(f"INSERT INTO db.events SETTINGS async_insert = 0 VALUES ({key})")

    def check_committed(count: int) -> None:
        reader.query("BEGIN TRANSACTION")
        keys = str(reader.query("SELECT key FROM db.events ORDER BY key")).split()
        reader.query("ROLLBACK")
        assert list(map(int, keys)) == list(range(count)), f"{keys} after {count} commits"

    writer.query("CREATE DATABASE db ENGINE = Atomic")
    writer.query("CREATE TABLE db.events (key UInt64) ENGINE = MergeTree ORDER BY key")
    writer.query("SYSTEM STOP MERGES db.events")
    begin_insert(100)
    writer.query("ROLLBACK")
    for key in range(COMMITS):
        begin_insert(key)
        check_committed(key)
        writer.query("COMMIT")
    check_committed(COMMITS)
    print("the transactions are committed", flush=True)

    sys.stdin.read()
    begin_insert(COMMITS)
    writer.query("COMMIT")
    check_committed(COMMITS + 1)
    reader.close()
    writer.close()


main()
