"""Goal: whatever an earlier release accepted means the same to this build.

Method: each generated case is installed with every release. If the release accepts it, this build takes over with the
same input and the release's data. It must accept the input too, and every setting must keep its value. Where releases
disagree, the location and contents of the data must not change, and the later release decides everything else.
exceptions.py lists what may differ.
"""

import functools
import random
import subprocess
import sys
from collections import Counter
from collections.abc import Iterator
from pathlib import Path

import exceptions
from charts import ChartValues
from model import CURRENT, RELEASES, Case, Outcome, Subject
from servers import DATA_KEYS, ConfigurationFiles, Environments, JavaOptions, ServerRoot
from zk import SEED

# The first release that understood a kind of input, unless all of them did.
FIRST_RELEASES = {"options": "ea414aaa"}


@functools.cache
def fresh_outcome(subject: Subject, release: str, case: Case) -> Outcome:
    """Returns the outcome of an installation, for callers that do not need its data.

    The result is cached because every changed key needs the same installations, and each one starts a server.
    """
    return subject.install(release, case)


def is_decided_later(subject: Subject, case: Case, release: str, key: str, value: str | None) -> bool:
    """Returns whether a later release gives this value to the key.

    If the later release refuses the case as a whole, it is asked about the additions that it accepts. Its answer
    does not apply to a key whose original value depended on the other additions.
    """
    for later in reversed(RELEASES[RELEASES.index(release) + 1 :]):
        accepted = case
        if fresh_outcome(subject, later, case).refusal:
            accepted = Case(case.base, ())
            for addition in case.additions:
                extended = Case(case.base, (*accepted.additions, addition))
                if not fresh_outcome(subject, later, extended).refusal:
                    accepted = extended
            original = fresh_outcome(subject, release, case).meaning.get(key)
            if fresh_outcome(subject, release, accepted).meaning.get(key) != original:
                continue
        outcome = fresh_outcome(subject, later, accepted)
        if outcome.meaning.get(key) == value or accepted == case:
            return outcome.meaning.get(key) == value
    return False


def differences(subject: Subject, case: Case, release: str, counts: Counter[str]) -> Iterator[str]:
    before = subject.install(release, case)
    if before.refusal:
        counts["refused by the release"] += 1
        return
    after = subject.upgrade(CURRENT, case)
    if after.refusal:
        rest = tuple(entry for entry in case.additions if not exceptions.may_refuse(release, entry))
        if rest == case.additions or not subject.upgrade(RELEASES[-1], case).refusal:
            yield f"is now refused: {after.refusal}"
        else:
            counts["justified refusals"] += 1
            yield from differences(subject, Case(case.base, rest), release, counts)
        return
    rest = tuple(entry for entry in case.additions if not exceptions.may_change(entry))
    if rest != case.additions and release != RELEASES[-1]:
        counts["justified changes"] += 1
        yield from differences(subject, Case(case.base, rest), release, counts)
        return
    counts["upgrades compared"] += 1
    for key in sorted(before.meaning.keys() | after.overrides):
        old = before.meaning.get(key)
        new = after.meaning.get(key)
        if old == new or (old is not None and exceptions.holds_version(key, old)):
            continue
        if key in DATA_KEYS or not is_decided_later(subject, case, release, key, new):
            yield f"{key} was {old!r} and is now {new!r}"


def main() -> int:
    work = Path(sys.argv[1])
    count = int(sys.argv[2]) if len(sys.argv) > 2 else 100
    subprocess.run(["ip", "link", "set", "lo", "up"], check=True)
    subprocess.run(["mount", "-t", "tmpfs", "tmpfs", work], check=True)
    root = ServerRoot(work / "root")
    subjects: dict[str, Subject] = {
        "files": ConfigurationFiles(root),
        "environments": Environments(root),
        "options": JavaOptions(root),
        "charts": ChartValues(work / "charts"),
    }
    has_failed = False
    for kind in sys.argv[3:] or subjects:
        counts: Counter[str] = Counter()
        for seed in range(SEED, SEED + count):
            case = subjects[kind].generate(random.Random(seed))
            for release in RELEASES[RELEASES.index(FIRST_RELEASES.get(kind, RELEASES[0])) :]:
                for difference in differences(subjects[kind], case, release, counts):
                    print(f"FAILED: CI_SEED={seed} run.sh 1 {kind}: from {release}, {case.additions}: {difference}")
                    counts["failures"] += 1
        print(f"{kind}: {count} cases from seed {SEED}: {dict(counts)}", flush=True)
        # A comparison in which the releases refuse almost everything proves nothing.
        has_failed |= counts["failures"] > 0 or counts["upgrades compared"] < count // 2
    return int(has_failed)


if __name__ == "__main__":
    sys.exit(main())
