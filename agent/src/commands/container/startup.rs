//! Prepares the configuration, and runs the checks that precede the server's startup.

use std::collections::BTreeSet;
use std::path::Path;

use super::applied_settings::ConfigWithJavaOptions;
use super::selected_file::ConfigSelection;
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
        let is_explicit = variables.get("ZOO_DATA_DIR").is_some_and(|dir| !dir.is_empty())
            || ConfigSelection::find(variables)?.file.is_some();
        prepared.warnings.extend(unused_data::check(&directories, &host.volumes, is_explicit)?);
    }
    Ok(prepared)
}

/// Prepares the configuration, with the Java options of scripts such as `java.env`.
pub(super) fn configure(
    variables: &EnvVariables,
    host: &ContainerHost,
) -> Result<PreparedConfig, String> {
    let mut variables = preserved_variables::restore(variables);
    let Some(remark) = java_env::apply(&mut variables)? else {
        return write_and_check(&variables, host);
    };
    let prepared =
        write_and_check(&variables, host).map_err(|refusal| format!("{refusal} ({remark})"))?;
    let server_flags = variables.remove(java_env::SERVER_FLAGS);
    Ok(PreparedConfig { server_flags, ..prepared.with_warning(remark) })
}

fn write_and_check(
    variables: &EnvVariables,
    host: &ContainerHost,
) -> Result<PreparedConfig, String> {
    let selection = ConfigSelection::find(variables)?;
    let missing_file_warning = selection.check(&host.volumes)?;
    let is_mounted = selection.file.is_some();
    let mut prepared = match &selection.file {
        Some(file) => PreparedConfig::new(
            file.clone(),
            image_variables::overridden_variable_warnings(variables, file),
        ),
        None => generate(variables, host, &[])?,
    };
    prepared.warnings.extend(missing_file_warning);

    // The server itself reports an invalid file, invalid directories and a missing ID.
    let Some(applied) = ConfigWithJavaOptions::read(&prepared.config, variables) else {
        return Ok(prepared);
    };
    if is_mounted {
        ignored_variables::check_mounted(&applied, variables)?;
        prepared.warnings.extend(ignored_variables::fragment_warning(&prepared.config, &applied));
    } else {
        prepared
            .warnings
            .extend(ignored_variables::check_unused_file(Path::new(BITNAMI_CONF_DIR), &applied)?);
    }
    prepared.warnings.extend(ignored_variables::check_java_options(&applied, variables)?);

    let Some([data, log]) = applied.directories() else { return Ok(prepared) };
    prepared.warnings.extend(volumes::parent_mount_warning(&data));
    for used in BTreeSet::from([&data, &log]) {
        ownership::check(used)?;
        prepared.warnings.extend(volumes::missing_volume_warning(used));
    }
    if is_mounted {
        prepared.warnings.extend(write_first_id(&data, variables).err());
        prepared.warnings.extend(selection.save(&applied, &data).err());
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
