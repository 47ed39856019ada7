//! Tests the list of past changes and its access control.

use zk_tests::reconfig::SUPER_DIGEST;
use zk_tests::{record, wait};
use zk_wire::{Op, perms};

use super::http::{AS_ALICE, BY_ADDRESS, give_to_alice, standalone};

#[test]
fn of_all_logins_only_the_super_user_gets_the_history_and_never_its_data() {
    let (_server, admin, mut conn) = standalone(&[SUPER_DIGEST, "admin.openRootAcl=allow"]);
    conn.ok(Op::CREATE, &record::create("/n", b"secret", 0));
    conn.ok(Op::DELETE, &record::path_int("/n", -1));
    for headers in [&[][..], &[AS_ALICE], &["Authorization: digest super:wrong"]] {
        assert_eq!(admin.call("GET /api/history?path=/n", headers, b"").status, 403, "{headers:?}");
    }
    let ask = |query: &str| {
        admin.call(&format!("GET /api/history?{query}"), &["Authorization: digest super:test"], b"")
    };
    let newest = ask("path=/&recursive=true&limit=1").json();
    assert_eq!(newest["changes"][0]["change"], "delete");
    let older = ask(&format!("path=/n&before={}", newest["more_before"].as_str().unwrap()));
    assert_eq!(older.json()["changes"][0]["bytes"], 6);
    assert!(older.json()["more_before"].is_null() && !older.text().contains("secret"));
    for query in ["path=n", "path=/n&before=noon", "path=/n&before=9d", "path=/n&recursive=2"] {
        assert_eq!(ask(query).status, 400, "{query}");
    }
    wait::until("a reach", || admin.metric("zk_agent_history_seconds") >= Some(1.0));
}

#[test]
fn the_servers_own_user_gets_the_history_only_where_it_gets_a_snapshot() {
    const HISTORY: &str = "GET /api/history?path=/";
    let (_server, admin, mut conn) =
        standalone(&["admin.console.enabled=true", "admin.openRootAcl=allow"]);
    conn.create("/n", 0);
    assert_eq!(admin.call(HISTORY, &[BY_ADDRESS], b"").status, 200);
    assert_eq!(admin.call(HISTORY, &[BY_ADDRESS, "Via: proxy"], b"").status, 403);
    give_to_alice(&mut conn, "/", perms::ALL);
    assert_eq!(admin.call(HISTORY, &[BY_ADDRESS], b"").status, 403);
    let (_server, admin, _) = standalone(&["admin.snapshot.enabled=false"]);
    assert_eq!(admin.call(HISTORY, &[BY_ADDRESS], b"").status, 403);
}
