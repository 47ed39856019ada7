//! The real binary as a service manager and an operator see it: start, signals, notifications, exit
//! codes, an unread log, a stall.

use std::fs;
use std::io::{BufRead, BufReader, ErrorKind, Read, Write};
use std::net::{SocketAddr, TcpStream};
use std::os::unix::fs::OpenOptionsExt;
use std::os::unix::net::{UnixDatagram, UnixStream};
use std::path::PathBuf;
use std::process::{Command, Stdio};
use std::time::Duration;

use nix::sys::stat::Mode;
use nix::unistd::mkfifo;
use zk_config::stored_data::ZOOKEEPER_GUARD;
use zk_tests::fixture::RawSession;
use zk_tests::process::{self, TestProcess};
use zk_tests::program::agent_binary;
use zk_tests::raw::{RawConnection, framed, new_session, request};
use zk_tests::scratch::ScratchDir;
use zk_tests::server::NO_SYNC;
use zk_tests::wait::DEADLINE;
use zk_tests::{four_letter, record, wait};
use zk_wire::{Code, Op};

/// Writes a zoo.cfg that leaves all but the place and these lines at the defaults.
fn write_config(scratch: &ScratchDir, more: &str) -> PathBuf {
    let path = scratch.path().join("zoo.cfg");
    let data = scratch.path().join("data");
    let place = format!("dataDir={}\nclientPort=0\nclientPortAddress=127.0.0.1", data.display());
    fs::write(&path, format!("{place}\n{more}\n")).unwrap();
    path
}

fn command() -> Command {
    process::command(agent_binary())
}

/// Starts it and waits until it logs its address.
fn start(command: &mut Command, scratch: &ScratchDir) -> (TestProcess, SocketAddr) {
    let daemon = TestProcess::spawn(command, &scratch.path().join("output"));
    let address = address_in(&daemon.wait_line("start: serving"));
    (daemon, address)
}

fn configured(scratch: &ScratchDir, more: &str) -> (TestProcess, SocketAddr) {
    start(command().arg("--config").arg(write_config(scratch, more)), scratch)
}

fn address_in(line: &str) -> SocketAddr {
    let port = line.split("address=127.0.0.1:").nth(1).unwrap().split(' ').next().unwrap();
    SocketAddr::from(([127, 0, 0, 1], port.parse().unwrap()))
}

/// The exit code and stderr of a command that ends by itself.
fn outcome(command: &mut Command) -> (i32, String) {
    let mut child = command.stdout(Stdio::null()).stderr(Stdio::piped()).spawn().unwrap();
    let code = wait::exit(&mut child, DEADLINE).expect("it ends").code().unwrap();
    (code, String::from_utf8(child.wait_with_output().unwrap().stderr).unwrap())
}

#[test]
fn sigterm_ends_it_in_order() {
    let scratch = ScratchDir::new("term");
    let (mut daemon, address) = configured(&scratch, "");
    let mut client = RawSession::open(address);
    client.send(Op::PING, &[]);
    assert!(client.receive_or_end().is_some());
    daemon.signal("TERM");
    let status = daemon.wait_exit();
    assert_eq!(status.code(), Some(0));
    assert_eq!(client.receive_or_end(), None);
    daemon.wait_line("start: stopped");
}

/// Goal: a stopping server that still has work refuses new connections.
/// Method: a client that doesn't read its replies holds the end up.
#[test]
fn a_stopping_server_does_not_listen() {
    let scratch = ScratchDir::new("listen");
    let (mut daemon, address) = configured(&scratch, "");
    let mut client = RawSession::open(address);
    client.ok(Op::CREATE, &record::create("/a", &[1; 900_000], 0));
    let read = |xid| framed(&request(xid, Op::GET_DATA, &record::path_watch("/a", false)));
    client.raw.send(&(2..52).flat_map(read).collect::<Vec<u8>>());
    client.receive();
    // Turns enough to fill what the kernel takes.
    for _ in 0..50 {
        assert!(four_letter::ask(address, "srvr").contains("Mode"));
    }
    daemon.signal("TERM");
    daemon.wait_line("server: stopping");
    let refused = || {
        let error = TcpStream::connect_timeout(&address, Duration::from_millis(100)).err();
        error.is_some_and(|error| error.kind() == ErrorKind::ConnectionRefused)
    };
    wait::until("it listens no more", refused);
    assert_eq!(daemon.status(), None, "it has replies to send");
    drop(client);
    assert_eq!(daemon.wait_exit().code(), Some(0));
}

#[test]
fn without_a_file_it_serves_loopback_from_the_state_directory() {
    let scratch = ScratchDir::new("bare");
    let mut command = command();
    command.env("STATE_DIRECTORY", scratch.path().join("state")).arg("-DclientPort=0");
    let (_daemon, address) = start(&mut command, &scratch);
    assert!(four_letter::ask(address, "srvr").contains("Mode: standalone\n"));
    assert!(scratch.path().join("state").is_dir());
}

#[test]
fn a_new_data_dir_is_refused_until_the_old_data_is_moved_or_renamed() {
    for keeps_data in [true, false] {
        let scratch = ScratchDir::new("left");
        let old = scratch.path().join("zk-agent").display().to_string();
        let config = write_config(&scratch, "");
        let new = ["--config", config.to_str().unwrap()];
        let create = |arguments: &[&str]| {
            let output = ScratchDir::new("left-output");
            let (mut daemon, address) =
                start(command().env("STATE_DIRECTORY", &old).args(arguments), &output);
            let code = RawSession::open(address).code(Op::CREATE, &record::create("/a", b"", 0));
            daemon.signal("TERM");
            daemon.wait_exit();
            code
        };
        assert_eq!(create(&["-DclientPort=0"]), Code::OK);

        let other = ScratchDir::new("left-other");
        let mut by_user = command();
        by_user.env("XDG_STATE_HOME", scratch.path()).arg("--config").arg(write_config(&other, ""));
        start(&mut by_user, &other);

        // A guard is all that remains of ZooKeeper's files after the cleanup of a migration.
        fs::create_dir_all(scratch.path().join("data/version-2").join(ZOOKEEPER_GUARD)).unwrap();
        let log = scratch.path().join("refused.log");
        let mut refused =
            TestProcess::spawn(command().env("STATE_DIRECTORY", &old).args(new), &log);
        assert_eq!(refused.wait_exit().code(), Some(78));
        assert!(refused.output().contains("it is empty, but"), "{}", refused.output());

        if keeps_data {
            let moved = command().args(["move-data", "--from", &old]).args(new).output().unwrap();
            assert!(moved.status.success(), "{moved:?}");
        } else {
            fs::rename(format!("{old}/zk-agent"), format!("{old}/unused")).unwrap();
        }
        assert_eq!(create(&new), if keeps_data { Code::NODE_EXISTS } else { Code::OK });
    }
}

#[test]
fn a_zookeeper_log_without_a_snapshot_is_imported_beside_older_data() {
    let old = ScratchDir::new("older");
    let (mut daemon, address) =
        start(command().env("STATE_DIRECTORY", old.path()).arg("-DclientPort=0"), &old);
    let create =
        |address, path| RawSession::open(address).code(Op::CREATE, &record::create(path, b"", 0));
    assert_eq!(create(address, "/older"), Code::OK);
    daemon.signal("TERM");
    daemon.wait_exit();

    let scratch = ScratchDir::new("log-only");
    let logs = scratch.path().join("logs");
    fs::create_dir_all(scratch.path().join("data/version-2")).unwrap();
    fs::create_dir_all(logs.join("version-2")).unwrap();
    let log = concat!(env!("CARGO_MANIFEST_DIR"), "/fixtures/apache-3.4.6/data/version-2/log.1");
    fs::copy(log, logs.join("version-2/log.1")).unwrap();
    let config = write_config(&scratch, &format!("dataLogDir={}", logs.display()));
    let (_daemon, address) =
        start(command().env("STATE_DIRECTORY", old.path()).arg("--config").arg(config), &scratch);
    assert_eq!(create(address, "/q"), Code::NODE_EXISTS);
}

#[test]
fn the_service_manager_is_told() {
    let scratch = ScratchDir::new("notify");
    let path = scratch.path().join("notify");
    let socket = UnixDatagram::bind(&path).unwrap();
    let config = write_config(&scratch, "");
    // WATCHDOG_PID must be the daemon's own.
    let mut command = process::command("sh");
    command
        .args(["-c", "WATCHDOG_PID=$$ exec \"$0\" --config \"$1\""])
        .arg(agent_binary())
        .arg(&config);
    command.env("NOTIFY_SOCKET", &path).env("WATCHDOG_USEC", "100000");
    let (mut daemon, _) = start(&mut command, &scratch);
    let wait_for = |prefix: &str| wait::notification(&socket, prefix);
    wait_for("READY=1");
    wait_for("STATUS=Standalone, zxid 0x0, 0 sessions, 5 znodes; 0 connections on 127.0.0.1:");
    wait_for("WATCHDOG=1");
    wait_for("WATCHDOG=1");
    daemon.signal("HUP");
    assert!(wait_for("RELOADING=1").contains("MONOTONIC_USEC="));
    wait_for("READY=1");
    daemon.signal("TERM");
    wait_for("STOPPING=1");
    daemon.wait_exit();
}

/// The check races with the server's first turn, so the server is started several times.
#[test]
fn a_server_that_has_notified_its_readiness_passes_a_health_check() {
    for _ in 0..20 {
        let scratch = ScratchDir::new("ready");
        let path = scratch.path().join("notify");
        let manager = UnixDatagram::bind(&path).unwrap();
        let mut command = command();
        command.arg("--config").arg(write_config(&scratch, ""));
        command.env("NOTIFY_SOCKET", &path).env("RUNTIME_DIRECTORY", scratch.path());
        let _daemon = TestProcess::spawn(&mut command, &scratch.path().join("output"));
        wait::notification(&manager, "READY=1");

        let mut probe = UnixStream::connect(scratch.path().join("health.sock")).unwrap();
        probe.write_all(b"GET /health/ready HTTP/1.0\r\n\r\n").unwrap();
        let mut status = String::new();
        BufReader::new(probe).read_line(&mut status).unwrap();
        assert!(status.contains(" 200 "), "{status}");
    }
}

#[test]
fn sighup_reloads_what_can_be_reloaded() {
    let scratch = ScratchDir::new("reload");
    let (daemon, address) = configured(&scratch, "tickTime=2000");
    assert!(four_letter::ask(address, "ruok").contains("not in the whitelist"));
    write_config(&scratch, "tickTime=4000\n4lw.commands.whitelist=ruok\nmaxClientCnxns=7");
    daemon.signal("HUP");
    daemon.wait_line("settings: needs_restart tickTime=4000");
    daemon.wait_line("settings: reloaded maxClientCnxns=7");
    // The loop applies the settings a moment after they were logged.
    wait::until("the new whitelist", || four_letter::ask(address, "ruok") == "imok");
    write_config(&scratch, "tickTime=soon");
    daemon.signal("HUP");
    daemon.wait_line("settings: reload_refused");
    assert_eq!(four_letter::ask(address, "ruok"), "imok", "a refused reload changes nothing");
}

/// Goal: clients are served while the settings are read, however long that takes.
/// Method: the file becomes a pipe, which is read only when the test writes to it.
#[test]
fn a_slow_reload_keeps_nobody_waiting() {
    let scratch = ScratchDir::new("slow");
    let (daemon, address) = configured(&scratch, "4lw.commands.whitelist=*");
    let config = scratch.path().join("zoo.cfg");
    let text = fs::read_to_string(&config).unwrap();
    fs::remove_file(&config).unwrap();
    mkfifo(&config, Mode::S_IRUSR | Mode::S_IWUSR).unwrap();
    daemon.signal("HUP");
    // A pipe can be opened for writing without waiting only while it has a reader.
    let mut pipe = wait::value("the settings are read", || {
        fs::File::options().write(true).custom_flags(nix::libc::O_NONBLOCK).open(&config).ok()
    });
    assert_eq!(four_letter::ask(address, "ruok"), "imok");
    let mut client = RawSession::open(address);
    client.send(Op::PING, &[]);
    assert!(client.receive_or_end().is_some());
    pipe.write_all(format!("{text}maxClientCnxns=7\n").as_bytes()).unwrap();
    drop(pipe);
    daemon.wait_line("settings: reloaded maxClientCnxns=7");
}

#[test]
fn exit_codes_tell_what_is_wrong() {
    let scratch = ScratchDir::new("codes");
    let bad = write_config(&scratch, "tickTme=1000");
    let (code, text) = outcome(command().arg("--config").arg(&bad));
    assert_eq!(code, 78);
    let wanted = format!("{}:4: tickTme=1000: no such key; did you mean tickTime?", bad.display());
    assert!(text.contains(&wanted), "{text}");
    let (code, text) = outcome(command().arg("check-config").arg(&bad));
    assert_eq!((code, text.contains(&wanted)), (78, true), "{text}");
    let (code, text) = outcome(command().args(["-DclientPort=0", "-DdataDir=/dev/null/x"]));
    assert_eq!((code, text.contains("/dev/null/x")), (3, true), "{text}");
    let missing = scratch.path().join("none");
    let (code, text) = outcome(
        command()
            .args(["-DclientPort=0", "-Dzookeeper.datadir.autocreate=false"])
            .arg(format!("-DdataDir={}", missing.display())),
    );
    assert_eq!((code, missing.exists()), (3, false), "{text}");
    let (_daemon, address) = configured(&scratch, "");
    let taken = format!("-DclientPort={}", address.port());
    let data = format!("-DdataDir={}", scratch.path().join("other").display());
    let (code, text) = outcome(command().args([&taken, &data]));
    assert_eq!((code, text.contains("cannot listen on 127.0.0.1")), (1, true), "{text}");
    let data = format!("-DdataDir={}", scratch.path().join("data").display());
    let (code, text) = outcome(command().args(["-DclientPort=0", &data]));
    assert_eq!((code, text.contains("locked")), (1, true), "{text}");
}

#[test]
fn check_config_prints_settings_and_warnings() {
    let scratch = ScratchDir::new("check");
    let config = write_config(&scratch, "serverCnxnFactory=x");
    let output = command().arg("check-config").arg(&config).stdout(Stdio::piped()).output();
    let output = output.unwrap();
    let text = String::from_utf8(output.stdout).unwrap();
    assert!(output.status.success());
    assert!(text.contains("tickTime=3000\n"), "{text}");
    assert!(text.contains("# warning: "), "{text}");
    assert!(text.contains("serverCnxnFactory: has no effect: specific to"), "{text}");
}

/// Goal: rewording a warning cannot change what `zkctl migrate` does with its key.
#[test]
fn warnings_of_check_config_keep_their_kind() {
    let scratch = ScratchDir::new("warning-kinds");
    for (key, value, expected) in [
        ("serverCnxnFactory", "x", "unused"),
        ("somethingElseEntirely", "1", "not_implemented"),
        ("4lw.commands.whitelist", "srvr,abcd", "advice"),
    ] {
        let config = write_config(&scratch, &format!("{key}={value}"));
        let mut check = command();
        check.args(["check-config", "--json"]).arg(&config).stdout(Stdio::piped());
        let report: serde_json::Value =
            serde_json::from_slice(&check.output().unwrap().stdout).unwrap();
        let warnings = report["warnings"].as_array().unwrap();
        let warning = warnings.iter().find(|warning| warning["key"] == key).unwrap();
        assert_eq!(warning["kind"], expected, "{report}");
    }
}

/// Goal: an unread log neither blocks nor kills the server.
/// Method: stderr is a full pipe, then a closed one, while every connection makes a line.
#[test]
fn nobody_has_to_read_the_log() {
    let scratch = ScratchDir::new("log");
    let mut command = command();
    command.arg("--config").arg(write_config(&scratch, "agent.logLevel=trace"));
    let (mut reader, mut writer) = std::io::pipe().unwrap();
    command.stderr(writer.try_clone().unwrap());
    let mut child = command.spawn().unwrap();
    drop(command);
    let mut lines = BufReader::new(&mut reader).lines();
    let line = loop {
        let line = lines.next().unwrap().unwrap();
        if line.contains("start: serving") {
            break line;
        }
    };
    let address = address_in(&line);
    drop(lines);
    let daemon = |round: &str| {
        for _ in 0..200 {
            let mut raw = RawConnection::open(address);
            raw.send(&[0xff; 8]);
            raw.rest();
        }
        assert!(four_letter::ask(address, "srvr").contains("Mode: standalone"), "{round}");
    };
    // The test fills the pipe, so that the daemon's lines do not fit.
    let fill = std::thread::spawn(move || {
        let _ = writer.write_all(&vec![b'\n'; 1 << 20]);
    });
    daemon("full");
    drop(reader);
    fill.join().unwrap();
    daemon("closed");
    assert!(child.try_wait().unwrap().is_none());
    child.kill().unwrap();
    child.wait().unwrap();
}

/// Goal: a stall of the server expires no session.
/// Method: the process is stopped for longer than a session timeout; one client speaks meanwhile and
/// one after it.
#[test]
fn a_stopped_process_expires_nobody() {
    let scratch = ScratchDir::new("stall");
    let (daemon, address) = configured(&scratch, &format!("tickTime=500\n{NO_SYNC}"));
    let [mut speaks, mut silent] =
        [(); 2].map(|()| RawSession::with_handshake(address, &new_session(4000)).unwrap());
    assert_eq!(speaks.session.timeout_ms, 4000);
    daemon.signal("STOP");
    std::thread::sleep(Duration::from_secs(6));
    speaks.send(Op::PING, &[]);
    daemon.signal("CONT");
    assert!(speaks.receive_or_end().is_some(), "who spoke meanwhile was expired");
    silent.send(Op::PING, &[]);
    assert!(silent.receive_or_end().is_some(), "the stall counted as silence");
    assert!(silent.receive_or_end().is_none(), "silence of its own does count");
}

/// Goal: a file that is shortened under a map is a disk error: exit code 74 and a line with its name.
/// Method: `zk-agent log` blocks on its full stdout in the middle of a segment, which is then cut.
#[test]
fn a_file_that_is_shortened_under_a_map_is_a_disk_error() {
    let scratch = ScratchDir::new("shortened");
    let (daemon, address) = configured(&scratch, NO_SYNC);
    let mut conn = RawSession::open(address);
    for number in 1..=600 {
        conn.ok(Op::CREATE, &record::create(&format!("/{number}"), &[7; 1000], 0));
    }
    drop(daemon);
    let segment = scratch.path().join("data/zk-agent/log-0000000000000001");
    let name = segment.to_str().unwrap();
    let mut tool = command()
        .args(["log", "--data", name])
        .stdout(Stdio::piped())
        .stderr(Stdio::piped())
        .spawn()
        .unwrap();
    tool.stdout.as_mut().unwrap().read_exact(&mut [0]).unwrap();
    assert!(fs::read_to_string(format!("/proc/{}/maps", tool.id())).unwrap().contains(name));
    fs::File::options().write(true).open(&segment).unwrap().set_len(8192).unwrap();
    let output = tool.wait_with_output().unwrap();
    let errors = String::from_utf8(output.stderr).unwrap();
    assert_eq!(output.status.code(), Some(74), "{errors}");
    assert!(errors.contains(&format!("zk-agent: cannot read {name}: ")), "{errors}");
}
