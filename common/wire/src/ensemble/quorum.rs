//! Decides which sets of servers form a quorum.
//!
//! A quorum is normally a majority of the voters. A hierarchical quorum needs a majority of the
//! weight in a majority of the groups. Groups with a total weight of 0 are ignored.

use std::collections::{BTreeMap, BTreeSet};

use super::Ensemble;

#[derive(Default)]
struct GroupWeight {
    agreeing: i64,
    total: i64,
}

impl Ensemble {
    /// Returns a voter's weight, which defaults to 1.
    pub fn weight(&self, sid: i64) -> i64 {
        self.weights.get(&sid).copied().unwrap_or(1)
    }

    /// Returns whether `servers` form a quorum. Observers and non-members are ignored.
    pub fn is_quorum(&self, servers: &BTreeSet<i64>) -> bool {
        self.has_quorum(|sid| servers.contains(&sid))
    }

    /// Returns whether the voters for which `agrees` returns true form a quorum.
    pub fn has_quorum(&self, agrees: impl Fn(i64) -> bool) -> bool {
        if !self.hierarchical {
            return self.voters().filter(|sid| agrees(*sid)).count() > self.voters().count() / 2;
        }

        let mut groups: BTreeMap<i64, GroupWeight> = BTreeMap::new();
        for sid in self.voters() {
            let Some(group_id) = self.groups.get(&sid) else { continue };
            let group = groups.entry(*group_id).or_default();
            group.total += self.weight(sid);
            if agrees(sid) {
                group.agreeing += self.weight(sid);
            }
        }
        let weighted = groups.values().filter(|group| group.total > 0);
        let agreeing = weighted.clone().filter(|group| group.agreeing > group.total / 2);
        agreeing.count() > weighted.count() / 2
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::ensemble::MembershipRules;

    fn ensemble(lines: &str) -> Ensemble {
        let rules =
            MembershipRules { standalone: true, several_addresses: true, secure_clients: true };
        Ensemble::parse(lines, &rules).unwrap()
    }

    fn is_quorum(ensemble: &Ensemble, servers: &[i64]) -> bool {
        ensemble.is_quorum(&servers.iter().copied().collect())
    }

    #[test]
    fn more_than_half_of_the_voters() {
        let five: String = (1..=5).map(|id| format!("server.{id}=h{id}:1:2\n")).collect();
        let five = ensemble(&format!("{five}server.9=h9:1:2:observer"));
        assert!(is_quorum(&five, &[1, 3, 5]));
        assert!(!is_quorum(&five, &[1, 3]));
        assert!(!is_quorum(&five, &[1, 3, 9]), "an observer has no vote");
        let two = ensemble("server.1=a:1:2\nserver.2=b:1:2");
        assert!(!is_quorum(&two, &[1]) && is_quorum(&two, &[1, 2]));
    }

    #[test]
    fn more_than_half_of_the_weight_of_more_than_half_of_the_groups() {
        let nine: String = (1..=9).map(|id| format!("server.{id}=h{id}:1:2\n")).collect();
        let nine = ensemble(&format!("{nine}group.1=1:2:3\ngroup.2=4:5:6\ngroup.3=7:8:9"));
        assert!(is_quorum(&nine, &[1, 2, 4, 5]));
        assert!(!is_quorum(&nine, &[1, 2, 3, 4, 7]), "two groups without a majority");
        let heavy = ensemble(
            "server.1=a:1:2\nserver.2=b:1:2\nserver.3=c:1:2\ngroup.1=1:2:3\nweight.1=3\nweight.3=0",
        );
        assert!(is_quorum(&heavy, &[1]) && !is_quorum(&heavy, &[2, 3]));
    }
}
