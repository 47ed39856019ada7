//! Every listener accepts the same forms of address, and opens only the documented address families.
//!
//! On a host without an IPv6 loopback address, only IPv4 is tested.

use std::net::{TcpListener, TcpStream};

use zk_config::keys::{self, SupportLevel};
use zk_tests::credentials::TestCredentials;
use zk_tests::ports::free_ports;
use zk_tests::process::{TestProcess, command};
use zk_tests::program::agent_binary;
use zk_tests::wait;

/// The address key and port key of each listener, and whether `0.0.0.0` includes IPv6 there.
const LISTENERS: [(&str, &str, bool); 4] = [
    ("clientPortAddress", "clientPort", false),
    ("secureClientPortAddress", "secureClientPort", false),
    ("admin.serverAddress", "admin.serverPort", true),
    ("metricsProvider.httpHost", "metricsProvider.httpPort", true),
];

fn has_ipv6_loopback() -> bool {
    TcpListener::bind("[::1]:0").is_ok()
}

fn is_open(host: &str, port: u16) -> bool {
    TcpStream::connect((host, port)).is_ok()
}

/// Starts a server with all [`LISTENERS`] on `address`, and waits until each of `ports` is open.
fn start(files: &TestCredentials, address: &str, ports: &[u16], more_lines: &str) -> TestProcess {
    let mut text = format!(
        "dataDir={}\nssl.keyStore.location={}\nssl.clientAuth=none\n\
         metricsProvider.className=PrometheusMetricsProvider\n{more_lines}\n",
        files.home().display(),
        files.server.display()
    );
    for ((address_key, port_key, _), port) in LISTENERS.iter().zip(ports) {
        text += &format!("{address_key}={address}\n{port_key}={port}\n");
    }
    let config = files.write("zoo.cfg", &text);
    let mut server = TestProcess::spawn(
        command(agent_binary()).arg("--config").arg(config),
        &files.home().join("log"),
    );
    let host = if address.contains("::1") { "::1" } else { "127.0.0.1" };
    wait::until(&format!("all ports are open on {address:?}"), || {
        assert_eq!(server.status(), None, "{address:?}");
        ports.iter().all(|port| is_open(host, *port))
    });
    server
}

#[test]
fn every_address_key_is_tested() {
    let names =
        keys::all().filter(|key| key.support == SupportLevel::Supported).map(|key| key.name);
    let addresses = names.filter(|name| name.ends_with("Address") || name.ends_with("Host"));
    assert_eq!(Vec::from_iter(addresses), LISTENERS.map(|(key, ..)| key));
}

#[test]
fn every_listener_accepts_each_form_of_address() {
    let mut cases = vec![
        ("127.0.0.1", true, false),
        ("localhost", true, false),
        ("::ffff:127.0.0.1", true, false),
        ("0.0.0.0", true, false),
        ("::", true, true),
        ("[::]", true, true),
    ];
    if has_ipv6_loopback() {
        cases.extend([("::1", false, true), ("[::1]", false, true)]);
    }
    for (address, has_ipv4, has_ipv6) in cases {
        let files = TestCredentials::new();
        files.write("myid", "1");
        let ports = Vec::from_iter(free_ports(6));
        let host = if address.starts_with(':') { format!("[{address}]") } else { address.into() };
        let member = format!(
            "initLimit=5\nsyncLimit=2\nstandaloneEnabled=false\nserver.1={host}:{}:{}",
            ports[4], ports[5]
        );
        let _server = start(&files, address, &ports, &member);
        let keyed = LISTENERS.into_iter().map(|(key, _, adds_ipv6)| (key, adds_ipv6));
        for ((name, adds_ipv6), port) in
            keyed.chain([("quorum", true), ("election", true)]).zip(ports)
        {
            let has_ipv6 = (has_ipv6 || (address == "0.0.0.0" && adds_ipv6)) && has_ipv6_loopback();
            assert_eq!(is_open("127.0.0.1", port), has_ipv4, "{name} on {address}, by IPv4");
            assert_eq!(is_open("::1", port), has_ipv6, "{name} on {address}, by IPv6");
        }
    }
}

#[test]
fn an_empty_address_means_the_default() {
    let files = TestCredentials::new();
    let ports = Vec::from_iter(free_ports(4));
    let _server = start(&files, "", &ports, "");
    for ((key, ..), port) in LISTENERS.into_iter().zip(ports) {
        assert_eq!(is_open("127.0.0.2", port), key != "admin.serverAddress", "{key}");
    }
}

#[test]
fn the_ipv4_wildcard_works_while_another_program_has_the_port_on_ipv6() {
    let files = TestCredentials::new();
    let ports = Vec::from_iter(free_ports(4));
    let taken = Vec::from_iter(ports.iter().flat_map(|port| TcpListener::bind(("::1", *port))));
    let server = start(&files, "0.0.0.0", &ports, "");
    if !taken.is_empty() {
        server.wait_line("sockets: ipv4_only");
    }
}
