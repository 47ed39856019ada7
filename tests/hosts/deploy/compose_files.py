#!/usr/bin/env python3
"""Runs Compose files that were written for the official, Bitnami and Confluent images.

Goal: with only the image changed, each server becomes healthy and keeps its data when its container is recreated.
Where that is impossible, the remedy from the log or from the image's page is enough.
Method: a Docker engine in namespaces of its own runs the files in compose/.
Needs root, `tests/setup.sh`, and both images in $IMAGES (target/oci).
"""

import os
import re
import shutil
import sys
import time
import unittest
from pathlib import Path

sys.path.insert(0, str(Path(__file__).resolve().parents[2] / "lib"))
from isolation import CommandError, isolate, run, start_daemon, succeeds
from zk import wait

TOP = Path(__file__).resolve().parents[3]
ARCHIVES = Path(os.environ.get("IMAGES") or Path(os.environ.get("CARGO_TARGET_DIR", TOP / "target")) / "oci")
MINIMAL = "zk-agent"
BUSYBOX = "zk-agent-busybox"
LOGIN = ("--user", "app", "--password-file", "/dev/stdin")
PASSWORD = "example"
SCRATCH = isolate()


def setUpModule() -> None:
    os.environ["DOCKER_HOST"] = f"unix://{SCRATCH}/docker.sock"
    log = SCRATCH / "docker.log"
    options = ["--host", os.environ["DOCKER_HOST"], "--iptables=false", "--bridge=none"]
    engine = start_daemon(log, "dockerd", "--data-root", SCRATCH / "docker", *options)
    unittest.addModuleCleanup(engine.wait)
    unittest.addModuleCleanup(engine.terminate)
    wait("the engine", lambda: succeeds("docker", "version"), log.read_text)
    for image in (MINIMAL, BUSYBOX):
        loaded = run("docker", "load", "--quiet", "--input", ARCHIVES / f"{image}.tar")
        run("docker", "tag", loaded.split()[-1], image)


class ComposeTests(unittest.TestCase):
    def use(self, name: str, image: str = BUSYBOX, servers: tuple[str, ...] = ("zookeeper",)) -> None:
        """Copies a Compose file to a project directory, and changes its image."""
        self.directory = SCRATCH / self.id().split(".")[-1]
        shutil.copytree(TOP / "tests/hosts/deploy/compose", self.directory)
        self.file = self.directory / f"{name}.yaml"
        self.servers = [f"{self.directory.name}_{service}_1" for service in servers]
        self.edit("image: .*", f"image: {image}")
        self.addCleanup(self.compose, "down", "--volumes")

    def edit(self, pattern: str, replacement: str) -> None:
        text, count = re.subn(pattern, replacement, self.file.read_text())
        self.assertTrue(count, pattern)
        self.file.write_text(text)

    def add_to_service(self, line: str) -> None:
        self.edit("(image: .*)", rf"\1\n    {line}")

    def compose(self, *arguments: str) -> str:
        return run("docker-compose", "--file", self.file, *arguments)

    def states(self, field: str) -> list[str]:
        return run("docker", "inspect", "--format", f"{{{{json .State.{field}}}}}", *self.servers).splitlines()

    def zkctl(self, *arguments: str) -> str:
        return run("docker", "exec", "--interactive", self.servers[0], "zkctl", *arguments, stdin=PASSWORD)

    def are_healthy(self) -> bool:
        # Each query starts a process, so frequent polling would slow the servers down.
        time.sleep(1)
        return set(self.states("Health.Status")) == {'"healthy"'}

    def start(self) -> None:
        self.compose("up", "--detach")
        wait("healthy servers", self.are_healthy, lambda: f"{self.states('Health')}\n{self.compose('logs')}")

    def refusal(self, pattern: str) -> str:
        """Expects the server to refuse to start, and returns the part of its log that matches."""
        self.compose("up", "--detach")
        self.assertEqual(run("docker", "wait", self.servers[0]), "78")
        log = self.compose("logs")
        found = re.search(pattern, log)
        assert found, log
        return found[0]

    def assert_keeps_data(self, *options: str) -> None:
        self.start()
        self.zkctl(*options, "create", "/kept", "value")
        self.compose("stop")
        self.assertEqual(set(self.states("ExitCode")), {"0"})
        # Unlike `up --force-recreate`, this does not pass anonymous volumes on to the new container.
        self.compose("down")
        self.start()
        self.assertEqual(self.zkctl(*options, "get", "/kept"), "value")

    def test_official_standalone(self) -> None:
        self.use("official-standalone")
        self.assert_keeps_data()
        self.assertEqual(wait("the setup", lambda: self.zkctl("get", "/application"), ignore=CommandError), "ready")

    def test_official_ensemble(self) -> None:
        self.use("official-ensemble", servers=("zoo1", "zoo2", "zoo3"))
        self.assert_keeps_data()
        run("docker", "stop", *self.servers[1:])
        wait("a failed status", lambda: not succeeds("docker", "exec", self.servers[0], "zkServer.sh", "status"))

    def test_official_bind_mount(self) -> None:
        self.use("official-bind-mount")
        chown = self.refusal(r"(?m)chown -R \d+:\d+(?=` on the volume$)")
        run(*chown.split(), self.directory / "data")
        self.assert_keeps_data()

    def test_official_java_env(self) -> None:
        self.use("official-java-env")
        script = self.directory / "conf/java.env"
        simple = script.read_text()
        script.write_text(f"{simple}. /conf/more.env\n")
        self.refusal("java.env:2: .* move the script's -D options to the environment variable SERVER_JVMFLAGS")
        script.write_text(simple)
        self.assert_keeps_data("-s", "localhost:2182", *LOGIN)
        self.assertRaises(CommandError, self.zkctl, "-s", "localhost:2182", "get", "/kept")

        self.compose("down")
        script.chmod(0o600)
        self.refusal("cannot read /conf/java.env.*`chown -R 1000`")
        self.compose("down")
        script.parent.chmod(0o750)
        self.refusal("cannot read /conf/.*`chown -R 1000`")
        run("chown", "-R", "1000", script.parent)
        self.start()

    def test_bitnami_standalone(self) -> None:
        self.use("bitnami-standalone")
        self.assert_keeps_data()

    def test_bitnami_existing_volume(self) -> None:
        self.use("bitnami-existing-volume")
        (self.directory / "data/data").mkdir(parents=True)
        run("chown", "-R", "1001:0", self.directory / "data")
        self.add_to_service(self.refusal(r'user: "\d+:\d+"'))
        self.assert_keeps_data(*LOGIN)
        self.assertRaises(CommandError, self.zkctl, "get", "/kept")

    def test_bitnami_ensemble(self) -> None:
        self.use("bitnami-ensemble", servers=("zoo1", "zoo2", "zoo3"))
        self.assert_keeps_data()
        self.assertEqual(len(self.zkctl("members").splitlines()), 3)

    def test_confluent_standalone(self) -> None:
        self.use("confluent-standalone")
        self.assert_keeps_data("-s", "localhost:32181")

    def test_confluent_cub(self) -> None:
        self.use("confluent-cub", MINIMAL)
        guide = (TOP / "docs/guides/switch-from-another-image.md").read_text()
        [replacement] = re.findall(r"`cub`.*`(test: .*)`", guide)
        self.edit("test: .*", replacement)
        self.assert_keeps_data("-s", "localhost:22181")

    def test_confluent_tls(self) -> None:
        self.use("confluent-tls", MINIMAL)
        secrets = self.directory / "secrets"
        secrets.mkdir()
        os.chown(secrets, 1000, 1000)
        inside = "/etc/zookeeper/secrets"
        self.compose("run", "--rm", "--entrypoint=zkctl", "zookeeper", "tls", "init", "--dir", inside, "zookeeper")
        self.assert_keeps_data("-s", "zookeeper:2182", "--ca", f"{inside}/ca.pem", "--cert", f"{inside}/client.pem")

    def test_existing_data_wins_over_an_empty_volume(self) -> None:
        self.use("confluent-standalone")
        self.edit(r"volumes: \[.*", 'volumes: ["data:/data", "log:/datalog"]')
        self.start()
        self.zkctl("-s", "localhost:32181", "create", "/kept", "value")
        self.compose("down")
        self.edit(r"volumes: \[", 'volumes: ["/var/lib/zookeeper/data", ')
        self.start()
        self.assertEqual(self.zkctl("-s", "localhost:32181", "get", "/kept"), "value")
        self.assertIn("not on the volume at /var/lib/zookeeper/data", self.compose("logs"))

    def test_files_in_bitnamis_directory_are_not_ignored(self) -> None:
        self.use("official-java-env")
        conf = "/opt/bitnami/zookeeper/conf"
        self.edit(":/conf:", f":{conf}:")
        self.refusal("/conf/jaas.conf.* the Java options of .* in /opt/bitnami/zookeeper/conf")
        (self.directory / "conf/java.env").unlink()
        with (self.directory / "conf/zoo.cfg").open("a") as config:
            config.write(f"java.security.auth.login.config={conf}/jaas.conf\nsessionRequireClientSASLAuth=true\n")
        self.add_to_service(f"environment: [{self.refusal('ZOO_CONF_DIR=.*')}]")
        self.start()
        self.assertEqual(self.zkctl("-s", "localhost:2182", *LOGIN, "ls", "/"), "zookeeper")

    def test_variables_with_dots_survive_a_shell(self) -> None:
        self.use("bitnami-standalone")
        self.add_to_service('command: [sh, -c, "true && exec /opt/bitnami/scripts/zookeeper/run.sh"]')
        self.start()
        self.assertEqual(run("docker", "exec", self.servers[0], "sh", "-c", "echo ruok | nc localhost 2181"), "imok")

    def test_a_setting_appended_after_the_entry_point_is_not_lost(self) -> None:
        self.use("official-java-env")
        self.edit(":/conf:", ":/unused:")
        script = "/docker-entrypoint.sh; echo enforce.auth.enabled=true >> /conf/zoo.cfg; zkServer.sh start-foreground"
        self.add_to_service(f'command: [bash, -c, "{script}"]')
        self.refusal(r"move them to \$ZOO_CFG_EXTRA")

    def test_an_empty_start_below_a_parent_mount_is_reported(self) -> None:
        self.use("confluent-standalone")
        self.edit(r"volumes: \[.*", 'volumes: ["data:/var/lib/zookeeper"]')
        self.start()
        self.assertIn("anonymous volumes", self.compose("logs"))
        self.compose("down")
        self.start()
        self.assertNotIn("anonymous volumes", self.compose("logs"))

    def test_zkserver_accepts_a_configuration_path(self) -> None:
        self.use("official-java-env")
        (self.directory / "conf/java.env").unlink()
        self.edit(":/conf:", ":/other:")
        self.add_to_service("command: zkServer.sh start-foreground /other/zoo.cfg")
        self.edit("status", "--config, /other, status")
        self.start()

    def test_bash_features_work_in_commands_and_health_checks(self) -> None:
        self.use("bash-statefulset")
        self.start()
        self.assertEqual(run("docker", "exec", self.servers[0], "cat", "/tmp/ordinal"), "2")

    def test_kerberos(self) -> None:
        self.use("official-kerberos")
        realm = self.directory / "kerberos"
        in_realm = ("env", "--chdir", str(realm), "KRB5_CONFIG=krb5.conf", "KRB5_KDC_PROFILE=krb5.conf")
        run(*in_realm, "kdb5_util", "create", "-s", "-P", PASSWORD)
        for principal, keytab in (("zookeeper/localhost", "server.keytab"), ("alice", "alice.keytab")):
            run(*in_realm, "kadmin.local", "addprinc", "-randkey", principal)
            run(*in_realm, "kadmin.local", "ktadd", "-k", keytab, principal)
            os.chown(realm / keytab, 1000, 1000)
        kdc = start_daemon(realm / "kdc.log", *in_realm, "krb5kdc", "-n")
        self.addCleanup(kdc.wait)
        self.addCleanup(kdc.terminate)
        wait("the KDC", lambda: succeeds(*in_realm, "kinit", "-c", "MEMORY:", "-kt", "alice.keytab", "alice"))

        login = ("-s", "localhost", "--kerberos", "--keytab", "/kerberos/alice.keytab")
        self.assert_keeps_data(*login)
        self.assertIn("alice", self.zkctl(*login, "whoami"))
        self.assertRaises(CommandError, self.zkctl, "get", "/kept")

    def test_zkserver_prefers_its_argument_to_the_variables(self) -> None:
        self.use("official-java-env")
        (self.directory / "conf/java.env").unlink()
        (self.directory / "conf/zoo.cfg").rename(self.directory / "conf/zk.conf")
        (self.directory / "conf/template.cfg").write_text("clientPort=PORT\n")
        self.add_to_service("environment: [ZOOCFG=template.cfg]")
        self.add_to_service("command: zkServer.sh start-foreground /conf/zk.conf")
        self.edit("status", "status, zk.conf")
        self.start()

    def test_busybox_comes_with_its_license_and_source(self) -> None:
        script = """
            cd /usr/share/doc/busybox
            grep 'Version 2, June 1991' /usr/share/common-licenses/GPL-2
            test -s copyright
            cd source
            grep -E '^ [0-9a-f]{64} ' *.dsc | awk '{ print $1 "  " $3 }' | sha256sum -c
            busybox | grep -F "Debian $(sed -n 's/^Version: //p' *.dsc)"
        """
        run("docker", "run", "--rm", "--network=none", BUSYBOX, "sh", "-ec", script)


if __name__ == "__main__":
    unittest.main(verbosity=2)
