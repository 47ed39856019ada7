"""Takes, verifies and restores backups as the manual describes."""

from pathlib import Path

from hosts import HOSTS, NAMES, Host
from znodes import LEDGER, Kazoo, export, ledger_numbers

BACKUPS = "/var/lib/zk-agent-backup"


def back_up(host: Host, kazoo: Kazoo) -> str:
    """Returns the path of a new backup, which must contain every znode that was acknowledged before it began."""
    expected = set(kazoo.acknowledged)
    host.shell("zkctl sync /; systemctl start zk-agent-backup; systemctl start zk-agent-verify")
    backup = max(host.shell(f"ls -d {BACKUPS}/zk-*").split())
    exported = host.shell(f"zk-agent verify {backup} >&2; zk-agent snapshot --export --path {LEDGER} {backup}")
    missing = expected - set(ledger_numbers(exported))
    assert not missing, f"{host}:{backup} lacks {len(missing)} znodes, starting with {min(missing)}"
    return backup


def common_tree(label: str) -> list[str]:
    """Saves each member's tree, and returns the tree if all are equal. The clients must have stopped."""
    trees = [sorted(export(host, "/").splitlines()) for host in HOSTS]
    for host, tree in zip(HOSTS, trees, strict=True):
        Path(f"{label}-{host}.jsonl").write_text("\n".join(tree))
    assert all(tree == trees[0] for tree in trees), f"the members' trees differ; see {label}-*.jsonl"
    return trees[0]


def damage_and_restore(backup: str) -> None:
    """Changes the tree, and then restores a backup that is on the first host."""
    first, *others = HOSTS
    first.shell("zkctl create /after-backup; zkctl rm -R /solr --yes")
    for host in others:
        host.shell("systemctl stop zk-agent")
    first.shell(f"zkctl cluster recover {NAMES} --from {backup} --yes")
    for host in others:
        host.shell(f"zkctl cluster init {NAMES}")
    for host in HOSTS:
        host.wait_until_synced()
