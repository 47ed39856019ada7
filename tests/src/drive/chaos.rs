//! Generates random events for a replica.
//!
//! The events include valid and invalid requests from several clients, delayed disk syncs, clock
//! jumps, and snapshots that succeed or fail.

use std::collections::VecDeque;

use zk_core::{Config, Now};
use zk_wire::connect::session_password;
use zk_wire::{Code, Op, Reader, Zxid};

use super::{DriverEvent, ReplicaDriver};
use crate::diff::plan::{self, EpisodeMode};
use crate::diff::value::ReferenceState;
use crate::raw::{RawReply, new_session, request};
use crate::rng::Rng;

const CONNS: u32 = 6;
const SESSIONS_KNOWN_MAX: usize = 8;

/// A seeded generator of replica events.
#[derive(Debug)]
pub struct EventGenerator {
    rng: Rng,
    seen: ReferenceState,
    next_xid: i32,
    queue: VecDeque<DriverEvent>,
    handshake_sent: [bool; CONNS as usize],
    sessions: Vec<i64>,
    has_disk_space: bool,
    reported_snapshot: Zxid,
}

fn digest_of(bytes: &[u8]) -> String {
    bytes.iter().map(|byte| format!("{byte:02x}")).collect()
}

/// Returns a configuration with short timeouts and low limits, so that rare events occur often.
pub fn config(seed: u64) -> Config {
    Config {
        seed,
        tick_ms: 500,
        session_timeout_min_ms: 1_000,
        session_timeout_max_ms: 8_000,
        outstanding_max: 40,
        password_digest: Some(digest_of),
        super_digest: Some(format!("super:{}", digest_of(b"super:secret"))),
        enforce_quota: seed.is_multiple_of(2),
        container_check_ms: 2_000,
        container_never_used_ms: 5_000,
        snapshot_txns: 400,
        ..Config::default()
    }
}

/// Returns the initial clock values for a test.
pub fn start_time() -> Now {
    Now { mono_ms: 1_000, wall_ms: 1_700_000_000_000 }
}

impl EventGenerator {
    pub fn new(seed: u64) -> EventGenerator {
        EventGenerator {
            rng: Rng::new(seed),
            seen: ReferenceState::default(),
            next_xid: 0,
            queue: VecDeque::new(),
            handshake_sent: [false; CONNS as usize],
            sessions: Vec::new(),
            has_disk_space: true,
            reported_snapshot: Zxid::ZERO,
        }
    }

    /// Returns the random number generator, so that a test can derive its own choices from the
    /// seed.
    pub fn rng(&mut self) -> &mut Rng {
        &mut self.rng
    }

    /// Resets the connection and disk state after the replica has restarted.
    pub fn on_restart(&mut self) {
        self.queue.clear();
        self.handshake_sent = [false; CONNS as usize];
        self.has_disk_space = true;
        self.reported_snapshot = Zxid::ZERO;
    }

    /// Consumes the replica's replies, and remembers their paths and session IDs for later
    /// requests.
    pub fn consume_replies(&mut self, driver: &mut ReplicaDriver) {
        for (_, body) in driver.sent.drain(..) {
            if body.len() == 36 || body.len() == 37 {
                let session =
                    Reader::new(&body[8..16]).long("session").expect("the slice has eight bytes");
                if session != 0 && self.sessions.len() < SESSIONS_KNOWN_MAX {
                    self.sessions.push(session);
                }
            }
            if body.len() < 20 {
                continue;
            }
            let reply = RawReply::parse(&body);
            self.seen.zxid = self.seen.zxid.max(reply.header.zxid.0);
            if reply.header.code == Code::OK && reply.record.get(4) == Some(&b'/') {
                let path = Reader::new(&reply.record).buffer("path");
                if let Ok(Some(path)) = path {
                    self.seen.remember_path(path);
                }
            }
        }
    }

    /// Generates an event that is possible in the driver's current state.
    pub fn next_event(&mut self, driver: &ReplicaDriver) -> DriverEvent {
        if let Some(conn) = driver.closing.first() {
            self.queue.retain(
                |queued| !matches!(queued, DriverEvent::Frame(sender, _) if sender == conn),
            );
            return self.close(*conn);
        }
        if let Some(next) = self.queue.pop_front() {
            return next;
        }

        let has_unsynced = driver.logged() > driver.durable;
        match self.rng.below(100) {
            0..=59 => self.client(driver),
            60..=84 if has_unsynced => {
                let unsynced = (driver.logged().0 - driver.durable.0) as usize;
                let part = 1 + self.rng.below(unsynced) as i64;
                let sync_all = self.rng.one_in(2);
                let zxid = if sync_all { driver.logged() } else { Zxid(driver.durable.0 + part) };
                DriverEvent::Durable(zxid)
            }
            85..=87 => {
                let jump = *self.rng.pick(&[0, 1, 40, 700, 1_400, 4_000]);
                let wall = *self.rng.pick(&[0, 1, 40, 700, -900, 86_500_000]);
                DriverEvent::Tick(jump, wall)
            }
            88 => {
                self.has_disk_space = !self.has_disk_space;
                DriverEvent::DiskSpace(self.has_disk_space)
            }
            89 => DriverEvent::DiskSpace(true),
            90..=97 => self.snapshot(driver),
            _ => DriverEvent::Tick(self.rng.below(30) as i64, 5),
        }
    }

    fn close(&mut self, conn: u32) -> DriverEvent {
        self.handshake_sent[conn as usize] = false;
        DriverEvent::Closed(conn)
    }

    fn snapshot(&mut self, driver: &ReplicaDriver) -> DriverEvent {
        if driver.replica.has_snapshot_slices() {
            if self.rng.one_in(60) {
                return DriverEvent::SnapshotFailed;
            }
            return DriverEvent::SnapshotSlice(1 + self.rng.below(4_000));
        }
        match &driver.snapshot {
            Some(snapshot) if snapshot.complete && snapshot.zxid > self.reported_snapshot => {
                self.reported_snapshot = snapshot.zxid;
                DriverEvent::SnapshotTaken(snapshot.zxid)
            }
            _ => DriverEvent::SnapshotWanted,
        }
    }

    fn client(&mut self, driver: &ReplicaDriver) -> DriverEvent {
        let conn = self.rng.below(CONNS as usize) as u32;
        if !driver.open.contains(&conn) {
            return DriverEvent::Opened(conn);
        }
        if driver.paused.contains(&conn) {
            return DriverEvent::Tick(1, 1);
        }
        if !self.handshake_sent[conn as usize] {
            self.handshake_sent[conn as usize] = true;
            return DriverEvent::Frame(conn, self.handshake());
        }

        match self.rng.below(120) {
            0 => return self.close(conn),
            1 => {
                let op = *self.rng.pick(&[Op::SET_DATA, Op::CREATE, Op(999)]);
                return DriverEvent::Oversized(conn, request(7, op, &[0; 4]));
            }
            2 => {
                let count = self.rng.below(12);
                return DriverEvent::Frame(conn, self.rng.bytes(count));
            }
            _ => {}
        }

        let mode = EpisodeMode { enforce_quota: false, pipeline_max: 8 };
        let batch = plan::batch(&mut self.rng, &self.seen, mode, &mut self.next_xid);
        let frames = batch.iter().map(|planned| request(planned.xid, planned.op, &planned.record));
        self.queue.extend(frames.map(|frame| DriverEvent::Frame(conn, frame)));
        self.queue.pop_front().expect("a batch is never empty")
    }

    fn handshake(&mut self) -> Vec<u8> {
        let mut connect = new_session(*self.rng.pick(&[0, 3_000, 8_000, i32::MAX]));
        let resumes = !self.sessions.is_empty() && self.rng.one_in(3);
        let mut password = [0; 16];
        if resumes {
            connect.session_id = *self.rng.pick(&self.sessions);
            password = session_password(connect.session_id);
            if self.rng.one_in(4) {
                let index = self.rng.below(self.sessions.len());
                self.sessions.swap_remove(index);
            }
        }

        connect.password = Some(&password);
        let mut body = Vec::new();
        connect.encode(&mut body);
        body
    }
}
