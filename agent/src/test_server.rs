//! Assembles a complete server in a test's own thread. Its event loop turns only on request, so the
//! test can inspect and change the server between turns.

use std::fs;
use std::io::{ErrorKind, Read, Write};
use std::net::TcpStream;
use std::os::fd::OwnedFd;
use std::path::{Path, PathBuf};
use std::time::{Duration, Instant};

use mio::net::UnixStream;
use mio::{Events, Interest};
use zk_wire::connect::{ConnectRequest, ConnectResponse};
use zk_wire::{Reader, frame};

use crate::server::{RunningServer, WAKER_TOKEN};
use crate::settings::{self, ServerSettings, SettingsSource};
use crate::start::assemble;
use crate::sys::signal::SignalReceiver;
use crate::testing::{TEST_TIMEOUT, lock_compaction, reserve_port};

/// The setting that enables the SASL users in the file `users`, which are `ann` and `bob`.
pub const SASL_USERS: &str = "sasl.users=@/users\n";

/// A temporary directory with a server's configuration and data.
pub struct TestHost(tempfile::TempDir);

impl TestHost {
    pub fn new() -> TestHost {
        let host = TestHost(tempfile::tempdir().unwrap());
        fs::create_dir(host.file("data")).unwrap();
        fs::write(host.file("users"), "ann:secret\nbob:secret\n").unwrap();
        host
    }

    pub fn file(&self, name: impl AsRef<Path>) -> PathBuf {
        self.0.path().join(name)
    }

    /// Writes the configuration file, and loads it. Each `@` in `lines` is replaced by the host's
    /// directory.
    pub fn configure(&self, lines: &str) -> (SettingsSource, ServerSettings) {
        let text = format!(
            "dataDir=@/data\nforceSync=no\nclientPortAddress=127.0.0.1\nclientPort=0\n\
             ioThreads=1\nagent.adminSocket=\nadmin.enableServer=false\n{lines}\n"
        );
        let file = self.file("zoo.cfg");
        fs::write(&file, text.replace('@', self.0.path().to_str().unwrap())).unwrap();
        let source = SettingsSource { file: Some(file), ..SettingsSource::default() };
        let settings = settings::load(&source).unwrap();
        (source, settings)
    }
}

pub struct TestServer {
    pub server: RunningServer,
    pub host: TestHost,
    /// A connected pair of sockets. The first is always writable, which ends a poll at once.
    bell: (UnixStream, UnixStream),
    _reserved_ports: Vec<OwnedFd>,
}

impl TestServer {
    pub fn standalone(lines: &str) -> TestServer {
        TestServer::start(TestHost::new(), lines, Vec::new())
    }

    /// Starts one of three members. The other two never run, so it has no quorum.
    pub fn member(lines: &str) -> TestServer {
        let host = TestHost::new();
        fs::write(host.file("data/myid"), "1").unwrap();
        let mut lines = format!("{lines}\ninitLimit=5\nsyncLimit=5\n");
        let mut reserved_ports = Vec::new();
        for id in 1..=3 {
            let (quorum_socket, quorum) = reserve_port();
            let (election_socket, election) = reserve_port();
            lines += &format!("server.{id}={quorum}:{}\n", election.port());
            reserved_ports.extend([quorum_socket, election_socket]);
        }
        TestServer::start(host, &lines, reserved_ports)
    }

    fn start(host: TestHost, lines: &str, reserved_ports: Vec<OwnedFd>) -> TestServer {
        let (source, settings) = host.configure(lines);
        let mut server = assemble(&source, settings, SignalReceiver::open().unwrap()).unwrap();
        let mut bell = UnixStream::pair().unwrap();
        let registry = server.registry_and_disk().0;
        registry.register(&mut bell.0, WAKER_TOKEN, Interest::WRITABLE).unwrap();
        TestServer { server, host, bell, _reserved_ports: reserved_ports }
    }

    /// Runs turns until `is_done` returns true.
    pub fn until(&mut self, what: &str, mut is_done: impl FnMut(&mut RunningServer) -> bool) {
        let deadline = Instant::now() + TEST_TIMEOUT;
        let mut events = Events::with_capacity(64);
        while !is_done(&mut self.server) {
            assert!(Instant::now() < deadline, "timed out waiting for {what}");
            std::thread::sleep(Duration::from_millis(1));
            let registry = self.server.registry_and_disk().0;
            registry.reregister(&mut self.bell.0, WAKER_TOKEN, Interest::WRITABLE).unwrap();
            let _compaction = lock_compaction();
            self.server.turn(&mut events).unwrap();
        }
    }

    /// Connects a client, and returns its non-blocking socket and its session ID.
    pub fn open_session(&mut self) -> (TcpStream, i64) {
        let mut client = TcpStream::connect(self.server.view().info.address).unwrap();
        client.set_nonblocking(true).unwrap();
        let request = ConnectRequest {
            protocol_version: 0,
            last_zxid_seen: 0,
            timeout_ms: 40_000,
            session_id: 0,
            password: Some(&[0; 16]),
            read_only: Some(false),
        };
        let reply = self.call(&mut client, |out| request.encode(out));
        (client, ConnectResponse::decode(&mut Reader::new(&reply)).unwrap().session_id)
    }

    /// Sends a frame, and returns the contents of the next frame from the server.
    pub fn call(&mut self, client: &mut TcpStream, encode: impl FnOnce(&mut Vec<u8>)) -> Vec<u8> {
        let mut request = Vec::new();
        let start = frame::begin(&mut request);
        encode(&mut request);
        frame::end(&mut request, start);
        client.write_all(&request).unwrap();

        let mut reply = Vec::new();
        self.until("a reply", |_| {
            let end = client.read_to_end(&mut reply).map_err(|error| error.kind());
            assert_eq!(end, Err(ErrorKind::WouldBlock), "the connection was closed");
            matches!(frame::peek(&reply, usize::MAX), frame::FrameStatus::Frame { .. })
        });
        reply.split_off(4)
    }
}
