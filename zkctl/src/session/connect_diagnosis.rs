//! Explains why a session could not be opened, based on each server's response to `srvr`.

use std::io::ErrorKind;
use std::time::{Duration, Instant};

use zk_wire::status::{ServerMode, ServerStatus};

use crate::base::error_messages::{RESETS_CONNECTIONS, describe_connect_error};
use crate::base::parallel::in_parallel;
use crate::session::four_letter::{DISK_IS_FULL, Endpoint, FourLetterError, connect};
use crate::session::server_condition::{ServerCondition, query_status};

/// The maximum time to wait for a server's response.
const RESPONSE_TIMEOUT_MAX: Duration = Duration::from_secs(3);

const POLL_INTERVAL: Duration = Duration::from_millis(100);

/// Describes why each server is unreachable. Returns `None` if any server accepts a connection.
pub fn explain_unreachable(servers: &[String], limit: Duration) -> Option<String> {
    let mut causes = Vec::new();
    for server in servers {
        let error = connect(server, limit).err()?;
        // A reset means that the server accepted the connection first.
        if error.kind() == ErrorKind::ConnectionReset {
            return None;
        }
        causes.push(describe_connect_error(server, &error));
    }
    Some(causes.join(", "))
}

/// Limits the timeout for a query that only adds detail to a command's result.
pub fn with_short_timeout(server: &Endpoint) -> Endpoint {
    Endpoint { timeout: server.timeout.min(RESPONSE_TIMEOUT_MAX), ..server.clone() }
}

fn query_briefly(server: &Endpoint) -> (ServerCondition, ServerStatus) {
    query_status(&with_short_timeout(server))
}

/// Returns whether a server lacks a quorum, or `None` if it is unreachable.
fn lacks_quorum((condition, status): &(ServerCondition, ServerStatus)) -> Option<bool> {
    match condition {
        ServerCondition::NoQuorum | ServerCondition::ReadOnly => Some(true),
        ServerCondition::DataProblem(_) => Some(status.mode == Some(ServerMode::ReadOnly)),
        ServerCondition::Serving(_)
        | ServerCondition::DiskFull(_)
        | ServerCondition::NoMode
        | ServerCondition::Forbidden => Some(false),
        ServerCondition::Unreachable(_) => None,
    }
}

/// Returns whether some servers are running but none has a quorum for the whole of `limit`. The
/// limit should be longer than an election takes.
pub fn quorum_is_lost(servers: &[Endpoint], limit: Duration) -> bool {
    let deadline = Instant::now() + limit;
    while is_lost_now(servers) {
        if Instant::now() >= deadline {
            return true;
        }
        std::thread::sleep(POLL_INTERVAL);
    }
    false
}

fn is_lost_now(servers: &[Endpoint]) -> bool {
    let answers = in_parallel(servers, |server| lacks_quorum(&query_briefly(server)));
    answers.contains(&Some(true)) && !answers.contains(&Some(false))
}

fn reason(condition: ServerCondition) -> String {
    match condition {
        ServerCondition::NoQuorum | ServerCondition::ReadOnly => {
            "is running but has no quorum".to_owned()
        }
        ServerCondition::DiskFull(_) => format!("is running, but {DISK_IS_FULL}"),
        ServerCondition::DataProblem(problem) => format!("is running but unhealthy ({problem})"),
        ServerCondition::Unreachable(FourLetterError::Reset(_)) => RESETS_CONNECTIONS.to_owned(),
        ServerCondition::Unreachable(cause) => format!("is unreachable ({cause})"),
        ServerCondition::Serving(_) | ServerCondition::NoMode | ServerCondition::Forbidden => {
            "is running but does not accept sessions; its log has the reason".to_owned()
        }
    }
}

/// Explains in one line why each server is not accepting sessions.
pub fn reasons(servers: &[Endpoint]) -> String {
    let explain =
        |server: &Endpoint| format!("{} {}", server.address, reason(query_briefly(server).0));
    in_parallel(servers, explain).join("; ")
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::session::four_letter::FourLetterResponse;
    use crate::session::server_condition::classify;

    #[test]
    fn each_state_has_its_words() {
        let text = |text: &str| FourLetterResponse::Text(text.to_owned());
        for (response, words) in [
            (FourLetterResponse::NotServing, "is running but has no quorum"),
            (text("Zxid: 0x1\nMode: read-only\n"), "is running but has no quorum"),
            (text("Mode: standalone\nDisk: full\n"), "the disk is full: writes and new sessions"),
            (text("Mode: standalone\n"), "its log has the reason"),
            (FourLetterResponse::Forbidden, "its log has the reason"),
            (
                FourLetterResponse::Unreachable(FourLetterError::Other("refused".to_owned())),
                "is unreachable (refused)",
            ),
        ] {
            let reason = reason(classify(&response).0);
            assert!(reason.contains(words), "{response:?}: {reason}");
        }
    }
}
