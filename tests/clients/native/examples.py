#!/usr/bin/env python3
"""usage: examples.py [election|registry|fixture|cmake|zk-agent|zookeeper]..

Goal: the long-running C and C++ examples recover from failures, and the test fixture and the CMake project work.
Method: two instances of each example, one in each language, observe each other while the test causes the failures.
The script needs ZK_AGENT_BIN, ZKCTL_BIN and ZK_C_LIBRARIES, and runs all parts by default.
"""

import hashlib
import os
import shutil
import signal
import subprocess
import sys
import tarfile
import tempfile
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


class ServicePair:
    """The C++ service and the libuv service, which take part in the same election as an ordinary user."""

    def __init__(self, cleanup: ExitStack, ensemble: SecureEnsemble, programs: dict[str, Path]) -> None:
        self.ensemble = ensemble
        self.instances: dict[str, Program] = {}
        self.leader, self.follower = programs
        ensemble.issue("service", "old-ca")
        files = [ensemble.home / name for name in ("ca.crt", "service.crt", "service.key")]
        user = NOBODY if os.geteuid() == 0 else None
        if user:
            shutil.chown(ensemble.home / "service.key", user)
        for name, program in programs.items():
            self.instances[name] = Program(cleanup, [program, ensemble.addresses, name, *files], user)
            self.term = self.instances[self.leader].expect_number("leading in term")

    def zkctl(self, *arguments: str) -> str:
        return run(*self.ensemble.zkctl("service"), *arguments).strip()

    def check_settled(self) -> None:
        """Checks that the leader has written since the previous call, and that both instances see each other."""
        assert self.instances[self.leader].expect_number("leading in term") == self.term
        self.instances[self.leader].expect("write: committed")
        for instance in self.instances.values():
            instance.expect(f"leader: {self.leader}, peers: cpp libuv")
        self.zkctl("wait", f"{SERVICE_ROOT}/election", "--children", "2")
        assert self.zkctl("get", SERVICE_ROOT) == self.leader
        assert not self.instances[self.follower].matches("leading .*|write: committed")
        for instance in self.instances.values():
            instance.skip_output()

    def check_discovery(self) -> None:
        """Adds and removes a peer, because a service prints nothing if its server keeps the connection open."""
        for command, peers in ("create", "cpp libuv probe"), ("rm", "cpp libuv"):
            self.zkctl(command, f"{SERVICE_ROOT}/peers/probe")
            for instance in self.instances.values():
                instance.expect(f"leader: {self.leader}, peers: {peers}")
                instance.skip_output()

    def candidates(self) -> set[str]:
        return {f"election/{name}" for name in self.zkctl("ls", f"{SERVICE_ROOT}/election").split()}

    def expect_takeover(self) -> None:
        self.leader, self.follower = self.follower, self.leader
        self.instances[self.leader].expect(f"leader: {self.leader}, peers: {self.leader}")
        term = self.instances[self.leader].expect_number("leading in term")
        assert term > self.term
        self.term = term

    def expire_leader(self) -> None:
        paused = self.instances[self.leader]
        paused.process.send_signal(signal.SIGSTOP)
        self.expect_takeover()
        paused.skip_output()
        paused.process.send_signal(signal.SIGCONT)
        paused.expect("not leading")

    def stop_leader(self) -> None:
        """Checks that the instance removes its znodes, instead of leaving them until its session expires."""
        self.instances[self.leader].process.terminate()
        self.instances[self.leader].finish()
        assert exit_code(*self.ensemble.zkctl("service"), "stat", f"{SERVICE_ROOT}/peers/{self.leader}") == NO_NODE


def exit_code(*command: str) -> int:
    return subprocess.run(command, capture_output=True).returncode


def check_services(kind: str, cleanup: ExitStack, work: Path) -> None:
    programs = {
        "cpp": build_example(work, "cpp/service.cpp"),
        "libuv": build_example(work, "c/libuv_service.c", "-luv", "-Wno-unused-parameter"),
    }
    home = work / f"ensemble-{kind}"
    home.mkdir()
    ensemble = SecureEnsemble(cleanup, kind, home)
    services = ServicePair(cleanup, ensemble, programs)
    services.check_settled()

    print(f"{kind}: the root and the services' znodes are protected")
    assert exit_code(*ensemble.zkctl("service"), "create", "/other") == PERMISSION_DENIED
    ensemble.issue("stranger", "ca")
    candidates = services.candidates()
    for path in "peers", "peers/cpp", "peers/libuv", "election", *candidates:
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

    for _ in programs:
        print(f"{kind}: the session of {services.leader} expires")
        services.expire_leader()
        services.check_settled()

    print(f"{kind}: both services stop")
    services.stop_leader()
    services.expect_takeover()
    services.stop_leader()


def main() -> None:
    parts: dict[str, Callable[[ExitStack, Path], None]] = {
        "election": check_election,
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
