//! Keeps a log of recent slow requests and the time that they spent in each stage.
//!
//! Only the slowest write of each turn is recorded.

use std::collections::VecDeque;
use std::fmt::Write;

use zk_core::metrics::truncate_path;
use zk_core::{ConnId, Now, Replica};
use zk_wire::Op;

use super::traffic::ClientKey;
use crate::net::ClientTable;

/// The maximum number of requests to keep. The oldest is discarded first.
const REQUESTS_MAX: usize = 128;
/// The minimum time between two log messages.
const LOG_INTERVAL_MS: i64 = 1000;
/// The minimum time between two entries for requests that were left unread. Without this limit, the
/// requests of a flood would displace all other entries.
const WAIT_INTERVAL_MS: i64 = 250;

/// A request that took at least `agent.slowRequestMs`.
#[derive(Clone, Debug)]
pub struct SlowRequest {
    /// The Unix time at which the request was answered.
    pub at_ms: i64,
    pub op: Op,
    pub client: ClientKey,
    /// The znode path, or an empty string if the request has none.
    pub path: String,
    /// The time that the request spent in each stage.
    pub stages_us: Vec<(&'static str, i64)>,
}

impl SlowRequest {
    /// Creates an entry for a request on `conn`. The path and stages are filled in when it is added
    /// to the log.
    pub fn new(
        conn: ConnId,
        op: Op,
        core: &Replica,
        clients: &ClientTable,
        now: Now,
    ) -> SlowRequest {
        let client = client_of(conn, core, clients);
        SlowRequest { at_ms: now.wall_ms, op, client, path: String::new(), stages_us: Vec::new() }
    }

    /// Returns the total time across all stages.
    pub fn total_us(&self) -> i64 {
        self.stages_us.iter().map(|(_, us)| us).sum()
    }
}

/// Returns the session ID and peer address of a connection.
pub fn client_of(conn: ConnId, core: &Replica, clients: &ClientTable) -> ClientKey {
    let session = core.conn_status(conn).map_or(0, |status| status.session);
    (session, clients.get(conn.0).map(|conn| conn.peer))
}

/// The latest slow requests.
#[derive(Debug, Default)]
pub struct SlowLog {
    /// The recorded requests, oldest first.
    pub requests: VecDeque<SlowRequest>,
    /// The number of slow reads and long waits. Slow writes are counted by the core.
    pub detected: u64,
    next_line_ms: i64,
    next_wait_ms: i64,
}

impl SlowLog {
    /// Records a request that was left unread for `waited_ms`.
    pub fn add_wait(&mut self, request: SlowRequest, path: &str, waited_ms: i64, now_ms: i64) {
        self.detected += 1;
        if now_ms >= self.next_wait_ms {
            self.next_wait_ms = now_ms + WAIT_INTERVAL_MS;
            self.add(request, path, &[("backpressure", waited_ms * 1000)], now_ms);
        }
    }

    /// Records a slow request and logs it. The log message omits the path, which is client data.
    pub fn add(
        &mut self,
        mut request: SlowRequest,
        path: &str,
        stages_us: &[(&'static str, i64)],
        now_ms: i64,
    ) {
        if self.requests.len() == REQUESTS_MAX
            && let Some(oldest) = self.requests.pop_front()
        {
            // Reuse the allocations of the discarded entry.
            request.path = oldest.path;
            request.stages_us = oldest.stages_us;
        }
        truncate_path(path).clone_into(&mut request.path);
        request.stages_us.clear();
        request.stages_us.extend(stages_us.iter().map(|(stage, us)| (*stage, (*us).max(0))));

        if now_ms >= self.next_line_ms {
            self.next_line_ms = now_ms + LOG_INTERVAL_MS;
            let mut stages = String::new();
            for (stage, us) in &request.stages_us {
                let _ = write!(stages, " {stage}_ms={}", us / 1000);
            }
            let op = zk_wire::keeper::request_name(request.op);
            let took_ms = request.total_us() / 1000;
            let session = request.client.0;
            log::info!(
                "server: slow_request op={op} session={session:#x} took_ms={took_ms}{stages}"
            );
        }
        self.requests.push_back(request);
    }
}
