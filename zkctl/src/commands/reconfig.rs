//! The `reconfig` command, which changes the ensemble's membership.

use zk_wire::request::ReconfigRequest;

use super::config::print_membership;
use crate::base::failure::{CommandFailure, Result, misuse};
use crate::base::input_lines::{file_name, for_each_line};
use crate::session::context::CommandContext;
use crate::tree::znode::read_file;

/// Changes the ensemble's membership.
#[derive(Clone, Debug, clap::Args)]
pub struct ReconfigArgs {
    /// Servers to add or change: N=host:port:port:role;port,...
    #[arg(long, value_name = "SERVERS")]
    pub add: Option<String>,
    /// The IDs of the servers to remove
    #[arg(long, value_name = "IDS")]
    pub remove: Option<String>,
    /// The complete new membership, as comma-separated server.N=... entries
    #[arg(long, value_name = "SERVERS", conflicts_with_all = ["add", "remove", "file"])]
    pub members: Option<String>,
    /// Read the complete new membership from a file
    #[arg(long, value_name = "FILE", conflicts_with_all = ["add", "remove"])]
    pub file: Option<String>,
    /// Apply the change only if the configuration still has this version (hexadecimal)
    #[arg(short = 'v', long, value_name = "VERSION")]
    pub version: Option<String>,
    /// Also print the metadata (stat)
    #[arg(short = 's', long)]
    pub stat: bool,
}

pub fn reconfig(ctx: &mut CommandContext, args: &ReconfigArgs) -> Result<()> {
    let config_id = match &args.version {
        None => -1,
        Some(text) => i64::from_str_radix(text.trim_start_matches("0x"), 16).map_err(|_| {
            CommandFailure::usage(format!(
                "reconfig -v {text}: the version must be hexadecimal; see zkctl config"
            ))
        })?,
    };
    let members = match (&args.members, &args.file) {
        (Some(text), _) => Some(text.clone()),
        (None, Some(file)) => {
            let mut lines = Vec::new();
            let result = for_each_line(&read_file(file)?[..], |line| {
                lines.push(line.to_owned());
                Ok(())
            });
            result.map_err(|failure| failure.with_context(file_name(file)))?;
            Some(lines.join(","))
        }
        (None, None) => None,
    };
    if args.add.is_none() && args.remove.is_none() && members.is_none() {
        let message = "reconfig: no change was specified; use --add, --remove, --members or --file";
        return misuse(message);
    }

    let request = ReconfigRequest {
        joining: args.add.as_deref().map(Into::into),
        leaving: args.remove.as_deref().map(Into::into),
        members: members.as_deref().map(Into::into),
        config_id,
    };
    let (data, stat) = ctx.conn()?.reconfig(&request)?;

    print_membership(ctx, &String::from_utf8_lossy(&data), args.stat.then_some(&stat))
}
