//! lock and elect: run a command while this session holds a lock, or leads.
//!
//! The library's recipes do the waiting. This module ends the command when the lock is lost,
//! releases the lock when the command exits, and ends both on an interrupt.
//!
//! Two sessions never hold the lock at once. But a command that was suspended for longer than the
//! session timeout may run for a moment after the next one has started. The fencing token
//! `ZKCTL_TOKEN`, which grows with each holder, guards against that.

use std::process::ExitStatus;
use std::sync::mpsc::channel;
use std::time::{Duration, Instant};

use serde_json::json;
use zkclient::calls;
use zkclient::recipes::{self, Held, Holding, Leader};

use crate::conn::Conn;
use crate::context::Context;
use crate::failure::{Failure, Result, exit};
use crate::job::{GRACE, Job};

/// Most candidates that `elect --who` counts.
const CANDIDATES_MAX: usize = 1000;

/// Requests in each session timeout that show that the session lives.
const PROBES_PER_TIMEOUT: u32 = 10;

/// Poll interval for the running command.
const LOOK: Duration = Duration::from_millis(50);

/// Runs a command while holding a lock; ends with its exit code.
#[derive(Clone, Debug, clap::Args)]
pub struct Lock {
    /// The znode of the lock; it is created when it is missing
    pub path: String,
    /// Fail at once if another session holds the lock
    #[arg(long)]
    pub try_once: bool,
    /// The command, run with ZKCTL_LOCK and ZKCTL_TOKEN set
    #[arg(last = true, required = true)]
    pub command: Vec<String>,
}

/// Runs a command while leading; ends with its exit code.
#[derive(Clone, Debug, clap::Args)]
pub struct Elect {
    /// The znode of the election; it is created when it is missing
    pub path: String,
    /// The value that identifies this leader (default: HOST:PID)
    #[arg(long, value_name = "TEXT")]
    pub value: Option<String>,
    /// Print the current leader and do not take part
    #[arg(long, conflicts_with = "command")]
    pub who: bool,
    /// The command, run with ZKCTL_ELECTION and ZKCTL_TOKEN set
    #[arg(last = true, required_unless_present = "who")]
    pub command: Vec<String>,
}

/// A held lock or leadership.
enum Acquired {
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
fn wait(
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
            let what = format!("{root}: lost, the command was ended; see zkctl health");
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
fn hold(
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
fn place(ctx: &Context<'_>, given: &str) -> Result<String> {
    let root = ctx.path(given)?;
    if root == "/" {
        return Err(Failure::usage("path /: the root cannot be a lock; name a znode below it"));
    }
    Ok(root)
}

/// lock
pub fn lock(ctx: &mut Context<'_>, args: &Lock) -> Result<()> {
    let conn = ctx.conn()?;
    let root = place(ctx, &args.path)?;
    let limit = if args.try_once { Some(Duration::ZERO) } else { ctx.left() };
    let recipe = recipes::Lock::new(conn.client(), &root);
    let won = wait(ctx, &conn, &root, || Ok(recipe.acquire(limit)?.map(Acquired::Lock)))?;
    let path = match &won {
        Acquired::Lock(held) => held.path().to_owned(),
        Acquired::Lead(_) => unreachable!("a lock was asked for"),
    };
    hold(ctx, &conn, &root, won, &args.command, ("ZKCTL_LOCK", path))
}

/// elect
pub fn elect(ctx: &mut Context<'_>, args: &Elect) -> Result<()> {
    let conn = ctx.conn()?;
    if args.who {
        return who(ctx, &conn, &args.path);
    }
    let root = place(ctx, &args.path)?;
    let value = args.value.clone().unwrap_or_else(|| {
        let host = std::fs::read_to_string("/proc/sys/kernel/hostname").unwrap_or_default();
        format!("{}:{}", host.trim(), std::process::id())
    });
    let limit = ctx.left();
    let recipe = recipes::Election::new(conn.client(), &root);
    let campaign = || Ok(recipe.campaign(value.as_bytes(), limit)?.map(Acquired::Lead));
    let won = wait(ctx, &conn, &root, campaign)?;
    hold(ctx, &conn, &root, won, &args.command, ("ZKCTL_ELECTION", root.clone()))
}

/// Prints the current leader.
fn who(ctx: &mut Context<'_>, conn: &Conn, given: &str) -> Result<()> {
    let root = ctx.path(given)?;
    let recipe = recipes::Election::new(conn.client(), &root);
    let candidates = recipe.candidates(CANDIDATES_MAX);
    let candidates = candidates.map_err(|error| Failure::of("elect --who", &root, &error))?;
    let Some((value, term)) = candidates.first() else {
        return Err(Failure::new(exit::NO, format!("elect {root}: nobody leads")));
    };
    let value = String::from_utf8_lossy(value).into_owned();
    match ctx.printer.json() {
        true => ctx.printer.value(&json!({
            "leader": value, "token": term, "candidates": candidates.len(),
        })),
        false => ctx.printer.line(&value),
    }
}
