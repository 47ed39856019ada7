//! Defines how the history generator's model sets and fires watches.
//!
//! The checker must not use these rules, because the generator tests it independently.

use zk_wire::Code;

use super::record::{RecordedReply, RecordedRequest, ZnodeChange};
use crate::drive::model::{ChangeResult, TreeChange};

/// The kind of a watch, as client libraries distinguish them.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum ModelWatchKind {
    Data,
    Exists,
    Children,
}

pub(super) type WatchKey = (String, ModelWatchKind);

/// Returns the kinds of watches that a change fires.
pub(super) fn triggered_kinds(touch: ZnodeChange) -> &'static [ModelWatchKind] {
    match touch {
        ZnodeChange::Children => &[ModelWatchKind::Children],
        ZnodeChange::Deleted => {
            &[ModelWatchKind::Data, ModelWatchKind::Exists, ModelWatchKind::Children]
        }
        ZnodeChange::Created | ZnodeChange::Data => &[ModelWatchKind::Data, ModelWatchKind::Exists],
    }
}

/// Returns the kind of watch that a watching read sets, which depends on its reply.
pub(super) fn watch_of(request: &RecordedRequest, reply: &RecordedReply) -> Option<ModelWatchKind> {
    let absent = *reply == RecordedReply::Failed(Code::NO_NODE);
    match request {
        RecordedRequest::Exists(..) if absent => Some(ModelWatchKind::Exists),
        _ if absent => None,
        RecordedRequest::Children(..) => Some(ModelWatchKind::Children),
        _ => Some(ModelWatchKind::Data),
    }
}

/// Returns the path and the type of the watch event that a successful write causes.
pub(super) fn touch_of(
    change: &TreeChange,
    answer: &ChangeResult,
) -> Option<(String, ZnodeChange)> {
    match (change, answer) {
        (TreeChange::Create(..), ChangeResult::Created(path, _)) => {
            Some((path.clone(), ZnodeChange::Created))
        }
        (TreeChange::Delete(path, _), _) => Some((path.clone(), ZnodeChange::Deleted)),
        (TreeChange::SetData(path, ..), _) => Some((path.clone(), ZnodeChange::Data)),
        _ => None,
    }
}
