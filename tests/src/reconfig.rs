//! An ensemble whose membership can be reconfigured, and a write workload to run against it.

use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex};
use std::thread::JoinHandle;
use std::time::Duration;

use zk_wire::{Code, Op, Reader};

use crate::ensemble::TestMember;
use crate::fixture::RawSession;
use crate::ports::free_address;
use crate::raw::RawReply;
use crate::server::{ServerKind, TestServer};
use crate::{four_letter, record, wait};

/// The zoo.cfg line that enables the superuser `super:test`, as in ZooKeeper's documentation.
pub const SUPER_DIGEST: &str =
    "DigestAuthenticationProvider.superDigest=super:D/InIHSb7yEEbrWz8b9l71RjZJU=";

/// An ensemble with dynamic reconfiguration enabled. Servers are identified by their server ID.
#[derive(Debug)]
pub struct DynamicEnsemble {
    pub servers: BTreeMap<i64, TestServer>,
    /// The addresses of servers 1 to 9, including servers that have not been started.
    members: BTreeMap<i64, TestMember>,
    lines: Vec<&'static str>,
}

impl DynamicEnsemble {
    /// Starts three voters with `reconfigEnabled` and a superuser, and waits until they are
    /// serving.
    pub fn start(kinds: [ServerKind; 3], lines: &[&'static str]) -> DynamicEnsemble {
        let member =
            |sid| (sid, TestMember::new(sid as usize, ServerKind::Ours).with_client_address());
        let members = (1..=9).map(member).collect();
        let lines = [&["reconfigEnabled=true", SUPER_DIGEST], lines].concat();
        let mut ensemble = DynamicEnsemble { servers: BTreeMap::new(), members, lines };
        for (sid, kind) in (1..).zip(kinds) {
            ensemble.spawn(kind, sid, "participant");
        }
        ensemble.wait_until("all servers are serving clients", |ensemble| {
            (1..=3).all(|sid| ensemble.mode(sid).is_some()) && ensemble.leader().is_some()
        });
        ensemble
    }

    /// Returns the `server.N=...` line that describes server `sid` in the given role.
    pub fn line(&self, sid: i64, role: &'static str) -> String {
        TestMember { role, ..self.members[&sid] }.line()
    }

    /// Starts a server whose initial membership consists of servers 1 to 3 and itself.
    pub fn spawn(&mut self, kind: ServerKind, sid: i64, role: &'static str) {
        let member = TestMember { kind, role, ..self.members[&sid] };
        let mut membership: Vec<TestMember> = (1..=3).map(|sid| self.members[&sid]).collect();
        if sid > 3 {
            membership.push(member);
        }
        self.servers.insert(sid, member.spawn(&membership, |options| options.lines(&self.lines)));
    }

    /// Assigns a new client port, new peer ports, or both to a server. Its membership line uses the
    /// new ports from now on.
    pub fn move_ports(&mut self, sid: i64, client: bool, peers: bool) {
        let member = self.members.get_mut(&sid).expect("the server ID must be between 1 and 9");
        if client {
            member.client = free_address();
        }
        if peers {
            member.quorum = free_address();
            member.election = free_address();
        }
    }

    /// Returns the client address of a server.
    pub fn address(&self, sid: i64) -> SocketAddr {
        self.members[&sid].client
    }

    /// Returns the mode of a server, or `None` if it is not serving clients.
    pub fn mode(&self, sid: i64) -> Option<String> {
        four_letter::mode(self.address(sid))
    }

    /// Returns the ID of the leader, if there is one.
    pub fn leader(&self) -> Option<i64> {
        self.servers.keys().copied().find(|sid| self.mode(*sid).as_deref() == Some("leader"))
    }

    /// Reads `/zookeeper/config` from a server. Returns `None` if it is not serving clients.
    pub fn config(&self, sid: i64) -> Option<String> {
        let mut conn = RawSession::try_open(self.address(sid))?;
        conn.send(Op::GET_DATA, &record::path_watch("/zookeeper/config", false));
        let body = conn.receive_or_end()?.record;
        let data = Reader::new(&body).buffer("data").ok()??.to_vec();
        String::from_utf8(data).ok()
    }

    /// Waits until `condition` returns true.
    #[track_caller]
    pub fn wait_until(
        &mut self,
        description: &str,
        mut condition: impl FnMut(&mut DynamicEnsemble) -> bool,
    ) {
        wait::until(description, || condition(self));
    }

    /// Sends a reconfig request to a server as the superuser.
    pub fn send_reconfig(&self, sid: i64, record: &[u8]) -> Option<RawReply> {
        let mut conn = open_as_super(self.address(sid))?;
        conn.send(Op::RECONFIG, record);
        conn.receive_or_end()
    }

    /// Retries a reconfig until the leader accepts it, and waits until the servers in `shown_by`
    /// report the new configuration. Returns the text of that configuration.
    pub fn reconfigure(&mut self, joining: &[String], leaving: &str, shown_by: &[i64]) -> String {
        let joining = (!joining.is_empty()).then(|| joining.join(","));
        let leaving = (!leaving.is_empty()).then_some(leaving);
        let request = record::reconfigure(joining.as_deref(), leaving, None, -1);

        let mut text = String::new();
        self.wait_until("an accepted reconfig", |ensemble| {
            let Some(leader) = ensemble.leader() else { return false };
            let Some(reply) = ensemble.send_reconfig(leader, &request) else { return false };
            let retryable = [Code::NEW_CONFIG_NO_QUORUM, Code::RECONFIG_IN_PROGRESS];
            if retryable.contains(&reply.header.code) {
                return false;
            }
            assert_eq!(reply.header.code, Code::OK, "{joining:?} {leaving:?}");
            let data = Reader::new(&reply.record)
                .buffer("data")
                .expect("cannot decode the data")
                .expect("the configuration is null");
            text = String::from_utf8_lossy(data).into_owned();
            true
        });

        for sid in shown_by {
            let description = format!("server {sid} with {text}");
            self.wait_until(&description, |ensemble| ensemble.config(*sid).as_ref() == Some(&text));
        }
        text
    }
}

/// Opens a session as the superuser from [`SUPER_DIGEST`]. Returns `None` if the server is not
/// serving clients.
pub fn open_as_super(address: SocketAddr) -> Option<RawSession> {
    let mut conn = RawSession::try_open(address)?;
    conn.send(Op::AUTH, &record::auth("digest", b"super:test"));
    conn.receive_or_end().map(|_| conn)
}

/// A background thread that continuously writes to any available server.
#[derive(Debug)]
pub struct BackgroundWriter {
    stop: Arc<AtomicBool>,
    addresses: Arc<Mutex<Vec<SocketAddr>>>,
    thread: JoinHandle<Vec<String>>,
}

impl BackgroundWriter {
    /// Starts creating znodes under `/load`.
    pub fn start(addresses: Vec<SocketAddr>) -> BackgroundWriter {
        let stop = Arc::new(AtomicBool::new(false));
        let addresses = Arc::new(Mutex::new(addresses));
        let should_stop = Arc::clone(&stop);
        let shared_addresses = Arc::clone(&addresses);

        let thread = std::thread::spawn(move || {
            let mut acknowledged = Vec::new();
            let mut number = 0usize;
            let mut conn: Option<RawSession> = None;
            while !should_stop.load(Ordering::Relaxed) {
                number += 1;
                let path = format!("/load/{number:06}");
                let reply = conn.as_mut().and_then(|conn| {
                    conn.send(Op::CREATE, &record::create(&path, b"load", 0));
                    conn.receive_or_end()
                });
                match reply {
                    Some(reply) if reply.header.code == Code::OK => acknowledged.push(path),
                    Some(_) => {}
                    None => {
                        let candidates = shared_addresses.lock().expect("mutex poisoned").clone();
                        let address = candidates[number % candidates.len()];
                        conn = RawSession::try_open(address);
                        if conn.is_none() {
                            std::thread::sleep(Duration::from_millis(2));
                        }
                    }
                }
            }
            acknowledged
        });
        BackgroundWriter { stop, addresses, thread }
    }

    /// Sets the servers to write to from now on.
    pub fn set_addresses(&self, addresses: Vec<SocketAddr>) {
        *self.addresses.lock().expect("mutex poisoned") = addresses;
    }

    /// Stops writing and returns the paths of all znodes whose creation was acknowledged.
    pub fn stop(self) -> Vec<String> {
        self.stop.store(true, Ordering::Relaxed);
        self.thread.join().expect("the writer thread panicked")
    }
}
