//! Gives ZooKeeper the membership and the protections that zk-agent has today.
//!
//! ZooKeeper keeps its directories and its tuning. It gets its own copies of key stores, because it
//! runs as another user.

use std::collections::BTreeMap;
use std::os::unix::fs::{MetadataExt, chown};
use std::path::{Path, PathBuf};

use zk_config::hosts::is_wildcard;
use zk_config::keys::{self, SettingRiskArea, SupportLevel, is_membership_key};
use zk_config::names::{
    ADMIN_SWITCH, CLIENT_PORT, CLIENT_PORT_ADDRESS, CLIENT_PORT_UNIFICATION, DYNAMIC_CONFIG_FILE,
    FIPS_MODE, JAAS_FILE, SECURE_CLIENT_PORT, SECURE_CLIENT_PORT_ADDRESS,
};
use zk_secure::store;
use zk_wire::ensemble::Ensemble;
use zk_wire::properties::{PropertiesDocument, is_secret};

use super::access_check::{RequiredSettings, controls_access, format_setting, have_same_contents};
use super::active_membership;
use super::discovered_settings::{
    DiscoveredSettings, ResolvedSettings, is_ignored_in_file, is_on, names_a_file, path_of,
};
use super::installation::ServerInstallation;
use super::newest_data::ServerProgram;
use super::running_units::{drop_in_path, replace_drop_in};
use super::steps::replace_file;
use super::undo::UndoStack;
use super::zookeeper_logins::{self, JaasForUsers};
use crate::base::durable_file::{FileAccess, IfExists, write_file};
use crate::base::failure::{Result, refuse};
use crate::base::host::{self, file_failure};

/// The settings that do not control access, but that clients or other members rely on.
const SHARED_KEYS: [&str; 9] = [
    "tickTime",
    "initLimit",
    "syncLimit",
    "minSessionTimeout",
    "maxSessionTimeout",
    "maxClientCnxns",
    "enforceQuota",
    "extendedTypesEnabled",
    "jute.maxbuffer",
];
/// The settings that restrict zk-agent's admin port.
const ADMIN_RESTRICTIONS: [&str; 3] =
    ["admin.forceHttps", "admin.needClientAuth", "admin.authRequired"];
const CONNECTION_FACTORY: &str = "serverCnxnFactory";
/// The only connection factory that supports TLS.
const NETTY_FACTORY: &str = "org.apache.zookeeper.server.NettyServerCnxnFactory";
const SASL_PROVIDER: &str = "org.apache.zookeeper.server.auth.SASLAuthenticationProvider";
/// The directory beside ZooKeeper's `zoo.cfg` that receives key stores and logins.
pub const FILES_DIR: &str = "from-zk-agent";
/// The drop-in that sets ZooKeeper's Java options.
const OPTIONS_DROP_IN: &str = "zkctl-java-options.conf";
/// The variable that every JVM reads, and that overrides its command line.
const OPTIONS_VARIABLE: &str = "_JAVA_OPTIONS";

/// The changes to ZooKeeper's configuration. Planning them changes nothing.
pub struct ZooKeeperConfig<'a> {
    zookeeper: &'a ServerInstallation,
    /// The new `zoo.cfg`.
    file: PropertiesDocument,
    /// The files that the new settings refer to.
    files: BTreeMap<PathBuf, Vec<u8>>,
    /// The settings that ZooKeeper lacks, and reads only from Java options.
    pub options: BTreeMap<String, String>,
    /// The settings that ZooKeeper must run with.
    pub required: RequiredSettings,
    id: Option<i64>,
}

/// Returns whether ZooKeeper must have the same value for `key` as zk-agent.
fn is_shared(key: &str) -> bool {
    let row = keys::find(key);
    let is_zookeepers_own = key.starts_with("admin.")
        || key.starts_with("metricsProvider.")
        || key == FIPS_MODE
        || key.ends_with(".crl")
        || row.is_some_and(|row| {
            row.decides == Some(SettingRiskArea::Data) || row.support != SupportLevel::Supported
        });
    let is_about_members = row.is_some_and(|row| row.decides == Some(SettingRiskArea::Members));
    !is_zookeepers_own
        && !row.is_some_and(|row| row.is_extension)
        && !is_membership_key(key)
        && key != DYNAMIC_CONFIG_FILE
        && (controls_access(key) || is_about_members || SHARED_KEYS.contains(&key))
}

/// Returns whether ZooKeeper may need `key` even if zk-agent does not have it.
fn may_be_extra(key: &str) -> bool {
    SHARED_KEYS.contains(&key)
        || key.starts_with("authProvider.")
        || key.ends_with("ostnameVerification")
}

impl<'a> ZooKeeperConfig<'a> {
    /// Plans the changes. Fails if ZooKeeper's configuration cannot be corrected automatically.
    pub fn plan(
        agent: &ServerInstallation,
        zookeeper: &'a ServerInstallation,
        membership: Option<&Ensemble>,
    ) -> Result<ZooKeeperConfig<'a>> {
        let mut config = ZooKeeperConfig {
            zookeeper,
            file: zookeeper.settings.file.clone(),
            files: BTreeMap::new(),
            options: BTreeMap::new(),
            required: RequiredSettings::default(),
            id: agent.id.filter(|id| zookeeper.id != Some(*id)),
        };
        let today = agent.settings.effective_settings(ServerProgram::ZkAgent);
        let actual = zookeeper.settings.effective_settings(ServerProgram::ZooKeeper);
        let mut wanted = today.clone();
        wanted.retain(|key, _| is_shared(key));

        let membership = take_client_ports(agent, membership, &mut wanted);
        config.copy_files(&mut wanted, &actual)?;
        match zookeeper_logins::convert(&agent.settings, &zookeeper.settings)? {
            Some(JaasForUsers::Existing) => {
                wanted.insert(JAAS_FILE.to_owned(), actual[JAAS_FILE].clone());
            }
            Some(JaasForUsers::New(text)) => {
                wanted.insert(JAAS_FILE.to_owned(), config.add_file("jaas.conf", text.into())?);
            }
            None => {}
        }
        if wanted.contains_key(SECURE_CLIENT_PORT) && !wanted.contains_key("ssl.keyStore.location")
        {
            return refuse(format!(
                "zk-agent gets its certificate from systemd, but ZooKeeper needs a file; set \
                 ssl.keyStore.location and ssl.trustStore.location in {}",
                agent.conf.display()
            ));
        }

        config.file.remove(|key| is_shared(key) && !wanted.contains_key(key) && !may_be_extra(key));
        for (key, value) in wanted.iter().filter(|(key, value)| actual.get(*key) != Some(value)) {
            if is_ignored_in_file(key) {
                config.options.insert(key.clone(), value.clone());
            } else {
                config.file.set(key, value);
            }
        }
        config.add_prerequisites(&today, &wanted, &actual);
        config.set_membership(membership.as_ref(), is_on(&wanted, "reconfigEnabled"))?;
        config.required.settings = wanted;
        config.check_options()?;
        Ok(config)
    }

    /// Replaces each path in `wanted` with a file that ZooKeeper can read.
    fn copy_files(
        &mut self,
        wanted: &mut ResolvedSettings,
        actual: &ResolvedSettings,
    ) -> Result<()> {
        for (key, value) in wanted.iter_mut().filter(|(key, _)| names_a_file(key)) {
            if let Some(own) = actual.get(key).filter(|own| have_same_contents(key, own, value)) {
                value.clone_from(own);
                continue;
            }
            let path = path_of(key, value);
            let bytes = std::fs::read(&path).map_err(|error| file_failure(&path, &error))?;
            let name = match (key.strip_suffix(".location"), store::file_extension(&bytes)) {
                (Some(store), Some(extension)) => format!("{store}.{extension}"),
                _ if key == JAAS_FILE => "jaas.conf".to_owned(),
                _ => key.clone(),
            };
            *value = self.add_file(&name, bytes)?;
        }
        Ok(())
    }

    /// Plans a file in [`FILES_DIR`], and returns its path.
    fn add_file(&mut self, name: &str, bytes: Vec<u8>) -> Result<String> {
        let path = self.config_dir()?.join(FILES_DIR).join(name);
        self.files.insert(path.clone(), bytes);
        Ok(path.display().to_string())
    }

    fn config_dir(&self) -> Result<PathBuf> {
        let dir = host::parent(&self.zookeeper.conf);
        dir.canonicalize().map_err(|error| file_failure(dir, &error))
    }

    /// Adds the settings that only ZooKeeper needs in order to enforce the `wanted` ones.
    fn add_prerequisites(
        &mut self,
        today: &ResolvedSettings,
        wanted: &ResolvedSettings,
        actual: &ResolvedSettings,
    ) {
        let has_tls =
            wanted.contains_key(SECURE_CLIENT_PORT) || is_on(wanted, CLIENT_PORT_UNIFICATION);
        if has_tls && !actual.get(CONNECTION_FACTORY).is_some_and(|name| name.contains("Netty")) {
            self.file.set(CONNECTION_FACTORY, NETTY_FACTORY);
        }
        let is_new = |key: &str| wanted.contains_key(key) && wanted.get(key) != actual.get(key);
        let requires_sasl =
            wanted.get("enforce.auth.schemes").is_some_and(|it| it.contains("sasl"));
        let has_provider = actual.values().chain(wanted.values()).any(|it| it == SASL_PROVIDER);
        if (is_new(JAAS_FILE) || requires_sasl) && !has_provider {
            self.file.set("authProvider.sasl", SASL_PROVIDER);
        }
        // In FIPS mode, ZooKeeper rejects SASL passwords, and some releases let any certificate of
        // the CA act as a member.
        if (is_new(JAAS_FILE) || is_new("sslQuorum")) && !actual.contains_key(FIPS_MODE) {
            self.file.set(FIPS_MODE, "false");
        }
        // ZooKeeper's admin port is open by default, and shows sessions and watches to anyone.
        let is_configured =
            |settings: &ResolvedSettings| settings.keys().any(|key| key.starts_with("admin."));
        if !is_configured(actual)
            || ADMIN_RESTRICTIONS.iter().any(|key| is_on(today, key) && !is_on(actual, key))
        {
            self.file.set(ADMIN_SWITCH, "false");
        }
    }

    fn set_membership(&mut self, membership: Option<&Ensemble>, is_dynamic: bool) -> Result<()> {
        match (membership, self.zookeeper.settings.members()) {
            (Some(active), Some(own)) if active.same_members(&own) => return Ok(()),
            _ => self.file.remove(|key| is_membership_key(key) || key == DYNAMIC_CONFIG_FILE),
        }
        let Some(membership) = membership else { return Ok(()) };
        let lines = active_membership::lines(membership);
        if is_dynamic && membership.version != 0 {
            // ZooKeeper takes the version from the file's name.
            let name = self.zookeeper.conf.file_name().unwrap_or_default().to_string_lossy();
            let path = self.config_dir()?.join(format!("{name}.dynamic.{:x}", membership.version));
            self.file.set(DYNAMIC_CONFIG_FILE, &path.to_string_lossy());
            self.files.insert(path, (lines.join("\n") + "\n").into());
        } else {
            for (key, value) in lines.iter().filter_map(|line| line.split_once('=')) {
                self.file.set(key, value);
            }
        }
        Ok(())
    }

    /// Returns the settings that ZooKeeper will have, as far as its files show.
    pub fn settings(&self) -> DiscoveredSettings {
        let mut settings =
            DiscoveredSettings { file: self.file.clone(), ..self.zookeeper.settings.clone() };
        settings.properties.retain(|(name, _)| !self.options.contains_key(name));
        settings.properties.extend(self.options.clone());
        settings
    }

    /// Fails if one of ZooKeeper's Java options controls access in a way that zk-agent does not.
    fn check_options(&self) -> Result<()> {
        let actual = self.settings().effective_settings(ServerProgram::ZooKeeper);
        let is_default =
            |key: &str, value: &str| keys::find(key).is_some_and(|it| it.defaults_to(value));
        let relevant = actual
            .iter()
            .filter(|(key, value)| is_shared(key) && !may_be_extra(key) && !is_default(key, value));
        let mut extra = Vec::from_iter(relevant.map(|(key, _)| key.clone()));
        extra.retain(|key| !self.required.settings.contains_key(key));
        if extra.is_empty() {
            return Ok(());
        }
        let locate = |key: &String| match self.zookeeper.settings.scripts.variables.location_of(key)
        {
            Some(location) => format!("{key} ({location})"),
            None => key.clone(),
        };
        refuse(format!(
            "ZooKeeper would not admit the same clients as zk-agent; remove the Java options that \
             set {}",
            Vec::from_iter(extra.iter().map(locate)).join(", ")
        ))
    }

    /// Returns the Java options that ZooKeeper lacks, as they appear on a command line.
    pub fn option_words(&self) -> Vec<String> {
        self.options.iter().map(|(name, value)| format!("-D{name}={value}")).collect()
    }

    /// Describes each change as an action and its object, without showing secrets.
    pub fn changes(&self) -> Vec<(&'static str, String)> {
        let entries = |file: &PropertiesDocument| -> BTreeMap<String, String> {
            file.entries().map(|(key, value)| (key.to_owned(), value.to_owned())).collect()
        };
        let (old, new) = (entries(&self.zookeeper.settings.file), entries(&self.file));
        let removed = old.iter().filter(|(key, _)| !new.contains_key(*key));
        let set = new.iter().filter(|(key, value)| old.get(*key) != Some(value));
        let mut changes = Vec::new();
        changes.extend(removed.map(|(key, value)| ("remove", format_setting(key, Some(value)))));
        changes.extend(set.map(|(key, value)| ("set", format_setting(key, Some(value)))));
        changes.extend(self.option_words().into_iter().map(|option| ("Java option", option)));
        changes.extend(self.files.keys().map(|path| ("write", path.display().to_string())));
        changes.extend(self.id.map(|id| ("set", format!("myid={id}"))));
        changes
    }

    /// Writes the files. The Java options are set only if ZooKeeper has a `unit`.
    pub fn write(&self, unit: Option<&str>, undo: &mut UndoStack) -> Result<()> {
        let data = self.zookeeper.data_dir.join("version-2");
        let owner = data.metadata().map_err(|error| file_failure(&data, &error))?;
        let write_private = |path: &Path, bytes: &[u8]| {
            write_file(path, bytes, FileAccess::PRIVATE, IfExists::Replace)
                .and_then(|()| chown(path, Some(owner.uid()), Some(owner.gid())))
                .map_err(|error| file_failure(path, &error))
        };
        for (path, bytes) in &self.files {
            let dir = host::parent(path);
            if !dir.exists() {
                host::create_dir(dir)?;
                chown(dir, Some(owner.uid()), Some(owner.gid()))
                    .map_err(|error| file_failure(dir, &error))?;
            }
            replace_file(path, undo, |path| write_private(path, bytes))?;
        }
        if let Some(id) = self.id {
            let myid = self.zookeeper.data_dir.join("myid");
            replace_file(&myid, undo, |path| write_private(path, format!("{id}\n").as_bytes()))?;
        }

        let old = &self.zookeeper.settings.file;
        if self.file != *old {
            let is_new_secret = |(key, value)| is_secret(key) && old.value(key) != Some(value);
            replace_file(&self.zookeeper.conf, undo, |path| {
                if self.file.entries().any(is_new_secret) {
                    write_private(path, &self.file.bytes())
                } else {
                    host::write_like(path, &self.file.bytes(), path)
                }
            })?;
        }
        match unit {
            Some(unit) if !self.options.is_empty() => self.write_options(unit, undo),
            _ => Ok(()),
        }
    }

    fn write_options(&self, unit: &str, undo: &mut UndoStack) -> Result<()> {
        let is_replaced = |word: &&str| {
            let name = word.strip_prefix("-D").and_then(|option| option.split('=').next());
            name.is_some_and(|name| self.options.contains_key(name))
        };
        let existing = self.zookeeper.settings.scripts.variables.get(OPTIONS_VARIABLE);
        let kept = existing.split_whitespace().filter(|word| !is_replaced(word));
        let words = Vec::from_iter(kept.map(str::to_owned).chain(self.option_words()));
        let value = words.join(" ").replace('\\', "\\\\").replace('"', "\\\"").replace('%', "%%");
        let text = format!("[Service]\nEnvironment=\"{OPTIONS_VARIABLE}={value}\"\n");

        replace_drop_in(drop_in_path(unit, OPTIONS_DROP_IN), Some(&text), undo)
    }
}

/// Returns the membership for ZooKeeper. If there is a TLS port, the client ports move from the
/// membership to `wanted`.
///
/// Curator would follow a plaintext address in the membership even if it uses TLS, and ZooKeeper
/// before 3.10 rejects a TLS address there.
fn take_client_ports(
    agent: &ServerInstallation,
    membership: Option<&Ensemble>,
    wanted: &mut ResolvedSettings,
) -> Option<Ensemble> {
    let endpoints = agent.settings.endpoints(agent.id);
    if endpoints.secure.is_none() {
        return membership.cloned();
    }
    for (endpoint, port_key, address_key) in [
        (endpoints.plain, CLIENT_PORT, CLIENT_PORT_ADDRESS),
        (endpoints.secure, SECURE_CLIENT_PORT, SECURE_CLIENT_PORT_ADDRESS),
    ] {
        wanted.retain(|key, _| key != port_key && key != address_key);
        let Some(endpoint) = endpoint else { continue };
        wanted.insert(port_key.to_owned(), endpoint.port.to_string());
        if !is_wildcard(&endpoint.host) {
            wanted.insert(address_key.to_owned(), endpoint.host);
        }
    }
    membership.map(active_membership::without_client_ports)
}
