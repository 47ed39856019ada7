//! Fuzz targets for ClickHouse Keeper's operations.

use zk_core::Config;
use zk_wire::header::RequestHeader;
use zk_wire::keeper::{handshake_option, reads_feature_flags};
use zk_wire::multi::{HEADER_BYTES, SubRequest, SubRequests};
use zk_wire::{Code, Op, Reader};

use crate::drive::{DatabaseState, DriverEvent, ReplicaDriver, chaos, load};
use crate::keeper::{all_writes, detailed_list, filtered_list, flags_record};
use crate::{raw, record};

/// Checks that decoding a multi terminates, and that Keeper's operations decode only if enabled.
pub fn keeper_multi(bytes: &[u8]) {
    let _ = (handshake_option(bytes), reads_feature_flags(Op::GET_DATA, bytes));
    for is_keeper in [false, true] {
        let mut parts = SubRequests::new(Reader::new(bytes)).with_keeper(is_keeper);
        let mut unread_bytes = bytes.len();
        while let Ok(Some(part)) = parts.read_next() {
            let needs_keeper =
                matches!(part, SubRequest::KeeperRead(_) | SubRequest::KeeperWrite(_));
            assert!(is_keeper || !needs_keeper, "{part:?}");
            assert!(parts.unread_bytes() + HEADER_BYTES < unread_bytes);
            unread_bytes = parts.unread_bytes();
        }
    }
}

/// Checks that a replica survives any request from a Keeper connection, that a failed request
/// changes nothing, and that the log reproduces the tree without the setting.
pub fn keeper_request(bytes: &[u8]) {
    let mut body = Reader::new(bytes);
    let Ok(RequestHeader { op, .. }) = RequestHeader::decode(&mut body) else { return };
    let config = Config { keeper_features: true, ..Config::default() };
    let mut driver = ReplicaDriver::new(config, chaos::start_time());
    driver.connect(0, 0);
    driver.settle();
    assert_eq!(driver.call(Op::GET_DATA, &flags_record()), Code::OK);
    let setup = record::multi(&all_writes("/a"));
    assert_eq!(driver.call(Op::MULTI, &setup), Code::OK);

    if matches!(op, Op::MULTI | Op::MULTI_READ | Op(500 | 506)) {
        let digest = driver.replica.tree().digest();
        if driver.call(op, body.rest()) != Code::OK || op != Op::MULTI {
            assert_eq!(driver.replica.tree().digest(), digest);
        }
    }
    // Behind a write, the request also passes through the reply size estimator.
    driver.step(&DriverEvent::Frame(0, raw::request(1, Op::MULTI, &setup)));
    driver.step(&DriverEvent::Frame(0, bytes.to_vec()));
    driver.settle();

    let loaded = load(&Config::default(), None, &driver.log).expect("cannot load the log");
    DatabaseState::of_recovered(&loaded)
        .assert_same(&DatabaseState::of_replica(&driver.replica), "after a restart");
}

/// Generates the seed inputs for one of the targets above.
pub fn corpus(target: &str) -> Vec<Vec<u8>> {
    let lists = [filtered_list("/a", true, 2), detailed_list("/a", true, 0, [true, true])];
    let reads = [Op::EXISTS, Op::GET_DATA, Op::GET_CHILDREN, Op::GET_CHILDREN2]
        .map(|op| (op, record::path_watch("/a", false)));
    let multis = [
        (Op::MULTI, record::multi(&all_writes("/b"))),
        (Op::MULTI_READ, record::multi(&[&reads[..], &lists].concat())),
    ];
    if target == "keeper_multi" {
        return multis.map(|(_, record)| record).into();
    }
    multis.iter().chain(&lists).map(|(op, record)| raw::request(1, *op, record)).collect()
}
