//! Extracts settings from the Java options in environment variables.

/// The variables that hold Java options, in the order in which they reach Java under `zkServer.sh`.
///
/// The flag is true for variables that the JVM reads itself. These are called shared, because they
/// are often set for every program on a host.
pub const OPTION_VARIABLES: [(&str, bool); 5] = [
    ("JAVA_TOOL_OPTIONS", true),
    ("JDK_JAVA_OPTIONS", true),
    ("SERVER_JVMFLAGS", false),
    ("JVMFLAGS", false),
    ("_JAVA_OPTIONS", true),
];

/// The prefixes of the Java properties that a ZooKeeper server reads.
const SERVER_PROPERTY_PREFIXES: [&str; 6] = [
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
pub fn key_from_option(option: &str) -> &str {
    option.strip_prefix("zookeeper.").unwrap_or(option)
}

/// Returns the name and value of each `-Dname=value` option in `flags`, in order.
pub fn defined_properties(flags: &str) -> impl DoubleEndedIterator<Item = (&str, &str)> {
    flags.split_whitespace().filter_map(|flag| flag.strip_prefix("-D")?.split_once('='))
}

/// Collects the server's options from all [`OPTION_VARIABLES`], in order. The `variable` callback
/// looks up an environment variable.
pub fn options(variable: impl Fn(&str) -> String) -> Vec<(String, String)> {
    let mut all = Vec::new();
    for (name, is_shared) in OPTION_VARIABLES {
        let flags = if is_shared { unquote_options(&variable(name)) } else { variable(name) };
        let is_for_server = |name: &str| {
            !is_shared || SERVER_PROPERTY_PREFIXES.iter().any(|prefix| name.starts_with(prefix))
        };
        let server_options = defined_properties(&flags)
            .filter(|(name, _)| is_for_server(name) && !CLIENT_PROPERTIES.contains(name));
        all.extend(server_options.map(|(name, value)| (name.to_owned(), value.to_owned())));
    }
    all
}

/// Removes the quotes around complete options, as the JVM does in the variables that it reads.
fn unquote_options(flags: &str) -> String {
    let mut options = Vec::new();
    for flag in flags.split_whitespace() {
        let unquoted =
            ['"', '\''].into_iter().find_map(|quote| flag.strip_prefix(quote)?.strip_suffix(quote));
        options.push(unquoted.unwrap_or(flag));
    }
    options.join(" ")
}

/// Returns the subset of [`options`] that may be meant for other programs: a client's connection
/// string, and the options that only appear in shared variables.
pub fn shared_options(variable: impl Fn(&str) -> String) -> Vec<(String, String)> {
    let is_shared = |name: &str| OPTION_VARIABLES.contains(&(name, true));
    let dedicated = options(|name| if is_shared(name) { String::new() } else { variable(name) });
    options(&variable)
        .into_iter()
        .filter(|option| !dedicated.contains(option) || is_connection_string(option))
        .collect()
}

/// Returns whether an option is an application's list of `host:port` pairs. A list of ensemble
/// members would have two ports for each host.
fn is_connection_string((name, value): &(String, String)) -> bool {
    name == "zookeeper.servers" && value.split(',').all(|server| server.matches(':').count() == 1)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_connection_string_is_shared_in_any_variable() {
        for (servers, is_shared) in [("a:2181,b:2181", true), ("a:2888:3888,b:2888:3888", false)] {
            let shared = shared_options(|_| format!("-Dzookeeper.servers={servers}"));
            assert_eq!(!shared.is_empty(), is_shared, "{servers}");
        }
    }

    #[test]
    fn an_option_in_javas_own_variables_may_be_quoted() {
        let all = options(|name| match name {
            "JAVA_TOOL_OPTIONS" => "\"-Djute.a=1\" '-Djute.b=2' -Djute.c=it's".to_owned(),
            _ => String::new(),
        });
        let values: Vec<_> = all.iter().map(|(_, value)| value.as_str()).collect();
        assert_eq!(values, ["1", "2", "it's"]);
    }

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
