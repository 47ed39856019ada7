#!/usr/bin/env python3
"""Compares the rates of reads, writes and creates at a depth of ten, with and without agent.privateSubtrees.

    private_subtrees.py ZKCTL [ROUNDS [SECONDS]]

$ZK_AGENT_BIN runs standalone, without TLS or disk syncs, which would hide the cost of the check. Only the top-level
znode has a private ACL, so every check walks all ten levels. Each figure is the median of the alternating rounds.
The load generator may be the bottleneck, so the requests per second of the server's CPU time are the stricter figure.
"""

import json
import os
import statistics
import subprocess
import sys
from contextlib import ExitStack
from pathlib import Path

sys.path.insert(0, os.path.join(os.path.dirname(os.path.abspath(__file__)), "..", "lib"))
from launcher import Ensemble, zk_agent_command

# The benchmark adds a directory of its own, and its znodes are children of that directory.
PARENT = "/application/level2/level3/level4/level5/level6/level7/level8"
WORKLOADS = ("read", "write", "create")


def cpu_seconds(pid: int) -> float:
    fields = Path(f"/proc/{pid}/stat").read_text().rpartition(")")[2].split()
    return (int(fields[11]) + int(fields[12])) / os.sysconf("SC_CLK_TCK")


def measure(zkctl: str, workload: str, is_private: bool, seconds: str) -> tuple[float, float]:
    """Returns the requests per second of elapsed time, and per second of the server's CPU time."""
    with ExitStack() as cleanup:
        settings = ["forceSync=no", f"agent.privateSubtrees={str(is_private).lower()}"]
        servers = Ensemble(cleanup, zk_agent_command(), 1, lambda _index: settings)
        servers.wait_until_serving()
        port = servers.ports[0]

        def run(*words: str) -> bytes:
            login = ["-s", f"127.0.0.1:{port}", "--auth", "digest:application:secret"]
            return subprocess.check_output([zkctl, *login, "-o", "json", *words])

        run("create", "/application", "--acl", "auth::cdrwa")
        run("create", "-p", PARENT)
        before = cpu_seconds(servers.servers[port].pid)
        report = json.loads(run("bench", workload, "--below", PARENT, "-d", "100", "--warmup", "0", "-t", seconds))
        used = cpu_seconds(servers.servers[port].pid) - before
        result = report["results"][0]
        return result["per_second"], result["answers"] / used


def main() -> None:
    if not 2 <= len(sys.argv) <= 4:
        sys.exit(__doc__)
    zkctl, rounds, seconds = [*sys.argv[1:], *["5", "5"][len(sys.argv) - 2 :]]
    print(f"{'workload':8} {'figure':15} {'without':>10} {'with':>10} {'ratio':>6}")
    for workload in WORKLOADS:
        pairs = [[measure(zkctl, workload, is_on, seconds) for is_on in (False, True)] for _ in range(int(rounds))]
        for index, figure in enumerate(("per second", "per CPU second")):
            without, with_setting = (statistics.median(pair[side][index] for pair in pairs) for side in (0, 1))
            print(f"{workload:8} {figure:15} {without:10.0f} {with_setting:10.0f} {with_setting / without:6.2f}")


if __name__ == "__main__":
    main()
