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

fn name(list: &[Acl], at: u32) -> (&str, &str) {
    let id = &list[at as usize].id;
    (id.scheme(), id.id())
}

/// Sorts a table, and merges the permissions of equal keys.
fn merged<T, K: Ord>(mut table: Vec<(T, i32)>, key: impl Fn(&T) -> K) -> Vec<(T, i32)> {
    table.sort_unstable_by_key(|(it, _)| key(it));
    table.dedup_by(|later, kept| {
        let is_same = key(&later.0) == key(&kept.0);
        kept.1 |= if is_same { later.1 } else { 0 };
        is_same
    });
    table
}

impl Grants {
    /// Indexes a list.
    pub fn of(list: &[Acl]) -> Grants {
        let of_scheme = |scheme| list.iter().filter(move |acl| acl.id.scheme() == scheme);
        let ids = (0..).zip(list).map(|(at, acl)| (at, acl.perms));
        let networks = of_scheme("ip")
            .flat_map(|acl| ip::networks_of_rule(acl.id.id()).map(|network| (network, acl.perms)));
        let networks = merged(networks.collect(), |network| *network);
        let bits: BTreeSet<u8> = networks.iter().map(|(network, _)| network.bits).collect();
        Grants {
            ids: merged(ids.collect(), |at| name(list, *at)),
            networks,
            bits: bits.into_iter().collect(),
            any_sasl: of_scheme("sasl").fold(0, |all, acl| all | acl.perms),
        }
    }

    /// The permissions of exactly this id. `list` is the one that was indexed.
    pub fn of_id(&self, list: &[Acl], scheme: &str, id: &str) -> i32 {
        let found = self.ids.binary_search_by_key(&(scheme, id), |(at, _)| name(list, *at));
        found.map_or(0, |at| self.ids[at].1)
    }

    /// The permissions of all networks that an address is in.
    pub fn of_address(&self, address: &str) -> i32 {
        let find = |network| self.networks.binary_search_by_key(&network, |it| it.0).ok();
        ip::networks_of_peer(address, &self.bits)
            .filter_map(find)
            .fold(0, |all, at| all | self.networks[at].1)
    }
}
