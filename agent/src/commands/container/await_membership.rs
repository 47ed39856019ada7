//! Implements `zk-agent container await-list`, which waits until the ensemble has as many voters as
//! `ZOO_SERVERS` lists.
//!
//! The Helm chart's hooks run it before removing pods and after adding them. It only sends `mntr`,
//! which needs no authentication. The caller is responsible for the timeout.

use std::io::{Read, Write};
use std::net::{TcpStream, ToSocketAddrs};
use std::time::Duration;

use super::{CLIENT_PORT, parse_member, server_lines};

const TIMEOUT: Duration = Duration::from_secs(3);
const ANSWER_BYTES_MAX: u64 = 1 << 20;
const POLL_INTERVAL: Duration = Duration::from_secs(1);
/// The number of consecutive polls that must succeed, because a server may still be applying an
/// earlier membership change.
const CONSECUTIVE_POLLS: usize = 3;

/// Waits until `list` is the active membership. If `leaving` names the first host that is about to
/// be removed, waits only until the removal would not affect any voter.
///
/// # Errors
/// Fails if the list is empty or malformed.
pub fn await_membership(list: &str, leaving: Option<&str>, report: fn(&str)) -> Result<(), String> {
    let lines = server_lines(list)?;
    if lines.is_empty() {
        return Err("$ZOO_SERVERS: not set; set it to the membership to wait for".to_owned());
    }

    let mut successes = 0;
    let mut previous = Vec::new();
    while successes < CONSECUTIVE_POLLS {
        let voters: Vec<Option<usize>> = lines.iter().map(|line| voters_at(line)).collect();
        let exists = leaving.map(may_exist);
        successes = if is_done(&voters, exists) { successes + 1 } else { 0 };
        if voters != previous {
            let describe =
                |count: &Option<usize>| count.map_or("no answer".into(), |count| count.to_string());
            let counts = voters.iter().map(describe).collect::<Vec<_>>().join(", ");
            report(&format!(
                "waiting for {} voters; voter counts reported by mntr: {counts}",
                lines.len()
            ));
        }
        previous = voters;
        std::thread::sleep(POLL_INTERVAL);
    }
    Ok(())
}

/// Returns false only if DNS reports that the name does not exist, and not if DNS is unreachable.
/// The standard library exposes this distinction only in the error text.
fn may_exist(host: &str) -> bool {
    !(host, 0).to_socket_addrs().is_err_and(|error| error.to_string().ends_with("not known"))
}

fn is_done(voters: &[Option<usize>], leaving_exists: Option<bool>) -> bool {
    match (leaving_exists, voters.iter().flatten().max()) {
        (None, _) => voters.iter().all(|count| *count == Some(voters.len())),
        (Some(_), Some(highest)) => *highest <= voters.len(),
        // An ensemble that is down must allow a rollback, unless that would remove a server.
        (Some(exists), None) => !exists,
    }
}

/// Returns the voter count reported by the server in a `server.N` line, if it is serving.
fn voters_at(line: &str) -> Option<usize> {
    let member = parse_member(line)?;
    let mut addresses =
        (member.host, member.client_port.unwrap_or(CLIENT_PORT)).to_socket_addrs().ok()?;
    let mut socket =
        addresses.find_map(|address| TcpStream::connect_timeout(&address, TIMEOUT).ok())?;

    socket.set_read_timeout(Some(TIMEOUT)).and_then(|()| socket.write_all(b"mntr")).ok()?;
    let mut answer = String::new();
    socket.take(ANSWER_BYTES_MAX).read_to_string(&mut answer).ok()?;
    answer.lines().find_map(|line| match line.split_once('\t')? {
        ("zk_server_state", "standalone") => Some(1),
        ("zk_quorum_size", count) => count.parse().ok(),
        _ => None,
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn no_voter_is_removed_and_a_dead_ensemble_can_be_mended() {
        assert!(is_done(&[Some(3); 3], None));
        assert!(!is_done(&[Some(3), Some(3), None], None));
        assert!(is_done(&[Some(3), Some(3), None], Some(true)));
        assert!(is_done(&[Some(1), None, None], Some(false)), "the ensemble is growing");
        assert!(!is_done(&[Some(3), Some(5), None], Some(false)), "DNS may be out of date");
        assert!(!is_done(&[None], Some(true)));
        assert!(is_done(&[None], Some(false)));
    }
}
