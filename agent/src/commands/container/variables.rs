//! Recognizes Kubernetes service links, and reads the server ID and the configuration directories.

use std::path::{Path, PathBuf};

use super::{CONF_DIR, EnvVariables, conflict_error, variable_error};

pub const ID_REMEDY: &str = "set it to the N of this server's server.N line";

/// Returns the trimmed value of a variable, unless it is empty.
pub fn get<'a>(variables: &'a EnvVariables, name: &str) -> Option<&'a str> {
    variables.get(name).map(|value| value.trim()).filter(|value| !value.is_empty())
}

/// Returns the image's configuration directory.
pub fn conf_dir(variables: &EnvVariables) -> &Path {
    Path::new(get(variables, "ZOO_CONF_DIR").unwrap_or(CONF_DIR))
}

/// Returns the directory in which `zkServer.sh` would look for its scripts and configuration file.
pub fn script_dir(variables: &EnvVariables) -> &Path {
    get(variables, "ZOOCFGDIR").map_or(conf_dir(variables), Path::new)
}

/// Returns the configuration file that `zkServer.sh` would load.
pub fn selected_path(variables: &EnvVariables) -> PathBuf {
    script_dir(variables).join(get(variables, "ZOOCFG").unwrap_or("zoo.cfg"))
}

/// Returns whether Kubernetes generated the variable for a Service. For a Service named `zoo` or
/// `zookeeper`, these variables look like settings.
pub fn is_service_link(name: &str, value: &str) -> bool {
    let words: Vec<&str> = name.split('_').collect();
    let is_port = |words: &[&str]| {
        words[0] == "PORT" && words[1].parse::<u16>().is_ok() && ["TCP", "UDP"].contains(&words[2])
    };
    value.starts_with("tcp://")
        || name.ends_with("_SERVICE_HOST")
        || words.windows(2).any(|words| words == ["SERVICE", "PORT"])
        || words.windows(3).any(is_port)
}

/// Parses the server ID from the values of `ZOO_MY_ID` and `ZOO_SERVER_ID`.
///
/// # Errors
/// Fails if a value is not a whole number, or if both are set and differ.
pub fn id(official: Option<&str>, other: Option<&str>) -> Result<Option<i64>, String> {
    let parse = |name: &str, text: Option<&str>| {
        let Some(text) = text else { return Ok(None) };
        let refuse = |_| variable_error(&format!("{name}={text}"), "not a whole number", ID_REMEDY);
        text.parse::<i64>().map(Some).map_err(refuse)
    };
    let official = parse("ZOO_MY_ID", official)?;
    let other = parse("ZOO_SERVER_ID", other)?;
    match (official, other) {
        (Some(my_id), Some(server_id)) if my_id != server_id => Err(conflict_error(
            &format!("ZOO_SERVER_ID={server_id}"),
            &format!("$ZOO_MY_ID is {my_id}"),
        )),
        _ => Ok(official.or(other)),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_number_may_have_two_names() {
        assert_eq!(id(None, None), Ok(None));
        assert_eq!(id(None, Some("2")), Ok(Some(2)));
        assert_eq!(id(Some("2"), Some("2")), Ok(Some(2)));
        assert!(id(Some("1"), Some("2")).unwrap_err().starts_with("$ZOO_SERVER_ID=2: "));
        assert!(
            id(Some("one"), None).unwrap_err().starts_with("$ZOO_MY_ID=one: not a whole number; ")
        );
    }
}
