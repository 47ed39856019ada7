//! Identifiers for connections, ensembles and epochs.

/// The index of a client connection in the shell's table. An index is reused only after the core
/// has handled [`Event::ClientClosed`](crate::Event::ClientClosed) for it.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct ConnId(pub u32);

/// A unique reference to a client connection. It prevents a reply from reaching a later connection
/// that has reused the same [`ConnId`].
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct ClientHandle {
    pub conn: ConnId,
    /// A counter that distinguishes connections with the same `conn`.
    pub serial: u64,
}

/// The ID of a connection to another server. IDs are never reused. The core assigns IDs below
/// [`PeerId::ACCEPTED`] to outgoing connections, and the shell assigns the rest to incoming ones.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct PeerId(pub u64);

impl PeerId {
    /// The lowest ID of an incoming connection.
    pub const ACCEPTED: u64 = 1 << 63;
}

/// Formats the ID for log messages, such as `in3` for an incoming connection or `out3` for an
/// outgoing one.
impl std::fmt::Display for PeerId {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        match self.0.checked_sub(PeerId::ACCEPTED) {
            Some(number) => write!(f, "in{number}"),
            None => write!(f, "out{}", self.0),
        }
    }
}

/// One of the two ports on which a server accepts connections from its peers.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum PeerPort {
    /// The port for leader election.
    Election,
    /// The port for replication between the leader and its learners.
    Quorum,
}

/// The two epochs that a server stores.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub struct StoredEpochs {
    /// The newest epoch that the server has promised to follow.
    pub accepted: i64,
    /// The epoch of the last leader that the server synchronized with.
    pub current: i64,
}

/// The identity of the ensemble that a server's data belongs to.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct EnsembleId {
    /// The ensemble ID, or 0 if none has been assigned.
    pub id: u128,
    /// Whether every voter has stored the ID, which makes it final.
    pub agreed: bool,
}

impl EnsembleId {
    /// Returns the ID for a recovered ensemble that replaces this one. The upper 64 bits are
    /// preserved, so that former members recognize it. They are 0 if this ID was not final.
    #[must_use]
    pub fn after_recovery(self, random: u64) -> EnsembleId {
        EnsembleId { id: self.origin() << 64 | u128::from(random.max(1)), agreed: true }
    }

    /// Returns whether both IDs descend from the same ensemble, or `None` if either origin is
    /// unknown.
    pub(crate) fn shares_origin(self, other: EnsembleId) -> Option<bool> {
        (self.origin() != 0 && other.origin() != 0).then(|| self.origin() == other.origin())
    }

    fn origin(self) -> u128 {
        if self.agreed { self.id >> 64 } else { 0 }
    }

    /// Returns whether both IDs are final and identify different ensembles.
    pub fn conflicts_with(self, other: EnsembleId) -> bool {
        self.agreed && other.agreed && self.id != other.id
    }

    /// Returns whether a serving learner should replace this ID with its leader's.
    ///
    /// Even a final ID can be replaced by the leader's final ID. In that case, the learner joined
    /// before the leader had an ID, and it now has the leader's data.
    pub(crate) fn yields_to(self, leader: EnsembleId) -> bool {
        leader.id != 0 && self != leader && (leader.agreed || !self.agreed)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_recovery_is_unrelated_only_if_it_replaced_another_ensemble() {
        let [ours, other] = [1, 2].map(|origin| EnsembleId { id: origin << 64, agreed: true });
        let recovered_twice = ours.after_recovery(8).after_recovery(9);
        assert!(recovered_twice.conflicts_with(ours));
        assert_eq!(recovered_twice.shares_origin(ours), Some(true));
        assert_eq!(other.after_recovery(8).shares_origin(ours), Some(false));
        assert_eq!(EnsembleId::default().after_recovery(8).shares_origin(ours), None);
    }

    #[test]
    fn a_connection_is_named_by_who_opened_it() {
        assert_eq!(PeerId(7).to_string(), "out7");
        assert_eq!(PeerId(PeerId::ACCEPTED + 7).to_string(), "in7");
    }
}
