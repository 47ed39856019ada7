//! A process that a test keeps running. It ends with the test, and a failed test shows its log.

use std::ffi::OsStr;
use std::fs::File;
use std::path::{Path, PathBuf};
use std::process::{Child, Command, ExitStatus, Stdio};

use nix::sys::signal::{Signal, kill};
use nix::unistd::Pid;

use crate::{tools, wait};

/// How much of a log a failed test prints. The whole log stays in the test's directory.
const SHOWN_LINES_MAX: usize = 200;

/// Variables of the developer's session that would change what a server does.
const NOT_INHERITED: [&str; 6] =
    ["RUST_LOG", "JOURNAL_STREAM", "NOTIFY_SOCKET", "WATCHDOG_USEC", "STATE_DIRECTORY", "JVMFLAGS"];

/// A process whose output goes to a file; killed on drop.
#[derive(Debug)]
pub struct Process {
    child: Child,
    log: PathBuf,
}

impl Process {
    /// Starts it. Its output is appended to `log`.
    pub fn spawn(command: &mut Command, log: &Path) -> Process {
        let open = || File::options().create(true).append(true).open(log).expect("a log file");
        let child = command.stdout(open()).stderr(open()).spawn();
        let child = child.unwrap_or_else(|error| panic!("{command:?}: {error}"));
        Process { child, log: log.to_owned() }
    }

    pub fn pid(&self) -> u32 {
        self.child.id()
    }

    /// What it has printed so far, after the output of earlier processes with the same log.
    pub fn output(&self) -> String {
        String::from_utf8_lossy(&std::fs::read(&self.log).expect("its log")).into_owned()
    }

    /// Waits for the first whole line of its output that contains this text.
    #[track_caller]
    pub fn wait_line(&self, text: &str) -> String {
        wait::value(&format!("a line with {text:?}"), || {
            let output = self.output();
            let line = output.split_inclusive('\n').find(|line| line.contains(text))?;
            line.strip_suffix('\n').map(str::to_owned)
        })
    }

    /// How it has ended; `None` while it runs.
    pub fn status(&mut self) -> Option<ExitStatus> {
        self.child.try_wait().expect("a child can be waited for")
    }

    /// Waits until it ends by itself.
    #[track_caller]
    pub fn wait_exit(&mut self) -> ExitStatus {
        wait::value("the end of a process", || self.status())
    }

    /// Sends a signal, such as `STOP` or `TERM`.
    pub fn signal(&self, name: &str) {
        signal(&self.child, name);
    }

    /// Ends it at once, by SIGKILL.
    pub fn kill(&mut self) {
        let _ = self.child.kill();
        let _ = self.child.wait();
    }
}

impl Drop for Process {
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

/// A command whose process ends when the thread that starts it does, even if the test is killed.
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
    // A new server warns of data in the default directory, which `cargo run` may have left there.
    command.env("XDG_STATE_HOME", "/dev/null").stdin(Stdio::null());
    command
}

/// Sends a signal, such as `STOP` or `TERM`, to a child.
pub fn signal(child: &Child, name: &str) {
    let signal: Signal = format!("SIG{name}").parse().expect("the name of a signal");
    kill(Pid::from_raw(child.id() as i32), signal).expect("the process is there");
}
