//! Connects the election to the election port, and turns the actions of both into effects.

use std::collections::BTreeMap;

use super::leader_silence::LeaderSilenceLimit;
use super::probes::AddressProbes;
use crate::config::EnsembleConfig;
use crate::effect::{Effect, LogLevel};
use crate::hash::hash;
use crate::ids::PeerPort;
use crate::log_events::WAITING_FOR_VOTERS;
use crate::members::{EnsembleMembership, KnownMemberships, Sid};
use crate::provenance::ProcessIdentity;
use crate::replica::context::StepContext;
use crate::time::Now;
use crate::zab::election::{ElectionAction, ElectionState, LeaderElection, Vote};
use crate::zab::links::{ElectionLinkAction, ElectionLinks};
use crate::zab::notification::{self, NotificationTrailer};

/// How far apart the members of a new ensemble can start before a warning is logged.
const STARTUP_GRACE_MS: i64 = 5_000;

#[derive(Debug)]
pub struct ElectionDriver {
    me: Sid,
    pub election: LeaderElection,
    pub links: ElectionLinks,
    pub probes: AddressProbes,
    pub leader_silence: LeaderSilenceLimit,
    /// The latest notification from each new process whose address probe is still pending.
    pub deferred: BTreeMap<Sid, Vec<u8>>,
    /// The next leader, if a reconfig or a handover has named one. The election is then skipped.
    pub designated: Option<Sid>,
    /// The membership text that this server includes in its notifications.
    pub membership_text: String,
    pub trailer: NotificationTrailer,
    /// The servers that this server neither listens to nor votes for, each with an expiry time.
    ignored: BTreeMap<Sid, i64>,
    /// The time at which this server began to wait for all voters because its disk is empty.
    waits_since_ms: Option<i64>,
}

/// Returns this server's election address in the format of the election port's initial message.
pub fn own_address(me: Sid, members: &EnsembleMembership) -> Option<String> {
    let (host, port) = members.servers.get(&me)?.election.first()?;
    Some(if host.contains(':') { format!("[{host}]:{port}") } else { format!("{host}:{port}") })
}

impl ElectionDriver {
    pub fn new(config: &EnsembleConfig, sync_ms: i64) -> ElectionDriver {
        let me = config.me;
        let links = ElectionLinks::new(me, own_address(me, &config.members).unwrap_or_default());
        let election = LeaderElection::new(me, config.settle_ms);
        let ensemble_id = config.ensemble_id;
        let recovery = config.provenance.lineage.recovery();
        let id = hash(0, &config.startup_nonce.to_be_bytes()).max(1);
        let process = ProcessIdentity { id, may_be_copy: false };
        ElectionDriver {
            me,
            election,
            links,
            probes: AddressProbes::default(),
            leader_silence: LeaderSilenceLimit::new(sync_ms),
            deferred: BTreeMap::new(),
            designated: None,
            membership_text: String::new(),
            trailer: NotificationTrailer {
                ensemble_id,
                recovery,
                process,
                sid: me,
                ..NotificationTrailer::default()
            },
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

    /// Calls `update` on the election and carries out the resulting actions. Returns the leader if
    /// the election has ended.
    pub fn with_election(
        &mut self,
        cx: &mut StepContext,
        known: &KnownMemberships,
        update: impl FnOnce(&mut LeaderElection, &mut Vec<ElectionAction>),
    ) -> Option<Sid> {
        let me = self.me;
        let mut actions = Vec::new();
        let mut elected = None;
        update(&mut self.election, &mut actions);

        for action in actions {
            match action {
                ElectionAction::Send(sid, state, vote) => self.notify(cx, known, sid, state, vote),
                ElectionAction::Broadcast(vote) => {
                    let mut voters = known.voters();
                    voters.extend(known.edited.iter().flat_map(EnsembleMembership::voters));
                    for sid in voters.into_iter().filter(|sid| *sid != me) {
                        self.notify(cx, known, sid, ElectionState::Looking, vote);
                    }
                }
                ElectionAction::ReportMissingVoters => self.log_missing(cx, known),
                ElectionAction::Redial => self.dial(cx, known, known.voters()),
                ElectionAction::Settled(leader) => elected = Some(leader),
            }
        }
        elected
    }

    fn log_missing(&mut self, cx: &mut StepContext, known: &KnownMemberships) {
        let missing: Vec<Sid> = self.election.missing_voters(&known.electorate()).collect();
        let line = format!(
            "{WAITING_FOR_VOTERS} missing={missing:?} reason=\"this server's disk is empty and may \
             have been replaced, so the server does not vote until every voter has answered; start \
             the missing voters. If they were removed from the ensemble, delete them from the \
             configuration file. If this is a new ensemble, create the `initialize` file\""
        );
        let waited_ms = cx.now.mono_ms - *self.waits_since_ms.get_or_insert(cx.now.mono_ms);
        cx.log(if waited_ms < STARTUP_GRACE_MS { LogLevel::Info } else { LogLevel::Warn }, line);
    }

    fn notify(
        &mut self,
        cx: &mut StepContext,
        known: &KnownMemberships,
        sid: Sid,
        state: ElectionState,
        vote: Vote,
    ) {
        let mut payload = Vec::new();
        notification::put(state, vote, &self.membership_text, &mut payload);
        self.trailer.encode(&mut payload);
        self.with_links(cx, known, |links, actions| links.send(sid, &payload, actions));
    }

    pub fn dial(
        &mut self,
        cx: &mut StepContext,
        known: &KnownMemberships,
        sids: impl IntoIterator<Item = Sid>,
    ) {
        self.with_links(cx, known, |links, actions| {
            for sid in sids {
                links.dial(sid, Vec::new(), actions);
            }
        });
    }

    /// Probes the address of a member, unless it was probed very recently.
    pub fn probe(&mut self, cx: &mut StepContext, known: &KnownMemberships, sid: Sid) {
        let is_pending = self.links.pending_probe(sid).is_some();
        if known.has_member(sid) && self.probes.begin(sid, is_pending, cx.now.mono_ms) {
            self.with_links(cx, known, |links, actions| links.probe(sid, actions));
        }
    }

    /// Calls `update` on the election connections and carries out the resulting actions. Returns
    /// the received notifications with their senders.
    pub fn with_links(
        &mut self,
        cx: &mut StepContext,
        known: &KnownMemberships,
        update: impl FnOnce(&mut ElectionLinks, &mut Vec<ElectionLinkAction>),
    ) -> Vec<(Sid, Vec<u8>)> {
        let mut actions = Vec::new();
        let mut received = Vec::new();
        update(&mut self.links, &mut actions);

        for action in actions {
            match action {
                ElectionLinkAction::Dial(peer, sid, advertised) => {
                    let addresses = if advertised.is_empty() {
                        known.addresses(sid, PeerPort::Election)
                    } else {
                        advertised
                    };
                    cx.push(Effect::Dial { peer, addresses, port: PeerPort::Election });
                }
                ElectionLinkAction::Send(peer, bytes) => {
                    let bytes = cx.encode(|out| out.extend_from_slice(&bytes));
                    cx.push(Effect::SendPeer { peer, bytes });
                }
                ElectionLinkAction::Close(peer) => cx.push(Effect::ClosePeer { peer }),
                ElectionLinkAction::Fault(peer, reason) => {
                    cx.log(LogLevel::Warn, format!("election: closed peer={peer} {reason}"));
                }
                ElectionLinkAction::Probed(sid, payload) => {
                    self.probes.on_answer(sid, &payload, self.trailer.ensemble_id, cx.now.mono_ms)
                }
                ElectionLinkAction::Received(sid, payload) => {
                    self.check_for_false_alarm(cx, sid, &payload);
                    received.push((sid, payload));
                }
            }
        }
        received
    }

    fn check_for_false_alarm(&mut self, cx: &mut StepContext, sid: Sid, payload: &[u8]) {
        if let Some(trailer) = NotificationTrailer::decode(payload)
            && self.leader_silence.on_heard(trailer.process.id, cx.now.mono_ms)
        {
            let line = format!(
                "election: false_alarm server={sid} reason=\"the leader was only briefly \
                 unreachable, so this server temporarily waits longer for the next one\""
            );
            cx.log(LogLevel::Info, line);
        }
    }
}
