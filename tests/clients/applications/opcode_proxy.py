"""A pass-through proxy that records which operations a client sends, including the parts of its multis."""

import contextlib
import socket
import struct
import threading
from collections import Counter
from collections.abc import Callable, Iterator

import zk

CHECK, GET_CHILDREN2, MULTI_READ = 13, 12, 22
# These opcodes are defined by ClickHouse Keeper.
FILTERED_LIST, CHECK_NOT_EXISTS, CREATE_IF_NOT_EXISTS, CHECK_STAT, LIST_WITH_STAT_AND_DATA = 500, 501, 502, 504, 506
# A request's opcode, followed by the opcode of a part if the request is a multi or multiRead.
Operation = tuple[int, ...]

# The protocol version of `use_xid_64`.
WIDE_XID_VERSION = 11
PART_HEADER = struct.Struct(">i?i")
# The size of the fields that follow a part's path, data and ACL.
FIXED_BYTES = {
    zk.CREATE: 4,
    zk.DELETE: 4,
    zk.EXISTS: 1,
    zk.GET_DATA: 1,
    zk.SET_DATA: 4,
    zk.GET_CHILDREN: 1,
    GET_CHILDREN2: 1,
    CHECK: 4,
    FILTERED_LIST: 2,
    CHECK_NOT_EXISTS: 4,
    CREATE_IF_NOT_EXISTS: 4,
    CHECK_STAT: 72,
    LIST_WITH_STAT_AND_DATA: 4,
}


class OpcodeProxy:
    """Forwards connections from `port` to one server. Its threads end with the process."""

    def __init__(self, server_port: int) -> None:
        [self.port] = zk.free_ports(1)
        self.server_port = server_port
        self.lock = threading.Lock()
        self.counts: Counter[Operation] = Counter()
        self.multi_read_bytes_max = 0
        self.reply_bytes_max = 0
        self.protocol_versions: set[int] = set()
        self.listener = socket.create_server(("127.0.0.1", self.port))
        threading.Thread(target=self.accept, daemon=True).start()

    def take_counts(self) -> Counter[Operation]:
        with self.lock:
            counts, self.counts = self.counts, Counter()
        return counts

    def accept(self) -> None:
        while True:
            client, _ = self.listener.accept()
            try:
                server = socket.create_connection(("127.0.0.1", self.server_port))
            except ConnectionError:
                client.close()
                continue
            threading.Thread(target=self.serve, args=(client, server), daemon=True).start()

    def serve(self, client: socket.socket, server: socket.socket) -> None:
        version = read_int(client.recv(8, socket.MSG_PEEK | socket.MSG_WAITALL), 4)
        self.protocol_versions.add(version)
        threading.Thread(target=forward, args=(server, client, self.on_reply), daemon=True).start()
        if version == WIDE_XID_VERSION:
            # The handshake's length does not count its compression flag.
            forward(client, server, lambda frame: self.on_request(frame[4:]), uncounted_bytes=1)
        else:
            forward(client, server, self.on_request)

    def on_request(self, frame: bytes) -> None:
        opcode = read_int(frame, 4)
        with self.lock:
            self.counts[(opcode,)] += 1
            if opcode in (zk.MULTI, MULTI_READ):
                self.counts.update((opcode, part) for part in part_opcodes(frame[8:]))
            if opcode == MULTI_READ:
                self.multi_read_bytes_max = max(self.multi_read_bytes_max, len(frame))

    def on_reply(self, frame: bytes) -> None:
        with self.lock:
            self.reply_bytes_max = max(self.reply_bytes_max, len(frame))


def forward(
    source: socket.socket, target: socket.socket, on_frame: Callable[[bytes], None], uncounted_bytes: int = 0
) -> None:
    """Copies frames until either side closes, and passes every frame after the handshake to `on_frame`."""
    target.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
    is_handshake = True
    with contextlib.suppress(OSError), source.makefile("rb") as stream:
        while length := stream.read(4):
            frame = stream.read(int.from_bytes(length))
            if is_handshake:
                frame += stream.read(uncounted_bytes)
            else:
                on_frame(frame)
            is_handshake = False
            target.sendall(length + frame)
    with contextlib.suppress(OSError):
        target.shutdown(socket.SHUT_RDWR)


def part_opcodes(record: bytes) -> Iterator[int]:
    offset = 0
    while True:
        opcode, is_done, _ = PART_HEADER.unpack_from(record, offset)
        if is_done:
            return
        yield opcode
        is_create = opcode in (zk.CREATE, CREATE_IF_NOT_EXISTS)
        offset = skip_buffer(record, offset + PART_HEADER.size)
        if is_create or opcode == zk.SET_DATA:
            offset = skip_buffer(record, offset)
        if is_create:
            offset = skip_acl(record, offset)
        offset += FIXED_BYTES[opcode]


def skip_acl(record: bytes, offset: int) -> int:
    end = offset + 4
    for _ in range(read_int(record, offset)):
        end = skip_buffer(record, skip_buffer(record, end + 4))
    return end


def skip_buffer(record: bytes, offset: int) -> int:
    return offset + 4 + max(0, read_int(record, offset))


def read_int(record: bytes, offset: int) -> int:
    return int.from_bytes(record[offset : offset + 4], signed=True)
