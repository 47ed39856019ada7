#!/usr/bin/env python3
"""sizing.py DIRECTORY - measures the examples in docs/getting-started/plan-a-deployment.md.

DIRECTORY contains optimized builds of zk-agent and zkctl. For each example, `zkctl bench` fills three new servers and
then sends requests at a fixed rate. Each figure is that of the server with the highest value.
"""

import os
import re
import resource
import subprocess
import sys
import tempfile
import time
from contextlib import ExitStack
from pathlib import Path

sys.path.insert(0, str(Path(__file__).resolve().parents[1] / "lib"))
import zk  # noqa: E402

# The znodes, sessions and requests per second of each example.
EXAMPLES = [(10_000, 50, 100), (200_000, 500, 2_000), (2_000_000, 2_000, 10_000)]
ZNODE_BYTES = 200
SETTLE_S = 5
MEASURE_S = 30


def spawn(stack: ExitStack, *command: str) -> subprocess.Popen[bytes]:
    process = stack.enter_context(subprocess.Popen(command, stdout=subprocess.DEVNULL, stderr=subprocess.DEVNULL))
    stack.callback(process.kill)
    return process


def number_after(label: str, text: str) -> int:
    return int(re.findall(rf"{label}:\s*(\d+)", text)[0])


def cpu_seconds(pid: int) -> float:
    user, system = Path(f"/proc/{pid}/stat").read_text().split()[13:15]
    return (int(user) + int(system)) / os.sysconf("SC_CLK_TCK")


def disk_mib(directory: Path) -> int:
    return int(subprocess.check_output(["du", "-sm", directory]).split()[0])


def measure(stack: ExitStack, programs: str, znodes: int, sessions: int, rate: int) -> str:
    homes = [Path(stack.enter_context(tempfile.TemporaryDirectory())) for _ in range(3)]
    ports = zk.free_ports(9)
    members = [f"server.{n + 1}=127.0.0.1:{ports[3 + n]}:{ports[6 + n]};127.0.0.1:{ports[n]}" for n in range(3)]
    pids = []
    for server_id, home in enumerate(homes, 1):
        (home / "myid").write_text(str(server_id))
        settings = [f"dataDir={home}", "tickTime=2000", "initLimit=10", "syncLimit=5", "maxClientCnxns=0", *members]
        (home / "zoo.cfg").write_text("\n".join(settings))
        pids.append(spawn(stack, f"{programs}/zk-agent", "--config", f"{home}/zoo.cfg").pid)
    zk.wait("a quorum", lambda: all(map(zk.mode, ports[:3])))

    def statistic(label: str) -> list[int]:
        return [number_after(label, zk.ask(port, "srvr")) for port in ports[:3]]

    servers = ",".join(f"127.0.0.1:{port}" for port in ports[:3])
    load = f"--znodes {znodes} --bytes {ZNODE_BYTES} --connections {sessions} --rate {rate} --reads 90 --seconds 120"
    bench = spawn(stack, f"{programs}/zkctl", "-s", servers, "--timeout", "60", "bench", "mixed", *load.split())
    zk.wait("the znodes", lambda: min(statistic("Node count")) >= znodes, seconds=300)
    time.sleep(SETTLE_S)

    received, before = sum(statistic("Received")), {pid: cpu_seconds(pid) for pid in pids}
    time.sleep(MEASURE_S)
    cpu = max(cpu_seconds(pid) - before[pid] for pid in pids) / MEASURE_S
    achieved = (sum(statistic("Received")) - received) / MEASURE_S
    assert bench.poll() is None and achieved > 0.95 * rate, f"the servers received {achieved:.0f} requests per second"
    memory = max(number_after("VmHWM", Path(f"/proc/{pid}/status").read_text()) for pid in pids) // 1024
    disk = max(map(disk_mib, homes))
    backup = [f"{programs}/zk-agent", "backup", "--config", f"{homes[0]}/zoo.cfg", "--to", f"{homes[0]}/backup"]
    subprocess.run(backup, check=True, stdout=subprocess.DEVNULL)
    return f"{memory:,} MiB | {cpu:.1%} | {disk:,} MiB | {disk_mib(homes[0] / 'backup'):,} MiB"


def main() -> None:
    if len(sys.argv) != 2:
        sys.exit(__doc__)
    _, open_files_max = resource.getrlimit(resource.RLIMIT_NOFILE)
    resource.setrlimit(resource.RLIMIT_NOFILE, (open_files_max, open_files_max))
    print("| Znodes | Sessions | Requests per second | Peak memory | CPU | Data directory | Backup |")
    print("|--:" * 7 + "|")
    for znodes, sessions, rate in EXAMPLES:
        with ExitStack() as stack:
            result = measure(stack, sys.argv[1], znodes, sessions, rate)
        print(f"| {znodes:,} | {sessions:,} | {rate:,} | {result} |", flush=True)


main()
