"""Compiles and runs programs that use the library in $ZK_C_LIBRARIES/capi."""

import os
import re
import subprocess
import tempfile
from collections.abc import Sequence
from contextlib import ExitStack
from pathlib import Path

import zk

TOP = Path(__file__).resolve().parents[3]
LIBRARY = Path(os.environ["ZK_C_LIBRARIES"], "capi").resolve()


def run(*command: str | Path) -> str:
    """Returns the output of a command, which must succeed."""
    result = subprocess.run(command, capture_output=True, text=True, timeout=5 * zk.DEADLINE_S)
    assert result.returncode == 0, f"{command} exited with {result.returncode}:\n{result.stdout}{result.stderr}"
    return result.stdout


def build(source: Path, program: Path, *flags: str | Path) -> Path:
    """Compiles a C or C++ program. The flags must name the library."""
    compiler = ["c++", "-std=c++17"] if source.suffix == ".cpp" else ["cc"]
    run(*compiler, "-pedantic", "-Wall", "-Wextra", "-Werror", f"-I{LIBRARY}/include", source, *flags, "-o", program)
    return program


class Program:
    """A process that is killed when `cleanup` ends. Its output is printed if the test fails."""

    def __init__(self, cleanup: ExitStack, command: Sequence[str | Path], user: int | None = None) -> None:
        self.log = Path(cleanup.enter_context(tempfile.TemporaryDirectory()), "log")
        self.skipped_lines = 0
        with self.log.open("w") as log:
            self.process = subprocess.Popen(
                ["setpriv", "--pdeathsig", "KILL", *command],
                stdin=subprocess.PIPE,
                stdout=log,
                stderr=log,
                user=user,
                group=user,
                extra_groups=None if user is None else [],
            )
        cleanup.push(self._clean_up)

    def _clean_up(self, error_type: object, _error: object, _traceback: object) -> None:
        if error_type:
            print(f"--- {self.process.args!r}, exit code {self.process.poll()}", *self.lines()[-30:], sep="\n")
        self.kill()

    def lines(self) -> list[str]:
        """Returns the complete lines of the output."""
        return self.log.read_text().split("\n")[:-1]

    def skip_output(self) -> None:
        """Makes `matches` and `expect` ignore the output so far."""
        self.skipped_lines = len(self.lines())

    def matches(self, pattern: str) -> list[str]:
        return [line for line in self.lines()[self.skipped_lines :] if re.fullmatch(pattern, line)]

    def expect(self, pattern: str) -> str:
        """Waits for a matching line, and returns the latest one."""
        return zk.wait(f"{pattern!r} from {self.process.args!r}", lambda: self.matches(pattern))[-1]

    def expect_number(self, prefix: str) -> int:
        return int(self.expect(rf"{prefix} \d+").removeprefix(prefix))

    def finish(self) -> None:
        """Presses Enter, and waits for a successful exit."""
        self.process.communicate(b"\n", zk.DEADLINE_S)
        assert self.process.returncode == 0 and self.matches("done")

    def kill(self) -> None:
        self.process.kill()
        self.process.wait()
