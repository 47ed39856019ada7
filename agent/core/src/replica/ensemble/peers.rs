//! What a member knows of the ensemble in every role, and the connections of its quorum port.

use std::collections::BTreeMap;

use super::apache::{Kinds, Suspect};
use super::certificates::Certificates;
use super::custody::Custody;
use super::membership::Membership;
use super::report::PeerPorts;
use super::voting::Voting;
use crate::bugs::{self, Bug};
use crate::config::{Config, EnsembleConfig};
use crate::effect::{Effect, Level};
use crate::history::History;
use crate::ids::{Cluster, Epochs, PeerId, Port};
use crate::members::{Electorate, Known, Sid};
use crate::order::Answer;
use crate::provenance::Lineage;
use crate::replica::cx::Cx;
use crate::replica::rate_limit::LogRateLimit;
use crate::time::Now;
use crate::zab::epoch;
use crate::zab::notification::Trailer;

/// How long the votes of a server with another ensemble's data, or an impossible epoch, are
/// ignored, in ms. It could win every election and then have no followers.
const IGNORED_MS: i64 = 10_000;
/// Answers to orders that are kept; more than the admin port has connections.
const ANSWERS_MAX: usize = 128;

/// `tickTime`, `initLimit` and `syncLimit`, in ms.
#[derive(Clone, Copy, Debug)]
pub struct Limits {
    pub tick_ms: i64,
    pub init_ms: i64,
    pub sync_ms: i64,
}

/// The stored epochs. Neither ever falls, and `current` ≤ `accepted`.
#[derive(Debug)]
pub struct EpochFile {
    pub saved: Epochs,
    /// A write has not been reported yet.
    pub saving: bool,
    /// The newest epoch that a voter had promised when it connected to this server as its leader.
    pub heard: i64,
}

impl EpochFile {
    pub fn save(&mut self, cx: &mut Cx, accepted: i64, current: i64) {
        assert!(accepted >= self.saved.accepted && current >= self.saved.current);
        assert!(current <= accepted, "an epoch is entered that was not accepted");
        self.saving = true;
        cx.push(Effect::SaveEpochs { epochs: Epochs { accepted, current } });
    }
}

/// What a server remembers of its failed attempts to lead, or to follow a leader.
#[derive(Debug, Default)]
pub struct Attempts {
    /// The last pause before a new attempt, in ms; 0 once the server has served.
    pub pause_ms: i64,
    /// Leaders in a row that closed the connection before they sent anything.
    pub hangups: u32,
    /// How often this server has given up leading because a voter left, since it last served.
    pub desertions: u32,
    /// Elections that it has won since it last served, after which no quorum connected to it.
    pub unreached: u32,
    /// When it left its role without a warning, until it serves again or has warned.
    pub left_ms: Option<i64>,
    /// The leader whose database is being written.
    pub sender: Option<Sid>,
    /// The log could not be cut as a leader asked, so the next leader must send its database.
    pub needs_database: bool,
    /// The lineage of the database that is being written, if its leader has one.
    pub lineage: Option<Lineage>,
    /// That database replaces what may be another history.
    pub sets_aside: bool,
}

impl Attempts {
    /// Whether this server withdraws from elections. One failure may only mean that the others have
    /// elected another server.
    pub fn seems_unreachable(&self) -> bool {
        self.unreached > 1 && !bugs::on(Bug::UnreachableWins)
    }
}

#[derive(Debug)]
pub struct Peers {
    pub me: Sid,
    pub limits: Limits,
    pub members: Membership,
    pub custody: Custody,
    pub voting: Voting,
    pub epochs: EpochFile,
    pub attempts: Attempts,
    pub kinds: Kinds,
    pub certificates: Certificates,
    /// The id of the ensemble whose data this server has.
    pub id: Cluster,
    /// The newest applied txns, for learners.
    pub history: History,
    /// The shell is loading the state from disk again.
    pub reloading: bool,
    /// The server is stopping, and begins nothing new.
    pub stopping: bool,
    /// The connections of the quorum port, with the bytes that are not handled yet.
    pub inbox: BTreeMap<PeerId, Vec<u8>>,
    /// The answers to the newest orders, by their numbers.
    pub answers: BTreeMap<i64, Answer>,
    /// Odd; the election port has the even numbers.
    last_dialed: u64,
    clash_warnings: LogRateLimit,
}

impl Peers {
    pub fn new(
        config: &Config,
        ensemble: &EnsembleConfig,
        epochs: Epochs,
        history: History,
    ) -> Peers {
        let tick_ms = i64::from(config.tick_ms.max(1));
        let init_ms = tick_ms * i64::from(ensemble.init_ticks);
        let sync_ms = tick_ms * i64::from(ensemble.sync_ticks);
        let members = Membership::new(ensemble, config.reconfig_enabled, epochs);
        let mut voting = Voting::new(ensemble);
        members.announce(&mut voting);
        Peers {
            me: ensemble.me,
            limits: Limits { tick_ms, init_ms, sync_ms },
            members,
            custody: Custody::new(ensemble.provenance.clone()),
            voting,
            epochs: EpochFile { saved: epochs, saving: false, heard: 0 },
            attempts: Attempts::default(),
            kinds: Kinds::default(),
            certificates: Certificates::default(),
            id: ensemble.cluster,
            history,
            reloading: false,
            stopping: false,
            inbox: BTreeMap::new(),
            answers: BTreeMap::new(),
            last_dialed: 1,
            clash_warnings: LogRateLimit::default(),
        }
    }

    pub fn known(&self) -> &Known {
        self.members.known()
    }

    pub fn electorate(&self) -> Electorate<'_> {
        self.known().electorate()
    }

    pub fn apache_member(&self) -> Option<Suspect> {
        self.kinds.find_apache(self.me, self.known(), self.id.agreed)
    }

    pub fn peer_ports(&self) -> Vec<PeerPorts> {
        let known = self.known();
        if !known.committed.is_voter(self.me) {
            return Vec::new();
        }
        let ports_of = |sid| {
            Some(PeerPorts {
                sid,
                process_id: self.voting.probes.admitted_process(sid)?,
                election: known.addresses(sid, Port::Election),
                quorum: known.addresses(sid, Port::Quorum),
            })
        };
        known.committed.voters().filter_map(ports_of).collect()
    }

    pub fn keep_answer(&mut self, number: i64, answer: Answer) {
        if self.answers.len() == ANSWERS_MAX {
            self.answers.pop_first();
        }
        self.answers.insert(number, answer);
    }

    /// A number for a connection to a leader.
    pub fn fresh_peer(&mut self) -> PeerId {
        self.last_dialed += 2;
        PeerId(self.last_dialed)
    }

    /// Whether a connection's certificate forbids it to be server `sid`; without `sid`, any member.
    pub fn is_impostor(&mut self, cx: &mut Cx, peer: PeerId, sid: Option<Sid>) -> bool {
        self.certificates.rejects(cx, self.members.known(), peer, sid)
    }

    /// Closes a connection of either port, and logs the reason if there is one.
    pub fn close(&mut self, cx: &mut Cx, peer: PeerId, reason: Option<&str>) {
        if let Some(reason) = reason {
            cx.log(Level::Warn, format!("ensemble: closed peer={peer} reason={reason:?}"));
        }
        cx.push(Effect::ClosePeer { peer });
        self.forget(peer);
    }

    pub fn forget(&mut self, peer: PeerId) {
        self.certificates.forget(peer);
        self.voting.links.on_closed(peer);
        self.inbox.remove(&peer);
    }

    pub fn close_quorum_port(&mut self, cx: &mut Cx) {
        for peer in std::mem::take(&mut self.inbox).into_keys() {
            cx.push(Effect::ClosePeer { peer });
        }
    }

    /// Puts back the bytes that were taken from the inbox, without the `used` ones.
    pub fn keep_rest(&mut self, peer: PeerId, mut bytes: Vec<u8>, used: usize) {
        if let Some(rest) = self.inbox.get_mut(&peer) {
            bytes.drain(..used);
            *rest = bytes;
        }
    }

    /// Avoids a leader for twice as long as the last time, within these bounds. Returns the pause.
    pub fn back_off(&mut self, now: Now, leader: Sid, min_ms: i64, max_ms: i64) -> i64 {
        self.attempts.pause_ms = (self.attempts.pause_ms * 2).clamp(min_ms, max_ms);
        self.voting.ignore(leader, now.mono_ms + self.attempts.pause_ms);
        self.attempts.pause_ms
    }

    /// Refuses a server that names an epoch which no elections can have reached.
    pub fn check_epoch(&mut self, now: Now, sid: Sid, reported: i64) -> Result<(), String> {
        let known = self.epochs.saved.accepted.max(self.epochs.heard);
        if epoch::is_credible(known, reported) {
            return Ok(());
        }
        self.voting.ignore(sid, now.mono_ms + IGNORED_MS);
        Err(epoch::refusal(sid, reported, known))
    }

    /// Refuses a server that has the data of another ensemble.
    pub fn check_id(&mut self, now: Now, sid: Sid, theirs: Cluster) -> Result<(), String> {
        if !self.id.clashes(theirs) {
            return Ok(());
        }
        self.voting.ignore(sid, now.mono_ms + IGNORED_MS);
        Err(self.describe_clash(sid, theirs))
    }

    /// Whether a notification comes from another ensemble. That is logged.
    pub fn is_foreign(&mut self, cx: &mut Cx, sid: Sid, theirs: &Trailer) -> bool {
        if !self.id.clashes(theirs.cluster) || bugs::on(Bug::ForeignListAdopted) {
            return false;
        }
        let until_ms = cx.now.mono_ms + IGNORED_MS;
        // A member from before a recovery wins no election, and a new member may have its id.
        if theirs.version >= self.voting.trailer.recovery.0 {
            self.voting.ignore(sid, until_ms);
        } else if self.clash_warnings.is_suppressed(cx.now) {
            return true;
        }
        self.clash_warnings.suppress(cx.now, IGNORED_MS);
        cx.log(Level::Warn, format!("election: {}", self.describe_clash(sid, theirs.cluster)));
        true
    }

    fn describe_clash(&self, sid: Sid, theirs: Cluster) -> String {
        format!(
            "server {sid} has data of ensemble {:032x}, this server of {:032x}; after a restore \
             or a recovery run `zkctl cluster init HOST... --set-aside` on the old members, and \
             otherwise correct the dataDir or the list of the one that is wrong",
            theirs.id, self.id.id
        )
    }

    pub fn save_id(&mut self, cx: &mut Cx, cluster: Cluster) {
        assert!(cluster.id != 0, "0 means that there is no id");
        self.id = cluster;
        self.voting.trailer.cluster = cluster;
        if cluster.agreed {
            cx.log(Level::Info, format!("ensemble: id={:032x}", cluster.id));
        }
        cx.push(Effect::SaveCluster { cluster });
    }
}
