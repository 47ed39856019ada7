//! Names the connected clients that a job cuts off, and confirms that they are gone.
//!
//! The servers close these connections themselves when they load the change. A failure to list the
//! clients never delays that change, and only makes the job fail at its end.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use serde_json::Value;
use zk_status::markers::NO_SESSION;

use super::job::EnsembleJob;
use super::members::{ManagedMember, query, zkctl};
use crate::base::failure::Result;
use crate::base::host;
use crate::base::quoting::sh_quoted;
use crate::output::printer::cell;

/// How long a server may take to close the connections.
const CLOSE_TIMEOUT: Duration = Duration::from_secs(15);

/// What happens to the sessions of the clients.
#[derive(Clone, Copy, PartialEq, Eq)]
pub enum SessionFate {
    /// The sessions end, which releases their locks.
    Ended,
    /// A client may resume its session with its new credentials.
    Resumable,
}

/// The clients that were connected with a credential before the job withdrew it.
pub struct AffectedClients<'a> {
    fate: SessionFate,
    /// The rows of `zkctl sessions` for each member that has such clients.
    by_member: Vec<(&'a ManagedMember, Vec<Value>)>,
}

impl<'a> AffectedClients<'a> {
    /// Lists and prints the clients for which `name_of` returns a name. Call this before the change.
    pub fn announce(
        job: &mut EnsembleJob<'_>,
        members: impl IntoIterator<Item = &'a ManagedMember>,
        fate: SessionFate,
        name_of: impl Fn(&Value) -> Option<String>,
    ) -> Result<AffectedClients<'a>> {
        let mut by_member = Vec::new();
        for member in members.into_iter().filter(|member| member.listed.is_serving) {
            let mut sessions = list_sessions(member).unwrap_or_else(|failure| {
                job.leave(format!("the connected clients could not be listed ({failure})"));
                Vec::new()
            });
            let mut counts: BTreeMap<_, usize> = BTreeMap::new();
            sessions.retain(|session| {
                let Some(name) = name_of(session) else { return false };
                *counts.entry((name, client_host(session))).or_default() += 1;
                true
            });
            for ((name, host), count) in counts {
                let noun = if count == 1 { "session" } else { "sessions" };
                let effect = match fate {
                    SessionFate::Ended => format!(", and end its {count} {noun}"),
                    SessionFate::Resumable => format!(" ({count} {noun})"),
                };
                job.report(member.name(), &format!("disconnect {name} at {host}{effect}"))?;
            }
            if !sessions.is_empty() {
                by_member.push((member, sessions));
            }
        }
        Ok(AffectedClients { fate, by_member })
    }

    /// Waits until the clients are gone, and records any that are not as work that is left.
    pub fn confirm_gone(self, job: &mut EnsembleJob<'_>) {
        if job.args.dry_run {
            return;
        }
        for (member, sessions) in self.by_member {
            let result = match self.fate {
                SessionFate::Ended => end_sessions(job, member, &sessions),
                SessionFate::Resumable => check_closed(job, member, &sessions),
            };
            if let Err(failure) = result {
                job.leave(format!("clients of {} may remain ({failure})", member.name()));
            }
        }
    }
}

/// Returns a `name_of` function that selects the clients that have logged in as a SASL user.
pub fn logged_in_as(user: &str) -> impl Fn(&Value) -> Option<String> {
    let login = format!("sasl:{user}");
    move |session| session["login"].as_array()?.contains(&login[..].into()).then(|| user.to_owned())
}

/// Lists a member's sessions until none is `unwanted` or the time is up, and returns the last list.
pub fn sessions_after_closing(
    job: &EnsembleJob<'_>,
    member: &ManagedMember,
    unwanted: impl Fn(&Value) -> bool,
) -> Result<Vec<Value>> {
    let mut sessions = Ok(Vec::new());
    host::wait_for(CLOSE_TIMEOUT.min(Duration::from_secs(job.args.wait.into())), || {
        // The member may be rejoining, because its links to other members were closed too.
        sessions = list_sessions(member);
        sessions.as_ref().is_ok_and(|sessions| !sessions.iter().any(&unwanted))
    });
    sessions
}

pub fn list_sessions(member: &ManagedMember) -> Result<Vec<Value>> {
    query(member.remote(), &zkctl(&["sessions"]), |rows| rows.as_array().cloned())
}

fn client_host(session: &Value) -> String {
    let address = cell(&session["client"]);
    address.rsplit_once(':').map_or(&address[..], |(host, _port)| host).to_owned()
}

/// Ends the sessions that still exist. A server ends only the session of a connection that it
/// closes, and a client may have moved to another member before the change reached its own.
fn end_sessions(
    job: &mut EnsembleJob<'_>,
    member: &ManagedMember,
    sessions: &[Value],
) -> Result<()> {
    let ids = String::from_iter(sessions.iter().map(|session| cell(&session["session"]) + "\n"));
    let script = format!(
        "while read -r id; do said=$({} \"$id\" 2>&1 < /dev/null) || \
         case $said in *{}*) ;; *) echo \"$said\" >&2; exit 1 ;; esac; done",
        zkctl(&["sessions", "--end"]),
        sh_quoted(NO_SESSION)
    );
    job.retry(member.name(), |_| member.remote().run(&script, ids.as_bytes()).map(drop))
}

fn check_closed(
    job: &mut EnsembleJob<'_>,
    member: &ManagedMember,
    sessions: &[Value],
) -> Result<()> {
    let connection = |session: &Value| (cell(&session["session"]), cell(&session["client"]));
    let closed = BTreeSet::from_iter(sessions.iter().map(connection));
    let is_unwanted = |session: &Value| closed.contains(&connection(session));
    let listed = sessions_after_closing(job, member, is_unwanted)?;
    if let Some(session) = listed.iter().find(|session| is_unwanted(session)) {
        job.leave(format!(
            "the client at {} is still connected to {}, so run zkctl ensemble restart",
            client_host(session),
            member.name()
        ));
    }
    Ok(())
}
