//! Indexes long ACLs, so that a permission check does not have to scan every entry.

use std::collections::BTreeSet;

use zk_wire::Acl;

use crate::ip::{self, IpNetwork};

/// The permissions that an ACL grants to each identity and network. Both tables are sorted and have
/// unique keys.
#[derive(Debug)]
pub struct PermissionIndex {
    /// For each identity, the index of one of its ACL entries and its combined permissions.
    ids: Vec<(u32, i32)>,
    networks: Vec<(IpNetwork, i32)>,
    /// The distinct prefix lengths of the networks.
    bits: Vec<u8>,
    /// The combined permissions of all `sasl` entries.
    pub any_sasl: i32,
}

fn identity_at(list: &[Acl], index: u32) -> (&str, &str) {
    let id = &list[index as usize].id;
    (id.scheme(), id.id())
}

/// Sorts a table, and merges the permissions of equal keys.
fn merged<T, K: Ord>(mut table: Vec<(T, i32)>, key: impl Fn(&T) -> K) -> Vec<(T, i32)> {
    table.sort_unstable_by_key(|(item, _)| key(item));
    table.dedup_by(|later, kept| {
        let is_duplicate = key(&later.0) == key(&kept.0);
        if is_duplicate {
            kept.1 |= later.1;
        }
        is_duplicate
    });
    table
}

impl PermissionIndex {
    pub fn new(list: &[Acl]) -> PermissionIndex {
        let of_scheme = |scheme| list.iter().filter(move |acl| acl.id.scheme() == scheme);
        let ids = (0..).zip(list).map(|(index, acl)| (index, acl.perms));
        let networks = of_scheme("ip")
            .flat_map(|acl| ip::networks_of_rule(acl.id.id()).map(|network| (network, acl.perms)));
        let networks = merged(networks.collect(), |network| *network);
        let bits: BTreeSet<u8> = networks.iter().map(|(network, _)| network.bits).collect();
        PermissionIndex {
            ids: merged(ids.collect(), |index| identity_at(list, *index)),
            networks,
            bits: bits.into_iter().collect(),
            any_sasl: of_scheme("sasl").fold(0, |perms, acl| perms | acl.perms),
        }
    }

    /// Returns the permissions granted to an identity. `list` must be the ACL that was indexed.
    pub fn of_id(&self, list: &[Acl], scheme: &str, id: &str) -> i32 {
        let position =
            self.ids.binary_search_by_key(&(scheme, id), |(index, _)| identity_at(list, *index));
        position.map_or(0, |index| self.ids[index].1)
    }

    /// Returns the combined permissions of all networks that contain `address`.
    pub fn of_address(&self, address: &str) -> i32 {
        let find = |network| self.networks.binary_search_by_key(&network, |entry| entry.0).ok();
        ip::networks_of_peer(address, &self.bits)
            .filter_map(find)
            .fold(0, |perms, index| perms | self.networks[index].1)
    }
}
