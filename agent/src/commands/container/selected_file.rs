//! Finds the mounted configuration file, including one that `ZOOCFGDIR` and `ZOOCFG` select.
//!
//! Releases up to 0.1.1 ignored these two variables, and used the *default configuration*: the
//! `zoo.cfg` in `ZOO_CONF_DIR`, or else the generated file. A server that has run that way must
//! keep its data, its members and its protections.

use std::fs;
use std::io::Write;
use std::path::{Path, PathBuf};

use nix::unistd::{AccessFlags, access};
use zk_config::membership::stored_id;
use zk_config::names;
use zk_config::stored_data::{DirectoryRole, SELECTION_RECORD, StoredDataFormat};
use zk_wire::properties::PropertiesDocument;

use super::applied_settings::{self, ConfigWithJavaOptions};
use super::image_variables::EnvironmentSettings;
use super::variables::{self, conf_dir, selected_path};
use super::{EnvVariables, directories, ignored_variables, mounted_file, path_error, unused_data};
use crate::disk::files::{create_dirs, io_error, write_with_mode};
use crate::settings::keys;

/// The outcome of the search for a mounted configuration file.
#[derive(Default)]
pub struct ConfigSelection {
    /// The file that the server loads, or `None` if the configuration is generated.
    pub file: Option<PathBuf>,
    pub warnings: Vec<String>,
    /// The explanation if the selected file does not exist.
    missing: Option<String>,
    /// A selected file that the server does not use, and the explanation.
    rejected: Option<(PathBuf, String)>,
    /// The path and contents of the [`SELECTION_RECORD`].
    record: Option<(PathBuf, Vec<u8>)>,
}

impl ConfigSelection {
    /// Chooses the file without writing anything.
    ///
    /// # Errors
    /// Fails if a file is unreadable, or if the selected file no longer fits the server's data.
    pub fn find(variables: &EnvVariables) -> Result<ConfigSelection, String> {
        let default = conf_dir(variables).join("zoo.cfg");
        let name = variables::get(variables, "ZOOCFG");
        let selected = selected_path(variables);
        let fallback = ConfigSelection {
            file: mounted_file::exists(&default)?.then(|| default.clone()),
            ..ConfigSelection::default()
        };
        if is_same_path(&selected, &default) {
            return Ok(fallback);
        }
        let generated = directories::generated_file(variables);
        if generated.as_ref().is_some_and(|generated| is_same_path(&selected, generated)) {
            return Ok(fallback);
        }

        let variable = if name.is_some() { "ZOOCFG" } else { "ZOOCFGDIR" };
        let subject = format!("${variable} selects {}", selected.display());
        if !mounted_file::exists(&selected)? {
            let missing = format!("{subject}, which does not exist");
            let warnings = vec![format!("{missing}; mount it, or unset the variable")];
            return Ok(ConfigSelection { warnings, missing: Some(missing), ..fallback });
        }
        let mut selection =
            ConfigSelection { file: Some(selected.clone()), ..ConfigSelection::default() };
        // The server itself reports a syntax error.
        let Some(config) = ConfigWithJavaOptions::read(&selected, variables) else {
            return Ok(selection);
        };
        let previous = fallback.file.clone().or(generated);
        let existing = previous.as_ref().and_then(|file| {
            ExistingServer::find(file, fallback.file.is_some(), &config, variables)
        });
        let named_data = config.directories().map(|[data, _]| data);
        let Some(existing) = existing else {
            let default_data = previous.and_then(|file| data_directory(&file, variables));
            selection
                .warnings
                .extend(hidden_data_warning(named_data.as_deref(), default_data.as_deref()));
            let may_create = config.value("datadir.autocreate").is_none()
                || config.enables_any(&["datadir.autocreate"]);
            let data = named_data.filter(|data| may_create || data.exists());
            selection.record = data.map(|data| (data.join(SELECTION_RECORD), Vec::new()));
            return Ok(selection);
        };

        selection.warnings.extend(hidden_data_warning(Some(&existing.data), named_data.as_deref()));
        let record = existing.data.join(SELECTION_RECORD);
        let text = existing
            .with_own_directories(&selected)
            .map_err(|error| format!("{subject}: {error}"))?;
        let obstacle = existing.directory_conflict(&config);
        let is_first_use = !record.exists();
        if is_first_use
            && let Some(reason) =
                obstacle.clone().or_else(|| existing.settings_conflict(&selected, &text, variables))
        {
            let explanation =
                format!("{subject}, but this existing server cannot switch to it ({reason})");
            return Ok(ConfigSelection {
                rejected: Some((selected, explanation)),
                warnings: selection.warnings,
                ..fallback
            });
        }
        if let Some(reason) = obstacle {
            return Err(format!("{subject}, but {reason}"));
        }

        if existing.shares_directories_with(&config) {
            selection.record = Some((record, Vec::new()));
        } else {
            selection.warnings.push(format!(
                "{subject}, which names other directories than the ones with this server's data; \
                 using a copy of the file that keeps the data; {}",
                existing.directory_remedy()
            ));
            selection.file = Some(record.clone());
            selection.record = Some((record, text));
        }
        Ok(selection)
    }

    /// Returns whether the server loads a copy of the selected file.
    pub fn is_copy(&self) -> bool {
        self.record.as_ref().is_some_and(|(path, _)| self.file.as_ref() == Some(path))
    }

    /// Returns whether a file is selected, but there is no record that the server has used it.
    pub fn is_unused(&self) -> bool {
        self.record.as_ref().is_some_and(|(path, _)| !path.exists())
    }

    /// Compares the selection with the [`SELECTION_RECORD`] of earlier runs. If the data directory is
    /// new, that file may be in any of the `volumes`.
    ///
    /// # Errors
    /// Fails if the server has lost its selected file, or the directory with its copy and its data.
    pub fn check_history(
        &self,
        variables: &EnvVariables,
        volumes: &[PathBuf],
    ) -> Result<(), String> {
        if self.missing.is_none() && self.record.is_none() {
            return Ok(());
        }
        let data = match &self.file {
            Some(_) if self.is_copy() => None,
            Some(file) => data_directory(file, variables),
            None => directories::data_directory(variables),
        };
        let Some(data) = data else { return Ok(()) };
        let mut directories = vec![data.clone()];
        if StoredDataFormat::of(DirectoryRole::Data, &data) != StoredDataFormat::ZkAgent {
            directories.extend(unused_data::find(volumes));
        }

        for directory in &directories {
            let record = directory.join(SELECTION_RECORD);
            if let Some(missing) = &self.missing
                && record.exists()
            {
                return Err(format!(
                    "{missing}, but {} shows that the server has used such a file; mount it, or \
                     unset the variable to run without its members and security settings",
                    record.display()
                ));
            }
            // The paths inside a copy are outdated if the operator has moved the data.
            let is_copy = record.metadata().is_ok_and(|file| file.len() > 0);
            if is_copy && !is_same_path(directory, &data) {
                return Err(format!(
                    "the server would start in {}, without its data in {}; set dataDir and \
                     dataLogDir in {} to use that data, or delete {record} to start without it",
                    data.display(),
                    directory.display(),
                    selected_path(variables).display(),
                    record = record.display()
                ));
            }
        }
        Ok(())
    }

    /// Writes the [`SELECTION_RECORD`]. Returns a warning if that fails but the server does not load it.
    ///
    /// # Errors
    /// Fails if the copy on which the server runs cannot be written.
    pub fn save(&self) -> Result<Option<String>, String> {
        let Some((path, text)) = &self.record else { return Ok(None) };
        // A container must be able to restart on a full volume.
        if fs::read(path).is_ok_and(|old| old == *text) {
            return Ok(None);
        }
        let directory = path.parent().expect("the record is in the data directory");
        // The selected file may contain passwords.
        let written = create_dirs(directory).and_then(|()| {
            write_with_mode(path, 0o600, |file| file.write_all(text)).map_err(io_error)
        });
        match written.map_err(|error| path_error(path, "ZOOCFGDIR", &error)) {
            Err(error) if self.is_copy() => Err(error),
            written => Ok(written.err()),
        }
    }

    /// Returns a warning if the server does not use the selected file.
    ///
    /// # Errors
    /// Fails if that file has members or a security feature that the server lacks.
    pub fn check_rejected(
        &self,
        applied: &ConfigWithJavaOptions,
    ) -> Result<Option<String>, String> {
        let Some((file, explanation)) = &self.rejected else { return Ok(None) };
        let unused = ConfigWithJavaOptions::read(file, &EnvVariables::new());
        match unused.and_then(|unused| applied.missing_essential_key(&unused)) {
            Some(key) => Err(format!("{explanation}, and would run without its {key}")),
            None => Ok(Some(format!("{explanation}, so the file has no effect"))),
        }
    }
}

/// A server whose data is in the directories of the default configuration.
struct ExistingServer {
    config: ConfigWithJavaOptions,
    is_mounted: bool,
    data: PathBuf,
    log: PathBuf,
    /// Whether the selected file's data directory has a different `myid`.
    has_other_id: bool,
}

impl ExistingServer {
    fn find(
        default: &Path,
        is_mounted: bool,
        selected: &ConfigWithJavaOptions,
        variables: &EnvVariables,
    ) -> Option<ExistingServer> {
        let has_files = |role, directory: &Path| {
            StoredDataFormat::of(role, directory) == StoredDataFormat::ZkAgent
        };
        let config = ConfigWithJavaOptions::read(default, variables)?;
        let [data, mut log] = config.directories()?;
        if !has_files(DirectoryRole::Data, &data) {
            return None;
        }

        let mut has_other_id = false;
        if let Some([named_data, named_log]) = selected.directories() {
            has_other_id = stored_id(&named_data).is_some_and(|id| Some(id) != stored_id(&data));
            // Several containers may share a volume, each with its own file and directory.
            let has_run_there = has_files(DirectoryRole::Data, &named_data)
                && named_data.join(SELECTION_RECORD).exists();
            if has_run_there && !is_same_path(&named_data, &data) {
                return None;
            }
            if !has_files(DirectoryRole::Log, &log) && has_files(DirectoryRole::Log, &named_log) {
                log = named_log;
            }
        }
        Some(ExistingServer { config, is_mounted, data, log, has_other_id })
    }

    fn shares_directories_with(&self, selected: &ConfigWithJavaOptions) -> bool {
        selected.directories().is_some_and(|[data, log]| {
            is_same_path(&data, &self.data) && is_same_path(&log, &self.log)
        })
    }

    fn directory_remedy(&self) -> String {
        format!(
            "set dataDir={} and dataLogDir={} in the file, or move the data",
            self.data.display(),
            self.log.display()
        )
    }

    /// Returns the contents of `file`, with this server's directories in place of its own.
    fn with_own_directories(&self, file: &Path) -> Result<Vec<u8>, String> {
        let bytes = fs::read(file).map_err(|error| error.to_string())?;
        let mut document = PropertiesDocument::parse(&bytes)?;
        document.set(names::DATA_DIR, &self.data.to_string_lossy());
        document.set(names::DATA_LOG_DIR, &self.log.to_string_lossy());
        Ok(document.bytes())
    }

    /// Returns why the server can use neither the selected file nor a copy of it.
    fn directory_conflict(&self, selected: &ConfigWithJavaOptions) -> Option<String> {
        if self.shares_directories_with(selected) || !selected.has_members() {
            return None;
        }
        let reason = if self.has_other_id {
            "it names a data directory with a different myid"
        } else if selected.enables_any(&["reconfigEnabled", names::DYNAMIC_CONFIG_FILE]) {
            // A reconfig would change only the copy, which the next startup replaces.
            "it has a dynamic membership and names other directories"
        } else {
            return None;
        };
        Some(format!("{reason}; {}", self.directory_remedy()))
    }

    /// Returns why the settings in `text` would stop the server, change its members, drop a
    /// protection or lock out its clients.
    fn settings_conflict(
        &self,
        file: &Path,
        text: &[u8],
        variables: &EnvVariables,
    ) -> Option<String> {
        let selected = ConfigWithJavaOptions::of(text, variables)?;
        if let Err(refusal) = applied_settings::validate(file, text, variables) {
            // An unknown key is refused only if it may be a misspelled protection.
            let is_known = keys::find(refusal.key()).is_some() || refusal.key() == "myid";
            return is_known.then(|| refusal.to_string());
        }
        if let Err(refusal) = ignored_variables::check_mounted(&selected, variables) {
            return Some(refusal);
        }
        if self.is_mounted
            && let Some(key) = selected.missing_essential_key(&self.config)
        {
            return Some(format!("it lacks {key}; add that setting to the file"));
        }
        if let Some(key) = selected.disabled_protection(&self.config) {
            return Some(format!(
                "it relaxes {key}; start once with the previous value in the file"
            ));
        }
        if selected.has_members()
            && selected.enables_any(&["reconfigEnabled"])
            && file.parent().is_some_and(|directory| access(directory, AccessFlags::W_OK).is_err())
        {
            return Some("it sets reconfigEnabled; make its directory writable".to_owned());
        }
        if let Some(reason) = self.client_conflict(&selected) {
            return Some(reason);
        }

        // The generated file is outdated if the operator has removed the variables since.
        let is_current = self.is_mounted
            || EnvironmentSettings::from_variables(variables, &[])
                .is_ok_and(|requested| requested.has_members());
        let changes_members =
            self.config.is_ensemble() && selected.peer_addresses() != self.config.peer_addresses();
        (is_current && changes_members)
            .then(|| "it lists different members; correct its server.N lines".to_owned())
    }

    /// Returns why the server's current clients could no longer log in or connect.
    fn client_conflict(&self, selected: &ConfigWithJavaOptions) -> Option<String> {
        let user_keys = [names::JAAS_FILE, names::SASL_USERS];
        if !selected.enables_any(&user_keys)
            && let Some(key) = user_keys.iter().find(|key| self.config.value(key).is_some())
        {
            return Some(format!("it lacks {key}; add that setting to the file"));
        }
        // A file that adds members or a protection cannot be ignored, so its ports apply too.
        if self.config.missing_essential_key(selected).is_some() {
            return None;
        }
        let before = self.config.client_endpoints()?;
        let after = selected.client_endpoints()?;
        [(before.plain, after.plain), (before.secure, after.secure)].into_iter().find_map(
            |(old, new)| {
                let port = old?.port;
                new.is_none_or(|new| new.port != port).then(|| {
                    format!("it closes client port {port}; start once with that port in the file")
                })
            },
        )
    }
}

fn data_directory(file: &Path, variables: &EnvVariables) -> Option<PathBuf> {
    ConfigWithJavaOptions::read(file, variables)?.directories().map(|[data, _]| data)
}

/// Returns a warning if the directory that the server does not use holds data too.
fn hidden_data_warning(used: Option<&Path>, unused: Option<&Path>) -> Option<String> {
    let (used, unused) = used.zip(unused)?;
    let has_data = StoredDataFormat::of(DirectoryRole::Data, unused) != StoredDataFormat::None;
    (has_data && !is_same_path(used, unused)).then(|| {
        format!(
            "the server uses {}, but {} holds data too; check which data your clients need, and \
             move the other data and its transaction log out of the volumes",
            used.display(),
            unused.display()
        )
    })
}

fn is_same_path(left: &Path, right: &Path) -> bool {
    let resolve = |path: &Path| path.canonicalize().unwrap_or_else(|_| path.to_owned());
    resolve(left) == resolve(right)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn reconfig_needs_a_writable_directory() {
        let volume = tempfile::tempdir().unwrap();
        let data = volume.path();
        fs::write(data.join("myid"), "1").unwrap();
        let text = format!(
            "dataDir={}\nclientPort=2181\ninitLimit=5\nsyncLimit=2\nreconfigEnabled=true\n\
             server.1=127.0.0.1:1:2\nserver.2=127.0.0.1:3:4\n",
            data.display()
        );
        let variables = EnvVariables::new();
        let server = ExistingServer {
            config: ConfigWithJavaOptions::of(text.as_bytes(), &variables).unwrap(),
            is_mounted: true,
            data: data.to_owned(),
            log: data.to_owned(),
            has_other_id: false,
        };
        let conflict =
            |file| server.settings_conflict(&data.join(file), text.as_bytes(), &variables);
        assert_eq!(conflict("zoo.cfg"), None);
        // Unlike a read-only directory, a missing one is unwritable for root too.
        assert!(conflict("missing/zoo.cfg").unwrap().contains("make its directory writable"));
    }
}
