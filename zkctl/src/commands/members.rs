//! members: lists the members of the ensemble.

use serde_json::json;

use crate::base::failure::Result;
use crate::ensemble::admin::local_report;
use crate::ensemble::servers::configuration;
use crate::ensemble::states::{named, role, states, survey};
use crate::ensemble::survey::Status;
use crate::output::printer::Output;
use crate::session::context::Context;

pub fn members(ctx: &mut Context<'_>) -> Result<()> {
    let own = local_report(ctx)?;
    let survey = survey(ctx, own.as_ref())?;
    let report = own.map(|(_, report)| report);
    let list = match &report {
        Some(report) => report.list.clone(),
        None => configuration(ctx)?,
    };
    let Some(list) = list else {
        if !ctx.printer.json() {
            eprintln!("zkctl: {} is standalone and has no member list", named(ctx));
        }
        return ctx.printer.rows(&["id"], Vec::new());
    };
    let rows = states(&survey, &list, report.as_ref()).into_iter().map(|seen| {
        let mode = match &seen.status {
            Status::Serves { mode, .. } => mode.to_string(),
            Status::Not(fault) => fault.label(),
            Status::Silent(_) if seen.address.is_none() => {
                "unknown: no address for clients".to_owned()
            }
            Status::Silent(_) => "not reached".to_owned(),
        };
        let server = &list.servers[&seen.id];
        let quorum = server.addresses.iter();
        let quorum = quorum.map(|a| format!("{}:{}:{}", a.host, a.quorum_port, a.election_port));
        vec![json!(seen.id), role(server), quorum.collect(), json!(seen.address), json!(mode)]
    });
    if ctx.printer.output == Output::Table {
        ctx.printer.line(&format!("configuration {:x}", list.version))?;
    }
    ctx.printer.rows(&["id", "role", "quorum", "client", "mode"], rows.collect())
}
