//! Decides whether a server may start on what it has found, and completes the provenance of that data.

use zk_wire::Zxid;

use crate::bugs::{self, Bug};
use crate::config::{Config, EnsembleConfig};
use crate::ids::Epochs;
use crate::load::Recovered;
use crate::members::Sid;
use crate::provenance::{Branch, Provenance, Repair, StoredList};
use crate::tree::DataTree;
use crate::tree::znode::ROOT;
use crate::zab::epoch::first_zxid;

/// The root, `/zookeeper` and its two children.
const RESERVED_ZNODES: usize = 4;

/// What a directory holds beside txns and epochs.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Stored {
    /// `None` if the directory is new, Apache's, or of an earlier release.
    pub provenance: Option<Provenance>,
    /// `None` until the server has led or followed.
    pub list: Option<StoredList>,
}

/// How a start goes on.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Start {
    /// With the state that was loaded.
    Loaded,
    /// The files are a standalone server's without znodes. They are set aside, and the member is empty.
    Empty,
    /// The files are damaged, for this cause: see [`Stored::on_damage`].
    Damaged(String),
    /// It does not: the cause and the remedy.
    Refused(String),
}

impl Stored {
    /// The directory was made by `zk-agent recover`, with this epoch and this random id.
    pub fn on_recovered(&mut self, epoch: i64, id: u64) {
        self.provenance.get_or_insert_with(|| {
            let mut provenance = Provenance::default();
            let first = first_zxid(epoch);
            provenance.lineage.push(Branch {
                first,
                after: Zxid::ZERO,
                parent_epoch: -1,
                id: id | 1,
            });
            provenance
        });
    }

    /// The provenance of a directory that has none. If it has never followed, it is a standalone server's.
    pub fn assumed(&self, epochs: Epochs) -> Provenance {
        let is_standalone = epochs.current == 0 && self.list.is_none();
        Provenance {
            standalone_after: is_standalone.then_some(Zxid::ZERO),
            ..Provenance::default()
        }
    }

    /// Verifies a state that was loaded without an error. `owner`: the server id that the directory had.
    pub fn on_loaded(&mut self, config: &Config, owner: Sid, state: &Recovered) -> Start {
        let last = state.tree.last_zxid();
        let epochs = state.epochs;
        let assumed = self.assumed(epochs);
        let provenance = self.provenance.get_or_insert(assumed);
        if last < provenance.floor && !bugs::on(Bug::ShortLogServed) {
            let floor = provenance.floor;
            return Start::Damaged(format!("the data ends at {last}, and {floor} was committed"));
        }

        if provenance.repair == Some(Repair::Waiting) {
            provenance.repair = None;
            provenance.repaired_ms = None;
        }
        drop_outdated_branches(provenance, epochs);

        let Some(member) = &config.ensemble else {
            provenance.standalone_after.get_or_insert(last);
            if self.list.as_ref().is_some_and(|list| list.is_outrun(provenance, epochs.current)) {
                return Start::Loaded;
            }
            return self.check_standalone(owner);
        };

        let Some(after) = provenance.standalone_after.take() else { return Start::Loaded };
        if let Some(list) = &mut self.list {
            // The file listed no other voter meanwhile, so a return to the old list is an edit.
            list.file = list.committed.clone();
        }

        // In a later epoch an earlier release has been a member here.
        if last > after && last.epoch() == after.epoch() {
            let has_others = member.members.voters().any(|sid| sid != member.me);
            let is_unused = self.list.is_none() && clients_znodes(&state.tree) == 0;
            if last.epoch() == 0 && has_others && is_unused {
                return Start::Empty;
            }
            // Copies of one directory get the same id, so they may form an ensemble.
            let id = (state.tree.digest() ^ (last.0 as u64).rotate_left(40)).max(1);
            let first = Zxid(after.0 + 1);
            let parent_epoch = last.epoch().max(epochs.current);
            provenance.lineage.push(Branch { first, after, parent_epoch, id });
            provenance.floor = last;
        }
        if self.list.is_some() && !bugs::on(Bug::StandaloneUnmarked) {
            provenance.lineage.skip_epoch(epochs, last);
        }
        Start::Loaded
    }

    fn check_standalone(&self, owner: Sid) -> Start {
        let lists = self.list.iter().flat_map(|list| list.proposed.iter().chain([&list.committed]));
        match lists.flat_map(|members| members.voters()).find(|sid| *sid != owner) {
            Some(other) if !bugs::on(Bug::MemberRunsAlone) => Start::Refused(format!(
                "the settings make this server standalone, but its data belongs to an ensemble in which \
                 server {other} votes; put the server lines back and remove the others with `zkctl cluster \
                 remove`, or, if they are off for good, run `zkctl cluster recover` (`zk-agent recover` \
                 without systemd)"
            )),
            _ => Start::Loaded,
        }
    }

    /// Starts a repair of a damaged log or snapshot. The server then starts without any data.
    ///
    /// # Errors
    /// Returns the reason why the server cannot repair itself.
    pub fn on_damage(
        &mut self,
        config: &Config,
        epochs: Epochs,
        wall_ms: i64,
    ) -> Result<(), &'static str> {
        let member = config.ensemble.as_ref().ok_or("it is standalone")?;
        let has_other_quorum = self.has_quorum_without(member);
        let assumed = self.assumed(epochs);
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
        if provenance.repair.is_none() && provenance.was_repaired_lately(wall_ms) {
            return Err("it has done so within 24 hours");
        }

        let phase = match provenance.repair {
            None | Some(Repair::Waiting) => Repair::Waiting,
            Some(Repair::Fetching | Repair::CatchingUp) => Repair::Fetching,
        };
        provenance.begin_repair(phase, wall_ms);
        Ok(())
    }

    /// The files that record what a member has promised or acknowledged are gone. Makes it abstain until
    /// it has caught up, and returns the provenance to save. Returns `None` if no leader could exist
    /// without its vote.
    pub fn on_records_lost(&mut self, config: &Config) -> Option<&Provenance> {
        let is_standalone = self
            .provenance
            .as_ref()
            .is_some_and(|provenance| provenance.standalone_after.is_some());
        if is_standalone || !self.has_quorum_without(config.ensemble.as_ref()?) {
            return None;
        }
        let provenance = self.provenance.get_or_insert_default();
        if provenance.repair != Some(Repair::Fetching) {
            provenance.repair = Some(Repair::CatchingUp);
        }
        Some(provenance)
    }

    fn has_quorum_without(&self, member: &EnsembleConfig) -> bool {
        let members = self.list.as_ref().map_or(&member.members, |list| &list.committed);
        members.is_quorum(&members.voters().filter(|sid| *sid != member.me).collect())
    }

    /// Hands these facts to a member's replica.
    pub fn configure(&self, config: &mut Config) {
        if let Some(member) = &mut config.ensemble {
            member.provenance = self.provenance.clone().unwrap_or_default();
            member.list.clone_from(&self.list);
        }
    }
}

/// An earlier release may have followed leaders on this directory, without a change of the provenance.
fn drop_outdated_branches(provenance: &mut Provenance, epochs: Epochs) {
    let newest = provenance.lineage.branches().last();
    if newest.is_some_and(|branch| branch.first.epoch() < epochs.current) {
        let mut lineage = provenance.lineage.clone();
        lineage.keep_through(provenance.floor);
        provenance.set_lineage(lineage);
    }
}

/// The znodes that clients have made, with ephemerals and quotas, and the root if they have changed it.
/// A standalone server without any joins an ensemble as an empty one.
pub fn clients_znodes(tree: &DataTree) -> usize {
    let root = &tree.node(ROOT).stat;
    let is_root_modified = root.version != 0 || root.aversion != 0;
    tree.len().saturating_sub(RESERVED_ZNODES) + usize::from(is_root_modified)
}
