//! The server's names: keys, events, admin routes and metrics.

use zk_tests::ensemble::TestEnsemble;
use zk_tests::fixture::RawSession;
use zk_tests::four_letter;
use zk_tests::server::{ServerKind, TestServer};

use super::offers::{Names, check, parse, released};
use crate::admin::http::{Admin, PORT_ON, standalone};

#[test]
fn keys_and_events_stay() {
    let keys = zk_agent::settings::keys::all().map(|key| key.name.to_owned()).collect();
    check("keys.txt", &keys);
    let ids = zk_agent::service::journal::events::EVENTS
        .iter()
        .map(|(id, _)| format!("{id:032x}"))
        .collect();
    check("events.txt", &ids);
}

/// Method: a route may refuse a request without arguments or login, but not its path or method.
#[test]
fn admin_routes_stay() {
    let (_server, admin, _) = standalone(&["admin.console.enabled=true"]);
    for route in parse(&released("routes.txt")) {
        let answer = admin.call(&route.replace(": ", ""), &[], b"");
        assert!(matches!(answer.status, 200 | 400 | 401 | 403), "{route}: {}", answer.status);
        // Like ZooKeeper, the server answers an unknown command with status 200.
        assert!(!answer.text().contains("Unknown command"), "{route}");
    }
}

/// The metric families of a server as `name type`, and the labels of samples as `name: label`.
fn prometheus(server: &TestServer) -> Names {
    let mut found = Names::new();
    for line in Admin::of(server).get("/metrics").text().lines() {
        if line.starts_with('#') {
            found.extend(line.strip_prefix("# TYPE ").map(str::to_owned));
        } else if let Some((name, labels)) = line.split_once('{') {
            let labels = labels.split("\",").filter_map(|pair| pair.split_once('='));
            found.extend(labels.map(|(label, _)| format!("{name}: {label}")));
        }
    }
    found
}

/// The keys of `mntr`, with N for the id of a server.
fn mntr(server: &TestServer) -> Names {
    let text = four_letter::ask(server.address(), "mntr");
    let text = (1..=3).fold(text, |text, id| text.replace(&format!("_{id}_"), "_N_"));
    text.lines().filter_map(|line| Some(line.split_once('\t')?.0.to_owned())).collect()
}

/// Method: the names of a leader, a follower and an observer together, after a write and a read.
#[test]
fn metrics_stay() {
    let lines =
        [PORT_ON, ["metricsProvider.naming=both", "metricsProvider.jvmNames=true"]].concat();
    let kinds = ["participant", "participant", "observer"].map(|role| (ServerKind::Ours, role));
    let mut ensemble = TestEnsemble::start(&kinds, &lines);
    ensemble.wait_serving(kinds.len());
    // A write through the observer involves all three.
    let mut conn = RawSession::open(ensemble.address(2));
    conn.create("/a", 0);
    conn.data("/a");
    check("prometheus.txt", &ensemble.servers.iter().flat_map(prometheus).collect());
    check("mntr.txt", &ensemble.servers.iter().flat_map(mntr).collect());
}
