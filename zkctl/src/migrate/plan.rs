//! Plans the conversion of an Apache server's settings. Pure, except for the `judge` callback.
//!
//! Keys are kept unchanged, except for those that name directories. Java properties become keys.
//! The warning of `check-config` for a key is added to its row.

use std::collections::{BTreeMap, BTreeSet};
use std::path::{Path, PathBuf};

use zk_wire::properties::{self, is_secret};

use super::scripts::Scripts;
use crate::failure::{Failure, Result, exit};

/// Parts of the names of security keys. If zk-agent lacks the feature of such a key, nothing is
/// migrated.
const PROTECTION: &[&str] = &[
    "ssl",
    "secureClientPort",
    "quorum.auth",
    "authProvider",
    "sessionRequireClientSASLAuth",
    "enforce.auth",
    "sslQuorum",
    "java.security.auth.login.config",
];

/// Fragments of the warnings for features that zk-agent lacks. A key that is merely unused
/// protected nothing.
const LACKS: &[&str] = &["no effect yet", "later", "not known", "no such key", "unknown"];

/// Properties without the prefix `zookeeper.` that Apache's server reads.
const UNPREFIXED: &[&str] =
    &["jute.maxbuffer", "readonlymode.enabled", "java.security.auth.login.config"];

/// Prefixes of the logging properties that Apache's start script sets.
const LOGS: &[&str] = &["log.", "root.logger", "console.", "tracelog.", "jmx.", "logback."];

/// What becomes of a key.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Fate {
    /// It stays.
    Kept,
    /// It gets another value, or was a Java property.
    Renamed,
    /// It has no effect.
    Ignored,
    /// The migration stops because the server could not read the file that it names.
    Unreadable,
    /// The migration stops because of it.
    Unsupported,
}

impl Fate {
    /// The name in the table.
    pub fn name(self) -> &'static str {
        match self {
            Fate::Kept => "kept",
            Fate::Renamed => "renamed",
            Fate::Ignored => "ignored",
            Fate::Unreadable => "unreadable",
            Fate::Unsupported => "unsupported",
        }
    }
}

/// A row of the table.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Row {
    /// The key, as Apache's server has it.
    pub key: String,
    /// Its value there.
    pub value: String,
    /// What becomes of it.
    pub fate: Fate,
    /// The new value, or the reason.
    pub remark: String,
}

/// The settings of an Apache server as they were found.
#[derive(Clone, Debug, Default)]
pub struct Found {
    /// The keys of zoo.cfg in order; of duplicates the last one.
    pub keys: Vec<(String, String)>,
    /// The `-Dname=value` options; of duplicates the last one.
    pub properties: Vec<(String, String)>,
    /// Other JVM options.
    pub options: Vec<String>,
    /// The scripts that set the options.
    pub scripts: Scripts,
    /// The members of the dynamic file, if there is one.
    pub dynamic: Option<String>,
}

impl Found {
    /// Parses zoo.cfg. The Java options are those of the running server, or else those of the
    /// `scripts`.
    pub fn parse(config: &str, scripts: Scripts, running: Option<&[String]>) -> Result<Found> {
        let entries = properties::parse(config)
            .map_err(|error| Failure::new(exit::FAILED, format!("zoo.cfg: {error}")))?;
        let mut keys: Vec<(String, String)> = Vec::new();
        for entry in entries {
            keys.retain(|(key, _)| *key != entry.key);
            keys.push((entry.key, entry.value.trim().to_owned()));
        }
        let mut found = Found { keys, ..Found::default() };
        for word in running.map_or_else(|| scripts.options(), <[String]>::to_vec) {
            match word.strip_prefix("-D").and_then(|text| text.split_once('=')) {
                Some((name, value)) if scripts.doubt(name).is_none() => {
                    found.properties.retain(|(before, _)| before != name);
                    found.properties.push((name.to_owned(), value.to_owned()));
                }
                _ => found.options.push(word),
            }
        }
        found.scripts = scripts;
        Ok(found)
    }

    /// The value of a key.
    pub fn value(&self, key: &str) -> Option<&str> {
        let found = self.keys.iter().find(|(name, _)| name == key);
        found.map(|(_, value)| value.as_str()).filter(|value| !value.is_empty())
    }

    /// Whether the server is a member of an ensemble, and so needs a myid.
    pub fn is_member(&self) -> bool {
        let lines = self.keys.iter().filter(|(key, _)| key.starts_with("server.")).count();
        let dynamic = self.dynamic.as_deref().unwrap_or("").lines();
        lines + dynamic.filter(|line| line.trim_start().starts_with("server.")).count() > 1
    }

    /// The voters in the list.
    pub fn voters(&self) -> usize {
        let dynamic =
            self.dynamic.as_deref().unwrap_or("").lines().filter_map(|line| line.split_once('='));
        let all =
            self.keys.iter().map(|(key, value)| (key.as_str(), value.as_str())).chain(dynamic);
        all.filter(|(key, value)| {
            key.trim().starts_with("server.") && !value.to_lowercase().contains(":observer")
        })
        .count()
    }

    /// The client port, in the keys or in the line of a server.
    pub fn client_port(&self, id: Option<i64>) -> Option<u16> {
        let own = id.map(|id| format!("server.{id}"));
        let lines = self.keys.iter().filter(|(key, _)| Some(key) == own.as_ref());
        let dynamic = self.dynamic.as_deref().unwrap_or("");
        let listed = dynamic.lines().filter_map(|line| line.split_once('='));
        let listed = listed.filter(|(key, _)| Some(*key) == own.as_deref());
        let clients = lines.map(|(_, value)| value.as_str()).chain(listed.map(|(_, value)| value));
        let mut ports = clients.filter_map(|value| {
            let client = value.split(';').nth(1)?;
            client.rsplit(':').next()?.trim().parse().ok()
        });
        ports.next().or_else(|| self.value("clientPort")?.parse().ok())
    }

    /// Where clients on this host connect, and whether they have to speak TLS there.
    pub fn address(&self, id: Option<i64>) -> (String, bool) {
        let secure = self.value("secureClientPort").and_then(|port| port.parse().ok());
        let (port, key, tls) = match (self.client_port(id).filter(|port| *port != 0), secure) {
            (None, Some(port)) => (port, "secureClientPortAddress", true),
            (port, _) => (port.unwrap_or(2181), "clientPortAddress", false),
        };
        let host = self.value(key).filter(|host| *host != "0.0.0.0");
        (format!("{}:{port}", host.unwrap_or("127.0.0.1")), tls)
    }
}

/// The result of `check-config`.
pub enum Judgement {
    /// The refused line (0 for the whole file), and the message.
    Refused(usize, String),
    /// Accepted, with key and text of each warning.
    Taken(Vec<(String, String)>),
}

/// The new settings, and the table of what became of the old ones.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Plan {
    /// The lines of the new file.
    pub lines: Vec<String>,
    /// The table.
    pub rows: Vec<Row>,
}

impl Plan {
    /// The text of the new file.
    pub fn text(&self) -> String {
        self.lines.iter().map(|line| format!("{line}\n")).collect()
    }

    /// Whether something stops the migration.
    pub fn stops(&self) -> bool {
        self.rows.iter().any(|row| matches!(row.fate, Fate::Unsupported | Fate::Unreadable))
    }
}

fn escaped(value: &str) -> String {
    value.replace('\\', "\\\\")
}

/// The paths that zk-agent will use.
pub struct Destination {
    /// The data directory.
    pub data: PathBuf,
    /// The dynamic file, where there is one.
    pub dynamic: Option<PathBuf>,
}

/// Makes a plan. Each line that `judge` refuses is removed, until it accepts the rest.
pub fn plan(
    found: &Found,
    places: &Destination,
    judge: &mut dyn FnMut(&str) -> Result<Judgement>,
) -> Result<Plan> {
    let mut rows: Vec<Row> = Vec::new();
    // Each line with the row it belongs to.
    let mut lines: Vec<(String, usize)> = Vec::new();
    let data = places.data.display().to_string();
    for (key, value) in &found.keys {
        let (fate, new, remark) = match key.as_str() {
            "dataDir" => (Fate::Renamed, Some(data.clone()), data.clone()),
            "dataLogDir" => (Fate::Renamed, None, format!("{data}: logs stand with the snapshots")),
            "dynamicConfigFile" => match &places.dynamic {
                Some(path) => {
                    let path = path.display().to_string();
                    (Fate::Renamed, Some(path.clone()), path)
                }
                None => {
                    // Without the member list the server would start standalone and accept its own
                    // writes.
                    let why = "no such file, neither beside zoo.cfg nor in the folder above; write \
                               its whole path into zoo.cfg";
                    (Fate::Unsupported, None, why.to_owned())
                }
            },
            _ => (Fate::Kept, Some(value.clone()), String::new()),
        };
        if let Some(new) = new {
            lines.push((format!("{key}={}", escaped(&new)), rows.len()));
        }
        rows.push(Row { key: key.clone(), value: value.clone(), fate, remark });
    }
    add_properties(found, &mut rows, &mut lines);
    let warnings = loop {
        let text: String = lines.iter().map(|(line, _)| format!("{line}\n")).collect();
        match judge(&text)? {
            Judgement::Taken(warnings) => break warnings,
            Judgement::Refused(number, why) => {
                let Some(at) = number.checked_sub(1).filter(|at| *at < lines.len()) else {
                    let row = Row {
                        key: "zoo.cfg".to_owned(),
                        value: String::new(),
                        fate: Fate::Unsupported,
                        remark: why,
                    };
                    rows.push(row);
                    break Vec::new();
                };
                let (_, row) = lines.remove(at);
                (rows[row].fate, rows[row].remark) = (Fate::Unsupported, why);
            }
        }
    };
    let warned: BTreeMap<String, String> = warnings.into_iter().collect();
    let mut without = BTreeSet::new();
    for (line, row) in &lines {
        let key = line.split('=').next().unwrap_or_default();
        let Some(text) = warned.get(key) else { continue };
        let row = &mut rows[*row];
        if let Some(fate) = without_effect(&row.key, text) {
            row.fate = fate;
            without.insert(line.clone());
        }
        row.remark.clone_from(text);
    }
    // Keys without effect stay in the file, for a migration back by hand.
    Ok(Plan { lines: lines.into_iter().map(|(line, _)| line).collect(), rows })
}

/// The fate of a key whose warning means "no effect"; `None` for other warnings.
fn without_effect(key: &str, warning: &str) -> Option<Fate> {
    let no_effect = ["no effect", "later", "is none of", "not known", "unknown"];
    if !no_effect.iter().any(|words| warning.contains(words)) {
        return None;
    }
    let protects = PROTECTION.iter().any(|start| key.contains(start));
    let lacks = LACKS.iter().any(|words| warning.contains(words));
    Some(if protects && lacks { Fate::Unsupported } else { Fate::Ignored })
}

/// Turns Java properties into keys. zoo.cfg takes precedence, as in Apache's server.
fn add_properties(found: &Found, rows: &mut Vec<Row>, lines: &mut Vec<(String, usize)>) {
    for (name, value) in &found.properties {
        let key = name.strip_prefix("zookeeper.").unwrap_or(name);
        let row = |fate: Fate, remark: String| Row {
            key: format!("-D{name}"),
            value: found.scripts.shown(value),
            fate,
            remark,
        };
        let is_read = name.starts_with("zookeeper.") || UNPREFIXED.contains(&name.as_str());
        if name.starts_with("java.security.krb5.") {
            let place = "KRB5_CONFIG in /etc/zk-agent/zoo.env names another file";
            rows.push(row(Fate::Ignored, format!("Kerberos reads /etc/krb5.conf; {place}")));
        } else if !is_read || LOGS.iter().any(|start| key.starts_with(start)) {
            rows.push(row(Fate::Ignored, "a matter of the Java virtual machine".to_owned()));
        } else if found.value(key).is_some() {
            rows.push(row(Fate::Ignored, format!("zoo.cfg sets {key}")));
        } else if let Some(doubt) = found.scripts.doubt(value) {
            rows.push(row(Fate::Unsupported, doubt.to_string()));
        } else {
            lines.push((format!("{key}={}", escaped(value)), rows.len()));
            rows.push(row(Fate::Renamed, format!("{key} in zoo.cfg")));
        }
    }
    for option in &found.options {
        let shown = found.scripts.shown(option);
        let key = match is_secret(&shown) {
            true => shown.split('=').next().unwrap_or_default().to_owned(),
            false => shown,
        };
        // An unresolved word may expand to any option, and an unresolved -D to any property.
        let may_set = !option.starts_with('-') || option.starts_with("-D");
        let (fate, remark) = match found.scripts.doubt(option).filter(|_| may_set) {
            Some(doubt) => (Fate::Unsupported, doubt.to_string()),
            None => (Fate::Ignored, "a matter of the Java virtual machine".to_owned()),
        };
        rows.push(Row { key, value: String::new(), fate, remark });
    }
}

/// Parses the output of `zk-agent check-config FILE`: a refusal is `FILE:LINE: key..` on standard
/// error, a warning is `# warning: FILE:LINE: key: text` on standard output.
pub fn judgement(file: &Path, code: i32, out: &str, error: &str) -> Judgement {
    let place = format!("{}:", file.display());
    if code != 0 {
        let said = error.lines().last().unwrap_or("").to_owned();
        let rest = said.split_once(&place).map(|(_, rest)| rest.to_owned());
        let number = rest.as_deref().and_then(|rest| rest.split(':').next()?.trim().parse().ok());
        let words = match (number, rest) {
            (Some(_), Some(rest)) => {
                rest.split_once(": ").map_or(rest.clone(), |(_, w)| w.to_owned())
            }
            _ => said,
        };
        return Judgement::Refused(number.unwrap_or(0), words);
    }
    let warnings = out.lines().filter_map(|line| {
        let line = line.strip_prefix("# warning: ")?;
        let (_, rest) = line.split_once(": ")?;
        let (key, text) = rest.split_once(": ")?;
        Some((key.to_owned(), text.to_owned()))
    });
    Judgement::Taken(warnings.collect())
}

#[cfg(test)]
mod tests {
    use super::*;

    const CONFIG: &str = "# c\ntickTime=2000\ndataDir=/tmp/zookeeper\ndataLogDir=/log\n\
        clientPort=2181\nforceSync = no\nbogus=1\nsslQuorum=true\nclientPort=2199\n";
    fn scripts(text: &str) -> Scripts {
        let mut scripts = Scripts::new("/conf");
        scripts.read("java.env", text);
        scripts
    }

    const ENVIRONMENT: &str = "JAVA=/usr/bin/java\nJAVA_OPTS=\"-Xmx1g -Dzookeeper.skipACL=yes \
        -Dfoo=1 -Dzookeeper.forceSync=yes -Djute.maxbuffer=0x200000\"\n";

    fn fate<'a>(plan: &'a Plan, key: &str) -> &'a Row {
        plan.rows.iter().find(|row| row.key == key).unwrap_or_else(|| panic!("{key}: {plan:?}"))
    }

    #[test]
    fn each_key_has_a_fate() {
        let found = Found::parse(CONFIG, scripts(ENVIRONMENT), None).unwrap();
        assert_eq!(found.client_port(None), Some(2199));
        let places = Destination { data: "/new".into(), dynamic: None };
        let mut asked = 0;
        let plan = plan(&found, &places, &mut |text| {
            asked += 1;
            let at = text.lines().position(|line| line.starts_with("sslQuorum"));
            Ok(match at {
                Some(at) => Judgement::Refused(at + 1, "sslQuorum=true: later".to_owned()),
                None => Judgement::Taken(vec![("bogus".to_owned(), "has no effect".to_owned())]),
            })
        })
        .unwrap();
        assert_eq!(asked, 2);
        assert!(plan.stops());
        let fates = [
            ("tickTime", Fate::Kept),
            ("dataDir", Fate::Renamed),
            ("dataLogDir", Fate::Renamed),
            ("bogus", Fate::Ignored),
            ("sslQuorum", Fate::Unsupported),
            ("-Xmx1g", Fate::Ignored),
            ("-Dfoo", Fate::Ignored),
            ("-Dzookeeper.forceSync", Fate::Ignored),
            ("-Dzookeeper.skipACL", Fate::Renamed),
            ("-Djute.maxbuffer", Fate::Renamed),
        ];
        for (key, wanted) in fates {
            assert_eq!(fate(&plan, key).fate, wanted, "{key}");
        }
        assert_eq!(
            plan.text(),
            "tickTime=2000\ndataDir=/new\nforceSync=no\nbogus=1\nclientPort=2199\nskipACL=yes\n\
             jute.maxbuffer=0x200000\n"
        );
    }

    #[test]
    fn protection_is_not_dropped_in_silence() {
        let found = Found::parse(
            "dataDir=/d\nsecureClientPort=2281\nssl.quorum.keyStore.location=/q\n\
             authProvider.1=org.example.Own\nssl.sslProvider=JDK\n",
            scripts(
                "JVMFLAGS=\"-Dzookeeper.ssl.keyStore.location=/k -Djava.security.krb5.conf=/r \
                 -Djava.security.auth.login.config=/j\"",
            ),
            None,
        )
        .unwrap();
        let places = Destination { data: "/new".into(), dynamic: None };
        let warnings = [
            ("ssl.quorum.keyStore.location", "has no effect yet: TLS between servers comes later"),
            ("authProvider.1", "has no effect: this class is not known here"),
            ("ssl.sslProvider", "has no effect: a matter of the Java virtual machine"),
        ];
        let warnings = warnings.map(|(key, text)| (key.to_owned(), text.to_owned())).to_vec();
        let plan = plan(&found, &places, &mut |_| Ok(Judgement::Taken(warnings.clone()))).unwrap();
        for (key, wanted) in [
            ("ssl.quorum.keyStore.location", Fate::Unsupported),
            ("authProvider.1", Fate::Unsupported),
            ("ssl.sslProvider", Fate::Ignored),
            ("secureClientPort", Fate::Kept),
            ("-Dzookeeper.ssl.keyStore.location", Fate::Renamed),
            ("-Djava.security.auth.login.config", Fate::Renamed),
            ("-Djava.security.krb5.conf", Fate::Ignored),
        ] {
            assert_eq!(fate(&plan, key).fate, wanted, "{key}");
        }
        let text = plan.text();
        assert!(text.contains("\nssl.keyStore.location=/k\n"), "{text}");
        assert!(text.ends_with("\njava.security.auth.login.config=/j\n"), "{text}");
    }

    #[test]
    fn what_is_not_known_stops_the_migration() {
        let flags = "JVMFLAGS=\"-Xmx$HEAP -Djute.maxbuffer=$SIZE -Dfoo=$BAR $MORE\"";
        let config = "dataDir=/d\ndynamicConfigFile=conf/members\n";
        let found = Found::parse(config, scripts(flags), None).unwrap();
        let places = Destination { data: "/new".into(), dynamic: None };
        let plan = plan(&found, &places, &mut |_| Ok(Judgement::Taken(Vec::new()))).unwrap();
        assert_eq!(fate(&plan, "-Xmx$HEAP").fate, Fate::Ignored);
        assert_eq!(fate(&plan, "-Dfoo").fate, Fate::Ignored);
        let size = fate(&plan, "-Djute.maxbuffer");
        assert_eq!((size.fate, size.value.as_str()), (Fate::Unsupported, "$SIZE"));
        assert!(size.remark.starts_with("java.env:1: $SIZE: "), "{size:?}");
        assert_eq!(fate(&plan, "$MORE").fate, Fate::Unsupported);
        assert_eq!(fate(&plan, "dynamicConfigFile").fate, Fate::Unsupported);
        assert_eq!(plan.text(), "dataDir=/new\n");
    }

    #[test]
    fn the_servers_words_are_read() {
        let file = Path::new("/t/zoo.cfg");
        let error = "zk-agent: /t/zoo.cfg:3: tickTime=x: not a number; give ms";
        match judgement(file, 78, "", error) {
            Judgement::Refused(3, why) => assert_eq!(why, "tickTime=x: not a number; give ms"),
            _ => panic!("{error}"),
        }
        let out = "tickTime=1\n# warning: /t/zoo.cfg:4: bogus: has no effect: it is like no key\n";
        match judgement(file, 0, out, "") {
            Judgement::Taken(warnings) => {
                assert_eq!(warnings[0].0, "bogus");
                assert_eq!(warnings[0].1, "has no effect: it is like no key");
            }
            Judgement::Refused(..) => panic!("{out}"),
        }
    }

    #[test]
    fn client_ports_of_members() {
        let mut found =
            Found::parse("server.2=b:1:2;0.0.0.0:2182\nclientPort=5\n", scripts(""), None).unwrap();
        assert_eq!(found.client_port(Some(2)), Some(2182));
        assert_eq!(found.address(Some(2)), ("127.0.0.1:2182".to_owned(), false));
        let secure = "secureClientPort=2281\nsecureClientPortAddress=127.0.0.2\n";
        let secure = Found::parse(secure, scripts(""), None).unwrap();
        assert_eq!(secure.address(None), ("127.0.0.2:2281".to_owned(), true));
        found.keys.clear();
        found.dynamic = Some("server.3=c:1:2:participant;2183".to_owned());
        assert_eq!(found.client_port(Some(3)), Some(2183));
    }
}
