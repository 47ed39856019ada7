//! Finds the mounted configuration file, including one that `ZOOCFGDIR` and `ZOOCFG` select.
//!
//! A selected file always applies. Without these variables, a server uses the *default
//! configuration*: the `zoo.cfg` in `ZOO_CONF_DIR`, or else the generated file. A server that has
//! run that way refuses a selected file that would lose its data, its members or its protections.

use std::fs;
use std::io::Write;
use std::path::{Path, PathBuf};

use zk_config::names::{DATA_DIR, DATA_LOG_DIR, DYNAMIC_CONFIG_FILE};
use zk_config::stored_data::{DirectoryRole, SELECTION_RECORD, StoredDataFormat};
use zk_wire::properties::PropertiesDocument;

use super::applied_settings::ConfigWithJavaOptions;
use super::mounted_file::is_same_path;
use super::variables::{self, conf_dir, selected_path};
use super::{EnvVariables, directories, mounted_file, path_error, unused_data, write_text};
use crate::disk::files::{create_dirs, write_with_mode};

/// The outcome of the search for a mounted configuration file.
pub struct ConfigSelection<'a> {
    variables: &'a EnvVariables,
    /// The mounted `zoo.cfg` of the default configuration, if there is one.
    default: Option<PathBuf>,
    /// The file that the variables select in place of the default, which may be missing.
    selected: Option<PathBuf>,
    /// The file that the server loads, or `None` if the configuration is generated.
    pub file: Option<PathBuf>,
    /// The data and log directories, if `file` is the record instead of the selected file.
    recorded: Option<[PathBuf; 2]>,
}

impl ConfigSelection<'_> {
    /// Chooses the file without writing anything.
    ///
    /// # Errors
    /// Fails if a file is unreadable.
    pub fn find(variables: &EnvVariables) -> Result<ConfigSelection<'_>, String> {
        let default = conf_dir(variables).join("zoo.cfg");
        let selected = Some(selected_path(variables)).filter(|selected| {
            !is_same_path(selected, &default)
                && !directories::generated_file(variables)
                    .is_some_and(|generated| is_same_path(selected, &generated))
        });
        let default = mounted_file::exists(&default)?.then_some(default);
        let file = match &selected {
            Some(selected) if mounted_file::exists(selected)? => Some(selected.clone()),
            _ => default.clone(),
        };
        let mut selection = ConfigSelection { variables, default, selected, file, recorded: None };
        selection.recorded = selection.recorded_directories();
        if let Some([data, _]) = &selection.recorded {
            selection.file = Some(data.join(SELECTION_RECORD));
        }
        Ok(selection)
    }

    /// Returns the data and log directories of a server that an earlier release ran on a copy of
    /// the selected file, unless that file names them. The copy is the [`SELECTION_RECORD`].
    fn recorded_directories(&self) -> Option<[PathBuf; 2]> {
        let read = |file: &Path| ConfigWithJavaOptions::read(file, self.variables)?.directories();
        let selected = self.selected.as_ref().filter(|_| self.file == self.selected)?;
        let [data, _] = read(&self.default_file()?)?;
        let record = Some(data.join(SELECTION_RECORD)).filter(has_contents)?;
        let [_, log] = read(&record)?;

        let config = ConfigWithJavaOptions::read(selected, self.variables)?;
        let named = config.directories();
        let is_settled = named.is_some_and(|[named_data, named_log]| {
            if is_same_path(&named_data, &data) {
                is_same_path(&named_log, &log)
            } else {
                has_run_in(&named_data)
            }
        });
        let has_data = has_files(DirectoryRole::Data, &data) && has_files(DirectoryRole::Log, &log);
        // A reconfig would change only the copy, which the next startup replaces.
        let is_dynamic =
            config.has_members() && config.enables_any(&["reconfigEnabled", DYNAMIC_CONFIG_FILE]);
        (has_data && !is_settled && !is_dynamic).then_some([data, log])
    }

    fn default_file(&self) -> Option<PathBuf> {
        self.default.clone().or_else(|| directories::generated_file(self.variables))
    }

    /// Compares the selection with the server's earlier runs, whose data may be in any of the
    /// `volumes`. Returns a warning if the selected file is missing, or if the server runs on a copy of it.
    ///
    /// # Errors
    /// Fails if the server has lost its selected file, or if that file does not fit the server.
    pub fn check(&self, volumes: &[PathBuf]) -> Result<Option<String>, String> {
        let Some(selected) = &self.selected else { return Ok(None) };
        let has_name = variables::get(self.variables, "ZOOCFG").is_some();
        let variable = if has_name { "ZOOCFG" } else { "ZOOCFGDIR" };
        let subject = format!("${variable} selects {}", selected.display());
        if let Some([data, log]) = &self.recorded {
            update_copy(selected, data, log).map_err(|error| format!("{subject}: {error}"))?;
            let remedy = directory_remedy(data, log);
            return Ok(Some(format!("{subject}, but the server keeps its directories; {remedy}")));
        }
        if self.file == self.selected {
            let conflict = self.conflict(selected, volumes);
            return conflict.map_or(Ok(None), |conflict| Err(format!("{subject}, {conflict}")));
        }

        let data = match &self.default {
            Some(file) => ConfigWithJavaOptions::read(file, self.variables)
                .and_then(|config| config.directories())
                .map(|[data, _]| data),
            None => directories::data_directory(self.variables),
        };
        match data.and_then(|data| records(&data, volumes).pop()) {
            Some(record) => Err(format!(
                "{subject}, which does not exist, but {} shows that the server has used such a \
                 file; mount it, or unset the variable to run without its members and security \
                 settings",
                record.display()
            )),
            None => Ok(Some(format!(
                "{subject}, which does not exist; mount it, or unset the variable"
            ))),
        }
    }

    /// Writes an empty [`SELECTION_RECORD`] in `data` if the server uses a selected file.
    ///
    /// # Errors
    /// Fails if the data directory is not writable.
    pub fn save(&self, config: &ConfigWithJavaOptions, data: &Path) -> Result<(), String> {
        let may_create = config.value("datadir.autocreate").is_none()
            || config.enables_any(&["datadir.autocreate"]);
        if self.selected.is_none() || self.file != self.selected || !(may_create || data.exists()) {
            return Ok(());
        }
        let record = data.join(SELECTION_RECORD);
        let directory = record.parent().expect("the record is in the data directory");
        let written = create_dirs(directory).and_then(|()| write_text(&record, ""));
        written.map_err(|error| path_error(&record, "ZOOCFGDIR", &error))
    }

    /// Returns what the server would lose with the `selected` file, and the lines that prevent it.
    /// The server itself reports an invalid file.
    fn conflict(&self, selected: &Path, volumes: &[PathBuf]) -> Option<String> {
        let config = ConfigWithJavaOptions::read(selected, self.variables)?;
        let [data, log] = config.directories()?;
        let has_record = data.join(SELECTION_RECORD).exists();
        let copies = records(&data, volumes).into_iter().filter(has_contents);

        for file in copies.chain(self.default_file()) {
            let Some(previous) = ConfigWithJavaOptions::read(&file, self.variables) else {
                continue;
            };
            let Some([mut old_data, old_log]) = previous.directories() else { continue };
            if file.ends_with(SELECTION_RECORD) {
                // The operator may have moved the data, together with the record.
                old_data = file.parent()?.parent()?.to_owned();
            }
            let hides_data = !is_same_path(&old_data, &data);
            // Several containers may share a volume, each with its own file and directory.
            let has_own_data = hides_data && has_run_in(&data);
            if has_own_data || !has_files(DirectoryRole::Data, &old_data) {
                continue;
            }
            let kept_log = if has_files(DirectoryRole::Log, &old_log) { &old_log } else { &log };
            if hides_data || kept_log != &log && !has_files(DirectoryRole::Log, &log) {
                let remedy = directory_remedy(&old_data, kept_log);
                return Some(format!("which would hide this server's data; {remedy}"));
            }
            let lines = config.dropped_lines(&previous);
            if !has_record && !lines.is_empty() {
                return Some(format!(
                    "which would drop members or a protection that {} has; start the server once \
                     with these lines in the selected file: {}",
                    file.display(),
                    lines.join(" ")
                ));
            }
        }
        None
    }
}

fn directory_remedy(data: &Path, log: &Path) -> String {
    format!(
        "set dataDir={} and dataLogDir={} in the file, or move the data to the directories that the \
         file names",
        data.display(),
        log.display()
    )
}

/// Stores the `selected` file with these directories as the record, so that its edits apply.
fn update_copy(selected: &Path, data: &Path, log: &Path) -> Result<(), String> {
    let mut copy =
        PropertiesDocument::parse(&fs::read(selected).map_err(|error| error.to_string())?)?;
    copy.set(DATA_DIR, &data.to_string_lossy());
    copy.set(DATA_LOG_DIR, &log.to_string_lossy());
    let record = data.join(SELECTION_RECORD);
    // A container must be able to restart on a full volume.
    if fs::read(&record).is_ok_and(|old| old == copy.bytes()) {
        return Ok(());
    }
    // The file may contain passwords.
    write_with_mode(&record, 0o600, |file| file.write_all(&copy.bytes()))
        .map_err(|error| error.to_string())
}

/// Returns the record in `data`. If that directory is new, also returns those in the `volumes`.
fn records(data: &Path, volumes: &[PathBuf]) -> Vec<PathBuf> {
    let mut directories = vec![data.to_owned()];
    if !has_files(DirectoryRole::Data, data) {
        directories.extend(unused_data::find(volumes));
    }
    let records = directories.iter().map(|directory| directory.join(SELECTION_RECORD));
    records.filter(|record| record.exists()).collect()
}

/// Returns whether a record is a copy of the selected file, on which the server has run.
fn has_contents(record: &impl AsRef<Path>) -> bool {
    record.as_ref().metadata().is_ok_and(|file| file.len() > 0)
}

/// Returns whether a server with a selected file has its data in this directory.
fn has_run_in(data: &Path) -> bool {
    has_files(DirectoryRole::Data, data) && data.join(SELECTION_RECORD).exists()
}

fn has_files(role: DirectoryRole, directory: &Path) -> bool {
    StoredDataFormat::of(role, directory) == StoredDataFormat::ZkAgent
}
