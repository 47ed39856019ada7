//! Access to the local host's files, programs and processes, for commands that set up servers.
//!
//! A process is signaled only if zkctl recorded its ID, and the ID has not been reused since.

use std::io::Write;
use std::net::{IpAddr, TcpListener};
use std::os::unix::fs::MetadataExt;
use std::os::unix::process::CommandExt;
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};
use std::time::{Duration, Instant};

use nix::sys::signal::{Signal, kill};
use nix::unistd::Pid;
use zk_config::own_id::own_addresses;
use zk_config::packaged_unit::{CREDENTIALS_VARIABLE, PackagedUnit, find_credentials};

pub use crate::base::durable_file::parent;
use crate::base::durable_file::{FileAccess, IfExists, create_dirs, write_file};
use crate::base::failure::{CommandFailure, Result, exit, fail};

/// The system user that the packaged systemd units run as.
pub const SERVICE_USER: &str = "zk-agent";

const POLL_INTERVAL: Duration = Duration::from_millis(50);

/// Converts an I/O error on `path` into a failure with a suitable exit code.
pub fn file_failure(path: &Path, error: &std::io::Error) -> CommandFailure {
    let (code, remedy) = match error.kind() {
        std::io::ErrorKind::PermissionDenied => (exit::NO_AUTH, "; run this command as root"),
        _ => (exit::FAILED, ""),
    };
    CommandFailure::new(code, format!("{}: {error}{remedy}", path.display()))
}

/// Returns the error for a file whose contents cannot be used.
pub fn invalid_file(path: &Path, reason: impl std::fmt::Display) -> CommandFailure {
    CommandFailure::failed(format!("{}: {reason}", path.display()))
}

pub fn read(path: &Path) -> Result<String> {
    std::fs::read_to_string(path).map_err(|error| file_failure(path, &error))
}

/// Atomically and durably replaces a file or the target of a symlink, keeping its owner and mode.
pub fn write(path: &Path, text: &str) -> Result<()> {
    write_like(path, text.as_bytes(), path)
}

/// Replaces a file atomically and durably, using the owner and mode of `model` if that file exists.
pub fn write_like(path: &Path, bytes: &[u8], model: &Path) -> Result<()> {
    let model = std::fs::metadata(model).ok();

    // Follow a symlink only if it belongs to root or to the owner of its target. The server's user
    // may own the directory, and must not be able to trick root into writing elsewhere.
    let owner = |meta: std::io::Result<std::fs::Metadata>| meta.ok().map(|meta| meta.uid());
    let link_owner = owner(path.symlink_metadata());
    let is_trusted = link_owner == Some(0) || link_owner == owner(path.metadata());
    let target = match path.canonicalize() {
        Ok(target) if is_trusted => target,
        _ => path.to_owned(),
    };

    let access = model.as_ref().map_or(FileAccess::UMASK, FileAccess::Like);
    write_file(&target, bytes, access, IfExists::Replace)
        .map_err(|error| file_failure(path, &error))
}

/// Removes a file if it exists.
pub fn remove(path: &Path) -> Result<()> {
    match std::fs::remove_file(path) {
        Err(error) if error.kind() != std::io::ErrorKind::NotFound => {
            Err(file_failure(path, &error))
        }
        _ => Ok(()),
    }
}

/// Appends `suffix` to the file name in `path`.
pub fn with_suffix(path: &Path, suffix: &str) -> PathBuf {
    let mut name = path.as_os_str().to_owned();
    name.push(suffix);
    PathBuf::from(name)
}

/// Creates a directory and its parents.
pub fn create_dir(path: &Path) -> Result<()> {
    create_dirs(path, 0o777).map_err(|error| file_failure(path, &error))
}

/// Changes the owner and group of `paths` to the service user. Does nothing if that user does not
/// exist.
pub fn chown_to_service_user(paths: &[&Path]) -> Result<()> {
    let Ok(Some(user)) = nix::unistd::User::from_name(SERVICE_USER) else { return Ok(()) };
    for path in paths {
        nix::unistd::chown(*path, Some(user.uid), Some(user.gid))
            .map_err(|error| file_failure(path, &error.into()))?;
    }
    Ok(())
}

/// Finds the `zk-agent` executable, first next to zkctl and then in `PATH`.
pub fn find_agent() -> Result<PathBuf> {
    let sibling = std::env::current_exe().ok().map(|path| path.with_file_name("zk-agent"));
    let path = std::env::var_os("PATH").unwrap_or_default();
    let candidates = std::env::split_paths(&path).map(|dir| dir.join("zk-agent"));
    let executable = sibling.into_iter().chain(candidates).find(|path| path.is_file());
    executable.ok_or_else(|| {
        let message = "cannot find zk-agent next to zkctl or in PATH; install the zk-agent package";
        CommandFailure::failed(message)
    })
}

/// Runs `zk-agent check-config` on `file`, with the credentials of the server that uses `conf`.
pub fn check_config(file: &Path, conf: &Path, options: &[&str]) -> Result<ProcessOutput> {
    let mut command = Command::new(find_agent()?);
    if let Some(directory) = find_credentials(Some(conf)).or_else(|| declared_credentials(conf)) {
        command.env(CREDENTIALS_VARIABLE, directory);
    }
    run(command.arg("check-config").args(options).arg(file))
}

/// Returns the directory in which the unit for `conf` will receive TLS credentials, if it has any.
fn declared_credentials(conf: &Path) -> Option<PathBuf> {
    let unit = PackagedUnit::of_config(conf)?;
    let output = run(Command::new("systemctl").arg("cat").arg(&unit.name)).ok()?;
    output.stdout.lines().any(declares_tls_credential).then_some(unit.credentials)
}

fn declares_tls_credential(line: &str) -> bool {
    let Some((key, value)) = line.trim().split_once('=') else { return false };
    !key.starts_with(['#', ';']) && key.contains("Credential") && value.trim().starts_with("tls-")
}

/// The output and exit code of a finished process.
#[derive(Clone, Debug)]
pub struct ProcessOutput {
    /// The exit code, or 128 plus the signal number if the process was killed.
    pub code: i32,
    pub stdout: String,
    /// Standard error, with surrounding whitespace removed.
    pub stderr: String,
}

/// Runs a program to completion and captures its output.
pub fn run(command: &mut Command) -> Result<ProcessOutput> {
    use std::os::unix::process::ExitStatusExt;
    let output = command.stdin(Stdio::null()).output();
    let output = output.map_err(|error| invalid_file(command.get_program().as_ref(), error))?;

    let text = |bytes: &[u8]| String::from_utf8_lossy(bytes).into_owned();
    let code = output.status.code().unwrap_or_else(|| 128 + output.status.signal().unwrap_or(0));
    Ok(ProcessOutput {
        code,
        stdout: text(&output.stdout),
        stderr: text(&output.stderr).trim().to_owned(),
    })
}

/// Runs a program that must succeed, and returns its standard output.
pub fn run_checked(command: &mut Command) -> Result<String> {
    let ProcessOutput { code, stdout, stderr } = run(command)?;
    if code == 0 {
        return Ok(stdout);
    }
    let words = std::iter::once(command.get_program()).chain(command.get_args());
    let command_line = Vec::from_iter(words.map(|word| word.to_string_lossy())).join(" ");
    let reason = if stderr.is_empty() { stdout.trim() } else { &stderr };
    fail(format!("{command_line}: exit code {code}: {reason}"))
}

/// Polls until `condition` is true. Returns false if `limit` elapses first.
pub fn wait_for(limit: Duration, mut condition: impl FnMut() -> bool) -> bool {
    let deadline = Instant::now() + limit;
    while !condition() {
        if Instant::now() >= deadline {
            return false;
        }
        std::thread::sleep(POLL_INTERVAL);
    }
    true
}

/// A process started by zkctl. Its start time guards against reuse of the process ID.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct DetachedProcess {
    pid: i32,
    start_time: String,
}

impl DetachedProcess {
    /// Starts a program that outlives zkctl, and appends its output to `log`.
    pub fn start(command: &mut Command, log: &Path) -> Result<DetachedProcess> {
        let stdout = std::fs::OpenOptions::new()
            .create(true)
            .append(true)
            .open(log)
            .map_err(|error| file_failure(log, &error))?;
        let stderr = stdout.try_clone().map_err(|error| file_failure(log, &error))?;

        // A separate process group keeps Ctrl-C on the terminal from reaching the program.
        command.stdin(Stdio::null()).stdout(stdout).stderr(stderr).process_group(0);
        let child = command.spawn();
        let child = child.map_err(|error| invalid_file(command.get_program().as_ref(), error))?;
        let pid = i32::try_from(child.id()).expect("process IDs fit in an i32");
        Ok(DetachedProcess { pid, start_time: start_time(pid).unwrap_or_default() })
    }

    /// Parses the contents of a PID file.
    pub fn parse(line: &str) -> Option<DetachedProcess> {
        let (pid, start_time) = line.trim().split_once(' ')?;
        Some(DetachedProcess {
            pid: pid.parse().ok().filter(|pid| *pid > 1)?,
            start_time: start_time.to_owned(),
        })
    }

    /// Formats the process ID and start time for a PID file.
    pub fn pid_file_line(&self) -> String {
        format!("{} {}\n", self.pid, self.start_time)
    }

    /// Returns whether the process is still running. A reused process ID does not count.
    pub fn is_running(&self) -> bool {
        start_time(self.pid).is_some_and(|start_time| start_time == self.start_time)
    }

    /// Sends SIGTERM, followed by SIGKILL if the process is still running after `limit`.
    pub fn terminate(&self, limit: Duration) {
        self.signal(Signal::SIGTERM, limit);
        self.kill();
    }

    /// Sends SIGKILL.
    pub fn kill(&self) {
        self.signal(Signal::SIGKILL, Duration::from_secs(5));
    }

    /// Sends a signal if the process is running, and waits up to `limit` for it to exit.
    fn signal(&self, signal: Signal, limit: Duration) {
        if self.is_running() {
            // The process may have exited since the check.
            let _ = kill(Pid::from_raw(self.pid), signal);
            wait_for(limit, || !self.is_running());
        }
    }
}

/// Returns the start time of a process in clock ticks since boot, or `None` if the process does not
/// exist or is a zombie.
fn start_time(pid: i32) -> Option<String> {
    let text = std::fs::read_to_string(format!("/proc/{pid}/stat")).ok()?;
    // The process name is in parentheses and may contain any character.
    let (_, rest) = text.rsplit_once(')')?;
    let mut fields = rest.split_whitespace();
    if fields.next()? == "Z" {
        return None;
    }
    fields.nth(18).map(str::to_owned)
}

/// Finds distinct free loopback ports.
///
/// The first list contains the `preferred` ports, with a substitute for each port that is in use.
/// The second list contains `extra_count` more ports.
pub fn free_ports(preferred: &[u16], extra_count: usize) -> Result<(Vec<u16>, Vec<u16>)> {
    let bind = |port: u16| TcpListener::bind(("127.0.0.1", port));
    let mut listeners = Vec::new();
    let mut reserve = |port: u16| -> Result<u16> {
        let listener = bind(port).or_else(|_| bind(0));
        let listener = listener.and_then(|listener| Ok((listener.local_addr()?.port(), listener)));
        let (port, listener) = listener.map_err(|error| {
            CommandFailure::failed(format!("cannot find a free port on 127.0.0.1: {error}"))
        })?;
        listeners.push(listener);
        Ok(port)
    };

    let chosen = preferred.iter().map(|port| reserve(*port)).collect::<Result<Vec<u16>>>()?;
    let extra = (0..extra_count).map(|_| reserve(0)).collect::<Result<Vec<u16>>>()?;
    Ok((chosen, extra))
}

/// Returns whether a host name or IP address refers to the local host.
pub fn is_local_host(host: &str) -> bool {
    if let Ok(ip) = host.trim_matches(['[', ']']).parse::<IpAddr>() {
        return own_addresses().contains(&ip);
    }
    let name = name().to_lowercase();
    let host = host.to_lowercase();
    let first_label = |name: &str| name.split('.').next().unwrap_or_default().to_owned();
    !name.is_empty() && (host == name || first_label(&host) == first_label(&name))
}

/// Asks a yes-or-no question. Returns false if standard input is not a terminal.
pub fn ask_confirmation(question: &str) -> Result<bool> {
    Ok(matches!(prompt_line(&format!("{question} [y/N]"))?.as_deref(), Some("y" | "Y" | "yes")))
}

/// Prompts for a line of input. Returns `None` if standard input is not a terminal.
pub fn prompt_line(prompt: &str) -> Result<Option<String>> {
    use std::io::IsTerminal;
    if !std::io::stdin().is_terminal() {
        return Ok(None);
    }

    let mut stderr = std::io::stderr();
    write!(stderr, "{prompt} ")?;
    stderr.flush()?;

    crate::base::interrupt::await_line()?;
    let mut line = String::new();
    std::io::stdin().read_line(&mut line)?;
    Ok(Some(line.trim().to_owned()))
}

pub fn name() -> String {
    nix::unistd::gethostname().unwrap_or_default().to_string_lossy().into_owned()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn tls_credentials_are_recognized_in_a_unit_file() {
        assert!(declares_tls_credential("LoadCredential=tls-keystore:/k"));
        assert!(declares_tls_credential("LoadCredentialEncrypted = tls-truststore"));
        assert!(!declares_tls_credential("# LoadCredential=tls-keystore:/k"));
        assert!(!declares_tls_credential("LoadCredential=superdigest:/s"));
    }

    #[test]
    fn a_process_is_known_again_and_ended() {
        let dir = tempfile::tempdir().unwrap();
        let log = dir.path().join("log");
        let process = DetachedProcess::start(Command::new("sleep").arg("120"), &log).unwrap();
        let again = DetachedProcess::parse(&process.pid_file_line()).unwrap();
        assert_eq!(again, process);
        assert!(again.is_running());
        // Simulate a process ID that has been reused.
        let other = DetachedProcess { start_time: "1".to_owned(), ..process.clone() };
        assert!(!other.is_running());
        other.terminate(Duration::ZERO);
        assert!(process.is_running());
        again.terminate(Duration::from_secs(60));
        assert!(!process.is_running());
        assert_eq!(DetachedProcess::parse("1 5"), None);
        assert_eq!(DetachedProcess::parse("nonsense"), None);
    }

    #[test]
    fn programs_tell_how_they_ended() {
        assert_eq!(run_checked(Command::new("echo").arg("a")).unwrap(), "a\n");
        let failure =
            run_checked(Command::new("sh").args(["-c", "echo why >&2; exit 3"])).unwrap_err();
        assert!(failure.message.contains("exit code 3: why"), "{failure}");
        assert!(is_local_host("127.0.0.1") && !is_local_host("192.0.2.1"));
    }

    #[test]
    fn ports_are_not_the_same() {
        let (first, rest) = free_ports(&[0, 0], 4).unwrap();
        let all: std::collections::BTreeSet<u16> = first.iter().chain(&rest).copied().collect();
        assert_eq!(all.len(), 6);
    }
}
