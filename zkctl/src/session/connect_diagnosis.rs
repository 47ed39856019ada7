//! Explains why a session could not be opened, based on each server's response to `srvr`.

use std::io::ErrorKind;
use std::time::{Duration, Instant};

use zk_wire::status::{ServerMode, ServerStatus};

use crate::base::error_messages::{RESETS_CONNECTIONS, describe_connect_error};
use crate::session::four_letter::{
    DISK_IS_FULL, FourLetterError, FourLetterResponse, ask, connect,
};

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

/// Sends `srvr` to all servers in parallel, and returns the responses in the same order.
fn ask_each(servers: &[String], limit: Duration) -> Vec<FourLetterResponse> {
    let limit = limit.min(RESPONSE_TIMEOUT_MAX);
    std::thread::scope(|scope| {
        let threads: Vec<_> =
            servers.iter().map(|server| scope.spawn(move || ask(server, "srvr", limit))).collect();
        let on_panic = |_| {
            FourLetterResponse::Unreachable(FourLetterError::Other(
                "the query thread panicked".to_owned(),
            ))
        };
        threads.into_iter().map(|thread| thread.join().unwrap_or_else(on_panic)).collect()
    })
}

fn has_no_quorum(response: &FourLetterResponse) -> bool {
    match response {
        FourLetterResponse::NotServing => true,
        FourLetterResponse::Text(text) => {
            ServerStatus::parse(text).mode == Some(ServerMode::ReadOnly)
        }
        FourLetterResponse::Forbidden | FourLetterResponse::Unreachable(_) => false,
    }
}

/// Returns whether some servers are running but none has a quorum for the whole of `limit`. The
/// limit should be longer than an election takes.
pub fn quorum_is_lost(servers: &[String], limit: Duration) -> bool {
    let deadline = Instant::now() + limit;
    while is_lost_now(servers, limit) {
        if Instant::now() >= deadline {
            return true;
        }
        std::thread::sleep(POLL_INTERVAL);
    }
    false
}

fn is_lost_now(servers: &[String], limit: Duration) -> bool {
    let responses = ask_each(servers, limit);
    let is_serving = |response: &FourLetterResponse| {
        !matches!(response, FourLetterResponse::Unreachable(_)) && !has_no_quorum(response)
    };
    responses.iter().any(has_no_quorum) && !responses.iter().any(is_serving)
}

fn reason(response: &FourLetterResponse) -> String {
    match response {
        response if has_no_quorum(response) => "is running but has no quorum".to_owned(),
        FourLetterResponse::Text(text) if ServerStatus::parse(text).is_disk_full => {
            format!("is running, but {DISK_IS_FULL}")
        }
        FourLetterResponse::Unreachable(FourLetterError::Reset(_)) => RESETS_CONNECTIONS.to_owned(),
        FourLetterResponse::Unreachable(cause) => format!("is unreachable ({cause})"),
        _ => "is running but does not accept sessions; its log has the reason, such as a full disk"
            .to_owned(),
    }
}

/// Explains in one line why each server is not accepting sessions.
pub fn reasons(servers: &[String], limit: Duration) -> String {
    let responses = ask_each(servers, limit);
    let reasons = servers
        .iter()
        .zip(&responses)
        .map(|(server, response)| format!("{server} {}", reason(response)));
    reasons.collect::<Vec<_>>().join("; ")
}

#[cfg(test)]
mod tests {
    use super::*;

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
            assert!(reason(&response).contains(words), "{response:?}: {}", reason(&response));
        }
    }
}
