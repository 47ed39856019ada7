//! Shows the warnings that servers report about themselves. They never affect the exit code.

use zk_status::ServerStatus;
use zk_status::diagnosis::MemberFacts;

use crate::ensemble::diagnostics;
use crate::ensemble::member_facts::add_private_warnings;
use crate::output::printer::{print_notice, printable};
use crate::session::context::CommandContext;

/// Adds a running server's report to `facts`. Returns its warnings, or `None` if it cannot report
/// any.
pub fn add_report(
    ctx: &CommandContext,
    server: &str,
    status: &ServerStatus,
    facts: &mut MemberFacts,
) -> Option<Vec<String>> {
    // ZooKeeper would log the unknown four-letter word as an invalid request.
    if status.version.is_some() && !status.is_zk_agent() {
        return None;
    }
    facts.add_report(diagnostics::query_status(&ctx.target.endpoint(server))?);
    facts.report.as_ref()?.diagnostics.as_ref()?;
    add_private_warnings(ctx, server, facts);
    Some(facts.warnings.iter().map(ToString::to_string).collect())
}

pub fn print(server: &str, warning: &str) {
    print_notice(&printable(&format!("warning: {server}: {warning}")));
}
