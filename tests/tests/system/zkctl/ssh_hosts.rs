//! Hosts for the tests of `zkctl ensemble`, which need neither root nor sshd.
//!
//! Host N has the address 127.0.0.N, a directory and a real server. Scripts replace `ssh`,
//! `systemctl` and the commands that need root. The `ssh` script maps the packaged paths and the
//! default server to the host's own, prints a login banner, and can fail at a chosen call.

use std::fs;
use std::os::unix::fs::{PermissionsExt, symlink};
use std::path::{Path, PathBuf};
use std::process::{Child, Command, Stdio};

use zk_tests::ports::free_ports;
use zk_tests::program::agent_binary;
use zk_tests::rng::Rng;
use zk_tests::scratch::ScratchDir;
use zk_tests::search_size::search_size;

use super::{Ran, binary, finish, isolate};

/// Selects the failure of the short search.
const SEED: u64 = 1;
const NO_FAILURE: &str = "0 never";

/// Call N fails before its script runs if the file `fail` contains `N before`, and after the script
/// has run if it contains `N after`.
const SSH: &str = r#"#!/bin/sh
echo "$1 $2" | tr '\n' ' ' >> "$TOP/calls"; echo >> "$TOP/calls"
call=$(wc -l < "$TOP/calls")
read -r failing when < "$TOP/fail"
lost() { echo "Connection to $1 closed by remote host." >&2; exit 255; }
cd "$TOP/$1" && [ ! -e down ] || { echo "ssh: connect to host $1: No route to host" >&2; exit 255; }
[ "$call $when" != "$failing before" ] || lost "$1"
echo 'Authorized use only.' >&2; echo 'Welcome!'
! grep -qs ^enforce.auth.enabled=true etc/zoo.cfg || PORT=$(sed -n 's/^secureClientPort=//p' etc/zoo.cfg)
export PATH="$PWD/bin:$TOP/bin:$PATH" HOME="$PWD" ZKCTL_ADMIN="$PWD/run/admin.sock" ZKCTL_SERVERS="$1:$PORT"
script=$(printf %s "$2" | sed "s|$TOP|@TOP@|g; s|/etc/zk-agent|$PWD/etc|g; s|/run/|$PWD/run/|g
    s|/var/lib/zk-agent|$PWD/data|g; s|/var/tmp|$PWD|g; s|/etc/zookeeper|$PWD/zookeeper|g
    s|/proc/\[0-9]|$PWD/proc/[0-9]|g; s|localhost:2181|$1:$PORT|g; s|@TOP@|$TOP|g")
sh -c "$script"
status=$?
[ "$call $when" != "$failing after" ] || lost "$1"
exit $status
"#;

/// A watcher stops the server if the test is killed. A zombie has closed its files.
const SYSTEMCTL: &str = r#"#!/bin/sh
export RUNTIME_DIRECTORY="$HOME/run"
cd "$HOME"
is_running() { [ -s pid ] && [ -e "/proc/$(cat pid)/fd/1" ]; }
stop() { ! is_running || kill "$(cat pid)"; while is_running; do sleep 0.02; done; rm -f pid; }
start() {
    is_running && return
    rm -f pid run/admin.sock
    setsid sh -c 'echo $$ > pid
        while [ -e /proc/$$/cwd ]; do [ -e "/proc/$TEST_PID/cwd" ] || kill $$; sleep 1; done &
        exec zk-agent --config "$HOME/etc/zoo.cfg"' < /dev/null >> log 2>&1 &
    until [ -S run/admin.sock ]; do
        [ -e /proc/$!/cwd ] || { echo 'Job for zk-agent.service failed.' >&2; return 1; }
        sleep 0.02
    done
}
echo "$*" >> systemctl-calls
case $1 in
    start) start ;;
    enable) rm -f disabled; start ;;
    is-enabled) [ ! -e disabled ] || echo disabled ;;
    stop | disable) stop ;;
    restart) stop; start ;;
    reload | try-reload-or-restart) ! is_running || zk-agent reload --config "$HOME/etc/zoo.cfg" "$(cat pid)" ;;
    is-active) is_running ;;
    show) case $* in
        *ActiveState*zk-agent)
            is_running && echo ActiveState=active || echo ActiveState=inactive
            [ ! -e disabled ] || echo UnitFileState=disabled ;;
        *MainPID*) is_running && cat pid || echo 0 ;;
    esac ;;
esac
"#;

/// Tells the commands that edit the packaged configuration file where it is.
const ZKCTL: &str = r#"#!/bin/sh
for word; do
    shift
    set -- "$@" "$word"
    case "$previous $word" in
        'user add' | 'user remove' | 'user list' | 'cluster save-list') set -- "$@" "--conf=$HOME/etc/zoo.cfg" ;;
    esac
    previous=$word
done
exec "$REAL_ZKCTL" "$@"
"#;

/// Drops the owner and the group, which only root can set.
const INSTALL: &str = r#"#!/bin/sh
for word; do
    shift
    case $word in -o | -g | zk-agent) ;; *) set -- "$@" "$word" ;; esac
done
exec /usr/bin/install "$@"
"#;

/// The settings that `ensemble create` writes, with a host's own addresses and paths.
const SETTINGS: &str = "tickTime=500\ninitLimit=40\nsyncLimit=20\nforceSync=no\ndataDir=HOME/data
secureClientPort=PORT\nsecureClientPortAddress=HOST\nsslQuorum=true\nssl.clientAuth=want
ssl.keyStore.location=HOME/etc/HOST.pem\nssl.quorum.keyStore.location=HOME/etc/HOST.pem
ssl.trustStore.location=HOME/etc/ca.pem\nssl.quorum.trustStore.location=HOME/etc/ca.pem
ssl.crlFile=HOME/etc/revoked.crl\nssl.quorum.crlFile=HOME/etc/revoked.crl
enforce.auth.enabled=true\nenforce.auth.schemes=sasl,x509\nagent.privateSubtrees=true
X509AuthenticationProvider.superUser=CN=admin\n";

const UNSECURED_SETTINGS: &str = "tickTime=500\ninitLimit=40\nsyncLimit=20\nforceSync=no
dataDir=HOME/data\nclientPort=PORT\nclientPortAddress=HOST\n";

/// A running ensemble, and an administrator's directory with `zk-tls` and a context.
pub struct SshHosts {
    scratch: ScratchDir,
    count: u8,
    /// The client port of every host. The next two are the quorum and election ports, and the two
    /// after them are left for a test to use.
    port: u16,
}

impl SshHosts {
    /// Starts members that require TLS and a login.
    pub fn secured(count: u8) -> SshHosts {
        let hosts = SshHosts::new(count, SETTINGS);
        let names = hosts.each(|n| format!("@{n}")).join(" ");
        hosts.ok(&format!("zkctl tls init {names} && zkctl tls client admin && zkctl tls revoke"));
        hosts.ok("rm zk-tls/client.pem && echo secret > zk-tls/admin.pw");
        hosts.start_secured();
        hosts
    }

    /// Like [`Self::secured`], with a copy of a CA directory that `ensemble create` has written.
    pub fn secured_by(count: u8, ca_dir: &Path) -> SshHosts {
        let hosts = SshHosts::new(count, SETTINGS);
        let copied = Command::new("cp").arg("-rp").arg(ca_dir).arg(hosts.path("zk-tls")).status();
        assert!(copied.unwrap().success());
        let names = hosts.each(|n| format!("@{n}")).join(" ");
        hosts.ok(&format!("zkctl tls host {names}"));
        hosts.start_secured();
        hosts
    }

    /// Starts members without TLS or users.
    pub fn unsecured(count: u8) -> SshHosts {
        let hosts = SshHosts::new(count, UNSECURED_SETTINGS);
        hosts.start("");
        hosts
    }

    /// Creates hosts whose servers have not been started, for a test that supplies their files.
    pub fn stopped(count: u8) -> SshHosts {
        SshHosts::new(count, UNSECURED_SETTINGS)
    }

    fn new(count: u8, settings: &str) -> SshHosts {
        let port = free_ports(5).start;
        let hosts = SshHosts { scratch: ScratchDir::new("ssh"), count, port };
        fs::create_dir(hosts.path("bin")).unwrap();
        hosts.add_program("ssh", SSH);
        hosts.add_program("bin/systemctl", SYSTEMCTL);
        hosts.add_program("bin/zkctl", ZKCTL);
        hosts.add_program("bin/install", INSTALL);
        hosts.add_program("bin/id", "#!/bin/sh\necho 0\n");
        hosts.add_program("bin/journalctl", "#!/bin/sh\ntail -n 3 \"$HOME/log\"\n");
        symlink(agent_binary(), hosts.path("bin/zk-agent")).unwrap();
        fs::write(hosts.path("fail"), NO_FAILURE).unwrap();

        let members = hosts.each(|n| format!("server.{n}=127.0.0.{n}:{}:{}\n", port + 1, port + 2));
        for n in 1..=count {
            let home = hosts.path(&format!("@{n}"));
            for name in ["etc", "run", "data"] {
                fs::create_dir_all(home.join(name)).unwrap();
            }
            let settings = settings
                .replace("PORT", &port.to_string())
                .replace("HOST", &format!("127.0.0.{n}"))
                .replace("HOME", &home.display().to_string());
            fs::write(home.join("etc/zoo.cfg"), settings + &members.concat()).unwrap();
            fs::write(home.join("data/myid"), format!("{n}\n")).unwrap();
        }
        hosts
    }

    /// Gives each host its files from `zk-tls` and the administrator's user, and starts it.
    fn start_secured(&self) {
        for n in 1..=self.count {
            self.ok(&format!("cd zk-tls && cp ca.pem revoked.crl @{n}.pem ../@{n}/etc"));
            self.ok(&format!("./ssh @{n} 'zkctl user add --super admin' < zk-tls/admin.pw"));
        }
        self.start("--ca zk-tls/ca.pem --cert zk-tls/admin.pem");
    }

    /// Starts all servers, and saves a context with these options.
    pub fn start(&self, credentials: &str) {
        let servers = self.each(|n| format!("@{n}:$PORT")).join(",");
        self.ok(&format!("zkctl context set test --servers {servers} {credentials}"));
        self.ok("zkctl context set test --ssh \"$TOP/ssh\" --dir zk-tls && zkctl context use test");
        self.on_all("systemctl start zk-agent");
        self.wait_until_synced();
    }

    /// Returns the client port of every host.
    pub fn port(&self) -> u16 {
        self.port
    }

    /// Collects a value for each host.
    pub fn each<T>(&self, value: impl Fn(u8) -> T) -> Vec<T> {
        (1..=self.count).map(value).collect()
    }

    /// Returns a path in the administrator's directory, which also contains each host as `@N`.
    pub fn path(&self, name: &str) -> PathBuf {
        self.scratch.path().join(name.replace('@', "127.0.0."))
    }

    pub fn read(&self, name: &str) -> String {
        fs::read_to_string(self.path(name)).unwrap()
    }

    pub fn add_program(&self, name: &str, text: &str) {
        // A child process writes the file. A file that this process had open for writing could be
        // inherited by another test's child, and would then be too busy to run.
        let mut write = Command::new("sh");
        write.args(["-c", "printf %s \"$1\" > \"$0\""]).arg(self.path(name)).arg(text);
        assert!(write.status().unwrap().success());
        fs::set_permissions(self.path(name), PermissionsExt::from_mode(0o755)).unwrap();
    }

    /// Starts a line of `sh` as the administrator. `@N` expands to the address of host N.
    pub fn spawn(&self, line: &str) -> Child {
        let top = self.scratch.path();
        let programs = binary().parent().unwrap().display().to_string();
        let mut command = Command::new("sh");
        isolate(&mut command).args(["-c", &line.replace('@', "127.0.0.")]).current_dir(top);
        command.env("PATH", format!("{programs}:{}", std::env::var("PATH").unwrap()));
        command.env("TOP", top).env("PORT", self.port.to_string()).env("REAL_ZKCTL", binary());
        command.env("XDG_CONFIG_HOME", top).env("ZKCTL_ADMIN", top.join("absent.sock"));
        command.env("TEST_PID", std::process::id().to_string());
        command.env_remove("RUST_LOG").stdin(Stdio::null());
        command.stdout(Stdio::piped()).stderr(Stdio::piped()).spawn().unwrap()
    }

    pub fn sh(&self, line: &str) -> Ran {
        finish(self.spawn(line))
    }

    /// Runs a line that must exit with this code. Returns standard output, then standard error.
    #[track_caller]
    pub fn exits(&self, code: i32, line: &str) -> String {
        let ran = self.sh(line);
        assert_eq!(ran.exit, code, "{line}: {ran:?}");
        ran.out + &ran.error
    }

    #[track_caller]
    pub fn ok(&self, line: &str) -> String {
        self.exits(0, line)
    }

    #[track_caller]
    pub fn on_all(&self, script: &str) {
        for n in 1..=self.count {
            self.ok(&format!("./ssh @{n} '{script}'"));
        }
    }

    #[track_caller]
    pub fn wait_until_synced(&self) {
        self.on_all("zkctl --timeout 60 wait --synced");
    }

    /// Runs `zkctl ensemble`, which must exit with this code, and returns what it printed.
    #[track_caller]
    pub fn job(&self, code: i32, arguments: &str) -> String {
        self.exits(code, &job_line(arguments))
    }

    /// Returns whether host `n` serves a client with these credentials.
    pub fn admits(&self, n: u8, credentials: &str) -> bool {
        // A session would retry a rejected certificate until its timeout.
        let command = if credentials.starts_with("--cert") { "srvr" } else { "ls /" };
        self.sh(&format!("zkctl -s @{n}:$PORT --ca zk-tls/ca.pem {credentials} {command}")).exit
            == 0
    }

    /// Stops a host's server, and makes the host unreachable.
    pub fn power_off(&self, n: u8) {
        self.ok(&format!("./ssh @{n} 'systemctl stop zk-agent' && touch @{n}/down"));
    }

    pub fn power_on(&self, n: u8) {
        self.ok(&format!("rm @{n}/down && ./ssh @{n} 'systemctl start zk-agent'"));
        self.wait_until_synced();
    }

    /// Runs a job with a failure at each of its SSH calls. The short search tries one seeded failure
    /// among the first `call_count_min` calls, which saves the run that counts them.
    ///
    /// `prepare` gives the job new work for a round, and returns its arguments. A job that fails is
    /// repeated, and must then succeed. `check` runs as soon as the job has reported success.
    pub fn search_failures(
        &self,
        call_count_min: usize,
        prepare: impl Fn(usize) -> String,
        check: impl Fn(usize),
    ) {
        self.search_every_nth_failure(1, call_count_min, prepare, check);
    }

    /// Like [`Self::search_failures`], for a job that is too long to fail at each of its calls. An
    /// odd `stride` alternates between failures before and after a call.
    pub fn search_every_nth_failure(
        &self,
        stride: usize,
        call_count_min: usize,
        prepare: impl Fn(usize) -> String,
        check: impl Fn(usize),
    ) {
        let run = |round: usize, failure: &str| {
            let arguments = prepare(round);
            // The test harness shows this line if the round fails.
            println!("seed {SEED}, round {round}: {arguments}, failing call {failure}");
            fs::write(self.path("calls"), "").unwrap();
            fs::write(self.path("fail"), format!("{failure}\n")).unwrap();
            let first = self.sh(&job_line(&arguments));
            let call_count = self.read("calls").lines().count();
            fs::write(self.path("fail"), NO_FAILURE).unwrap();
            let failing_call: usize = failure.split(' ').next().unwrap().parse().unwrap();
            assert!(
                round > 0 || failing_call <= call_count,
                "the job made only {call_count} calls"
            );
            if first.exit != 0 {
                println!("{first:?}");
                assert_ne!(failure, NO_FAILURE, "the job failed by itself");
                self.job(0, &arguments);
            }
            check(round);
            call_count
        };

        let failures = |call_count: usize| -> Vec<String> {
            let calls = 1..=call_count;
            calls.flat_map(|call| [format!("{call} before"), format!("{call} after")]).collect()
        };
        let sample = Rng::new(SEED + call_count_min as u64).pick(&failures(call_count_min)).clone();
        let call_count = run(0, search_size(sample.as_str(), NO_FAILURE));
        println!("the first round made {call_count} calls");
        let remaining = search_size(Vec::new(), failures(call_count));
        for (round, failure) in (1..).zip(remaining.into_iter().step_by(stride)) {
            run(round, &failure);
        }
    }
}

#[track_caller]
pub fn has(output: &str, text: &str) {
    assert!(output.contains(text), "{text:?} is not in: {output}");
}

fn job_line(arguments: &str) -> String {
    format!("zkctl ensemble {arguments}")
}

impl Drop for SshHosts {
    fn drop(&mut self) {
        for n in 1..=self.count {
            self.sh(&format!("HOME=$TOP/@{n} bin/systemctl stop zk-agent"));
        }
    }
}
