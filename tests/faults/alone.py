"""The round of a server that is alone: it starts, takes writes and snapshots, and stops."""
import os
import shutil
import tempfile

from server import Fault, Server, create
from zk import DEADLINE_S, GET_CHILDREN, free_ports, text

WRITES = 24


class Alone:
    """Rounds of servers that are alone; each has a folder of its own."""

    def __init__(self, binary, library):
        self.binary, self.library = binary, library
        (self.port,) = free_ports(1)

    def round(self, _situation, point):
        """Whether a call has failed. Raises Fault for what is wrong with what came of it."""
        home = tempfile.mkdtemp(prefix="zk-faults-")
        port = self.port
        server = Server(self.binary, self.library, home, port)
        try:
            with open(server.config, "w") as file:
                file.write(
                    f"dataDir={home}/data\nclientPort={port}\nclientPortAddress=127.0.0.1\n"
                    "snapCount=8\n4lw.commands.whitelist=*\n"
                )
            self.judge(server, point)
            return os.path.exists(server.mark)
        finally:
            server.kill()
            shutil.rmtree(home, ignore_errors=True)

    def judge(self, server, point):
        server.arm()
        server.start(point)
        acknowledged = write(server)
        server.judge(server.stop(), point[0])
        server.start()
        client = server.client(DEADLINE_S)
        if client is None:
            raise Fault(f"the next start does not serve:\n{server.last_lines()}")
        client.socket.settimeout(DEADLINE_S)
        _, record, _ = client.call(GET_CHILDREN, text(b"/") + b"\0")
        lost = [path for path in acknowledged if text(path[1:]) not in record]
        if lost:
            raise Fault(f"lost: {lost}:\n{server.last_lines()}")


def write(server):
    """The paths of all writes that were acknowledged."""
    client, acknowledged = None, []
    for number in range(WRITES):
        client = client or server.client(3)
        if client is None:
            break
        path = b"/n%d" % number
        try:
            code, _, _ = client.call(*create(path))
        except OSError:
            client = None
            continue
        if code == 0:
            acknowledged.append(path)
    return acknowledged
