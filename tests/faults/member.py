"""The round of a member of an ensemble of three: its calls fail, those of the two others do not.

The others run on from round to round. A round begins and ends with a member that serves.
"""
import errno
import glob
import os
import shutil
import struct
import tempfile
import time
from pathlib import Path

from server import FOREVER, Fault, Server, create
from zk import DEADLINE_S, GET_CHILDREN, GET_DATA, NODE_EXISTS, RECONFIG, SYNC
from zk import first_text, free_ports, mode, read_data, set_data, text

# Each is what the member is doing while its calls fail.
SITUATIONS = ["start", "database", "repair", "writes", "snapshot", "reconfig", "removed", "leads", "stop"]
FROM_THE_START = {"start", "database", "repair"}
WRITES = 10
# More txns than a leader keeps in memory: an empty disk gets the whole database.
TXNS_BEFORE = 600
LARGE, LARGE_BYTES = 8, 500_000
# A server that serves waits for room, whatever it has to write.
FULL = {errno.ENOSPC, errno.EDQUOT}
# An ensemble that grows old costs time: each round leaves znodes.
ROUNDS_MAX = 100
# What must happen happens within this time, in s, on a busy machine too.
LIMIT = DEADLINE_S
# How long calls fail when nothing comes of it, in s.
FAILING = 0.6


def files_in(folder):
    return {path.name: path.read_bytes() for kind in ("log-*", "snapshot-*") for path in Path(folder).glob(kind)}


class Ensemble:
    """Three members, of which the third is the one that fails. Also the rounds with it."""

    def __init__(self, binary, library):
        self.binary, self.library = binary, library
        self.members, self.home, self.rounds = [], None, 0

    def open(self):
        self.home = tempfile.mkdtemp(prefix="zk-faults-")
        ports = free_ports(12)
        self.lines = [
            # Not written as an address, so that it is looked up.
            f"server.{sid}=127.1:{ports[sid + 3]}:{ports[sid + 7]}:participant;127.0.0.1:{ports[sid - 1]}"
            for sid in (1, 2, 3, 4)
        ]
        for sid in (1, 2, 3):
            home = os.path.join(self.home, str(sid))
            os.makedirs(os.path.join(home, "data"))
            member = Server(self.binary, self.library, home, ports[sid - 1])
            with open(os.path.join(home, "data", "myid"), "w") as file:
                file.write(f"{sid}\n")
            self.write_settings(member)
            member.start()
            self.members.append(member)
        self.others, self.failing = self.members[:2], self.members[2]
        self.writer, self.rounds = None, 0
        self.make(b"/many")
        self.make(b"/large")
        self.large = 0
        requests = [create(b"/many/%d" % number, b"") for number in range(TXNS_BEFORE)]
        self.writer.socket.settimeout(LIMIT)
        self.writer.send(*requests)
        for _ in requests:
            self.writer.frame()
        self.config = read_data(self.writer, b"/zookeeper/config")
        self.writer = None
        self.wait_for_member()

    def write_settings(self, member):
        """With the list of the first three, as an operator writes them."""
        with open(member.config, "w") as file:
            file.write(
                f"dataDir={member.home}/data\ntickTime=500\ninitLimit=10\nsyncLimit=8\nsnapCount=100\n"
                "snapshotSizeFactor=-1\nreconfigEnabled=true\nskipACL=yes\n"
                "4lw.commands.whitelist=*\n" + "\n".join(self.lines[:3]) + "\n"
            )

    def close(self):
        for member in self.members:
            member.kill()
        if self.home:
            shutil.rmtree(self.home, ignore_errors=True)
        self.members, self.home = [], None

    def ask(self, op, record, good=(0,)):
        """Asks one of the others until the answer is one of the good ones."""
        end, said = time.monotonic() + LIMIT, None
        while time.monotonic() < end:
            for member in self.others:
                self.writer = self.writer or member.client(0.2)
            if self.writer is None:
                continue
            try:
                said, reply, _ = self.writer.call(op, record)
                if said in good:
                    return reply
                time.sleep(0.02)
            except OSError:
                self.writer = None
        logs = "\n".join(member.last_lines() for member in self.members)
        raise Fault(f"the others do not go on, the last answer was {said}:\n{logs}")

    def make(self, path):
        self.ask(*create(path, b"x" * 100), good=(0, NODE_EXISTS))

    def reconfigure(self, joining, leaving):
        """Changes the members. The text of the answer is in force from then on."""
        record = text(joining) + text(leaving) + text(None) + struct.pack(">q", -1)
        self.config = first_text(self.ask(RECONFIG, record))

    def wait_for_member(self):
        """The member serves everything that was acknowledged, from its own tree."""
        end, why = time.monotonic() + LIMIT, "it does not serve"
        while time.monotonic() < end and self.failing.runs():
            client = self.failing.client(end - time.monotonic())
            if client is None:
                break
            try:
                client.call(SYNC, text(b"/"))
                why = self.compare(client)
                if why is None:
                    return
                raise Fault(f"{why}:\n{self.failing.last_lines()}")
            except OSError:
                time.sleep(0.02)
        raise Fault(f"{why}:\n{self.failing.last_lines()}")

    def compare(self, client):
        if self.rounds:
            code, record, _ = client.call(GET_CHILDREN, text(self.root) + b"\0")
            lost = [name for name in self.acknowledged if code or text(name) not in record]
            if lost:
                return f"lost: {lost}"
        large = read_data(client, b"/large") or b"0"
        if int(large.split()[0] if self.large else 0) < self.large:
            return f"lost: data {self.large} of /large, there is {large[:20]}"
        code, record, _ = client.call(GET_DATA, text(b"/zookeeper/config") + b"\0")
        if code or not record.startswith(text(self.config)):
            return f"the configuration {self.config} is not in force, but {record}"
        return None

    def round(self, situation, point):
        """Whether a call has failed. Raises Fault for what is wrong with what came of it."""
        if self.rounds == ROUNDS_MAX:
            self.close()
        try:
            if not self.members:
                self.open()
            self.rounds += 1
            self.root, self.acknowledged = b"/r%d" % self.rounds, []
            self.make(self.root)
            return self.judge(situation, point)
        except Fault:
            # The next round begins with members that are well.
            self.close()
            raise

    def judge(self, situation, point):
        member = self.failing
        member.kill()
        if os.path.exists(member.mark):
            os.unlink(member.mark)
        damaged = self.damage() if situation == "repair" else None
        if situation == "database":
            shutil.rmtree(os.path.join(member.home, "data", "zk-agent"))
        if situation in FROM_THE_START:
            member.arm()
        member.start(point)
        self.served = situation not in FROM_THE_START
        if self.served:
            self.wait_for_member()
            if situation == "leads":
                self.let_it_lead()
            member.arm()
        self.act(situation, point)
        if not member.runs() and not member.asked and point[1] in FULL and self.served:
            raise Fault(f"it ended because of a full disk:\n{member.last_lines()}")
        if situation != "stop":
            member.disarm()
            # What failed once or for a while and did not end it is overcome.
            if member.runs():
                try:
                    self.wait_for_member()
                except Fault:
                    if member.runs():
                        raise
        code = member.stop()
        member.disarm()
        member.judge(code, point[0])
        failed = os.path.exists(member.mark)
        if situation == "removed" and code != 0:
            # It may have heard that it is no member, and not that it is one again.
            self.write_settings(member)
        member.start()
        self.write(2)
        self.wait_for_member()
        if damaged and not any(damaged.items() <= files_in(aside).items() for aside in self.ours("damaged-*")):
            raise Fault(f"no folder has all the damaged files: {list(damaged)}")
        return failed

    def ours(self, pattern):
        return glob.glob(os.path.join(self.failing.home, "data", "zk-agent", pattern))

    def damage(self):
        """Damages the log of a member that has never repaired itself. Returns its segments and snapshots."""
        (folder,) = self.ours("")
        shutil.rmtree(folder)
        self.failing.start()
        self.wait_for_member()
        self.failing.stop()
        with open(min(self.ours("log-*")), "r+b") as segment:
            segment.write(b"damage")
        return files_in(folder)

    def act(self, situation, point):
        """Does what the situation is about, while the calls of the member fail."""
        if situation in FROM_THE_START:
            self.write(2)
            self.served = self.failing.client(FAILING) is not None
        elif situation == "reconfig":
            self.reconfigure(self.lines[3].replace("participant", "observer").encode(), None)
            self.write(2)
            self.reconfigure(None, b"4")
        elif situation == "removed":
            self.reconfigure(None, b"3")
            self.write(2)
            self.reconfigure(self.lines[2].encode(), None)
        elif situation == "snapshot":
            self.write(110)
        elif situation in ("writes", "leads"):
            self.write_large()
        self.write(WRITES)
        if situation == "stop":
            self.failing.terminate()
        elif point[3] == FOREVER and self.failing.runs():
            time.sleep(FAILING / 2)

    def write(self, count):
        """Writes through one of the others and, as long as it serves, through the member."""
        client = self.failing.client(0.05)
        for _ in range(count):
            name = b"%d" % len(self.acknowledged)
            if client and len(self.acknowledged) % 2:
                client.socket.settimeout(1)
                try:
                    code, _, _ = client.call(*create(self.root + b"/" + name, b"x" * 100))
                    if code == 0:
                        self.acknowledged.append(name)
                        continue
                except OSError:
                    client = None
            self.make(self.root + b"/" + name)
            self.acknowledged.append(name)

    def write_large(self):
        """More than the present segment of the log has room for, and the one that is made ahead."""
        for _ in range(LARGE):
            data = b"%d " % (self.large + 1) + b"x" * LARGE_BYTES
            self.ask(*set_data(b"/large", data))
            self.large += 1

    def let_it_lead(self):
        """The leader dies: of two with the same txns the one with the higher id is elected."""
        end = time.monotonic() + LIMIT
        while mode(self.failing.port) != "leader" and time.monotonic() < end:
            for member in self.others:
                if mode(member.port) == "leader":
                    member.kill()
                    self.wait_for_member()
                    member.start()
            time.sleep(0.01)
        if time.monotonic() >= end:
            raise Fault("it does not lead")
