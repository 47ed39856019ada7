"""Creates the tree, and runs the sessions that use it throughout the benchmark."""

import contextlib
import random
import socket
import struct
import threading
import time
from collections.abc import Callable, Sequence

from members import CheckFailure

import zk

# Each multi creates one group of znodes. Every tenth group shares the same parent.
GROUP_ZNODES = 1000
WIDE_EVERY = 10
MULTIS_IN_FLIGHT = 8
SESSION_MS = 10_000
# ZooKeeper's clients leave a server that has been silent for two thirds of the session timeout.
SILENCE_S_MAX = SESSION_MS / 1000 * 2 / 3
PERIOD_S = 0.1
EPHEMERAL = 1
CLOSE_SESSION = -11
MULTI_HEADER = struct.Struct(">i?i")
# The version and the ephemeral owner in a stat.
STAT = struct.Struct(">32xi8xq")


def receive(client: zk.Client) -> tuple[bytes, int]:
    """Returns the record and zxid of the next reply, which must report success."""
    code, record, zxid = client.answer()
    if code != 0:
        raise CheckFailure(f"a request failed with code {code}")
    return record, zxid


def call(client: zk.Client, request: zk.Request) -> bytes:
    client.send(request)
    return receive(client)[0]


def first_result(multi_reply: bytes) -> bytes:
    """Returns the reply to a multi from its first result on. The multi must have succeeded."""
    if MULTI_HEADER.unpack_from(multi_reply)[0] == -1:
        raise CheckFailure("a multi failed")
    return multi_reply[MULTI_HEADER.size :]


def group_prefix(group: int) -> bytes:
    """Returns the common beginning of a group's paths. All prefixes have the same length."""
    return (b"/wide/%06d-" if group % WIDE_EVERY == 0 else b"/tree/%06d/") % group


class Tree:
    """The znodes that the sessions use. A group is counted once its creation has been acknowledged."""

    def __init__(self, value_bytes: int) -> None:
        self.value = b"v" * value_bytes
        self.groups = 0
        self.znodes = 0

    def grow(self, port: int, groups: int, check: Callable[[], None]) -> None:
        """Adds groups until there are `groups` of them, and calls `check` after each one."""
        # Replacing the prefix in an encoded multi is far cheaper than encoding each create.
        placeholder = group_prefix(0)
        _, template = zk.multi(zk.create(placeholder + b"%03d" % index, self.value) for index in range(GROUP_ZNODES))
        with contextlib.closing(zk.Client(port)) as client:
            parents = [b"/wide", b"/tree"] if self.groups == 0 else []
            sent = self.groups
            while self.groups < groups:
                while sent < min(groups, self.groups + MULTIS_IN_FLIGHT):
                    prefix = group_prefix(sent)
                    if prefix.endswith(b"/"):
                        parents.append(prefix[:-1])
                    head = zk.multi(map(zk.create, parents))[1][: -MULTI_HEADER.size]
                    client.send((zk.MULTI, head + template.replace(placeholder, prefix)))
                    self.znodes += len(parents) + GROUP_ZNODES
                    parents.clear()
                    sent += 1
                first_result(receive(client)[0])
                self.groups += 1
                check()
            call(client, (CLOSE_SESSION, b""))

    def random_path(self, rng: random.Random) -> bytes:
        return group_prefix(rng.randrange(self.groups)) + b"%03d" % rng.randrange(GROUP_ZNODES)


class Connection(zk.Client):
    """A connection that leaves the handshake to its user, so that a session can be resumed."""

    def __init__(self, port: int, timeout_s: float) -> None:
        self.socket = socket.create_connection(("127.0.0.1", port), timeout_s)
        self.socket.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
        self.input = self.socket.makefile("rb")


class LiveSession(threading.Thread):
    """A session that owns an ephemeral znode, writes and reads random znodes, and moves when its server fails.

    Each write also updates the ephemeral znode. If an acknowledged write is lost, that znode's version repeats.
    """

    def __init__(self, number: int, ports: Sequence[int], tree: Tree, writes_per_s: float) -> None:
        super().__init__(daemon=True)
        self.path = f"/session-{number}"
        self.failure: Exception | None = None
        self.stopping = threading.Event()
        self.acknowledged_version = 0
        self.longest_wait_s = 0.0
        # The time at which the most recently answered batch was first attempted.
        self.answered_since_s = 0.0
        self._ports = ports
        self._server = number
        self._tree = tree
        self._batch_writes = max(1, round(writes_per_s * PERIOD_S))
        self._rng = random.Random(zk.SEED + number)
        self._id = 0
        self._password = bytes(16)
        self._zxid = 0
        self._connection: Connection | None = None
        call(self._connect(), zk.create(self.path, flags=EPHEMERAL))

    def run(self) -> None:
        pause_s = self._rng.uniform(0, PERIOD_S)
        try:
            while not self.stopping.wait(pause_s):
                began_s = time.monotonic()
                self._retry_batch()
                waited_s = time.monotonic() - began_s
                self.longest_wait_s = max(self.longest_wait_s, waited_s)
                self.answered_since_s = began_s
                pause_s = max(0, PERIOD_S - waited_s)
        except Exception as error:
            self.failure = error
        finally:
            self._disconnect()

    def check_visible(self, client: zk.Client, acknowledged: int) -> None:
        """Checks that the server of `client` has the ephemeral znode, with at least the version `acknowledged`."""
        version, owner = STAT.unpack_from(call(client, zk.read(zk.EXISTS, self.path)))
        if owner != self._id:
            raise CheckFailure(f"{self.path} belongs to session {owner:#x} instead of {self._id:#x}")
        if version < acknowledged:
            raise CheckFailure(f"{self.path} has version {version}, but {acknowledged} was acknowledged")

    def _retry_batch(self) -> None:
        while not self.stopping.is_set():
            try:
                self._run_batch(self._connection or self._connect())
                return
            except OSError:
                self._disconnect()
                self.stopping.wait(PERIOD_S)

    def _run_batch(self, connection: Connection) -> None:
        paths = [self._tree.random_path(self._rng) for _ in range(self._batch_writes)]
        count = zk.set_data(self.path, b"")
        writes = [zk.multi([count, zk.set_data(path, self._tree.value)]) for path in paths]
        connection.send(*writes, *(zk.read(zk.GET_DATA, path) for path in paths))
        for _ in writes:
            record, self._zxid = receive(connection)
            version, _ = STAT.unpack_from(first_result(record))
            if version <= self.acknowledged_version:
                raise CheckFailure(f"a write was lost: version {version} follows {self.acknowledged_version}")
            self.acknowledged_version = version
        for path in paths:
            if zk.first_text(receive(connection)[0]) != self._tree.value:
                raise CheckFailure(f"{path.decode()} has the wrong value")

    def _connect(self) -> Connection:
        self._server = (self._server + 1) % len(self._ports)
        connection = self._connection = Connection(self._ports[self._server], SESSION_MS / 1000 / len(self._ports))
        request = struct.pack(">iqiq", 0, self._zxid, SESSION_MS, self._id) + zk.text(self._password)
        connection.socket.sendall(zk.text(request))
        response = connection.frame()
        _, timeout_ms, session = struct.unpack_from(">iiq", response)
        if timeout_ms <= 0:
            raise CheckFailure(f"session {self._id:#x} has expired")
        self._id = session
        self._password = zk.first_text(response[16:])
        connection.socket.settimeout(SILENCE_S_MAX)
        return connection

    def _disconnect(self) -> None:
        if self._connection is not None:
            self._connection.close()
            self._connection = None
