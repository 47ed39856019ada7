//! Maintains a member's provenance record, and reports problems with its data to operators.

use zk_wire::Zxid;

use crate::bugs::{self, PlantedBug};
use crate::effect::{Effect, LogLevel};
use crate::log_events::{HISTORY_DIVERGED, REPAIR_BEGUN};
use crate::members::Sid;
use crate::provenance::{LearnerDataClaim, Lineage, Provenance, REPAIR_PAUSE_MS, RepairPhase};
use crate::replica::context::StepContext;
use crate::replica::pipeline::CommitPipeline;
use crate::time::Now;

/// The minimum interval between writes of the commit floor.
const FLOOR_PAUSE_MS: i64 = 5_000;
/// How long a warning about the data remains visible.
const WARNING_MS: i64 = REPAIR_PAUSE_MS;
/// How long the warning about an unrelated recovered server outlasts its latest answer.
const UNRELATED_RECOVERY_MS: i64 = 60_000;

#[derive(Debug)]
pub struct ProvenanceState {
    /// The record as it is on disk, except that its commit floor may be ahead of `saved_floor`.
    provenance: Provenance,
    saved_floor: Zxid,
    floor_due_ms: i64,
    /// The reason why this server's history prevents it from joining, or `None` while it is
    /// serving.
    diverged: Option<String>,
    /// The member at whose address a recovered ensemble is running. While this is set, the server
    /// neither leads nor follows.
    replaced_by: Option<Sid>,
    /// The latest warning and its expiry time.
    warning: Option<(String, i64)>,
    /// The warning about an unrelated server at a member's address, and its expiry time.
    unrelated_recovery: Option<(String, i64)>,
}

impl ProvenanceState {
    pub fn new(provenance: Provenance) -> ProvenanceState {
        let saved_floor = provenance.floor;
        ProvenanceState {
            provenance,
            saved_floor,
            floor_due_ms: 0,
            diverged: None,
            replaced_by: None,
            warning: None,
            unrelated_recovery: None,
        }
    }

    pub fn lineage(&self) -> &Lineage {
        &self.provenance.lineage
    }

    pub fn floor(&self) -> Zxid {
        self.provenance.floor
    }

    /// Builds the description of this server's history that is sent to a leader. `epoch` is the
    /// server's current epoch.
    pub fn claim(&self, pipeline: &CommitPipeline, epoch: i64) -> LearnerDataClaim {
        let lineage = self.lineage();
        let end = pipeline.logged();
        let written_standalone =
            lineage.branch_of(end).is_some_and(|branch| branch.first.counter() != 0);
        LearnerDataClaim {
            floor: lineage.position(self.floor()),
            last: lineage.position(lineage.txn_through(end)),
            end: lineage.position(end),
            tree: (pipeline.applied(), pipeline.tree().digest()),
            was_standalone: written_standalone && end == self.floor() && epoch <= end.epoch(),
            ..LearnerDataClaim::default()
        }
    }

    fn save(&mut self, cx: &mut StepContext, lazily: bool) {
        self.saved_floor = self.floor();
        cx.push(Effect::SaveProvenance { provenance: Box::new(self.provenance.clone()), lazily });
    }

    /// Stores a new lineage. The log must be a prefix of the history that the lineage describes.
    pub fn set_lineage(&mut self, cx: &mut StepContext, lineage: Lineage) {
        if lineage != self.provenance.lineage {
            self.provenance.set_lineage(lineage);
            self.save(cx, false);
        }
    }

    /// Drops the branches beyond `last` and the commit floor, because a later leader may not have
    /// them.
    pub fn keep_lineage_through(&mut self, cx: &mut StepContext, last: Zxid) {
        let mut lineage = self.lineage().clone();
        lineage.keep_through(last.max(self.floor()));
        self.set_lineage(cx, lineage);
    }

    /// Raises the commit floor after the state at `applied` has become visible to clients.
    pub fn on_served(&mut self, applied: Zxid) {
        if self.replaced_by.is_none() {
            self.diverged = None;
        }
        let txn = self.lineage().txn_through(applied);
        if txn.counter() != 0 {
            self.provenance.floor = self.floor().max(txn);
        }
    }

    pub fn save_floor_if_due(&mut self, cx: &mut StepContext, has_stopped: bool) {
        if self.floor() != self.saved_floor && (has_stopped || cx.now.mono_ms >= self.floor_due_ms)
        {
            self.floor_due_ms = cx.now.mono_ms + FLOOR_PAUSE_MS;
            self.save(cx, true);
        }
    }

    /// Reports that a leader lacks transactions that this server must not discard.
    pub fn on_diverged(&mut self, cx: &mut StepContext, leader: i64, last: Zxid) {
        let floor = self.floor();
        let last = last.max(self.floor());
        let recovery = self.lineage().recovery();
        let remedy = if recovery != Zxid::ZERO && recovery >= self.lineage().txn_through(last) {
            "it was just restored or recovered: to keep this data, run `zkctl cluster init \
             HOST... --set-aside` on the others. To discard it, run `zkctl cluster replace` here"
        } else {
            "run `zkctl cluster replace` here to set them aside, or stop the others and run \
             `zkctl cluster recover` here to keep them"
        };
        let reason = format!(
            "this server has txns through {last} (committed: {floor} at least) that are not all \
             in the history of the leader, server {leader}, so it keeps its files and does not \
             join; {remedy}"
        );
        self.set_diverged(cx, reason);
    }

    /// Reports that the ensemble was recovered without this server.
    ///
    /// `last` is the server's last transaction, or the first zxid of its current epoch if that is
    /// later.
    pub fn on_recovery_missed(&mut self, cx: &mut StepContext, last: Zxid) {
        let last = last.max(self.floor());
        let reason = format!(
            "the ensemble was recovered without this server, whose history ends at {last}, so it \
             keeps its files and does not join; to set them aside, run `zkctl cluster init` here \
             with the new hosts, or `zkctl cluster join --set-aside` if this host is not among them"
        );
        self.set_diverged(cx, reason);
    }

    /// Warns that a recovered server of another ensemble runs at the address of member `sid`.
    pub fn on_unrelated_recovery(&mut self, cx: &mut StepContext, sid: Sid) {
        let now_ms = cx.now.mono_ms;
        let text = format!(
            "a restored or recovered server answers at the address of server {sid}, but is ignored \
             because it appears to belong to another ensemble; correct the address or remove \
             server {sid}. If that ensemble replaces this one, stop this server, or run `zkctl \
             cluster join --set-aside` here"
        );
        if self.unrelated_recovery.as_ref().is_none_or(|(_, until_ms)| now_ms >= *until_ms) {
            cx.log(LogLevel::Warn, format!("election: recovery_ignored reason=\"{text}\""));
        }
        self.unrelated_recovery = Some((text, now_ms + UNRELATED_RECOVERY_MS));
    }

    /// Returns whether a history that ends at `last` predates a recovery.
    pub fn predates_recovery(&self, last: Zxid, recovery: Zxid) -> bool {
        let last = last.max(self.floor());
        Zxid::ZERO < last && last < recovery
    }

    pub fn replaced_by(&self) -> Option<Sid> {
        self.replaced_by
    }

    pub fn set_replaced_by(&mut self, cx: &mut StepContext, recovered: Option<Sid>) {
        self.replaced_by = recovered;
        self.diverged = None;
        if let Some(sid) = recovered {
            let reason = format!(
                "the ensemble was recovered without this server and now runs at the address of \
                 server {sid}, so this server keeps its files and does not serve. To set them \
                 aside, run `zkctl cluster init` here with the new hosts, or `zkctl cluster join \
                 --set-aside` if this host is not among them. If the recovery was a mistake, stop \
                 the recovered servers and restart this one"
            );
            self.set_diverged(cx, reason);
        }
    }

    /// Reports that this server was elected but lacks the reconfig that created its membership.
    pub fn on_reconfig_missing(&mut self, cx: &mut StepContext, reconfig: Zxid) {
        let reason = format!(
            "the membership was changed by transaction {reconfig}, which this server lacks, so \
             this server cannot lead; start a voter that has the transaction, or run `zkctl \
             cluster recover` on the server with the newest data"
        );
        self.set_diverged(cx, reason);
    }

    fn set_diverged(&mut self, cx: &mut StepContext, reason: String) {
        if self.diverged.as_ref() != Some(&reason) {
            cx.log(LogLevel::Error, format!("{HISTORY_DIVERGED} reason=\"{reason}\""));
        }
        self.diverged = Some(reason);
    }

    pub fn diverged(&self) -> Option<&str> {
        self.diverged.as_deref()
    }

    /// Resets the provenance after a leader's snapshot has replaced files that may contain a
    /// different history.
    pub fn on_set_aside(&mut self, cx: &mut StepContext) {
        self.provenance.set_lineage(Lineage::default());
        self.provenance.floor = Zxid::ZERO;
        self.save(cx, false);
        let text = "this server's previous data may have diverged from the leader's; it has been \
                    moved to a damaged-* subdirectory of the data directory";
        self.warn(cx, "history: set_aside", text.to_owned());
    }

    pub fn warn(&mut self, cx: &mut StepContext, event: &str, text: String) {
        cx.log(LogLevel::Warn, format!("{event} reason=\"{text}\""));
        self.warning = Some((text, cx.now.mono_ms + WARNING_MS));
    }

    pub fn warnings(&self, now: Now) -> impl Iterator<Item = String> {
        let mut warnings = Vec::new();
        for (text, until_ms) in self.warning.iter().chain(&self.unrelated_recovery) {
            if now.mono_ms < *until_ms {
                warnings.push(text.clone());
            }
        }
        if self.repair().is_none() && self.provenance.was_repaired_recently(now.wall_ms) {
            warnings.push(String::from(
                "this server has repaired itself within the last 24 hours and has kept its old \
                 files in a damaged-* subdirectory of the data directory; check the host's disk \
                 and memory",
            ));
        }
        warnings.into_iter()
    }

    pub fn repair(&self) -> Option<RepairPhase> {
        self.provenance.repair
    }

    /// Returns whether this server must neither vote nor lead, because it may have lost
    /// transactions that it acknowledged.
    pub fn abstains(&self) -> bool {
        self.repair().is_some() && !bugs::on(PlantedBug::VoteInRepair)
    }

    pub fn may_serve_readers(&self) -> bool {
        self.repair().is_none() && self.diverged.is_none()
    }

    pub fn may_repair(&self, cx: &StepContext) -> bool {
        cx.config.repair && !self.provenance.was_repaired_recently(cx.now.wall_ms)
    }

    pub fn repair_tree(&mut self, cx: &mut StepContext) {
        self.begin_repair(cx, "this server's tree differs from that of a quorum");
    }

    /// Starts a repair of files that failed to load. As at startup, restoring them also ends it.
    pub fn repair_files(&mut self, cx: &mut StepContext) {
        let phase = RepairPhase::after_damage(self.repair());
        self.begin_repair_in(cx, phase, "this server's files are damaged or incomplete");
    }

    pub fn begin_repair(&mut self, cx: &mut StepContext, cause: &str) {
        self.begin_repair_in(cx, RepairPhase::Fetching, cause);
    }

    fn begin_repair_in(&mut self, cx: &mut StepContext, phase: RepairPhase, cause: &str) {
        cx.log(LogLevel::Error, format!("{REPAIR_BEGUN} cause=\"{cause}\""));
        self.provenance.begin_repair(phase, cx.now.wall_ms);
        self.save(cx, false);
    }

    /// Prepares for a leader's snapshot to replace the local data, which ends at `last`.
    pub fn on_snapshot_received(&mut self, cx: &mut StepContext, last: Zxid, sets_aside: bool) {
        // A crash may leave the new snapshot on disk together with the old lineage.
        self.keep_lineage_through(cx, last);
        if self.repair() == Some(RepairPhase::Waiting) {
            self.provenance.repair = Some(RepairPhase::Fetching);
            self.save(cx, false);
        }
        let is_repairing = self.repair() == Some(RepairPhase::Fetching);
        if sets_aside || (is_repairing && !bugs::on(PlantedBug::OutvotedFilesRemoved)) {
            cx.push(Effect::SetDataAside);
        }
    }

    /// Advances a repair once the leader's snapshot is on disk.
    pub fn on_snapshot_written(&mut self, cx: &mut StepContext) {
        if self.repair() == Some(RepairPhase::Fetching) {
            self.provenance.repair = Some(RepairPhase::CatchingUp);
            self.save(cx, false);
        }
    }

    /// Ends a repair. The server must have every transaction that it may have acknowledged before.
    pub fn end_repair(&mut self, cx: &mut StepContext) {
        self.provenance.repair = None;
        self.save(cx, false);
        cx.push(Effect::RepairFinished);
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::config::Config;
    use crate::effect::Effects;
    use crate::metrics::CoreMetrics;
    use crate::provenance::LineageBranch;

    /// Runs `action` at the given time, and returns the last record that it has saved.
    fn saved_by(mono_ms: i64, action: impl FnOnce(&mut StepContext)) -> Option<Provenance> {
        let mut effects = Effects::new();
        action(&mut StepContext {
            now: Now { mono_ms, wall_ms: mono_ms },
            config: &Config::default(),
            effects: &mut effects,
            metrics: &mut CoreMetrics::default(),
        });
        effects.list.into_iter().rev().find_map(|effect| match effect {
            Effect::SaveProvenance { provenance, .. } => Some(*provenance),
            _ => None,
        })
    }

    #[test]
    fn a_raised_commit_floor_is_saved_after_a_pause_or_when_the_server_stops() {
        let mut state = ProvenanceState::new(Provenance::default());
        for (now_ms, served, has_stopped, saved) in [
            (0, 0, false, None),
            (0, 1, false, Some(1)),
            (FLOOR_PAUSE_MS - 1, 3, false, None),
            (FLOOR_PAUSE_MS, 2, false, Some(3)),
            (FLOOR_PAUSE_MS, 4, true, Some(4)),
            (9 * FLOOR_PAUSE_MS, 4, true, None),
        ] {
            state.on_served(Zxid::new(1, served));
            let record = saved_by(now_ms, |cx| state.save_floor_if_due(cx, has_stopped));
            assert_eq!(record.map(|record| record.floor.counter()), saved, "at {now_ms} ms");
        }
    }

    #[test]
    fn a_divergence_ends_when_the_server_serves_or_the_recovery_is_discarded() {
        let mut state = ProvenanceState::new(Provenance::default());
        saved_by(0, |cx| state.on_diverged(cx, 3, Zxid::new(1, 1)));
        assert!(!state.may_serve_readers());
        state.on_served(Zxid::ZERO);
        assert_eq!(state.diverged(), None);

        saved_by(0, |cx| state.set_replaced_by(cx, Some(3)));
        state.on_served(Zxid::ZERO);
        assert!(!state.may_serve_readers());
        saved_by(0, |cx| state.set_replaced_by(cx, None));
        assert_eq!(state.diverged(), None);
    }

    #[test]
    fn data_that_is_set_aside_takes_its_lineage_and_commit_floor_with_it() {
        let branch =
            LineageBranch { first: Zxid::new(1, 0), after: Zxid::ZERO, parent_epoch: 0, id: 7 };
        let lineage = Lineage::from_branches(vec![branch]).unwrap();
        let floor = Zxid::new(1, 5);
        let mut state = ProvenanceState::new(Provenance { lineage, floor, ..Default::default() });
        let saved = saved_by(0, |cx| state.on_set_aside(cx)).unwrap();
        assert_eq!((saved.lineage, saved.floor), (Lineage::default(), Zxid::ZERO));
    }

    /// Goal: a server that restarts during a repair neither votes nor trusts its files too early.
    #[test]
    fn every_phase_of_a_repair_is_saved_and_a_warning_remains_for_a_day() {
        type Step = fn(&mut ProvenanceState, &mut StepContext);
        let steps: [(Step, _); 5] = [
            (ProvenanceState::repair_files, Some(RepairPhase::Waiting)),
            (
                |state, cx| state.on_snapshot_received(cx, Zxid::ZERO, false),
                Some(RepairPhase::Fetching),
            ),
            (ProvenanceState::on_snapshot_written, Some(RepairPhase::CatchingUp)),
            (ProvenanceState::end_repair, None),
            (ProvenanceState::repair_tree, Some(RepairPhase::Fetching)),
        ];
        let mut state = ProvenanceState::new(Provenance::default());
        for (step, phase) in steps {
            let saved = saved_by(0, |cx| step(&mut state, cx));
            assert_eq!(saved.map(|saved| saved.repair), Some(phase));
            let warnings = [REPAIR_PAUSE_MS - 1, REPAIR_PAUSE_MS]
                .map(|wall_ms| state.warnings(Now { mono_ms: 0, wall_ms }).count());
            assert_eq!(warnings, [usize::from(phase.is_none()), 0]);
        }
    }
}
