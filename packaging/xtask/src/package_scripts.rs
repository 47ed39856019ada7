//! Inserts the shared shell functions into the scripts of the Debian and RPM packages.

use std::path::Path;

use crate::host;

/// The line of a script that is replaced with the functions.
pub const PLACEHOLDER: &str = "@FUNCTIONS@";

/// Returns the shell functions, with the data format version filled in.
pub fn functions(root: &Path) -> Result<String, String> {
    let text = host::read(&root.join("packaging/script-functions.sh"))?;
    Ok(text.trim_end().replace("@FORMAT@", &data_format_version(root)?))
}

/// Returns the data format version, which the package scripts check before a downgrade.
fn data_format_version(root: &Path) -> Result<String, String> {
    let file = root.join("agent/src/disk/directory/identity.rs");
    let text = host::read(&file)?;
    let line = text.lines().find_map(|line| line.strip_prefix("pub const FORMAT: u32 = "));
    let number = line.and_then(|line| line.strip_suffix(';'));
    number.map(str::to_owned).ok_or_else(|| format!("{} does not define FORMAT", file.display()))
}

/// Goal: the package scripts and the Ansible role read `zoo.cfg` as the server does.
/// Method: all three readers get the same files.
#[cfg(test)]
mod tests {
    use std::collections::BTreeMap;
    use std::process::Command;

    use zk_wire::properties::{self, strip_byte_order_mark};

    use super::*;

    const AWKWARD_FILES: &[&str] = &[
        "",
        "tickTime=2000\n",
        "dataDir=/srv/zk",
        "tickTime=2000\r\ndataDir=/srv/zk\r\nclientPort=2181\r\n",
        "tickTime=2000\rdataDir=/srv/zk\rclientPort=2181\r",
        "\u{feff}dataDir=/srv/zk\n",
        "\u{feff}# dataDir=/comment\ndataDir=/srv/zk\n",
        "dataDir=/srv/zk data\n",
        "dataDir=/srv/größe\n",
        " \t\x0cdataDir \t= \t/srv/zk \t\n",
        "dataDir:/srv/zk\n",
        "dataDir /srv/zk\n",
        "dataDir = = /srv/zk\n",
        "dataDir=/srv/a=b:c # not a comment\n",
        "dataDir=/first\ndataDir=/last\n",
        "dataDir=/first\ndataDir=\n",
        "dataDir=/first\ndataDir\n",
        "dataDir=/srv/zk\n#dataDir=/a\n ! dataDir=/b\nmy.dataDir=/c\ndataDirs=/d\ndatadir=/e\n",
        "dataDir=/srv/\\\n    zk/\\\r\n\tdata\\\r/more\nclientPort=2181\n",
        "data\\\n  Dir\\\n=/srv/zk\n",
        "dataDir=/srv/zk\nother=a\\\ndataDir=/continuation\n",
        "# A comment is not continued \\\ndataDir=/srv/zk\n",
        "dataDir=/srv/\\\n#zk\n",
        "dataDir=/srv/zk\\\n\nclientPort=2181\n",
        "dataDir=/srv/zk\\",
        "dataDir=/srv/zk\\\n",
        "other=a\\\\\ndataDir=/srv/zk\\\\\n",
        "dataDir=/srv/zk\\ data\\:1\\\\t\\tend\n",
        "dataDir=/srv/$(id) `id` * %s 'a' \"b\"\n",
        "server.1=a:1:2;\\\n  2181\n dataDir=/srv/zk\n\n server.2 = b:1:2\r\n",
    ];

    fn read_as_server(text: &str) -> BTreeMap<String, String> {
        let bytes = strip_byte_order_mark(text.as_bytes()).unwrap();
        // The server reads ISO-8859-1, and then takes the bytes of a path as UTF-8.
        let utf8 = |value: String| String::from_utf8(value.chars().map(|c| c as u8).collect());
        let entries = properties::parse_bytes(bytes).unwrap().into_iter();
        entries.map(|entry| (entry.key, utf8(entry.value).unwrap())).collect()
    }

    fn shell(line: &str, argument: &Path) -> Command {
        let mut command = Command::new("sh");
        let script = format!("{}\n{line}", functions(&crate::root()).unwrap());
        command.args(["-ec", &script, "sh"]).arg(argument);
        command
    }

    /// Evaluates a Python expression for the `text` of each awkward file.
    fn filter_all(expression: &str) -> Vec<serde_json::Value> {
        let program = format!(
            "import json, sys; from zk_agent_properties import *; \
             print(json.dumps([{expression} for text in json.loads(sys.argv[1])]))"
        );
        let mut python = Command::new("python3");
        python.args(["-B", "-c", &program, &serde_json::json!(AWKWARD_FILES).to_string()]);
        python.current_dir(crate::root().join("packaging/ansible/roles/zk_agent/filter_plugins"));
        let results: Vec<_> = serde_json::from_str(&host::output(&mut python).unwrap()).unwrap();
        assert_eq!(results.len(), AWKWARD_FILES.len());
        results
    }

    fn work_dir(name: &str) -> host::WorkDir {
        host::WorkDir::new(&crate::target(&crate::root()), name).unwrap()
    }

    #[test]
    fn the_scripts_read_what_the_server_reads() {
        let work = work_dir("read-setting");
        let file = work.path().join("zoo.cfg");
        for text in AWKWARD_FILES {
            host::write(&file, text).unwrap();
            let printed = host::output(&mut shell("read_setting dataDir \"$1\"", &file)).unwrap();
            let expected = read_as_server(text).remove("dataDir").unwrap_or_default();
            assert_eq!(printed.trim_end_matches('\n'), expected, "{text:?}");
        }
    }

    #[test]
    fn the_scripts_refuse_only_newer_data() {
        let current: u32 = data_format_version(&crate::root()).unwrap().parse().unwrap();
        for text in AWKWARD_FILES {
            let work = work_dir("newer-data");
            let root = work.path();
            host::create_dir_all(&root.join("etc/zk-agent")).unwrap();
            host::write(&root.join("etc/zk-agent/second.cfg"), text).unwrap();
            let configured = read_as_server(text).remove("dataDir");
            let configured = configured.filter(|directory| directory.starts_with('/'));
            for directory in configured.as_deref().into_iter().chain(["/var/lib/zk-agent"]) {
                let data = root.join(&directory[1..]).join("zk-agent");
                host::create_dir_all(&data).unwrap();
                for format in [current + 1, current] {
                    host::write(&data.join("identity"), &format!("format={format}\n")).unwrap();
                    let output = shell("refuse_newer_data \"$1\"", root).output().unwrap();
                    assert_eq!(output.status.success(), format == current, "{text:?}: {output:?}");
                }
            }
        }
    }

    #[test]
    fn the_ansible_role_reads_what_the_server_reads() {
        for (text, parsed) in AWKWARD_FILES.iter().zip(filter_all("properties(text)")) {
            assert_eq!(parsed, serde_json::json!(read_as_server(text)), "{text:?}");
        }
    }

    #[test]
    fn the_ansible_role_replaces_only_the_members() {
        let edited = filter_all("without_keys(text, 'server[.].*') + 'server.3=c:1:2'");
        for (text, edited) in AWKWARD_FILES.iter().zip(edited) {
            let mut expected = read_as_server(text);
            expected.retain(|key, _| !key.starts_with("server."));
            expected.insert("server.3".into(), "c:1:2".into());
            assert_eq!(read_as_server(edited.as_str().unwrap()), expected, "{text:?}");
        }
    }
}
