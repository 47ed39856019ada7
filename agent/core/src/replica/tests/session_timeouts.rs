//! A session lasts for the timeout that its client was last given, whichever server leads next.

use zk_wire::connect::{ConnectRequest, ConnectResponse, session_password};

use super::testbed::{NEW_SESSION, TestEnsemble};
use crate::event::Event;
use crate::ids::ConnId;
use crate::members::Sid;

fn three_servers() -> TestEnsemble {
    TestEnsemble::with(&[1, 2, 3], |config| config.session_timeout_min_ms = 1_000)
}

fn connect(bed: &mut TestEnsemble, sid: Sid, session_id: i64, timeout_ms: i32) -> ConnectResponse {
    let conn = ConnId(1 + bed.nodes[&sid].extra_clients.len() as u32);
    let password = session_password(session_id);
    let request =
        ConnectRequest { session_id, password: Some(&password), timeout_ms, ..NEW_SESSION };
    bed.connect_client(sid, conn, &request);
    bed.advance_time(600);
    bed.nodes[&sid].extra_clients[&conn].connect_response.clone().expect("a response")
}

/// Method: try every sequence of three servers with a raised and with a restored timeout.
#[test]
fn a_renegotiated_timeout_survives_a_failover_and_a_restart() {
    for timeouts_ms in [[2_000, 4_000, 9_000], [9_000, 2_000, 9_000]] {
        for route in 0..27 {
            let servers = [1 + route % 3, 1 + route / 3 % 3, 1 + route / 9];
            let mut bed = three_servers();
            let mut session = 0;
            for (sid, timeout_ms) in servers.into_iter().zip(timeouts_ms) {
                let response = connect(&mut bed, sid, session, timeout_ms);
                assert_eq!(response.timeout_ms, timeout_ms);
                session = response.session_id;
            }

            bed.crash(3);
            bed.advance_time(8_000);
            assert!(bed.replica(2).knows_session(session), "{servers:?} {timeouts_ms:?}");
            bed.crash(2);
            bed.start(2);
            bed.advance_time(8_000);
            assert!(bed.replica(2).knows_session(session), "{servers:?} {timeouts_ms:?}");
            bed.advance_time(4_000);
            assert!(!bed.replica(2).knows_session(session), "{servers:?} {timeouts_ms:?}");
        }
    }
}

#[test]
fn a_longer_timeout_is_not_granted_before_it_is_committed() {
    for sid in [1, 3] {
        let mut bed = three_servers();
        let session = connect(&mut bed, 2, 0, 4_000).session_id;
        bed.slow.extend([1, 2, 3]);
        assert_eq!(connect(&mut bed, sid, session, 9_000).timeout_ms, 4_000);
    }
}

#[test]
fn a_client_that_resumes_a_closing_session_learns_of_its_end_after_the_commit() {
    let mut bed = three_servers();
    let session = connect(&mut bed, 2, 0, 4_000).session_id;
    bed.slow.extend([1, 2]);
    bed.step(3, Event::EndSession { session });
    bed.resume_session(1, ConnId(1), session);
    bed.deliver();
    assert!(bed.client(1, ConnId(1)).connect_response.is_none());
    bed.resume_disk(1);
    let response = bed.client(1, ConnId(1)).connect_response.as_ref();
    assert_eq!(response.map(|response| response.timeout_ms), Some(0), "{}", bed.logs());
}
