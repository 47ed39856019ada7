//! Describes what the packaged systemd service needs in order to use other data directories.

use std::path::Path;

/// The directory of the service's drop-ins.
pub const DROP_IN_DIR: &str = "/etc/systemd/system/zk-agent.service.d";
/// The drop-in that zkctl writes for the data and log directories.
pub const DROP_IN_NAME: &str = "zkctl-directories.conf";

/// The directories that the packaged units hide, each with the systemd setting that hides it.
const HIDDEN_DIRECTORIES: [(&str, &str); 4] = [
    ("/home", "ProtectHome"),
    ("/root", "ProtectHome"),
    ("/tmp", "PrivateTmp"),
    ("/var/tmp", "PrivateTmp"),
];

/// Returns the systemd setting with which the packaged units hide `directory`, if they do.
pub fn hiding_setting(directory: &Path) -> Option<&'static str> {
    let hidden = HIDDEN_DIRECTORIES.iter().find(|(top, _)| directory.starts_with(top));
    hidden.map(|(_, setting)| *setting)
}

/// Returns whether a path is absolute and has no character with a special meaning in a unit.
pub fn fits_in_unit(directory: &str) -> bool {
    let is_allowed = |c: char| c.is_alphanumeric() || "/._-+@".contains(c);
    directory.starts_with('/') && directory.chars().all(is_allowed)
}

/// Returns a drop-in that makes the service wait for the directories, and lets it write to them.
pub fn drop_in(directories: &[String]) -> String {
    let paths = directories.join(" ");
    format!("[Unit]\nRequiresMountsFor={paths}\n[Service]\nReadWritePaths={paths}\n")
}
