//! Implements `cluster save-list`, which updates the membership in the local configuration file.

use super::args::{DATA, LocalServer, SaveList};
use super::change::{Change, Data, shell, tell, with_list};
use super::local::Local;
use crate::base::failure::{Failure, Result, exit};
use crate::base::host;
use crate::ensemble::admin::Report;
use crate::session::context::Context;

/// The hint that is printed after a membership change.
pub const ADVICE: &str = "on each other member run: zkctl cluster save-list";

/// Writes the active membership to the configuration file, and reloads the server.
pub fn save_list(ctx: &mut Context<'_>, SaveList { conf, reload }: &SaveList) -> Result<()> {
    let server = LocalServer {
        conf: conf.clone(),
        data_dir: DATA.into(),
        start: reload.clone(),
        stop: None,
        dry_run: false,
    };
    let local = Local::read(ctx, &server)?;
    let list = match local.report() {
        Some(Report { id, serves: true, is_changing: false, list: Some(list), .. })
            if local.id == Some(id) && local.list.is_some() && list.servers.contains_key(&id) =>
        {
            list
        }
        Some(Report { id, list: Some(list), .. }) if !list.servers.contains_key(&id) => {
            let message = format!(
                "server {id} is not in the active membership; run this command on the members"
            );
            return Err(Failure::new(exit::NO, message));
        }
        _ => {
            let message = "no serving member answers on the local admin socket, or the \
                           membership is changing; run zkctl cluster status as root for details";
            return Err(Failure::new(exit::NO, message));
        }
    };

    let change = Change { settings: with_list(&local, &list), id: local.id, data: Data::Keep };
    if change.settings != local.settings {
        change.check(&local)?;
        host::write_like(conf, &change.settings.bytes(), conf)?;
    }
    // Reload now. If the server first read this file after the next membership change, it would
    // mistake the contents for an operator's edit.
    shell(reload)?;
    tell(ctx, &format!("{} contains the active membership", conf.display()));
    Ok(())
}
