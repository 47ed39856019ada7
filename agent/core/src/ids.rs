//! Ids of connections and of the ensemble, and the stored epochs.

/// A client's connection, by the number of its place in the shell's table. A number is used again
/// only after [`Event::ClientClosed`](crate::Event::ClientClosed) was stepped for it.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct ConnId(pub u32);

/// One use of a connection's number. A reply for it does not reach a later connection with that number.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Client {
    /// The number.
    pub conn: ConnId,
    /// Which use of the number.
    pub serial: u64,
}

/// A connection to another server; a number is never reused. The core chooses those of dialed
/// connections, below [`PeerId::ACCEPTED`], and the shell those of accepted ones.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct PeerId(pub u64);

impl PeerId {
    /// The first number of an accepted connection.
    pub const ACCEPTED: u64 = 1 << 63;
}

/// As logs name it: `in3` was accepted, `out3` dialled.
impl std::fmt::Display for PeerId {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        match self.0.checked_sub(PeerId::ACCEPTED) {
            Some(number) => write!(f, "in{number}"),
            None => write!(f, "out{}", self.0),
        }
    }
}

/// To which of a server's two ports for its peers a connection goes.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum Port {
    /// Votes.
    Election,
    /// Proposals.
    Quorum,
}

/// The two epochs that a server stores.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub struct Epochs {
    /// The newest epoch that it promised to follow.
    pub accepted: i64,
    /// The epoch whose history it has.
    pub current: i64,
}

/// The id of the ensemble whose data a server has.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Cluster {
    /// The id; 0 while there is none.
    pub id: u128,
    /// Every voter has stored it, so no other id can be handed out.
    pub agreed: bool,
}

impl Cluster {
    /// The id for a recovery that replaces this ensemble. It keeps the upper half of this id, so that
    /// the former members recognize it. That half is 0 if the recovered server knew no ensemble.
    #[must_use]
    pub fn after_recovery(self, random: u64) -> Cluster {
        Cluster { id: self.origin() << 64 | u128::from(random.max(1)), agreed: true }
    }

    /// Whether it is certain that neither of these ensembles was recovered from the other.
    pub(crate) fn is_unrelated_to(self, other: Cluster) -> bool {
        self.origin() != 0 && other.origin() != 0 && self.origin() != other.origin()
    }

    fn origin(self) -> u128 {
        if self.agreed { self.id >> 64 } else { 0 }
    }

    /// Whether the data of these two are of different ensembles, for certain.
    pub fn clashes(self, other: Cluster) -> bool {
        self.agreed && other.agreed && self.id != other.id
    }

    /// Whether a learner that serves takes its leader's id instead of this one. Another agreed id gives way
    /// too: the learner was admitted before the leader had one, and now has the leader's data.
    pub(crate) fn yields_to(self, leader: Cluster) -> bool {
        leader.id != 0 && self != leader && (leader.agreed || !self.agreed)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_recovery_is_unrelated_only_if_it_replaced_another_ensemble() {
        let [ours, other] = [1, 2].map(|origin| Cluster { id: origin << 64, agreed: true });
        let recovered_twice = ours.after_recovery(8).after_recovery(9);
        assert!(recovered_twice.clashes(ours) && !recovered_twice.is_unrelated_to(ours));
        assert!(other.after_recovery(8).is_unrelated_to(ours));
        assert!(!Cluster::default().after_recovery(8).is_unrelated_to(ours));
    }

    #[test]
    fn a_connection_is_named_by_who_opened_it() {
        assert_eq!(PeerId(7).to_string(), "out7");
        assert_eq!(PeerId(PeerId::ACCEPTED + 7).to_string(), "in7");
    }
}
