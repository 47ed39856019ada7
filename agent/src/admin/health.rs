//! The health checks behind `/health/live` and `/health/ready`.
//!
//! The liveness probe fails only if a restart could help. The readiness probe passes when clients
//! can read and write through this server.

use zk_core::replica::DataProblem;

use crate::admin::ensemble::describe_missing_quorum;
use crate::admin::queries::{QueryError, QueryHandle};
use crate::admin::view::ServerView;

/// How long a transaction log write may take before the server is considered hung.
///
/// A restart rarely helps with a slow disk. The ensemble does not wait for a slow follower, a
/// leader with a hung disk steps down, and nothing can take over from a standalone server. The
/// limit therefore allows for the kernel's I/O retries (six attempts of 30 s each). A longer delay
/// indicates a hung thread.
pub const STUCK_MS: i64 = 180_000;

/// The result of a health check.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct HealthCheckResult {
    pub name: &'static str,
    /// Whether a failure affects liveness as well as readiness.
    pub affects_liveness: bool,
    /// The reason for the failure, or `None` if the check passed.
    pub failure: Option<String>,
}

/// Runs all health checks from within the event loop.
pub fn run_checks(view: &ServerView<'_>) -> Vec<HealthCheckResult> {
    let check =
        |name, affects_liveness, failure| HealthCheckResult { name, affects_liveness, failure };
    let busy_ms = view.disk.busy_ms();
    let log = (busy_ms > STUCK_MS).then(|| format!("a write has not returned for {busy_ms} ms"));
    let trouble = |kind| {
        view.core.data_problem().filter(|(actual, _)| *actual == kind).map(|(_, reason)| reason)
    };

    vec![
        check("loop", true, None),
        check("log", true, log),
        check("started", false, None),
        check("history", false, trouble(DataProblem::Diverged)),
        check("repair", false, trouble(DataProblem::Repairing)),
        check("tree", false, trouble(DataProblem::WrongTree)),
        check("membership", false, trouble(DataProblem::ForeignList)),
        check("quorum", false, quorum_failure(view)),
        check("disk", false, view.disk_failure()),
        check("running", false, view.is_stopping.then(|| "the server is stopping".to_owned())),
    ]
}

fn quorum_failure(view: &ServerView<'_>) -> Option<String> {
    if !view.lacks_quorum() {
        return None;
    }

    let ensemble = view.info.ensemble.as_ref()?;
    let elapsed_s = (view.now.mono_ms - ensemble.since_ms) / 1000;
    let cause = describe_missing_quorum(view.core, view.peers?, view.now.mono_ms);
    let mut message = format!("no quorum for {elapsed_s} s: {cause}");
    for warning in view.core.warnings(view.now) {
        message.push_str("; ");
        message.push_str(&warning);
    }
    Some(message)
}

/// Runs all health checks. If the event loop does not respond, returns a single failed check.
pub fn checks(queries: &QueryHandle) -> Vec<HealthCheckResult> {
    queries.ask_unpaced(|view| run_checks(view)).unwrap_or_else(|error| {
        let (name, affects_liveness) = match error {
            QueryError::Starting => ("started", false),
            // The event loop reloads the state after truncating the log, which can take a long
            // time.
            QueryError::Stalled(stalled_ms) => ("loop", stalled_ms > STUCK_MS),
            QueryError::Stopped => ("running", false),
        };
        vec![HealthCheckResult { name, affects_liveness, failure: Some(error.to_string()) }]
    })
}
