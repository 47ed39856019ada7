//! Checks that a Kerberos principal names a host in the ensemble's membership.
//!
//! A realm also issues tickets to users and other services, so a valid ticket does not prove
//! membership. As in ZooKeeper, host names must match exactly. Hosts in a proposed membership are
//! accepted too, because new servers have to connect before it can take effect.

use std::collections::BTreeSet;

use zk_core::EnsembleMembership;

/// The hosts in the active and proposed memberships.
#[derive(Clone, Debug, Default)]
pub struct MemberHosts {
    active: BTreeSet<String>,
    proposed: BTreeSet<String>,
}

impl MemberHosts {
    pub fn new(active: &EnsembleMembership, proposed: Option<&EnsembleMembership>) -> MemberHosts {
        MemberHosts {
            active: host_names(active),
            proposed: proposed.map(host_names).unwrap_or_default(),
        }
    }

    /// Accepts the hosts of a proposed membership in addition to the active ones.
    pub fn propose(&mut self, members: &EnsembleMembership) {
        self.proposed = host_names(members);
    }

    /// Replaces all hosts with those of a membership that has just taken effect.
    pub fn activate(&mut self, members: &EnsembleMembership) {
        *self = MemberHosts::new(members, None);
    }

    /// Checks that a principal belongs to a member.
    ///
    /// # Errors
    /// Returns the reason for the refusal and a suggested fix.
    pub fn check(&self, principal: &str) -> Result<(), String> {
        // A backslash can escape a separator, and never appears in a valid host name.
        let parts: Vec<&str> = principal.split(['/', '@']).collect();
        let host = match parts[..] {
            [_, host, _] if !principal.contains('\\') => host,
            _ => {
                return Err(format!(
                    "the principal {} names no host; give that server a principal such as \
                     zkquorum/zk1@REALM",
                    principal.escape_debug()
                ));
            }
        };
        if self.active.contains(host) || self.proposed.contains(host) {
            return Ok(());
        }

        let known: Vec<&str> = self.active.union(&self.proposed).map(String::as_str).collect();
        Err(format!(
            "the principal {} does not match any member's host ({}); give that server a principal \
             with its host name from the membership",
            principal.escape_debug(),
            known.join(", ")
        ))
    }
}

fn host_names(members: &EnsembleMembership) -> BTreeSet<String> {
    let endpoints =
        members.servers.values().flat_map(|member| member.quorum.iter().chain(&member.election));
    endpoints.map(|(host, _)| host.clone()).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Goal: no other principal in the realm is accepted as a member. In CVE-2023-44981, ZooKeeper
    /// accepted principals without a host.
    #[test]
    fn a_principal_must_name_a_host_of_the_list() {
        let list = |hosts: [&str; 2]| {
            let [a, b] = hosts;
            EnsembleMembership::parse(&format!("server.1={a}:1:2\nserver.2={b}:1:2\nversion=1"))
                .unwrap()
        };
        let mut hosts = MemberHosts::new(&list(["zk1", "10.0.0.2"]), None);
        for good in ["zkquorum/zk1@EXAMPLE.COM", "any/10.0.0.2@R"] {
            assert_eq!(hosts.check(good), Ok(()), "{good}");
        }
        for bad in [
            "alice@EXAMPLE.COM",
            "zk1@EXAMPLE.COM",
            "bob/host1@EXAMPLE.COM",
            "bob/ZK1@EXAMPLE.COM",
            "bob/zk1",
            "bob/x/zk1@EXAMPLE.COM",
            "bob/zk1/x@EXAMPLE.COM",
            "bob\\/zk1@EXAMPLE.COM",
            "bob/@EXAMPLE.COM",
            "",
        ] {
            assert!(hosts.check(bad).is_err(), "{bad}");
        }
        let reason = hosts.check("bob/host1@R").unwrap_err();
        assert!(reason.contains("any member's host (10.0.0.2, zk1); "), "{reason}");
        hosts.propose(&list(["zk1", "zk3"]));
        assert_eq!(hosts.check("zkquorum/zk3@R"), Ok(()), "a joining server is accepted");
        assert_eq!(hosts.check("zkquorum/10.0.0.2@R"), Ok(()), "the server is still a member");
        hosts.activate(&list(["zk1", "zk3"]));
        assert!(hosts.check("zkquorum/10.0.0.2@R").is_err(), "the server has been removed");
    }
}
