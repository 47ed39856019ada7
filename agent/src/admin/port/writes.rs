//! The API endpoints that modify znodes and end sessions.
//!
//! Each change is sent over a socket pair, in a real session that has the caller's address,
//! certificate and login. ACLs, quotas, audit logging and replication therefore work exactly as
//! they do for any other client.

use std::io::{self, Read, Write};
use std::os::fd::OwnedFd;
use std::os::unix::net::UnixStream;
use std::time::{Duration, Instant};

use zk_core::Replica;
use zk_core::audit::AuditEntry;
use zk_status::markers::NO_SESSION;
use zk_wire::connect::ConnectRequest;
use zk_wire::header::{ReplyHeader, RequestHeader, xid};
use zk_wire::request::{encode_auth, encode_create, encode_path_int, encode_set_data};
use zk_wire::{Acl, Code, Op, Reader, frame, path};

use super::access::AdminCaller;
use super::origin::CallerOrigin;
use super::sessions::session_id_param;
use super::shared::{AdminState, HandlerResult};
use super::tree::{OTHER_LOGIN, loaded_tree, path_param};
use crate::admin::http::body::RequestBody;
use crate::admin::http::{HttpConnection, HttpRequest, HttpResponse};
use crate::admin::view::{AdminAction, CallerIdentity};
use crate::json::{Json, object};
use crate::service::audit::AuditLog;

/// How long to wait for each reply from the server.
const REPLY_TIMEOUT: Duration = Duration::from_secs(20);
/// The maximum size of a reply, which contains only a header and a path or stat.
const REPLY_BYTES_MAX: u32 = 64 << 10;

/// How often to repeat a request to end a session, since it can be lost when the leader changes.
const END_RETRY_INTERVAL: Duration = Duration::from_secs(2);
const POLL_INTERVAL: Duration = Duration::from_millis(10);
const NO_QUORUM: &str = "this server has no quorum, so it cannot make changes";

/// Performs the write selected by `name`, which is `create`, `set` or `delete`.
pub fn change(
    shared: &AdminState,
    caller: &AdminCaller,
    name: &str,
    request: &HttpRequest,
    body: &mut RequestBody<'_, HttpConnection>,
) -> HandlerResult<Json> {
    if !shared.settings.console_writes {
        return Err(HttpResponse::error(
            403,
            "the console is read-only; set admin.console.writes=true",
        ));
    }

    let version = request.numeric_param("version", -1)?;
    let path = path_param(request)?;
    let mut data = Vec::new();
    let mut record = Vec::new();
    let bytes_max = shared.config.request_bytes_max.min(1 << 20).saturating_sub(path.len() + 64);
    body.copy_to(&mut data, bytes_max as u64).map_err(|error| match error.kind() {
        io::ErrorKind::FileTooLarge => HttpResponse::error(
            413,
            format!("the data exceeds {bytes_max} bytes; use a ZooKeeper client"),
        ),
        _ => HttpResponse::error(400, format!("cannot read the request body: {error}")),
    })?;

    let op = match name {
        "create" => {
            encode_create(&mut record, &path, Some(&data), &parent_acl(shared, &path)?, 0, None);
            Op::CREATE
        }
        "set" => {
            encode_set_data(&mut record, &path, Some(&data), version);
            Op::SET_DATA
        }
        _ => {
            encode_path_int(&mut record, &path, version);
            Op::DELETE
        }
    };

    let code =
        run_in_session(&mut connect(shared, caller)?, caller, op, &record).map_err(|error| {
            HttpResponse::error(
                503,
                format!("the server did not answer ({error}); check whether the change was made"),
            )
        })?;
    let (status, reason) = match code {
        Code::OK => return Ok(object! {}),
        Code::NO_AUTH => (403, format!("the ACL does not permit this operation; {OTHER_LOGIN}")),
        Code::NO_NODE => (404, "the znode or its parent does not exist".to_owned()),
        Code::NODE_EXISTS => (409, "the znode already exists".to_owned()),
        Code::BAD_VERSION => {
            (409, "the znode has changed since it was loaded; reload it".to_owned())
        }
        Code::NOT_EMPTY => (409, "the znode has children; delete them first".to_owned()),
        other => (409, format!("the server rejected the request: {other}")),
    };
    Err(HttpResponse::error(status, format!("{path}: {reason}")))
}

/// Ends a session through any member, and records the caller and the result in the audit log.
pub fn end_session(
    shared: &AdminState,
    caller: &AdminCaller,
    request: &HttpRequest,
) -> HandlerResult<Json> {
    let id = session_id_param(request)?;
    let caller_ip = caller.origin.address.ip();
    let outcome = end_and_wait(shared, id);
    if shared.config.audit {
        let mut ids = caller.rights.ids().to_vec();
        if caller.sasl_user().is_some() {
            // The digest identity of the same login would repeat the name.
            ids.retain(|id| id.scheme() != "digest");
        }
        AuditLog::new(true).change(&AuditEntry::end_session(id, &ids, caller_ip, outcome.is_ok()));
    }
    outcome?;

    let login = caller.login.as_deref().and_then(|login| login.split(':').next());
    let user = login.or(caller.origin.certificate.as_deref()).unwrap_or_default();
    log::warn!("admin: session_ended session={id:#x} by={caller_ip} user={user:?}");
    Ok(object! { "id": Json::hex(id) })
}

/// Requests that a session be closed, and waits until this server has applied the change.
fn end_and_wait(shared: &AdminState, id: i64) -> HandlerResult<()> {
    let exists = move |core: &Replica| {
        core.knows_session(id)
            || core.sessions_from(true, id).next().is_some_and(|session| session.id == id)
    };
    let (is_serving, is_known) =
        shared.queries.ask(move |view| (view.is_serving(), exists(view.core)))?;
    if !is_serving {
        return Err(HttpResponse::error(503, NO_QUORUM));
    }
    if !is_known {
        let reason =
            format!("{NO_SESSION} {id:#x}; it has ended, or is a local session of another member");
        return Err(HttpResponse::error(404, reason));
    }

    let started = Instant::now();
    let mut next_attempt = started;
    while shared.queries.ask(move |view| !view.is_serving() || exists(view.core))? {
        if started.elapsed() > REPLY_TIMEOUT {
            let reason =
                format!("session {id:#x} may still exist; check `zkctl health` and try again");
            return Err(HttpResponse::error(503, reason));
        }
        if Instant::now() >= next_attempt {
            next_attempt += END_RETRY_INTERVAL;
            shared.queries.ask(move |view| view.action = Some(AdminAction::EndSession(id)))?;
        }
        std::thread::sleep(POLL_INTERVAL);
    }
    Ok(())
}

fn connect_request() -> ConnectRequest<'static> {
    ConnectRequest {
        protocol_version: 0,
        last_zxid_seen: 0,
        timeout_ms: REPLY_TIMEOUT.as_millis() as i32,
        session_id: 0,
        password: Some(&[0; 16]),
        read_only: Some(false),
    }
}

/// Returns the ACL of the parent of `path`, which is also used for the new znode.
fn parent_acl(shared: &AdminState, path: &str) -> HandlerResult<Vec<Acl>> {
    let parent = path::parent(path).filter(|parent| !parent.is_empty()).unwrap_or("/").to_owned();
    let acl = shared.queries.ask(move |view| {
        let tree = loaded_tree(view)?;
        let acl = tree.find(&parent).map(|number| tree.acls.list(tree.node(number).acl).to_vec());
        HandlerResult::Ok(acl)
    })??;
    match acl {
        None => Err(HttpResponse::error(404, format!("{path}: its parent does not exist"))),
        Some(acl) => Ok(if acl.is_empty() { Acl::open() } else { acl }),
    }
}

/// Opens an internal client connection with the caller's identity.
fn connect(shared: &AdminState, caller: &AdminCaller) -> HandlerResult<UnixStream> {
    let session_error =
        |error: io::Error| HttpResponse::error(503, format!("cannot open a session: {error}"));
    let (client_end, server_end) = UnixStream::pair().map_err(session_error)?;
    server_end.set_nonblocking(true).map_err(session_error)?;
    client_end.set_read_timeout(Some(REPLY_TIMEOUT)).map_err(session_error)?;
    client_end.set_write_timeout(Some(REPLY_TIMEOUT)).map_err(session_error)?;

    let server_end = mio::net::TcpStream::from_std(OwnedFd::from(server_end).into());
    let CallerOrigin { address, certificate, is_socket, .. } = caller.origin.clone();
    let sasl_user = caller.sasl_user().map(str::to_owned);
    let action = AdminAction::AdmitClient(
        server_end,
        CallerIdentity { address, certificate, sasl_user, is_socket },
    );
    let is_serving = shared.queries.ask(|view| {
        view.action = Some(action);
        view.is_serving()
    })?;
    if is_serving { Ok(client_end) } else { Err(HttpResponse::error(503, NO_QUORUM)) }
}

/// Opens a session, sends one request and closes the session. Returns the request's result code.
fn run_in_session(
    socket: &mut UnixStream,
    caller: &AdminCaller,
    op: Op,
    record: &[u8],
) -> io::Result<Code> {
    exchange(socket, |out| connect_request().encode(out))?;
    let mut request = |xid, op, record: &[u8]| {
        let reply = exchange(socket, |out| {
            RequestHeader { xid, op }.encode(out);
            out.extend_from_slice(record);
        })?;
        ReplyHeader::decode(&mut Reader::new(&reply))
            .map(|header| header.code)
            .map_err(io::Error::other)
    };

    if let Some(login) = &caller.login
        && caller.rights.has_scheme("digest")
    {
        let mut packet = Vec::new();
        encode_auth(&mut packet, "digest", login.as_bytes());
        request(xid::AUTH, Op::AUTH, &packet)?;
    }
    let code = request(1, op, record)?;
    // If closing fails, the session expires on its own.
    let _closed = request(2, Op::CLOSE_SESSION, &[]);
    Ok(code)
}

/// Sends one frame and returns the reply.
fn exchange(socket: &mut UnixStream, encode: impl FnOnce(&mut Vec<u8>)) -> io::Result<Vec<u8>> {
    let mut bytes = Vec::new();
    let mut length = [0; 4];
    let start = frame::begin(&mut bytes);
    encode(&mut bytes);
    frame::end(&mut bytes, start);
    socket.write_all(&bytes)?;
    socket.read_exact(&mut length)?;
    let mut reply = vec![0; u32::from_be_bytes(length).min(REPLY_BYTES_MAX) as usize];
    socket.read_exact(&mut reply)?;
    Ok(reply)
}
