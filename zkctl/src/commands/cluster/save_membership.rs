//! Implements `cluster save-list`, which updates the membership in the local configuration file.

use super::args::{DEFAULT_DATA_DIR, LocalServerArgs, SaveListArgs};
use super::change::{DataDirAction, ServerChange, run_shell, with_active_membership};
use super::local_server::LocalServerConfig;
use crate::base::failure::{Result, refuse};
use crate::base::host;
use crate::ensemble::admin::EnsembleReport;
use crate::session::context::CommandContext;

/// The hint that is printed after a membership change.
pub const SAVE_LIST_HINT: &str = "on each of the other members, run: zkctl cluster save-list";

/// Writes the active membership to the configuration file, and reloads the server.
pub fn save_membership(
    ctx: &mut CommandContext,
    SaveListArgs { conf, reload }: &SaveListArgs,
) -> Result<()> {
    let server = LocalServerArgs {
        conf: conf.clone(),
        data_dir: DEFAULT_DATA_DIR.into(),
        start: reload.clone(),
        stop: None,
        dry_run: false,
    };
    let local = LocalServerConfig::read(ctx, &server)?;
    let report = local.report();
    if let Some(EnsembleReport { id, membership: Some(membership), .. }) = &report
        && !membership.servers.contains_key(id)
    {
        return refuse(format!(
            "server {id} is not in the active membership; run this command on the members"
        ));
    }
    let settled = report.filter(|report| report.is_serving && !report.is_changing);
    let own = settled.filter(|report| local.id == Some(report.id) && local.membership.is_some());
    let Some(membership) = own.and_then(|report| report.membership) else {
        return refuse(
            "no serving member answers on the local admin socket, or the membership is changing; \
             run zkctl cluster status as root for details",
        );
    };

    let settings = with_active_membership(&local, &membership);
    let change = ServerChange { settings, id: local.id, data: DataDirAction::Keep };
    if change.settings != local.settings {
        change.check(&local)?;
        host::write_like(conf, &change.settings.bytes(), conf)?;
    }
    // Reload now. If the server first read this file after the next membership change, it would
    // mistake the contents for an operator's edit.
    run_shell(reload)?;
    ctx.print_progress(&format!("{} contains the active membership", conf.display()));
    Ok(())
}
