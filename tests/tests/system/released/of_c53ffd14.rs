//! The live sessions, spares, handover state and half-secured ensembles of release 0.4.0.

use std::collections::BTreeMap;
use std::fs;
use std::net::SocketAddr;

use serde_json::{Value, json};
use zk_tests::fixture::{RawSession, sorted_strings};
use zk_tests::raw::{RawConnection, new_session};
use zk_tests::record;
use zk_tests::tunnel::{self, TlsTunnel};
use zk_wire::connect::ConnectRequest;
use zk_wire::{Op, Reader};

use super::checks::{CLIENT_PORT, assert_contains};
use super::handover::{adopt_connections, call, receive};
use super::unpacked::Unpacked;
use super::znodes::{self, as_super, assert_same, hex, served_by, unhex};
use crate::security::handover::log_in_as;
use crate::zkctl::ssh_hosts::SshHosts;

/// The timeout of every recorded session.
const SESSION_MS: i32 = 86_400_000;
/// An xid that needs 64 bits.
const WIDE_XID: i64 = 1 << 41;
const HOST_COUNT: u8 = 3;
/// The ports of the stored hosts, in the order in which they follow the port of [`SshHosts`].
const STORED_HOST_PORTS: [&str; 4] = ["2181", "2888", "3888", "2281"];
const TLS_PORT_OFFSET: u16 = 3;
const ADMIN_PORT_OFFSET: u16 = 4;

fn unpack(archive: &str) -> (Unpacked, Value) {
    let files = Unpacked::new("c53ffd14", &[archive]);
    let recorded = serde_json::from_str(&files.read(&format!("{archive}.json"))).unwrap();
    (files, recorded)
}

fn password(session: &Value) -> Vec<u8> {
    unhex(session["password"].as_str().unwrap())
}

/// Returns `None` if the server refuses to resume the session.
fn resume(address: SocketAddr, session: &Value, password: &[u8]) -> Option<RawSession> {
    let session_id = session["id"].as_i64().unwrap();
    let request =
        ConnectRequest { session_id, password: Some(password), ..new_session(SESSION_MS) };
    RawSession::with_handshake(address, &request).filter(|it| it.session.session_id == session_id)
}

#[track_caller]
fn assert_ephemerals(reply: &[u8], session: &Value) {
    assert_eq!(json!(sorted_strings(reply)), session["ephemerals"]);
}

/// Checks that a session resumes with its recorded password, and with no other.
fn check_session(address: SocketAddr, session: &Value) {
    assert!(resume(address, session, &[0; 16]).is_none(), "a wrong password resumes {session}");
    let mut conn = resume(address, session, &password(session)).expect("the session resumes");
    assert_ephemerals(&conn.ok(Op::GET_EPHEMERALS, &record::path("/")), session);
}

fn check_sessions(address: SocketAddr, recorded: &Value) {
    let sessions = recorded["sessions"].as_object().unwrap();
    assert!(!sessions.is_empty());
    for session in sessions.values() {
        check_session(address, session);
    }
}

/// Method: the last round follows enough writes to reuse the stored spares, and a kill.
#[test]
fn a_log_with_spares_keeps_its_znodes_and_sessions() {
    let (files, recorded) = unpack("reused");
    let mut expected = znodes::parse(&files.read("reused.znodes.jsonl.gz"));
    for round in 1..=3 {
        files.run("zk-agent", "verify --strict reused/data");
        let mut server = files.start("reused", CLIENT_PORT);
        assert_same(&expected, &served_by(&server));
        check_sessions(server.address, &recorded);
        let closed = &recorded["closed"];
        assert!(resume(server.address, closed, &password(closed)).is_none());
        if round != 2 {
            server.stop();
            continue;
        }

        let mut writer = as_super(&server);
        let data = vec![b'y'; 100_000];
        for _ in 0..100 {
            writer.ok(Op::SET_DATA, &record::set_data("/churn", Some(&data), -1));
        }
        let churn = expected.get_mut("/churn").unwrap();
        churn["version"] = (churn["version"].as_i64().unwrap() + 100).into();
        churn["data"] = hex(&data).into();
        churn.as_object_mut().unwrap().retain(|key, _| key != "mzxid" && key != "mtime");
    }
}

/// Returns the 64-bit xid and the record of the next frame, which must report success.
fn receive_wide(client: &mut RawConnection) -> (i64, Vec<u8>) {
    let frame = client.frame().expect("the connection was closed");
    let mut reader = Reader::new(&frame);
    let xid = reader.long("xid").unwrap();
    reader.long("zxid").unwrap();
    assert_eq!(reader.int("err").unwrap(), 0);
    (xid, reader.rest().to_vec())
}

/// Goal: connections keep their sessions, watches, logins and xid widths.
/// Method: bob's password changes while the server is stopped, so only his connection may close.
#[test]
fn handed_over_logins_and_wide_xids_are_adopted() {
    let (files, recorded) = unpack("handover");
    let _ports = files.keep_ports_near(CLIENT_PORT);
    files.write("handover/users", "ann:released\nbob:changed\n");
    assert_eq!(recorded["sockets"], json!(["ann", "bob", "anonymous", "wide"]));
    let (_server, sockets) = adopt_connections(&files, &recorded);
    let [mut ann, mut bob, mut anonymous, mut wide] = sockets.map(RawConnection::from_stream);
    let sessions = &recorded["sessions"];
    let root = record::path("/");

    let private = call(&mut ann, Op::GET_DATA, &record::path_watch("/private", false)).record;
    assert_eq!(Reader::new(&private).buffer("data").unwrap().unwrap(), b"only for ann");
    bob.assert_closed();

    let address = files.address(CLIENT_PORT);
    let mut writer = RawSession::open(address);
    writer.ok(Op::SET_DATA, &record::set_data("/watched", Some(b"changed"), -1));
    for (client, owner) in [(&mut ann, "ann"), (&mut anonymous, "anonymous")] {
        assert_eq!(receive(client).event().expect("a watch event").path, "/watched");
        assert_ephemerals(&call(client, Op::GET_EPHEMERALS, &root).record, &sessions[owner]);
    }

    assert!(receive_wide(&mut wide).1.ends_with(b"/watched"));
    let op = Op::GET_EPHEMERALS.0.to_be_bytes();
    wide.send_frame(&[&WIDE_XID.to_be_bytes()[..], &op, &root].concat());
    let (xid, reply) = receive_wide(&mut wide);
    assert_eq!(xid, WIDE_XID);
    assert_ephemerals(&reply, &sessions["wide"]);

    check_session(address, &sessions["anonymous"]);
    check_session(address, &sessions["wide"]);
    let mut bob = resume(address, &sessions["bob"], &password(&sessions["bob"])).unwrap();
    log_in_as(&mut bob, "bob", "changed");
    assert_ephemerals(&bob.ok(Op::GET_EPHEMERALS, &root), &sessions["bob"]);
}

/// Replaces the stored host names and ports in a text with those of `hosts`.
fn on_loopback(hosts: &SshHosts, text: &str) -> String {
    let mut replacements = BTreeMap::new();
    for (offset, stored) in (0..).zip(STORED_HOST_PORTS) {
        replacements.insert(stored.to_owned(), (hosts.port() + offset).to_string());
    }
    replacements.extend(hosts.each(|n| (format!("zk{n}"), format!("127.0.0.{n}"))));
    let is_separator = |c: char| !c.is_ascii_alphanumeric();
    let replace = |piece: &str| {
        let word = piece.trim_end_matches(is_separator);
        replacements.get(word).map_or_else(|| piece.to_owned(), |new| piece.replace(word, new))
    };
    text.split_inclusive(is_separator).map(replace).collect()
}

/// Starts the stored hosts on loopback, with new certificates from the stored CA for those addresses.
fn start_stored_hosts(files: &Unpacked, archive: &str) -> SshHosts {
    let hosts = SshHosts::stopped(HOST_COUNT);
    let stored = files.path(archive).display().to_string();
    hosts.ok(&format!("cp -rp {stored}/admin/zk-tls . && zkctl tls host @1 @2 @3"));
    for n in 1..=HOST_COUNT {
        hosts.ok(&format!("cp -rp {stored}/zk{n}/etc/zk-agent/. zk-tls/@{n}.pem @{n}/etc"));
        hosts.ok(&format!("cp -rp {stored}/zk{n}/var/lib/zk-agent/. @{n}/data"));
        let home = hosts.path(&format!("@{n}")).display().to_string();
        let config = format!("@{n}/etc/zoo.cfg");
        let mut settings = on_loopback(&hosts, &hosts.read(&config))
            .replace("/etc/zk-agent", &format!("{home}/etc"))
            .replace("/var/lib/zk-agent", &format!("{home}/data"))
            .replace("admin.serverAddress=0.0.0.0\n", "");
        if settings.contains("clientPort=") {
            settings += &format!("clientPortAddress=127.0.0.{n}\n");
        }
        let admin_port = hosts.port() + ADMIN_PORT_OFFSET;
        settings += &format!(
            "secureClientPortAddress=127.0.0.{n}\n\
             admin.serverAddress=127.0.0.{n}\nadmin.serverPort={admin_port}\n"
        );
        fs::write(hosts.path(&config), settings).unwrap();
        hosts.ok(&format!("./ssh @{n} 'zk-agent verify --config /etc/zk-agent/zoo.cfg'"));
    }
    hosts.on_all("systemctl start zk-agent");
    hosts.wait_until_synced();
    hosts
}

/// Checks the znodes and the sessions on every host, through TLS with this client's certificate.
fn check_hosts(hosts: &SshHosts, files: &Unpacked, archive: &str, client: &str, recorded: &Value) {
    let certificate = format!("zk-tls/{client}.pem");
    let mut settings =
        tunnel::settings(&hosts.path("zk-tls/ca.pem"), Some(&hosts.path(&certificate)));
    // The tunnel asks for `localhost`, which the hosts' certificates do not name.
    settings.hostname_verification = zk_secure::tls::HostnameVerification::Unchecked;
    let mut expected = znodes::parse(&files.read(&format!("{archive}.export.jsonl.gz")));
    // `finish` restricts the root's ACL.
    expected.get_mut("/").unwrap().as_object_mut().unwrap().remove("acl");
    for n in 1..=HOST_COUNT {
        let address = SocketAddr::from(([127, 0, 0, n], hosts.port() + TLS_PORT_OFFSET));
        let options = format!("-s {address} --ca zk-tls/ca.pem --cert {certificate}");
        hosts.ok(&format!("zkctl {options} export --ephemerals / > exported"));
        assert_same(&expected, &znodes::parse(&hosts.read("exported")));
        check_sessions(TlsTunnel::new(address, &settings).address(), recorded);
    }
}

#[test]
fn an_interrupted_secure_start_is_completed_with_the_same_ca() {
    let (files, recorded) = unpack("starting");
    let hosts = start_stored_hosts(&files, "starting");
    for n in 1..=HOST_COUNT {
        check_sessions(([127, 0, 0, n], hosts.port()).into(), &recorded);
    }

    hosts.ok(
        "zkctl -s @1:$PORT ensemble secure start --ssh \"$TOP/ssh\" --port $((PORT + 3)) --yes",
    );
    assert_eq!(hosts.read("zk-tls/ca.pem"), files.read("starting/admin/zk-tls/ca.pem"));
    hosts.on_all("grep -x sslQuorum=true etc/zoo.cfg && ! grep portUnification=true etc/zoo.cfg");
    check_hosts(&hosts, &files, "starting", "admin", &recorded);
}

#[test]
fn an_interrupted_secure_finish_is_completed_and_admits_the_application() {
    let (files, recorded) = unpack("finishing");
    let hosts = start_stored_hosts(&files, "finishing");
    let contexts = on_loopback(&hosts, &files.read("finishing/admin/.config/zkctl/contexts"))
        .replace("@DIR@/admin/zk-tls", &hosts.path("zk-tls").display().to_string())
        .replace("on-host", &hosts.path("ssh").display().to_string());
    fs::create_dir_all(hosts.path("zkctl")).unwrap();
    fs::write(hosts.path("zkctl/contexts"), contexts).unwrap();
    // Without the stored remote shell, a job would run its scripts outside the mock hosts.
    assert_contains(&hosts.ok("zkctl context list -o json"), "\"ssh\"");
    check_hosts(&hosts, &files, "finishing", "orders", &recorded);

    // The stored sessions have no clients, so the job waits in vain for them to get new passwords.
    hosts.job(0, "secure finish --yes --wait 15");
    hosts.on_all("grep -x enforce.auth.enabled=true etc/zoo.cfg");
    for n in 1..=HOST_COUNT {
        hosts.exits(7, &format!("zkctl -s @{n}:$PORT --timeout 1 ls /"));
    }
    check_hosts(&hosts, &files, "finishing", "orders", &recorded);
}

#[test]
fn the_file_of_the_ansible_role_is_accepted() {
    let files = Unpacked::new("c53ffd14", &[]);
    let printed = files.run("zk-agent", "check-config --elsewhere ansible.cfg");
    assert_contains(&printed, "enforce.auth.enabled=true");
}
