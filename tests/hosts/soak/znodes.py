"""Writes znodes directly, because an application could hide a lost znode by recreating it."""

import json
import logging
import random
from contextlib import ExitStack

from hosts import HOSTS, PATIENCE_S, SERVERS, Host
from install import password
from kazoo.client import KazooClient  # type: ignore[import-not-found]
from kazoo.exceptions import ConnectionLoss, SessionExpiredError  # type: ignore[import-not-found]
from writer import Writer

LEDGER = "/kazoo/ledger"
# Each write also replaces a large value, so that a run writes more than twice the size of a data volume.
BALLAST_TOTAL_BYTES = 640 << 20
BALLAST_BYTES_MAX = 900 << 10
SESSION_S = 40


def export(host: Host, path: str) -> str:
    return host.shell(f"zkctl sync / >&2; zkctl --timeout {PATIENCE_S} export {path}")


def ledger_numbers(exported: str) -> list[int]:
    znodes = map(json.loads, exported.splitlines())
    return [int(znode["data"]) for znode in znodes if znode["path"] == f"{LEDGER}/{znode.get('data')}"]


class Kazoo(Writer):
    pause_s = 1.0
    transient_errors = (ConnectionLoss, SessionExpiredError)

    def __init__(self, stack: ExitStack, minutes: float) -> None:
        super().__init__()
        self.ballast_bytes = min(BALLAST_BYTES_MAX, int(BALLAST_TOTAL_BYTES * self.pause_s / (60 * minutes)))
        logging.basicConfig(filename="Kazoo.log", level=logging.INFO, format="%(asctime)s %(message).300s")
        self.client = KazooClient(
            hosts=SERVERS,
            timeout=SESSION_S,
            use_ssl=True,
            ca="zk-tls/ca.pem",
            certfile="zk-tls/client.pem",
            keyfile="zk-tls/client.pem",
            sasl_options={"mechanism": "DIGEST-MD5", "username": "kazoo", "password": password("kazoo")},
        )
        self.client.start(PATIENCE_S)
        stack.callback(self.client.stop)
        self.client.create(LEDGER)
        self.client.create("/kazoo/session", ephemeral=True)

    def has_first_session(self) -> bool:
        return bool(self.client.retry(self.client.exists, "/kazoo/session"))

    def write(self, number: int) -> None:
        transaction = self.client.transaction()
        transaction.create(f"{LEDGER}/{number}", str(number).encode())
        transaction.set_data("/kazoo", random.Random(number).randbytes(self.ballast_bytes))
        results = transaction.commit_async().get(timeout=PATIENCE_S)
        assert not any(isinstance(result, Exception) for result in results), f"write {number} was rejected: {results}"

    def read_replicas(self) -> list[list[int]]:
        return [ledger_numbers(export(host, LEDGER)) for host in HOSTS]
