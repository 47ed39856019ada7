"""Samples the servers' memory, file descriptors and disk usage, and compares them with their limits."""

import time
from collections.abc import Iterator
from dataclasses import dataclass
from itertools import pairwise

from hosts import DATA, HOSTS, Host

# The server discards its history to keep a tenth of the volume free.
LIMITS = {"rss_mib": 128, "descriptors": 80, "disk_percent": 92}
# How much the survivor's minimum may grow from the second quarter of its samples to the last quarter. A leak raises
# the minimum, whereas the cache of recent transactions grows by up to 64 MiB and shrinks again.
GROWTH_LIMITS = {"rss_mib": 16, "descriptors": 8}
# Prints the ID of the unit's invocation, followed by the values in the order of LIMITS.
PROBE = f"""
    systemctl show --value --property=InvocationID zk-agent
    cd /proc/$(systemctl show --value --property=MainPID zk-agent)
    awk '/^VmRSS/ {{ print int($2 / 1024) }}' status
    ls fd | wc -l
    df --output=pcent {DATA} | tr -dc 0-9"""


@dataclass(frozen=True)
class Sample:
    invocation: str
    values: dict[str, int]


class Resources:
    def __init__(self, survivor: Host) -> None:
        self.survivor = survivor
        self.samples: dict[Host, list[Sample]] = {host: [] for host in HOSTS}

    def sample(self, restarted: Host | None = None) -> None:
        """Samples all servers. Only `restarted` may have a new process, because systemd would hide a crash."""
        for host, samples in self.samples.items():
            invocation, *values = host.shell(PROBE).split()
            if samples:
                is_new = invocation != samples[-1].invocation
                assert is_new == (host == restarted), f"{host} has {'crashed' if is_new else 'not restarted'}"
            samples.append(Sample(invocation, dict(zip(LIMITS, map(int, values), strict=True))))
            with open("resources.tsv", "a") as table:
                print(time.strftime("%T"), host, *values, sep="\t", file=table)

    def measurements(self) -> Iterator[tuple[str, float, int]]:
        """Yields the description, value and limit of each measurement."""
        for name, limit in LIMITS.items():
            for host, samples in self.samples.items():
                values = [sample.values[name] for sample in samples]
                if name == "disk_percent":
                    # A new log segment may exceed the limit until the next purge, a second later.
                    values = [min(pair) for pair in pairwise(values)]
                yield f"{host} highest {name}", max(values, default=0), limit
        samples = self.samples[self.survivor]
        for name, limit in GROWTH_LIMITS.items():
            values = [sample.values[name] for sample in samples if sample.invocation == samples[-1].invocation]
            if quarter := len(values) // 4:
                growth = min(values[-quarter:]) - min(values[quarter : 2 * quarter])
                yield f"{self.survivor} growth of {name}", growth, limit
