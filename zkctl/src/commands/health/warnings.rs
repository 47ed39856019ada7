//! Shows the warnings that servers report about themselves. They never affect the exit code.

use zk_wire::status::ServerStatus;

use crate::ensemble::diagnostics;
use crate::output::printer::{print_notice, printable};
use crate::session::four_letter::Endpoint;

/// Returns the warnings of a running server, or `None` if it cannot report any.
pub fn query(server: &Endpoint, status: &ServerStatus) -> Option<Vec<String>> {
    // ZooKeeper would log the unknown four-letter word as an invalid request.
    if status.version.is_some() && !status.is_zk_agent() {
        return None;
    }
    Some(diagnostics::query(server)?.warnings)
}

pub fn print(server: &str, warning: &str) {
    print_notice(&printable(&format!("warning: {server}: {warning}")));
}
