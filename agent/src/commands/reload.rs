//! `zk-agent reload`: signals a running server to read its settings again, and waits until it has.

use std::time::{Duration, Instant};

use nix::sys::signal::{Signal, kill};
use nix::unistd::Pid;

use crate::service::reload_result::{file, read};

/// How long a server may take to read its settings: a name server may be slow.
const PATIENCE: Duration = Duration::from_secs(30);
/// Time between two checks for the result.
const LOOK_EVERY: Duration = Duration::from_millis(10);

/// Makes the server with this process id reload its settings. Returns the changes, one per line.
///
/// # Errors
/// Why it was refused, or that there is no such server, or that it took too long; one line.
pub fn ask(pid: i32) -> Result<String, String> {
    // Outside a container that is the init system, which a mistyped number must not signal.
    let name = |process| std::fs::read(format!("/proc/{process}/comm")).ok();
    if pid == 1 && name("1") != name("self") {
        return Err("process 1 is not zk-agent; give the server's process id".to_owned());
    }
    let before = read(pid).map_or(0, |stored| stored.count);
    kill(Pid::from_raw(pid), Signal::SIGHUP).map_err(|e| format!("cannot signal {pid}: {e}"))?;
    if file().is_none() {
        return Ok("asked; without $RUNTIME_DIRECTORY the result is not known\n".to_owned());
    }
    let deadline = Instant::now() + PATIENCE;
    loop {
        match read(pid) {
            Some(stored) if stored.count > before && stored.done => return Ok(stored.text),
            Some(stored) if stored.count > before => return Err(stored.text.trim_end().to_owned()),
            _ => {}
        }
        if Instant::now() >= deadline {
            return Err(format!("{pid} has not read its settings in {} s", PATIENCE.as_secs()));
        }
        std::thread::sleep(LOOK_EVERY);
    }
}
