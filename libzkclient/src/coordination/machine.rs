//! Defines the interface that the state machines of the recipes implement.

use std::sync::Arc;

use super::request::{RecipeReply, RecipeRequest};
use crate::error::{Error, Result};

/// Identifies a contender or registration within its engine.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct RecipeId(pub(super) u64);

/// The state of a contender or registration.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum RecipeStatus {
    /// The contender does not know its position in the queue yet.
    Joining,
    /// The contender is behind others, or another session owns the registration's path.
    Blocked,
    /// The contender holds the lock.
    Held {
        /// The czxid of its znode.
        token: i64,
        /// The path of its znode.
        path: Arc<str>,
    },
    /// The registration's znode exists and belongs to this session.
    Registered,
    /// The znode of a holder or a registration is not confirmed on the current connection.
    Suspect,
    /// The recipe has stopped.
    Failed {
        /// The reason.
        error: Error,
        /// The operation that failed and its path, such as `create /app/leader`.
        step: Arc<str>,
        /// The number of earlier rejoins, which distinguishes consecutive failures.
        rejoins: u64,
    },
    /// The recipe is closed, but its znode may still exist.
    Closing {
        /// Whether the session is connected to a writable server.
        is_connected: bool,
    },
    /// The recipe is closed, but its cleanup waits until the server has disk space or memory again.
    ClosePostponed,
    /// The recipe is closed, with this result for the deletion of its znode. This state is final.
    Closed(Result<()>),
}

impl RecipeStatus {
    /// Returns whether the application has closed the recipe.
    pub(crate) fn is_closed(&self) -> bool {
        matches!(
            self,
            RecipeStatus::Closing { .. } | RecipeStatus::ClosePostponed | RecipeStatus::Closed(_)
        )
    }

    /// Returns the operation, the path and the error if the recipe has failed.
    pub(crate) fn failure_message(&self) -> Option<String> {
        match self {
            RecipeStatus::Failed { error, step, .. } => Some(format!("{step}: {error}")),
            _ => None,
        }
    }
}

/// An instruction from the application.
#[derive(Debug)]
#[non_exhaustive]
pub enum RecipeCommand {
    /// Makes a failed contender join the end of the queue.
    Rejoin,
    /// Changes the data of a registration.
    SetData(Arc<[u8]>),
    /// Stops the recipe and deletes its znode.
    Close,
}

/// The state machine of a recipe, which waits for at most one request at a time.
pub(super) trait RecipeMachine: Send {
    /// Returns the status. The engine does not use it after a close.
    fn status(&self) -> RecipeStatus;

    /// Returns the request that the machine needs next. A closed machine that needs none has
    /// finished.
    fn next_request(&self) -> Option<RecipeRequest>;

    /// Returns whether a watch that the machine has set on `path` is still useful.
    fn needs_watch(&self, path: &str) -> bool;

    /// Returns whether to repeat `request` while the server lacks disk space or memory.
    fn waits_for_space(&self, request: &RecipeRequest) -> bool;

    /// Handles the reply to a request of the current session. An error is permanent.
    fn on_reply(&mut self, request: &RecipeRequest, reply: Result<RecipeReply<'_>>, session: i64);

    /// Handles a request that may or may not have been executed.
    fn on_request_lost(&mut self, request: &RecipeRequest);

    /// Handles an event from one of the machine's watches.
    fn on_event(&mut self, path: &str, is_deleted: bool);

    /// Handles the loss of the connection.
    fn on_disconnected(&mut self);

    /// Handles the end of the session. If it `is_replaced`, a new session will follow.
    fn on_session_end(&mut self, error: &Error, is_replaced: bool);

    /// Handles an instruction from the application.
    fn on_command(&mut self, command: RecipeCommand);
}
