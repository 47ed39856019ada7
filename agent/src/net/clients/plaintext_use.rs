//! Remembers the addresses that have connected without TLS to a server that offers it, so that an
//! operator can find the occasional clients before closing the plaintext port.

use std::collections::BTreeMap;
use std::net::IpAddr;

/// The number of addresses that are remembered. A further one replaces the address that was seen
/// longest ago, preferring one that has never had a session.
const ADDRESSES_MAX: usize = 256;

/// The wall-clock times at which an address's last connections ended.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub struct LastPlaintextUse {
    /// The last connection that asked for a session, as opposed to a probe or a four-letter word.
    pub session_ms: Option<i64>,
    pub connection_ms: i64,
}

/// The addresses whose plaintext connections have ended since startup.
#[derive(Debug, Default)]
pub struct PlaintextUse(BTreeMap<IpAddr, LastPlaintextUse>);

impl PlaintextUse {
    pub fn add(&mut self, address: IpAddr, has_session: bool, wall_ms: i64) {
        if self.0.len() == ADDRESSES_MAX && !self.0.contains_key(&address) {
            let oldest = self.iter().min_by_key(|(_, last)| *last).expect("the table is full");
            self.0.remove(&oldest.0);
        }
        let last = self.0.entry(address).or_default();
        last.connection_ms = wall_ms;
        if has_session {
            last.session_ms = Some(wall_ms);
        }
    }

    pub fn iter(&self) -> impl Iterator<Item = (IpAddr, LastPlaintextUse)> + '_ {
        self.0.iter().map(|(address, last)| (*address, *last))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn many_probes_do_not_displace_a_client() {
        let address = |number: u32| IpAddr::from(number.to_be_bytes());
        let mut table = PlaintextUse::default();
        for number in 0..1000 {
            table.add(address(number), number == 0, number.into());
        }
        let kept = Vec::from_iter(table.iter().map(|(address, _)| address));
        assert_eq!(kept, Vec::from_iter([0].into_iter().chain(745..1000).map(address)));
    }

    #[test]
    fn a_probe_from_a_known_address_displaces_neither_its_session_nor_another_address() {
        let address = |number: u8| IpAddr::from([10, 0, 0, number]);
        let mut table = PlaintextUse::default();
        for number in 0..=255 {
            table.add(address(number), true, number.into());
        }
        table.add(address(255), false, 1000);
        let last = LastPlaintextUse { session_ms: Some(255), connection_ms: 1000 };
        assert_eq!(table.iter().enumerate().last(), Some((255, (address(255), last))));
    }
}
