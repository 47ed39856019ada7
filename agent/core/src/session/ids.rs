//! Generates session IDs that a client cannot predict from the IDs that it has seen.
//!
//! As in ZooKeeper, the top byte identifies the server. The other 56 bits are a keyed hash of a
//! counter. The counter starts at the wall clock, so the same key can be used after a restart.

use crate::config::Config;
use crate::session_key::keyed_hash;
use crate::time::Now;
use crate::tree::ZnodeKind;

/// The source of one server's session IDs.
#[derive(Debug)]
pub struct SessionIdGenerator {
    tag: u8,
    key: u128,
    counter: u64,
}

impl SessionIdGenerator {
    pub fn new(config: &Config, now: Now) -> SessionIdGenerator {
        let counter = (now.wall_ms as u64) << 16;
        SessionIdGenerator { tag: config.session_tag, key: config.startup_secret, counter }
    }

    /// Returns the next ID for which `is_used` is false.
    pub fn allocate(&mut self, is_used: impl Fn(i64) -> bool) -> i64 {
        loop {
            self.counter = self.counter.wrapping_add(1);
            let hash = keyed_hash(self.key, &[self.counter as i64]);
            let id = (u64::from(self.tag) << 56 | hash >> 8) as i64;
            // Some values of a znode's owner field mean that it is persistent, a container or a TTL
            // znode.
            if ZnodeKind::from_owner(id, false) == ZnodeKind::Ephemeral(id) && !is_used(id) {
                return id;
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use super::*;

    fn generator(session_tag: u8, startup_secret: u128) -> SessionIdGenerator {
        let config = Config { session_tag, startup_secret, ..Config::default() };
        SessionIdGenerator::new(&config, Now::default())
    }

    #[test]
    fn every_bit_below_the_tag_depends_on_each_half_of_the_key() {
        for key in [1, 1 << 64] {
            let mut one = generator(3, 0);
            let mut other = generator(3, key);
            let differences = (0..64).map(|_| one.allocate(|_| false) ^ other.allocate(|_| false));
            assert_eq!(differences.fold(0, |all, bits| all | bits), (1 << 56) - 1);
        }
    }

    #[test]
    fn an_id_that_is_in_use_is_skipped() {
        let first = generator(3, 7).allocate(|_| false);
        let second = generator(3, 7).allocate(|id| id == first);
        assert_ne!(second, first);
        assert_eq!([first >> 56, second >> 56], [3, 3]);
    }

    /// Goal: the ephemeral znodes of server 255 are never taken for TTL znodes.
    /// Method: without the check, one in 65,536 IDs would have the prefix of a TTL.
    #[test]
    fn no_id_looks_like_a_ttl_or_repeats() {
        let mut ids = generator(255, 7);
        let all = BTreeSet::from_iter((0..500_000).map(|_| ids.allocate(|_| false)));
        assert_eq!(all.len(), 500_000);
        assert!(all.iter().all(|id| id >> 56 == -1 && (*id as u64) >> 40 != 0xff_0000));
    }
}
