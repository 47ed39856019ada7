//! The audit log loses no entry while its reader is slow.
//!
//! Method: one member's standard error is a named pipe that the test reads only when it chooses to.

use std::fs::File;
use std::io::Read;
use std::net::{SocketAddr, TcpStream};
use std::os::unix::fs::OpenOptionsExt;

use nix::fcntl::OFlag;
use nix::sys::stat::Mode;
use nix::unistd::mkfifo;
use zk_tests::ensemble::{TestEnsemble, TestMember};
use zk_tests::fixture::RawSession;
use zk_tests::raw::new_session;
use zk_tests::scratch::ScratchDir;
use zk_tests::server::{NO_SYNC, ServerKind, TestServer, TestServerOptions};
use zk_tests::{four_letter, record, wait};
use zk_wire::request::flags;
use zk_wire::{Code, Op};

/// The number of long entries that exceeds both the pipe's capacity and the server's backlog.
const FLOOD_ENTRIES: usize = 400;
const SHORT_TIMEOUT_MS: i32 = 6000;

struct SlowReader {
    pipe: File,
    text: String,
    dir: ScratchDir,
}

impl SlowReader {
    fn new() -> SlowReader {
        let dir = ScratchDir::new("audit-reader");
        let path = dir.path().join("pipe");
        mkfifo(&path, Mode::S_IRWXU).unwrap();
        let flags = OFlag::O_NONBLOCK.bits();
        let pipe = File::options().read(true).custom_flags(flags).open(path).unwrap();
        SlowReader { pipe, text: String::new(), dir }
    }

    fn attach(&self, mut options: TestServerOptions) -> TestServerOptions {
        let script = format!("exec \"$@\" 2>{}/pipe", self.dir.path().display());
        options.wrapper = ["sh", "-c", &script, "sh"].map(str::to_owned).to_vec();
        options
    }

    fn read_until(&mut self, text: &str) {
        wait::until(text, || {
            // The read fails once the pipe is empty. It keeps the complete lines before that.
            let _ = self.pipe.read_to_string(&mut self.text);
            self.text.contains(text)
        });
    }

    /// Asserts that the log has each entry of [`flood`] once, in order.
    fn check_flood(&self, name: &str) {
        let start = format!("operation=create\tznode=/{name}-");
        let numbers =
            self.text.split(&start).skip(1).map(|rest| rest[..3].parse::<usize>().unwrap());
        assert_eq!(Vec::from_iter(numbers), Vec::from_iter(0..FLOOD_ENTRIES));
    }
}

/// Makes one write with many entries, and waits until the server delays further writes.
fn flood(conn: &mut RawSession, address: SocketAddr, name: &str) {
    let create = |number| {
        let path = format!("/{name}-{number:03}{}", "x".repeat(1500));
        (Op::CREATE, record::create(&path, b"", flags::PERSISTENT))
    };
    conn.ok(Op::MULTI, &record::multi(&Vec::from_iter((0..FLOOD_ENTRIES).map(create))));
    wait::until("the warning", || {
        four_letter::ask(address, "self").contains("waiting for the reader of the audit log")
    });
}

fn exists(conn: &mut RawSession, path: &str) -> bool {
    conn.code(Op::EXISTS, &record::path_watch(path, false)) == Code::OK
}

fn open_with_lock(address: SocketAddr, path: &str) -> RawSession {
    let mut conn = RawSession::with_handshake(address, &new_session(SHORT_TIMEOUT_MS)).unwrap();
    conn.create(path, flags::EPHEMERAL);
    conn
}

/// Goal: a client that sends no pings while it waits for a reply can still keep its session.
#[test]
fn a_client_whose_pings_cannot_be_seen_is_disconnected_before_it_expires() {
    let reader = SlowReader::new();
    let options = TestServerOptions::new(ServerKind::Ours).lines(&["audit.enable=true", NO_SYNC]);
    let server = TestServer::start(reader.attach(options));
    let mut waiting = RawSession::with_handshake(server.address(), &new_session(20_000)).unwrap();
    flood(&mut RawSession::open(server.address()), server.address(), "first");
    waiting.send(Op::CREATE, &record::create("/delayed", b"", 0));
    assert!(waiting.receive_or_end().is_none());
    let resumed = RawSession::reattach(server.address(), &waiting.session, 20_000).unwrap();
    assert_eq!(resumed.session.session_id, waiting.session.session_id);
}

/// Goal: only the member's own writes wait, whether it leads or follows. Reads, replication, expiry
/// and the sessions of waiting clients continue, and a shutdown waits for the reader.
#[test]
fn a_slow_reader_delays_only_the_writes_of_that_members_clients() {
    // With equal data, the member with the highest ID leads as soon as a majority runs.
    for (slow, threads) in [(0, "ioThreads=1"), (1, "ioThreads=2")] {
        let mut reader = SlowReader::new();
        let members = TestMember::all(&[(ServerKind::Ours, "participant"); 2]);
        let mut ensemble = TestEnsemble::start_with(&members, |index, options| {
            let options = options.lines(&["audit.enable=true", NO_SYNC, threads]);
            if index == slow { reader.attach(options) } else { options }
        });
        assert_eq!(ensemble.wait_serving(2), 1);
        let address = ensemble.address(slow);
        let mut local = RawSession::open(address);
        let mut remote = RawSession::open(ensemble.address(1 - slow));
        let mut closing = open_with_lock(address, "/closing");
        let mut alive = open_with_lock(address, "/alive");
        let mut silent = open_with_lock(address, "/silent");
        let mut gone = RawSession::open(address);
        flood(&mut local, address, "first");

        alive.send(Op::CREATE, &record::create("/delayed", b"", 0));
        silent.send(Op::CREATE, &record::create("/too-late", b"", 0));
        gone.send(Op::CREATE, &record::create("/hung-up", b"", 0));
        gone.raw.half_close();
        gone.raw.assert_closed();
        closing.ok(Op::CLOSE_SESSION, &[]);
        remote.create("/replicated", 0);
        wait::until("the silent session to expire", || {
            alive.send(Op::PING, &[]);
            !exists(&mut local, "/silent")
        });
        let paths = ["/alive", "/replicated", "/closing", "/delayed", "/too-late", "/hung-up"];
        let found = paths.map(|path| exists(&mut local, path));
        assert_eq!(found, [true, true, false, false, false, false]);

        reader.read_until("znode=/delayed\t");
        assert_eq!(alive.receive().header.code, Code::OK);
        reader.check_flood("first");
        assert!(reader.text.contains("OnSessionCloseOrExpire\tznode=/silent\t"));

        flood(&mut local, address, "second");
        ensemble.servers[slow].signal("TERM");
        wait::until("the event loop to end", || {
            TcpStream::connect(members[slow].election).is_err()
        });
        reader.read_until("operation=serverStop");
        reader.check_flood("second");
        wait::until("the server to exit", || !ensemble.servers[slow].is_running());
    }
}
