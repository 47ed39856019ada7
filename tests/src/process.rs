//! Background processes that are killed when the test ends and whose logs are printed if it fails.

use std::ffi::OsStr;
use std::fs::File;
use std::path::{Path, PathBuf};
use std::process::{Child, Command, ExitStatus, Stdio};

use nix::sys::signal::{Signal, kill};
use nix::unistd::Pid;

use crate::{tools, wait};

/// The number of log lines that a failed test prints. The full log remains in the test's directory.
const SHOWN_LINES_MAX: usize = 200;

/// Environment variables that would change a server's behavior if it inherited them.
const NOT_INHERITED: [&str; 6] =
    ["RUST_LOG", "JOURNAL_STREAM", "NOTIFY_SOCKET", "WATCHDOG_USEC", "STATE_DIRECTORY", "JVMFLAGS"];

/// A child process whose output is redirected to a file. Dropping this value kills the process.
#[derive(Debug)]
pub struct TestProcess {
    child: Child,
    log: PathBuf,
}

impl TestProcess {
    /// Starts `command` and appends its output to `log`.
    pub fn spawn(command: &mut Command, log: &Path) -> TestProcess {
        let open = || {
            File::options().create(true).append(true).open(log).expect("cannot open the log file")
        };
        let child = command.stdout(open()).stderr(open()).spawn();
        let child = child.unwrap_or_else(|error| panic!("cannot start {command:?}: {error}"));
        TestProcess { child, log: log.to_owned() }
    }

    pub fn pid(&self) -> u32 {
        self.child.id()
    }

    /// Returns the contents of the log, including the output of earlier processes that used it.
    pub fn output(&self) -> String {
        String::from_utf8_lossy(&std::fs::read(&self.log).expect("cannot read the log file"))
            .into_owned()
    }

    /// Waits for a complete output line that contains `text`, and returns the first such line.
    #[track_caller]
    pub fn wait_line(&self, text: &str) -> String {
        wait::value(&format!("a line with {text:?}"), || {
            let output = self.output();
            let line = output.split_inclusive('\n').find(|line| line.contains(text))?;
            line.strip_suffix('\n').map(str::to_owned)
        })
    }

    /// Returns the exit status, or `None` if the process is still running.
    pub fn status(&mut self) -> Option<ExitStatus> {
        self.child.try_wait().expect("cannot wait for the child process")
    }

    /// Waits for the process to exit.
    #[track_caller]
    pub fn wait_exit(&mut self) -> ExitStatus {
        wait::value("the process exits", || self.status())
    }

    /// Sends a signal, such as `STOP` or `TERM`.
    pub fn signal(&self, name: &str) {
        signal(&self.child, name);
    }

    /// Kills the process with SIGKILL and reaps it.
    pub fn kill(&mut self) {
        let _ = self.child.kill();
        let _ = self.child.wait();
    }
}

impl Drop for TestProcess {
    fn drop(&mut self) {
        self.kill();
        if std::thread::panicking()
            && let Ok(output) = std::fs::read_to_string(&self.log)
        {
            let lines: Vec<&str> = output.lines().collect();
            let shown = &lines[lines.len().saturating_sub(SHOWN_LINES_MAX)..];
            println!("==== the end of {}\n{}", self.log.display(), shown.join("\n"));
        }
    }
}

/// Returns a command whose process is killed when the spawning thread exits, even if the test
/// itself is killed.
pub fn command(program: impl AsRef<OsStr>) -> Command {
    let mut command = match tools::which("setpriv") {
        Some(setpriv) => {
            let mut command = Command::new(setpriv);
            command.args(["--pdeathsig", "KILL"]).arg(program);
            command
        }
        None => Command::new(program),
    };
    for name in NOT_INHERITED {
        command.env_remove(name);
    }
    // Hide the default data directory. A new server would warn about any data that `cargo run` has
    // left there.
    command.env("XDG_STATE_HOME", "/dev/null").stdin(Stdio::null());
    command
}

/// Sends a signal, such as `STOP` or `TERM`, to a child.
pub fn signal(child: &Child, name: &str) {
    let signal: Signal = format!("SIG{name}").parse().expect("unknown signal name");
    kill(Pid::from_raw(child.id() as i32), signal).expect("cannot signal the process");
}
