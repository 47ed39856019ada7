//! Many clients with certificates. How long others wait meanwhile is measured by `zk-test reconnect`.

use zk_tests::bench::reconnect;
use zk_tests::search_size::search_size;

/// Goal: an idle connection with TLS costs less than 6 KiB, and all clients that return at once get their sessions back.
#[test]
fn many_clients_return_at_once() {
    let clients = search_size(500, 2_000);
    let report = reconnect::run(clients, 120_000);
    assert_eq!(report.expired, 0, "after {:?}", report.took);
    let each = (report.idle_bytes - report.empty_bytes) / clients;
    assert!(each < 6 << 10, "{each} bytes for a connection");
}
