#!/usr/bin/env python3
"""usage: examples.py [election|waiter|registry|fixture|cmake|zk-agent|zookeeper]..

Goal: the long-running C, C++ and tokio examples recover from failures, and the test fixture and the CMake project work.
Method: one instance of each example runs in each language. They observe each other while the test causes failures.
The script needs cargo, ZK_AGENT_BIN, ZKCTL_BIN and ZK_C_LIBRARIES, and runs all parts by default.
"""

import hashlib
import os
import shutil
import signal
import subprocess
import sys
import tarfile
import tempfile
import time
from collections.abc import Callable
from contextlib import ExitStack
from functools import cache, partial
from pathlib import Path

sys.path.insert(0, str(Path(__file__).resolve().parents[2] / "lib"))
import zk
from launcher import Ensemble, zk_agent_command
from programs import LIBRARY, TOP, Program, build, run
from secure_ensemble import SERVICE_ROOT, SecureEnsemble

EXAMPLES = TOP / "docs/examples"
NOBODY = 65534
# These are exit codes of zkctl.
NO_NODE = 3
PERMISSION_DENIED = 6
UNREACHABLE = 7
TIMED_OUT = 8


@cache
def build_example(work: Path, source: str, *flags: str) -> Path:
    program = work / source.replace("/", "-").partition(".")[0]
    return build(EXAMPLES / source, program, work / "libzkclient.so.1", f"-Wl,-rpath,{work}", *flags)


class StandaloneServer:
    def __init__(self, cleanup: ExitStack) -> None:
        [admin_port] = zk.free_ports(1)
        admin = ["admin.enableServer=true", "admin.serverAddress=127.0.0.1", f"admin.serverPort={admin_port}"]
        server = Ensemble(cleanup, zk_agent_command(), size=1, settings=lambda _index: admin)
        server.wait_until_serving()
        self.address = f"127.0.0.1:{server.ports[0]}"
        self.zkctl = [os.environ["ZKCTL_BIN"], "--servers", self.address, "--admin", f"127.0.0.1:{admin_port}"]

    def expire_owner(self, path: str) -> None:
        fields = run(*self.zkctl, "stat", path).splitlines()
        (owner,) = (line.split()[-1] for line in fields if line.startswith("ephemeralOwner"))
        run(*self.zkctl, "sessions", "--end", hex(int(owner)))


def check_election(cleanup: ExitStack, work: Path) -> None:
    server = StandaloneServer(cleanup)
    leader = Program(cleanup, [build_example(work, "c/election.c"), server.address, "ann"])
    term = leader.expect_number("leading in term")
    follower = Program(cleanup, [build_example(work, "cpp/election.cpp"), server.address, "bob"])
    # The third handover shows that the second candidate has rejoined too.
    for _ in range(3):
        run(*server.zkctl, "wait", "/examples/election", "--children", "2")
        assert not follower.matches("leading .*")
        leader.skip_output()
        first = min(run(*server.zkctl, "ls", "/examples/election").split(), key=lambda name: name[-10:])
        server.expire_owner(f"/examples/election/{first}")
        leader.expect("not leading")
        next_term = follower.expect_number("leading in term")
        assert next_term > term
        term = next_term
        leader, follower = follower, leader
    leader.finish()
    follower.finish()


def check_waiter(cleanup: ExitStack, work: Path) -> None:
    """The server reports the deletion of a waiter's znode before the end of its session."""
    server = StandaloneServer(cleanup)
    leader = Program(cleanup, [build_example(work, "c/election.c"), server.address, "ann"])
    leader.expect_number("leading in term")
    for command in "lock", "elect":
        waiter = Program(cleanup, [*server.zkctl, command, "/examples/election", "--", "true"])
        run(*server.zkctl, "wait", "/examples/election", "--children", "2")
        last = max(run(*server.zkctl, "ls", "/examples/election").split(), key=lambda name: name[-10:])
        server.expire_owner(f"/examples/election/{last}")
        assert waiter.process.wait(zk.DEADLINE_S) == UNREACHABLE
    leader.finish()


def check_registry(cleanup: ExitStack, work: Path) -> None:
    server = StandaloneServer(cleanup)
    first = Program(cleanup, [build_example(work, "c/registry.c"), server.address, "web1:80"])
    second = Program(cleanup, [build_example(work, "cpp/registry.cpp"), server.address, "web2:80"])
    first.expect("/examples/registry/web2:80 is up")
    second.expect("/examples/registry/web1:80 is up")
    for name, instance, peer in ("web1:80", first, second), ("web2:80", second, first):
        path = f"/examples/registry/{name}"
        instance.skip_output()
        peer.skip_output()
        server.expire_owner(path)
        instance.expect("registered")
        peer.expect(f"{path} is down")
        for observer in instance, peer:
            observer.expect(f"{path} is up")
    second.skip_output()
    first.finish()
    second.expect("/examples/registry/web1:80 is down")
    second.finish()


def check_fixture(_cleanup: ExitStack, work: Path) -> None:
    (work / "zk-agent").symlink_to(Path(os.environ["ZK_AGENT_BIN"]).resolve())
    (work / "zkctl").symlink_to(Path(os.environ["ZKCTL_BIN"]).resolve())
    output = run("env", f"PATH={work}:{os.environ['PATH']}", build_example(work, "cpp/test_server.cpp"))
    assert output.endswith("done\n"), output


def check_cmake(cleanup: ExitStack, work: Path) -> None:
    """Uses an archive that has the layout of a release tarball, but contains only the library."""
    tarball = work / "zk-agent.tar.gz"
    with tarfile.open(tarball, "w:gz", compresslevel=0) as archive:
        archive.add(LIBRARY, "zk-agent-VERSION-ARCH-linux")
    checksum = hashlib.sha256(tarball.read_bytes()).hexdigest()
    options = [f"-DZKCLIENT_TARBALL={tarball}", f"-DZKCLIENT_SHA256={checksum}"]
    run("cmake", "-S", EXAMPLES / "cmake", "-B", work / "build", *options)
    run("cmake", "--build", work / "build")
    server = StandaloneServer(cleanup)
    run(work / "build/lock", server.address)
    assert run(*server.zkctl, "get", "/examples/report").strip() == "3"


def build_cpp_service(work: Path, ensemble: SecureEnsemble) -> Path:
    """Replaces the example's settings with this ensemble's, as a reader would."""
    source = (EXAMPLES / "cpp/service.cpp").read_text()
    for example, actual in {
        '"zk1:2281,zk2:2281,zk3:2281/orders";': f'"{ensemble.addresses}{SERVICE_ROOT}"; options.session_timeout = 15s;',
        "/etc/zk-tls/ca.pem": f"{ensemble.home}/ca.crt",
        "/etc/zk-tls/orders.pem": f"{ensemble.home}/service.pem",
        "CN=orders": "CN=service",
    }.items():
        assert example in source, example
        source = source.replace(example, actual)
    copy = ensemble.home / "service.cpp"
    copy.write_text(source)
    return build(copy, ensemble.home / "cpp-service", work / "libzkclient.so.1", f"-Wl,-rpath,{work}", "-pthread")


@cache
def build_tokio_service(work: Path) -> Path:
    """Builds a copy with the repository's lock file, so that the library gets its tested dependencies."""
    crate = work / "tokio"
    shutil.copytree(EXAMPLES / "tokio/src", crate / "src")
    manifest = (EXAMPLES / "tokio/Cargo.toml").read_text()
    (crate / "Cargo.toml").write_text(manifest.replace("../../..", str(TOP)))
    shutil.copyfile(TOP / "Cargo.lock", crate / "Cargo.lock")
    target = Path(os.environ.get("CARGO_TARGET_DIR", TOP / "target"), "tokio-example")
    options = ["--target-dir", str(target), "--config", "profile.dev.debug=false"]
    subprocess.run(["cargo", "build", "--quiet", "--manifest-path", crate / "Cargo.toml", *options], check=True)
    return Path(shutil.copy(target / "debug/service", work / "tokio-service"))


class ServiceGroup:
    """The services, which take part in the same election as an ordinary user."""

    def __init__(self, cleanup: ExitStack, ensemble: SecureEnsemble, work: Path) -> None:
        self.ensemble = ensemble
        ensemble.issue("service", "old-ca")
        ca, certificate, key, both = (
            ensemble.home / name for name in ("ca.crt", "service.crt", "service.key", "service.pem")
        )
        libuv = build_example(work, "c/libuv_service.c", "-luv", "-Wno-unused-parameter")
        commands: dict[str, list[str | Path]] = {
            "cpp": [build_cpp_service(work, ensemble), "cpp"],
            "tokio": [build_tokio_service(work), "tokio", ensemble.addresses + SERVICE_ROOT, ca, both],
            "libuv": [libuv, ensemble.addresses, "libuv", ca, certificate, key],
        }
        user = NOBODY if os.geteuid() == 0 else None
        if user:
            shutil.chown(key, user)
        # The names are in the order of the election's queue.
        self.queue = list(commands)
        self.instances: dict[str, Program] = {}
        for name, command in commands.items():
            self.instances[name] = Program(cleanup, command, user)
            self.term = self.instances[self.leader].expect_number("leading in term")
            self.zkctl("wait", f"{SERVICE_ROOT}/election", "--children", str(len(self.instances)))

    @property
    def leader(self) -> str:
        return self.queue[0]

    def zkctl(self, *arguments: str) -> str:
        return run(*self.ensemble.zkctl("service"), *arguments).strip()

    def view(self, peers: list[str]) -> str:
        return f"leader: {self.leader}, peers: {' '.join(sorted(peers))}"

    def check_settled(self) -> None:
        """Checks that the leader has written since the previous call, and that all instances see each other."""
        assert self.instances[self.leader].expect_number("leading in term") == self.term
        self.instances[self.leader].expect("write: committed")
        self.zkctl("wait", f"{SERVICE_ROOT}/election", "--children", str(len(self.queue)))
        assert self.zkctl("get", SERVICE_ROOT) == self.leader
        for follower in self.queue[1:]:
            assert not self.instances[follower].matches("leading .*|write: committed")
        self.check_discovery()

    def check_discovery(self) -> None:
        """Adds and removes a peer, because a service prints its view only when it notices a change."""
        for command, peers in ("create", [*self.queue, "probe"]), ("rm", self.queue):
            self.zkctl(command, f"{SERVICE_ROOT}/peers/probe")
            for instance in self.instances.values():
                instance.expect(self.view(peers))
                instance.skip_output()

    def candidates(self) -> set[str]:
        return {f"election/{name}" for name in self.zkctl("ls", f"{SERVICE_ROOT}/election").split()}

    def expect_takeover(self) -> None:
        self.queue.pop(0)
        self.instances[self.leader].expect(self.view(self.queue))
        term = self.instances[self.leader].expect_number("leading in term")
        assert term > self.term
        self.term = term

    def expire_leader(self) -> None:
        name = self.leader
        paused = self.instances[name]
        paused.process.send_signal(signal.SIGSTOP)
        self.expect_takeover()
        paused.skip_output()
        paused.process.send_signal(signal.SIGCONT)
        paused.expect("not leading")
        self.queue.append(name)

    def stop_leader(self) -> None:
        """Checks that the instance finishes its work before its successor starts, and that it removes its znodes."""
        name = self.leader
        stopping = self.instances[name]
        stopping.skip_output()
        stopping.process.terminate()
        if len(self.queue) > 1:
            successor = self.instances[self.queue[1]]
            deadline = time.monotonic() + zk.DEADLINE_S
            # A job lasts one second, so this must look much more often than that.
            while not successor.matches("leading .*"):
                assert time.monotonic() < deadline, f"no instance has taken over from {name}"
                time.sleep(0.005)
            assert stopping.matches("not leading"), f"the work of {name} overlaps with its successor's"
            self.expect_takeover()
        stopping.finish()
        assert exit_code(*self.ensemble.zkctl("service"), "stat", f"{SERVICE_ROOT}/peers/{name}") == NO_NODE


def exit_code(*command: str) -> int:
    return subprocess.run(command, capture_output=True).returncode


def check_services(kind: str, cleanup: ExitStack, work: Path) -> None:
    home = work / f"ensemble-{kind}"
    home.mkdir()
    ensemble = SecureEnsemble(cleanup, kind, home)
    services = ServiceGroup(cleanup, ensemble, work)
    services.check_settled()

    print(f"{kind}: the root and the services' znodes are protected")
    assert exit_code(*ensemble.zkctl("service"), "create", "/other") == PERMISSION_DENIED
    ensemble.issue("stranger", "ca")
    candidates = services.candidates()
    for path in "peers", "peers/cpp", "peers/tokio", "peers/libuv", "election", *candidates:
        assert exit_code(*ensemble.zkctl("stranger"), "get", f"{SERVICE_ROOT}/{path}") == PERMISSION_DENIED, path

    print(f"{kind}: the certificate is renewed, and the servers stop accepting the old one")
    shutil.copy(home / "service.pem", home / "retired.pem")
    run(*ensemble.zkctl("retired"), "get", SERVICE_ROOT)
    ensemble.issue("service", "new-ca")
    ensemble.trust("ca", "new-ca")
    ensemble.restart_all()
    services.check_settled()
    code = exit_code(*ensemble.zkctl("retired"), "get", SERVICE_ROOT, "--timeout", "5")
    assert code in (UNREACHABLE, TIMED_OUT), code

    print(f"{kind}: the ensemble's leader fails")
    ensemble.kill_leader()
    services.check_discovery()
    assert services.candidates() == candidates, "a service has lost its place"

    for _ in services.instances:
        print(f"{kind}: the session of {services.leader} expires")
        services.expire_leader()
        services.check_settled()

    print(f"{kind}: the services stop, and their work does not overlap")
    for _ in services.instances:
        services.stop_leader()


def main() -> None:
    parts: dict[str, Callable[[ExitStack, Path], None]] = {
        "election": check_election,
        "waiter": check_waiter,
        "registry": check_registry,
        "fixture": check_fixture,
        "cmake": check_cmake,
        "zk-agent": partial(check_services, "zk-agent"),
        "zookeeper": partial(check_services, "zookeeper"),
    }
    if not set(sys.argv[1:]) <= set(parts):
        sys.exit(__doc__)
    with tempfile.TemporaryDirectory() as work:
        # The services' user may be unable to read the checkout, so the library is copied.
        os.umask(0o022)
        os.chmod(work, 0o755)
        shutil.copyfile(LIBRARY / "lib/libzkclient.so.1", Path(work, "libzkclient.so.1"))
        for name in sys.argv[1:] or parts:
            with ExitStack() as cleanup:
                parts[name](cleanup, Path(work))
            print(f"examples: ok: {name}", flush=True)


if __name__ == "__main__":
    main()
