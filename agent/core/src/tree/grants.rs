//! An index of a long ACL list, so that a check of permissions need not walk over it.

use std::collections::BTreeSet;

use zk_wire::Acl;

use crate::ip::{self, Network};

/// The permissions of each id and each network in a list. Both tables are sorted, and have each key once.
#[derive(Debug)]
pub struct Grants {
    /// The place of an entry with this scheme and id, and the permissions of all such entries.
    ids: Vec<(u32, i32)>,
    networks: Vec<(Network, i32)>,
    /// The numbers of bits that the networks have, each once.
    bits: Vec<u8>,
    /// The permissions of all entries of the scheme `sasl`.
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

impl Grants {
    /// Indexes a list.
    pub fn of(list: &[Acl]) -> Grants {
        let of_scheme = |scheme| list.iter().filter(move |acl| acl.id.scheme() == scheme);
        let ids = (0..).zip(list).map(|(index, acl)| (index, acl.perms));
        let networks = of_scheme("ip")
            .flat_map(|acl| ip::networks_of_rule(acl.id.id()).map(|network| (network, acl.perms)));
        let networks = merged(networks.collect(), |network| *network);
        let bits: BTreeSet<u8> = networks.iter().map(|(network, _)| network.bits).collect();
        Grants {
            ids: merged(ids.collect(), |index| identity_at(list, *index)),
            networks,
            bits: bits.into_iter().collect(),
            any_sasl: of_scheme("sasl").fold(0, |perms, acl| perms | acl.perms),
        }
    }

    /// The permissions of exactly this id. `list` is the one that was indexed.
    pub fn of_id(&self, list: &[Acl], scheme: &str, id: &str) -> i32 {
        let position =
            self.ids.binary_search_by_key(&(scheme, id), |(index, _)| identity_at(list, *index));
        position.map_or(0, |index| self.ids[index].1)
    }

    /// The permissions of all networks that an address is in.
    pub fn of_address(&self, address: &str) -> i32 {
        let find = |network| self.networks.binary_search_by_key(&network, |entry| entry.0).ok();
        ip::networks_of_peer(address, &self.bits)
            .filter_map(find)
            .fold(0, |perms, index| perms | self.networks[index].1)
    }
}
