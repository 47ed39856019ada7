#!/usr/bin/env python3
"""usage: glibc.py RELEASE_DIRECTORY MACHINE..

Goal: the released programs and C libraries work on the glibc of RHEL 8 and RHEL 9.
Method: the dynamic loader of each glibc runs the files of the tarball. zkctl resolves a host name and uses the server.
The manual's C examples and a test of each drop-in library are compiled against that glibc, and use the same server.
"""

import sys
import tempfile
from pathlib import Path

sys.path.insert(0, str(Path(__file__).resolve().parents[2] / "lib"))
import zk
from installation import GLIBC_PREFIXES, TOOLCHAIN, TOP, Installation, run


def check_programs(installation: Installation, port: int, server_pid: int) -> None:
    maps = Path(f"/proc/{server_pid}/maps").read_text()
    assert f"{installation.sysroot}/lib64/libc" in maps, f"the server uses another C library:\n{maps}"
    installation.zkctl(port, "create", "/greeting", "hello")
    assert installation.zkctl(port, "get", "/greeting").strip() == "hello"


def check_libraries(installation: Installation, port: int) -> None:
    prefix = installation.prefix

    def compile_and_run(source: Path, *flags: str) -> str:
        compiler = TOOLCHAIN / f"bin/{installation.machine}-conda-linux-gnu-gcc"
        run(compiler, f"--sysroot={installation.sysroot}", source, *flags, "-o", prefix / "bin/client")
        return run(*installation.command("client"), f"127.0.0.1:{port}")

    pkg_config = ["pkg-config", f"{prefix}/lib/pkgconfig/zkclient.pc", "--cflags", "--libs"]
    shared = run(*pkg_config).split()
    static = run(*pkg_config, "--static").replace("-lzkclient", "-l:libzkclient.a").split()
    for name in ("config", "election", "lock", "queue", "registry"):
        assert "done" in compile_and_run(TOP / f"docs/examples/c/{name}.c", *shared).splitlines(), name
    assert "done" in compile_and_run(TOP / "docs/examples/c/lock.c", *static).splitlines()

    tests = TOP / "tests/clients/c/dropin"
    drop_in = [f"-I{TOP}/include/zookeeper", f"-L{prefix}/lib/zkclient-compat", "-pthread"]
    compile_and_run(tests / "misuse.c", *drop_in, "-DTHREADED", "-l:libzookeeper_mt.so.2")
    transcript = compile_and_run(tests / "st.c", *drop_in, "-l:libzookeeper_st.so.2")
    assert 'data inner: 0 "22"' in transcript, transcript


def check(release: Path, machine: str, glibc: str) -> None:
    (port,) = zk.free_ports(1)
    with tempfile.TemporaryDirectory() as work:
        installation = Installation(release, machine, glibc, Path(work))
        with installation.server(Path(work, "data"), port) as server:
            zk.wait("the server", lambda: zk.mode(port))
            check_programs(installation, port, server.pid)
            check_libraries(installation, port)
            server.terminate()
            assert server.wait(zk.DEADLINE_S) == 0
    print(f"ok: programs and libraries for {machine} on glibc {glibc}")


def main() -> None:
    if len(sys.argv) < 3:
        sys.exit(__doc__)
    for machine in sys.argv[2:]:
        for glibc in GLIBC_PREFIXES:
            check(Path(sys.argv[1]), machine, glibc)


if __name__ == "__main__":
    main()
