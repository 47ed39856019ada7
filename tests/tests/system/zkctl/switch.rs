//! Switching between ZooKeeper and zk-agent: guards, interruptions, and the settings of a rollback.
//!
//! Goal: the replaced server cannot start, an interrupted switch can be finished or reverted, and a
//! rollback gives ZooKeeper today's membership and protections.
//! Method: an export serves as ZooKeeper's data, and commands stand in for systemd. The search in
//! `tests/hosts/life` runs the same commands on booted hosts.

use std::fs;
use std::net::SocketAddr;
use std::os::unix::fs::PermissionsExt;
use std::path::PathBuf;
use std::process::{Command, Output, Stdio};

use zk_agent::disk::directory::layout::DataDir;
use zk_agent::disk::recovery::load::load;
use zk_config::stored_data::{AGENT_GUARD, ZOOKEEPER_GUARD};
use zk_core::Config;
use zk_tests::credentials::TestCredentials;
use zk_tests::ports::free_address;
use zk_tests::process::{self, TestProcess};
use zk_tests::program::{agent_binary, run};
use zk_tests::scratch::ScratchDir;
use zk_tests::server::{ServerKind, TestServer, TestServerOptions};
use zk_tests::tools::{ZooKeeperRelease, class_path};
use zk_tests::wait;

use super::{binary, isolate, zkctl};

/// A host with the files of a stopped ZooKeeper that has the znode `/before`.
struct Host {
    scratch: ScratchDir,
    address: SocketAddr,
}

impl Host {
    fn new() -> Host {
        let host = Host { scratch: ScratchDir::new("switch"), address: free_address() };
        let mut origin = TestServer::start(TestServerOptions::new(ServerKind::Ours));
        assert_eq!(zkctl(origin.address(), &["create", "/before"]).exit, 0);
        origin.terminate();
        let mut export = Command::new(agent_binary());
        export.args(["export", "--config"]).arg(origin.home().join("zoo.cfg"));
        run(export.arg(host.path("zookeeper")));
        host.write("zoo.cfg", &host.settings("zookeeper", "admin.enableServer=false\n"));
        host
    }

    fn path(&self, name: &str) -> PathBuf {
        self.scratch.path().join(name)
    }

    fn write(&self, name: &str, text: &str) {
        fs::write(self.path(name), text).unwrap();
    }

    fn settings(&self, data_dir: &str, more: &str) -> String {
        let data = self.path(data_dir);
        let port = self.address.port();
        format!(
            "dataDir={}\nclientPort={port}\nclientPortAddress=127.0.0.1\n{more}",
            data.display()
        )
    }

    /// Returns a command that starts `server` in the background, until this host is removed.
    fn starter(&self, server: &str) -> String {
        let wait = "while [ -e log ] && kill -0 $pid; do sleep 0.1; done; kill $pid";
        format!("touch log; ({server} & pid=$!; echo $pid > pid; {wait}) >> log 2>&1 &")
    }

    fn start_agent(&self) -> String {
        self.starter(&format!("{} --config agent.cfg", agent_binary().display()))
    }

    fn start_in_place(&self) -> TestProcess {
        let mut command = process::command(agent_binary());
        TestProcess::spawn(command.arg("--config").arg(self.path("zoo.cfg")), &self.path("log"))
    }

    fn migrate(&self, words: &[&str]) -> Output {
        let mut command = Command::new(binary());
        isolate(&mut command).args(["-o", "plain", "migrate"]).args(words);
        command.env("SYSTEMD_UNIT_PATH", self.path("units")).stdin(Stdio::null());
        command.arg("--to").arg(self.path("agent.cfg"));
        command.current_dir(self.scratch.path()).output().unwrap()
    }

    fn forth(&self, start: &str) -> Output {
        let data = self.path("agent").display().to_string();
        let words = ["from-zookeeper", "--conf", "zoo.cfg", "--data-dir", &data, "--yes"];
        self.migrate(&[&words[..], &["--stop", "true", "--start", start]].concat())
    }

    fn back(&self, start: &str, more: &[&str]) -> Output {
        let words = ["back-to-zookeeper", "--yes", "--stop", STOP, "--start", start];
        self.migrate(&[&words, more].concat())
    }

    /// Plans a rollback of a stopped zk-agent with these settings, on a host that never migrated.
    fn plan_rollback(&self, settings: &str, more: &[&str]) -> Output {
        fs::create_dir_all(self.path("agent")).unwrap();
        self.write("agent.cfg", &self.settings("agent", settings));
        self.back("false", &[&["--conf", "zoo.cfg", "--timeout=1"], more].concat())
    }

    fn has(&self, znode: &str) -> bool {
        zkctl(self.address, &["stat", znode]).exit == 0
    }

    fn is_zookeeper_guarded(&self) -> bool {
        self.path("zookeeper/version-2").join(ZOOKEEPER_GUARD).is_dir()
    }

    fn assert_agent_refuses(&self, words: &[&str]) {
        let mut command = process::command(agent_binary());
        command.args(words).arg("--config").arg(self.path("agent.cfg"));
        let mut agent = TestProcess::spawn(&mut command, &self.path("refusal"));
        assert_eq!(agent.wait_exit().code(), Some(78), "{words:?}: {}", agent.output());
        assert!(agent.output().contains("rolled back to ZooKeeper"), "{}", agent.output());
    }
}

const STOP: &str = "pid=$(cat pid); kill $pid; while [ -e /proc/$pid/fd/1 ]; do sleep 0.05; done";
/// A start command that interrupts zkctl.
const INTERRUPT: &str = "kill -KILL $PPID";

fn says(output: &Output, exit: Option<i32>, parts: &[&str]) -> String {
    let text = String::from_utf8_lossy(&[&output.stdout[..], &output.stderr].concat()).into_owned();
    let has_all = parts.iter().all(|part| text.contains(part));
    assert!(
        output.status.code() == exit && has_all,
        "{exit:?} {parts:?}: {}\n{text}",
        output.status
    );
    text
}

#[test]
fn an_interrupted_migration_is_finished_by_repeating_it_and_ends_with_a_backup() {
    let host = Host::new();
    says(&host.forth(INTERRUPT), None, &[]);
    assert!(host.is_zookeeper_guarded());
    says(&host.forth(&host.start_agent()), Some(0), &["is serving"]);
    assert!(host.has("/before") && host.is_zookeeper_guarded());
    assert_eq!(fs::read_dir(host.path("agent-backup")).unwrap().count(), 1);

    assert_eq!(zkctl(host.address, &["create", "/since"]).exit, 0);
    says(&host.forth("false"), Some(0), &["already serving"]);
    assert!(host.has("/since"));
}

#[test]
fn a_migration_whose_server_never_ran_is_reverted_by_a_rollback() {
    let host = Host::new();
    says(&host.forth(INTERRUPT), None, &[]);
    says(&host.back(INTERRUPT, &[]), None, &["nothing needs to be exported"]);
    assert!(!host.is_zookeeper_guarded());
    host.assert_agent_refuses(&[]);
}

#[test]
fn zk_agent_does_nothing_with_its_outdated_files_after_a_rollback() {
    let host = Host::new();
    says(&host.forth(&host.start_agent()), Some(0), &[]);
    assert_eq!(zkctl(host.address, &["create", "/since"]).exit, 0);
    says(&host.back(INTERRUPT, &[]), None, &["exported"]);
    assert!(!host.is_zookeeper_guarded());
    // The port is taken, as it would be by ZooKeeper. That must not hide the real cause.
    let listener = std::net::TcpListener::bind(host.address).unwrap();
    let backups = host.path("later").display().to_string();
    for words in [&[][..], &["set-aside"], &["recover"], &["backup", "--to", &backups]] {
        host.assert_agent_refuses(words);
    }
    drop(listener);

    says(&host.forth(&host.start_agent()), Some(0), &["copying"]);
    assert!(host.has("/since") && !host.path("agent/zk-agent").join(AGENT_GUARD).exists());
}

#[test]
fn a_failed_rollback_restores_both_guards_and_zookeepers_configuration() {
    let host = Host::new();
    says(&host.forth(&host.start_agent()), Some(0), &[]);
    let before = fs::read(host.path("zoo.cfg")).unwrap();
    host.write("agent.cfg", &host.settings("agent", "maxSessionTimeout=90000\n"));
    says(&host.back("false", &[]), Some(1), &["maxSessionTimeout=90000", "were reverted"]);
    assert_eq!(fs::read(host.path("zoo.cfg")).unwrap(), before);
    assert!(host.is_zookeeper_guarded());
    says(&host.forth(&host.start_agent()), Some(0), &["nothing needs to be copied"]);
    assert!(host.has("/before"));
}

#[test]
fn a_zookeeper_that_was_installed_later_does_not_count_as_current() {
    let host = Host::new();
    says(&host.forth(&host.start_agent()), Some(0), &[]);
    run(Command::new("sh").args(["-c", STOP]).current_dir(host.scratch.path()));
    fs::remove_file(host.path("agent.cfg.migrated-from")).unwrap();
    fs::remove_dir_all(host.path("zookeeper")).unwrap();
    fs::create_dir_all(host.path("zookeeper/version-2")).unwrap();
    host.write("zookeeper/version-2/snapshot.0", "");
    host.write("zookeeper/version-2/log.1", "");
    says(&host.migrate(&["guard", "--conf", "zoo.cfg"]), Some(10), &["outdated or empty files"]);
    assert!(!host.path("agent/zk-agent").join(AGENT_GUARD).exists());
}

#[test]
fn a_host_without_guards_gets_one_on_request() {
    let host = Host::new();
    says(&host.forth(&host.start_agent()), Some(0), &[]);
    fs::remove_dir_all(host.path("zookeeper/version-2").join(ZOOKEEPER_GUARD)).unwrap();
    fs::remove_file(host.path("agent.cfg.migrated-unit")).unwrap();
    says(&host.forth("false"), Some(10), &["run zkctl migrate guard"]);
    says(&host.migrate(&["guard"]), Some(0), &["keeps ZooKeeper from starting"]);
    assert!(host.is_zookeeper_guarded() && host.has("/before"));
}

#[test]
fn an_import_that_was_interrupted_still_guards_zookeepers_files() {
    let host = Host::new();
    let mut dir = DataDir::open(&host.path("zookeeper"), None, 0, 0).unwrap();
    load(&mut dir, &Config::default()).unwrap();
    assert!(dir.identity().imported_zxid.is_some() && !host.is_zookeeper_guarded());
    drop(dir);

    let _agent = host.start_in_place();
    wait::until("the server serves", || host.has("/before"));
    assert!(host.is_zookeeper_guarded());
}

#[test]
fn a_start_adds_a_missing_guard_unless_zookeeper_has_written_since_the_import() {
    let host = Host::new();
    let start_without_guard = || {
        let _ = fs::remove_dir_all(host.path("zookeeper/version-2").join(ZOOKEEPER_GUARD));
        let _agent = host.start_in_place();
        wait::until("the server serves", || host.has("/before"));
    };
    start_without_guard();
    start_without_guard();
    assert!(host.is_zookeeper_guarded());
    host.write("zookeeper/version-2/log.100000001", "");
    start_without_guard();
    assert!(!host.is_zookeeper_guarded());
}

#[test]
fn a_server_that_has_lost_its_files_does_not_import_the_outdated_ones_again() {
    let host = Host::new();
    let agent = host.start_in_place();
    wait::until("the server serves", || host.has("/before"));
    drop(agent);
    fs::remove_dir_all(host.path("zookeeper/zk-agent")).unwrap();
    for _ in 0..2 {
        let mut refused = host.start_in_place();
        assert_eq!(refused.wait_exit().code(), Some(78));
        assert!(refused.output().contains("lack every write since"), "{}", refused.output());
    }

    fs::remove_dir_all(host.path("zookeeper/version-2").join(ZOOKEEPER_GUARD)).unwrap();
    let _agent = host.start_in_place();
    wait::until("the server serves", || host.has("/before"));
}

#[test]
fn repeating_a_migration_does_not_approve_a_server_that_skips_acls() {
    let host = Host::new();
    let server = format!("{} --config agent.cfg -Dzookeeper.skipACL=yes", agent_binary().display());
    says(&host.forth(&format!("{} {INTERRUPT}", host.starter(&server))), None, &[]);
    wait::until("the server serves", || host.has("/before"));
    says(&host.forth("false"), Some(1), &["skipACL=yes", "it was stopped"]);
}

#[test]
#[ignore = "slow"]
fn the_first_member_of_a_stopped_ensemble_is_switched_without_a_quorum() {
    let host = Host::new();
    let member = |id| format!("server.{id}={}:{}\n", free_address(), free_address().port());
    let members = String::from_iter((1..=3).map(member));
    let more = format!("admin.enableServer=false\ninitLimit=10\nsyncLimit=5\n{members}");
    host.write("zoo.cfg", &host.settings("zookeeper", &more));
    host.write("zookeeper/myid", "1\n");
    says(&host.forth(INTERRUPT), None, &[]);
    let data = host.path("agent").display().to_string();
    let start = host.start_agent();
    let words = ["from-zookeeper", "--conf", "zoo.cfg", "--data-dir", &data, "--yes", "--force"];
    let forced = host.migrate(&[&words[..], &["--stop", "true", "--start", &start]].concat());
    says(&forced, Some(0), &["has no quorum"]);
    assert!(host.is_zookeeper_guarded());
}

#[test]
fn a_first_migration_does_not_replace_a_server_that_is_in_use() {
    let host = Host::new();
    says(&host.forth(&host.start_agent()), Some(0), &[]);
    assert_eq!(zkctl(host.address, &["create", "/since"]).exit, 0);
    // This is how a member looks that has joined later, once ZooKeeper is installed on its host.
    fs::remove_dir_all(host.path("zookeeper/version-2").join(ZOOKEEPER_GUARD)).unwrap();
    fs::remove_file(host.path("agent.cfg.migrated-from")).unwrap();
    says(&host.forth("false"), Some(10), &["zk-agent already has data of its own"]);
    assert!(host.has("/since"));
}

#[test]
fn a_rollback_plans_the_current_membership_and_access_settings() {
    let host = Host::new();
    let members =
        |count| String::from_iter((1..=count).map(|id| format!("server.{id}=127.0.0.{id}:1:2\n")));
    let limits = "initLimit=5\nsyncLimit=5\n";
    let old = format!("{limits}{}superUser=gone\nsnapCount=7\n", members(3));
    host.write("zoo.cfg", &host.settings("zookeeper", &old));
    host.write("zookeeper/myid", "1");
    fs::create_dir(host.path("agent")).unwrap();
    host.write("agent/myid", "5");
    let today = format!("{limits}{}enforceQuota=true\nadmin.trustedUsers=root\n", members(5));
    says(&host.plan_rollback(&today, &[]), Some(10), &["is not serving", "server.5=127.0.0.5"]);
    for more in [&["-n", "--force"][..], &["-n", "--force", "--options-taken"]] {
        let changes =
            ["set\t-\tserver.5=", "remove\t-\tsuperUser=gone", "enforceQuota=true", "myid=5"];
        let text = says(&host.plan_rollback(&today, more), Some(0), &changes);
        assert!(!text.contains("snapCount") && !text.contains("trustedUsers"), "{text}");
    }

    for option in ["skipACL=yes", "allowSaslFailedClients=true"] {
        host.write("java.env", &format!("\nJVMFLAGS=-Dzookeeper.{option}\n"));
        let refused = host.plan_rollback(&today, &["--force", "--options-taken"]);
        says(&refused, Some(10), &["remove the Java options", "java.env:2", "nothing was changed"]);
    }
}

#[test]
fn a_rollback_drops_no_protection_unasked() {
    let host = Host::new();
    let private = "agent.privateSubtrees=true\n";
    let loss = "ZooKeeper has no agent.privateSubtrees";
    says(&host.plan_rollback(private, &["-n"]), Some(0), &[loss]);
    says(
        &host.plan_rollback(private, &["--options-taken"]),
        Some(9),
        &[loss, "--drop-protections"],
    );

    host.write("users", "bob:secret\n");
    let users = format!("sasl.users={}\n", host.path("users").display());
    let option = "needs the Java options -Djava.security.auth.login.config=";
    says(&host.plan_rollback(&users, &[]), Some(10), &[option]);
    assert!(!host.is_zookeeper_guarded() && !host.path("from-zk-agent").exists());
}

/// Goal: ZooKeeper admits the same clients after the rollback of a server that was secured later.
#[test]
#[ignore = "needs Apache ZooKeeper"]
fn a_secured_server_is_rolled_back_with_its_certificates_and_users() {
    let host = Host::new();
    let files = TestCredentials::new();
    says(&host.forth(&host.start_agent()), Some(0), &[]);
    run(Command::new("sh").args(["-c", STOP]).current_dir(host.scratch.path()));
    let users = files.write("users", "bob:bob \"secret\"\n");
    let secured = format!(
        "dataDir={}\nsecureClientPort={}\nsecureClientPortAddress=127.0.0.1\n\
         ssl.keyStore.location={}\nssl.trustStore.location={}\nssl.clientAuth=want\n\
         sasl.users={}\nenforce.auth.enabled=true\nenforce.auth.schemes=sasl,x509\n",
        host.path("agent").display(),
        host.address.port(),
        files.server.display(),
        files.ca.display(),
        users.display()
    );
    host.write("agent.cfg", &secured);
    says(&host.forth(&host.start_agent()), Some(0), &[]);

    let jaas = host.path("from-zk-agent/jaas.conf");
    let java = format!(
        "java -Xmx200m -Djava.security.auth.login.config={} -cp '{}' \
         org.apache.zookeeper.server.quorum.QuorumPeerMain zoo.cfg",
        jaas.display(),
        class_path(ZooKeeperRelease::Current)
    );
    says(&host.back(&host.starter(&java), &[]), Some(0), &[]);
    assert_eq!(jaas.metadata().unwrap().permissions().mode() & 0o777, 0o600);
    let tls = |words: &[&str]| {
        zkctl(host.address, &[&["--ca", files.ca.to_str().unwrap()], words].concat())
    };
    assert!(!tls(&["srvr"]).out.contains("zk-agent"));
    assert_eq!(tls(&["stat", "/before"]).exit, 6);
    let password = files.write("password", "bob \"secret\"").display().to_string();
    assert_eq!(tls(&["--user", "bob", "--password-file", &password, "stat", "/before"]).exit, 0);
    assert_eq!(tls(&["--cert", files.client.to_str().unwrap(), "stat", "/before"]).exit, 0);
    host.assert_agent_refuses(&[]);

    // The next migration returns to the files that the ensemble jobs manage.
    let data = host.path("agent").display().to_string();
    let again = ["from-zookeeper", "--conf", "zoo.cfg", "--data-dir", &data, "--yes"];
    let commands = ["--stop", STOP, "--start", &host.start_agent()];
    let certificate =
        ["--ca", files.ca.to_str().unwrap(), "--cert", files.client.to_str().unwrap()];
    says(&host.migrate(&[&again[..], &commands, &certificate].concat()), Some(0), &[]);
    let settings = fs::read_to_string(host.path("agent.cfg")).unwrap();
    assert!(!settings.contains("from-zk-agent") && settings.contains("sasl.users"), "{settings}");
    assert_eq!(tls(&["--user", "bob", "--password-file", &password, "stat", "/before"]).exit, 0);
}
