"""Generates chart values, and renders them with the previous and the current chart."""

import json
import os
import random
import subprocess
from collections.abc import Iterator
from pathlib import Path
from typing import Any

import yaml  # type: ignore[import-untyped]
from model import CURRENT, PREVIOUS, TOP, Case, Outcome

CHART = "packaging/helm/zk-agent"
SWITCH: list[object] = [True, False, "true", "false", 1, None]
VALUES: dict[str, list[object]] = {
    "replicas": [1, 2, 5, "3"],
    "image.tag": ["stable", 7],
    "image.pullPolicy": ["Always", "Never"],
    "image.registry": ["registry.example"],
    "imagePullSecrets": [[{"name": "pull"}], {}],
    "clusterDomain": ["example.test"],
    "config.tickTime": [500, "1000"],
    "config.snapCount": [10_000_000],
    "config.reconfigEnabled": [True, "true"],
    "tls.secret": ["", False],
    "tls.port": [0, 3181, "2281"],
    "tls.plain": SWITCH[:5],
    "tls.quorum": ["accept", "only"],
    "tls.clientAuth": ["want", "none"],
    "tls.enabled": [True, False],
    "auth.secret": ["users"],
    "auth.enabled": [False],
    "metrics.enabled": SWITCH,
    "metrics.port": [7001, "9141"],
    "metrics.from": [[], [{"namespaceSelector": {}}]],
    "metrics.serviceMonitor": [True, False],
    "data.size": ["1Gi", 1024],
    "data.storageClass": ["fast", None],
    "log.enabled": SWITCH,
    "resources.limits.memory": ["2Gi", None],
    "maxUnavailable": [0, 2, "50%"],
    "handOver": [5, 120, "2m"],
    "terminationGracePeriod": [10, 30, "300"],
    "networkPolicy.enabled": SWITCH,
    "networkPolicy.clients": [{"zk-client": "yes"}],
    "spread": ["DoNotSchedule"],
    "serviceAccountName": ["zk"],
    "nodeSelector": [{"disk": "ssd"}, []],
    "tolerations": [[{"operator": "Exists"}], {}],
    "podAnnotations": [{"a": "b"}],
    "podLabels": [{"team": "a"}],
    "service.type": ["NodePort"],
    "service.port": [2181],
    "runVolume": [True, False],
    "replicaCount": [5],
    "x-anchor": [{"memory": "2Gi"}],
}


def flatten(path: str, value: object) -> Iterator[tuple[str, str]]:
    """Yields the path and value of each field. List items are identified by their name if they have one."""
    if isinstance(value, dict) and value:
        for key, item in value.items():
            yield from flatten(f"{path}.{key}", item)
    elif isinstance(value, list) and value:
        for index, item in enumerate(value):
            yield from flatten(f"{path}.{item.get('name', index) if isinstance(item, dict) else index}", item)
    else:
        yield path, str(value)


def group_by_port(rules: list[dict[str, Any]]) -> dict[str, list[object]]:
    """Groups the rules of a NetworkPolicy by their first port, so that a new rule does not renumber unrelated ones."""
    groups: dict[str, list[object]] = {}
    for rule in rules:
        port = rule["ports"][0]["port"] if rule.get("ports") else "any"
        groups.setdefault(str(port), []).append(rule)
    return groups


def split_settings(fields: dict[str, str]) -> Outcome:
    """Gives each setting in ZOO_CFG_EXTRA its own key, so that a difference names the setting."""
    outcome = Outcome()
    for path, value in fields.items():
        if path.endswith(".ZOO_CFG_EXTRA.value"):
            for line in value.split():
                name, _, setting = line.partition("=")
                # The changelog announces that tls.plain=false requires a certificate on port 2181 too.
                if name.startswith("enforce.auth.") and "enforce.auth.schemes=x509" in value.split():
                    continue
                outcome.meaning[f"{path}.{name}"] = setting
                outcome.overrides.add(f"{path}.{name}")
        else:
            outcome.meaning[path] = value
    return outcome


class ChartValues:
    def __init__(self, directory: Path) -> None:
        self.charts = {PREVIOUS: directory, CURRENT: TOP / CHART}
        directory.mkdir()
        archive = subprocess.check_output(["git", "-C", TOP, "archive", f"{PREVIOUS}:{CHART}"])
        subprocess.run(["tar", "-x", "-C", directory], input=archive, check=True)

    def generate(self, rng: random.Random) -> Case:
        paths = rng.sample(sorted(VALUES), rng.randint(1, 4))
        base = rng.choice([(), ('tls.secret="zk-tls"', "tls.plain=true")])
        return Case(base, tuple(f"{path}={json.dumps(rng.choice(VALUES[path]))}" for path in paths))

    def upgrade(self, release: str, case: Case) -> Outcome:
        return self.install(release, case)

    def install(self, release: str, case: Case) -> Outcome:
        values: dict[str, Any] = {}
        for entry in case.base + case.additions:
            path, _, value = entry.partition("=")
            *sections, key = path.split(".")
            parent = values
            for section in sections:
                parent = parent.setdefault(section, {})
            parent[key] = json.loads(value)
        command = [os.environ["HELM"], "template", "zk", str(self.charts[release]), "--values", "-"]
        result = subprocess.run(command, input=json.dumps(values), capture_output=True, text=True)
        if result.returncode:
            return Outcome(refusal=result.stderr.strip())
        fields: dict[str, str] = {}
        for document in filter(None, yaml.load_all(result.stdout, yaml.CSafeLoader)):
            if document["kind"] == "NetworkPolicy":
                document["spec"]["ingress"] = group_by_port(document["spec"]["ingress"])
            fields.update(flatten(f"{document['kind']}/{document['metadata']['name']}", document))
        return split_settings(fields)
