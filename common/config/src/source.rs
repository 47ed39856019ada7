//! Where the settings come from.

use std::net::IpAddr;
use std::path::PathBuf;

use crate::values::Scope;

#[derive(Clone, Debug, Default)]
pub struct Source {
    /// The file; none for a standalone server on loopback.
    pub file: Option<PathBuf>,
    /// `-Dname=value`, as `(name, value)`. As in Apache's server, the last of a name counts, and the file
    /// wins over these.
    pub overrides: Vec<(String, String)>,
    /// The `overrides` that may be meant for other programs, as in `JAVA_TOOL_OPTIONS`.
    pub shared_options: Vec<(String, String)>,
    /// Where data goes without a file and without `dataDir`.
    pub state_dir: Option<PathBuf>,
    /// The service manager's directory of credentials, if any.
    pub credentials: Option<PathBuf>,
    /// Returns the addresses of this host, by which a server without `myid` finds itself in the
    /// list. `None` if the caller must not look up names.
    pub own_addresses: Option<fn() -> Vec<IpAddr>>,
    /// The settings are only checked. Refusals of a narrower scope than this become warnings.
    pub only_checks: Option<Scope>,
}
