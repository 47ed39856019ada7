//! The addresses by which a server without `myid` finds itself in the membership.

use std::net::IpAddr;

/// The addresses of this host's interfaces.
pub fn own_addresses() -> Vec<IpAddr> {
    let Ok(all) = nix::ifaddrs::getifaddrs() else { return Vec::new() };
    let addresses = all.filter_map(|interface| interface.address);
    let ips = addresses.filter_map(|address| {
        let v4 = address.as_sockaddr_in().map(|a| IpAddr::V4(a.ip()));
        v4.or_else(|| address.as_sockaddr_in6().map(|a| IpAddr::V6(a.ip())))
    });
    let mut own: Vec<IpAddr> = ips.collect();
    own.sort();
    own.dedup();
    own
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_host_has_addresses() {
        assert!(own_addresses().iter().any(IpAddr::is_loopback));
    }
}
