//! Tracks which process runs at each member's stored address.
//!
//! A server that runs on a copy of a member's disk has that member's ID and data, but not its
//! address. A probe connects to the address and asks for a notification, whose trailer identifies
//! the process.

use std::collections::BTreeMap;

use crate::bugs::{self, PlantedBug};
use crate::ids::EnsembleId;
use crate::members::Sid;
use crate::zab::election::ElectionState;
use crate::zab::notification::{self, NotificationTrailer};

/// The minimum interval between probes of the same member.
const PAUSE_MS: i64 = 1_000;
/// How long a probe can remain unanswered before a new probe replaces it.
const TIMEOUT_MS: i64 = 6_000;
/// How long the votes of a new process are deferred while its probe is pending.
const FIRST_WAIT_MS: i64 = 500;
/// The maximum number of processes tracked for each member. The oldest is forgotten first.
const CLAIMANTS_MAX: usize = 8;
/// How long the real member must fail to answer probes before a duplicate can take its place. This
/// is longer than a restart takes.
pub const TAKEOVER_MS: i64 = 20_000;

/// A process that has used a member's ID.
#[derive(Debug, Default)]
struct ServerIdClaimant {
    process_id: u64,
    first_seen_ms: i64,
    /// Whether a different process has answered as that member at the member's address.
    has_rival: bool,
    /// The start time of the first probe since the member last answered.
    unanswered_since_ms: Option<i64>,
    is_reported: bool,
}

#[derive(Clone, Debug)]
pub struct ProbeAnswer {
    pub state: ElectionState,
    /// The trailer of the answer, or the default value if the server sent none.
    pub trailer: NotificationTrailer,
    /// The complete notification.
    pub payload: Vec<u8>,
    pub at_ms: i64,
}

#[derive(Debug, Default)]
pub struct AddressProbes {
    begun_ms: BTreeMap<Sid, i64>,
    answers: BTreeMap<Sid, ProbeAnswer>,
    /// The processes that have used each member's ID, oldest first.
    claimants: BTreeMap<Sid, Vec<ServerIdClaimant>>,
    /// The sender of each member's latest accepted notification. It is never a known duplicate, but
    /// a probe may not have reached it.
    admitted: BTreeMap<Sid, u64>,
}

impl AddressProbes {
    /// Records that a process uses a member's ID. Returns true if the caller must probe the member
    /// because the latest probe has not found this process at the member's address.
    pub fn on_claim(&mut self, sid: Sid, process_id: u64, now_ms: i64) -> bool {
        if process_id == 0 {
            return false;
        }
        if let Some(claimant) = self.claimant(sid, process_id) {
            return claimant.has_rival || claimant.unanswered_since_ms.is_some();
        }
        let claimants = self.claimants.entry(sid).or_default();
        if claimants.len() == CLAIMANTS_MAX {
            claimants.remove(0);
        }
        claimants.push(ServerIdClaimant {
            process_id,
            first_seen_ms: now_ms,
            ..ServerIdClaimant::default()
        });
        // An earlier probe must be replaced, because the previous process may have answered it.
        self.begun_ms.remove(&sid);
        true
    }

    /// Records that a notification from a process was accepted as coming from member `sid`.
    pub fn on_admitted(&mut self, sid: Sid, process_id: u64) {
        self.admitted.insert(sid, process_id);
    }

    /// Returns the process ID in a member's latest accepted notification, if it contained one.
    pub fn admitted_process(&self, sid: Sid) -> Option<u64> {
        self.admitted.get(&sid).copied().filter(|id| *id != 0)
    }

    fn claimant(&self, sid: Sid, process_id: u64) -> Option<&ServerIdClaimant> {
        self.claimants.get(&sid)?.iter().find(|claimant| claimant.process_id == process_id)
    }

    /// Returns whether a process appeared so recently that its probe may still be answered.
    pub fn is_newcomer(&self, sid: Sid, process_id: u64, now_ms: i64) -> bool {
        self.claimant(sid, process_id)
            .is_some_and(|claimant| now_ms - claimant.first_seen_ms < FIRST_WAIT_MS)
    }

    /// Marks a duplicate as logged, and returns true if it had not been logged before.
    pub fn begin_report(&mut self, sid: Sid, process_id: u64) -> bool {
        let mut claimants = self.claimants.get_mut(&sid).into_iter().flatten();
        let claimant = claimants.find(|claimant| claimant.process_id == process_id);
        claimant.is_some_and(|claimant| !std::mem::replace(&mut claimant.is_reported, true))
    }

    /// Returns whether a process has recently run at the same time as the real member.
    pub fn is_duplicate(&self, sid: Sid, process_id: u64, now_ms: i64) -> bool {
        let Some(claimant) = self.claimant(sid, process_id) else { return false };
        let is_rival_gone =
            claimant.unanswered_since_ms.is_some_and(|since_ms| now_ms - since_ms >= TAKEOVER_MS);
        claimant.has_rival && !is_rival_gone && !bugs::on(PlantedBug::CopyTrusted)
    }

    /// Returns whether a probe is due, and records its start time if so.
    pub fn begin(&mut self, sid: Sid, is_pending: bool, now_ms: i64) -> bool {
        let wait_ms = if is_pending { TIMEOUT_MS } else { PAUSE_MS };
        let is_due = self.begun_ms.get(&sid).is_none_or(|begun_ms| now_ms - begun_ms >= wait_ms);
        if is_due {
            self.begun_ms.insert(sid, now_ms);
            for claimant in self.claimants.get_mut(&sid).into_iter().flatten() {
                claimant.unanswered_since_ms.get_or_insert(now_ms);
            }
        }
        is_due
    }

    pub fn on_answer(&mut self, sid: Sid, payload: &[u8], cluster: EnsembleId, at_ms: i64) {
        if let Some(received) = notification::decode(sid, payload) {
            let trailer = NotificationTrailer::decode(payload).unwrap_or_default();
            let payload = payload.to_vec();
            self.answers
                .insert(sid, ProbeAnswer { state: received.state, trailer, payload, at_ms });
            // After a move, the old address may belong to another member or to another ensemble.
            if trailer.process.id != 0
                && trailer.sid == sid
                && !trailer.ensemble_id.conflicts_with(cluster)
            {
                for claimant in self.claimants.get_mut(&sid).into_iter().flatten() {
                    claimant.has_rival = claimant.process_id != trailer.process.id;
                    claimant.unanswered_since_ms = None;
                }
            }
        }
    }

    /// Returns the latest answer from each member's address.
    pub fn answers(&self) -> &BTreeMap<Sid, ProbeAnswer> {
        &self.answers
    }

    /// Returns whether a process has answered at the address of member `sid`.
    pub fn confirms(&self, sid: Sid, process_id: u64) -> bool {
        let is_match = |answer: &ProbeAnswer| answer.trailer.process.id == process_id;
        self.answers.get(&sid).is_some_and(is_match) || bugs::on(PlantedBug::CopyTrusted)
    }
}

#[cfg(test)]
mod tests {
    use zk_wire::Zxid;

    use super::*;
    use crate::zab::election::Vote;

    const MEMBER: Sid = 2;
    const ORIGINAL: u64 = 10;
    const COPY: u64 = 11;

    fn answer_from_original(probes: &mut AddressProbes, now_ms: i64) {
        let mut payload = Vec::new();
        let vote = Vote { leader: MEMBER, zxid: Zxid::ZERO, round: 1, epoch: 1 };
        notification::put(ElectionState::Looking, vote, "", &mut payload);
        let mut trailer = NotificationTrailer { sid: MEMBER, ..NotificationTrailer::default() };
        trailer.process.id = ORIGINAL;
        trailer.encode(&mut payload);
        probes.on_answer(MEMBER, &payload, EnsembleId::default(), now_ms);
    }

    #[test]
    fn a_probe_is_repeated_early_only_for_a_new_process() {
        let mut probes = AddressProbes::default();
        assert!(probes.begin(MEMBER, false, 0));
        assert!(!probes.begin(MEMBER, false, PAUSE_MS - 1));
        assert!(!probes.begin(MEMBER, true, TIMEOUT_MS - 1));
        assert!(!probes.on_claim(MEMBER, 0, 1), "ZooKeeper has no process ID");
        assert!(probes.on_claim(MEMBER, ORIGINAL, 1));
        assert!(probes.begin(MEMBER, true, 1));
    }

    #[test]
    fn a_copy_is_a_duplicate_until_the_original_has_been_gone_for_long() {
        let mut probes = AddressProbes::default();
        probes.on_claim(MEMBER, ORIGINAL, 0);
        probes.on_claim(MEMBER, COPY, 0);
        probes.begin(MEMBER, false, 0);
        answer_from_original(&mut probes, 0);
        assert_eq!([ORIGINAL, COPY].map(|id| probes.on_claim(MEMBER, id, 1)), [false, true]);
        assert_eq!([(); 2].map(|()| probes.begin_report(MEMBER, COPY)), [true, false]);

        probes.begin(MEMBER, false, PAUSE_MS);
        assert!(probes.is_duplicate(MEMBER, COPY, PAUSE_MS + TAKEOVER_MS - 1));
        assert!(!probes.is_duplicate(MEMBER, COPY, PAUSE_MS + TAKEOVER_MS));
    }

    #[test]
    fn the_oldest_process_is_forgotten_at_the_limit() {
        let mut probes = AddressProbes::default();
        for process_id in 1..=CLAIMANTS_MAX as u64 + 1 {
            probes.on_claim(MEMBER, process_id, 0);
        }
        assert_eq!([1, 2].map(|id| probes.is_newcomer(MEMBER, id, 0)), [false, true]);
    }
}
