"""The release soak test. Start it with run.sh.

Goal: three packaged servers with TLS and logins run under ClickHouse and Solr through upgrades, a rollback, faults
and backups. They lose nothing, and their memory, file descriptors and disk usage stay bounded.
Method: the clients write continuously, and must make progress after each step of a seeded schedule. At the end, the
test reads every acknowledged write from every replica, compares the members' trees, and restores a backup.
With --healthy, the servers start on the current packages and meet no fault, and must report no trouble.
"""

import argparse
import json
import os
import re
import signal
import sys
import time
from collections import Counter
from contextlib import ExitStack, suppress
from pathlib import Path

import backups
import install
import schedule
import zk
from applications import ClickHouse, Solr
from hosts import HOSTS, CommandError, wait
from resources import Resources
from writer import Writer
from znodes import Kazoo

SAMPLE_INTERVAL_S = 20
STEPS_PER_BACKUP = 4
# Problems that an automatic repair or restart would hide from the other checks.
ALARMS = "digest_mismatch|repair: begun|snapshot_failed|panicked|Failed with result '(?:exit-code|timeout|watchdog)'"


def say(message: str) -> None:
    print(f"{time.strftime('%T')} soak: {message}")


class Soak:
    def __init__(self, seed: int, minutes: float, is_healthy: bool) -> None:
        self.minutes = minutes
        self.is_healthy = is_healthy
        self.survivor, self.steps = schedule.plan(seed, minutes)
        if is_healthy:
            self.steps = []
        self.finding_count = 0
        self.resources = Resources(self.survivor)
        self.writers: list[Writer] = []
        self.completed: Counter[str] = Counter()

    def run(self) -> None:
        with ExitStack() as stack:
            kazoo = Kazoo(stack, self.minutes)
            solr = Solr(stack)
            self.writers = [kazoo, ClickHouse(stack), solr]
            for writer in self.writers:
                writer.thread.start()
                stack.callback(writer.stopping.set)
            self.wait_for_recovery()
            say("all clients are writing")
            self.follow_schedule(kazoo)
            self.wait_for_recovery()
            for writer in self.writers:
                writer.stop()
                writer.check()
            say("every replica has every acknowledged write")
            # ClickHouse is left out, because it opens a new session whenever the session passwords change.
            kept_session = {"kazoo": kazoo.has_first_session(), "Solr": solr.sessions() == solr.first_sessions}
        self.check_restore(kazoo)
        install.check_security()
        for host in HOSTS:
            alarms = re.findall(ALARMS, host.shell("journalctl --unit=zk-agent"))
            assert not alarms, f"{host} has logged {set(alarms)}"
        assert self.finding_count == 0, f"ensemble status has reported {self.finding_count} findings"
        assert all(kept_session.values()), f"not every client has kept its session: {kept_session}"
        for name, value, limit in self.resources.measurements():
            assert value <= limit, f"{name} is {value}, which exceeds {limit}"

    def follow_schedule(self, kazoo: Kazoo) -> None:
        start = time.monotonic()
        interval_s = 60 * self.minutes / (len(self.steps) + 1)
        self.resources.sample()
        for index, step in enumerate(self.steps):
            if index % STEPS_PER_BACKUP == 0:
                host = HOSTS[self.completed["backup"] % len(HOSTS)]
                say(f"verified {host}:{backups.back_up(host, kazoo)}")
                self.completed["backup"] += 1
            self.sample_until(start + (index + 1) * interval_s)
            say(f"step {index + 1} of {len(self.steps)}: {step} {step.host}")
            step.assign_role(self.survivor)
            step.action(step.host)
            self.wait_for_recovery()
            self.resources.sample(step.host if schedule.ends_process(step.action) else None)
            self.completed[str(step)] += 1
        self.sample_until(start + 60 * self.minutes)

    def sample_until(self, deadline: float) -> None:
        while (remaining_s := deadline - time.monotonic()) > 0:
            time.sleep(min(remaining_s, SAMPLE_INTERVAL_S))
            self.resources.sample()
            if self.is_healthy:
                self.collect_findings()

    def collect_findings(self) -> None:
        status = json.loads(HOSTS[0].shell("zkctl ensemble status -o json || true"))
        for finding in status["problems"] + status["warnings"]:
            say(f"finding: {finding}")
            self.finding_count += 1

    def wait_for_recovery(self) -> None:
        next_writes = {writer: writer.attempts for writer in self.writers}
        for host in HOSTS:
            host.wait_until_synced()
        for writer, first in next_writes.items():
            writer.wait_for_progress(first)

    def check_restore(self, kazoo: Kazoo) -> None:
        wait("the clients' sessions to expire", lambda: not HOSTS[0].shell("zkctl ephemerals /"))
        tree = backups.common_tree("final")
        say(f"all members have the same {len(tree)} znodes")
        self.resources.sample()
        backups.damage_and_restore(backups.back_up(HOSTS[0], kazoo))
        assert backups.common_tree("restored") == tree, "restored-*.jsonl differs from final-*.jsonl"
        say("the restored backup has the same znodes")

    def print_summary(self) -> None:
        say("completed: " + ", ".join(f"{count} x {name}" for name, count in sorted(self.completed.items())))
        for writer in self.writers:
            say(writer.summary())
        for name, value, limit in self.resources.measurements():
            say(f"{name}: {value:g} (limit {limit})")


def main() -> None:
    parser = argparse.ArgumentParser(prog="run.sh", description=__doc__)
    start = parser.add_mutually_exclusive_group(required=True)
    start.add_argument("--previous", type=Path, help="the directory with the previous release's packages")
    start.add_argument("--healthy", action="store_true", help="inject no fault, and expect no finding")
    parser.add_argument("--debs", type=Path, required=True, help="the directory with the packages to upgrade to")
    parser.add_argument("--results", type=Path, required=True, help="a new directory for logs and samples")
    parser.add_argument("--minutes", type=float, default=90, help="the length; a short run still injects every fault")
    parser.add_argument("--seed", type=int, default=zk.SEED)
    options = parser.parse_args()
    signal.signal(signal.SIGTERM, lambda *_: sys.exit(1))
    say(f"seed {options.seed}, {options.minutes:g} minutes, results in {options.results}")
    options.results.mkdir(parents=True)
    install.copy_packages(options.previous or options.debs, "previous")
    install.copy_packages(options.debs, "current")
    os.chdir(options.results)
    soak = Soak(options.seed, options.minutes, options.healthy)
    try:
        install.create_ensemble()
        install.enable_tls()
        install.require_logins()
        if options.healthy:
            install.follow_recommendations()
        install.check_security()
        say(f"the ensemble is secured, and runs {HOSTS[0].shell('zk-agent --version')}")
        soak.run()
    finally:
        soak.print_summary()
        for host in HOSTS:
            with suppress(CommandError):
                Path(f"{host}.log").write_text(host.shell("journalctl --output=short-precise"))
    say(f"passed with {HOSTS[0].shell('zk-agent --version')}")


if __name__ == "__main__":
    main()
