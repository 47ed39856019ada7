//! The Java options in the environment that set keys.

/// The variables, in the order in which Java gets them from `zkServer.sh`. Those that Java itself
/// reads are marked: they are often set for all programs of a host.
pub const OPTION_VARIABLES: [(&str, bool); 5] = [
    ("JAVA_TOOL_OPTIONS", true),
    ("JDK_JAVA_OPTIONS", true),
    ("SERVER_JVMFLAGS", false),
    ("JVMFLAGS", false),
    ("_JAVA_OPTIONS", true),
];

/// The beginnings of the properties that Apache's server reads.
const OF_THE_SERVER: [&str; 6] = [
    "zookeeper.",
    "java.security.auth.",
    "java.security.krb5.",
    "jute.",
    "znode.",
    "readonlymode.",
];

/// Properties of ZooKeeper's client whose names look like `server.N` lines.
const CLIENT_PROPERTIES: [&str; 2] = ["zookeeper.server.principal", "zookeeper.server.realm"];

/// Returns the key that a Java option sets.
pub fn key_in(option: &str) -> &str {
    option.strip_prefix("zookeeper.").unwrap_or(option)
}

/// Name and value of each `-Dname=value` in a list of options, in order.
pub fn defined(flags: &str) -> impl DoubleEndedIterator<Item = (&str, &str)> {
    flags.split_whitespace().filter_map(|it| it.strip_prefix("-D")?.split_once('='))
}

/// The options of all variables, in order. `variable` returns the value of a variable.
pub fn options(variable: impl Fn(&str) -> String) -> Vec<(String, String)> {
    let mut all = Vec::new();
    for (name, is_shared) in OPTION_VARIABLES {
        let flags = variable(name);
        let is_ours =
            |name: &str| !is_shared || OF_THE_SERVER.iter().any(|it| name.starts_with(it));
        let ours =
            defined(&flags).filter(|(name, _)| is_ours(name) && !CLIENT_PROPERTIES.contains(name));
        all.extend(ours.map(|(name, value)| (name.to_owned(), value.to_owned())));
    }
    all
}

/// Returns the subset of [`options`] that only appears in variables shared with other programs.
pub fn shared_options(variable: impl Fn(&str) -> String) -> Vec<(String, String)> {
    let is_shared = |name: &str| OPTION_VARIABLES.contains(&(name, true));
    let dedicated = options(|name| if is_shared(name) { String::new() } else { variable(name) });
    options(&variable).into_iter().filter(|option| !dedicated.contains(option)).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn of_javas_own_variables_only_the_servers_options_count() {
        let all = options(|name| match name {
            "JAVA_TOOL_OPTIONS" => "-Xmx1g -DdataDir=/a -Dzookeeper.skipACL=yes".to_owned(),
            "JVMFLAGS" => "-DskipACL=no -Dzookeeper.server.principal=zk".to_owned(),
            _ => String::new(),
        });
        let all: Vec<_> = all.iter().map(|(name, value)| format!("{name}={value}")).collect();
        assert_eq!(all, ["zookeeper.skipACL=yes", "skipACL=no"]);
    }
}
