#!/usr/bin/env python3
"""Measures ClickHouse on ZooKeeper and on the server in ZK_AGENT_BIN. Needs root. README.md describes the method."""

import argparse
import os
import statistics
import sys
import tempfile
import time
from collections.abc import Callable
from contextlib import ExitStack
from pathlib import Path

sys.path.insert(0, str(Path(__file__).resolve().parents[2] / "lib"))
import workloads  # noqa: E402
from clickhouse_server import start_replicas  # noqa: E402
from launcher import Ensemble, zk_agent_command, zookeeper_command  # noqa: E402
from namespace import isolate_network  # noqa: E402
from workloads import Figures  # noqa: E402

ZOOKEEPER, FEATURES_OFF, FEATURES_ON = SYSTEMS = ("ZooKeeper", "zk-agent, off", "zk-agent, on")
# The heap limit is the default of zkServer.sh.
ZOOKEEPER_COMMAND = zookeeper_command("-Xmx1000m")
WARM_UP_SCANS = 3
# chdb lowers the sizes of these pools. With its single fetch thread, replication falls far behind the inserts.
THREAD_POOLS = """
    <background_pool_size>16</background_pool_size>
    <background_fetches_pool_size>16</background_fetches_pool_size>
"""
# On a slow machine, ZooKeeper needs more than the default of 10 s to answer a scan's pipelined reads.
OPERATION_TIMEOUT = "<operation_timeout_ms>60000</operation_timeout_ms>"


def main() -> None:
    options = parse_options()
    isolate_network()
    with ExitStack() as stack:
        ensembles = start_servers(stack, options.directory)
        print_row("Workload", "Figure", *SYSTEMS, "Off / ZooKeeper", "On / ZooKeeper")
        print_row("---", "---", *["--:"] * 5)

        def measure(title: str, workload: Callable[[Ensemble, int], Figures], size: int) -> None:
            samples: dict[str, list[Figures]] = {system: [] for system in SYSTEMS}
            for number in range(options.rounds):
                first = number % len(SYSTEMS)
                for system in SYSTEMS[first:] + SYSTEMS[:first]:
                    figures = workload(ensembles[system], size)
                    samples[system].append(figures)
                    rounded = {name: round(value, 1) for name, value in figures.items()}
                    log_progress(f"{title} on {system}: {rounded}")
            print_medians(title, samples)

        for system, ensemble in ensembles.items():
            log_progress(f"warming up inserts on {system}")
            workloads.inserts(ensemble, options.inserts if system == ZOOKEEPER else 1 + options.inserts // 10)
        measure(f"{options.inserts:,} inserts", workloads.inserts, options.inserts)
        for system, ensemble in ensembles.items():
            log_progress(f"warming up scans on {system}")
            workloads.fill_map(ensemble, options.map_rows, has_keeper_features=system == FEATURES_ON)
            for _ in range(WARM_UP_SCANS):
                workloads.scan(ensemble, options.map_rows)
        measure(f"Scan of {options.map_rows:,} `KeeperMap` rows", workloads.scan, options.map_rows)
        count = options.failover_inserts
        measure(f"{count:,} inserts, leader killed", workloads.inserts_during_failover, count)


def parse_options() -> argparse.Namespace:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.ArgumentDefaultsHelpFormatter)
    parser.add_argument("--rounds", type=int, default=5, help="samples for each median")
    parser.add_argument("--inserts", type=int, default=2_000, help="inserts in a sample")
    parser.add_argument("--map-rows", type=int, default=40_000, help="rows in the KeeperMap table")
    parser.add_argument("--failover-inserts", type=int, default=200, help="inserts in a sample with a leader kill")
    parser.add_argument("--directory", default="/var/tmp", help="where the ensembles store their data")
    parser.add_argument("--smoke", action="store_true", help="use tiny sizes, to check that the benchmark works")
    if parser.parse_args().smoke:
        parser.set_defaults(rounds=1, inserts=40, map_rows=500, failover_inserts=40)
    if "ZK_AGENT_BIN" not in os.environ:
        parser.error("set ZK_AGENT_BIN to the path of zk-agent")
    return parser.parse_args()


def start_servers(stack: ExitStack, directory: str) -> dict[str, Ensemble]:
    """Starts the ensembles and ClickHouse, which knows each member as the auxiliary ZooKeeper `memberPORT`."""
    home = Path(directory).resolve()
    clickhouse_home = Path(stack.enter_context(tempfile.TemporaryDirectory(dir="/dev/shm")))

    @stack.push
    def print_logs_on_failure(error_type: object, *_: object) -> None:
        if error_type:
            for log in sorted(clickhouse_home.glob("*.log")):
                lines = log.read_text(errors="replace").splitlines()
                print(f"---- {log.name}", *lines[-30:], sep="\n", file=sys.stderr)

    command = zk_agent_command()
    unmeasured = Ensemble(stack, command, size=1, parent=home)
    ensembles = {
        ZOOKEEPER: Ensemble(stack, ZOOKEEPER_COMMAND, parent=home),
        FEATURES_OFF: Ensemble(stack, command, parent=home),
        FEATURES_ON: Ensemble(stack, command, settings=lambda _index: ["agent.keeperFeatures=true"], parent=home),
    }

    def connection(name: str, port: int) -> str:
        return f"<{name}><node><host>127.0.0.1</host><port>{port}</port></node>{OPERATION_TIMEOUT}</{name}>"

    default = connection("zookeeper", unmeasured.with_mode("standalone")[0])
    members = "".join(connection(f"member{port}", port) for ensemble in ensembles.values() for port in ensemble.ports)
    settings = f"<clickhouse>{THREAD_POOLS}{default}<auxiliary_zookeepers>{members}</auxiliary_zookeepers></clickhouse>"
    start_replicas(stack, settings, clickhouse_home)
    return ensembles


def print_medians(title: str, samples: dict[str, list[Figures]]) -> None:
    for row, name in enumerate(samples[ZOOKEEPER][0]):
        medians = [statistics.median(figures[name] for figures in samples[system]) for system in SYSTEMS]
        values = (f"{float(f'{median:.3g}'):,.0f}" for median in medians)
        ratios = (f"{median / medians[0]:.2f}" if medians[0] else "" for median in medians[1:])
        print_row("" if row else title, name, *values, *ratios)


def log_progress(message: str) -> None:
    print(time.strftime("%X"), message, file=sys.stderr)


def print_row(*cells: str) -> None:
    print("|", " | ".join(cells), "|", flush=True)


main()
