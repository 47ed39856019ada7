//! Acquires a lock or leadership, and runs a command while holding it.

use std::process::ExitStatus;
use std::sync::mpsc::channel;
use std::time::{Duration, Instant};

use zkclient::calls;
use zkclient::recipes::{Held, Holding, Leader};

use crate::base::failure::{Failure, Result, exit};
use crate::base::host;
use crate::base::job::{GRACE, Job};
use crate::session::client_session::Conn;
use crate::session::context::Context;

/// The number of requests to send per session timeout to confirm that the session is alive.
const PROBES_PER_TIMEOUT: u32 = 10;

/// The interval at which to check for interrupts and for the command's exit.
const POLL_INTERVAL: Duration = Duration::from_millis(50);

/// A lock or leadership that this session holds.
pub enum Acquired {
    Lock(Held),
    Lead(Leader),
}

impl Acquired {
    fn token(&self) -> i64 {
        match self {
            Acquired::Lock(held) => held.token(),
            Acquired::Lead(leader) => leader.term(),
        }
    }

    fn holding(&self) -> Holding {
        match self {
            Acquired::Lock(held) => held.holding(),
            Acquired::Lead(leader) => leader.holding(),
        }
    }

    fn release(self, root: &str) -> Result<()> {
        let released = match self {
            Acquired::Lock(held) => held.release(),
            Acquired::Lead(leader) => leader.resign(),
        };
        released.map_err(|error| Failure::of("release", root, &error))
    }
}

/// Runs `acquire` and waits for its result. An interrupt closes the session, which ends the wait.
pub fn wait(
    ctx: &Context<'_>,
    conn: &Conn,
    root: &str,
    acquire: impl FnOnce() -> zkclient::Result<Option<Acquired>> + Send,
) -> Result<Acquired> {
    let (sender, receiver) = channel();
    std::thread::scope(|scope| {
        scope.spawn(move || {
            // The result is no longer needed after an interrupt.
            let _ = sender.send(acquire());
        });
        loop {
            match receiver.recv_timeout(POLL_INTERVAL) {
                Ok(Ok(Some(acquired))) => return Ok(acquired),
                Ok(Ok(None)) => {
                    let message =
                        format!("{root}: another session holds it; wait longer with --timeout");
                    return Err(Failure::new(exit::TIMEOUT, message));
                }
                Ok(Err(error)) => return Err(Failure::of("acquire", root, &error)),
                Err(_) => {
                    if let Err(interrupted) = ctx.go_on() {
                        let _ = conn.client().close();
                        return Err(interrupted);
                    }
                }
            }
        }
    })
}

/// Supervises the command, and terminates it before another session could acquire the lock.
fn run(
    ctx: &Context<'_>,
    conn: &Conn,
    root: &str,
    acquired: &Acquired,
    mut job: Job,
) -> Result<ExitStatus> {
    // A reply proves that the session lasts for a full timeout from when the request was sent. The
    // command is sent SIGTERM after two thirds of that time, and SIGKILL before it runs out.
    let timeout = Duration::from_millis(conn.session_timeout_ms());
    let (sender, confirmations) = channel();
    let mut probed_at = Instant::now();
    let mut confirmed_at = Instant::now();
    loop {
        if let Some(status) = job.status()? {
            return Ok(status);
        }
        if ctx.go_on().is_err() {
            return job.end(GRACE);
        }

        if probed_at.elapsed() >= timeout / PROBES_PER_TIMEOUT {
            probed_at = Instant::now();
            let sender = sender.clone();
            // This fails only if the session has ended, which is detected below.
            let _ = conn.client().start(calls::exists(root, false), move |reply| {
                if matches!(reply, Ok(_) | Err(zkclient::Error::Server(_))) {
                    // Sending fails if the command has exited and the receiver was dropped.
                    let _ = sender.send(probed_at);
                }
            });
        }

        confirmed_at = confirmations.try_iter().last().unwrap_or(confirmed_at);
        let is_lost = acquired.holding() == Holding::Lost;
        if is_lost || confirmed_at.elapsed() >= timeout * 2 / 3 {
            job.end(if is_lost { GRACE } else { GRACE.min(timeout / 4) })?;
            let reason = if is_lost {
                "its session has ended, or its znode was deleted"
            } else {
                "no server is responding (see zkctl health)"
            };
            let message = format!(
                "{root}: lost the lock or leadership, so the command was terminated; {reason}"
            );
            return Err(Failure::new(exit::FAILED, message));
        }
        std::thread::sleep(POLL_INTERVAL);
    }
}

/// Converts an exit status to a shell-style exit code, which is 128 plus the signal number for a
/// killed process.
fn code(status: ExitStatus) -> u8 {
    use std::os::unix::process::ExitStatusExt;
    let code = status.code().unwrap_or_else(|| 128 + status.signal().unwrap_or(0));
    u8::try_from(code & 0xff).expect("masked to a byte")
}

/// Runs the command, then releases the lock or the leadership.
pub fn hold(
    ctx: &Context<'_>,
    conn: &Conn,
    root: &str,
    acquired: Acquired,
    command: &[String],
    env_var: (&str, String),
) -> Result<()> {
    let envs = [env_var, ("ZKCTL_TOKEN", acquired.token().to_string())];
    let result = Job::start(command, &envs).and_then(|job| run(ctx, conn, root, &acquired, job));
    let released = acquired.release(root);
    let status = result?;
    released?;
    match code(status) {
        0 => Ok(()),
        code => Err(Failure::new(code, "")),
    }
}

/// Resolves the root path of a lock or election. The recipe creates that znode and its parents.
pub fn place(ctx: &Context<'_>, argument: &str) -> Result<String> {
    let root = ctx.path(argument)?;
    if root == "/" {
        return Err(Failure::usage("path /: the root cannot be a lock; specify a znode below it"));
    }
    Ok(root)
}

/// Returns `HOST:PID`, which identifies this process to other clients.
pub fn own_name() -> String {
    format!("{}:{}", host::name(), std::process::id())
}
