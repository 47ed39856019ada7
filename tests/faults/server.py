"""One server of ours that runs with failing calls of the system or without, and a client for it."""
import os
import subprocess
import sys
import time

HERE = os.path.dirname(os.path.abspath(__file__))
sys.path.insert(0, os.path.join(HERE, "../lib"))
import zk

FOREVER = 1 << 30
# 78 is for what the settings say wrongly: no failing call may end in it.
EXIT_CODES = {0, 1, 3, 14, 74}


class Fault(Exception):
    """What is wrong with the product."""


def create(path: bytes, data: bytes = b"x" * 500) -> tuple[int, bytes]:
    return zk.create(path, data)


class Server:
    """A process with its folder, which holds its settings, its log and its data."""

    def __init__(self, binary: str, library: str, home: str, port: int) -> None:
        self.binary, self.library, self.home, self.port = binary, library, home, port
        self.config = os.path.join(home, "zoo.cfg")
        self.mark = os.path.join(home, "failed")
        self.armed = os.path.join(home, "armed")
        self.process = None

    def start(self, point: tuple[str, int, int, int] | None = None) -> None:
        """The calls of the point, if there is one, fail while the file `armed` is there."""
        environment = dict(os.environ) | {"LD_PRELOAD": self.library}
        if point:
            call, code, first, times = point
            environment |= {"FAIL_MARK": self.mark, "FAIL_WHILE": self.armed}
            environment["FAIL"] = f"{call}:{code}:{first}:{times}"
        self.asked = False
        with open(os.path.join(self.home, "log"), "ab") as log:
            self.begins = log.tell()
            self.process = subprocess.Popen(
                [self.binary, "--config", self.config], stdout=log, stderr=log, env=environment
            )

    def arm(self):
        open(self.armed, "w").close()

    def disarm(self):
        if os.path.exists(self.armed):
            os.unlink(self.armed)

    def runs(self):
        return self.process is not None and self.process.poll() is None

    def client(self, seconds: float) -> zk.Client | None:
        """A new session; None when the server ends or does not serve in time."""
        end = time.monotonic() + seconds
        while time.monotonic() < end and self.runs():
            try:
                session = zk.Client(self.port, max(0.1, min(3, end - time.monotonic())))
                session.socket.settimeout(3)
                return session
            except OSError:
                time.sleep(0.01)
        return None

    def terminate(self):
        """Asks it to stop, once: the second time it would end at once."""
        if self.runs() and not self.asked:
            self.process.terminate()
        self.asked = True

    def stop(self) -> int:
        """Its exit code after SIGTERM."""
        self.terminate()
        try:
            return self.process.wait(zk.DEADLINE_S)
        except subprocess.TimeoutExpired:
            self.kill()
            raise Fault(f"it does not stop:\n{self.last_lines()}") from None

    def kill(self):
        if self.process is not None:
            self.process.kill()
            self.process.wait()

    def output(self):
        """What it has logged since its last start."""
        with open(os.path.join(self.home, "log"), "rb") as log:
            log.seek(self.begins)
            return log.read().decode(errors="replace")

    def last_lines(self, count: int = 12) -> str:
        return "\n".join(self.output().splitlines()[-count:])

    def judge(self, code, call):
        """A process that has ended had a documented exit code, and a reason in its log."""
        if code not in EXIT_CODES:
            raise Fault(f"it ended with {code}:\n{self.last_lines()}")
        # Where nothing can be written no reason can be either.
        if code != 0 and call != "write" and "zk-agent: " not in self.last_lines():
            raise Fault(f"it ended with {code} and no reason:\n{self.last_lines()}")
