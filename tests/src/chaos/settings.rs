//! Draws the settings of a chaos run from `tests/faults/settings.txt`, and checks their effects.

use std::collections::BTreeMap;
use std::net::SocketAddr;

use zk_wire::{Code, Op};

use crate::fixture::RawSession;
use crate::raw::new_session;
use crate::record;
use crate::rng::Rng;

const TABLE: &str = include_str!("../../faults/settings.txt");
const LINEARIZABLE_READS: &str = "agent.linearizableReads";
const DEFAULT_TICK_MS: i32 = 3_000;
const DEFAULT_REQUEST_BYTES_MAX: i32 = 0xf_ffff;
/// The size of a znode that only a raised `jute.maxbuffer` allows.
const LARGE_BYTES: usize = 2 << 20;

/// The settings that all servers of a run share.
#[derive(Clone, Debug)]
pub struct DrawnSettings {
    pub observers: usize,
    pub has_log_dir: bool,
    values: BTreeMap<&'static str, &'static str>,
}

impl DrawnSettings {
    pub fn new(seed: u64) -> DrawnSettings {
        // The faults use the seed itself, and must not correlate with the settings.
        let mut rng = Rng::new(!seed);
        let mut values = BTreeMap::new();
        for line in TABLE.lines().filter(|line| !line.starts_with('#')) {
            if let Some((key, choices)) = line.split_once(' ') {
                values.insert(key, *rng.pick(&Vec::from_iter(choices.split_whitespace())));
            }
        }
        values.retain(|_, value| *value != "-");
        if values.contains_key("localSessionsEnabled") {
            // The workloads create ephemeral znodes.
            values.insert("localSessionsUpgradingEnabled", "true");
        }
        // This key is not in the table, because the other searches use standalone servers.
        if rng.one_in(2) {
            values.insert(LINEARIZABLE_READS, "true");
        }
        let observers = values.remove("observers").expect("the table has this key");
        DrawnSettings {
            observers: observers.parse().expect("the value is a number"),
            has_log_dir: values.remove("dataLogDir").is_some(),
            values,
        }
    }

    /// Returns the settings of an ensemble that has one observer, and that any client may
    /// reconfigure.
    pub fn reconfigurable(has_linearizable_reads: bool) -> DrawnSettings {
        let mut values = BTreeMap::from([
            ("tickTime", "2000"),
            ("initLimit", "10"),
            ("syncLimit", "5"),
            ("reconfigEnabled", "true"),
            ("skipACL", "yes"),
        ]);
        if has_linearizable_reads {
            values.insert(LINEARIZABLE_READS, "true");
        }
        DrawnSettings { observers: 1, has_log_dir: false, values }
    }

    /// Returns the lines for `zoo.cfg`.
    pub fn lines(&self) -> String {
        self.values.iter().map(|(key, value)| format!("{key}={value}\n")).collect()
    }

    /// Returns whether a server keeps its acknowledged writes through a power cut.
    pub fn syncs(&self) -> bool {
        self.values.get("forceSync") != Some(&"no")
    }

    pub fn has_local_sessions(&self) -> bool {
        self.values.contains_key("localSessionsEnabled")
    }

    pub fn has_linearizable_reads(&self) -> bool {
        self.values.contains_key(LINEARIZABLE_READS)
    }

    pub fn request_bytes_max(&self) -> i32 {
        self.number("jute.maxbuffer").unwrap_or(DEFAULT_REQUEST_BYTES_MAX)
    }

    fn number(&self, key: &str) -> Option<i32> {
        self.values.get(key).map(|value| value.parse().expect("the value is a number"))
    }

    /// Checks the effects that a client can observe directly.
    ///
    /// # Panics
    /// Panics if the server does not apply a setting.
    pub fn check_effects(&self, server: SocketAddr) {
        let tick_ms = self.number("tickTime").unwrap_or(DEFAULT_TICK_MS);
        let open = |timeout_ms| {
            RawSession::with_handshake(server, &new_session(timeout_ms)).expect("a new session")
        };
        let min_ms = self.number("minSessionTimeout").unwrap_or(2 * tick_ms);
        let max_ms = self.number("maxSessionTimeout").unwrap_or(20 * tick_ms);
        assert_eq!(open(1).session.timeout_ms, min_ms);
        let mut conn = open(i32::MAX);
        assert_eq!(conn.session.timeout_ms, max_ms);

        let code = conn.code(Op::RECONFIG, &record::reconfig(None));
        assert_eq!(code != Code::RECONFIG_DISABLED, self.values.contains_key("reconfigEnabled"));
        let code = conn.code(Op::CREATE, &record::create("/large-", &vec![0; LARGE_BYTES], 2));
        assert_eq!(code == Code::OK, self.values.contains_key("jute.maxbuffer"), "{code}");
    }
}
