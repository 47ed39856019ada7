//! Determines why a request failed, by inspecting its arguments or querying the server.
//!
//! The extra queries are read-only and are sent only after a failure. If they fail too, the generic
//! message is used.

use zk_wire::{Acl, Code, perms};
use zkclient::{Client, Error, calls};

use crate::base::error_messages;
use crate::base::failure::CommandFailure;
use crate::output::acl_text;
use crate::session::interruptible;

/// The details of a request that help to explain its failure.
#[derive(Clone, Copy)]
pub struct RequestDetails<'a> {
    /// The name of the operation, as shown in error messages.
    pub operation: &'a str,
    /// The znode path, or an empty string if the operation has none.
    pub path: &'a str,
    /// The ACL to set.
    pub acl: &'a [Acl],
    /// The TTL to set.
    pub ttl_ms: Option<i64>,
}

impl<'a> RequestDetails<'a> {
    /// Describes a request that sets no ACL or TTL.
    pub fn new(operation: &'a str, path: &'a str) -> RequestDetails<'a> {
        RequestDetails { operation, path, acl: &[], ttl_ms: None }
    }
}

/// Converts `error` into a failure with the most specific explanation available. `users` lists the
/// session's identities.
pub fn explain(
    client: &Client,
    servers: &str,
    users: &[String],
    request: RequestDetails<'_>,
    error: &Error,
) -> CommandFailure {
    let RequestDetails { operation, path, acl, ttl_ms } = request;
    let failure = CommandFailure::from_client_error(operation, path, error);
    let too_large = || client.oversized_request_bytes().map(error_messages::too_large);
    let is_root_missing = || {
        interruptible::read(client, calls::exists("/", false), None)
            .is_err_and(|error| error.code() == Code::NO_NODE)
    };

    let reason = match (error.of_server(), error.code()) {
        // zk-agent replies to an oversized request with this code, whereas ZooKeeper closes the
        // connection.
        (Some(Code::CONNECTION_LOSS), _) => too_large(),
        (None, Code::CONNECTION_LOSS) => {
            too_large().map(|reason| format!("the connection was lost; it seems that {reason}"))
        }
        (Some(Code::NO_NODE), _) if !client.chroot().is_empty() && is_root_missing() => {
            Some(error_messages::no_chroot(servers, client.chroot()))
        }
        (Some(Code::NO_NODE), _) if operation == "set" => {
            Some(error_messages::NOTHING_TO_SET.to_owned())
        }
        (Some(Code::NO_AUTH), _) => {
            let uses_parent_acl = matches!(operation, "create" | "delete");
            let acl_path = if uses_parent_acl { error_messages::parent(path) } else { path };
            Some(explain_denial(client, acl_path, users))
        }
        (Some(Code::INVALID_ACL), _) => error_messages::explain_invalid_acl(acl),
        (Some(code), _) => ttl_ms.and_then(|ms| error_messages::explain_ttl_error(ms, code)),
        _ => None,
    };

    match reason {
        Some(reason) => failure.with_reason(operation, path, &reason),
        None => failure,
    }
}

/// Names the ACL that has denied a request. With `agent.privateSubtrees`, that can be the ACL of an
/// ancestor of `path`.
fn explain_denial(client: &Client, path: &str, users: &[String]) -> String {
    let acl_of = |path| interruptible::read(client, calls::get_acl(path), None).map(|(acl, _)| acl);
    let parent = error_messages::parent(path);
    let (holder, acl) = match acl_of(path) {
        Ok(acl) if Acl::granted_to_anyone(&acl) == perms::ALL => {
            (format!("an ancestor of {path}"), None)
        }
        Ok(acl) => {
            (path.to_owned(), Some(Vec::from_iter(acl.iter().map(acl_text::entry)).join(",")))
        }
        Err(_) if parent != "/" && acl_of(parent).is_err() => {
            (format!("{path} or of an ancestor"), None)
        }
        Err(_) => (path.to_owned(), None),
    };
    error_messages::not_permitted(&holder, acl.as_deref(), users)
}
