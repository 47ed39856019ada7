//! Simulates address changes, and servers behind NAT that reach their peers at different addresses.

use std::collections::{BTreeMap, BTreeSet};

use zk_core::{EnsembleMembership, Event};

use crate::sim::{SimWorld, server_line};

#[derive(Default)]
pub(super) struct HostNames {
    /// The number of times that each server has moved. Its previous names no longer resolve.
    pub moves: BTreeMap<usize, usize>,
    /// The servers that can reach their peers only by external names.
    pub behind_nat: BTreeSet<usize>,
}

impl HostNames {
    fn name(&self, server: usize, seen_from: usize) -> String {
        let is_outer = server != seen_from && self.behind_nat.contains(&seen_from);
        let name = format!("{}{}", if is_outer { "outer" } else { "host" }, server + 1);
        match self.moves.get(&server) {
            Some(moves) => format!("{name}-{moves}"),
            None => name,
        }
    }
}

/// Returns a copy of the membership with each host replaced by the result of `name`.
pub(super) fn with_hosts(
    members: &EnsembleMembership,
    name: impl Fn(usize) -> String,
) -> EnsembleMembership {
    let lines = members.servers.keys().map(|sid| {
        let server = *sid as usize - 1;
        server_line(server, false).replace(&format!("host{sid}"), &name(server))
    });
    let hosts = EnsembleMembership::parse(&Vec::from_iter(lines).join("\n"))
        .expect("the server lines are valid");
    members.with_addresses(&hosts, |_| true)
}

impl SimWorld {
    /// Returns the server that `from` reaches at the first address that resolves.
    pub(in crate::sim) fn resolve(
        &self,
        from: usize,
        addresses: &[(String, u16)],
    ) -> Option<usize> {
        let names = &self.operator.names;
        addresses
            .iter()
            .find_map(|(host, _)| (0..self.servers.len()).find(|to| names.name(*to, from) == *host))
    }

    /// Returns the membership with its original host names, so that invariants can compare it
    /// across servers that use different addresses.
    pub(in crate::sim) fn with_first_hosts(
        &self,
        members: &EnsembleMembership,
    ) -> EnsembleMembership {
        let names = &self.operator.names;
        if names.moves.is_empty() && names.behind_nat.is_empty() {
            return members.clone();
        }
        with_hosts(members, |server| format!("host{}", server + 1))
    }

    /// Writes the current addresses to a server's configuration file and returns the updated
    /// membership.
    pub(super) fn update_addresses(&mut self, server: usize) -> EnsembleMembership {
        let file = &mut self.servers[server].member().members;
        *file = with_hosts(file, |other| self.operator.names.name(other, server));
        file.clone()
    }

    /// Gives one or all servers new addresses, and sometimes puts one behind NAT. The servers pick
    /// up the change one at a time, through a reload or a restart.
    pub(super) fn move_hosts(&mut self, server: usize) -> bool {
        let moving = if self.rng.one_in(4) { self.shuffled_servers() } else { vec![server] };
        if self.rng.one_in(3) {
            self.operator.names.behind_nat.insert(server);
        }
        for server in &moving {
            self.note(|| format!("S{} moves", server + 1));
            self.shut_down(*server);
            *self.operator.names.moves.entry(*server).or_default() += 1;
        }

        for server in self.shuffled_servers() {
            let file = self.update_addresses(server);
            let is_paused = self.servers[server].paused_until_ms > self.now_ms;
            if moving.contains(&server) || is_paused || self.rng.one_in(2) {
                self.shut_down(server);
                self.start_within(server, 300);
            } else {
                self.step(server, Event::MembershipReloaded { members: &file });
            }
            let pause_ms = *self.rng.pick(&[0, 100, 1_000]);
            self.run_for(pause_ms);
        }
        true
    }
}
