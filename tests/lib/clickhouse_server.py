"""Starts and queries two ClickHouse replicas. The caller needs its own network namespace, because ports are fixed."""

import contextlib
import ctypes
import http.client
import os
import signal
import subprocess
import sys
import sysconfig
from pathlib import Path

import zk

REPLICAS = (1, 2)
PR_SET_PDEATHSIG = 1


class QueryError(Exception):
    """ClickHouse has rejected a query."""


def start_replica(replica: int, settings: str, directory: Path = Path()) -> subprocess.Popen[bytes]:
    """Starts a server with these additional XML settings. It is killed when the calling thread exits."""
    home = (directory / f"clickhouse{replica}").resolve()
    template = Path(__file__).with_name("clickhouse-config.xml").read_text()
    (home / "config.d").mkdir(parents=True)
    (home / "config.d/zookeeper.xml").write_text(settings)
    (home / "config.xml").write_text(template.format(home=home, replica=replica))
    python = f"{os.environ.get('ZKPEER', '/opt/zkpeer')}/clickhouse-venv/bin/python"
    environment = {"HOME": str(home), "AWS_EC2_METADATA_DISABLED": "true", "CLICKHOUSE_WATCHDOG_ENABLE": "0"}
    command = [python, "-B", __file__, f"--config-file={home}/config.xml"]
    with open(f"{home}.log", "wb") as log:
        return subprocess.Popen(command, env=os.environ | environment, stdin=subprocess.DEVNULL, stdout=log, stderr=log)


def start_replicas(stack: contextlib.ExitStack, settings: str, directory: Path = Path()) -> None:
    """Starts both replicas, and waits until they have connected to the ensemble."""
    for replica in REPLICAS:
        server = stack.enter_context(start_replica(replica, settings, directory))
        stack.callback(server.kill)
    for replica in REPLICAS:
        expect(replica, "SELECT count() > 0 FROM system.zookeeper WHERE path = '/'", "1")


def query(replica: int, sql: str, timeout_s: float = zk.DEADLINE_S) -> str:
    with contextlib.closing(http.client.HTTPConnection(f"127.0.0.1:812{replica}", timeout=timeout_s)) as server:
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


def serve(option: str) -> None:
    """Runs the server in chdb's shared library. Importing the package would start an embedded engine instead."""
    ctypes.CDLL(None).prctl(PR_SET_PDEATHSIG, signal.SIGKILL)
    library = ctypes.CDLL(f"{sysconfig.get_path('platlib')}/chdb/_chdb.abi3.so")
    arguments = (ctypes.c_char_p * 3)(b"clickhouse-server", option.encode())
    os._exit(library._Z25mainEntryClickHouseServeriPPc(2, arguments))


if __name__ == "__main__":
    serve(sys.argv[1])
