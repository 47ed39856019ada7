//! Acquires a lock or leadership, and runs a command while holding it.

use std::process::ExitStatus;
use std::sync::mpsc::channel;
use std::time::{Duration, Instant};

use zkclient::calls;
use zkclient::recipes::{AcquireError, Held, Holding};

use crate::base::child_job::ChildJob;
use crate::base::failure::{CommandFailure, Result, exit, fail, fail_with, misuse};
use crate::base::host;
use crate::base::process_tree::{GRACE_PERIOD, SHORT_GRACE_PERIOD};
use crate::output::acl_text;
use crate::session::client_session::ClientSession;
use crate::session::context::CommandContext;

/// The number of requests to send per session timeout to confirm that the session is alive.
const PROBES_PER_TIMEOUT: u32 = 10;

/// The interval at which to check for interrupts and for the command's exit.
const POLL_INTERVAL: Duration = Duration::from_millis(50);

/// How long the server gets to show that it is responding, after a wait has timed out.
const RESPONSE_CHECK_MS: u64 = 1000;

/// Runs `action` with a session whose recipes create their znodes with `acl`, if it is given.
///
/// The default ACL of a session cannot be changed, so an ACL requires a separate session.
pub fn with_recipe_session(
    ctx: &mut CommandContext,
    acl: Option<&str>,
    action: impl FnOnce(&mut CommandContext, &ClientSession) -> Result<()>,
) -> Result<()> {
    let Some(acl) = acl else {
        let conn = ctx.conn()?;
        return action(ctx, &conn);
    };
    let conn = ctx.open_with_default_acl(acl_text::parse(acl)?)?;
    let result = action(ctx, &conn);
    result.and(conn.close())
}

/// Runs `acquire` and waits for its result. An interrupt closes the session, which ends the wait.
pub fn wait(
    ctx: &CommandContext,
    conn: &ClientSession,
    root: &str,
    acquire: impl FnOnce() -> std::result::Result<Held, AcquireError> + Send,
) -> Result<Held> {
    let (sender, receiver) = channel();
    std::thread::scope(|scope| {
        scope.spawn(move || {
            // The result is no longer needed after an interrupt.
            let _ = sender.send(acquire());
        });
        loop {
            match receiver.recv_timeout(POLL_INTERVAL) {
                Ok(Ok(acquired)) => return Ok(acquired),
                Ok(Err(failure)) if failure.timed_out => return Err(timeout_failure(conn, root)),
                Ok(Err(failure)) => {
                    return Err(CommandFailure::from_client_error("acquire", root, &failure.error));
                }
                Err(_) => {
                    if let Err(interrupted) = ctx.check_interrupt() {
                        let _ = conn.client().close();
                        return Err(interrupted);
                    }
                }
            }
        }
    })
}

/// Explains why a wait timed out. Recipes return the same result for contention and for an outage.
fn timeout_failure(conn: &ClientSession, root: &str) -> CommandFailure {
    let client = conn.client();
    let is_responding = client.state().is_connected()
        && matches!(
            client.run_with(calls::exists(root, false), None, RESPONSE_CHECK_MS),
            Ok(_) | Err(zkclient::Error::Server(_))
        );
    let message = if is_responding {
        format!("{root}: another session holds the lock; wait longer with --timeout")
    } else {
        format!("acquire {root}: no server is responding; check the server with zkctl health")
    };
    CommandFailure::new(exit::TIMEOUT, message)
}

/// Supervises the command, and terminates it before another session could acquire the lock.
fn run(
    ctx: &CommandContext,
    conn: &ClientSession,
    root: &str,
    acquired: &Held,
    mut job: ChildJob,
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
        if ctx.check_interrupt().is_err() {
            return job.terminate(GRACE_PERIOD);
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
            // The next holder of a lost lock may already be running.
            let (grace_period, reason) = if is_lost {
                (SHORT_GRACE_PERIOD, "the session has ended, or the lock's znode was deleted")
            } else {
                (GRACE_PERIOD.min(timeout / 4), "no server is responding (see zkctl health)")
            };
            job.terminate(grace_period)?;
            return fail(format!(
                "{root}: lost the lock or leadership, so the command was terminated; {reason}"
            ));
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
pub fn run_while_held(
    ctx: &CommandContext,
    conn: &ClientSession,
    root: &str,
    acquired: Held,
    command: &[String],
    env_var: (&str, String),
) -> Result<()> {
    let envs = [env_var, ("ZKCTL_TOKEN", acquired.token().to_string())];
    let result =
        ChildJob::start(command, &envs).and_then(|job| run(ctx, conn, root, &acquired, job));
    let released = acquired
        .release()
        .map_err(|error| CommandFailure::from_client_error("release", root, &error));
    let status = result?;
    released?;
    match code(status) {
        0 => Ok(()),
        code => fail_with(code, ""),
    }
}

/// Resolves the root path of a lock or election. The recipe creates that znode and its parents.
pub fn recipe_root(ctx: &CommandContext, argument: &str) -> Result<String> {
    let root = ctx.path(argument)?;
    if root == "/" {
        return misuse("path /: the root cannot be a lock; specify a znode below it");
    }
    Ok(root)
}

/// Returns `HOST:PID`, which identifies this process to other clients.
pub fn own_name() -> String {
    format!("{}:{}", host::name(), std::process::id())
}
