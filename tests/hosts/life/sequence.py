"""Runs the sequence of one seed. run.py starts this script in new namespaces."""

import argparse
import random
import sys
import traceback
from collections.abc import Callable
from pathlib import Path

import jobs
import plan
import switches
import zk
from applications import WRITES, Applications
from ensemble import Ensemble, Member
from hosts import Host, create_network, log, wait
from invariants import Reader, check_ensemble

STEPS: dict[str, Callable[[Ensemble], None]] = {
    "install-and-reboot": switches.install_and_reboot,
    "migrate": switches.migrate,
    "migrate-one": switches.migrate_one,
    "roll-back": switches.roll_back,
    "roll-back-one": switches.roll_back_one,
    "upgrade": jobs.upgrade,
    "reboot": switches.reboot,
    "start-wrong-server": switches.start_wrong_server,
    "secure-start": jobs.secure_start,
    "secure": jobs.secure,
    "add-application": jobs.add_application,
    "add-member": jobs.add_member,
    "replace-member": jobs.replace_member,
    "remove-member": jobs.remove_member,
    "undelete": jobs.undelete,
    "restore": jobs.restore,
}


def start_zookeeper(ensemble: Ensemble) -> None:
    """Starts three ZooKeeper servers and the applications."""
    for server_id in range(1, plan.MEMBERS_MIN + 1):
        host = ensemble.boot_host()
        ensemble.members.append(Member(server_id, host, "zookeeper", has_zookeeper=True, has_dependent=True))
    for member in ensemble.members:
        ensemble.zookeeper.install(member.host, member.id, {other.id: str(other) for other in ensemble.members})
    for member in ensemble.members:
        ensemble.zookeeper.start_with_dependent(member.host)
    switches.install_packages(ensemble.admin, ensemble.release, "zkctl")
    znodes = dict.fromkeys(["/shop", "/shop/lock", WRITES], b"") | jobs.SETTINGS

    def create_znodes() -> bool:
        with ensemble.access.session("zk1") as session:
            code, _, _ = session.call(*zk.multi(zk.create(path, data) for path, data in znodes.items()))
        return code == 0

    wait("the first write", create_znodes)
    ensemble.deploy_applications()
    check_ensemble(ensemble)


def run_steps(ensemble: Ensemble, seed: int, steps: list[str]) -> None:
    start_zookeeper(ensemble)
    reader = Reader(ensemble)
    for number, step in enumerate(steps, 1):
        log(f"=== step {number}: {step}")
        ensemble.rng = random.Random(f"{seed} {number}")
        try:
            STEPS[step](ensemble)
            check_ensemble(ensemble)
        finally:
            # Outdated data is the more important finding if the step has failed too.
            reader.check()
    assert reader.reads, "the background reader has never reached a server"
    log(f"passed, with {len(ensemble.applications.writes)} writes and {reader.reads} background reads")


def main() -> int:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("seed", type=int)
    parser.add_argument("steps", nargs="+", choices=STEPS)
    parser.add_argument("--control", action="store_true")
    for name in ("image", "packages", "classes", "results"):
        parser.add_argument(f"--{name}", type=Path, required=True)
    parser.add_argument("--cgroup", type=Path, action="append", required=True)
    options = parser.parse_args()
    setup, _ = plan.draw(options.seed, 0, options.control)
    create_network()
    ensemble = Ensemble(
        setup,
        lambda name: Host(name, options.image, options.cgroup, options.packages),
        Applications(options.classes, options.results),
    )
    try:
        run_steps(ensemble, options.seed, options.steps)
    except Exception as error:
        (options.results / "traceback.txt").write_text(traceback.format_exc())
        log(f"FAILED: {error if isinstance(error, AssertionError) else repr(error)}")
        for host in ensemble.hosts:
            host.save_evidence(options.results, ["/etc/zk-agent", ensemble.zookeeper.config_directory])
        return 1
    return 0


if __name__ == "__main__":
    sys.exit(main())
