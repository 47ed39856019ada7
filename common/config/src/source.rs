//! Describes the inputs from which the settings are loaded.

use std::net::IpAddr;
use std::path::{Path, PathBuf};

use crate::keys::{IgnoredJavaOption, JavaOptions};
use crate::values::ErrorScope;

/// The configuration file, options and environment that determine a server's settings.
#[derive(Clone, Debug, Default)]
pub struct SettingsSource {
    /// The configuration file. Without one, the server defaults to running standalone on loopback.
    pub file: Option<PathBuf>,
    /// The names and values of the `-Dname=value` options. As in ZooKeeper, the last option with a
    /// given name wins, and the configuration file takes precedence over all options.
    pub overrides: Vec<(String, String)>,
    /// The `overrides` that may be meant for other programs, as in `JAVA_TOOL_OPTIONS`.
    pub shared_options: Vec<(String, String)>,
    /// The options that appear in an environment variable as unquoted words.
    pub literal_options: Vec<(String, String)>,
    /// The Java options in the environment that could not be added to `overrides`.
    pub ignored_options: Vec<IgnoredJavaOption>,
    /// The data directory to use if there is neither a configuration file nor a `dataDir` option.
    pub state_dir: Option<PathBuf>,
    /// The directory in which the service manager provides credentials, if any.
    pub credentials: Option<PathBuf>,
    /// A function that lists this host's addresses, which identify a server that has no `myid`
    /// file. It is `None` if host names must not be resolved.
    pub own_addresses: Option<fn() -> Vec<IpAddr>>,
    /// The scope to validate, if the settings are being checked without starting a server. Errors
    /// with a narrower scope become warnings.
    pub check_scope: Option<ErrorScope>,
}

impl SettingsSource {
    /// Reads the Java options and their option files. `variable` looks up an environment variable.
    pub fn of_java_options(variable: impl Fn(&str) -> String) -> SettingsSource {
        let options = JavaOptions::of_server(variable, Path::to_path_buf);
        SettingsSource {
            overrides: options.properties,
            shared_options: options.shared,
            literal_options: options.literal,
            ignored_options: options.ignored,
            ..SettingsSource::default()
        }
    }
}
