//! `zkctl tls enable`: a running ensemble gets TLS, and its clients notice nothing.
//!
//! Each server has its own loopback address as its host. Test programs replace `ssh` and
//! `systemctl`: one runs commands in the server's directory, the other asks the test for a restart.

use std::io::Write;
use std::net::{SocketAddr, TcpStream};
use std::os::unix::fs::{PermissionsExt, symlink};
use std::path::{Path, PathBuf};
use std::process::{Child, Stdio};

use zk_tests::ensemble::load::{RecordedWorkload, ServerAccess, WorkloadPlan};
use zk_tests::ensemble::{TestEnsemble, TestMember};
use zk_tests::history::CheckedGuarantees;
use zk_tests::ports::free_address;
use zk_tests::program::agent_binary;
use zk_tests::rolling::{CONFIG_LINES, host};
use zk_tests::scratch::ScratchDir;
use zk_tests::server::ServerKind;
use zk_tests::wait;
use zk_tests::wait::DEADLINE;
use zkclient::{Client, Settings};

use super::{Ran, command, finish};

/// As in the tests of TLS between servers.
const PROMISES: CheckedGuarantees = CheckedGuarantees {
    linearizable_sync: false,
    linearizable_reads: false,
    session_order: false,
    expiry_slack_ms: Some(4_000),
};

/// Runs a command as on a host: HOST COMMAND.
const SSH: &str = "#!/bin/sh
cd \"TOP/hosts/$1\" && HOST=$1 PATH=\"TOP:BIN:$PATH\" exec sh -c \"$2\"
";

/// Requests a restart by a file, which the test removes when it is done. Fails if the test wants it
/// to.
const SYSTEMCTL: &str = "#!/bin/sh
[ \"$*\" = 'restart zk-agent' ] || exit 9
asked=TOP/asked/$HOST
touch \"$asked\"
for _ in $(seq 1200); do [ -e \"$asked\" ] || break; sleep 0.05; done
[ ! -e TOP/fails ] || { echo 'Job for zk-agent.service failed.' >&2; exit 1; }
";

/// The outcome of a requested restart.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Fault {
    /// It happens.
    Done,
    /// It does not, and `tls enable` ends at once by SIGKILL.
    Killed,
    /// The server ends, and does not start.
    Failed,
}

/// Hosts with a server each.
struct Hosts {
    ensemble: TestEnsemble,
    folder: ScratchDir,
    secure_port: u16,
}

impl Hosts {
    fn start(count: usize) -> Hosts {
        let folder = ScratchDir::new("tls-enable");
        let top = folder.path().display().to_string();
        let bin = agent_binary();
        let bin = bin.parent().expect("it lies in a folder").display().to_string();
        for (name, text) in [("ssh", SSH), ("systemctl", SYSTEMCTL)] {
            let path = folder.path().join(name);
            let text = text.replace("TOP", &top).replace("BIN", &bin);
            std::fs::write(&path, text).expect("a test can write its files");
            std::fs::set_permissions(&path, PermissionsExt::from_mode(0o755)).expect("its own");
        }
        for name in ["asked", "hosts"] {
            std::fs::create_dir(folder.path().join(name)).expect("a folder");
        }
        let member = |id| {
            let mut member =
                TestMember::new(id, ServerKind::Ours).on_own_host().with_client_address();
            member.client.set_ip(member.quorum.ip());
            member
        };
        let members: Vec<TestMember> = (1..=count).map(member).collect();
        let ensemble = TestEnsemble::start_with(&members, |at, mut options| {
            // A standalone server has no list.
            options.config.retain(|line| count > 1 || !line.starts_with("server."));
            let own = ["clientPortAddress", "secureClientPortAddress"];
            options.config.extend(own.map(|key| format!("{key}={}", host(at))));
            options.lines(&CONFIG_LINES)
        });
        for (at, server) in ensemble.servers.iter().enumerate() {
            symlink(server.home(), folder.path().join("hosts").join(host(at))).expect("a link");
        }
        Hosts { ensemble, folder, secure_port: free_address().port() }
    }

    fn file(&self, name: &str) -> PathBuf {
        self.folder.path().join(name)
    }

    fn settings(&self, at: usize) -> String {
        std::fs::read_to_string(self.ensemble.servers[at].home().join("zoo.cfg")).expect("a file")
    }

    /// Returns whether a server's file has been changed, but its restart has not been confirmed.
    fn is_interrupted(&self, at: usize) -> bool {
        self.ensemble.servers[at].home().join("zoo.cfg.before-restart").exists()
    }

    /// `tls init` for these hosts.
    fn certify(&self, hosts: &[String]) {
        let dir = self.file("tls").display().to_string();
        let mut words = vec!["tls", "init", "--dir", &dir];
        words.extend(hosts.iter().map(String::as_str));
        let ran = finish(piped("localhost:1", &words));
        assert_eq!(ran.exit, 0, "{ran:?}");
    }

    fn spawn(&self, more: &[&str]) -> Child {
        let [dir, ssh] = ["tls", "ssh"].map(|name| self.file(name).display().to_string());
        let port = self.secure_port.to_string();
        let words =
            ["tls", "enable", "--dir", &dir, "--ssh", &ssh, "--conf", "zoo.cfg", "--port", &port];
        let servers: Vec<String> =
            self.ensemble.servers.iter().map(|server| server.address().to_string()).collect();
        piped(&servers.join(","), &[&words, more].concat())
    }

    /// Runs `tls enable` to its end, and restarts the servers that it wants restarted. Returns which.
    fn enable(&mut self, more: &[&str], fault: impl Fn(usize) -> Fault) -> (Ran, Vec<usize>) {
        let mut child = self.spawn(more);
        let mut restarted = Vec::new();
        loop {
            let asked = |at: &usize| self.file("asked").join(host(*at)).exists();
            // Longer than zkctl itself waits for a member.
            let next = wait::within(DEADLINE * 3, || match child.try_wait() {
                Ok(Some(_)) => Some(None),
                _ => (0..self.ensemble.servers.len()).find(asked).map(Some),
            });
            let Some(next) = next else {
                child.kill().expect("it can be ended");
                panic!("it does not end: {:?}", child.wait_with_output());
            };
            let Some(at) = next else { break };
            match fault(restarted.len()) {
                Fault::Done => self.ensemble.restart_keeping_config(at),
                Fault::Killed => child.kill().expect("it runs"),
                Fault::Failed => {
                    if self.ensemble.servers[at].is_running() {
                        self.ensemble.servers[at].terminate();
                    }
                    std::fs::write(self.file("fails"), "").expect("a file");
                }
            }
            restarted.push(at);
            std::fs::remove_file(self.file("asked").join(host(at))).expect("it is there");
        }
        let output = child.wait_with_output().expect("it has ended");
        let text = |bytes| String::from_utf8(bytes).expect("text");
        let exit = output.status.code().unwrap_or(-1);
        (Ran { exit, out: text(output.stdout), error: text(output.stderr) }, restarted)
    }

    /// A call by TLS to one of the servers.
    fn by_tls(&self, at: usize, words: &[&str]) -> Ran {
        let file = |name: &str| self.file("tls").join(name).display().to_string();
        let ca = file("ca.pem");
        let cert = file("client.pem");
        let server = format!("{}:{}", host(at), self.secure_port);
        finish(piped(&server, &[&["--ca", &ca, "--cert", &cert], words].concat()))
    }
}

fn piped(servers: &str, words: &[&str]) -> Child {
    let mut command = command(servers, words);
    command.stdout(Stdio::piped()).stderr(Stdio::piped()).spawn().expect("it runs")
}

fn load(ensemble: &TestEnsemble) -> RecordedWorkload {
    let places = ensemble.servers.iter().map(|server| (server.address(), ServerAccess::All));
    let plan = WorkloadPlan {
        readers: 1,
        writers: 1,
        timeout_ms: 20_000,
        seed: 7,
        create2_in_multi: true,
    };
    RecordedWorkload::start(places.collect(), plan)
}

/// Goal: an ensemble gets TLS on all ports while clients read and write; no write is lost, no session
/// expires, and `tls enable` may be killed and run again.
/// Method: it is killed when it has asked for a restart, which does not happen: the settings of that server are
/// ahead of it. At the end the notes of the clients are held against the logs.
#[test]
fn an_ensemble_gets_tls_and_nobody_notices() {
    let mut hosts = Hosts::start(3);
    hosts.certify(&[host(0), host(1), host(2)]);
    hosts.ensemble.wait_serving(3);
    let places: Vec<SocketAddr> = (0..3).map(|at| hosts.ensemble.address(at)).collect();
    let servers: Vec<String> = places.iter().map(ToString::to_string).collect();
    let settings = Settings { servers: servers.join(","), ..Settings::default() };
    let client = Client::connect(settings).expect("a session");
    let session = client.identity().id;
    let load = load(&hosts.ensemble);

    // In the first row, and in the second.
    for (killed, round) in [(1, "accept TLS"), (2, "connect to the members")] {
        let (_, restarted) =
            hosts.enable(&[], |at| if at == killed { Fault::Killed } else { Fault::Done });
        let ahead = restarted[killed];
        let text = hosts.settings(ahead);
        assert!(hosts.is_interrupted(ahead), "{text}");
        let (shown, none) = hosts.enable(&["--dry-run"], |_| unreachable!("it changes nothing"));
        let line = format!("{}: {round}", host(ahead));
        let first = shown.out.lines().find(|line| line.ends_with("restart")).unwrap_or_default();
        assert!(shown.exit == 0 && first.starts_with(&line) && none.is_empty(), "{shown:?}");
        assert_eq!(hosts.settings(ahead), text);
    }
    let (ran, restarted) = hosts.enable(&[], |_| Fault::Done);
    assert_eq!((ran.exit, ran.error.lines().count()), (0, 1), "{ran:?}");
    assert!(ran.error.contains("the plaintext client port is still open"), "{ran:?}");
    assert!(restarted.len() > 3 && ran.out.contains("TLS is on."), "{ran:?}");
    for at in 0..3 {
        assert!(!hosts.is_interrupted(at), "{}", hosts.settings(at));
        let mut plain = TcpStream::connect(hosts.ensemble.members[at].quorum).expect("it listens");
        plain.write_all(&[0; 40]).expect("it has been accepted");
        let output = || hosts.ensemble.servers[at].output();
        wait::until("plain text is refused", || output().contains("it connects without TLS"));
    }
    println!("{}", ran.out);
    let (ran, restarted) = hosts.enable(&[], |_| unreachable!("all is done"));
    assert!(ran.exit == 0 && restarted.is_empty(), "{ran:?}");
    // A member that lacks only its TLS client port takes part in the first round alone.
    let file = hosts.ensemble.servers[0].home().join("zoo.cfg");
    let complete = hosts.settings(0);
    std::fs::write(&file, complete.replace("secureClientPort=", "#secureClientPort=")).unwrap();
    let (shown, _) = hosts.enable(&["--dry-run"], |_| unreachable!("it changes nothing"));
    assert_eq!(shown.out.matches("restart\n").count(), 1, "{shown:?}");
    std::fs::write(&file, complete).unwrap();

    client.exists("/", false).expect("the session goes on");
    assert_eq!(client.identity().id, session);
    client.close().expect("it ends");
    load.settle(&places);
    by_tls_from_any(&hosts);
    let summary = hosts.ensemble.verify(load.finish(), &PROMISES);
    assert!(summary.txns > 300, "{summary:?}");
}

/// Goal: commands that ask all members find them by TLS, though the configuration names the ports for plain
/// text.
fn by_tls_from_any(hosts: &Hosts) {
    let all: Vec<String> = (0..3).map(|at| format!("{}:{}", host(at), hosts.secure_port)).collect();
    for words in [&["members"][..], &["health", "--all"], &["cluster", "status"]] {
        let ran = hosts.by_tls(1, words);
        assert_eq!((ran.exit, ran.error.as_str()), (0, ""), "{words:?}: {ran:?}");
        assert!(all.iter().all(|address| ran.out.contains(address)), "{words:?}: {ran:?}");
        assert_eq!(ran.out.matches("\tleader").count(), 1, "{words:?}: {ran:?}");
        assert_eq!(ran.out.matches("\tfollower").count(), 2, "{words:?}: {ran:?}");
    }
    let ran = hosts.by_tls(2, &["safe-to-stop"]);
    assert!(ran.exit == 0 && ran.out.contains("2 of 3 voters would be left"), "{ran:?}");
}

/// Goal: a server that does not come back stops the command with the cause; all servers keep their settings, and
/// the ensemble works.
#[test]
fn a_server_that_stays_away_stops_it() {
    let mut hosts = Hosts::start(3);
    hosts.ensemble.wait_serving(3);
    let before: Vec<String> = (0..3).map(|at| hosts.settings(at)).collect();
    let unchanged = |hosts: &Hosts| (0..3).filter(|at| hosts.settings(*at) == before[*at]).count();
    // Certificates that do not fit are found before anything is changed.
    let (ran, _) = hosts.enable(&[], |_| Fault::Done);
    let make = "zkctl tls init 127.0.0.1 127.0.0.2 127.0.0.3";
    assert!(ran.exit == 1 && ran.error.contains(make), "{ran:?}");
    hosts.certify(&[host(0), host(1)]);
    let (ran, _) = hosts.enable(&[], |_| Fault::Done);
    assert!(
        ran.exit == 1 && ran.error.contains("no certificate is valid for 127.0.0.3"),
        "{ran:?}"
    );
    assert_eq!(unchanged(&hosts), 3);
    std::fs::remove_dir_all(hosts.file("tls")).expect("it is there");
    hosts.certify(&[host(0), host(1), host(2)]);

    let (ran, restarted) = hosts.enable(&[], |_| Fault::Failed);
    // The second restart is the attempt to go back to the previous file.
    assert!(ran.exit == 10 && restarted == [restarted[0]; 2], "{ran:?}");
    let name = host(restarted[0]);
    assert!(ran.error.contains(&format!("{name}: Job for zk-agent.service failed;")), "{ran:?}");
    assert_eq!(unchanged(&hosts), 3);
    hosts.ensemble.wait_serving(2);
    let others: Vec<usize> = (0..3).filter(|at| *at != restarted[0]).collect();
    hosts.ensemble.first_write(&others, "/works");
    // It is the first to be restarted, and still away: no other server is touched.
    std::fs::remove_file(hosts.file("fails")).expect("it is there");
    let away = hosts.spawn(&["--wait", "5"]);
    let asked = hosts.file("asked").join(&name);
    for _ in 0..2 {
        wait::until("the same server is wanted", || asked.exists());
        std::fs::remove_file(&asked).expect("it is there");
    }
    let ran = finish(away);
    assert!(ran.exit == 10 && ran.error.contains("did not come back"), "{ran:?}");
    assert_eq!(unchanged(&hosts), 3);
}

/// Goal: a standalone server gets a TLS port with one confirmed restart; an ensemble of two is
/// refused, because a restart of one stops the other.
#[test]
fn few_servers_are_not_stopped_unasked() {
    let mut alone = Hosts::start(1);
    wait::until("it serves", || alone.ensemble.mode(0).is_some());
    alone.certify(&[host(0)]);
    let settings = alone.ensemble.servers[0].home().join("zoo.cfg");
    std::fs::set_permissions(&settings, PermissionsExt::from_mode(0o604)).expect("its own");
    let (ran, restarted) = alone.enable(&[], |_| Fault::Done);
    assert!(ran.exit == 9 && restarted.is_empty() && ran.error.contains("--yes"), "{ran:?}");
    let (ran, restarted) = alone.enable(&["--yes"], |_| Fault::Done);
    assert!(ran.exit == 0 && restarted == [0] && ran.out.contains("TLS is on."), "{ran:?}");
    assert_eq!(alone.by_tls(0, &["get", "/zookeeper"]).exit, 0);
    let key = alone.ensemble.servers[0].home().join("127.0.0.1.pem");
    assert_eq!((mode(&key), mode(&settings)), (0o600, 0o604));

    let mut two = Hosts::start(2);
    two.ensemble.wait_serving(2);
    let (ran, restarted) = two.enable(&["--yes"], |_| Fault::Done);
    assert!(ran.exit == 10 && restarted.is_empty(), "{ran:?}");
    assert!(
        ran.error.contains("has 2 voters, so restarting one would break the quorum"),
        "{ran:?}"
    );
}

fn mode(path: &Path) -> u32 {
    std::fs::metadata(path).expect("a file").permissions().mode() & 0o777
}
