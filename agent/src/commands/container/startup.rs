//! Prepares the configuration, and runs the checks that precede the server's startup.

use std::collections::BTreeSet;
use std::fs;
use std::path::Path;

use zk_config::names;

use super::applied_settings::{self, ConfigWithJavaOptions};
use super::selected_file::ConfigSelection;
use super::variables::{self, conf_dir, script_dir};
use super::{
    BITNAMI_CONF_DIR, ContainerHost, EnvVariables, PreparedConfig, generate, health,
    ignored_variables, image_variables, java_env, ownership, path_error, preserved_variables,
    unused_data, volumes, write_first_id,
};
use crate::disk::files::create_dirs;

/// Writes the configuration file and `myid`, and checks that no essential variable is ignored.
pub fn prepare(variables: &EnvVariables, host: &ContainerHost) -> Result<PreparedConfig, String> {
    let mut prepared = configure(variables, host)?;
    let applied = ConfigWithJavaOptions::read(&prepared.config, variables);
    if let Some(directories) = applied.and_then(|applied| applied.directories()) {
        prepared.warnings.extend(unused_data::warning(&directories, &host.volumes));
    }
    Ok(prepared)
}

/// Prepares the configuration, with the JAAS file of `java.env` if the server can use it.
///
/// Releases up to 0.1.1 started without that file, so an unusable one causes only a warning.
pub(super) fn configure(
    variables: &EnvVariables,
    host: &ContainerHost,
) -> Result<PreparedConfig, String> {
    let variables = &preserved_variables::restore(variables);
    let directories = [script_dir(variables), Path::new(BITNAMI_CONF_DIR)];
    let Some((script, jaas)) = directories.into_iter().find_map(java_env::jaas_file) else {
        return write_and_check(variables, host);
    };
    let script = script.display();
    let problem = match configure_with_jaas_file(&jaas, variables, host) {
        Ok(Some(prepared)) => {
            return Ok(prepared
                .with_warning(format!("loading the JAAS file {jaas}, which {script} names")));
        }
        Ok(None) => return write_and_check(variables, host),
        Err(problem) => problem,
    };
    let remark = format!("cannot use the JAAS file that {script} names: {problem}");
    match write_and_check(variables, host) {
        Ok(prepared) => Ok(prepared.with_warning(remark)),
        Err(refusal) if refusal == problem => Err(refusal),
        Err(refusal) => Err(format!("{remark}; ignoring that file also fails: {refusal}")),
    }
}

/// Returns `None` if a variable or the configuration file already names a JAAS file.
fn configure_with_jaas_file(
    jaas: &str,
    variables: &EnvVariables,
    host: &ContainerHost,
) -> Result<Option<PreparedConfig>, String> {
    let names_jaas_file = |text: &[u8]| {
        ConfigWithJavaOptions::of(text, variables)
            .is_some_and(|config| config.value(names::JAAS_FILE).is_some())
    };
    if names_jaas_file(b"") {
        return Ok(None);
    }
    let given = variables::get(variables, java_env::SERVER_FLAGS).unwrap_or_default();
    let flags = format!("-D{}={jaas} {given}", names::JAAS_FILE);
    let mut extended = variables.clone();
    extended.insert(java_env::SERVER_FLAGS.to_owned(), flags.clone());

    let prepared = write_and_check(&extended, host)?;
    let text = fs::read(&prepared.config)
        .map_err(|error| format!("{}: {error}", prepared.config.display()))?;
    if names_jaas_file(&text) {
        return Ok(None);
    }
    applied_settings::validate(&prepared.config, &text, &extended)
        .map_err(|refusal| refusal.to_string())?;
    Ok(Some(PreparedConfig { server_flags: Some(flags), ..prepared }))
}

fn write_and_check(
    variables: &EnvVariables,
    host: &ContainerHost,
) -> Result<PreparedConfig, String> {
    let selection = ConfigSelection::find(variables)?;
    selection.check_history(variables, &host.volumes)?;
    let is_mounted = selection.file.is_some();
    let mut prepared = match &selection.file {
        Some(file) => PreparedConfig::new(
            file.clone(),
            image_variables::overridden_variable_warnings(variables, file, selection.is_copy()),
        ),
        None => generate(variables, host, &[])?,
    };
    prepared.warnings.extend(selection.warnings.clone());
    prepared.warnings.extend(selection.save()?);

    // The server itself reports an invalid file, invalid directories and a missing ID.
    let Some(applied) = ConfigWithJavaOptions::read(&prepared.config, variables) else {
        return Ok(prepared);
    };
    prepared.warnings.extend(selection.check_rejected(&applied)?);
    if is_mounted {
        ignored_variables::check_mounted(&applied, variables)?;
        prepared.warnings.extend(ignored_variables::fragment_warning(&prepared.config, &applied));
    } else {
        prepared
            .warnings
            .extend(ignored_variables::check_unused_file(Path::new(BITNAMI_CONF_DIR), &applied)?);
    }
    prepared.warnings.extend(ignored_variables::check_java_options(&applied, variables)?);
    let script_directories =
        BTreeSet::from([conf_dir(variables), script_dir(variables), Path::new(BITNAMI_CONF_DIR)]);
    for directory in &script_directories {
        prepared.warnings.extend(java_env::check(directory, &applied, variables)?);
    }
    prepared.warnings.extend(java_env::missing_login_warning(&script_directories, &applied));

    let Some([data, log]) = applied.directories() else { return Ok(prepared) };
    prepared.warnings.extend(volumes::parent_mount_warning(&data));
    for used in BTreeSet::from([&data, &log]) {
        ownership::check(used)?;
        prepared.warnings.extend(volumes::missing_volume_warning(used));
    }
    if is_mounted {
        prepared.warnings.extend(write_first_id(&data, variables).err());
    }

    if let Some(runtime) = health::fallback_runtime_directory(&applied, variables) {
        match create_dirs(&runtime) {
            Ok(()) => prepared.runtime_directory = Some(runtime),
            Err(error) => {
                prepared.warnings.push(path_error(&runtime, health::RUNTIME_DIRECTORY, &error))
            }
        }
    }
    Ok(prepared)
}
