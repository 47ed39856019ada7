#!/usr/bin/env python3
"""Applies the chart to a real Kubernetes API server with Helm 3 and Helm 4.

Goal: the API server accepts the chart as Flux, Argo CD and a parent chart deliver it. Existing ensembles keep their
names, and a failed upgrade leaves a member list from which a retry or a rollback converges.
Method: only etcd and the API server run, so there are no pods. The test marks the jobs of hooks as complete.
Needs root and `tests/setup.sh gate` and `kubernetes`.
"""

import json
import os
import re
import secrets
import shutil
import sys
import unittest
from concurrent import futures
from pathlib import Path

sys.path.insert(0, str(Path(__file__).resolve().parents[2] / "lib"))
from isolation import CommandError, isolate, run, start_daemon, succeeds
from zk import wait

TOP = Path(__file__).resolve().parents[3]
CHART = "packaging/helm/zk-agent"
TOOLS = Path(os.environ.get("ZKPEER", "/opt/zkpeer"))
KUBERNETES = TOOLS / "kubernetes/env/bin"
PREVIOUS_RELEASE = (TOP / "tests/releases.txt").read_text().strip()
COMPLETED_JOB = {
    "startTime": "2026-01-01T00:00:00Z",
    "completionTime": "2026-01-01T00:00:00Z",
    "conditions": [{"type": name, "status": "True"} for name in ("SuccessCriteriaMet", "Complete")],
}
SCRATCH = isolate()


def setUpModule() -> None:
    os.chdir(SCRATCH)
    subject = ["-subj", "/CN=kubernetes", "-addext", "subjectAltName=IP:127.0.0.1"]
    run("openssl", "req", "-x509", "-newkey", "rsa:2048", "-nodes", "-keyout", "key.pem", "-out", "cert.pem", *subject)
    token = secrets.token_hex()
    Path("tokens").write_text(f"{token},admin,admin,system:masters\n")
    cluster = {"server": "https://127.0.0.1:6443", "certificate-authority": "cert.pem"}
    config = {
        "clusters": [{"name": "test", "cluster": cluster}],
        "users": [{"name": "admin", "user": {"token": token}}],
        "contexts": [{"name": "test", "context": {"cluster": "test", "user": "admin"}}],
        "current-context": "test",
    }
    Path("kubeconfig").write_text(json.dumps(config))
    os.environ["KUBECONFIG"] = str(SCRATCH / "kubeconfig")
    etcd = start_daemon(Path("etcd.log"), KUBERNETES / "etcd", "--unsafe-no-fsync")
    api_server = start_daemon(
        Path("api.log"),
        KUBERNETES / "kube-apiserver",
        "--etcd-servers=http://127.0.0.1:2379",
        "--advertise-address=127.0.0.1",
        "--endpoint-reconciler-type=none",
        "--service-cluster-ip-range=10.96.0.0/16",
        "--tls-cert-file=cert.pem",
        "--tls-private-key-file=key.pem",
        "--token-auth-file=tokens",
        "--service-account-issuer=test",
        "--service-account-key-file=key.pem",
        "--service-account-signing-key-file=key.pem",
    )
    for daemon in (etcd, api_server):
        unittest.addModuleCleanup(daemon.wait)
        unittest.addModuleCleanup(daemon.kill)
    wait(
        "the API server",
        lambda: succeeds(KUBERNETES / "kubectl", "get", "--raw", "/readyz"),
        Path("api.log").read_text,
        seconds=180,
    )


class Helm3Tests(unittest.TestCase):
    program = TOOLS / "helm3/env/bin/helm"

    def setUp(self) -> None:
        self.namespace = f"test-{secrets.token_hex(4)}"
        self.kubectl("create", "namespace", self.namespace)
        self.parent = SCRATCH / self.namespace / "app"
        self.parent.parent.mkdir()
        self.helm("create", self.parent)
        self.chart = self.parent / "charts/zk-agent"
        shutil.copytree(TOP / CHART, self.chart)

    def kubectl(self, *arguments: str, stdin: str = "") -> str:
        return run(KUBERNETES / "kubectl", "--namespace", self.namespace, *arguments, stdin=stdin)

    def helm(self, *arguments: str | Path) -> str:
        with futures.ThreadPoolExecutor() as pool:
            result = pool.submit(run, self.program, "--namespace", self.namespace, *arguments)
            while futures.wait([result], timeout=2).not_done:
                if arguments[0] in ("upgrade", "rollback"):
                    self.complete_jobs()
            return result.result()

    def complete_jobs(self) -> None:
        patch = ["--subresource=status", "--type=merge", "--patch", json.dumps({"status": COMPLETED_JOB})]
        for job in self.names("jobs"):
            try:
                self.kubectl("patch", "job", job, *patch)
            except CommandError as error:
                # Helm deletes a job once it is complete.
                self.assertIn("NotFound", str(error))

    def names(self, kind: str) -> list[str]:
        return self.kubectl("get", kind, "--output=jsonpath={.items[*].metadata.name}").split()

    def field(self, name: str, path: str) -> str:
        return self.kubectl("get", name, f"--output=jsonpath={{{path}}}")

    def assert_size(self, size: int) -> None:
        self.assertEqual(len(self.field("configmap/zk-servers", ".data.list").split()), size)
        self.assertEqual(self.field("statefulset/zk", ".spec.replicas"), str(size))

    def use_previous_chart(self) -> None:
        shutil.rmtree(self.chart)
        archive = SCRATCH / "released.tar"
        run("git", "-c", f"safe.directory={TOP}", "-C", TOP, "archive", "-o", archive, f"{PREVIOUS_RELEASE}:{CHART}")
        shutil.unpack_archive(archive, self.chart)

    def test_flux_suffix(self) -> None:
        metadata = self.chart / "Chart.yaml"
        for revision in ("0123456789ab", "ba9876543210"):
            metadata.write_text(re.sub(r"(?m)^version: .*", f"version: 1.0.0+{revision}", metadata.read_text()))
            self.helm("upgrade", "--install", "zk", self.chart)
            self.assertIn(f"1.0.0_{revision}", self.field("statefulset/zk", ".metadata.labels"))
        self.assert_size(3)

    def test_two_dependencies_keep_their_names(self) -> None:
        dependencies = [{"name": "zk-agent", "version": "*", "alias": alias} for alias in ("a", "b")]
        with (self.parent / "Chart.yaml").open("a") as metadata:
            metadata.write(f"dependencies: {json.dumps(dependencies)}\n")
        for values in ("a.ensembleName=one,b.ensembleName=two", "a.ensembleName=other"):
            self.helm("upgrade", "--install", "app", self.parent, "--set", values)
            self.assertEqual(self.names("statefulsets"), ["one", "two"])
        self.assertEqual(self.names("services"), ["app", "one", "one-headless", "two", "two-headless"])

    def test_template_keeps_the_names_of_a_released_dependency(self) -> None:
        def sync() -> None:
            values = "zk-agent.fullnameOverride=ignored"
            manifests = self.helm("template", "zk", self.parent, "--skip-tests", "--set", values)
            self.kubectl("apply", "--server-side", "--filename=-", stdin=manifests)
            # Argo CD deletes the hook jobs, as their annotations ask it to.
            self.kubectl("delete", "jobs", "--all")
            self.assertEqual(self.names("statefulsets"), ["zk"])

        self.use_previous_chart()
        sync()
        shutil.rmtree(self.chart)
        shutil.copytree(TOP / CHART, self.chart)
        sync()
        self.assertEqual(self.names("services"), ["zk", "zk-app", "zk-headless"])
        self.assert_size(3)

    def test_failed_upgrades_converge(self) -> None:
        def upgrade(values: str) -> None:
            self.helm("upgrade", "--install", "zk", self.chart, "--set", values)

        upgrade("replicas=5")
        self.assertRaisesRegex(CommandError, "keep data.size", upgrade, "replicas=3,data.size=77Gi")
        self.assert_size(5)

        # The job of a hook is rejected after the list has changed.
        self.assertRaisesRegex(CommandError, "Job.* is invalid", upgrade, "replicas=3,priorityClassName=Not_Valid")
        self.assertIn("zk-servers", self.names("configmaps"))
        self.helm("rollback", "zk", "1")
        self.assert_size(5)

        # The StatefulSet is rejected after all hooks have run.
        self.assertRaisesRegex(CommandError, "StatefulSet.* is invalid", upgrade, "replicas=3,podAnnotations.a+b=c")
        self.assertEqual(self.names("configmaps"), ["zk-servers"])
        upgrade("replicas=3")
        self.assert_size(3)


class Helm4Tests(Helm3Tests):
    program = KUBERNETES / "helm"


if __name__ == "__main__":
    unittest.main(verbosity=2)
