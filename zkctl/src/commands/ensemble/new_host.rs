//! Prepares a host that is about to become a member.
//!
//! A host counts as new only if its data can be read and contains no znodes. Even then, its files
//! are set aside instead of being deleted.

use std::collections::BTreeSet;
use std::path::Path;

use zk_config::keys::is_membership_key;
use zk_config::names::{DATA_DIR, DATA_LOG_DIR, DYNAMIC_CONFIG_FILE};
use zk_wire::properties::PropertiesDocument;

use super::job::refuse;
use super::members::{command_line, query};
use crate::base::failure::Result;
use crate::base::quoting::sh_quoted;
use crate::commands::cluster::DEFAULT_DATA_DIR;
use crate::ensemble::remote::RemoteHost;
use crate::ensemble::remote_config::RemoteConfig;

/// The directories that `ProtectHome` and `PrivateTmp` hide from the packaged service.
const HIDDEN_DIRECTORIES: [&str; 4] = ["/home", "/root", "/tmp", "/var/tmp"];

/// Returns whether a configuration belongs to a member of some ensemble.
pub fn has_membership(settings: &PropertiesDocument) -> bool {
    settings.entries().any(|(key, _)| is_membership_key(key) || key == DYNAMIC_CONFIG_FILE)
}

/// Returns the data and log directories that the packaged unit does not provide.
fn custom_directories(settings: &PropertiesDocument) -> BTreeSet<String> {
    let directories = [DATA_DIR, DATA_LOG_DIR].into_iter().filter_map(|key| settings.path(key));
    directories.filter(|directory| directory != DEFAULT_DATA_DIR).collect()
}

/// Fails if replacing the host's configuration with `next` could lose data.
pub fn check(conf: &RemoteConfig, next: &PropertiesDocument) -> Result<()> {
    let name = &conf.remote.name;
    let remedy = "to set its data aside, run zkctl cluster reset there";
    if has_membership(&conf.document) {
        return refuse(format!("{name} is already configured for an ensemble; {remedy}"));
    }
    let current = custom_directories(&conf.document);
    // The service creates its default directory when it first starts.
    if !current.is_empty() || conf.remote.has_file(DEFAULT_DATA_DIR)? {
        let script =
            command_line(&["zk-agent", "recover", "--dry-run", "--json", "--config", &conf.path]);
        let znodes = query(&conf.remote, &script, |summary| summary["found_znodes"].as_i64());
        if let Err(failure) = &znodes
            && conf.document.path(DATA_LOG_DIR).is_some()
        {
            return refuse(format!(
                "{name}: its data cannot be read; if you added dataLogDir to an unused host, remove \
                 that line, and use the --log-dir option of ensemble create instead ({failure})"
            ));
        }
        if znodes? > 0 {
            return refuse(format!(
                "{name} has znodes, which you can save with zkctl export; {remedy}"
            ));
        }
    }

    for directory in custom_directories(next) {
        // Other characters have special meanings in a systemd unit.
        let is_allowed = |c: char| c.is_alphanumeric() || "/._-+@".contains(c);
        if !directory.starts_with('/') || !directory.chars().all(is_allowed) {
            return refuse(format!(
                "{directory:?} must be an absolute path of letters, digits and the characters ._-+@"
            ));
        }
        if HIDDEN_DIRECTORIES.iter().any(|hidden| Path::new(&directory).starts_with(hidden)) {
            return refuse(format!("the service's sandbox hides {directory}; choose another path"));
        }
        if !conf.remote.has_file(&directory)? {
            return refuse(format!(
                "{name}: {directory} does not exist; mount its disk or create it"
            ));
        }
        let listing = conf.remote.run(&command_line(&["ls", "-A", &directory]), b"")?;
        let is_empty = String::from_utf8_lossy(&listing).lines().all(|entry| entry == "lost+found");
        if !is_empty && !current.contains(&directory) {
            return refuse(format!(
                "{name}: {directory} is not empty; move its contents elsewhere"
            ));
        }
    }
    Ok(())
}

/// Stops the unused server, and gives it the configuration `next` and access to its directories.
pub fn configure(conf: &mut RemoteConfig, next: &PropertiesDocument) -> Result<()> {
    let directories = Vec::from_iter(custom_directories(next));
    let mut script = vec!["umask 022".to_owned(), "systemctl stop zk-agent".to_owned()];
    for directory in directories.iter().map(String::as_str).chain([DEFAULT_DATA_DIR]) {
        script.push(format!("install -d -o zk-agent -g zk-agent -m 750 {}", sh_quoted(directory)));
    }
    script.push(command_line(&["zk-agent", "set-aside", "--config", &conf.path]));
    let mut drop_in = String::new();
    if !directories.is_empty() {
        let paths = directories.join(" ");
        drop_in = format!("[Unit]\nRequiresMountsFor={paths}\n[Service]\nReadWritePaths={paths}\n");
        script.push(
            "d=/etc/systemd/system/zk-agent.service.d && mkdir -p $d && \
             cat > $d/zkctl-directories.conf && systemctl daemon-reload"
                .to_owned(),
        );
    }
    conf.remote.run(&script.join(" && "), drop_in.as_bytes())?;
    conf.write(next)
}

/// Starts the server at boot, and schedules daily backups and weekly checks of its files.
pub fn enable_units(remote: &RemoteHost) -> Result<()> {
    remote.execute("systemctl enable --now zk-agent zk-agent-backup.timer zk-agent-verify.timer")
}
