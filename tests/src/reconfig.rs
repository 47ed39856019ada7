//! An ensemble of server processes that is changed while it runs, and a load of writes meanwhile.

use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex};
use std::thread::JoinHandle;
use std::time::Duration;

use zk_wire::{Code, Op, Reader};

use crate::ensemble::Member;
use crate::fixture::Conn;
use crate::ports::free_address;
use crate::raw::Reply;
use crate::server::{Kind, Server};
use crate::{four_letter, record, wait};

/// The line of zoo.cfg with Apache's documented example, for `super:test`.
pub const SUPER_DIGEST: &str =
    "DigestAuthenticationProvider.superDigest=super:D/InIHSb7yEEbrWz8b9l71RjZJU=";

/// Servers by their ids.
#[derive(Debug)]
pub struct Changing {
    /// The processes.
    pub servers: BTreeMap<i64, Server>,
    /// Nine, whether they run or not.
    members: BTreeMap<i64, Member>,
    lines: Vec<&'static str>,
}

impl Changing {
    /// Three voters of these kinds, with `reconfigEnabled` and a super user.
    pub fn start(kinds: [Kind; 3], lines: &[&'static str]) -> Changing {
        let member = |sid| (sid, Member::new(sid as usize, Kind::Ours).listing_client());
        let members = (1..=9).map(member).collect();
        let lines = [&["reconfigEnabled=true", SUPER_DIGEST], lines].concat();
        let mut ensemble = Changing { servers: BTreeMap::new(), members, lines };
        for (sid, kind) in (1..).zip(kinds) {
            ensemble.spawn(kind, sid, "participant");
        }
        ensemble.wait_until("serving", |ensemble| {
            (1..=3).all(|sid| ensemble.mode(sid).is_some()) && ensemble.leader().is_some()
        });
        ensemble
    }

    /// The line of a server, as a list and a reconfig have it.
    pub fn line(&self, sid: i64, role: &'static str) -> String {
        Member { role, ..self.members[&sid] }.line()
    }

    /// Starts a server that knows the first three and itself.
    pub fn spawn(&mut self, kind: Kind, sid: i64, role: &'static str) {
        let member = Member { kind, role, ..self.members[&sid] };
        let mut membership: Vec<Member> = (1..=3).map(|sid| self.members[&sid]).collect();
        if sid > 3 {
            membership.push(member);
        }
        self.servers.insert(sid, member.spawn(&membership, |options| options.lines(&self.lines)));
    }

    /// Moves the ports of a server: clients, proposals, votes. Its line has the new ports.
    pub fn move_ports(&mut self, sid: i64, client: bool, peers: bool) {
        let member = self.members.get_mut(&sid).expect("one of nine");
        if client {
            member.client = free_address();
        }
        if peers {
            member.quorum = free_address();
            member.election = free_address();
        }
    }

    /// Where the clients of a server connect.
    pub fn address(&self, sid: i64) -> SocketAddr {
        self.members[&sid].client
    }

    /// The mode of a server; `None` when it doesn't serve.
    pub fn mode(&self, sid: i64) -> Option<String> {
        four_letter::mode(self.address(sid))
    }

    /// The one that leads, if there is one.
    pub fn leader(&self) -> Option<i64> {
        self.servers.keys().copied().find(|sid| self.mode(*sid).as_deref() == Some("leader"))
    }

    /// The text of `/zookeeper/config`; `None` when the server doesn't serve.
    pub fn config(&self, sid: i64) -> Option<String> {
        let mut conn = Conn::try_open(self.address(sid))?;
        conn.send(Op::GET_DATA, &record::path_watch("/zookeeper/config", false));
        let body = conn.receive_or_end()?.record;
        let data = Reader::new(&body).buffer("data").ok()??.to_vec();
        String::from_utf8(data).ok()
    }

    /// Waits until this holds.
    #[track_caller]
    pub fn wait_until(
        &mut self,
        description: &str,
        mut condition: impl FnMut(&mut Changing) -> bool,
    ) {
        wait::until(description, || condition(self));
    }

    /// Asks a server for another configuration, as the super user.
    pub fn ask(&self, sid: i64, record: &[u8]) -> Option<Reply> {
        let mut conn = open_as_super(self.address(sid))?;
        conn.send(Op::RECONFIG, record);
        conn.receive_or_end()
    }

    /// Asks any server until a configuration is answered with OK, and until these servers show it.
    /// Returns its text.
    pub fn change(&mut self, joining: &[String], leaving: &str, shown_by: &[i64]) -> String {
        let joining = (!joining.is_empty()).then(|| joining.join(","));
        let leaving = (!leaving.is_empty()).then_some(leaving);
        let request = record::reconfigure(joining.as_deref(), leaving, None, -1);

        let mut text = String::new();
        self.wait_until("an accepted reconfig", |ensemble| {
            let Some(leader) = ensemble.leader() else { return false };
            let Some(reply) = ensemble.ask(leader, &request) else { return false };
            let retryable = [Code::NEW_CONFIG_NO_QUORUM, Code::RECONFIG_IN_PROGRESS];
            if retryable.contains(&reply.header.code) {
                return false;
            }
            assert_eq!(reply.header.code, Code::OK, "{joining:?} {leaving:?}");
            let data = Reader::new(&reply.record).buffer("data").expect("data").expect("a text");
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

/// Opens a session of the user of [`SUPER_DIGEST`]; `None` when the server doesn't serve.
pub fn open_as_super(address: SocketAddr) -> Option<Conn> {
    let mut conn = Conn::try_open(address)?;
    conn.send(Op::AUTH, &record::auth("digest", b"super:test"));
    conn.receive_or_end().map(|_| conn)
}

/// Background writes, through any server that serves.
#[derive(Debug)]
pub struct Load {
    stop: Arc<AtomicBool>,
    addresses: Arc<Mutex<Vec<SocketAddr>>>,
    thread: JoinHandle<Vec<String>>,
}

impl Load {
    /// Begins to create znodes below `/load`.
    pub fn start(addresses: Vec<SocketAddr>) -> Load {
        let stop = Arc::new(AtomicBool::new(false));
        let addresses = Arc::new(Mutex::new(addresses));
        let should_stop = Arc::clone(&stop);
        let shared_addresses = Arc::clone(&addresses);

        let thread = std::thread::spawn(move || {
            let mut acknowledged = Vec::new();
            let mut number = 0usize;
            let mut conn: Option<Conn> = None;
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
                        let candidates =
                            shared_addresses.lock().expect("nobody panics with it").clone();
                        let address = candidates[number % candidates.len()];
                        conn = Conn::try_open(address);
                        if conn.is_none() {
                            std::thread::sleep(Duration::from_millis(2));
                        }
                    }
                }
            }
            acknowledged
        });
        Load { stop, addresses, thread }
    }

    /// Sets the servers to write to from now on.
    pub fn set_addresses(&self, addresses: Vec<SocketAddr>) {
        *self.addresses.lock().expect("nobody panics with it") = addresses;
    }

    /// Ends it; the paths of all writes that were acknowledged.
    pub fn stop(self) -> Vec<String> {
        self.stop.store(true, Ordering::Relaxed);
        self.thread.join().expect("the load does not panic")
    }
}
