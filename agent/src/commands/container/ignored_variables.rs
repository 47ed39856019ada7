//! Prevents startup if a variable that configures members or security would be ignored.
//!
//! This can happen when `zoo.cfg` is mounted, or when Confluent's Java options are set without any
//! other Confluent variable.

use std::collections::BTreeMap;
use std::path::Path;

use zk_config::names;

use super::applied_settings::ConfigWithJavaOptions;
use super::image_variables::{EnvironmentSettings, JAVA_OPTIONS};
use super::{
    EnvVarSetting, EnvVariables, membership_file, mounted_file, secure, servers, unknown_variables,
    variable_error, variables,
};
use crate::settings::keys;

/// The other variables whose words `kafka-run-class`, `zkServer.sh` or an image's script passes to
/// Java. They are meant for tuning the JVM, so their options are checked but not applied.
const JVM_VARIABLES: [&str; 14] = [
    "KAFKA_HEAP_OPTS",
    "KAFKA_JVM_PERFORMANCE_OPTS",
    "KAFKA_GC_LOG_OPTS",
    "KAFKA_JMX_OPTS",
    "KAFKA_JMX_HOSTNAME",
    "KAFKA_LOG4J_OPTS",
    "JAVA_DEBUG_OPTS",
    "ZK_SERVER_HEAP",
    "ZOO_HEAP_SIZE",
    "JMXAUTH",
    "JMXHOSTNAME",
    "JMXLOCALONLY",
    "JMXLOG4J",
    "JMXSSL",
];

/// The variables that open a JMX port. The scripts pass them to Java in the same way.
const JMX_PORT_VARIABLES: [&str; 3] = ["JMXPORT", "JMX_PORT", "KAFKA_JMX_PORT"];

/// Checks the configuration that was generated from the variables.
///
/// # Errors
/// Fails if it lacks members, a directory or a security feature that a variable requests.
pub fn check_generated(text: &str, requested: &mut EnvironmentSettings) -> Result<(), String> {
    let Some(applied) = ConfigWithJavaOptions::of(text.as_bytes(), &requested.variables) else {
        return Ok(());
    };
    unknown_variables::check(requested, &applied, false)?;
    if let Some((variable, _)) = secure::requires_login(&requested.variables)?
        && !secure::is_on(&requested.variables, secure::SASL)?
        && !applied.requires_login()
    {
        let remedy =
            format!("set ${}=yes and configure users, or unset this variable", secure::SASL);
        return Err(variable_error(
            variable,
            "this variable forbids anonymous clients, but no login is required",
            &remedy,
        ));
    }

    if let Some(error) = &requested.admin_switch_error
        && applied.implies_admin_port()
    {
        return Err(error.clone());
    }
    let has_admin_port =
        applied.value("admin.enableServer").is_some_and(|value| value.eq_ignore_ascii_case("true"));
    if has_admin_port && applied.value("admin.serverAddress").is_none() {
        let hint = "the admin port listens only on 127.0.0.1; to reach it from outside the \
                    container, add admin.serverAddress=0.0.0.0 to $ZOO_CFG_EXTRA";
        requested.warnings.push(hint.to_owned());
    }

    if let Some(ignored) =
        requested.unused.iter().find(|setting| applied.lacks(&setting.key, &setting.value))
    {
        let reason = format!(
            "this variable sets {}, but has no effect without a $ZOOKEEPER_* variable",
            ignored.key
        );
        let remedy = "move that option to $JVMFLAGS, or remove it";
        return Err(variable_error(&ignored.variable, &reason, remedy));
    }
    Ok(())
}

/// Checks a mounted file, which is used instead of the variables.
///
/// # Errors
/// Fails if the file lacks members or a security feature that a variable requests.
pub fn check_mounted(
    applied: &ConfigWithJavaOptions,
    variables: &EnvVariables,
) -> Result<(), String> {
    let refusal = |variable: &str, key: &str| {
        let reason = format!("a mounted zoo.cfg is used instead, and it has no {key}");
        Err(variable_error(
            variable,
            &reason,
            "add that setting to the file, or unset the variable",
        ))
    };
    for (switch, keys) in secure::SWITCHED_KEYS {
        if secure::is_on(variables, switch)? && !applied.enables_any(keys) {
            return refusal(switch, keys[0]);
        }
    }
    if let Some((variable, may_be_off)) = secure::requires_login(variables)? {
        let is_decided =
            |key: &&str| applied.enables_any(&[key]) || may_be_off && applied.value(key).is_some();
        if !names::LOGIN_REQUIREMENTS.iter().any(is_decided) {
            return refusal(variable, names::REQUIRE_SASL);
        }
    }

    let requested = EnvironmentSettings::from_variables(variables, &[])?;
    unknown_variables::check(&requested, applied, true)?;
    let extra: Vec<_> = requested
        .extra
        .iter()
        .filter_map(|entry| {
            Some(EnvVarSetting::new(&entry.key, entry.value.as_ref()?, "ZOO_CFG_EXTRA"))
        })
        .collect();
    let mut all = requested.settings.iter().chain(&requested.unused).chain(&extra);
    if let Some(ignored) = all.find(|setting| applied.lacks(&setting.key, &setting.value)) {
        return refusal(&ignored.variable, &ignored.key);
    }

    let list = requested.variables.get("ZOO_SERVERS").map_or("", |list| list.trim());
    let has_several = membership_file::file(list).is_some()
        || servers::lines(list).is_ok_and(|lines| lines.len() > 1);
    if has_several && !applied.has_members() {
        let name = if variables.contains_key("ZOO_SERVERS") { "ZOO" } else { "ZOOKEEPER" };
        return refusal(&format!("{name}_SERVERS"), "server.N");
    }
    Ok(())
}

/// Returns a warning for each ignored Java option in the variables that the server itself does not
/// read.
///
/// # Errors
/// Fails if the server could lack a protection without the option.
pub fn check_java_options(
    applied: &ConfigWithJavaOptions,
    variables: &EnvVariables,
) -> Result<Vec<String>, String> {
    let mut warnings = Vec::new();
    for name in JAVA_OPTIONS.into_iter().chain(JVM_VARIABLES).chain(JMX_PORT_VARIABLES) {
        let Some(flags) = variables::get(variables, name) else { continue };
        if JMX_PORT_VARIABLES.contains(&name) {
            warnings.push(variable_error(name, keys::NO_JMX, keys::NO_JMX_REMEDY));
        }
        let options = keys::JavaOptions::of_variable(name, flags);
        if !JAVA_OPTIONS.contains(&name) {
            warnings.extend(check_unapplied_options(name, &options.properties, applied)?);
        }
        for option in options.ignored {
            let message = option.to_string();
            if option.may_drop_protection(|key| applied.value(key)) {
                return Err(message);
            }
            warnings.push(message);
        }
    }
    Ok(warnings)
}

/// Returns a warning for each setting in a variable that the server does not apply.
///
/// # Errors
/// Fails if the server lacks a security feature that one of the options enables.
fn check_unapplied_options(
    variable: &str,
    options: &[keys::JavaOption],
    applied: &ConfigWithJavaOptions,
) -> Result<Vec<String>, String> {
    let mut warnings = Vec::new();
    // Java uses the last occurrence of an option.
    let settings: BTreeMap<_, _> =
        options.iter().map(|option| (option.key(), option.value.as_str())).collect();
    for (key, value) in settings {
        let reason = format!("this variable sets {key}, but the container does not apply it");
        let message = variable_error(variable, &reason, "copy that option to $SERVER_JVMFLAGS");
        if applied.lacks(key, value) {
            return Err(message);
        }
        if keys::find(key).is_some() && applied.value(key) != Some(value) {
            warnings.push(message);
        }
    }
    Ok(warnings)
}

/// Returns the remedy for a file without `dataDir`, which the server will reject.
///
/// Such a file results from a command that appends to the official image's generated `zoo.cfg`.
pub fn fragment_warning(file: &Path, applied: &ConfigWithJavaOptions) -> Option<String> {
    applied.value("dataDir").is_none().then(|| {
        format!(
            "{} replaces the generated configuration; if your command appends settings to this \
             file, move them to $ZOO_CFG_EXTRA",
            file.display()
        )
    })
}

/// Checks a `zoo.cfg` in a directory that the server does not read, and returns a warning for it.
///
/// # Errors
/// Fails if the file is unreadable, or has members or a security feature that the server lacks.
pub fn check_unused_file(
    directory: &Path,
    applied: &ConfigWithJavaOptions,
) -> Result<Option<String>, String> {
    let file = directory.join("zoo.cfg");
    if !mounted_file::exists(&file)? {
        return Ok(None);
    }
    let name = file.display();
    let remedy = format!("to use it, set ZOO_CONF_DIR={}", directory.display());
    let ignored = ConfigWithJavaOptions::read(&file, &EnvVariables::new())
        .and_then(|unused| applied.missing_essential_key(&unused));
    match ignored {
        Some(key) => {
            Err(format!("{name} sets {key}, but the server does not read this file; {remedy}"))
        }
        None => Ok(Some(format!("{name} has no effect; {remedy}"))),
    }
}
