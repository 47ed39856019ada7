"""Work that ClickHouse continues in the background while a trial changes the ensemble."""

import threading
from concurrent.futures import ThreadPoolExecutor
from contextlib import ExitStack

import zk
from clickhouse_checks import create_database, create_table
from clickhouse_server import REPLICAS, expect, query

INSERT_INTERVAL_S = 0.1


class ContinuousInserts:
    """Inserts rows through both replicas in turn. With ClickHouse's default retries, no insert may fail."""

    def __init__(self, stack: ExitStack) -> None:
        create_table("stream")
        self.rows = 0
        self.is_done = threading.Event()
        self.task = stack.enter_context(ThreadPoolExecutor()).submit(self.insert)
        stack.callback(self.is_done.set)

    def insert(self) -> None:
        while not self.is_done.wait(INSERT_INTERVAL_S):
            query(REPLICAS[self.rows % 2], f"INSERT INTO stream VALUES ({self.rows})")
            self.rows += 1

    def wait_for_progress(self) -> None:
        wanted = self.rows + 2 * len(REPLICAS)
        zk.wait("more rows", lambda: self.task.done() or self.rows >= wanted)
        if self.task.done():
            self.task.result()

    def finish(self) -> None:
        """Stops inserting, and checks that each replica has every row exactly once."""
        self.is_done.set()
        self.task.result()
        for replica in REPLICAS:
            expect(replica, "SELECT count(), uniqExact(key) FROM stream", f"{self.rows},{self.rows}")


class RefreshingView:
    """The view `live.view`, which appends a row every second."""

    def __init__(self) -> None:
        create_database("live")
        definition = "APPEND TO live.events AS SELECT rand64() AS key"
        query(1, f"CREATE MATERIALIZED VIEW live.view REFRESH EVERY 1 SECOND {definition}")

    def states(self) -> list[str]:
        return [
            query(replica, "SELECT status, left(exception, 200) FROM system.view_refreshes") for replica in REPLICAS
        ]

    def row_counts(self) -> list[int]:
        return [int(query(replica, "SELECT count() FROM live.events")) for replica in REPLICAS]

    def wait_for_progress(self) -> None:
        # The first new row may come from a refresh that had already begun.
        wanted = max(self.row_counts()) + 2
        zk.wait("the view to refresh", lambda: min(self.row_counts()) >= wanted, state=self.states)
        # One replica is enough to add rows, so check that the other has not stopped.
        for replica in REPLICAS:
            expect(replica, "SELECT status = 'Scheduled' OR status LIKE 'Running%' FROM system.view_refreshes", "1")
