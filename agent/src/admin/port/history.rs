//! The `/api/history` endpoint, which lists past changes.
//!
//! The current ACLs do not apply to past data, so only the superuser and the owner of the server's
//! files have access.

use std::time::{Duration, Instant};

use super::access::AdminCaller;
use super::shared::{AdminState, HandlerResult, ResourceReservation};
use super::tree::{limit_param, path_param};
use crate::admin::http::{HttpRequest, HttpResponse};
use crate::disk::log::committed::CommittedLog;
use crate::history::list::{ChangeList, HistoryQuery};
use crate::history::{HistoryError, HistoryMoment, HistorySearch};
use crate::json::Json;
use crate::sys::clock;

/// The time after which a search returns partial results and the position to resume from.
const SEARCH_TIMEOUT: Duration = Duration::from_secs(5);
/// The number of JSON fields per change, used to estimate the size of the response.
const FIELDS_PER_CHANGE: usize = 9;

pub fn history(
    shared: &AdminState,
    caller: &AdminCaller,
    request: &HttpRequest,
) -> HandlerResult<Json> {
    if !caller.may_read_history()? {
        let reason = "only the superuser can read the history; log in as the superuser (see zkctl \
            user add --super), or run sudo zkctl history on the server's host";
        return Err(HttpResponse::error(403, reason));
    }

    let query = query(request)?;
    let Some(_permit) = ResourceReservation::try_acquire(&shared.searches, 1, 1) else {
        let busy = HttpResponse::error(429, "another history search is running; try again");
        return Err(busy.with_header("Retry-After", "5"));
    };

    let (paths, applied) = shared.queries.ask(|view| {
        (view.disk.dir().paths().clone(), view.is_serving().then(|| view.core.tree().last_zxid()))
    })?;
    let Some(applied) = applied else {
        return Err(HttpResponse::error(
            503,
            "this server is not serving requests; ask another member",
        ));
    };
    let committed = CommittedLog::wait_for(&paths, applied);

    let started = Instant::now();
    let search = HistorySearch {
        paths: &paths,
        through: Some(committed.through),
        should_continue: &|_| started.elapsed() < SEARCH_TIMEOUT,
    };
    let mut list = ChangeList::search(search, &query).map_err(|error| match error {
        HistoryError::Disk(_) => HttpResponse::error(500, error),
        _ => HttpResponse::error(400, error),
    })?;
    list.warnings.extend(committed.warning());
    caller.rights.reserve(FIELDS_PER_CHANGE * list.size.0, list.size.1);
    caller.rights.check_size()?;
    Ok(list.to_json())
}

fn query(request: &HttpRequest) -> HandlerResult<HistoryQuery> {
    let before = request.query_param("before").filter(|text| !text.is_empty()).map(|text| {
        HistoryMoment::parse(text, clock::now().wall_ms)
            .map_err(|remedy| HttpResponse::error(400, format!("before={text:?}: {remedy}")))
    });
    let is_recursive = request.query_param("recursive").map_or(Ok(false), str::parse);
    Ok(HistoryQuery {
        path: path_param(request)?,
        is_recursive: is_recursive.map_err(|_| {
            HttpResponse::error(400, "the `recursive` parameter must be true or false")
        })?,
        before: before.transpose()?,
        limit: limit_param(request)?,
        ..HistoryQuery::default()
    })
}
