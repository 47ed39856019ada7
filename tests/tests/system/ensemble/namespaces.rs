//! The metrics by namespace, on a leader and on a follower.

use zk_core::metrics::NAMESPACES_MAX;
use zk_tests::ensemble::TestEnsemble;
use zk_tests::fixture::RawSession;
use zk_tests::server::ServerKind;
use zk_tests::{four_letter, record};
use zk_wire::{Code, Op};

/// Goal: writes that fail, which need no permission, take no place from the real namespaces.
#[test]
fn only_what_was_written_counts() {
    let mut ensemble = TestEnsemble::start(&[(ServerKind::Ours, "participant"); 3], &[]);
    let leader = ensemble.wait_serving(3);
    for at in [leader, (leader + 1) % 3] {
        let mut conn = RawSession::open(ensemble.address(at));
        let missing = |number| record::set_data(&format!("/missing{number}"), Some(b"x"), -1);
        for number in 0..=NAMESPACES_MAX {
            assert_eq!(conn.code(Op::SET_DATA, &missing(number)), Code::NO_NODE);
        }
        let parts = [(Op::CREATE, record::create("/undone", b"", 0)), (Op::SET_DATA, missing(0))];
        conn.call(Op::MULTI, &record::multi(&parts));
        conn.ok(Op::CREATE, &record::create(&format!("/app{at}"), b"abc", 0));
        let all = four_letter::ask(ensemble.address(at), "mntr");
        let is_sum =
            |line: &&str| line.starts_with("zk_sum_") && line.contains("_write_per_namespace");
        let sums: Vec<&str> = all.lines().filter(is_sum).collect();
        assert_eq!(sums, [format!("zk_sum_app{at}_write_per_namespace\t8")]);
    }
}
