//! Describes the inputs from which the settings are loaded.

use std::net::IpAddr;
use std::path::{Path, PathBuf};

use crate::keys::{JavaOption, JavaOptions, OptionOrigin};
use crate::values::ErrorScope;

/// The configuration file, options and environment that determine a server's settings.
#[derive(Clone, Debug, Default)]
pub struct SettingsSource {
    /// The configuration file. Without one, the server defaults to running standalone on loopback.
    pub file: Option<PathBuf>,
    /// The `-Dname=value` options. As in ZooKeeper, the last option with a given name wins, and the
    /// configuration file takes precedence over all options.
    pub options: JavaOptions,
    /// The data directory to use if there is neither a configuration file nor a `dataDir` option.
    pub state_dir: Option<PathBuf>,
    /// The directory in which the service manager provides credentials, if any.
    pub credentials: Option<PathBuf>,
    /// A function that lists this host's addresses, which identify a server that has no `myid`
    /// file. It is `None` if host names must not be resolved.
    pub own_addresses: Option<fn() -> Vec<IpAddr>>,
    /// Whether the server lines are copied from a file that all members read.
    pub is_list_shared: bool,
    /// The scope to validate, if the settings are being checked without starting a server. Errors
    /// with a narrower scope become warnings.
    pub check_scope: Option<ErrorScope>,
}

/// Returns the state directory that the service manager has provided, if any.
pub fn service_state_dir() -> Option<PathBuf> {
    let list = std::env::var_os("STATE_DIRECTORY").filter(|list| !list.is_empty())?;
    std::env::split_paths(&list).next()
}

impl SettingsSource {
    /// Reads the Java options and their option files. `variable` looks up an environment variable.
    pub fn of_java_options(variable: impl Fn(&str) -> String) -> SettingsSource {
        let options = JavaOptions::of_server(variable, Path::to_path_buf);
        SettingsSource { options, ..SettingsSource::default() }
    }

    /// Adds the names and values of the command line's options, which override all other options.
    pub fn with_command_line(mut self, options: Vec<(String, String)>) -> SettingsSource {
        for (name, value) in options {
            self.options.push(JavaOption { name, value, origin: OptionOrigin::CommandLine });
        }
        self
    }
}
