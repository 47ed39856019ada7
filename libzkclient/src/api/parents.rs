//! Creates a znode and its missing ancestors with blocking calls.

use zk_wire::Code;

use crate::api::calls::{self, Mode};
use crate::api::client::Client;
use crate::coordination::parents::PathCreation;
use crate::error::{Error, Result};

/// Creates `path` and its missing ancestors as empty znodes with the default ACL.
///
/// `mode` is `Persistent` or `Container`, and ancestors are always persistent. An existing znode is
/// not an error, but a missing chroot is reported as `NO_NODE`.
///
/// `run` receives each request as a function of its timeout in milliseconds, and may repeat it.
pub(crate) fn create_path(
    client: &Client,
    path: &str,
    mode: Mode,
    run: impl Fn(&dyn Fn(u64) -> Result<()>) -> Result<()>,
) -> Result<()> {
    let mut creation = PathCreation::new(path, 0, mode == Mode::Container);
    loop {
        let next_path = creation.next_path();
        let mode = if creation.is_next_container() { Mode::Container } else { Mode::Persistent };
        let mut result = run(&|timeout_ms| {
            let call = calls::create(next_path, Some(b""), client.default_acl(), mode);
            client.run_with(call, None, timeout_ms).map(drop)
        });
        // The server checks the parent's ACL before it looks for the znode.
        if result == Err(Error::Server(Code::NO_AUTH)) {
            let found = run(&|timeout_ms| {
                client.run_with(calls::exists(next_path, false), None, timeout_ms).map(drop)
            });
            if found != Err(Error::Server(Code::NO_NODE)) {
                result = found;
            }
        }
        if creation.on_result(result)? {
            return Ok(());
        }
    }
}
