//! Implements `zk-agent reload`, which tells a running server to reload its configuration and waits
//! for the result.

use std::path::PathBuf;
use std::time::{Duration, Instant};

use nix::sys::signal::{Signal, kill};
use nix::unistd::Pid;

use super::config_source::settings_source;
use crate::service::reload_result::{file, read};
use crate::settings;

/// How long to wait for a reload, which can involve slow DNS lookups.
const RELOAD_TIMEOUT: Duration = Duration::from_secs(30);
const POLL_INTERVAL: Duration = Duration::from_millis(10);

/// Validates `config`, then tells the server with process ID `pid` to reload it. Returns the
/// changed settings, one per line.
///
/// # Errors
/// Fails if the configuration is rejected, the process cannot be signaled, or the reload times out.
pub fn run(config: PathBuf, pid: i32) -> Result<String, String> {
    let source = settings_source(Some(config), Vec::new());
    // The server may have credentials that this process lacks. If the server can report the
    // result, leave the full validation to it.
    let checked = match file() {
        Some(_) => settings::offline::load(&source, false).map(drop),
        None => settings::load(&source).map(drop),
    };
    checked.map_err(|error| error.to_string())?;
    signal_and_wait(pid)
}

fn signal_and_wait(pid: i32) -> Result<String, String> {
    // Outside a container, process 1 is the init system, which must not be signaled by mistake.
    let name = |process| std::fs::read(format!("/proc/{process}/comm")).ok();
    if pid == 1 && name("1") != name("self") {
        return Err("process 1 is not zk-agent; specify the server's process ID".to_owned());
    }

    let previous_count = read(pid).map_or(0, |result| result.count);
    kill(Pid::from_raw(pid), Signal::SIGHUP)
        .map_err(|error| format!("cannot signal {pid}: {error}"))?;
    if file().is_none() {
        return Ok("asked; without $RUNTIME_DIRECTORY the result is not known\n".to_owned());
    }

    let deadline = Instant::now() + RELOAD_TIMEOUT;
    loop {
        if let Some(result) = read(pid).filter(|result| result.count > previous_count) {
            return if result.succeeded {
                Ok(result.text)
            } else {
                Err(result.text.trim_end().to_owned())
            };
        }
        if Instant::now() >= deadline {
            return Err(format!(
                "process {pid} did not reload its configuration within {} s",
                RELOAD_TIMEOUT.as_secs()
            ));
        }
        std::thread::sleep(POLL_INTERVAL);
    }
}
