//! Warns when the source of a copy is ClickHouse Keeper.
//!
//! Keeper's stats do not reveal its sequence counters. For a znode that Keeper has converted from
//! ZooKeeper, the counter that zkctl derives can be half the true value. ClickHouse then reuses
//! block numbers and discards the new rows.

use zk_wire::Code;

use crate::base::failure::Result;
use crate::output::printer::print_notice;
use crate::session::client_session::ClientSession;

/// A system znode of Keeper. zk-agent does not have it, even with `agent.keeperFeatures`.
const API_VERSION_ZNODE: &str = "/keeper/api_version";

/// Prints a warning if the source appears to be Keeper, or if that cannot be checked.
pub fn warn_if_keeper(source: &ClientSession) {
    match is_keeper(source) {
        Ok(false) => {}
        Ok(true) => print_notice(&format!(
            "warning: the source appears to be ClickHouse Keeper, because {API_VERSION_ZNODE} \
             exists. Its sequence counters can only be estimated, even with --exact, so ClickHouse \
             can lose inserts if it uses the copy; see docs/guides/connect-clickhouse.md"
        )),
        Err(failure) => print_notice(&format!(
            "warning: cannot check whether the source is ClickHouse Keeper: {failure}"
        )),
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
