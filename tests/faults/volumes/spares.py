"""Steps with spares, which are released log segments that a server keeps for reuse."""

import shutil

import zk
from host import Host, full_volume
from scenario import LARGEST_WRITE, Scenario

# More than a server would keep if it did not expect to reuse them.
MANY = 3
# A server releases segments once its history has filled the volume.
VOLUMES_WRITTEN_MAX = 3


def count(host: Host) -> int:
    return len(host.files("spare-*"))


def accumulate_spares(scenario: Scenario) -> None:
    """Writes until the victim has many spares, unless its settings keep the log."""
    host = scenario.victim
    if not scenario.settings.purges or scenario.settings.number("autopurge.snapRetainCount"):
        return
    for _ in range(VOLUMES_WRITTEN_MAX * shutil.disk_usage(host.volumes[-1]).total // LARGEST_WRITE):
        if count(host) >= MANY:
            break
        scenario.write(host, [LARGEST_WRITE])
    scenario.note(f"{host.name} has {count(host)} spares")


def displace_spares(scenario: Scenario) -> None:
    """Takes the free space of the log's volume. The spares must give way until a tenth of it is free again."""
    accumulate_spares(scenario)
    host = scenario.victim
    volume = host.volumes[-1]

    def have_given_way() -> bool:
        usage = shutil.disk_usage(volume)
        return count(host) <= 1 or usage.free >= usage.total // 10

    with full_volume(volume, 0):
        zk.wait("the spares to give way", have_given_way)
