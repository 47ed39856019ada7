//! The running Apache server: its Java options and its working directory.
//!
//! Options come from more places than the files beside `zoo.cfg`: units, their drop-ins, containers.
//! The command line of the process has them all, as they were at its start.

use std::path::{Path, PathBuf};

/// The prefix of the server's main classes; the next argument is the path of zoo.cfg.
const SERVER: &str = "org.apache.zookeeper.server.";

/// A process of Apache's server.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Running {
    /// Its id.
    pub pid: u32,
    /// The working directory; `None` if this user may not see it.
    pub folder: Option<PathBuf>,
    /// The JVM options.
    pub options: Vec<String>,
}

/// The options of a command line, and the settings that it names.
fn parse(line: &str) -> Option<(Vec<String>, PathBuf)> {
    let words: Vec<&str> = line.split('\0').collect();
    let class = words.iter().position(|word| word.starts_with(SERVER))?;
    let conf = words.get(class + 1).filter(|word| !word.is_empty())?;
    let mut options = Vec::new();
    let mut given = words[1..class].iter();
    while let Some(word) = given.next() {
        match *word {
            // The next word is its value.
            "-cp" | "-classpath" | "--class-path" => drop(given.next()),
            word => options.push(word.to_owned()),
        }
    }
    Some((options, PathBuf::from(conf)))
}

impl Running {
    /// The server that was started with these settings, if one runs on this host.
    pub fn find(conf: &Path) -> Option<Running> {
        let conf = conf.canonicalize().ok()?;
        let processes = std::fs::read_dir("/proc").ok()?.flatten();
        processes.filter_map(|entry| entry.file_name().to_str()?.parse().ok()).find_map(
            |pid: u32| {
                // The process may have exited meanwhile.
                let line = std::fs::read(format!("/proc/{pid}/cmdline")).ok()?;
                let (options, given) = parse(&String::from_utf8_lossy(&line))?;
                let folder = std::fs::read_link(format!("/proc/{pid}/cwd")).ok();
                let given =
                    folder.as_ref().map_or_else(|| given.clone(), |folder| folder.join(&given));
                let same = given.canonicalize().is_ok_and(|given| given == conf);
                same.then_some(Running { pid, folder, options })
            },
        )
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn options_stand_before_the_class() {
        let line = "java\0-Xmx1g\0-cp\0/a/*:/b\0-Dzookeeper.x=1 2\0\
                    org.apache.zookeeper.server.quorum.QuorumPeerMain\0conf/zoo.cfg\0";
        let wanted = ["-Xmx1g", "-Dzookeeper.x=1 2"].map(str::to_owned).to_vec();
        assert_eq!(parse(line), Some((wanted, PathBuf::from("conf/zoo.cfg"))));
        assert_eq!(
            parse("java\0-cp\0/a\0org.apache.zookeeper.server.quorum.QuorumPeerMain\0"),
            None
        );
        assert_eq!(parse("vi\0zoo.cfg\0"), None);
    }
}
