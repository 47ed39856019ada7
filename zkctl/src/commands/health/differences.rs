//! Detects members whose users or trusted CAs differ, by comparing the checksums that they report
//! in response to the four-letter word `self`.
//!
//! ZooKeeper and earlier releases report no checksums, and are left out of the comparison.

use std::collections::BTreeMap;

use zk_wire::status::AccessChecksums;

use crate::ensemble::member_probe::ObservedMember;

/// Returns a warning for each checksum on which the members disagree.
pub fn warnings(members: &[ObservedMember]) -> Vec<String> {
    let check = |checksum: fn(AccessChecksums) -> Option<u64>, subject: &str, source: &str| {
        let reported = members.iter().map(|member| {
            (member.id, member.info.as_ref().and_then(|info| checksum(info.checksums)))
        });
        let groups = disagreeing_groups(reported)?;
        let remedy = format!("compare {source} on each host");
        Some(format!("warning: the {subject} differ between {groups}; {remedy}"))
    };
    let warnings = [
        check(|sums| sums.users, "users or superusers", "the output of zkctl user list"),
        check(|sums| sums.client_cas, "trusted CAs for clients", "the trust store"),
        check(|sums| sums.quorum_cas, "trusted CAs for members", "the quorum trust store"),
    ];
    warnings.into_iter().flatten().collect()
}

/// Groups server IDs by checksum, and describes the groups if there is more than one.
fn disagreeing_groups(reported: impl IntoIterator<Item = (i64, Option<u64>)>) -> Option<String> {
    let mut by_checksum: BTreeMap<u64, Vec<i64>> = BTreeMap::new();
    for (id, checksum) in reported {
        if let Some(checksum) = checksum {
            by_checksum.entry(checksum).or_default().push(id);
        }
    }
    let mut groups: Vec<Vec<i64>> = by_checksum.into_values().collect();
    groups.sort();
    let name = |ids: Vec<i64>| {
        let ids: Vec<String> = ids.iter().map(ToString::to_string).collect();
        format!("{} {}", if ids.len() == 1 { "server" } else { "servers" }, ids.join(", "))
    };
    let names: Vec<String> = groups.into_iter().map(name).collect();
    (names.len() > 1).then(|| names.join(" and "))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn members_without_checksums_are_not_compared() {
        assert_eq!(disagreeing_groups([(1, Some(7)), (2, None), (3, Some(7))]), None);
        let groups = disagreeing_groups([(1, Some(8)), (2, None), (3, Some(7))]);
        assert_eq!(groups.as_deref(), Some("server 1 and server 3"));
    }
}
