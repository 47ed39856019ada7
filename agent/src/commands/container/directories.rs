//! Chooses the data directory and the transaction log directory.
//!
//! `ZOO_DATA_DIR` and `ZOO_DATA_LOG_DIR` always apply. Their Confluent aliases and `_FILE` forms
//! prevent startup if they would switch the server away from its existing data.

use std::path::{Path, PathBuf};

use zk_config::stored_data::{DirectoryRole, StoredDataFormat};

use super::conflict_error;
use super::image_variables::EnvironmentSettings;
use super::secure::value;
use super::volumes::{LAYOUTS, MountedVolumes, variable_suffix};
use super::{EnvVariables, GENERATED_FILE, variable_error};
use crate::settings::paths;

/// Returns the data directory and the log directory.
///
/// # Errors
/// Fails if a path is malformed, or if the server would start empty although data exists elsewhere.
pub fn choose(requested: &mut EnvironmentSettings) -> Result<[PathBuf; 2], String> {
    let data = choose_one(requested, DirectoryRole::Data, "/data")?;
    let log = choose_one(requested, DirectoryRole::Log, "/datalog")?;
    let [data, log] = match MountedVolumes::find() {
        Some(volumes) => volumes.apply(requested, [data, log])?,
        None => [data, log],
    };
    if !overrides_other_volumes(requested)? {
        check_other_volumes(&data, &LAYOUTS.map(|[_, other, _]| Path::new(other)))?;
    }
    Ok([data, log])
}

/// Returns the path of the generated configuration file, if the variables are valid.
pub fn generated_file(variables: &EnvVariables) -> Option<PathBuf> {
    Some(data_directory(variables)?.join(GENERATED_FILE))
}

/// Returns the data directory of the generated configuration, if the variables are valid.
pub fn data_directory(variables: &EnvVariables) -> Option<PathBuf> {
    let [data, _] = choose(&mut EnvironmentSettings::from_variables(variables, &[]).ok()?).ok()?;
    Some(data)
}

/// Returns whether the operator has chosen the data directory over other images' volumes.
///
/// Confluent's image ignores `ZOOKEEPER_DATA_DIR`, so that variable may never have had an effect.
fn overrides_other_volumes(requested: &EnvironmentSettings) -> Result<bool, String> {
    Ok(value(&requested.variables, "ZOO_DATA_DIR")?.is_some())
}

/// Chooses one directory from the variables that can set it.
pub fn choose_one(
    requested: &mut EnvironmentSettings,
    role: DirectoryRole,
    default: &str,
) -> Result<PathBuf, String> {
    let key = role.key();
    let suffix = variable_suffix(role);
    let stored = |path: &str| StoredDataFormat::of(role, Path::new(path));
    let official = format!("ZOO_{suffix}");
    let confluent = format!("ZOOKEEPER_{suffix}");
    let original =
        requested.variables.get(&official).map_or(default, |value| value.trim()).to_owned();

    let (variable, chosen) =
        match (value(&requested.variables, &official)?, value(&requested.variables, &confluent)?) {
            (Some(own), Some(other)) if own != other => {
                let reason = format!("${official} is {own}");
                if !role.is_stored_in(Path::new(&own)) && role.is_stored_in(Path::new(&other)) {
                    let reason = format!("this directory holds data, but {reason}");
                    return Err(conflict_error(&format!("{confluent}={other}"), &reason));
                }
                requested.warn_ignored(&confluent, &reason);
                (format!("{official}_FILE"), own)
            }
            (_, Some(other)) => (confluent, other),
            (own, None) => (format!("{official}_FILE"), own.unwrap_or_else(|| original.clone())),
        };

    if stored(&original) > stored(&chosen) {
        let reason = format!("the server would start without its data in {original}");
        let remedy = format!("replace this variable with {official}={original}, or move the data");
        return Err(variable_error(&variable, &reason, &remedy));
    }
    if stored(&original) == StoredDataFormat::ZkAgent && Path::new(&original) != Path::new(&chosen)
    {
        let warning = format!("${variable} selects {chosen}, but {original} holds data too");
        requested.warnings.push(warning);
    }

    // Drop a Confluent Java option that would point the server away from its data.
    let hides_data = requested
        .settings
        .iter()
        .position(|setting| setting.key == key && stored(&chosen) > stored(&setting.value));
    if let Some(option) = hides_data.map(|index| requested.settings.remove(index)) {
        requested.warnings.push(format!(
            "${}: {key} has no effect because the data is in {chosen}; remove it",
            option.variable
        ));
    }

    match paths::find_mistake(&chosen) {
        Some((reason, remedy)) if !Path::new(&chosen).exists() => {
            Err(variable_error(&format!("{official}={chosen}"), reason, remedy))
        }
        _ => Ok(PathBuf::from(chosen)),
    }
}

/// Refuses to start with an empty data directory if another image's volume contains data. The
/// server would otherwise appear to have lost everything.
pub fn check_other_volumes(data: &Path, others: &[&Path]) -> Result<(), String> {
    let has_data = |directory: &Path| DirectoryRole::Data.is_stored_in(directory);
    let Some(other) = others.iter().find(|other| has_data(other) && !has_data(data)) else {
        return Ok(());
    };
    let reason = format!("not set, but {} holds data", other.display());
    let remedy = "set it to that directory, and set $ZOO_DATA_LOG_DIR to the log directory";
    Err(variable_error("ZOO_DATA_DIR", &reason, remedy))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_the_official_variable_overrides_other_volumes() {
        for (name, expected) in [("ZOO_DATA_DIR", true), ("ZOOKEEPER_DATA_DIR", false)] {
            let variables = [(name.to_owned(), "/elsewhere".to_owned())];
            let requested = EnvironmentSettings::from_variables(&variables.into(), &[]).unwrap();
            assert_eq!(overrides_other_volumes(&requested), Ok(expected), "{name}");
        }
    }
}
