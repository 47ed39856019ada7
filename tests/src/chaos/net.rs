//! Builds a network with a namespace for each server and a proxy for each pair, and partitions it.
//!
//! Server `i` has the address 10.0.0.i, and the hub has 10.0.0.254. Peer connections from `i` to
//! `j` are redirected to the proxy at 10.1.i.j, which connects to `j` from that address. All
//! traffic from `i` to `j` is therefore addressed to 10.1.i.j or 10.1.j.i, depending on which side
//! connected, and each direction can be blocked in the sender's namespace.

use std::net::{Ipv4Addr, SocketAddrV4};
use std::sync::Arc;

use super::proxy::{ProxyFaults, listen};
use super::tool::{run, run_with_input};

/// The quorum port and the election port.
pub const PEER_PORTS: [u16; 2] = [2888, 3888];

/// The way in which traffic is blocked.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum BlockMode {
    /// Packets are silently dropped.
    Drop,
    /// Connections are reset.
    Reset,
}

impl BlockMode {
    fn nft_set(self) -> &'static str {
        match self {
            BlockMode::Drop => "dropped",
            BlockMode::Reset => "refused",
        }
    }
}

/// The network between the servers, which are numbered from 1.
#[derive(Debug)]
pub struct ChaosNetwork {
    count: usize,
    faults: Vec<Arc<ProxyFaults>>,
}

impl ChaosNetwork {
    /// Creates the namespaces and the bridge without proxies, so servers connect to each other
    /// directly.
    pub(super) fn direct(count: usize) -> ChaosNetwork {
        run("ip", &["link", "set", "lo", "up"]);
        run("ip", &["link", "add", "hub", "address", "02:00:00:00:00:fe", "type", "bridge"]);
        run("ip", &["link", "set", "hub", "up"]);
        run("ip", &["address", "add", "10.0.0.254/24", "dev", "hub"]);
        for number in 1..=count {
            add_namespace(number);
        }
        ChaosNetwork { count, faults: Vec::new() }
    }

    /// Creates the network with a proxy for each pair of servers.
    pub fn new(count: usize, seed: u64) -> ChaosNetwork {
        let mut net = ChaosNetwork::direct(count);
        run("ip", &["route", "add", "local", "10.1.0.0/16", "dev", "lo"]);
        for (from, to) in net.pairs() {
            nft(from, &[&redirection(address(to), proxy_address(from, to))]);
            let faults = Arc::new(ProxyFaults::default());
            for port in PEER_PORTS {
                let proxy_address = SocketAddrV4::new(proxy_address(from, to), port);
                let target = SocketAddrV4::new(address(to), port);
                let seed = seed ^ (from as u64) << 8 ^ (to as u64) << 16 ^ u64::from(port) << 24;
                listen(proxy_address, target, Arc::clone(&faults), seed);
            }
            net.faults.push(faults);
        }
        net
    }

    /// Returns all ordered pairs of distinct servers.
    pub fn pairs(&self) -> Vec<(usize, usize)> {
        let all = 1..=self.count;
        all.clone().flat_map(|a| all.clone().map(move |b| (a, b))).filter(|(a, b)| a != b).collect()
    }

    /// Returns the proxy's fault settings for connections that `from` opens to `to`.
    pub fn faults(&self, from: usize, to: usize) -> &ProxyFaults {
        let index = self.pairs().iter().position(|pair| *pair == (from, to));
        &self.faults[index.expect("the numbers identify two different servers")]
    }

    /// Blocks the traffic that `from` sends to `to`.
    pub fn block(&self, from: usize, to: usize, mode: BlockMode) {
        let list = format!("{{ {}, {} }}", proxy_address(from, to), proxy_address(to, from));
        nft(from, &["add", "element", "ip", "chaos", mode.nft_set(), &list]);
    }

    /// Blocks the traffic between two servers in both directions.
    pub fn partition(&self, a: usize, b: usize, mode: BlockMode) {
        self.block(a, b, mode);
        self.block(b, a, mode);
    }

    /// Blocks the traffic from a server to its clients.
    pub fn block_clients(&self, number: usize, mode: BlockMode) {
        nft(number, &["add", "element", "ip", "chaos", mode.nft_set(), "{ 10.0.0.254 }"]);
    }

    /// Removes all partitions and proxy faults.
    pub fn heal(&self) {
        for number in 1..=self.count {
            for mode in [BlockMode::Drop, BlockMode::Reset] {
                nft(number, &["flush", "set", "ip", "chaos", mode.nft_set()]);
            }
        }
        for faults in &self.faults {
            faults.clear();
        }
    }
}

impl Drop for ChaosNetwork {
    fn drop(&mut self) {
        for number in 1..=self.count {
            let _ = std::process::Command::new("ip")
                .args(["netns", "del", &namespace_name(number)])
                .status();
        }
        let _ = std::process::Command::new("ip").args(["link", "del", "hub"]).status();
    }
}

/// Returns the name of a server's network namespace.
pub fn namespace_name(number: usize) -> String {
    format!("n{number}")
}

/// Returns the IP address of a server.
pub fn address(number: usize) -> Ipv4Addr {
    Ipv4Addr::new(10, 0, 0, number as u8)
}

fn proxy_address(from: usize, to: usize) -> Ipv4Addr {
    Ipv4Addr::new(10, 1, from as u8, to as u8)
}

/// Returns the nft command that redirects a server's outgoing peer connections.
pub(super) fn redirection(dialed: Ipv4Addr, actual: Ipv4Addr) -> String {
    let [quorum, election] = PEER_PORTS;
    let ports = format!("tcp dport {{ {quorum}, {election} }}");
    format!("add rule ip chaos turn ip daddr {dialed} {ports} dnat to {actual}")
}

/// Returns the name of a server's bridge port.
pub(super) fn device(number: usize) -> String {
    format!("v{number}")
}

pub(super) fn nft(number: usize, arguments: &[&str]) {
    let name = namespace_name(number);
    let all: Vec<&str> = ["netns", "exec", &name, "nft"].iter().chain(arguments).copied().collect();
    run("ip", &all);
}

pub(super) fn add_namespace(number: usize) {
    let name = namespace_name(number);
    let device = device(number);
    run("ip", &["netns", "add", &name]);
    let veth = ["link", "add", &device, "type", "veth", "peer", "name", "eth0", "netns", &name];
    run("ip", &veth);
    run("ip", &["link", "set", &device, "master", "hub", "up"]);

    let inside = |arguments: &[&str]| {
        let all: Vec<&str> = ["-n", &name].iter().chain(arguments).copied().collect();
        run("ip", &all);
    };
    inside(&["link", "set", "lo", "up"]);
    inside(&["address", "add", &format!("{}/24", address(number)), "dev", "eth0"]);
    // With a fixed hardware address, the neighbors' ARP entries stay valid if the namespace is
    // recreated.
    inside(&["link", "set", "eth0", "address", &format!("02:00:00:00:00:{number:02x}"), "up"]);
    inside(&["route", "add", "default", "via", "10.0.0.254"]);

    let rules = "table ip chaos {\n\
         set dropped {\ntype ipv4_addr\n}\n\
         set refused {\ntype ipv4_addr\n}\n\
         chain turn {\ntype nat hook output priority -100\n}\n\
         chain cut {\ntype filter hook output priority 0\n\
         ip daddr @dropped drop\n\
         ip daddr @refused meta l4proto tcp reject with tcp reset\n\
         ip daddr @refused drop\n}\n}\n";
    run_with_input("ip", &["netns", "exec", &name, "nft", "-f", "-"], rules);
}
