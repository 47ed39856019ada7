//! Applies the Java options of the scripts that `zkServer.sh` would run, such as `java.env`.
//!
//! The scripts are read but not run, so one that the reader does not understand prevents startup.
//! Their options are put at the start of `SERVER_JVMFLAGS`, so that the container's own
//! `SERVER_JVMFLAGS` and `JVMFLAGS` take precedence.

use std::collections::BTreeMap;
use std::path::Path;

use zk_config::shell::{SCRIPTS, ScriptError, ShellVariables};

use super::applied_settings::java_options;
use super::variables::{self, conf_dir, script_dir, selected_path};
use super::{BITNAMI_CONF_DIR, EnvVariables, mounted_file};
use crate::settings::keys;

/// The variable for the options that only the server gets.
pub const SERVER_FLAGS: &str = "SERVER_JVMFLAGS";

/// Adds the options of the mounted scripts to `variables`. Returns a remark for the operator if
/// there are any.
///
/// # Errors
/// Fails if a script is unreadable or not understood, or if it contradicts the environment about
/// the configuration file or a security feature.
pub fn apply(variables: &mut EnvVariables) -> Result<Option<String>, String> {
    let mut directories =
        vec![Path::new(BITNAMI_CONF_DIR), conf_dir(variables), script_dir(variables)];
    directories.dedup_by(|left, right| mounted_file::is_same_path(left, right));
    let mut sources = Vec::new();
    let mut options = Vec::new();
    for directory in directories {
        let found = read_options(directory, variables)?;
        let is_used = |other: &Path| mounted_file::is_same_path(other, script_dir(variables));
        let is_bypassed = !is_used(directory) && !is_used(conf_dir(variables));
        if is_bypassed
            && !server_options(&[(SERVER_FLAGS.to_owned(), found.clone())].into()).is_empty()
        {
            return Err(format!(
                "a script such as java.env in {} sets ZooKeeper options, but $ZOOCFGDIR selects \
                 another directory; move the options that you need to the environment variable \
                 {SERVER_FLAGS}, and remove the script",
                directory.display()
            ));
        }
        if !found.is_empty() {
            sources.push(directory.display().to_string());
            options.push(found);
        }
    }
    if sources.is_empty() {
        return Ok(None);
    }

    let scripted = options.join(" ");
    let inherited = server_options(variables);
    let given = variables::get(variables, SERVER_FLAGS).unwrap_or_default();
    variables.insert(SERVER_FLAGS.to_owned(), format!("{scripted} {given}"));
    let applied = server_options(variables);
    let scripted = server_options(&[(SERVER_FLAGS.to_owned(), scripted)].into());
    for (key, value) in scripted.iter().chain(&inherited) {
        if keys::is_essential(key, value) && !keys::is_essential(key, &applied[key]) {
            return Err(format!(
                "a script such as java.env and the container's environment disagree about {key}; \
                 remove that option from one of them"
            ));
        }
    }
    let scripts = SCRIPTS.join(" or ");
    Ok(Some(format!("applying the Java options of {scripts} in {}", sources.join(" and "))))
}

/// Returns the options that the scripts in one directory assign, separated by spaces.
fn read_options(directory: &Path, variables: &EnvVariables) -> Result<String, String> {
    let refuse = |error: ScriptError| {
        format!(
            "{error}; the container does not run scripts, so move the script's -D options to the \
             environment variable {SERVER_FLAGS} and remove the script"
        )
    };
    let mut inherited = variables.clone();
    for name in ["ZOOCFGDIR", "ZOO_CONF_DIR"] {
        inherited.insert(name.to_owned(), directory.display().to_string());
    }
    let mut shell = ShellVariables::new(inherited, "");
    let selection = |shell: &ShellVariables| {
        let names = ["ZOOCFGDIR", "ZOOCFG"];
        let values = names.map(|name| (name.to_owned(), shell.get(name).to_owned())).into();
        (script_dir(&values).to_owned(), selected_path(&values))
    };
    let unchanged =
        [selection(&shell), (script_dir(variables).to_owned(), selected_path(variables))];

    for script in SCRIPTS.map(|name| directory.join(name)) {
        let name = script.display().to_string();
        shell.read(&name, &mounted_file::read(&script)?).map_err(refuse)?;
        let selected = selection(&shell);
        if !unchanged.contains(&selected) {
            return Err(format!(
                "{name} selects another configuration; set ZOOCFGDIR={} and ZOOCFG={} in the \
                 container's environment",
                selected.0.display(),
                selected.1.display()
            ));
        }
    }
    let names = keys::OPTION_VARIABLES.map(|(name, _)| name);
    shell.check_java_options(&names).map_err(refuse)?;
    let options = shell.java_options(&names);
    // The path may depend on a variable that only zkEnv.sh defines.
    let is_missing =
        |word: &&&str| keys::option_file(word).is_some_and(|file| !Path::new(file).is_file());
    if let Some(word) = options.iter().find(is_missing) {
        return Err(format!(
            "{}: this line names a file of Java options that does not exist; write its absolute \
             path without variables",
            shell.location_of(word).unwrap_or_default()
        ));
    }
    Ok(options.join(" "))
}

/// Returns the last value that the Java options in `variables` give to each key.
fn server_options(variables: &EnvVariables) -> BTreeMap<String, String> {
    let options = java_options(variables).options.properties;
    options.into_iter().map(|option| (option.key().to_owned(), option.value)).collect()
}
