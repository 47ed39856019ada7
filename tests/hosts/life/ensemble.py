"""The hosts of a sequence, and what the steps so far should have made of them."""

import itertools
import random
import threading
from collections.abc import Callable
from dataclasses import dataclass
from pathlib import Path
from typing import Literal

from applications import Applications
from hosts import HOME, Host, wait
from plan import Release, Security, Setup
from sessions import Access
from zookeeper import ZooKeeper

type Program = Literal["zookeeper", "zk-agent"]

# The applications' copies of their certificates, where the generated settings expect them.
CERTIFICATES = Path("/etc/zk-tls")


@dataclass(eq=False)
class Member:
    id: int
    host: Host
    program: Program
    # The first three members have both ZooKeeper and its dependent service.
    has_zookeeper: bool = False
    has_dependent: bool = False
    # Whether the other program has served here, so that its outdated files are still on the host.
    has_switched: bool = False

    def __str__(self) -> str:
        return self.host.name


@dataclass(frozen=True)
class Protection:
    """Something that every member must enforce until the operator agrees to drop it."""

    description: str
    # A rollback has named the protection if its refusal matches this regular expression. It is None if ZooKeeper can
    # enforce the protection too, so that a rollback must keep it.
    mention: str | None
    is_enforced: Callable[[str], bool]


class Ensemble:
    def __init__(self, setup: Setup, create_host: Callable[[str], Host], applications: Applications) -> None:
        self.zookeeper = ZooKeeper(setup)
        self.applications = applications
        self.release: Release = setup.release
        self.security = Security.OPEN
        self.members: list[Member] = []
        self.protections: list[Protection] = []
        # How the application "shop" connects.
        self.access = Access()
        # Held while a step changes `access` or discards writes, so that the background reader pauses.
        self.reader_lock = threading.Lock()
        # Each step gets a generator of its own, so that timing in one step cannot change the draws of the next.
        self.rng = random.Random()
        self.hosts: list[Host] = []
        self._create_host = create_host
        self._names = (f"zk{number}" for number in itertools.count(1))
        self.admin = self.boot_host("admin")

    def boot_host(self, name: str = "") -> Host:
        host = self._create_host(name or next(self._names))
        self.hosts.append(host)
        host.boot()
        return host

    def unit(self, program: Program) -> str:
        return self.zookeeper.unit if program == "zookeeper" else "zk-agent.service"

    def running(self, program: Program) -> list[Member]:
        return [member for member in self.members if member.program == program]

    def leader_last(self, members: list[Member]) -> list[Member]:
        shuffled = self.rng.sample(members, len(members))
        return sorted(shuffled, key=lambda member: self.wait_until_serving(member) == "leader")

    def wait_until_serving(self, member: Member) -> str:
        """Returns the member's role."""
        program, role = wait(f"{member} to serve", lambda: self.access.status(str(member)))
        assert program == member.program, f"{program} is serving on {member}, in place of {member.program}"
        return role

    def zkctl(self, member: Member | None = None) -> str:
        """Returns how the administrator calls zkctl. Only a secured ensemble has a context."""
        return "zkctl" if self.security else f"zkctl -s {member or self.members[0]}"

    def deploy_applications(self) -> None:
        options = self.admin.path(f"{HOME}/zk-tls/apps/shop/java.options") if self.access.ca else None
        self.applications.deploy([str(member) for member in self.members], self.access, options)

    def copy_certificate(self, name: str) -> Access:
        """Copies an application's files from the administrator's host."""
        CERTIFICATES.mkdir(exist_ok=True)
        for file in ("ca.pem", f"{name}.pem"):
            copy = self.admin.path(f"{HOME}/zk-tls/{file}").copy(CERTIFICATES / "partial")
            copy.rename(CERTIFICATES / file)
        return Access(CERTIFICATES / "ca.pem", CERTIFICATES / f"{name}.pem")
