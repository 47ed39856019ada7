//! A network without proxies whose bridge drops packets, so that not even a FIN or RST crosses a
//! partition.
//!
//! Clients use a host's fixed address, 10.0.0.i. Servers use its peer address, which can move from
//! 10.3.0.i to 10.3.1.i. A host behind NAT reaches the peer address 10.3.x.i only as 10.2.x.i.

use std::collections::BTreeSet;
use std::net::Ipv4Addr;

use super::net::{self, ChaosNetwork};
use super::tool::run;

const TABLE: &str = "table bridge faults {
    set unplugged { type ifname; }
    chain links { type filter hook forward priority 0; }
    chain inbound { type filter hook prerouting priority 0; ether type ip iifname @unplugged drop; }
    chain outbound { type filter hook postrouting priority 0; ether type ip oifname @unplugged drop; }
}";

/// The network between the hosts, which are numbered from 1. ARP is never blocked, because the
/// sender would be notified of the failure.
#[derive(Debug)]
pub struct SwitchedNetwork {
    _namespaces: ChaosNetwork,
    count: usize,
    behind_nat: Option<usize>,
    moved: BTreeSet<usize>,
}

impl SwitchedNetwork {
    /// Creates the hosts. At most one of them is behind NAT.
    pub fn new(count: usize, behind_nat: Option<usize>) -> SwitchedNetwork {
        let network = SwitchedNetwork {
            _namespaces: ChaosNetwork::direct(count),
            count,
            behind_nat,
            moved: BTreeSet::new(),
        };
        run("nft", &[TABLE]);
        for host in 1..=count {
            network.configure(host);
        }
        network
    }

    /// Returns the address at which `observer` reaches the quorum and election ports of `host`.
    pub fn peer_address(&self, observer: usize, host: usize) -> Ipv4Addr {
        let is_translated = self.behind_nat == Some(observer) && host != observer;
        address(host, self.moved.contains(&host), is_translated)
    }

    /// Drops the packets from one host to another: all of them, or only those to one port.
    pub fn block(&self, from: usize, to: usize, port: Option<u16>) {
        let link = format!("iifname {} oifname {}", net::device(from), net::device(to));
        let port = port.map(|port| format!("tcp dport {port}")).unwrap_or_default();
        run("nft", &[&format!("add rule bridge faults links ether type ip {link} {port} drop")]);
    }

    /// Reverts every [`SwitchedNetwork::block`].
    pub fn unblock(&self) {
        run("nft", &["flush chain bridge faults links"]);
    }

    /// Sets whether connections are reset when `from` sends data to `to`.
    pub fn set_resetting(&self, from: usize, to: usize, is_resetting: bool) {
        let verb = if is_resetting { "add" } else { "delete" };
        net::nft(
            from,
            &[&format!("{verb} element ip chaos refused {{ {} }}", self.peer_address(to, to))],
        );
    }

    /// Drops all traffic of a host, including that of its clients.
    pub fn unplug(&self, host: usize) {
        run("nft", &[&format!("add element bridge faults unplugged {{ {} }}", net::device(host))]);
    }

    /// Reverts [`SwitchedNetwork::unplug`].
    pub fn plug_in(&self, host: usize) {
        run(
            "nft",
            &[&format!("delete element bridge faults unplugged {{ {} }}", net::device(host))],
        );
    }

    /// Replaces a host's network stack, so that it forgets its connections as it would after a
    /// reboot.
    pub fn reset_stack(&self, host: usize) {
        run("ip", &["link", "del", &net::device(host)]);
        run("ip", &["netns", "del", &net::namespace_name(host)]);
        net::add_namespace(host);
        self.configure(host);
    }

    /// Replaces the peer address of a host.
    pub fn move_host(&mut self, host: usize) {
        self.change_address(host, "del");
        assert!(self.moved.insert(host), "host {host} has moved before");
        self.change_address(host, "add");
    }

    fn change_address(&self, host: usize, verb: &str) {
        // The subnet includes the translated addresses, so the peer address is the source for those
        // too.
        let address = format!("{}/15", self.peer_address(host, host));
        run("ip", &["-n", &net::namespace_name(host), "address", verb, &address, "dev", "eth0"]);
    }

    fn configure(&self, host: usize) {
        self.change_address(host, "add");
        if self.behind_nat != Some(host) {
            return;
        }
        let untranslated = "oifname eth0 ct state new ct original ip daddr 10.3.0.0/16";
        let mut rules = vec![format!("add rule ip chaos cut {untranslated} reject with tcp reset")];
        for peer in 1..=self.count {
            for has_moved in [false, true] {
                rules.push(net::redirection(
                    address(peer, has_moved, true),
                    address(peer, has_moved, false),
                ));
            }
        }
        net::nft(host, &[&rules.join("\n")]);
    }
}

fn address(host: usize, has_moved: bool, is_translated: bool) -> Ipv4Addr {
    Ipv4Addr::new(10, if is_translated { 2 } else { 3 }, has_moved.into(), host as u8)
}
