//! Decides whether a server can start with the data on its disk, and updates that data's
//! provenance.

use zk_wire::Zxid;

use crate::bugs::{self, PlantedBug};
use crate::config::{Config, EnsembleConfig};
use crate::ids::StoredEpochs;
use crate::load::LoadedState;
use crate::members::Sid;
use crate::provenance::{LineageBranch, Provenance, RepairPhase, StoredMembership};
use crate::tree::DataTree;
use crate::tree::znode::ROOT;
use crate::zab::epoch::first_zxid;

/// The root, `/zookeeper` and its two children.
const RESERVED_ZNODES: usize = 4;

/// The provenance and membership that are stored in a data directory.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct StoredMetadata {
    /// The provenance, or `None` if the directory is new or comes from ZooKeeper or an earlier
    /// release.
    pub provenance: Option<Provenance>,
    /// The membership, or `None` if the server has never been a leader or a learner.
    pub membership: Option<StoredMembership>,
}

/// The decision on how to continue starting the server.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum StartupDecision {
    /// Start with the loaded state.
    Loaded,
    /// Set the files aside and start empty. They come from a standalone server with no client data.
    Empty,
    /// The files are damaged, as the message describes. See [`StoredMetadata::on_damage`].
    Damaged(String),
    /// Refuse to start. The message explains the problem and how to fix it.
    Refused(String),
}

impl StoredMetadata {
    /// Starts the lineage of a directory that `zk-agent recover` created. `id` must be random.
    pub fn on_recovered(&mut self, epoch: i64, id: u64) {
        self.provenance.get_or_insert_with(|| {
            let mut provenance = Provenance::default();
            let first = first_zxid(epoch);
            provenance.lineage.push(LineageBranch {
                first,
                after: Zxid::ZERO,
                parent_epoch: -1,
                id: id | 1,
            });
            provenance
        });
    }

    /// Infers the provenance of a directory that has none. Data that has never been part of an
    /// ensemble is assumed to come from a standalone server.
    pub fn infer_provenance(&self, epochs: StoredEpochs) -> Provenance {
        let is_standalone = epochs.current == 0 && self.membership.is_none();
        Provenance {
            standalone_after: is_standalone.then_some(Zxid::ZERO),
            ..Provenance::default()
        }
    }

    /// Checks a successfully loaded state. `owner` is the server ID recorded in the directory.
    pub fn on_loaded(
        &mut self,
        config: &Config,
        owner: Sid,
        state: &LoadedState,
    ) -> StartupDecision {
        let last = state.tree.last_zxid();
        let epochs = state.epochs;
        let assumed = self.infer_provenance(epochs);
        let provenance = self.provenance.get_or_insert(assumed);
        if last < provenance.floor && !bugs::on(PlantedBug::ShortLogServed) {
            let floor = provenance.floor;
            return StartupDecision::Damaged(format!(
                "the data ends at zxid {last}, but transaction {floor} was committed"
            ));
        }

        if provenance.repair == Some(RepairPhase::Waiting) {
            provenance.repair = None;
            provenance.repaired_ms = None;
        }
        drop_outdated_branches(provenance, epochs);

        let Some(member) = &config.ensemble else {
            provenance.standalone_after.get_or_insert(last);
            if self
                .membership
                .as_ref()
                .is_some_and(|list| list.is_outdated(provenance, epochs.current))
            {
                return StartupDecision::Loaded;
            }
            return self.check_standalone(owner);
        };

        let Some(after) = provenance.standalone_after.take() else {
            return StartupDecision::Loaded;
        };
        if let Some(list) = &mut self.membership {
            // While the server was standalone, its configuration file listed no other voters.
            // Restoring the old membership in the file must therefore count as an edit.
            list.file = list.committed.clone();
        }

        // If the epoch has advanced, an earlier release has run as a member with this data.
        if last > after && last.epoch() == after.epoch() {
            let has_others = member.members.voters().any(|sid| sid != member.me);
            let is_unused = self.membership.is_none() && count_client_znodes(&state.tree) == 0;
            if last.epoch() == 0 && has_others && is_unused {
                return StartupDecision::Empty;
            }
            // Copies of the same directory get the same ID, so that they can form an ensemble.
            let id = (state.tree.digest() ^ (last.0 as u64).rotate_left(40)).max(1);
            let first = Zxid(after.0 + 1);
            let parent_epoch = last.epoch().max(epochs.current);
            provenance.lineage.push(LineageBranch { first, after, parent_epoch, id });
            provenance.floor = last;
        }
        if self.membership.is_some() && !bugs::on(PlantedBug::StandaloneUnmarked) {
            provenance.lineage.skip_epoch(epochs, last);
        }
        StartupDecision::Loaded
    }

    fn check_standalone(&self, owner: Sid) -> StartupDecision {
        let lists =
            self.membership.iter().flat_map(|list| list.proposed.iter().chain([&list.committed]));
        match lists.flat_map(|members| members.voters()).find(|sid| *sid != owner) {
            Some(other) if !bugs::on(PlantedBug::MemberRunsAlone) => {
                StartupDecision::Refused(format!(
                    "the settings make this server standalone, but its data belongs to an ensemble \
                     in which server {other} votes; restore the server lines and remove the other \
                     members with `zkctl cluster remove`. If they are permanently down, run `zkctl \
                     cluster recover` (`zk-agent recover` without systemd)"
                ))
            }
            _ => StartupDecision::Loaded,
        }
    }

    /// Starts a repair of a damaged log or snapshot. The server then starts without any data.
    ///
    /// # Errors
    /// Returns the reason why the server cannot repair itself.
    pub fn on_damage(
        &mut self,
        config: &Config,
        epochs: StoredEpochs,
        wall_ms: i64,
    ) -> Result<(), &'static str> {
        let member = config.ensemble.as_ref().ok_or("it is standalone")?;
        let has_other_quorum = self.has_quorum_without(member);
        let assumed = self.infer_provenance(epochs);
        let provenance = self.provenance.get_or_insert(assumed);

        if !config.repair {
            return Err("agent.repair is false");
        }
        if !has_other_quorum {
            return Err("the other voters do not form a quorum");
        }
        if provenance.standalone_after.is_some() {
            return Err("its data comes from a standalone server");
        }
        if provenance.repair.is_none() && provenance.was_repaired_recently(wall_ms) {
            return Err("it has already done so in the last 24 hours");
        }

        let phase = RepairPhase::after_damage(provenance.repair);
        provenance.begin_repair(phase, wall_ms);
        Ok(())
    }

    /// Handles the loss of the files that record what this member has promised or acknowledged.
    ///
    /// Prevents the member from voting until it has caught up, and returns the provenance to save.
    /// Returns `None` if no leader could be elected without this member's vote.
    pub fn on_records_lost(&mut self, config: &Config) -> Option<&Provenance> {
        let is_standalone = self
            .provenance
            .as_ref()
            .is_some_and(|provenance| provenance.standalone_after.is_some());
        if is_standalone || !self.has_quorum_without(config.ensemble.as_ref()?) {
            return None;
        }
        let provenance = self.provenance.get_or_insert_default();
        if provenance.repair != Some(RepairPhase::Fetching) {
            provenance.repair = Some(RepairPhase::CatchingUp);
        }
        Some(provenance)
    }

    fn has_quorum_without(&self, member: &EnsembleConfig) -> bool {
        let members = self.membership.as_ref().map_or(&member.members, |list| &list.committed);
        members.is_quorum(&members.voters().filter(|sid| *sid != member.me).collect())
    }

    /// Copies the stored metadata into the ensemble configuration, if there is one.
    pub fn configure(&self, config: &mut Config) {
        if let Some(member) = &mut config.ensemble {
            member.provenance = self.provenance.clone().unwrap_or_default();
            member.stored_membership.clone_from(&self.membership);
        }
    }
}

/// Drops the branches after the commit floor if the server has entered a newer epoch. An earlier
/// release may have followed other leaders without updating the provenance.
fn drop_outdated_branches(provenance: &mut Provenance, epochs: StoredEpochs) {
    let newest = provenance.lineage.branches().last();
    if newest.is_some_and(|branch| branch.first.epoch() < epochs.current) {
        let mut lineage = provenance.lineage.clone();
        lineage.keep_through(provenance.floor);
        provenance.set_lineage(lineage);
    }
}

/// Counts the znodes that clients have created, including ephemeral and quota znodes. The root
/// counts if it was modified. A standalone server with a count of 0 joins an ensemble as empty.
pub fn count_client_znodes(tree: &DataTree) -> usize {
    let root = &tree.node(ROOT).stat;
    let is_root_modified = root.version != 0 || root.aversion != 0;
    tree.len().saturating_sub(RESERVED_ZNODES) + usize::from(is_root_modified)
}
