"""The servers of one seed, each in a cgroup of its own."""

import re
import signal
from collections.abc import Iterator
from contextlib import ExitStack, contextmanager
from pathlib import Path

import cgroup
import zk
from launcher import Ensemble, zk_agent_command


class LimitedEnsemble(Ensemble):
    """The data is on the disk of the temporary directory, because files on tmpfs would count against the limit."""

    def __init__(self, cleanup: ExitStack, size: int, limit_bytes: int, settings: list[str], library: Path) -> None:
        self.limit_bytes = limit_bytes
        self.library = library
        self.cgroups = [cleanup.enter_context(cgroup.limited(limit_bytes)) for _ in range(size)]
        self.stopped: set[int] = set()
        self.peak_bytes = 0
        super().__init__(cleanup, [], size, lambda _index: settings)

    def start(self, port: int) -> None:
        processes = self.cgroups[self.ports.index(port)] / "cgroup.procs"
        variables = [f"LD_PRELOAD={self.library}", f"SLOW_SNAPSHOTS={self.home}/slow-snapshots"]
        self.command = ["sh", "-c", 'echo $$ > "$0" && exec env "$@"', str(processes), *variables, *zk_agent_command()]
        self.stopped.discard(port)
        super().start(port)

    def stop(self, port: int, how: signal.Signals) -> None:
        self.check()
        self.stopped.add(port)
        self.servers[port].send_signal(how)
        code = self.servers[port].wait(zk.DEADLINE_S)
        assert code in (0, -how), f"the server on port {port} exited with code {code} after {how.name}"

    @contextmanager
    def suspended(self, port: int) -> Iterator[None]:
        self.stopped.add(port)
        self.servers[port].send_signal(signal.SIGSTOP)
        yield
        self.servers[port].send_signal(signal.SIGCONT)
        self.stopped.discard(port)

    def set_slow_snapshots(self, is_slow: bool) -> None:
        flag = self.home / "slow-snapshots"
        if is_slow:
            flag.touch()
        else:
            flag.unlink(missing_ok=True)

    def check(self) -> None:
        """Asserts that no server has been killed or has exited, and samples the memory that cannot be reclaimed."""
        for port, group in zip(self.ports, self.cgroups, strict=True):
            assert cgroup.kill_count(group) == 0, f"the kernel killed the server on port {port}"
            if port not in self.stopped:
                server = self.servers[port]
                assert server.poll() is None, f"the server on port {port} exited with code {server.returncode}"
                found = re.search(r"RssAnon:\s+(\d+)", Path(f"/proc/{server.pid}/status").read_text())
                self.peak_bytes = max(self.peak_bytes, int(found[1]) << 10 if found else 0)

    def serves(self, port: int) -> bool:
        self.check()
        return bool(zk.mode(port))

    def wait_until_serving(self) -> None:
        zk.wait("all servers", lambda: all(map(self.serves, self.ports)), self.modes)

    def last_lines(self) -> list[str]:
        logs = {port: (self.home / f"{port}.log").read_text(errors="replace") for port in self.ports}
        return [f"  {port}: {line}" for port, log in logs.items() for line in log.splitlines()[-12:]]
