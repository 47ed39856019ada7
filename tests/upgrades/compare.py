"""Goal: whatever the previous release accepted means the same to this build.

Method: each generated case is installed with the previous release. If that accepts it, this build takes over with the
same input and the release's data. It must accept the input too, and every setting must keep its value.
"""

import random
import re
import subprocess
import sys
from collections import Counter
from collections.abc import Iterator
from pathlib import Path

from charts import ChartValues
from model import CURRENT, PREVIOUS, Case, Subject
from servers import ConfigurationFiles, Environments, JavaOptions, ServerRoot
from zk import SEED


def holds_version(key: str, value: str) -> bool:
    """Every release has its own version number."""
    return key.endswith(("/version", "helm.sh/chart")) or re.fullmatch(r"zk-agent:\d+\.\d+\.\d+", value) is not None


def differences(subject: Subject, case: Case, counts: Counter[str]) -> Iterator[str]:
    before = subject.install(PREVIOUS, case)
    if before.refusal:
        counts["refused by the release"] += 1
        return
    after = subject.upgrade(CURRENT, case)
    if after.refusal:
        yield f"is now refused: {after.refusal}"
        return
    counts["upgrades compared"] += 1
    for key in sorted(before.meaning.keys() | after.overrides):
        old = before.meaning.get(key)
        new = after.meaning.get(key)
        if old != new and (old is None or not holds_version(key, old)):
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
            for difference in differences(subjects[kind], case, counts):
                print(f"FAILED: CI_SEED={seed} run.sh 1 {kind}: {case.additions}: {difference}")
                counts["failures"] += 1
        print(f"{kind}: {count} cases from seed {SEED}: {dict(counts)}", flush=True)
        # A comparison in which the release refuses almost everything proves nothing.
        has_failed |= counts["failures"] > 0 or counts["upgrades compared"] < count // 2
    return int(has_failed)


if __name__ == "__main__":
    sys.exit(main())
