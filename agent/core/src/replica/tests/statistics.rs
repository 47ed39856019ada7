//! The numbers that operators see match what has happened.

use zk_wire::header::RequestHeader;
use zk_wire::request::{encode_path_int, encode_path_watch, encode_set_data};
use zk_wire::{Code, Op, Writer, Zxid, multi};

use super::inspection::encode_txn;
use super::standalone::StandaloneDriver;
use super::testbed::{NEW_SESSION, TestEnsemble, line};
use crate::config::Config;
use crate::effect::Effects;
use crate::event::Event;
use crate::ids::ConnId;
use crate::members::Sid;
use crate::pending::UnappliedWrite;
use crate::replica::Replica;
use crate::replica::context::StepContext;
use crate::replica::pipeline::TxnRole;
use crate::txn::Txn;

#[test]
fn the_statistics_count_frames_and_latencies_until_they_are_reset() {
    let mut driver = StandaloneDriver::new(Config::default());
    driver.connect(0);
    driver.replica.reset_stats();
    driver.replica.reset_conn_stats();
    driver.is_disk_stalled = true;
    for (xid, latency_ms) in [(1, 7), (2, 3), (3, 5)] {
        driver.create(0, xid, &format!("/{xid}"), 0);
        driver.now.mono_ms += latency_ms;
        driver.step(Event::Durable { zxid: driver.log.last().unwrap().0 });
    }

    let server = driver.replica.status().stats;
    assert_eq!([server.received, server.sent, server.count], [3; 3]);
    assert_eq!([server.min_latency_ms, server.max_latency_ms, server.total_latency_ms], [3, 7, 15]);
    let conn = driver.replica.conn_status(ConnId(0)).unwrap().stats;
    assert_eq!([conn.received, conn.sent, conn.count], [3; 3]);
    assert_eq!([conn.min_latency_ms, conn.max_latency_ms, conn.total_latency_ms], [3, 7, 15]);

    driver.replica.reset_stats();
    let server = driver.replica.status().stats;
    assert_eq!((server.received, server.count, server.total_latency_ms), (0, 0, 0));
}

#[test]
fn the_watcher_histograms_count_only_changes_that_are_watched() {
    let mut driver = StandaloneDriver::new(Config::default());
    for conn in 0..2 {
        driver.connect(conn);
        driver.request(conn, 1, Op::EXISTS, |out| encode_path_watch(out, "/watched", true));
    }
    let sessions = Vec::from_iter(driver.replica.sessions().map(|(session, _)| session));
    assert_eq!(driver.replica.watched_paths(), [("/watched".to_owned(), sessions)]);

    driver.create(0, 2, "/other", 0);
    driver.create(0, 3, "/watched", 0);
    let histograms = driver.replica.metrics().watchers.each_ref().map(|watchers| {
        let distribution = watchers.distribution();
        (distribution.count, distribution.sum)
    });
    assert_eq!(histograms, [(1, 2), (0, 0), (0, 0), (0, 0)]);
}

/// Goal: the `hash` command shows the digests at the latest 1,024 multiples of 128.
/// Method: apply every 64th zxid directly, because a complete history would take too long.
#[test]
fn only_the_latest_digests_are_kept() {
    let mut driver = StandaloneDriver::new(Config::default());
    let now = driver.now;
    let Replica { config, pipeline, clients, metrics, .. } = &mut driver.replica;
    let mut effects = Effects::new();
    let cx = &mut StepContext { now, config, effects: &mut effects, metrics };
    let request = UnappliedWrite::new(None, RequestHeader { xid: 0, op: Op::ERROR }, now);
    for zxid in (64..=1_100 * 128).step_by(64) {
        let bytes = encode_txn(1, Zxid(zxid), Op::ERROR, &Code::NO_NODE.0.to_be_bytes());
        let txn = Txn::decode(&bytes).unwrap();
        pipeline.apply(cx, TxnRole::Standalone, &txn, &request, clients, &mut Vec::new());
    }
    let zxids = Vec::from_iter(driver.replica.digests().map(|(zxid, _)| zxid.0));
    assert_eq!(zxids, Vec::from_iter((77..=1_100).map(|multiple: i64| multiple * 128)));
}

#[test]
fn a_leader_counts_the_traffic_of_its_learners_and_resets_it_only_for_observers() {
    let mut bed = TestEnsemble::of(&[1, 2, 3]);
    bed.reconfigure(3, &[line(1, "observer")], "");
    bed.advance_time(1_000);
    bed.create(1, "/a");
    bed.create(2, "/b");
    let traffic = |bed: &mut TestEnsemble, sid: Sid| {
        let learners = bed.replica(3).overview().unwrap().learners;
        let learner = learners.iter().find(|learner| learner.sid == sid).unwrap();
        assert!(learner.since_ms > 0, "{learner:?}");
        (learner.requests, learner.packets > 0)
    };

    // Each learner has forwarded a createSession and a create.
    assert_eq!([1, 2].map(|sid| traffic(&mut bed, sid)), [(2, true); 2]);
    bed.replica(3).reset_observer_counts();
    assert_eq!([1, 2].map(|sid| traffic(&mut bed, sid)), [(0, false), (2, true)]);
}

#[test]
fn every_write_is_timed_and_only_a_slow_one_is_reported() {
    let mut driver = StandaloneDriver::new(Config::default());
    driver.connect(0);
    driver.is_disk_stalled = true;
    for (path, latency_ms) in [("/fast", 199), ("/slow", 200)] {
        driver.create(0, 1, path, 0);
        driver.now.mono_ms += latency_ms;
        driver.now.wall_ms += latency_ms;
        driver.sync_disk();
    }
    let metrics = driver.replica.metrics();
    assert_eq!((metrics.slow_writes, metrics.slowest_path.as_str()), (1, "/slow"));
    assert_eq!(metrics.propagation_ms.distribution().sum, 399);
}

#[test]
fn a_closed_connection_and_its_watches_are_no_longer_counted() {
    let mut driver = StandaloneDriver::new(Config::default());
    for conn in 0..2 {
        driver.connect(conn);
        driver.request(conn, 1, Op::EXISTS, |out| encode_path_watch(out, "/watched", true));
    }
    driver.step(Event::ClientClosed { conn: ConnId(0) });
    let status = driver.replica.status();
    assert_eq!((status.connections, status.data_watches), (1, 1));
}

/// Goal: a slow write is not attributed to a connection ID that may have been reused.
#[test]
fn a_write_is_not_reported_as_slow_after_its_server_has_stopped_serving() {
    let mut bed = TestEnsemble::with(&[1, 2], |config| config.hold_ms = 0);
    bed.create(2, "/opens-the-session");
    bed.delayed.insert(1);
    bed.create(2, "/a");
    bed.now.mono_ms += 300;
    bed.crash(1);
    bed.delayed.clear();
    bed.advance_time(1_500);
    bed.start(1);
    bed.advance_time(1_000);
    assert!(bed.has(2, "/a"), "{}", bed.logs());
    assert_eq!(bed.replica(2).metrics().slow_writes, 0);
}

#[test]
fn the_counters_match_the_handshakes_and_writes_of_clients() {
    let mut bed = TestEnsemble::of(&[1, 2, 3]);
    let session = bed.open_session(1, ConnId(1), 20_000);
    bed.send_read(1, ConnId(1), Op::EXISTS, "/a", true);
    bed.send_create(1, ConnId(1), "/a", 0);
    bed.resume_session(1, ConnId(2), session);
    bed.deliver();
    let counts = bed.replica(1).metrics().counts;
    assert_eq!((counts.connects, counts.resumes, counts.connects_unserved), (2, 1, 0));
    assert!(counts.watch_bytes > 0);
    let stats = bed.replica(1).status().stats;
    // The watch event is the only frame that is not a response.
    assert_eq!((stats.received, stats.sent), (4, 5));
    assert_eq!(bed.replica(3).metrics().counts.revalidations, 1);
    assert_eq!(Vec::from_iter(bed.replica(3).metrics().ack_ms.keys().copied()), [1, 2]);

    bed.crash(2);
    bed.crash(3);
    bed.deliver();
    bed.connect_client(1, ConnId(3), &NEW_SESSION);
    assert_eq!(bed.replica(1).metrics().counts.connects_unserved, 1);
    bed.advance_time(5_000);
    let counts = bed.replica(1).metrics().counts;
    assert_eq!((counts.held_released, counts.held_closed), (0, 1));
}

#[test]
fn a_leader_counts_each_way_to_synchronize_a_learner() {
    for (log_sync_permille, missed, expected) in
        [(None, 0, (1, 0)), (Some(0), 5, (1, 0)), (None, 5, (0, 1))]
    {
        let mut bed = TestEnsemble::with(&[1, 2, 3], move |config| {
            config.cache_txns_min = 1;
            config.cache_bytes_max = 0;
            config.log_sync_permille = log_sync_permille;
        });
        bed.create(3, "/a");
        bed.crash(1);
        for number in 0..missed {
            bed.create(3, &format!("/{number}"));
        }
        bed.replica(3).metrics().counts = Default::default();
        bed.start(1);
        bed.advance_time(1_000);
        let counts = bed.replica(3).metrics().counts;
        assert_eq!((counts.diff_syncs, counts.snapshot_syncs), expected, "{}", bed.logs());
    }
}

#[test]
fn missed_watch_events_are_counted_as_sent() {
    let mut driver = StandaloneDriver::new(Config::default());
    driver.connect(0);
    driver.request(0, 1, Op::SET_WATCHES, |out| {
        out.put_long(0);
        for paths in [&["/gone".to_owned()][..], &["/".to_owned()], &[]] {
            out.put_strings(paths);
        }
    });
    assert_eq!(driver.sent.len(), 3);
    assert_eq!(driver.replica.status().stats.sent, 4);
    assert_eq!(driver.replica.conn_status(ConnId(0)).unwrap().stats.sent, 4);
}

#[test]
fn a_sample_of_a_write_has_the_paths_and_sizes_of_its_changes() {
    let mut driver = StandaloneDriver::new(Config::default());
    driver.connect(0);
    driver.replica.metrics().written.set_interval(1);
    driver.create(0, 1, "/a", 0);
    for version in [7, -1] {
        driver.request(0, 2, Op::MULTI, |out| {
            multi::encode_header(out, Op::SET_DATA.0, false, -1);
            encode_set_data(out, "/a", Some(b"four"), -1);
            multi::encode_header(out, Op::DELETE.0, false, -1);
            encode_path_int(out, "/a", version);
            multi::encode_end(out);
        });
    }
    let expected = [3, 6, 2].map(|bytes| ("/a".to_owned(), bytes, 1));
    assert_eq!(driver.replica.metrics().written.samples, expected);
}

#[test]
fn a_connection_names_its_last_operation_unless_that_has_failed() {
    let mut driver = StandaloneDriver::new(Config::default());
    driver.connect(0);
    for name in ["CREA", "NA"] {
        driver.create(0, 1, "/a", 0);
        assert_eq!(driver.replica.conn_status(ConnId(0)).unwrap().stats.last_op, Some(name));
    }
}
