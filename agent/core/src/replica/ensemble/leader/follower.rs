//! A learner's connection as its leader sees it.

use std::collections::VecDeque;

use zk_wire::Zxid;

use crate::bugs::{self, Bug};
use crate::ids::{Cluster, PeerId};
use crate::measures::Queued;
use crate::members::{Members, Sid};
use crate::provenance::{ServerProcess, Verdict};
use crate::zab::extension;
use crate::zab::message::Comparison;

/// How far a learner has come. `bring_up.rs` has the diagram.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Stage {
    Connected,
    /// It has sent its id, and waits for the epoch.
    Introduced,
    EpochSent,
    /// It has promised the epoch, and waits to be brought up.
    Promised,
    /// The same, but the log on disk is of no use for it.
    LogUseless,
    /// The first piece of the log is being read. It decides how the learner is brought up.
    ReadingFirst,
    ReadingNext,
    /// The network has not taken the last piece of the log, or the end of the database.
    SendingPiece,
    SendingDatabase,
    /// It was sent the whole history and NEWLEADER.
    Offered,
    /// It has the history on disk.
    Synced,
    /// It was sent UPTODATE, and gets every proposal; an observer gets every committed txn.
    Serving,
}

#[derive(Debug)]
pub struct Follower {
    /// Negative for a learner without an id.
    pub sid: Sid,
    pub stage: Stage,
    pub observer: bool,
    /// A reconfig has made it an observer. It closes this connection when it hears of that.
    pub is_demoted: bool,
    /// The bits of `zab::extension` that it supports; 0 for Apache's server.
    pub extensions: u32,
    /// The id of its ensemble; `None` if its version has no such ids.
    pub id: Option<Cluster>,
    /// The id that it was sent, and how many pings it must answer until it has stored that id.
    pub id_sent: Option<(Cluster, usize)>,
    /// How its history relates to the leader's.
    pub verdict: Verdict,
    pub process: ServerProcess,
    /// The list of its file. It is sent once the learner serves and does not repair itself.
    pub file: Option<Members>,
    /// That list is an edit which waits for a reconfig.
    pub has_edit: bool,
    /// The newest comparison of digests that it has reported.
    pub compared: Option<Comparison>,
    /// The first reported txn since which its tree is not the leader's.
    pub differs_since: Option<Zxid>,
    pub may_repair: bool,
    /// The last zxid that it has reported, or through which it was sent the history.
    pub position: Zxid,
    /// The epoch that it has entered.
    pub entered: i64,
    /// It has all txns through this one on disk.
    pub acked: Zxid,
    /// The leader's tick by which it must send something.
    pub tick_due: i64,
    /// When it last sent something, on the monotonic clock.
    pub heard_ms: i64,
    /// The pings that it has not answered: their rounds, and when they were sent.
    pub pings: VecDeque<(u64, i64)>,
    /// When the newest ping was sent that it has answered; at first, when it has connected.
    pub answered_ms: i64,
    /// The time on its clock in its last report of active sessions, and when that has arrived.
    pub reported: Option<(i64, i64)>,
    /// The version of the list that was in force there when it introduced itself.
    pub list_version: i64,
    /// Its first connection to this leader, if it may hold its clients.
    pub first_peer: Option<PeerId>,
    /// The newest round that it has answered.
    pub round: u64,
    /// A proposal that it has not acknowledged, and since when the leader waits for that.
    pub lag: Option<(Zxid, i64)>,
    /// When it sent its first packet, on the wall clock.
    pub since_ms: Option<i64>,
    /// Packets that it has sent, for operators.
    pub packets: u64,
    /// The requests among them.
    pub requests: u64,
    /// What waits for the network, for operators.
    pub queued: Queued,
}

impl Follower {
    pub fn new(tick_due: i64, now_ms: i64) -> Follower {
        Follower {
            sid: -1,
            stage: Stage::Connected,
            observer: false,
            is_demoted: false,
            extensions: 0,
            id: None,
            id_sent: None,
            verdict: Verdict::Continues,
            process: ServerProcess::default(),
            file: None,
            has_edit: false,
            compared: None,
            differs_since: None,
            may_repair: false,
            position: Zxid::NONE,
            entered: -1,
            acked: Zxid::NONE,
            tick_due,
            heard_ms: 0,
            pings: VecDeque::new(),
            answered_ms: now_ms,
            reported: None,
            list_version: 0,
            first_peer: None,
            round: 0,
            lag: None,
            since_ms: None,
            packets: 0,
            requests: 0,
            queued: Queued::default(),
        }
    }

    pub fn supports(&self, extension: u32) -> bool {
        self.extensions & extension != 0
    }

    pub fn serves(&self) -> bool {
        self.stage == Stage::Serving
    }

    pub fn takes_messages(&self) -> bool {
        self.serves() && self.supports(extension::PROVENANCE)
    }

    /// Whether it serves, does not repair itself, and keeps its role.
    pub fn is_settled(&self) -> bool {
        self.serves() && !self.is_demoted && (self.file.is_some() || !self.takes_messages())
    }

    /// A list with other roles has come into force. `file_counts`: a server outside of the list has the
    /// role that its own file gives it.
    pub fn on_roles_changed(&mut self, next: &Members, file_counts: bool) {
        let in_file = self.file.as_ref().filter(|_| file_counts);
        self.is_demoted |= !self.observer && next.makes_observer(self.sid, in_file);
    }

    /// Whether it gets proposals, now or once it is up to date. That depends on how it has introduced itself,
    /// not on the list: a voter that has connected as an observer commits nothing.
    pub fn follows(&self) -> bool {
        self.stage > Stage::Connected && (!self.observer || bugs::on(Bug::ObserverKeepsLeader))
    }

    /// Whether it gets proposals and acknowledges them.
    pub fn acknowledges(&self) -> bool {
        self.serves() && !self.observer
    }

    /// Whether it has all txns through `last` on disk. An epoch's first zxid has no txn: a server that
    /// has entered the epoch has everything before it.
    pub fn has(&self, last: Zxid) -> bool {
        self.acked >= last || (last.counter() == 0 && self.entered == last.epoch())
    }
}
