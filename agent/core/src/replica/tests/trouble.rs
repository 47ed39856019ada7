//! Each refusal is recorded as its own kind of trouble, and an ordinary result as none.

use zk_wire::request::{encode_create, encode_path_int, encode_path_watch, flags};
use zk_wire::{Acl, Code, Op, Writer, multi, perms};

use super::standalone::{StandaloneDriver, TIMEOUT_MS};
use crate::config::Config;
use crate::trouble::Trouble;

/// The number of occurrences after which every kind of trouble is reported.
const REPEATS: u32 = 10;

fn reported(driver: &StandaloneDriver) -> Vec<(Trouble, u64, Option<&str>)> {
    let reports = driver.replica.recent_trouble().reports(driver.now.mono_ms);
    reports.map(|report| (report.kind, report.count, report.latest.path.as_deref())).collect()
}

fn restore(driver: &mut StandaloneDriver, path: &str, version: i32, counter: i32) -> Code {
    let (code, _) = driver.call(0, Op::RESTORE_ZNODE, |out| {
        encode_create(out, path, None, &Acl::open(), flags::PERSISTENT, Some(-1));
        out.put_int(version);
        out.put_int(counter);
    });
    code
}

#[test]
fn a_refused_request_is_recorded_with_its_path() {
    use Trouble::{InvalidAcl, InvalidRequest, MemoryBudget, NoPermission, TtlDisabled};
    let open = Acl::open();
    for (path, data_bytes, acl, flags, trouble) in [
        ("/closed", 0, &open[..], flags::PERSISTENT, None),
        ("/missing/a", 0, &open, flags::PERSISTENT, None),
        ("/closed/a", 0, &open, flags::PERSISTENT, Some(NoPermission)),
        ("/a", 0, &[], flags::PERSISTENT, Some(InvalidAcl)),
        ("/a", 0, &open, 7, Some(InvalidRequest)),
        ("/a", 0, &open, flags::PERSISTENT_TTL, Some(TtlDisabled)),
        ("/a", 20_000, &open, flags::PERSISTENT, Some(MemoryBudget)),
    ] {
        // Invalid flags fail a multi as a whole.
        let in_multi = (flags == flags::PERSISTENT).then_some(Op::MULTI);
        for op in [Op::CREATE].into_iter().chain(in_multi) {
            let config = Config { ttl_znodes: false, tree_bytes_max: 20_000, ..Config::default() };
            let mut driver = with_closed_znode(config);
            let data = vec![0; data_bytes];
            for _ in 0..REPEATS {
                driver.call(0, op, |out| {
                    if op == Op::MULTI {
                        multi::encode_header(out, Op::CREATE.0, false, -1);
                    }
                    encode_create(out, path, Some(&data), acl, flags, None);
                    if op == Op::MULTI {
                        multi::encode_end(out);
                    }
                });
            }
            let expected = Vec::from_iter(trouble.map(|kind| (kind, REPEATS.into(), Some(path))));
            assert_eq!(reported(&driver), expected, "{op:?}");
        }
    }
}

fn with_closed_znode(config: Config) -> StandaloneDriver {
    let mut driver = StandaloneDriver::new(config);
    driver.connect(0);
    let acl = [Acl::new(perms::ADMIN, "world", "anyone")];
    driver.call(0, Op::CREATE, |out| encode_create(out, "/closed", None, &acl, 0, None));
    driver
}

#[test]
fn a_refused_read_is_recorded_with_its_path() {
    let mut driver = with_closed_znode(Config::default());
    for _ in 0..REPEATS {
        for path in ["/closed", "/missing"] {
            driver.call(0, Op::GET_DATA, |out| encode_path_watch(out, path, false));
        }
        driver.call(0, Op::DELETE, |out| encode_path_int(out, "/closed", 7));
    }
    assert_eq!(reported(&driver), [(Trouble::NoPermission, REPEATS.into(), Some("/closed"))]);
    assert_eq!(driver.refusals, []);
}

#[test]
fn an_expiry_is_recorded_with_an_ephemeral_that_it_has_deleted() {
    for has_ephemeral in [false, true] {
        let mut driver = StandaloneDriver::new(Config::default());
        let sessions = Vec::from_iter((0..REPEATS).map(|conn| driver.connect(conn)));
        if has_ephemeral {
            for conn in 0..REPEATS {
                driver.create(conn, 1, &format!("/{conn}"), flags::EPHEMERAL);
            }
        }
        driver.advance_time(2 * TIMEOUT_MS);
        assert_eq!(driver.replica.status().stats.sessions_expired, REPEATS.into());
        let [(kind, count, path)] = reported(&driver)[..] else { panic!() };
        let expected =
            if has_ephemeral { Trouble::EphemeralExpiry } else { Trouble::SessionExpiry };
        assert_eq!((kind, count, path.is_some()), (expected, REPEATS.into(), has_ephemeral));

        for (conn, session) in (REPEATS..).zip(sessions) {
            driver.open(conn, None);
            assert!(!driver.resume(conn, session));
        }
        assert!(reported(&driver).contains(&(Trouble::ExpiredResume, REPEATS.into(), None)));
    }
}

#[test]
fn a_sequence_counter_is_reported_near_its_end_and_never_wraps() {
    let warning = i32::MAX / 10 * 9;
    for (counter, code, trouble) in [
        (0, Code::OK, None),
        (warning - 1, Code::OK, None),
        (warning, Code::OK, Some(Trouble::CounterNearLimit)),
        (i32::MAX - 1, Code::OK, Some(Trouble::CounterNearLimit)),
        (i32::MAX, Code::BAD_ARGUMENTS, Some(Trouble::CounterExhausted)),
    ] {
        let mut driver = StandaloneDriver::new(Config::default());
        driver.connect(0);
        assert_eq!(restore(&mut driver, "/a", 0, counter), Code::OK);
        let (actual, _) = driver.call(0, Op::CREATE, |out| {
            encode_create(out, "/a/", None, &Acl::open(), flags::PERSISTENT_SEQUENTIAL, None);
        });
        assert_eq!(actual, code);
        assert_eq!(reported(&driver), Vec::from_iter(trouble.map(|kind| (kind, 1, Some("/a")))));
        let has_child = driver.replica.tree().find(&format!("/a/{counter:010}")).is_some();
        assert_eq!(has_child, code == Code::OK);

        // The server's own digest check fails if this create moves a counter that has stopped.
        driver.create(0, 1, "/a/plain", flags::PERSISTENT);
        assert_eq!(driver.headers()[0].3, Code::OK);
    }
}

#[test]
fn a_restore_accepts_no_negative_version_or_counter() {
    let mut driver = StandaloneDriver::new(Config::default());
    driver.connect(0);
    for (version, counter, code) in
        [(-1, 0, Code::BAD_ARGUMENTS), (0, -1, Code::BAD_ARGUMENTS), (0, 0, Code::OK)]
    {
        assert_eq!(restore(&mut driver, "/a", version, counter), code);
    }
}
