//! Finds a running server's process, and reads its options, `zoo.cfg` path and working directory.
//!
//! Options can come from scripts, systemd units, drop-ins or a container's configuration. Only the
//! process's command line and environment show all the options that it was started with.

use std::collections::BTreeSet;
use std::net::{IpAddr, ToSocketAddrs};
use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};

use zk_config::keys::{self, split_arguments};

use super::newest_data::ServerProgram;
use crate::base::failure::Result;
use crate::base::host::file_failure;

/// The prefix of ZooKeeper's main classes. The argument after the class is the path of `zoo.cfg`.
const MAIN_CLASS_PREFIX: &str = "org.apache.zookeeper.server.";

/// The Java options that take their value from the next argument.
const OPTIONS_WITH_VALUE: &str = "-cp -classpath --class-path -p --module-path --add-opens \
                                  --add-exports --add-modules --add-reads --limit-modules \
                                  --patch-module --upgrade-module-path";

/// A running ZooKeeper or zk-agent process.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ServerProcess {
    pub pid: u32,
    pub program: ServerProgram,
    /// The path of `zoo.cfg`, if it appears on the command line.
    pub conf: Option<PathBuf>,
    /// The working directory.
    pub working_dir: PathBuf,
    /// The options in order. If an option is repeated, the last occurrence applies.
    pub options: Vec<String>,
}

impl ServerProcess {
    /// Finds the local server that listens on `address`, or else one that was started with `conf`.
    ///
    /// Fails if a server is found but its options cannot be read.
    pub fn find(conf: &Path, address: &str) -> Result<Option<ServerProcess>> {
        let processes = std::fs::read_dir("/proc").into_iter().flatten().flatten();
        let ids = processes.filter_map(|entry| entry.file_name().to_str()?.parse().ok());
        let servers: Vec<CandidateProcess> = ids.filter_map(CandidateProcess::from_pid).collect();
        let sockets = listeners(address);
        let by_socket = servers.iter().find(|process| process.owns_any_socket(&sockets));
        // Search backward, because a wrapper such as sudo has the same arguments and is listed
        // before its child.
        let is_conf = |path: PathBuf| is_same_file(&path, conf);
        let by_file = || servers.iter().rfind(|process| process.conf().is_some_and(is_conf));
        by_socket.or_else(by_file).map(CandidateProcess::read).transpose()
    }

    /// Returns the process's configuration file, if it is not the same file as `conf`.
    pub fn other_conf(&self, conf: &Path) -> Option<PathBuf> {
        let own = self.conf.as_ref()?;
        (!is_same_file(&resolve_for_process(self.pid, own), conf))
            .then(|| self.working_dir.join(own))
    }
}

fn is_same_file(one: &Path, other: &Path) -> bool {
    let id = |path: &Path| path.metadata().ok().map(|meta| (meta.dev(), meta.ino()));
    id(one).is_some_and(|one| Some(one) == id(other))
}

/// Resolves `path` as the process sees it, even if the process runs in a container.
fn resolve_for_process(pid: u32, path: &Path) -> PathBuf {
    let (start, rest) = match path.strip_prefix("/") {
        Ok(rest) => ("root", rest),
        Err(_) => ("cwd", path),
    };
    let start = PathBuf::from(format!("/proc/{pid}/{start}"));
    // Only root and the process's owner can follow these links. If the process has exited, the
    // result deliberately refers to a nonexistent file.
    match start.metadata() {
        Err(error) if error.kind() == std::io::ErrorKind::PermissionDenied => path.to_owned(),
        _ => start.join(rest),
    }
}

/// Returns the sockets that listen on `address`, in the format of the links in `/proc/PID/fd`.
fn listeners(address: &str) -> BTreeSet<PathBuf> {
    let wanted: Vec<_> = address.to_socket_addrs().into_iter().flatten().collect();
    let listener = |line: &str| {
        let fields: Vec<&str> = line.split_whitespace().collect();
        let (ip, port) = fields.get(1)?.split_once(':')?;
        let words = (0..ip.len() / 8)
            .filter_map(|index| u32::from_str_radix(&ip[index * 8..][..8], 16).ok());
        let bytes: Vec<u8> = words.flat_map(u32::to_ne_bytes).collect();
        let v4 = <[u8; 4]>::try_from(&bytes[..]).map(IpAddr::from);
        let ip = v4.or_else(|_| <[u8; 16]>::try_from(&bytes[..]).map(IpAddr::from)).ok()?;
        let port = u16::from_str_radix(port, 16).ok()?;
        let is_match = |candidate: &std::net::SocketAddr| {
            candidate.port() == port && (ip.is_unspecified() || ip.to_canonical() == candidate.ip())
        };
        let inode = fields.get(9)?;
        // State 0A is `TCP_LISTEN`.
        if fields[3] != "0A" || !wanted.iter().any(is_match) {
            return None;
        }
        Some(PathBuf::from(format!("socket:[{inode}]")))
    };
    let tables = ["/proc/net/tcp", "/proc/net/tcp6"].into_iter().flat_map(std::fs::read_to_string);
    tables.collect::<String>().lines().filter_map(listener).collect()
}

/// A process that may be a server.
struct CandidateProcess {
    pid: u32,
    program: ServerProgram,
    /// The command-line arguments, excluding the program name.
    arguments: Vec<String>,
}

impl CandidateProcess {
    /// Reads a process's command line. Returns `None` if it is not a server or has already exited.
    fn from_pid(pid: u32) -> Option<CandidateProcess> {
        let mut arguments =
            read_proc_strings(pid, "cmdline").ok().filter(|words| !words.is_empty())?;
        let name = arguments.remove(0).rsplit('/').next()?.to_owned();
        let program = match arguments.first().map_or("-", String::as_str) {
            _ if name == "java"
                || arguments.iter().any(|word| word.starts_with(MAIN_CLASS_PREFIX)) =>
            {
                ServerProgram::ZooKeeper
            }
            // A server starts with an option, whereas zk-agent's tools start with a subcommand.
            first if name.starts_with("zk-agent") && first.starts_with('-') => {
                ServerProgram::ZkAgent
            }
            "--config" => ServerProgram::ZkAgent,
            _ => return None,
        };
        Some(CandidateProcess { pid, program, arguments })
    }

    fn owns_any_socket(&self, sockets: &BTreeSet<PathBuf>) -> bool {
        let open = std::fs::read_dir(format!("/proc/{}/fd", self.pid)).into_iter().flatten();
        let mut targets = open.flatten().flat_map(|entry| entry.path().read_link());
        !sockets.is_empty() && targets.any(|target| sockets.contains(&target))
    }

    fn conf(&self) -> Option<PathBuf> {
        let (_, conf) = match self.program {
            ServerProgram::ZkAgent => parse_agent_args(&self.arguments),
            ServerProgram::ZooKeeper => parse_java_args(
                self.expand_option_files(&self.arguments).as_ref().unwrap_or(&self.arguments),
            ),
        };
        Some(resolve_for_process(self.pid, &conf?))
    }

    /// Replaces each reference to a Java options file with the options in that file.
    fn expand_option_files(&self, words: &[String]) -> Result<Vec<String>> {
        let (expanded, unreadable) =
            keys::expand_option_files(words, |path| resolve_for_process(self.pid, path));
        match unreadable.first() {
            Some((path, error)) => Err(file_failure(path, error)),
            None => Ok(expanded),
        }
    }

    fn read(&self) -> Result<ServerProcess> {
        let pid = self.pid;
        let environment = read_proc_strings(pid, "environ")?;
        let variable = |name: &str| {
            let value =
                environment.iter().find_map(|entry| entry.strip_prefix(name)?.strip_prefix('='));
            value.unwrap_or_default()
        };

        let (options, conf) = match self.program {
            ServerProgram::ZkAgent => {
                let (options, conf) = parse_agent_args(&self.arguments);
                let inherited = agent_options(
                    |name| variable(name).to_owned(),
                    |path| resolve_for_process(pid, path),
                );
                ([inherited, options].concat(), conf)
            }
            ServerProgram::ZooKeeper => {
                let options_in =
                    |name| self.expand_option_files(&split_arguments(variable(name), false));
                let line =
                    [options_in("JDK_JAVA_OPTIONS")?, self.expand_option_files(&self.arguments)?]
                        .concat();
                let (options, conf) = parse_java_args(&line);
                let all = [options_in("JAVA_TOOL_OPTIONS")?, options, options_in("_JAVA_OPTIONS")?];
                (all.concat(), conf)
            }
        };

        let link = PathBuf::from(format!("/proc/{pid}/cwd"));
        let working_dir = link.read_link().map_err(|error| file_failure(&link, &error))?;
        Ok(ServerProcess { pid, program: self.program, conf, working_dir, options })
    }
}

/// Reads the NUL-separated strings in `/proc/PID/cmdline` or `/proc/PID/environ`.
fn read_proc_strings(pid: u32, name: &str) -> Result<Vec<String>> {
    let path = PathBuf::from(format!("/proc/{pid}/{name}"));
    let bytes = std::fs::read(&path).map_err(|error| file_failure(&path, &error))?;
    Ok(String::from_utf8_lossy(&bytes).split_terminator('\0').map(str::to_owned).collect())
}

/// Returns the Java options before the main class, and the path of `zoo.cfg` after it.
fn parse_java_args(words: &[String]) -> (Vec<String>, Option<PathBuf>) {
    let class = words.iter().position(|word| word.starts_with(MAIN_CLASS_PREFIX));
    let mut options = Vec::new();
    let mut remaining = words[..class.unwrap_or(words.len())].iter();
    while let Some(word) = remaining.next() {
        match word.as_str() {
            word if OPTIONS_WITH_VALUE.split(' ').any(|known| known == word) => {
                remaining.next();
            }
            word if word.starts_with('-') => options.push(word.to_owned()),
            // This is the main class of an application that embeds the server.
            _ if class.is_none() => break,
            _ => {}
        }
    }
    (options, class.and_then(|index| words.get(index + 1)).map(PathBuf::from))
}

/// Returns the options that zk-agent reads from its environment variables. `resolve` maps the path
/// of an option file to the path to open.
pub fn agent_options(
    variable: impl Fn(&str) -> String,
    resolve: impl Fn(&Path) -> PathBuf,
) -> Vec<String> {
    let options = keys::JavaOptions::of_server(variable, resolve);
    options.properties.iter().map(|option| format!("-D{}={}", option.name, option.value)).collect()
}

/// Returns the `-D` options and the configuration file from zk-agent's command line.
pub fn parse_agent_args(words: &[String]) -> (Vec<String>, Option<PathBuf>) {
    let mut options = Vec::new();
    let mut conf = None;
    let mut remaining = words.iter();
    while let Some(word) = remaining.next() {
        match word.as_str() {
            "--config" | "-c" => conf = remaining.next().map(PathBuf::from),
            "-D" => options.extend(remaining.next().map(|property| format!("-D{property}"))),
            word if word.starts_with("-D") => options.push(word.to_owned()),
            word => conf = word.strip_prefix("--config=").map(PathBuf::from).or(conf),
        }
    }
    (options, conf)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_file_of_an_exited_process_is_not_taken_for_ours() {
        let file = Path::new("Cargo.toml");
        assert!(is_same_file(&resolve_for_process(std::process::id(), file), file));
        assert!(!is_same_file(&resolve_for_process(u32::MAX, file), file));
    }

    #[test]
    fn options_stand_before_the_class() {
        let parse = |line: &str| parse_java_args(&split_arguments(line, false));
        let (options, conf) = parse(
            "-Xmx1g -cp /a/*:/b --add-opens a/b=c '-Dzookeeper.x=1 2' \
             org.apache.zookeeper.server.quorum.QuorumPeerMain conf/zoo.cfg -Dno=1",
        );
        assert_eq!(options, ["-Xmx1g", "-Dzookeeper.x=1 2"]);
        assert_eq!(conf, Some("conf/zoo.cfg".into()));
        assert_eq!(parse("-Da=1 org.example.Own -Dno=1"), (vec!["-Da=1".to_owned()], None));
        let ours = parse_agent_args(&split_arguments("-D a=1 --config=z.cfg -Db=2", false));
        assert_eq!(ours, (vec!["-Da=1".to_owned(), "-Db=2".to_owned()], Some("z.cfg".into())));
    }

    #[test]
    fn a_listener_is_found_by_address_and_port() {
        let listener = std::net::TcpListener::bind("127.0.0.1:0").unwrap();
        let port = listener.local_addr().unwrap().port();
        let this = CandidateProcess {
            pid: std::process::id(),
            program: ServerProgram::ZooKeeper,
            arguments: Vec::new(),
        };
        assert!(this.owns_any_socket(&listeners(&format!("127.0.0.1:{port}"))));
        assert!(!this.owns_any_socket(&listeners(&format!("127.0.0.2:{port}"))));
    }
}
