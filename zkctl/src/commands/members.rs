//! The `members` command, which lists the ensemble's members.

use serde_json::json;

use crate::base::failure::Result;
use crate::ensemble::admin::local_report;
use crate::ensemble::member_probe::ServingState;
use crate::ensemble::member_states::{member_prober, role, states, target_description};
use crate::ensemble::servers::configuration;
use crate::output::printer::OutputFormat;
use crate::session::context::CommandContext;

pub fn members(ctx: &mut CommandContext) -> Result<()> {
    let local = local_report(ctx)?;
    let prober = member_prober(ctx, local.as_ref())?;
    let report = local.map(|(_, report)| report);
    let membership = match &report {
        Some(report) => report.membership.clone(),
        None => configuration(ctx)?,
    };
    let Some(membership) = membership else {
        if !ctx.printer.is_json() {
            eprintln!("zkctl: {} is standalone and has no member list", target_description(ctx));
        }
        return ctx.printer.rows(&["id"], Vec::new());
    };

    let rows = states(&prober, &membership, report.as_ref()).into_iter().map(|member| {
        let mode = match &member.status {
            ServingState::Serving { mode, .. } => mode.to_string(),
            ServingState::Faulty(fault) => fault.label(),
            ServingState::Unreachable(_) if member.address.is_none() => {
                "unknown: no client address".to_owned()
            }
            ServingState::Unreachable(_) => "not reached".to_owned(),
        };
        let server = &membership.servers[&member.id];
        let quorum = server.addresses.iter();
        let quorum = quorum.map(|address| {
            format!("{}:{}:{}", address.host, address.quorum_port, address.election_port)
        });
        vec![json!(member.id), role(server), quorum.collect(), json!(member.address), json!(mode)]
    });

    if ctx.printer.output == OutputFormat::Table {
        ctx.printer.line(&format!("configuration {:x}", membership.version))?;
    }
    ctx.printer.rows(&["id", "role", "quorum", "client", "mode"], rows.collect())
}
