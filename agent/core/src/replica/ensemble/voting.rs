//! Connects the election to the election port, and turns the actions of both into effects.

use std::collections::BTreeMap;

use super::probes::AddressProbes;
use crate::config::EnsembleConfig;
use crate::effect::{Effect, Level};
use crate::hash::hash;
use crate::ids::Port;
use crate::log_events::WAITING_FOR_VOTERS;
use crate::members::{Known, Members, Sid};
use crate::provenance::ServerProcess;
use crate::replica::cx::Cx;
use crate::time::Now;
use crate::zab::election::{Election, ElectionAction, State, Vote};
use crate::zab::links::{LinkAction, Links};
use crate::zab::notification::{self, Trailer};

/// The members of a new ensemble may start this far apart without a warning, in ms.
const STARTUP_GRACE_MS: i64 = 5_000;

#[derive(Debug)]
pub struct Voting {
    me: Sid,
    pub election: Election,
    pub links: Links,
    pub probes: AddressProbes,
    /// The newest notification of each new process, while the probe of its member is pending.
    pub deferred: BTreeMap<Sid, Vec<u8>>,
    /// The next leader, if a reconfig has named one. Then no election is held.
    pub designated: Option<Sid>,
    /// The list that notifications show, and what follows it.
    pub list: String,
    pub trailer: Trailer,
    /// Servers whose votes are ignored and that get no vote, and until when.
    ignored: BTreeMap<Sid, i64>,
    /// When this server first waited for all voters with an empty disk.
    waits_since_ms: Option<i64>,
}

/// A server's election address, as the initial message of that port names it.
pub fn own_address(me: Sid, members: &Members) -> Option<String> {
    let (host, port) = members.servers.get(&me)?.election.first()?;
    Some(if host.contains(':') { format!("[{host}]:{port}") } else { format!("{host}:{port}") })
}

impl Voting {
    pub fn new(config: &EnsembleConfig) -> Voting {
        let me = config.me;
        let links = Links::new(me, own_address(me, &config.members).unwrap_or_default());
        let election = Election::new(me, config.settle_ms);
        let cluster = config.cluster;
        let recovery = config.provenance.lineage.recovery();
        let id = hash(0, &config.fresh_cluster.to_be_bytes()).max(1);
        let process = ServerProcess { id, may_be_copy: false };
        Voting {
            me,
            election,
            links,
            probes: AddressProbes::default(),
            deferred: BTreeMap::new(),
            designated: None,
            list: String::new(),
            trailer: Trailer { cluster, recovery, process, sid: me, ..Trailer::default() },
            ignored: BTreeMap::new(),
            waits_since_ms: None,
        }
    }

    pub fn ignore(&mut self, sid: Sid, until_ms: i64) {
        self.ignored.insert(sid, until_ms);
    }

    pub fn ignores(&mut self, now: Now, sid: Sid) -> bool {
        self.ignored.retain(|_, until_ms| now.mono_ms < *until_ms);
        self.ignored.contains_key(&sid)
    }

    /// Lets the election act. Returns the leader if it has ended.
    pub fn with_election(
        &mut self,
        cx: &mut Cx,
        known: &Known,
        update: impl FnOnce(&mut Election, &mut Vec<ElectionAction>),
    ) -> Option<Sid> {
        let me = self.me;
        let mut actions = Vec::new();
        let mut elected = None;
        update(&mut self.election, &mut actions);

        for action in actions {
            match action {
                ElectionAction::To(sid, state, vote) => self.notify(cx, known, sid, state, vote),
                ElectionAction::All(vote) => {
                    let mut voters = known.voters();
                    voters.extend(known.edited.iter().flat_map(Members::voters));
                    for sid in voters.into_iter().filter(|sid| *sid != me) {
                        self.notify(cx, known, sid, State::Looking, vote);
                    }
                }
                ElectionAction::Waits => self.log_missing(cx, known),
                ElectionAction::Redial => self.dial(cx, known, known.voters()),
                ElectionAction::Settled(leader) => elected = Some(leader),
            }
        }
        elected
    }

    fn log_missing(&mut self, cx: &mut Cx, known: &Known) {
        let missing: Vec<Sid> = self.election.unheard(&known.electorate()).collect();
        let line = format!(
            "{WAITING_FOR_VOTERS} missing={missing:?} reason=\"this disk is empty: it may be a \
             replaced one, so this server votes only when every voter has answered; start them, \
             take removed ones out of its settings, or create the file initialize in a new \
             ensemble\""
        );
        let waited_ms = cx.now.mono_ms - *self.waits_since_ms.get_or_insert(cx.now.mono_ms);
        cx.log(if waited_ms < STARTUP_GRACE_MS { Level::Info } else { Level::Warn }, line);
    }

    fn notify(&mut self, cx: &mut Cx, known: &Known, sid: Sid, state: State, vote: Vote) {
        let mut payload = Vec::new();
        notification::put(state, vote, &self.list, &mut payload);
        self.trailer.encode(&mut payload);
        self.with_links(cx, known, |links, actions| links.send(sid, &payload, actions));
    }

    pub fn dial(&mut self, cx: &mut Cx, known: &Known, sids: impl IntoIterator<Item = Sid>) {
        self.with_links(cx, known, |links, actions| {
            for sid in sids {
                links.dial(sid, Vec::new(), actions);
            }
        });
    }

    /// Probes the address of a member, unless that was done just now.
    pub fn probe(&mut self, cx: &mut Cx, known: &Known, sid: Sid) {
        let is_pending = self.links.pending_probe(sid).is_some();
        if known.has_member(sid) && self.probes.begin(sid, is_pending, cx.now.mono_ms) {
            self.with_links(cx, known, |links, actions| links.probe(sid, actions));
        }
    }

    /// Lets the election port act. Returns the notifications that have arrived, with their senders.
    pub fn with_links(
        &mut self,
        cx: &mut Cx,
        known: &Known,
        update: impl FnOnce(&mut Links, &mut Vec<LinkAction>),
    ) -> Vec<(Sid, Vec<u8>)> {
        let mut actions = Vec::new();
        let mut received = Vec::new();
        update(&mut self.links, &mut actions);

        for action in actions {
            match action {
                LinkAction::Dial(peer, sid, advertised) => {
                    let addresses = if advertised.is_empty() {
                        known.addresses(sid, Port::Election)
                    } else {
                        advertised
                    };
                    cx.push(Effect::Dial { peer, addresses, port: Port::Election });
                }
                LinkAction::Send(peer, bytes) => {
                    let bytes = cx.encode(|out| out.extend_from_slice(&bytes));
                    cx.push(Effect::SendPeer { peer, bytes });
                }
                LinkAction::Close(peer) => cx.push(Effect::ClosePeer { peer }),
                LinkAction::Fault(peer, reason) => {
                    cx.log(Level::Warn, format!("election: closed peer={peer} {reason}"));
                }
                LinkAction::Probed(sid, payload) => {
                    self.probes.on_answer(sid, &payload, self.trailer.cluster, cx.now.mono_ms)
                }
                LinkAction::Heard(sid, payload) => received.push((sid, payload)),
            }
        }
        received
    }
}
