//! Runs commands on a server's host, either locally or through `ssh` or the `--ssh` command.
//!
//! Each command is an `sh` script with data for its standard input. Nothing is installed or left
//! running on the host. Scripts must not contain backslashes, because login shells differ in how
//! they treat them inside quotes.

use std::collections::BTreeMap;
use std::hash::{BuildHasher, RandomState};
use std::io::{self, Read};
use std::net::{SocketAddr, ToSocketAddrs};
use std::ops::Range;
use std::os::unix::fs::PermissionsExt;
use std::process::{Command, ExitStatus, Stdio};
use std::sync::{Arc, Mutex, MutexGuard, OnceLock};

use tempfile::TempDir;

use crate::base::failure::{CommandFailure, Result, fail};
use crate::base::host;
use crate::base::quoting::{self, sh_quoted};

/// The maximum size of a script's output, which must be able to hold a revocation list.
const OUTPUT_BYTES_MAX: u64 = zk_secure::store::CRL_BYTES_MAX as u64;
/// The maximum number of bytes kept from standard error, which may begin with a login banner.
const ERROR_BYTES_MAX: u64 = 64 << 10;
/// The number of lines that an error repeats from each output stream. The last ones are kept.
const ERROR_LINES_MAX: usize = 8;
/// The first line that each script prints on standard output. Earlier output, such as a banner or a
/// greeting, is from sshd or the login shell.
const OUTPUT_MARKER: &str = "zkctl-script-begins";
/// The same for standard error. It differs, because a remote shell may merge the two streams.
const ERROR_MARKER: &str = "zkctl-errors-begin";
/// The exit code of ssh when it cannot connect or log in.
const SSH_FAILED: i32 = 255;
/// What OpenSSH prints if a host's key is unknown or has changed. It has no exit code for this.
const HOST_KEY_REJECTED: &str = "Host key verification failed";
/// Limits the wait for a failed host.
const TIMEOUT_OPTIONS: &str = "-o ConnectTimeout=20 -o ServerAliveInterval=20";
/// Overrides the settings for interactive logins, with which a script would hang or be refused.
const SCRIPT_OPTIONS: &str = "-T -o RemoteCommand=none";
/// The letters of ssh's options that take a value, from ssh(1).
const SSH_VALUE_OPTIONS: &str = "BbcDEeFIiJLlmOoPpQRSWw";
/// Lets consecutive scripts share one login.
const SHARING_OPTIONS: &str = "-o ControlMaster=auto -o ControlPersist=15";

/// The options that determine how zkctl reaches the servers' hosts.
#[derive(Clone, Debug, clap::Args)]
pub struct SshArgs {
    /// The remote shell, which is called as COMMAND HOST SCRIPT (default: ssh for other hosts;
    /// scripts for this host run directly)
    #[arg(long, value_name = "COMMAND")]
    pub ssh: Option<String>,
    /// Use passwordless sudo to become root on each host
    #[arg(long)]
    pub sudo: bool,
    /// The private directory for ssh's control sockets, if one could be created.
    #[arg(skip)]
    socket_dir: Arc<OnceLock<Option<TempDir>>>,
    #[arg(skip)]
    prefetched: PrefetchedResults,
}

/// The results of [`RemoteHost::prefetch`], by the host's name and the script. A host on which no
/// script could run has its failure under the empty script.
#[derive(Clone, Debug, Default)]
struct PrefetchedResults(Arc<Mutex<ResultsByScript>>);

type ResultsByScript = BTreeMap<(String, String), Result<Vec<u8>>>;

impl PrefetchedResults {
    fn lock(&self) -> MutexGuard<'_, ResultsByScript> {
        self.0.lock().expect("no thread panics while it holds the lock")
    }
}

impl SshArgs {
    /// Prepares to run a job's scripts on a host, with one shared login where that is possible.
    pub fn host(&self, name: &str) -> Result<RemoteHost> {
        let mut host = RemoteHost::new(name, self.ssh.as_deref(), self.sudo)?;
        host.prefetched = self.prefetched.clone();
        // Any other remote shell may not accept additional options.
        if let Some(transport) = &mut host.transport
            && is_plain_ssh(transport)
        {
            *transport += &format!(" {SCRIPT_OPTIONS} {TIMEOUT_OPTIONS}");
            if !has_own_control_path(transport, name)
                && let Some(dir) = self.socket_dir.get_or_init(create_socket_dir)
            {
                *transport +=
                    &format!(" {SHARING_OPTIONS} -o ControlPath={}/%C", dir.path().display());
            }
        }
        Ok(host)
    }
}

/// Returns whether a name refers to this host, and not to its namesake in another domain.
pub fn is_this_host(name: &str) -> bool {
    let is_own_address = |address: SocketAddr| {
        address.ip().is_loopback() || host::is_local_host(&address.ip().to_string())
    };
    if !host::is_local_host(name) {
        return name == "localhost";
    }
    !name.contains('.')
        || name.eq_ignore_ascii_case(&host::name())
        || (name, 0).to_socket_addrs().is_ok_and(|mut addresses| addresses.any(is_own_address))
}

/// Returns whether a remote shell is ssh with nothing but options, so that more can follow.
fn is_plain_ssh(transport: &str) -> bool {
    let words = quoting::split(transport).unwrap_or_default();
    let mut words = words.iter();
    let is_ssh = words.next().is_some_and(|program| program == "ssh" || program == "/usr/bin/ssh");
    if !is_ssh || transport.contains([';', '|', '&', '#', '\n']) {
        return false;
    }
    while let Some(word) = words.next() {
        let Some(letters) = word.strip_prefix('-').filter(|letters| *letters != "-") else {
            return false;
        };
        let value_index = letters.find(|letter| SSH_VALUE_OPTIONS.contains(letter));
        if value_index.is_some_and(|index| index + 1 == letters.len()) {
            words.next();
        }
    }
    true
}

/// Returns whether the user's ssh options or configuration already share connections to a host.
fn has_own_control_path(transport: &str, name: &str) -> bool {
    let script = format!("{transport} -G {}", sh_quoted(name));
    Command::new("/bin/sh").args(["-c", &script]).output().is_ok_and(|output| {
        String::from_utf8_lossy(&output.stdout).lines().any(|line| line.starts_with("controlpath "))
    })
}

/// Creates the directory in `/tmp`, because `TMPDIR` may be too long for the path of a socket.
fn create_socket_dir() -> Option<TempDir> {
    let private = std::fs::Permissions::from_mode(0o700);
    tempfile::Builder::new().prefix("zkctl-").permissions(private).tempdir_in("/tmp").ok()
}

/// A host on which zkctl can run scripts.
#[derive(Clone, Debug)]
pub struct RemoteHost {
    /// The host name or address, as it appears in the membership.
    pub name: String,
    /// The remote shell, which is called with the host name and a script. `None` runs scripts
    /// locally.
    transport: Option<String>,
    sudo: bool,
    prefetched: PrefetchedResults,
}

impl RemoteHost {
    /// Prepares to run scripts on `name`. A custom `transport` replaces `ssh`, and is used even for
    /// the local host.
    pub fn new(name: &str, transport: Option<&str>, sudo: bool) -> Result<RemoteHost> {
        let is_allowed = |c: char| c.is_ascii_alphanumeric() || "-_.:".contains(c);
        // The name comes from the ensemble, so make sure that ssh cannot interpret it as an option.
        if name.is_empty() || name.starts_with('-') || !name.chars().all(is_allowed) {
            return fail(format!("{name:?} is not a valid host name; correct its server line"));
        }
        let transport = match transport {
            None if is_this_host(name) => None,
            transport => Some(transport.unwrap_or("ssh").to_owned()),
        };
        Ok(RemoteHost { name: name.to_owned(), transport, sudo, prefetched: Default::default() })
    }

    /// Returns the command that runs `script`, for callers that need its exit code or long output.
    pub fn command(&self, script: &str) -> Command {
        let mut command = Command::new("/bin/sh");
        let run = format!("{}sh -c {}", if self.sudo { "sudo -n " } else { "" }, sh_quoted(script));
        match &self.transport {
            None => command.args(["-c", &run]),
            Some(transport) => {
                command.args(["-c", &format!("{transport} \"$@\""), "ssh", &self.name, &run])
            }
        };
        command
    }

    /// Runs a script that needs no input, and discards its output.
    pub fn execute(&self, script: &str) -> Result<()> {
        self.run(script, b"").map(drop)
    }

    /// Runs a script without input, and returns its standard output as text.
    pub fn output(&self, script: &str) -> Result<String> {
        self.run(script, b"").map(String::from_utf8_lossy_owned)
    }

    /// Runs a script and returns its standard output.
    pub fn run(&self, script: &str, input: &[u8]) -> Result<Vec<u8>> {
        let key = |script: &str| (self.name.clone(), script.to_owned());
        let results = self.prefetched.lock();
        let known = results.get(&key(script)).or_else(|| results.get(&key(""))).cloned();
        drop(results);
        known.unwrap_or_else(|| self.run_streaming(script, input))
    }

    /// Runs `guard` and then several scripts in one call. For the rest of the command, [`Self::run`]
    /// returns their results without running them again, so they must only read.
    ///
    /// # Errors
    /// Fails if the host cannot be reached or `guard` exits. So does every later script.
    pub fn prefetch(&self, guard: &str, scripts: &[String]) -> Result<()> {
        let key = |script: &str| (self.name.clone(), script.to_owned());
        let is_new = |script: &&String| !self.prefetched.lock().contains_key(&key(script));
        let scripts = Vec::from_iter(scripts.iter().filter(is_new));
        if scripts.is_empty() {
            return Ok(());
        }
        // A file on the host cannot predict the separator.
        let separator = format!("zkctl-part-{:x}", RandomState::new().hash_one(&self.name));
        let mut batch = format!("{guard}; exec 3>&1");
        for script in &scripts {
            batch += &format!(
                "; said=$(exec 2>&1 >&3 3>&- < /dev/null; {script}); code=$?; echo {separator}; \
                 echo $code; printf %s \"$said\"; echo {separator}"
            );
        }
        let answer = self.run(&batch, b"").inspect_err(|failure| {
            self.prefetched.lock().insert(key(""), Err(failure.clone()));
        })?;

        let mut rest = &answer[..];
        let mut next_part = || {
            let end = find_marker(rest, &separator)?;
            let part = &rest[..end.start];
            rest = &rest[end.end..];
            Some(part)
        };
        for script in scripts {
            let Some((out, verdict)) = next_part().zip(next_part()) else { break };
            let verdict = String::from_utf8_lossy(verdict);
            let (code, error) = verdict.split_once('\n').unwrap_or_default();
            let reason = match error {
                "" => format!("exit status: {code}"),
                _ => last_lines(error.as_bytes()).join("; "),
            };
            let failure = || CommandFailure::failed(format!("{}: {reason}", self.name));
            let result = if code == "0" { Ok(out.to_vec()) } else { Err(failure()) };
            self.prefetched.lock().insert(key(script), result);
        }
        Ok(())
    }

    /// Runs a script on input that may not fit in memory. The script must check the input's size.
    pub fn run_streaming(&self, script: &str, mut input: impl Read + Send) -> Result<Vec<u8>> {
        let failed = |reason: &str| CommandFailure::failed(format!("{}: {reason}", self.name));
        let mut command =
            self.command(&format!("echo {ERROR_MARKER} >&2; echo {OUTPUT_MARKER}; {script}"));
        command.stdin(Stdio::piped()).stdout(Stdio::piped()).stderr(Stdio::piped());
        let mut child = command.spawn().map_err(|error| failed(&error.to_string()))?;

        let mut stdin = child.stdin.take().expect("stdin was configured as a pipe");
        let stdout = child.stdout.take().expect("stdout was configured as a pipe");
        let stderr = child.stderr.take().expect("stderr was configured as a pipe");
        let (mut out, error) = std::thread::scope(|scope| {
            let error = scope.spawn(|| read_limited(stderr, ERROR_BYTES_MAX));
            // A failing script may not read all of its input. Its exit code reports the failure.
            scope.spawn(move || {
                let _ = io::copy(&mut input, &mut stdin);
            });
            let out = read_limited(stdout, OUTPUT_BYTES_MAX);
            (out, error.join().expect("reading does not panic"))
        });

        let status = child.wait().map_err(|error| failed(&error.to_string()))?;
        // If the streams are merged on this side of ssh, the markers can arrive in either order.
        if let Some(line) = find_marker(&out, ERROR_MARKER) {
            out.drain(line);
        }
        match after_marker(&out, OUTPUT_MARKER) {
            Some(answer) if status.success() => Ok(answer.to_vec()),
            _ => Err(failed(&self.describe_failure(status, &out, &error))),
        }
    }

    /// Explains a failure with what the host printed. A script's own standard output is never
    /// included, because it may contain secrets.
    fn describe_failure(&self, status: ExitStatus, out: &[u8], error: &[u8]) -> String {
        let has_started = after_marker(out, OUTPUT_MARKER).is_some();
        let mut parts = if has_started { Vec::new() } else { last_lines(out) };
        parts.extend(last_lines(after_marker(error, ERROR_MARKER).unwrap_or(error)));
        if parts.is_empty() && !status.success() {
            parts.push(status.to_string());
        }
        let has_ssh_failed = self.transport.is_some() && status.code() == Some(SSH_FAILED);
        if has_ssh_failed && parts.iter().any(|line| line == HOST_KEY_REJECTED) {
            parts.push(format!(
                "log in once with ssh {name}, and accept the host key if its fingerprint is right. \
                 If the host was reinstalled, first remove its old key with ssh-keygen -R {name}",
                name = self.name
            ));
        } else if has_ssh_failed && self.sudo {
            parts.push("check that the host is up and that ssh logs in with a key".to_owned());
        } else if has_ssh_failed {
            parts.push(format!(
                "check that the host is up and that ssh {} logs in as root with an ssh key, or \
                 specify --ssh 'ssh -l USER' --sudo",
                self.name
            ));
        } else if !has_started && self.sudo {
            parts.push(
                "use an account with a shell, for which sudo needs no password and has requiretty \
                 turned off"
                    .to_owned(),
            );
        } else if !has_started {
            parts.push(
                "the remote account cannot run commands; use an account with a shell, as in --ssh \
                 'ssh -l USER' --sudo"
                    .to_owned(),
            );
        }
        parts.join("; ")
    }
}

/// Returns the part of an output stream that the script has written, if the script has started.
fn after_marker<'a>(output: &'a [u8], marker: &str) -> Option<&'a [u8]> {
    Some(&output[find_marker(output, marker)?.end..])
}

/// Returns the position of a marker and its line ending.
fn find_marker(output: &[u8], marker: &str) -> Option<Range<usize>> {
    let line = format!("{marker}\n");
    let start = output.windows(line.len()).position(|bytes| bytes == line.as_bytes())?;
    Some(start..start + line.len())
}

/// Returns the last lines of a program's output, for use in a message.
pub fn last_lines(output: &[u8]) -> Vec<String> {
    let text = String::from_utf8_lossy(output);
    let lines = text.lines().map(|line| line.trim().trim_end_matches('.'));
    let lines: Vec<_> = lines.filter(|line| !line.is_empty()).map(str::to_owned).collect();
    lines[lines.len().saturating_sub(ERROR_LINES_MAX)..].to_vec()
}

/// Returns the first `bytes_max` bytes. The rest is discarded, so that the writer does not block.
fn read_limited(mut reader: impl Read, bytes_max: u64) -> Vec<u8> {
    let mut bytes = Vec::new();
    // Read errors are ignored, because the script's exit code reports any failure.
    let _ = reader.by_ref().take(bytes_max).read_to_end(&mut bytes);
    let _ = io::copy(&mut reader, &mut io::sink());
    bytes
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn scripts_run_with_their_input() {
        let here = RemoteHost::new("localhost", None, false).unwrap();
        assert_eq!(here.transport, None);
        assert_eq!(here.run("cat; echo 'it'\"'\"'s'", b"a ").unwrap(), b"a it's\n");
        let failure = here.run("echo why >&2; exit 3", b"").unwrap_err();
        assert_eq!(failure.message, "localhost: why");
    }

    #[test]
    fn a_transport_gets_host_and_command() {
        let there = RemoteHost::new("zk1", Some("printf '%s|' -p 7"), true).unwrap();
        assert_eq!(
            there.command("true").output().unwrap().stdout,
            b"-p|7|zk1|sudo -n sh -c 'true'|"
        );
        assert!(there.run("true", b"").unwrap_err().message.contains("an account with a shell"));
        let greeting = RemoteHost::new("zk1", Some("echo Welcome; shift; sh -c"), false).unwrap();
        assert_eq!(greeting.run("echo answer", b"").unwrap(), b"answer\n");
        let merging = RemoteHost::new("zk1", Some("exec 2>&1; shift; sh -c"), false).unwrap();
        assert_eq!(merging.run("echo answer", b"").unwrap(), b"answer\n");
        let closed = RemoteHost::new("zk1", Some("exit 255; :"), false).unwrap();
        assert!(closed.run("true", b"").unwrap_err().message.contains("with an ssh key"));
        for name in ["-oProxyCommand=x", "", "a b", "a;b"] {
            assert!(RemoteHost::new(name, None, false).is_err(), "{name:?}");
        }
    }

    #[test]
    fn an_error_has_the_hosts_reason_without_the_banner_or_the_scripts_output() {
        let message = |transport: &str, script: &str| {
            let remote = RemoteHost::new("zk1", Some(transport), false).unwrap();
            remote.execute(script).unwrap_err().message
        };
        let banner = "seq 3000 >&2; shift; sh -c";
        assert_eq!(message(banner, "echo secret; echo why >&2; false"), "zk1: why");
        assert_eq!(message(banner, "echo secret; false"), "zk1: exit status: 1");
        let cloud = message("echo Log in as ubuntu.; exit 142; :", "true");
        assert!(
            cloud.starts_with("zk1: Log in as ubuntu; ") && cloud.contains("--sudo"),
            "{cloud}"
        );
        let denied = message("seq 3000 >&2; echo Permission denied >&2; exit 255; :", "true");
        assert!(denied.contains("Permission denied") && denied.len() < 300, "{denied}");
        let unknown = message("echo Host key verification failed. >&2; exit 255; :", "true");
        assert!(unknown.contains("fingerprint") && !unknown.contains("host is up"), "{unknown}");
    }

    #[test]
    fn options_are_added_only_to_a_plain_ssh_command() {
        for transport in ["ssh", "ssh -i 'my key' -l deploy", "ssh -4p22 -tt -qJ bastion"] {
            assert!(is_plain_ssh(transport), "{transport}");
        }
        for transport in ["ssh bastion ssh", "ssh -q bastion", "tsh ssh", "ssh -q; x", "ssh --"] {
            assert!(!is_plain_ssh(transport), "{transport}");
        }
    }
}
