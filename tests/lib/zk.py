"""What the Python tests share: a wait, ports, four-letter words, and the client protocol. Servers are on loopback."""

from __future__ import annotations

import contextlib
import fcntl
import os
import socket
import struct
import threading
import time
from collections.abc import Callable, Iterable, Iterator, Sequence
from typing import TypeVar

T = TypeVar("T")
# An operation and its record.
Request = tuple[int, bytes]
# The permissions, scheme and id of each entry.
Acl = Sequence[tuple[int, str, str]]

# What must happen happens within this time, on a busy machine too.
DEADLINE_S = 60
SEED = int(os.environ.get("CI_SEED") or 21)
PORT_LOCKS = "/tmp/zk-tests-ports"
# Browsers refuse to connect to this port.
BLOCKED_PORT = 10080

CREATE, DELETE, EXISTS, GET_DATA, SET_DATA, SET_ACL, GET_CHILDREN, SYNC = 1, 2, 3, 4, 5, 7, 8, 9
MULTI, RECONFIG, AUTH = 14, 16, 100
NO_NODE, NODE_EXISTS = -101, -110
ANY_VERSION = struct.pack(">i", -1)
OPEN: Acl = [(31, "world", "anyone")]


def wait(
    what: str,
    condition: Callable[[], T | None],
    state: Callable[[], object] = str,
    ignore: type[Exception] | tuple[type[Exception], ...] = (),
    seconds: float = DEADLINE_S,
) -> T:
    """Returns the first true value of the condition. At the deadline it raises AssertionError, with `state()`."""
    end, pause_s, last = time.monotonic() + seconds, 0.01, ""
    while time.monotonic() < end:
        try:
            if value := condition():
                return value
        except ignore as error:
            last = f"{error} "
        time.sleep(pause_s)
        pause_s = min(2 * pause_s, 0.1)
    raise AssertionError(f"waited {seconds} s for {what}: {last}{state()}")


def _make_folder(path: str, mode: int) -> None:
    with contextlib.suppress(FileExistsError):
        os.mkdir(path)
        os.chmod(path, mode)


def _is_free(port: int) -> bool:
    with socket.socket() as probe:
        probe.setsockopt(socket.SOL_SOCKET, socket.SO_REUSEADDR, 1)
        try:
            probe.bind(("", port))
        except OSError:
            return False
    return port != BLOCKED_PORT


def _own_ports() -> Iterator[int]:
    _make_folder(PORT_LOCKS, 0o1777)
    for first in range(10_000, 32_000, 100):
        _make_folder(f"{PORT_LOCKS}/{first}", 0o755)
        lock = os.open(f"{PORT_LOCKS}/{first}", os.O_RDONLY)
        try:
            fcntl.flock(lock, fcntl.LOCK_EX | fcntl.LOCK_NB)
        except BlockingIOError:
            os.close(lock)
        else:
            yield from filter(_is_free, range(first, first + 100))
    raise RuntimeError("no block of ports is free")


_ports, _ports_lock = _own_ports(), threading.Lock()


def free_ports(count: int) -> list[int]:
    """Returns ports that no other test gets, below those that the kernel gives to connections.

    A process owns the 100 ports from N on while it holds a flock on the folder PORT_LOCKS/N, which it does until it
    exits. common.sh and the Rust tests take the same locks.
    """
    with _ports_lock:
        return [next(_ports) for _ in range(count)]


def ask(port: int, word: str) -> str:
    """Returns the answer to a four-letter word, or "" without one. A server that is starting may never answer."""
    try:
        with socket.create_connection(("127.0.0.1", port), 5) as link, link.makefile() as answer:
            link.sendall(word.encode())
            return answer.read()
    except OSError:
        return ""


def mode(port: int) -> str:
    """Returns the role of a server, such as "leader", or "" if it does not serve."""
    return ask(port, "srvr").partition("Mode: ")[2].partition("\n")[0]


def text(value: str | bytes | None) -> bytes:
    """Encodes a string, a buffer or a frame."""
    if value is None:
        return struct.pack(">i", -1)
    data = value.encode() if isinstance(value, str) else value
    return struct.pack(">i", len(data)) + data


def first_text(record: bytes) -> bytes:
    """Decodes the string or buffer at the start of a record."""
    return record[4 : 4 + max(0, struct.unpack_from(">i", record)[0])]


def acl_record(acl: Acl) -> bytes:
    entries = (struct.pack(">i", perms) + text(scheme) + text(name) for perms, scheme, name in acl)
    return struct.pack(">i", len(acl)) + b"".join(entries)


def create(path: str | bytes, data: str | bytes | None = b"", acl: Acl = OPEN, flags: int = 0) -> Request:
    return CREATE, text(path) + text(data) + acl_record(acl) + struct.pack(">i", flags)


def delete(path: str | bytes) -> Request:
    return DELETE, text(path) + ANY_VERSION


def set_data(path: str | bytes, data: str | bytes | None) -> Request:
    return SET_DATA, text(path) + text(data) + ANY_VERSION


def read(op: int, path: str | bytes, watch: bool = False) -> Request:
    return op, text(path) + bytes([watch])


def multi(requests: Iterable[Request]) -> Request:
    records = (struct.pack(">i?i", op, False, -1) + record for op, record in requests)
    return MULTI, b"".join(records) + struct.pack(">i?i", -1, True, -1)


class Client:
    """One connection with its own session. It sends no pings, and waits at most `seconds` for each answer."""

    def __init__(self, port: int, seconds: float = DEADLINE_S, session_ms: int = 30_000) -> None:
        self.socket = socket.create_connection(("127.0.0.1", port), seconds)
        self.socket.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
        self.input = self.socket.makefile("rb")
        self.socket.sendall(text(struct.pack(">iqiq", 0, 0, session_ms, 0) + text(bytes(16))))
        granted = self.frame()
        self.session_ms = int.from_bytes(granted[4:8], "big")
        self.id = hex(int.from_bytes(granted[8:16], "big"))

    def send(self, *requests: Request, xid: int = 1) -> None:
        """Sends the requests in one piece."""
        self.socket.sendall(b"".join(text(struct.pack(">ii", xid, op) + record) for op, record in requests))

    def frame(self) -> bytes:
        return self._receive(int.from_bytes(self._receive(4), "big"))

    def answer(self) -> tuple[int, bytes, int]:
        """Returns the code, record and zxid of the next answer that is not a watch event."""
        while True:
            frame = self.frame()
            xid, zxid, code = struct.unpack_from(">iqi", frame)
            if xid != -1:
                return code, frame[16:], zxid

    def call(self, op: int, record: bytes) -> tuple[int, bytes, int]:
        self.send((op, record))
        return self.answer()

    def close(self) -> None:
        self.input.close()
        self.socket.close()

    def _receive(self, count: int) -> bytes:
        data = self.input.read(count)
        if len(data) < count:
            raise ConnectionError("the server closed the connection")
        return data


def read_data(client: Client, path: str | bytes) -> bytes | None:
    """Returns the data of a znode, or None if the read fails."""
    code, record, _ = client.call(*read(GET_DATA, path))
    return None if code else first_text(record)
