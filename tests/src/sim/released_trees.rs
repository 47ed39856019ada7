//! Checks that a member has at most one tree in memory, and what it may do while it has none.

use zk_core::Effect;
use zk_core::log_events::ELECTED;
use zk_core::replica::ServerRole;

use super::SimWorld;
use super::invariants::{InvariantResult, broken};

impl SimWorld {
    /// Invariant 53: a member releases its tree before it receives or reloads another one.
    pub(super) fn i53_one_tree_at_a_time(
        &self,
        server: usize,
        effects: &[Effect],
    ) -> InvariantResult {
        let Some(replica) = &self.servers[server].replica else { return Ok(()) };
        let mut is_loading = false;
        for effect in effects {
            match effect {
                Effect::ReloadState { .. } => is_loading = true,
                Effect::Log { line, .. } if line.starts_with("ensemble: syncing kind=") => {
                    is_loading |= line.contains("by=SNAP");
                }
                // A small snapshot can arrive completely in the same step.
                Effect::SnapshotBegin { replaces: true, .. } => is_loading = false,
                _ => {}
            }
        }
        if is_loading && replica.has_tree() {
            let text = format!("S{} keeps its tree while it loads another one", server + 1);
            return Err(broken("i53_one_tree_at_a_time", text));
        }
        Ok(())
    }

    /// Invariant 54: a member without its tree writes no snapshot, ends no election and serves no
    /// client.
    pub(super) fn i54_a_released_tree_is_not_used(
        &self,
        server: usize,
        effects: &[Effect],
    ) -> InvariantResult {
        let replica = self.servers[server].replica.as_ref();
        let Some(replica) = replica.filter(|replica| !replica.has_tree()) else { return Ok(()) };
        let needs_tree = |effect: &&Effect| match effect {
            Effect::SnapshotBegin { .. } | Effect::SnapshotBytes { .. } => true,
            Effect::Append { .. } | Effect::SetServing { on: true } => true,
            Effect::Log { line, .. } => line.starts_with(ELECTED),
            _ => false,
        };
        let effect = effects.iter().find(needs_tree);
        if effect.is_some() || replica.role() != ServerRole::Looking {
            let role = replica.role();
            let text = format!("S{} has no tree, but is {role:?} and does {effect:?}", server + 1);
            return Err(broken("i54_a_released_tree_is_not_used", text));
        }
        Ok(())
    }
}
