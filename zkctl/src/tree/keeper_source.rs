//! Refuses a copy whose source is ClickHouse Keeper.
//!
//! Keeper's stats do not reveal its sequence counters. For a znode that Keeper has converted from
//! ZooKeeper, the counter that zkctl derives can be half the true value. ClickHouse then reuses
//! block numbers and discards the new rows.

use zk_wire::Code;

use crate::base::failure::{Result, refuse};
use crate::session::client_session::ClientSession;

/// A system znode of Keeper. zk-agent does not have it, even with `agent.keeperFeatures`.
const API_VERSION_ZNODE: &str = "/keeper/api_version";

/// The option that allows a copy from Keeper.
#[derive(Clone, Copy, Debug, clap::Args)]
pub struct KeeperSourceArgs {
    /// Copy from ClickHouse Keeper, although its sequence counters can only be estimated
    #[arg(long)]
    pub from_keeper: bool,
}

impl KeeperSourceArgs {
    /// Fails if the source appears to be Keeper, unless the option allows that.
    pub fn check(self, source: &ClientSession) -> Result<()> {
        if self.from_keeper || !is_keeper(source)? {
            return Ok(());
        }
        refuse(format!(
            "the source appears to be ClickHouse Keeper, because {API_VERSION_ZNODE} exists. Its \
             sequence counters can only be estimated, so ClickHouse can lose inserts if it uses \
             the copy; see docs/guides/connect-clickhouse.md, or add --from-keeper"
        ))
    }
}

fn is_keeper(source: &ClientSession) -> Result<bool> {
    let Some(options) = source.options_without_chroot() else { return has_api_version(source) };
    let session = ClientSession::open(&options)?;
    let exists = has_api_version(&session)?;
    session.close()?;
    Ok(exists)
}

fn has_api_version(session: &ClientSession) -> Result<bool> {
    match session.exists(API_VERSION_ZNODE, false) {
        // Only a znode that exists has an ACL that can deny access.
        Err(failure) if failure.code == Some(Code::NO_AUTH) => Ok(true),
        stat => Ok(stat?.is_some()),
    }
}
