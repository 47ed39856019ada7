//! Parses connection strings and chooses the next server to try.
//!
//! When the server list changes, clients switch servers with the same probabilities as ZooKeeper's
//! client (ZOOKEEPER-1355). This gives each server an equal share of the clients while moving as
//! few as possible. The caller supplies the addresses and the random seed.

use std::net::SocketAddr;

use crate::error::{Error, Result};

/// The default port.
pub const PORT: u16 = 2181;

/// The maximum number of servers in a connection string, and of resolved addresses that are kept.
pub const HOSTS_MAX: usize = 1000;

/// One server entry in a connection string.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct HostPort {
    /// The host name or IP address. IPv6 addresses are stored without brackets.
    pub host: String,
    /// The server's client port.
    pub port: u16,
}

impl HostPort {
    /// Returns the socket address, or `None` if the host is a name.
    pub fn address(&self) -> Option<SocketAddr> {
        self.host.parse().ok().map(|ip| SocketAddr::new(ip, self.port))
    }
}

/// Formats the entry as `host:port`, with brackets around an IPv6 address.
impl std::fmt::Display for HostPort {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        if self.host.contains(':') {
            write!(f, "[{}]:{}", self.host, self.port)
        } else {
            write!(f, "{}:{}", self.host, self.port)
        }
    }
}

/// A parsed connection string of the form `host[:port][,host[:port]...][/chroot]`.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ConnectString {
    /// The servers. This list is never empty.
    pub hosts: Vec<HostPort>,
    /// The prefix for all of the client's paths, or an empty string if there is no chroot.
    pub chroot: String,
}

impl ConnectString {
    /// Parses a connection string. An IPv6 address needs brackets if a port follows.
    ///
    /// # Errors
    ///
    /// Fails with an [`Error::BadArgument`] that names the invalid part.
    pub fn parse(text: &str) -> Result<ConnectString> {
        let invalid = |reason: String| Error::argument("servers", reason);
        let (list, chroot) = match text.find('/') {
            Some(slash) => (&text[..slash], &text[slash..]),
            None => (text, ""),
        };
        let chroot = if chroot == "/" { "" } else { chroot };
        if !chroot.is_empty() {
            zk_wire::path::check(chroot)
                .map_err(|error| invalid(format!("chroot {chroot:?}: {error}")))?;
        }

        let mut hosts = Vec::new();
        for part in list.split(',').map(str::trim).filter(|part| !part.is_empty()) {
            hosts.push(parse_host_port(part).map_err(invalid)?);
        }
        match hosts.len() {
            0 => {
                Err(invalid(format!("{text:?} does not contain a server; use the form host:port")))
            }
            count if count > HOSTS_MAX => {
                Err(invalid(format!("{count} servers exceed the limit of {HOSTS_MAX}")))
            }
            _ => Ok(ConnectString { hosts, chroot: chroot.to_owned() }),
        }
    }
}

/// Returns a warning if `chroot` looks like the result of repeating a path after each server.
///
/// As in ZooKeeper's clients, `a/app,b/app` means the server `a` and the chroot `/app,b/app`. This
/// is rarely intended, but it is not an error, because an application's data may already be there.
pub fn repeated_chroot_warning(chroot: &str) -> Option<String> {
    let (first, rest) = chroot.split_once(',')?;
    let is_repeat = |part: &str| part.find('/').is_some_and(|slash| part[slash..] == *first);
    rest.split(',').all(is_repeat).then(|| {
        format!(
            "the chroot is {chroot}, because it starts at the first slash of the connection \
             string; unless your data is under that path, write {first} once, after the last \
             server"
        )
    })
}

fn parse_host_port(part: &str) -> std::result::Result<HostPort, String> {
    let (host, port) = if let Some(rest) = part.strip_prefix('[') {
        let (host, rest) =
            rest.split_once(']').ok_or_else(|| format!("{part:?} has no closing bracket"))?;
        if host.parse::<std::net::Ipv6Addr>().is_err() {
            return Err(format!("{part:?} has an invalid IPv6 address in brackets"));
        }
        match rest {
            "" => (host, None),
            rest => match rest.strip_prefix(':') {
                Some(port) => (host, Some(port)),
                None => return Err(format!("{part:?} has something other than :port after ]")),
            },
        }
    } else if part.parse::<std::net::Ipv6Addr>().is_ok() {
        (part, None)
    } else {
        match part.rsplit_once(':') {
            Some((host, port)) => (host, Some(port)),
            None => (part, None),
        }
    };

    if host.is_empty() || host.contains(char::is_whitespace) {
        return Err(format!("{part:?} has no host name"));
    }
    let port = match port {
        None => PORT,
        Some(text) => match text.parse::<u16>() {
            Ok(port) if port > 0 && text.bytes().all(|byte| byte.is_ascii_digit()) => port,
            _ => return Err(format!("{part:?} has a port outside the range 1 to 65535")),
        },
    };
    Ok(HostPort { host: host.to_owned(), port })
}

/// A small deterministic random number generator (splitmix64).
#[derive(Clone, Debug)]
pub struct SeededRng(u64);

impl SeededRng {
    /// Creates a generator from a seed.
    pub fn new(seed: u64) -> SeededRng {
        SeededRng(seed)
    }

    /// Returns the next 64 random bits.
    pub fn draw(&mut self) -> u64 {
        self.0 = self.0.wrapping_add(0x9E37_79B9_7F4A_7C15);
        let mut z = self.0;
        z = (z ^ (z >> 30)).wrapping_mul(0xBF58_476D_1CE4_E5B9);
        z = (z ^ (z >> 27)).wrapping_mul(0x94D0_49BB_1331_11EB);
        z ^ (z >> 31)
    }

    /// Returns a random number in `0..end`.
    pub fn below(&mut self, end: usize) -> usize {
        (self.draw() % end.max(1) as u64) as usize
    }

    /// Returns a random number in `0.0..1.0`.
    pub fn fraction(&mut self) -> f64 {
        (self.draw() >> 11) as f64 / (1u64 << 53) as f64
    }
}

/// The candidates for a client that must switch servers because the server list changed.
#[derive(Clone, Debug)]
struct RebalancePlan {
    /// The untried servers that were already in the list before the change.
    old: Vec<SocketAddr>,
    /// The untried servers that the change added.
    new: Vec<SocketAddr>,
    /// The probability of choosing a server from `new`.
    new_probability: f64,
}

/// A list of server addresses that are tried in round-robin order.
#[derive(Clone, Debug)]
pub struct HostList {
    addresses: Vec<SocketAddr>,
    /// The index of the next address. It equals the length of the list at the end of a round.
    next: usize,
    shuffle: bool,
    rng: SeededRng,
    moving: Option<RebalancePlan>,
}

impl HostList {
    /// Creates an empty list. If `shuffle` is set, the addresses are shuffled whenever they change.
    pub fn new(seed: u64, shuffle: bool) -> HostList {
        HostList {
            addresses: Vec::new(),
            next: 0,
            shuffle,
            rng: SeededRng::new(seed),
            moving: None,
        }
    }

    /// Returns the addresses in the order in which they are tried.
    pub fn addresses(&self) -> &[SocketAddr] {
        &self.addresses
    }

    /// Returns the list's random number generator, which is also used for retry jitter.
    pub fn chance(&mut self) -> &mut SeededRng {
        &mut self.rng
    }

    /// Replaces the addresses. `current` is the server that the client is connected or connecting
    /// to.
    ///
    /// Returns true if the client must switch servers, either because its server was removed or to
    /// balance the load.
    pub fn set(&mut self, mut list: Vec<SocketAddr>, current: Option<SocketAddr>) -> bool {
        let mut seen = std::collections::HashSet::new();
        list.retain(|address| seen.insert(*address));
        list.truncate(HOSTS_MAX);
        let before = std::mem::take(&mut self.addresses);
        let is_unchanged =
            before.len() == list.len() && list.iter().all(|candidate| before.contains(candidate));
        if is_unchanged {
            self.addresses = before;
            return false;
        }

        if self.shuffle {
            for index in (1..list.len()).rev() {
                list.swap(index, self.rng.below(index + 1));
            }
        }
        self.addresses = list;
        self.next = 0;
        let (old, new): (Vec<_>, Vec<_>) =
            self.addresses.iter().partition(|address| before.contains(address));
        self.moving = None;

        let Some(current) = current else { return false };
        let before = before.len() as f64;
        let after = self.addresses.len() as f64;
        let is_current_listed = self.addresses.contains(&current);
        let new_probability = if after > before {
            // The list grew, so move just enough clients to give the new servers their share.
            if is_current_listed && self.rng.fraction() < before / after {
                return false;
            }
            1.0
        } else if is_current_listed {
            return false;
        } else {
            let kept = old.len() as f64;
            let removed = before - kept;
            let old_probability =
                if removed > 0.0 { kept * (before - after) / (after * removed) } else { 1.0 };
            1.0 - old_probability
        };
        self.moving = Some(RebalancePlan { old, new, new_probability });
        true
    }

    /// Returns the next address to try and whether it starts a new round, or `None` if the list is
    /// empty.
    pub fn take_next(&mut self) -> Option<(SocketAddr, bool)> {
        if let Some(moving) = &mut self.moving {
            let to_new = self.rng.fraction() <= moving.new_probability;
            let pick = if to_new {
                moving.new.pop().or_else(|| moving.old.pop())
            } else {
                moving.old.pop().or_else(|| moving.new.pop())
            };
            match pick {
                Some(address) => return Some((address, false)),
                None => self.moving = None,
            }
        }

        if self.addresses.is_empty() {
            return None;
        }
        let is_new_round = self.next >= self.addresses.len();
        if is_new_round {
            self.next = 0;
        }
        let address = self.addresses[self.next];
        self.next += 1;
        Some((address, is_new_round))
    }

    /// Skips one address.
    pub fn skip(&mut self) {
        if !self.addresses.is_empty() {
            self.next = (self.next + 1) % self.addresses.len();
        }
    }

    /// Records a successful connection, so that the next round starts after this address.
    pub fn connected(&mut self, address: SocketAddr) {
        self.moving = None;
        if let Some(index) = self.addresses.iter().position(|candidate| *candidate == address) {
            // The server that worked goes last, so that a round tries all others first.
            self.addresses.rotate_left(index + 1);
        }
        self.next = 0;
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn parsed(text: &str) -> Vec<(String, u16)> {
        let parsed = ConnectString::parse(text).unwrap();
        parsed.hosts.into_iter().map(|entry| (entry.host, entry.port)).collect()
    }

    fn address(port: u16) -> SocketAddr {
        SocketAddr::from(([127, 0, 0, 1], port))
    }

    #[test]
    fn a_connect_string_is_parsed_into_hosts_ports_and_chroot() {
        assert_eq!(parsed("a"), [("a".to_owned(), 2181)]);
        assert_eq!(parsed("a:1, b:2,"), [("a".to_owned(), 1), ("b".to_owned(), 2)]);
        assert_eq!(parsed("[::1]:3,::1"), [("::1".to_owned(), 3), ("::1".to_owned(), 2181)]);
        assert_eq!(ConnectString::parse("a:1/x/y").unwrap().chroot, "/x/y");
        assert_eq!(ConnectString::parse("a:1/").unwrap().chroot, "");
        assert_eq!(ConnectString::parse("a:1/x,y").unwrap().chroot, "/x,y");
    }

    #[test]
    fn a_chroot_after_each_server_is_one_path_with_a_warning() {
        let text = "a:1/x,b:1/x, c/x";
        assert_eq!(parsed(text), [("a".to_owned(), 1)]);
        let chroot = ConnectString::parse(text).unwrap().chroot;
        assert_eq!(chroot, "/x,b:1/x, c/x");
        assert!(repeated_chroot_warning(&chroot).unwrap().contains("write /x once"));
        for intended in ["", "/x", "/x,y", "/x,y/z"] {
            assert_eq!(repeated_chroot_warning(intended), None);
        }
    }

    #[test]
    fn errors_explain_why_a_connect_string_is_invalid() {
        for (text, expected) in [
            ("", "does not contain a server"),
            (",,", "does not contain a server"),
            ("/x", "does not contain a server"),
            ("a:0", "port"),
            ("a:65536", "port"),
            ("a:+1", "port"),
            ("a:", "port"),
            (":1", "has no host name"),
            ("a b:1", "has no host name"),
            ("[::1", "closing bracket"),
            ("[a]:1", "IPv6"),
            ("[::1]x", "after ]"),
            ("a:1/x/", "ends with /"),
            ("a:1//x", "empty component"),
        ] {
            let error = ConnectString::parse(text).unwrap_err().to_string();
            assert!(error.contains(expected), "{text}: {error}");
        }
    }

    #[test]
    fn every_address_is_tried_once_per_round() {
        let mut hosts = HostList::new(1, true);
        assert!(!hosts.set((1..=4).map(address).collect(), None));
        for round in 0..3 {
            let mut seen: Vec<u16> = Vec::new();
            for index in 0..4 {
                let (address, is_new_round) = hosts.take_next().unwrap();
                assert_eq!(is_new_round, round > 0 && index == 0);
                seen.push(address.port());
            }
            seen.sort_unstable();
            assert_eq!(seen, [1, 2, 3, 4]);
        }
        hosts.connected(address(2));
        assert!((0..3).all(|_| hosts.take_next().unwrap().0 != address(2)));
        assert_eq!(hosts.take_next(), Some((address(2), false)));
    }

    #[test]
    fn skip_advances_past_one_address() {
        let mut hosts = HostList::new(1, false);
        hosts.skip();
        hosts.set((1..=3).map(address).collect(), None);
        hosts.skip();
        assert_eq!(hosts.take_next(), Some((address(2), false)));
        hosts.skip();
        assert_eq!(hosts.take_next(), Some((address(1), false)));
    }

    /// When a fourth server is added, a quarter of the clients move to it. When a server is
    /// removed, only its own clients move.
    #[test]
    fn a_changed_list_moves_no_more_clients_than_it_must() {
        let mut moved = 0;
        for seed in 0..4000 {
            let mut hosts = HostList::new(seed, true);
            hosts.set((1..=3).map(address).collect(), None);
            if hosts.set((1..=4).map(address).collect(), Some(address(1))) {
                moved += 1;
                assert_eq!(hosts.take_next().unwrap().0, address(4));
            }
            assert!(!hosts.set((1..=3).map(address).collect(), Some(address(1))));
            assert!(hosts.set(vec![address(2), address(3)], Some(address(1))));
        }
        assert!((900..1100).contains(&moved), "{moved} of 4000");
    }

    /// Two of five servers are replaced by one new server. The displaced clients must spread out so
    /// that all four servers end up with the same load.
    #[test]
    fn clients_of_lost_servers_spread_evenly() {
        let mut to_new = 0;
        for seed in 0..4000 {
            let mut hosts = HostList::new(seed, false);
            hosts.set((1..=5).map(address).collect(), None);
            let list = vec![address(1), address(2), address(3), address(9)];
            assert!(hosts.set(list, Some(address(5))));
            to_new += i32::from(hosts.take_next().unwrap().0 == address(9));
        }
        // pOld = 3 * (5 - 4) / (4 * (5 - 3)) = 0.375.
        assert!((2400..2600).contains(&to_new), "{to_new} of 4000");
    }
}
