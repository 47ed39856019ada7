"""Draws server settings from tests/faults/settings.txt, and checks what they promise."""

import struct
from contextlib import closing
from dataclasses import dataclass
from pathlib import Path
from random import Random

import zk

TABLE = Path(__file__).resolve().parents[1] / "faults" / "settings.txt"
# Each search turns these keys into directories and servers of its own.
DEPLOYMENT_KEYS = ("dataLogDir", "observers")
DEFAULT_TICK_MS = 3000
DEFAULT_REQUEST_BYTES_MAX = 1048575
EPHEMERAL = 1
NO_AUTH, EPHEMERAL_ON_LOCAL_SESSION, RECONFIG_DISABLED = -102, -120, -123


@dataclass(frozen=True)
class Settings:
    """The values of the keys that are set."""

    values: dict[str, str]

    @staticmethod
    def draw(random: Random) -> Settings:
        rows = [line.partition("#")[0].split() for line in TABLE.read_text().splitlines()]
        drawn = {row[0]: random.choice(row[1:]) for row in rows if row}
        return Settings({key: value for key, value in drawn.items() if value != "-"})

    def __str__(self) -> str:
        return " ".join(f"{key}={value}" for key, value in self.values.items())

    def lines(self) -> list[str]:
        """Returns the lines for zoo.cfg, apart from the directories and the servers."""
        return [f"{key}={value}" for key, value in self.values.items() if key not in DEPLOYMENT_KEYS]

    def number(self, key: str, default: int = 0) -> int:
        return int(self.values.get(key, default))

    def is_on(self, key: str) -> bool:
        return self.values.get(key) == "true"

    @property
    def syncs(self) -> bool:
        return self.values.get("forceSync") != "no"

    @property
    def purges(self) -> bool:
        return self.number("autopurge.purgeInterval", 1) > 0

    @property
    def has_separate_log(self) -> bool:
        return "dataLogDir" in self.values

    def check_retention(self, earlier: set[str], present: set[str]) -> None:
        """Asserts that purging has kept enough snapshots, given their names at two points in time."""
        assert self.purges or earlier <= present, f"purging is off, but {sorted(earlier - present)} are gone"
        required = min(len(earlier), self.number("autopurge.snapRetainCount", 1))
        assert len(present) >= required, f"only {len(present)} of {required} required snapshots are left"

    def check_server(self, port: int) -> None:
        """Asserts that a server applies the settings that clients can observe. This leaves no znode behind."""
        tick_ms = self.number("tickTime", DEFAULT_TICK_MS)
        for requested_ms, key, ticks in [(1, "minSessionTimeout", 2), (2**31 - 1, "maxSessionTimeout", 20)]:
            with closing(zk.Client(port, session_ms=requested_ms)) as client:
                assert client.session_ms == self.number(key, ticks * tick_ms), f"{key} is {client.session_ms}"

        size = DEFAULT_REQUEST_BYTES_MAX + 100_000
        with closing(zk.Client(port)) as client:
            try:
                code, record, _ = client.call(*zk.multi([zk.create("/large", bytes(size)), zk.delete("/large")]))
                is_accepted = code == 0 and not record.startswith(b"\xff" * 4)
            except ConnectionError:
                is_accepted = False
        is_allowed = size < self.number("jute.maxbuffer", DEFAULT_REQUEST_BYTES_MAX)
        assert is_accepted == is_allowed, f"a write of {size} bytes was {'accepted' if is_accepted else 'refused'}"

        if zk.mode(port) != "standalone":
            self._check_member(port)

    def _check_member(self, port: int) -> None:
        with closing(zk.Client(port)) as client:
            stays_local = self.is_on("localSessionsEnabled") and not self.is_on("localSessionsUpgradingEnabled")
            code = client.call(*zk.create("/ephemeral", flags=EPHEMERAL))[0]
            assert code == (EPHEMERAL_ON_LOCAL_SESSION if stays_local else 0), f"an ephemeral create returned {code}"
            client.call(*zk.delete("/ephemeral"))

            # This client is not the superuser, so the membership does not change in either case.
            code = client.call(zk.RECONFIG, zk.text(None) + zk.text("99") + zk.text(None) + struct.pack(">q", -1))[0]
            expected = NO_AUTH if self.is_on("reconfigEnabled") else RECONFIG_DISABLED
            assert code == expected, f"a reconfig returned {code} instead of {expected}"
