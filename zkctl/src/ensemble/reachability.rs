//! Which members their peers cannot connect to, according to those peers.
//!
//! The servers make the checks themselves, because the peer ports are often closed to this command.

use std::collections::BTreeMap;

use crate::ensemble::admin::Report;
use crate::ensemble::survey::Seen;

/// For each server that has answered, the members that it cannot reach and the cause.
#[derive(Debug, Default)]
pub struct PeerReachability(BTreeMap<i64, BTreeMap<i64, String>>);

impl PeerReachability {
    /// From the members that serve, and from the local socket.
    pub fn of(members: &[Seen], own: Option<&Report>) -> PeerReachability {
        let serving = members.iter().filter(|member| member.status.mode().is_some());
        let mut reports = BTreeMap::new();
        for member in serving {
            if let Some(info) = &member.info {
                reports.insert(member.id, info.unreachable.clone());
            }
        }
        if let Some(report) = own {
            reports.insert(report.id, report.unreachable.clone());
        }
        PeerReachability(reports)
    }

    /// Why a member cannot be reached, as a predicate for its name.
    pub fn fault(&self, id: i64) -> Option<String> {
        self.fault_among(id, |_| true)
    }

    /// The same among the `staying` voters. What a server that stops cannot reach matters only if none
    /// of them has answered: the fault may be in its own host.
    pub fn fault_after_stop(&self, id: i64, staying: &[i64]) -> Option<String> {
        let has_witness = staying.iter().any(|other| *other != id && self.0.contains_key(other));
        self.fault_among(id, |witness| !has_witness || staying.contains(&witness))
    }

    fn fault_among(&self, id: i64, is_relevant: impl Fn(i64) -> bool) -> Option<String> {
        let mut reports = self.0.iter().filter(|(witness, _)| is_relevant(**witness));
        let (witness, cause) =
            reports.find_map(|(witness, peers)| Some((witness, peers.get(&id)?)))?;
        Some(format!(
            "cannot be reached by server {witness} ({cause}), so check its address and the firewall"
        ))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_view_of_a_stopping_server_counts_only_without_another() {
        let misses_three = BTreeMap::from([(3, "quorum port: timeout".to_owned())]);
        let mut views = PeerReachability([(1, misses_three.clone()), (3, [].into())].into());
        assert!(views.fault_after_stop(3, &[2, 3]).is_some());
        views.0.insert(2, [].into());
        assert!(views.fault_after_stop(3, &[2, 3]).is_none() && views.fault(3).is_some());
        views.0.insert(2, misses_three);
        assert!(views.fault_after_stop(3, &[2, 3]).unwrap().contains("server 2 (quorum port"));
    }
}
