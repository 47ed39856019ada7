//! The `/api/history` endpoint, which lists past changes.
//!
//! The current ACLs do not apply to past data, so only the superuser and the owner of the server's
//! files have access.

use std::time::{Duration, Instant};

use super::access::Caller;
use super::shared::{Outcome, Shared, Taken};
use super::tree::{limit, path_of};
use crate::admin::http::{Request, Response};
use crate::disk::directory::extent::wait_until_logged;
use crate::history::list::{List, Query};
use crate::history::{HistoryError, Moment, Search};
use crate::json::Json;
use crate::sys::clock;

/// The time after which a search returns partial results and the position to resume from.
const SEARCH_TIMEOUT: Duration = Duration::from_secs(5);
/// The number of JSON fields per change, used to estimate the size of the response.
const FIELDS_PER_CHANGE: usize = 9;

pub fn history(shared: &Shared, caller: &Caller, request: &Request) -> Outcome<Json> {
    if !caller.may_read_history()? {
        let reason = "only the superuser can read the history; log in as the superuser (see zkctl \
            user add --super), or run sudo zkctl history on the server's host";
        return Err(Response::error(403, reason));
    }

    let query = query(request)?;
    let Some(_permit) = Taken::of(&shared.searches, 1, 1) else {
        let busy = Response::error(429, "another history search is running; try again");
        return Err(busy.with("Retry-After", "5"));
    };

    let (folders, through) = shared.queries.ask(|view| {
        (view.disk.dir().folders().clone(), view.serves().then(|| view.core.tree().last_zxid()))
    })?;
    let Some(applied) = through else {
        return Err(Response::error(
            503,
            "this server is not serving requests; ask another member",
        ));
    };
    wait_until_logged(&folders, applied);

    let started = Instant::now();
    let search =
        Search { folders: &folders, through, go_on: &|_| started.elapsed() < SEARCH_TIMEOUT };
    let list = List::of(search, &query).map_err(|error| match error {
        HistoryError::Disk(_) => Response::error(500, error),
        _ => Response::error(400, error),
    })?;
    caller.rights.book(FIELDS_PER_CHANGE * list.size.0, list.size.1);
    caller.rights.check_size()?;
    Ok(list.json())
}

fn query(request: &Request) -> Outcome<Query> {
    let before = request.argument("before").filter(|text| !text.is_empty()).map(|text| {
        Moment::parse(text, clock::now().wall_ms)
            .map_err(|remedy| Response::error(400, format!("before={text:?}: {remedy}")))
    });
    let is_recursive = request.argument("recursive").map_or(Ok(false), str::parse);
    Ok(Query {
        path: path_of(request)?,
        is_recursive: is_recursive
            .map_err(|_| Response::error(400, "recursive must be true or false"))?,
        before: before.transpose()?,
        limit: limit(request)?,
        ..Query::default()
    })
}
