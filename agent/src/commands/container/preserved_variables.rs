//! Restores variables such as `ZOO_CFG_ssl.clientAuth`, whose names the BusyBox shell discards.
//!
//! The image's `environment.sh` copies each `NAME=value` into a variable with a valid name.

use super::EnvVariables;

/// Returns whether the variable holds a copy of another variable.
pub fn is_copy(name: &str) -> bool {
    name.starts_with("PRESERVED_ZOO")
}

/// Replaces each copy with its original variable, unless the original is still set.
pub fn restore(variables: &EnvVariables) -> EnvVariables {
    let (copies, mut restored): (EnvVariables, EnvVariables) =
        variables.clone().into_iter().partition(|(name, _)| is_copy(name));
    for (name, value) in copies.values().filter_map(|copy| copy.split_once('=')) {
        restored.entry(name.to_owned()).or_insert_with(|| value.to_owned());
    }
    restored
}
