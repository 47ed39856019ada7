"""main.py DIRECTORY ADDRESS.. - five client libraries write over TLS at each address, and know no other.

DIRECTORY has the files of `zkctl ensemble`, with an application for each name in LIBRARIES, the password bob.pw and
the unpacked libzkclient packages. Run this with the Python of kazoo-venv, in a network namespace of its own.

For each line of its input, it waits until every writer has written again. It then prints `quiet`, or what the writers
have noticed since the previous line, as in `go:disconnected,failed`.

Except for ClickHouse, a writer changes an ephemeral znode that only its identity may use, so it cannot continue
without its session or its login. It prints these lines:

    wrote COUNT    a write was acknowledged, and the server has applied COUNT of them
    failed ERROR   a write may or may not have been applied
    disconnected   the library has reported the loss of its connection
    deposed        Curator has lost its latch
"""

import os
import subprocess
import sys
import threading
from collections import deque
from contextlib import ExitStack
from pathlib import Path

HERE = Path(__file__).resolve().parent
sys.path.insert(0, str(HERE.parents[1] / "lib"))
import jvm  # noqa: E402
import zk  # noqa: E402
from namespace import DIES_WITH_PARENT  # noqa: E402

LIBRARIES = ("curator", "clickhouse", "kazoo", "go", "libzkclient")
# ZooKeeper's client does not offer ChaCha20 by default.
JAVA_SUITES = "TLS_AES_256_GCM_SHA384,TLS_CHACHA20_POLY1305_SHA256,TLS_ECDHE_ECDSA_WITH_AES_256_GCM_SHA384"
# The time for all writers to start on a busy machine.
PATIENCE_S = 240


class Writer:
    """A process that writes to one server."""

    def __init__(self, stack: ExitStack, library: str, command: list[str]) -> None:
        self.library = library
        self.process = stack.enter_context(
            subprocess.Popen([*DIES_WITH_PARENT, *command], stdout=subprocess.PIPE, stderr=subprocess.STDOUT, text=True)
        )
        stack.callback(self.process.kill)
        self.count = 0
        self.noticed: deque[str] = deque()
        self.other_lines: deque[str] = deque(maxlen=20)
        threading.Thread(target=self.read, daemon=True).start()

    def read(self) -> None:
        uncertain_writes = 0
        for line in self.process.stdout or []:
            event, _, detail = line.strip().partition(" ")
            if event == "wrote":
                if int(detail) <= self.count:
                    self.noticed.append("lost-write")
                elif int(detail) > self.count + 1 + uncertain_writes:
                    self.noticed.append("repeated-write")
                self.count, uncertain_writes = int(detail), 0
                continue
            self.other_lines.append(line)
            uncertain_writes += event == "failed"
            if event in ("failed", "disconnected", "deposed"):
                self.noticed.append(event)

    def wait_for_count(self, count: int) -> None:
        def has_written() -> bool:
            assert self.process.poll() is None, f"{self.process.args!r} has exited:\n{''.join(self.other_lines)}"
            return self.count >= count

        zk.wait(f"writes of {self.process.args!r}", has_written, lambda: "".join(self.other_lines), seconds=PATIENCE_S)

    def take_noticed(self) -> set[str]:
        return {self.noticed.popleft() for _ in range(len(self.noticed))}


def build_writers() -> dict[str, list[str]]:
    """Returns the command of each library's writer."""
    go_settings = {"GO111MODULE": "off", "GOPATH": "/usr/share/gocode", "GOFLAGS": ""}
    subprocess.run(["go", "build", "-o", "go-writer", HERE / "writer.go"], env=os.environ | go_settings, check=True)
    library = next(Path.cwd().glob("usr/lib/*/libzkclient.so"))
    compiler = ["c++", "-std=c++17", "-Iusr/include", f"-Wl,-rpath,{library.parent}"]
    subprocess.run([*compiler, str(HERE / "writer.cpp"), str(library), "-o", "cpp-writer"], check=True)
    java = jvm.compiled([HERE / "Writer.java"], "zookeeper", Path.cwd())
    # The certificates name addresses. An empty hosts file keeps Java from looking up their host names.
    java += ["-Djdk.net.hosts.file=/dev/null", "-XX:+UseSerialGC", "-Dlog4j2.level=OFF"]
    java.append(f"-Dzookeeper.ssl.ciphersuites={JAVA_SUITES}")
    return {
        "curator": [*java, "@apps/curator/java.options", "Writer"],
        "clickhouse": [sys.executable, "-B", str(HERE / "clickhouse_writer.py")],
        "kazoo": [sys.executable, str(HERE / "kazoo_writer.py")],
        "go": ["./go-writer"],
        "libzkclient": ["./cpp-writer"],
    }


def start_writers(stack: ExitStack, addresses: list[str]) -> list[Writer]:
    commands = build_writers()
    writers = []
    for number, address in enumerate(addresses, 1):
        for library in LIBRARIES:
            server = address if library == "go" else f"{address}/{library}"
            name = str(number) if library == "clickhouse" else f"/writer-{number}"
            writers.append(Writer(stack, library, [*commands[library], server, name]))
    return writers


def report(writers: list[Writer]) -> str:
    # The first of these writes may have begun before the caller's last action ended.
    for writer, count in [(writer, writer.count + 2) for writer in writers]:
        writer.wait_for_count(count)
    noticed: dict[str, set[str]] = {library: set() for library in LIBRARIES}
    for writer in writers:
        noticed[writer.library] |= writer.take_noticed()
    return " ".join(f"{name}:{','.join(sorted(events))}" for name, events in noticed.items() if events) or "quiet"


def main() -> None:
    os.chdir(sys.argv[1])
    with ExitStack() as stack:
        writers = start_writers(stack, sys.argv[2:])
        for _ in sys.stdin:
            print(report(writers), flush=True)


if __name__ == "__main__":
    main()
