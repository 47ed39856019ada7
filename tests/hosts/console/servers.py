"""Three real servers on loopback, a small client, and a steady load."""
import base64
import hashlib
import http.client
import json
import math
import os
import random
import signal
import socket
import struct
import subprocess
import threading
import time

# What must happen happens within this time, in s, on a busy machine too.
DEADLINE_S = 90
CREATE, GET_DATA, SET_DATA, SET_ACL, GET_CHILDREN, SYNC, MULTI = 1, 4, 5, 7, 8, 9, 14
NO_NODE = -101
OPEN = [(31, "world", "anyone")]
SUPER = ("super", "three in the morning")
TAKEN_PORTS = set()


def wait(what, condition, state=lambda: "", ignore=()):
    """The first true value of the condition."""
    end, last = time.monotonic() + DEADLINE_S, ""
    while time.monotonic() < end:
        try:
            if value := condition():
                return value
        except ignore as error:
            last = error
        time.sleep(0.1)
    raise AssertionError(f"waited {DEADLINE_S} s for {what}: {last}{state()}")


def free_ports(count):
    """Ports below those that the kernel gives to connections, so that none is taken meanwhile."""
    found = []
    while len(found) < count:
        port = random.SystemRandom().randrange(10100, 32000)
        with socket.socket() as probe:
            try:
                probe.bind(("127.0.0.1", port))
            except OSError:
                continue
        if port not in TAKEN_PORTS:
            TAKEN_PORTS.add(port)
            found.append(port)
    return found


def digest(user, password):
    return f"{user}:" + base64.b64encode(hashlib.sha1(f"{user}:{password}".encode()).digest()).decode()


def text(value):
    if value is None:
        return struct.pack(">i", -1)
    value = value.encode() if isinstance(value, str) else value
    return struct.pack(">i", len(value)) + value


def acl_record(acl):
    entries = b"".join(struct.pack(">i", perms) + text(scheme) + text(name) for perms, scheme, name in acl)
    return struct.pack(">i", len(acl)) + entries


def create_record(path, data=b"", acl=OPEN, flags=0):
    return text(path) + text(data) + acl_record(acl) + struct.pack(">i", flags)


class Client:
    """One session. It sends no pings: its timeout is longer than the test."""

    def __init__(self, member):
        self.socket = socket.create_connection(("127.0.0.1", member.client_port), DEADLINE_S)
        self.socket.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
        self.input = self.socket.makefile("rb")
        self.socket.sendall(text(struct.pack(">iqiq", 0, 0, 1_800_000, 0) + text(b"\0" * 16)))
        self.id = hex(struct.unpack(">Q", self.frame()[8:16])[0])

    def frame(self):
        head = self.input.read(4)
        if len(head) < 4:
            raise ConnectionError("the server closed the connection")
        return self.input.read(struct.unpack(">i", head)[0])

    def send(self, *requests):
        self.socket.sendall(b"".join(text(struct.pack(">ii", 1, op) + record) for op, record in requests))

    def answer(self):
        """The code and the record of the next answer that is not the event of a watch."""
        while True:
            frame = self.frame()
            xid, _, code = struct.unpack(">iqi", frame[:16])
            if xid != -1:
                return code, frame[16:]

    def call(self, op, record):
        self.send((op, record))
        code, answer = self.answer()
        assert code == 0, f"request {op} failed with {code}: {record[:80]}"
        return answer

    def create(self, path, data=b"", acl=OPEN, flags=0):
        self.call(CREATE, create_record(path, data, acl, flags))

    def create_many(self, paths):
        for start in range(0, len(paths), 2000):
            head = struct.pack(">i?i", CREATE, False, -1)
            records = b"".join(head + create_record(path) for path in paths[start : start + 2000])
            self.call(MULTI, records + struct.pack(">i?i", -1, True, -1))

    def set(self, path, data):
        self.call(SET_DATA, text(path) + text(data) + struct.pack(">i", -1))

    def set_acl(self, path, acl):
        self.call(SET_ACL, text(path) + acl_record(acl) + struct.pack(">i", -1))

    def get(self, path):
        """The newest data of the ensemble, or None when there is no such znode."""
        self.call(SYNC, text(path))
        self.send((GET_DATA, text(path) + b"\0"))
        code, record = self.answer()
        assert code in (0, NO_NODE), code
        return None if code else record[4 : 4 + max(0, struct.unpack(">i", record[:4])[0])]

    def close(self):
        self.input.close()
        self.socket.close()


class Member:
    def __init__(self, sid, home, scheme="http"):
        self.sid, self.home, self.process = sid, os.path.join(home, str(sid)), None
        self.client_port, self.admin_port, quorum_port, election_port = free_ports(4)
        self.line = f"server.{sid}=127.0.0.1:{quorum_port}:{election_port};127.0.0.1:{self.client_port}"
        self.url = f"{scheme}://127.0.0.1:{self.admin_port}/console/"

    def configure(self, lines):
        os.makedirs(f"{self.home}/data", exist_ok=True)
        with open(f"{self.home}/data/myid", "w") as file:
            file.write(f"{self.sid}\n")
        # The long syncLimit keeps a frozen member in the ensemble, also on a busy machine.
        own = [
            f"dataDir={self.home}/data", "tickTime=1000", "initLimit=60", "syncLimit=60", "maxSessionTimeout=1800000",
            "maxClientCnxns=0", f"admin.serverPort={self.admin_port}", "agent.slowRequestMs=50",
            f"DigestAuthenticationProvider.superDigest={digest(*SUPER)}",
        ]
        with open(f"{self.home}/zoo.cfg", "w") as file:
            file.write("\n".join(own + lines) + "\n")

    def configure_alone(self, *lines):
        self.configure([f"clientPort={self.client_port}", "clientPortAddress=127.0.0.1", *lines])

    def start_alone(self):
        """Starts a standalone server, and returns a session on it."""
        self.start()
        return wait("the server", lambda: Client(self), self.log, ignore=OSError)

    def start(self):
        environment = {name: value for name, value in os.environ.items() if name != "RUST_LOG"}
        with open(f"{self.home}/log", "ab") as log:
            self.process = subprocess.Popen(
                [os.environ["ZK_AGENT_BIN"], "--config", f"{self.home}/zoo.cfg"],
                stdout=log, stderr=log, env=environment,
            )

    def kill(self):
        if self.process:
            self.process.kill()
            self.process.wait()
        self.process = None

    def freeze(self):
        self.process.send_signal(signal.SIGSTOP)

    def thaw(self):
        self.process.send_signal(signal.SIGCONT)

    def api(self, name):
        """The answer of /api/NAME; empty when there is none."""
        connection = http.client.HTTPConnection("127.0.0.1", self.admin_port, timeout=10)
        try:
            connection.request("GET", f"/api/{name}")
            response = connection.getresponse()
            return json.load(response) if response.status == 200 else {}
        except (OSError, http.client.HTTPException):
            return {}
        finally:
            connection.close()

    def log(self):
        with open(f"{self.home}/log", errors="replace") as file:
            return "".join(file.readlines()[-15:])


class Ensemble:
    """Only the console of the first member may write. A check may start one of three standalone servers: `alone`
    needs a login, `secure` has TLS, and `certified` also needs the browser's certificate."""

    def __init__(self, home, stores):
        self.members = [Member(sid, home) for sid in (1, 2, 3)]
        self.lines = [member.line for member in self.members]
        for member in self.members:
            member.configure(self.lines + ["admin.console.writes=true"] * (member.sid == 1))
        self.alone, self.secure, self.certified = Member(4, home), Member(5, home, "https"), Member(6, home, "https")
        self.alone.configure_alone("admin.authRequired=true")
        https = [*stores, "admin.forceHttps=true", "admin.console.enabled=true", "admin.console.writes=true"]
        self.secure.configure_alone(*https)
        # ACLs may name a certificate only on a server that has TLS for clients.
        https += [f"secureClientPort={free_ports(1)[0]}", "secureClientPortAddress=127.0.0.1"]
        self.certified.configure_alone(*https, "admin.needClientAuth=true", "admin.authRequired=true")
        self.all = [*self.members, self.alone, self.secure, self.certified]

    def whole(self):
        """Starts or thaws each member, and returns the leader and the two followers once they serve."""
        for member in self.members:
            if member.process:
                member.thaw()
            else:
                member.start()

        def roles():
            modes = {member: member.api("status").get("mode", "") for member in self.members}
            if sorted(modes.values()) == ["follower", "follower", "leader"]:
                return sorted(self.members, key=lambda member: modes[member] != "leader")
            return None

        return wait("a leader with two followers", roles, lambda: "\n".join(each.log() for each in self.members))

    def close(self):
        for member in self.all:
            member.kill()


class Load:
    """While the `with` block runs, some clients read and write a few hundred times a second."""

    def __init__(self, member, reads, writes):
        self.clients = [Client(member) for _ in range(4)]
        self.reads, self.writes, self.stop = reads, writes, threading.Event()
        self.thread = threading.Thread(target=self.run, daemon=True)

    def __enter__(self):
        self.thread.start()
        return self

    def __exit__(self, *_):
        self.stop.set()
        self.thread.join(DEADLINE_S)
        for client in self.clients:
            client.close()

    def run(self):
        choose, turn = random.Random(1), 0
        weights = [1 / (rank + 1) for rank in range(len(self.reads))]
        while not self.stop.wait(0.02):
            turn += 1
            client = choose.choices(self.clients, [6, 3, 2, 1])[0]
            paths = choose.choices(self.reads, weights, k=round(12 + 4 * math.sin(turn / 150)))
            requests = [(GET_DATA, text(path) + b"\0") for path in paths]
            for path in choose.choices(self.writes, k=choose.randint(1, 5)):
                requests.append((SET_DATA, text(path) + text(b"%d" % turn) + struct.pack(">i", -1)))
            client.send(*requests)
            for _ in requests:
                client.answer()
