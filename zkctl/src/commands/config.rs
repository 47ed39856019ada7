//! The `config` command, which prints the ensemble's dynamic configuration.

use serde_json::json;
use zk_wire::Stat;
use zk_wire::ensemble::Ensemble;

use crate::base::failure::Result;
use crate::ensemble::client_addresses::plaintext_address;
use crate::ensemble::servers::{CONFIG_ZNODE, parse_config};
use crate::session::context::CommandContext;
use crate::tree::znode::print_stat;

/// Prints the configuration that is stored in `/zookeeper/config`.
#[derive(Clone, Debug, clap::Args)]
pub struct ConfigArgs {
    /// Print only the version and the client addresses
    #[arg(short = 'c', long)]
    pub clients: bool,
    /// Also print the metadata (stat)
    #[arg(short = 's', long)]
    pub stat: bool,
}

/// Returns the plaintext client address of each member that has one.
fn client_addresses(config: &Option<Ensemble>) -> Vec<String> {
    let Some(config) = config else { return Vec::new() };
    config.servers.values().filter_map(plaintext_address).collect()
}

pub fn config(ctx: &mut CommandContext, args: &ConfigArgs) -> Result<()> {
    let conn = ctx.conn()?;
    let (data, stat) = conn.get(CONFIG_ZNODE, false)?;
    let data = data.unwrap_or_default();
    let text = if args.clients {
        let config = parse_config(&data)?;
        let version = config.as_ref().map(|config| format!("{:x}", config.version));
        format!("{} {}", version.unwrap_or_default(), client_addresses(&config).join(","))
    } else {
        String::from_utf8_lossy(&data).into_owned()
    };

    print_membership(ctx, &text, args.stat.then_some(&stat))
}

/// Prints the text of a membership, followed by its znode's stat if one is given.
pub fn print_membership(ctx: &mut CommandContext, text: &str, stat: Option<&Stat>) -> Result<()> {
    if ctx.printer.is_json() {
        ctx.printer.value(&json!({ "config": text }))?;
    } else {
        ctx.printer.line(text)?;
    }
    stat.map_or(Ok(()), |stat| print_stat(ctx, stat))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn addresses_for_clients() {
        let text = "server.1=a:1:2:participant;0.0.0.0:2181\nserver.2=b:1:2:observer;c:99\n\
            server.3=d:1:2:participant\nversion=1f";
        let config = parse_config(text.as_bytes()).unwrap();
        assert_eq!(client_addresses(&config), ["a:2181", "c:99"]);
        assert_eq!(config.unwrap().version, 0x1f);
        assert_eq!(parse_config(b"").unwrap(), None);
        assert!(parse_config(b"server.x=y").is_err());
    }
}
