//! Fuzz targets that feed transactions and complete client sessions to the core.

use zk_core::txn::Txn;
use zk_core::{Config, StateLoader};
use zk_wire::frame::{self, FrameStatus};

use super::seeds;
use crate::drive::{DriverEvent, ReplicaDriver, chaos, load};

/// Checks that decoding and loading a transaction never panics.
pub fn txn(bytes: &[u8]) {
    let Ok(txn) = Txn::decode(bytes) else { return };
    assert!(txn.author().is_none_or(|author| author.len() < bytes.len()));
    let mut loader = StateLoader::new(&Config::default());
    let _ = loader.replay_txn(txn.header.zxid, bytes);
    loader.finish();
}

/// Sends all frames in `stream` to a new replica over one connection, syncing the log after each.
fn run_stream(stream: &[u8]) -> ReplicaDriver {
    let mut driver = ReplicaDriver::new(Config::default(), chaos::start_time());
    driver.step(&DriverEvent::Opened(0));
    let mut rest = stream;
    while let FrameStatus::Frame { length } = frame::peek(rest, 0xf_ffff) {
        driver.now.mono_ms += 1;
        driver.now.wall_ms += 1;
        driver.step(&DriverEvent::Frame(0, rest[4..4 + length].to_vec()));
        driver.settle();
        rest = &rest[4 + length..];
    }
    driver
}

/// Checks that a replica survives any client stream, sends only complete frames, and writes a log
/// from which the same tree can be recovered.
pub fn session_stream(bytes: &[u8]) {
    let mut driver = run_stream(bytes);
    driver.step(&DriverEvent::Tick(1, 1));
    if driver.open.contains(&0) {
        driver.step(&DriverEvent::Closed(0));
    }
    driver.step(&DriverEvent::Tick(600_000, 1));
    driver.settle();

    let loaded = load(&driver.config, None, &driver.log);
    let loaded = loaded.expect("cannot load the durable data");
    assert_eq!(loaded.mismatches, None, "the digests in the log do not match the tree");
    assert_eq!(loaded.tree.last_zxid(), driver.replica.tree().last_zxid());
}

/// Returns the transactions of a session that sends one request of each kind.
pub fn txns() -> Vec<Vec<u8>> {
    run_stream(&seeds::session()).log.into_iter().map(|(_, txn)| txn).collect()
}
