//! Waits for a lock or a leadership, and runs a command while it is held.

use std::process::ExitStatus;
use std::sync::mpsc::channel;
use std::time::{Duration, Instant};

use zkclient::calls;
use zkclient::recipes::{Held, Holding, Leader};

use crate::base::failure::{Failure, Result, exit};
use crate::base::host;
use crate::base::job::{GRACE, Job};
use crate::session::conn::Conn;
use crate::session::context::Context;

/// Requests in each session timeout that show that the session lives.
const PROBES_PER_TIMEOUT: u32 = 10;

/// Poll interval for the running command.
const LOOK: Duration = Duration::from_millis(50);

/// A held lock or leadership.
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

/// Waits for `win`. An interrupt closes the session, which ends the wait.
pub fn wait(
    ctx: &Context<'_>,
    conn: &Conn,
    root: &str,
    win: impl FnOnce() -> zkclient::Result<Option<Acquired>> + Send,
) -> Result<Acquired> {
    let (tell, told) = channel();
    std::thread::scope(|scope| {
        // The receiver is gone after an interrupt.
        scope.spawn(move || drop(tell.send(win())));
        loop {
            match told.recv_timeout(LOOK) {
                Ok(Ok(Some(won))) => return Ok(won),
                Ok(Ok(None)) => {
                    let what =
                        format!("{root}: another session holds it; wait longer with --timeout");
                    return Err(Failure::new(exit::TIMEOUT, what));
                }
                Ok(Err(error)) => return Err(Failure::of("acquire", root, &error)),
                Err(_) => ctx.go_on().inspect_err(|_| drop(conn.client().close()))?,
            }
        }
    })
}

/// Lets the command run as long as no other session can hold the lock.
fn run(
    ctx: &Context<'_>,
    conn: &Conn,
    root: &str,
    won: &Acquired,
    mut job: Job,
) -> Result<ExitStatus> {
    // The session lives for a whole timeout after a request that was answered. The command gets SIGTERM
    // after two thirds of that, and SIGKILL before its end.
    let timeout = Duration::from_millis(conn.session_timeout_ms());
    let (tell, answered) = channel();
    let (mut asked_at, mut heard_at) = (Instant::now(), Instant::now());
    loop {
        if let Some(status) = job.status()? {
            return Ok(status);
        }
        if ctx.go_on().is_err() {
            return job.end(GRACE);
        }
        if asked_at.elapsed() >= timeout / PROBES_PER_TIMEOUT {
            asked_at = Instant::now();
            let tell = tell.clone();
            // This fails only if the session has ended, which `holding` detects.
            let _ = conn.client().start(calls::exists(root, false), move |answer| {
                if matches!(answer, Ok(_) | Err(zkclient::Error::Server(_))) {
                    // The receiver is gone once the command has ended.
                    let _ = tell.send(asked_at);
                }
            });
        }
        heard_at = answered.try_iter().last().unwrap_or(heard_at);
        let is_lost = won.holding() == Holding::Lost;
        if is_lost || heard_at.elapsed() >= timeout * 2 / 3 {
            job.end(if is_lost { GRACE } else { GRACE.min(timeout / 4) })?;
            let why = match is_lost {
                true => "its session has ended, or its znode was deleted",
                false => "no server answers, see zkctl health",
            };
            let what = format!("{root}: lost, the command was ended; {why}");
            return Err(Failure::new(exit::FAILED, what));
        }
        std::thread::sleep(LOOK);
    }
}

/// The exit code of a command, as a shell has it.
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
    won: Acquired,
    command: &[String],
    name: (&str, String),
) -> Result<()> {
    let envs = [name, ("ZKCTL_TOKEN", won.token().to_string())];
    let ran = Job::start(command, &envs).and_then(|job| run(ctx, conn, root, &won, job));
    let released = won.release(root);
    let status = ran?;
    released?;
    match code(status) {
        0 => Ok(()),
        code => Err(Failure::new(code, "")),
    }
}

/// The root znode of a recipe. The recipe creates it and its parents.
pub fn place(ctx: &Context<'_>, given: &str) -> Result<String> {
    let root = ctx.path(given)?;
    if root == "/" {
        return Err(Failure::usage("path /: the root cannot be a lock; name a znode below it"));
    }
    Ok(root)
}

/// `HOST:PID`, by which others know this process.
pub fn own_name() -> String {
    format!("{}:{}", host::name(), std::process::id())
}
