"""Runs one kazoo session for each connection to the given loopback port.

tests/src/chaos/compare/adapter.rs describes the protocol.
"""

import logging
import socketserver
import sys
from typing import Any

from kazoo.client import KazooClient, KazooState  # type: ignore[import-not-found]
from kazoo.exceptions import (  # type: ignore[import-not-found]
    BadVersionError,
    KazooException,
    NodeExistsError,
    NoNodeError,
)


class KazooSession:
    def __init__(self, servers: str, timeout_ms: int) -> None:
        # Without a limit, the exponential backoff would dominate the measured outages.
        retry = {"max_tries": -1, "max_delay": 1}
        self.client = KazooClient(servers, timeout_ms / 1000, randomize_hosts=False, connection_retry=retry)
        self.lock: Any = None
        self.was_interrupted = False
        self.client.add_listener(self.on_state)
        self.client.start(timeout=60)

    def on_state(self, state: str) -> None:
        if state != KazooState.CONNECTED:
            self.was_interrupted = True

    def execute(self, request: list[str]) -> list[int]:
        match request:
            case ["id"]:
                return [(self.client.client_id or [0])[0]]
            case ["create", path]:
                self.client.create(path, b"0")
            case ["delete", path]:
                self.client.delete(path)
            case ["set", path, value, version]:
                return [self.client.set(path, value.encode(), int(version)).version]
            case ["get", path]:
                data, stat = self.client.get(path)
                return [int(data), stat.version]
            case ["sync"]:
                self.client.sync("/")
            case ["lock", path, wait_ms]:
                self.lock = self.lock or self.client.Lock(path)
                self.was_interrupted = False
                return [int(self.lock.acquire(timeout=int(wait_ms) / 1000))]
            case ["holds"]:
                return [int(self.client.connected and not self.was_interrupted)]
            case ["unlock"]:
                self.lock.release()
            case _:
                raise ValueError(f"unknown request: {request}")
        return []

    def respond(self, request: list[str]) -> str:
        try:
            return " ".join(["ok", *map(str, self.execute(request))])
        except BadVersionError:
            return "bad-version"
        except NoNodeError:
            return "no-node"
        except NodeExistsError:
            return "node-exists"
        except KazooException:
            return "unknown"


class SessionHandler(socketserver.StreamRequestHandler):
    def handle(self) -> None:
        servers, timeout_ms = self.rfile.readline().decode().split()
        session = KazooSession(servers, int(timeout_ms))
        for line in self.rfile:
            self.wfile.write(f"{session.respond(line.decode().split())}\n".encode())
        session.client.stop()
        session.client.close()


if __name__ == "__main__":
    logging.basicConfig(level=logging.INFO, format="%(asctime)s %(threadName)s %(message)s")
    socketserver.ThreadingTCPServer(("127.0.0.1", int(sys.argv[1])), SessionHandler).serve_forever()
