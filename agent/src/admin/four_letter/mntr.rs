//! Builds the first part of the response to the four-letter word `mntr`.
//!
//! This part contains the text values and the values that the `monitor` command does not report.
//! `metrics::apache::complete_mntr` appends the remaining metrics.

use std::fmt::{Display, Write};

use zk_core::{Now, Replica};

use crate::admin::ensemble;
use crate::admin::info::ServerInfo;
use crate::metrics::readings;
use crate::net::ClientTable;
use crate::sys::limits;

/// Returns the opening lines of the `mntr` response.
pub fn text(
    version: &str,
    core: &Replica,
    clients: &ClientTable,
    info: &ServerInfo,
    now: Now,
) -> String {
    let mut out = String::new();
    let mut line = |key: &str, value: &dyn Display| {
        let _ = writeln!(out, "zk_{key}\t{value}");
    };
    let role = core.role();
    let counters = &clients.counters;
    let (input_bytes, output_bytes) = clients.buffered_bytes();

    line("version", &version);
    line("server_state", &readings::mode_name(&role));
    if let Some(state) = ensemble::peer_state(&role) {
        line("peer_state", &state);
    }
    line("max_file_descriptor_count", &limits::open_files_max());
    line("open_file_descriptor_count", &limits::open_files());
    line("agent_output_overflows", &counters.output_overflows);
    line("agent_buffered_input_bytes", &input_bytes);
    line("agent_buffered_output_bytes", &output_bytes);
    for (name, number) in info.tls_metrics.mntr_values(counters.handshakes_exceeded, now) {
        line(name, &number);
    }
    out
}
