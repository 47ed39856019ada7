"""Renders the chart as Flux, Argo CD, a parent chart and an upgrade do. $HELM names the program."""

import json
import os
import re
import shutil
import subprocess
import tempfile
import unittest
from pathlib import Path
from typing import Any

import yaml  # type: ignore[import-untyped]

CHART = Path(__file__).resolve().parents[3] / "packaging/helm/zk-agent"
LOOKUP = re.compile(r'\(lookup "\S+" ("\w+") \S+ (\([^()]*(?:\([^()]*\)[^()]*)?\)|[^()]+)\)')
Objects = dict[str, dict[str, Any]]


class RenderError(Exception):
    """Helm refused the values."""


class ChartTests(unittest.TestCase):
    def setUp(self) -> None:
        self.parent = Path(self.enterContext(tempfile.TemporaryDirectory()))
        self.chart = self.parent / "charts/zk-agent"
        self.root = self.chart
        shutil.copytree(CHART, self.chart)

    def render(self, values: str = "replicas=3", values_file: str = "{}") -> Objects:
        """Returns the objects by kind and name."""
        command = [os.environ["HELM"], "template", "zk", str(self.root), "--set", values, "--values", "-"]
        result = subprocess.run(command, input=values_file, capture_output=True, text=True)
        if result.returncode:
            raise RenderError(result.stderr)
        objects: Objects = {}
        for document in filter(None, yaml.load_all(result.stdout, yaml.CSafeLoader)):
            named = objects.setdefault(document["kind"], {})
            self.assertNotIn(document["metadata"]["name"], named)
            named[document["metadata"]["name"]] = document
        return objects

    def pretend_installed(self, objects: Objects) -> None:
        """Makes the chart look up these objects in a file instead of a cluster."""
        for named in objects.values():
            for document in named.values():
                document["metadata"].setdefault("annotations", {})["meta.helm.sh/release-name"] = "zk"
        cluster = {kind: {**named, "": {"items": list(named.values())}} for kind, named in objects.items()}
        (self.chart / "cluster.json").write_text(json.dumps(cluster))
        for path in (self.chart / "templates").rglob("*.*"):
            path.write_text(LOOKUP.sub(r'(dig \1 \2 dict ($.Files.Get "cluster.json" | fromJson))', path.read_text()))

    def use_parent(self, *aliases: str) -> None:
        dependencies = [{"name": "zk-agent", "version": "*", "alias": alias} for alias in aliases]
        metadata = {"apiVersion": "v2", "name": "app", "version": "1.0.0", "dependencies": dependencies}
        (self.parent / "Chart.yaml").write_text(json.dumps(metadata))
        self.root = self.parent

    def include_in_parent(self, calls: dict[str, str]) -> dict[str, str]:
        """Returns the result of each `include` call in the parent chart, given its arguments."""
        lines = ["apiVersion: v1", "kind: ConfigMap", "metadata: {name: app}", "data:"]
        lines += [f"  {key}: {{{{ include {arguments} | toJson }}}}" for key, arguments in calls.items()]
        (self.parent / "templates").mkdir(exist_ok=True)
        (self.parent / "templates/app.yaml").write_text("\n".join(lines))
        return dict(self.render()["ConfigMap"]["app"]["data"])

    def test_flux_version_gives_valid_labels_and_the_same_pods(self) -> None:
        before = self.render()["StatefulSet"]["zk"]
        metadata = yaml.safe_load((CHART / "Chart.yaml").read_text())
        for suffix in ("0123456789ab", "a" * 47 + ".truncated"):
            (self.chart / "Chart.yaml").write_text(json.dumps({**metadata, "version": f"1.0.0+{suffix}"}))
            after = self.render()["StatefulSet"]["zk"]
            self.assertRegex(after["metadata"]["labels"]["helm.sh/chart"], r"^[-\w.]{1,62}[a-z0-9]$")
            self.assertEqual(after["spec"], before["spec"])

    def test_two_dependencies_share_no_name_or_selector(self) -> None:
        self.use_parent("a", "b")
        objects = self.render("a.ensembleName=one,b.ensembleName=two,a.backup.schedule=@daily,a.backup.claim=c")
        self.assertEqual(set(objects["StatefulSet"]), {"one", "two"})
        self.assertNotRegex(json.dumps(objects), r"\bzk\b(?!-agent)")
        self.assertRaisesRegex(RenderError, "two ensembles are named zk", self.render)
        self.assertRaisesRegex(RenderError, "lowercase", self.render, "a.ensembleName=One")

    def test_existing_ensembles_keep_their_names(self) -> None:
        direct = self.render("ensembleName=ignored")["StatefulSet"]["zk"]["spec"]
        self.use_parent("a")
        installed = self.render()
        self.assertEqual(installed["StatefulSet"]["zk"]["spec"], direct)
        self.assertEqual(self.render("a.fullnameOverride=ignored"), installed)
        self.pretend_installed(installed)
        self.use_parent("a", "b")
        upgraded = self.render("a.ensembleName=one,b.ensembleName=two")
        self.assertEqual(upgraded["StatefulSet"]["zk"]["spec"], direct)
        self.pretend_installed(upgraded)
        self.assertEqual(set(self.render()["StatefulSet"]), {"zk", "two"})

    def test_new_aliases_cannot_replace_a_running_ensemble(self) -> None:
        self.use_parent("zk-agent")
        installed = self.render()
        self.pretend_installed(installed)
        self.use_parent("a", "b")
        renamed = "a.ensembleName=one,b.ensembleName=two"
        self.assertRaisesRegex(RenderError, "set ensembleName=zk ", self.render, renamed)
        for old, new in (("a", "b"), ("b", "a")):
            upgraded = self.render(f"{old}.ensembleName=zk,{new}.ensembleName=two")
            self.assertEqual(set(upgraded["StatefulSet"]), {"zk", "two"})

        installed["StatefulSet"]["zk"]["metadata"]["annotations"]["helm.sh/resource-policy"] = "keep"
        self.pretend_installed(installed)
        self.pretend_installed(self.render(renamed))
        self.use_parent("a")
        self.assertEqual(set(self.render()["StatefulSet"]), {"one"})

    def test_template_names_cannot_collide_with_those_of_a_parent(self) -> None:
        for path in (CHART / "templates").rglob("*.*"):
            self.assertNotRegex(path.read_text(), r'define "(?!zk-agent\.)')

    def test_a_context_built_by_the_parent_gives_the_actual_name(self) -> None:
        self.use_parent("a")
        installed = self.render()
        (self.parent / "values.yaml").write_text("a: {ensembleName: locks}")
        calls = {"name": '"zk-agent.name" (dict "Release" .Release "Values" .Values.a)'}
        self.assertEqual(self.include_in_parent(calls), {"name": "locks"})
        self.pretend_installed(installed)
        self.assertEqual(self.include_in_parent(calls), {"name": "zk"})

    def test_changed_volumes_are_refused(self) -> None:
        self.pretend_installed(self.render("replicas=5,data.size=1536Mi"))
        for size in ("1.5Gi", "1610612736"):
            self.render(f"data.size={size}")
        for key, value in {"data.size": "20Gi", "data.storageClass": "fast", "log.enabled": "true"}.items():
            self.assertRaisesRegex(RenderError, f"keep {key}=", self.render, f"data.size=1536Mi,{key}={value}")
        self.assertRaisesRegex(RenderError, "expand them .*grow-a-kubernetes-volume", self.render, "data.size=20Gi")

    def test_unquoted_numbers_keep_their_digits(self) -> None:
        values = """
            image: {tag: 20270101}
            tls: {secret: 20270102, plain: false}
            data: {size: 8000000000, storageClass: 20270103}
            backup: {schedule: "@daily", claim: c, keep: 1000000}
            handOver: 2000000
            terminationGracePeriod: 3000000
        """
        objects = self.render(values_file=values)
        manifests = json.dumps(objects)
        self.assertNotRegex(manifests, r"\de\+\d")
        for text in (':20270101"', '"20270102"', '"20270103"', '"1000000"', '"2000000"'):
            self.assertIn(text, manifests)
        self.pretend_installed(objects)
        self.render(values_file=values)

    def test_placeholders_reach_the_manifests(self) -> None:
        self.pretend_installed(self.render("data.storageClass=fast"))
        for placeholder in ("${VALUE}", "$VALUE", "1${VALUE}", "<path:a#b>", "__VALUE__", "VALUE"):
            values = {
                "podLabels": {"version": placeholder, placeholder: "a"},
                "jobPodLabels": {"version": placeholder},
                "resources": {"limits": {"memory": placeholder, "cpu": 1}, "requests": {"cpu": placeholder}},
                "data": {"size": placeholder, "storageClass": placeholder},
            }
            objects = self.render(values_file=json.dumps(values))
            self.assertEqual(json.dumps(objects["StatefulSet"]).count(placeholder), 6)
        self.assertRaisesRegex(RenderError, "not a valid label", self.render, "podLabels.owner=ann@example.com")

    def test_backups_share_the_selinux_level_or_ask_for_one(self) -> None:
        (self.chart / "templates/notes.yaml").write_text(
            'kind: Notes\nmetadata: {name: notes}\ntext: {{ include "zk-agent/templates/NOTES.txt" . | toJson }}'
        )
        backup = "backup.schedule=@daily,backup.claim=c"
        self.assertIn("SELinux", str(self.render(backup)["Notes"]))
        shared = self.render(backup, 'podSecurityContext: {seLinuxOptions: {level: "s0:c1,c2"}}')
        for owner in (shared["StatefulSet"]["zk"], shared["CronJob"]["zk-backup"]["spec"]["jobTemplate"]):
            context = owner["spec"]["template"]["spec"]["securityContext"]
            self.assertEqual(context["seLinuxOptions"], {"level": "s0:c1,c2"})
        for objects in (shared, self.render(), self.render(f"{backup},assignedUser=true")):
            self.assertNotIn("SELinux", str(objects["Notes"]))

    def test_list_is_replaced_only_if_changed_and_after_a_trial(self) -> None:
        self.pretend_installed(self.render())
        for replicas in (3, 5):
            lists = self.render(f"replicas={replicas}")["ConfigMap"]
            trial, real = (lists[name]["metadata"]["annotations"] for name in ("zk-servers-trial", "zk-servers"))
            self.assertLess(int(trial["helm.sh/hook-weight"]), int(real["helm.sh/hook-weight"]))
            for annotations in (trial, real):
                self.assertEqual("pre-upgrade" in annotations["helm.sh/hook"], replicas != 3)
                self.assertIn("pre-rollback", annotations["helm.sh/hook"])

    def test_all_job_pods_get_labels_and_annotations(self) -> None:
        self.pretend_installed({"PersistentVolumeClaim": {"c": {"metadata": {"name": "c"}}}})
        objects = self.render(
            "jobPodLabels.a=b,jobPodAnnotations.c=d,backup.schedule=@daily,backup.claim=c,restore.claim=c"
        )
        backup = objects["CronJob"]["zk-backup"]["spec"]["jobTemplate"]
        jobs = [backup, objects["Job"]["zk-shrink"], objects["Job"]["zk-restore"]]
        for pod in [objects["Pod"]["zk-test"], *(job["spec"]["template"] for job in jobs)]:
            self.assertEqual(pod["metadata"]["labels"]["a"], "b")
            self.assertEqual(pod["metadata"]["labels"]["app.kubernetes.io/name"], "zk-agent-job")
            self.assertEqual(pod["metadata"]["annotations"]["c"], "d")

    def test_argo_cd_gets_ordered_hooks_and_complete_claims(self) -> None:
        objects = self.render("log.enabled=true")
        lists = objects["ConfigMap"]
        for wave, hook in enumerate([lists["zk-servers-trial"], lists["zk-servers"], objects["Job"]["zk-shrink"]], -2):
            annotations = hook["metadata"]["annotations"]
            self.assertEqual(annotations["argocd.argoproj.io/hook"], "PreSync")
            self.assertEqual(int(annotations.get("argocd.argoproj.io/sync-wave", 0)), wave)
        claims = objects["StatefulSet"]["zk"]["spec"]["volumeClaimTemplates"]
        self.assertEqual(
            [(claim["apiVersion"], claim["kind"]) for claim in claims], [("v1", "PersistentVolumeClaim")] * 2
        )

    def test_restore_without_a_cluster_names_the_alternative(self) -> None:
        self.assertRaisesRegex(RenderError, "see Argo CD", self.render, "restore.claim=c")


if __name__ == "__main__":
    unittest.main()
