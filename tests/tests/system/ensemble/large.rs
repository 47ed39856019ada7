//! Tests two features that only zk-agent has, through members of each role: closing a session in
//! several transactions, and restoreZnode.

use zk_tests::ensemble::{TestEnsemble, compare};
use zk_tests::fixture::RawSession;
use zk_tests::record;
use zk_tests::server::ServerKind;
use zk_wire::{Code, Op};

fn three(lines: &[&str]) -> TestEnsemble {
    let mut ensemble = TestEnsemble::start(&[(ServerKind::Ours, "participant"); 3], lines);
    ensemble.wait_serving(3);
    ensemble
}

#[test]
fn a_close_returns_when_all_its_ephemerals_are_gone() {
    let ensemble = three(&["agent.ephemeralsPerTxnMax=50", "audit.enable=true"]);
    let places = [0, 1, 2].map(|at| ensemble.address(at));
    for place in places {
        let mut owner = RawSession::open(place);
        let mut other = RawSession::open(place);
        let creates = vec![(Op::CREATE, record::create("/e-", b"", 3)); 200];
        let before = owner.call(Op::MULTI, &record::multi(&creates)).header.zxid;
        let closed = owner.call(Op::CLOSE_SESSION, &[]).header;
        // The mark, 15 multis of 10, and the close with the last 50.
        assert_eq!((closed.code, closed.zxid.0 - before.0), (Code::OK, 17));
        assert_eq!(other.children("/"), ["zookeeper"]);
    }
    compare::assert_equal_trees(&places);
    ensemble.assert_no_mismatch();
    let audited = || ensemble.output_since(0, 0).matches("ephemeralZNodeDeletion").count();
    zk_tests::wait::until("each deletion is in the audit log", || audited() == 600);
}

#[test]
fn a_restored_znode_has_its_version_and_its_next_number() {
    let ensemble = three(&[]);
    let places = [0, 1, 2].map(|at| ensemble.address(at));
    for (at, place) in places.into_iter().enumerate() {
        let mut conn = RawSession::open(place);
        let path = format!("/{at}");
        let restore =
            |flags, version, counter| record::restore(&path, b"x", flags, version, counter);
        for wrong in [restore(1, 0, 0), restore(2, 0, 0), restore(0, -1, 0), restore(0, 0, -1)] {
            assert_eq!(conn.code(Op::RESTORE_ZNODE, &wrong), Code::BAD_ARGUMENTS);
        }
        assert_eq!(conn.code(Op::RESTORE_ZNODE, &record::path(&path)), Code::MARSHALLING_ERROR);
        assert_eq!(conn.ok(Op::RESTORE_ZNODE, &restore(0, 4, 41)), record::path(&path));
        assert_eq!(conn.code(Op::RESTORE_ZNODE, &restore(0, 9, 99)), Code::NODE_EXISTS);
        let (data, stat) = conn.data(&path);
        assert_eq!((data, stat.version, stat.num_children), (Some(b"x".to_vec()), 4, 0));
        assert_eq!(conn.create(&format!("{path}/"), 2), format!("{path}/0000000041"));
    }
    compare::assert_equal_trees(&places);
    ensemble.assert_no_mismatch();
}
