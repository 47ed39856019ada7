//! Locates the runtime files of the packaged systemd unit that uses a configuration file.
//!
//! This is for commands that run outside the unit. The server uses only its own environment.

use std::ffi::OsStr;
use std::path::{Path, PathBuf};

/// The directory with the configuration files of all packaged units.
pub const CONFIG_DIR: &str = "/etc/zk-agent";
/// The configuration file of `zk-agent.service`.
pub const SERVICE_CONFIG: &str = "/etc/zk-agent/zoo.cfg";
/// The default admin socket of `zk-agent.service`.
pub const SERVICE_SOCKET: &str = "/run/zk-agent/admin.sock";
/// The environment variable in which systemd passes a unit's credentials directory.
pub const CREDENTIALS_VARIABLE: &str = "CREDENTIALS_DIRECTORY";
/// The parent of the credentials directories of all system units.
pub const CREDENTIALS_ROOT: &str = "/run/credentials";

/// Either `zk-agent.service` or an instance of `zk-agent@.service`.
pub struct PackagedUnit {
    pub name: String,
    /// The default path of the admin socket.
    pub admin_socket: PathBuf,
    /// The credentials directory, which exists only while the unit is running.
    pub credentials: PathBuf,
}

impl PackagedUnit {
    /// Returns the unit that reads `file`, or `None` unless the file is `/etc/zk-agent/*.cfg`.
    pub fn of_config(file: &Path) -> Option<PackagedUnit> {
        let file = std::path::absolute(file).ok()?;
        if !is_in_config_dir(&file) {
            return None;
        }
        let (name, instance) = match file.file_name()?.to_str()?.strip_suffix(".cfg")? {
            "zoo" => ("zk-agent.service".to_owned(), ""),
            instance => (format!("zk-agent@{instance}.service"), instance),
        };
        let admin_socket = instance_socket(instance.as_ref());
        let credentials = Path::new(CREDENTIALS_ROOT).join(&name);
        Some(PackagedUnit { name, admin_socket, credentials })
    }
}

/// Returns whether `file` is directly in [`CONFIG_DIR`].
pub fn is_in_config_dir(file: &Path) -> bool {
    file.parent() == Some(Path::new(CONFIG_DIR))
}

/// Returns the default admin socket for a configuration file in [`CONFIG_DIR`].
///
/// A file without the `.cfg` extension is assumed to belong to the instance of the same name,
/// because a drop-in can change which file a unit reads.
pub fn default_admin_socket(file: &Path) -> Option<PathBuf> {
    if let Some(unit) = PackagedUnit::of_config(file) {
        return Some(unit.admin_socket);
    }
    if !is_in_config_dir(file) {
        return None;
    }
    file.file_stem().map(instance_socket)
}

fn instance_socket(instance: &OsStr) -> PathBuf {
    Path::new(SERVICE_SOCKET).with_file_name(instance).join("admin.sock")
}

/// Returns the credentials directory from the environment, or else the directory of the unit that
/// uses the configuration `file`, if this process can read it.
pub fn find_credentials(file: Option<&Path>) -> Option<PathBuf> {
    if let Some(directory) = std::env::var_os(CREDENTIALS_VARIABLE) {
        return Some(directory.into());
    }
    let directory = PackagedUnit::of_config(file?)?.credentials;
    has_credentials(&directory).then_some(directory)
}

/// Returns whether `directory` is readable and not empty.
pub fn has_credentials(directory: &Path) -> bool {
    directory.read_dir().is_ok_and(|mut entries| entries.next().is_some())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_packaged_configuration_has_a_unit() {
        let unit = |file: &str| PackagedUnit::of_config(Path::new(file));
        let main = unit("/etc/zk-agent/zoo.cfg").unwrap();
        assert_eq!(main.credentials, Path::new("/run/credentials/zk-agent.service"));
        assert_eq!(main.admin_socket, Path::new("/run/zk-agent/admin.sock"));
        let instance = unit("/etc/zk-agent/2.cfg").unwrap();
        assert_eq!(instance.name, "zk-agent@2.service");
        assert_eq!(instance.admin_socket, Path::new("/run/zk-agent/2/admin.sock"));
        assert!(unit("/srv/zoo.cfg").is_none());
    }

    #[test]
    fn a_file_with_another_extension_has_the_socket_of_its_instance() {
        let socket = |file: &str| default_admin_socket(Path::new(file));
        assert_eq!(socket("/etc/zk-agent/2.conf"), Some("/run/zk-agent/2/admin.sock".into()));
        assert_eq!(socket("/etc/zk-agent/zoo.cfg"), Some(SERVICE_SOCKET.into()));
        assert_eq!(socket("/srv/2.conf"), None);
    }
}
