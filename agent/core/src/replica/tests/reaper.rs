//! Expired znodes are deleted at a limited rate.

use zk_wire::request::{encode_create, flags};
use zk_wire::{Acl, Op};

use super::testbed::TestEnsemble;

#[test]
fn expired_znodes_are_deleted_at_the_configured_rate() {
    let mut bed = TestEnsemble::with(&[1], |config| {
        config.container_check_ms = 2_000;
        config.container_per_minute_max = 600;
    });
    let paths = ["/a", "/b", "/c"];
    for path in paths {
        bed.request(1, Op::CREATE_TTL, |out| {
            encode_create(out, path, None, &Acl::open(), flags::PERSISTENT_TTL, Some(1));
        });
    }

    // The first scan is at about 2,000 ms, and the clock is at 1,000 ms.
    bed.advance_time(900);
    for (wait_ms, left) in [(0, 3), (175, 2), (100, 1), (100, 0)] {
        bed.advance_time(wait_ms);
        assert_eq!(paths.iter().filter(|path| bed.has(1, path)).count(), left);
    }
}
