//! The handover state with TLS, and the files of the ensemble jobs, of release 0.3.0.

use std::fs;
use std::net::TcpStream;

use serde_json::{Value, json};
use zk_secure::tls::{
    CertificateChain, ClientCertificatePolicy, SavedKeys, SavedRecordLayer, SavedTlsBuffers,
    SavedTlsStream, TlsServer, TlsStream,
};
use zk_tests::fixture::{RawSession, sorted_strings};
use zk_tests::raw::RawConnection;
use zk_tests::{record, tunnel};
use zk_wire::{Code, Op, Reader};

use super::checks::{CLIENT_PORT, assert_contains};
use super::handover::{adopt_connections, call, connected_sockets, receive};
use super::unpacked::Unpacked;
use super::znodes::{self, assert_same, unhex};
use crate::zkctl::ssh_hosts::SshHosts;

/// The IANA number of the only cipher suite that `handover` allows.
const TLS_CHACHA20_POLY1305_SHA256: u16 = 0x1303;
/// The number of hosts in `managed`.
const HOST_COUNT: u8 = 3;

fn unpack(archive: &str) -> Unpacked {
    Unpacked::new("4d54ebb4", &[archive])
}

/// Continues the client's side of the TLS connection with the recorded keys.
///
/// Only a `TlsServer` can adopt a stream, but both sides protect their records in the same way.
fn client_stream(files: &Unpacked, recorded: &Value) -> TlsStream {
    let keys = |direction: &str| SavedKeys {
        secret: unhex(recorded[direction][0].as_str().unwrap()),
        sequence: recorded[direction][1].as_u64().unwrap(),
    };
    let records = SavedRecordLayer {
        suite: TLS_CHACHA20_POLY1305_SHA256,
        sending: keys("sending"),
        receiving: keys("receiving"),
        owes_key_update: false,
    };
    let key_store = files.path("handover/tls/127.0.0.1.pem");
    let mut settings = tunnel::settings(&files.path("handover/tls/ca.pem"), Some(&key_store));
    settings.client_certificates = ClientCertificatePolicy::None;
    let endpoint = TlsServer::new(&settings).unwrap();
    let peer = endpoint.admit(CertificateChain::default()).unwrap();
    endpoint.adopt(SavedTlsStream { records, buffers: SavedTlsBuffers::default() }, &peer).unwrap()
}

/// Returns a plaintext connection whose traffic is relayed through `stream` on `socket`.
fn through_tls(socket: TcpStream, stream: TlsStream) -> RawConnection {
    let (connecting, accepted) = connected_sockets();
    // The relay ends when either side closes. If it fails, the test sees a closed connection.
    std::thread::spawn(move || {
        if let Err(error) = tunnel::relay(&accepted, socket, stream) {
            println!("the TLS relay has failed: {error}");
        }
    });
    RawConnection::from_stream(connecting)
}

/// Goal: both connections keep their sessions and watches, and the TLS client keeps its identity.
/// Method: new connections replace the recorded connections, and continue without a handshake.
#[test]
fn handed_over_tls_and_plaintext_connections_are_adopted() {
    let files = unpack("handover");
    let _ports = files.keep_ports_near(CLIENT_PORT);
    let recorded: Value = serde_json::from_str(&files.read("handover.json")).unwrap();
    assert_eq!(recorded["sockets"], json!(["tls", "plain"]));
    let (_server, [tls_socket, plain_socket]) = adopt_connections(&files, &recorded);

    let mut tls = through_tls(tls_socket, client_stream(&files, &recorded));
    let mut plain = RawConnection::from_stream(plain_socket);
    for (client, ephemeral) in [(&mut tls, "/tls"), (&mut plain, "/plain")] {
        let reply = call(client, Op::GET_EPHEMERALS, &record::path("/"));
        assert_eq!(sorted_strings(&reply.record), [ephemeral]);
    }

    let get_private = record::path_watch("/private", false);
    let reply = call(&mut tls, Op::GET_DATA, &get_private);
    assert_eq!(reply.header.code, Code::OK);
    let mut reader = Reader::new(&reply.record);
    assert_eq!(reader.buffer("data").unwrap().unwrap(), b"only for the certificate");
    assert_eq!(call(&mut plain, Op::GET_DATA, &get_private).header.code, Code::NO_AUTH);

    let mut writer = RawSession::open(files.address(CLIENT_PORT));
    writer.ok(Op::SET_DATA, &record::set_data("/watched", Some(b"changed"), -1));
    for client in [&mut tls, &mut plain] {
        assert_eq!(receive(client).event().expect("a watch event").path, "/watched");
    }
}

/// Replaces the stored client addresses in a text with the addresses of `hosts`.
fn on_loopback(hosts: &SshHosts, text: &str) -> String {
    let port = hosts.port();
    let mut text = text.to_owned();
    for n in 1..=HOST_COUNT {
        text = text.replace(&format!("zk{n}:2281"), &format!("127.0.0.{n}:{port}"));
    }
    text
}

/// Starts new hosts on loopback, for an administrator with the CA and the context of `managed`.
fn start_managed(files: &Unpacked) -> SshHosts {
    let hosts = SshHosts::secured_by(HOST_COUNT, &files.path("managed/admin/zk-tls"));
    let ca_dir = hosts.path("zk-tls").display().to_string();
    let contexts = on_loopback(&hosts, &files.read("managed/admin/.config/zkctl/contexts"));
    let contexts = contexts.replace("@DIR@/admin/zk-tls", &ca_dir);
    fs::write(hosts.path("zkctl/contexts"), contexts).unwrap();
    // Without the stored remote shell, a job would run its scripts outside the mock hosts.
    assert_contains(&hosts.ok("zkctl context list -o json"), "\"ssh\"");

    fs::create_dir(hosts.path("jobs")).unwrap();
    hosts.add_program("jobs/on-host", "#!/bin/sh\nexec \"$TOP/ssh\" \"$@\"\n");
    hosts.add_program("bin/sudo", "#!/bin/sh\ntouch \"$TOP/used-sudo\"; shift; exec \"$@\"\n");
    hosts
}

/// Runs a job in a directory without `zk-tls`, so that it depends on the `#:` lines of the context.
#[track_caller]
fn run_job(hosts: &SshHosts, arguments: &str) -> String {
    let output = hosts.ok(&format!("cd jobs && PATH=$PWD:$PATH zkctl ensemble {arguments} --yes"));
    hosts.ok("rm used-sudo");
    output
}

/// Method: a first restore into the recorded epoch and a write recreate the data of the stored
/// hosts. The stored `restore-in-progress` then marks that restore as interrupted.
#[test]
fn an_interrupted_restore_is_finished_and_keeps_the_newer_write() {
    let files = unpack("managed");
    let hosts = start_managed(&files);
    fs::copy(files.path("managed/admin/backup.snapshot"), hosts.path("jobs/backup")).unwrap();
    run_job(&hosts, "restore backup --epoch 1001");
    hosts.ok("zkctl --cert zk-tls/shop.pem create /shop/after three");
    let progress = hosts.path("@1/etc/restore-in-progress");
    fs::copy(files.path("managed/zk1/etc/zk-agent/restore-in-progress"), &progress).unwrap();

    assert_contains(&run_job(&hosts, "restore backup"), "The interrupted restore is finished");
    assert!(!progress.exists());
    hosts.ok("zkctl export / > exported && zkctl export /zookeeper/quota >> exported");
    let recorded = znodes::parse(&files.read("managed.export.jsonl.gz"));
    assert_same(&recorded, &znodes::parse(&hosts.read("exported")));
}

#[test]
fn a_certificate_that_only_the_members_have_recorded_is_revoked_by_name() {
    let files = unpack("managed");
    let hosts = start_managed(&files);
    fs::copy(files.path("managed/admin/elsewhere.pem"), hosts.path("elsewhere.pem")).unwrap();
    for n in 1..=HOST_COUNT {
        let stored = files.path(&format!("managed/zk{n}/etc/zk-agent/issued-certificates"));
        fs::copy(stored, hosts.path(&format!("@{n}/etc/issued-certificates"))).unwrap();
        assert!(hosts.admits(n, "--cert elsewhere.pem"), "host {n}");
    }

    run_job(&hosts, "revoke elsewhere");
    for n in 1..=HOST_COUNT {
        assert!(!hosts.admits(n, "--cert elsewhere.pem"), "host {n}");
        assert!(hosts.admits(n, "--cert zk-tls/shop.pem"), "host {n}");
    }
}

#[test]
fn the_kazoo_settings_follow_the_membership() {
    let files = unpack("managed");
    let hosts = start_managed(&files);
    let settings = "zk-tls/apps/shop/kazoo_client.py";
    let stored = hosts.read(settings);
    fs::write(hosts.path(settings), on_loopback(&hosts, &stored)).unwrap();

    run_job(&hosts, "remove-member @3");
    assert_eq!(hosts.read(settings), on_loopback(&hosts, &stored.replace(",zk3:2281", "")));
}
