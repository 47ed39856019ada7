//! The state machine that keeps an ephemeral znode at a fixed path.
//!
//! Other sessions may use the same path, so the machine changes or deletes the znode only after
//! it has confirmed the owner on the current connection. The protocol cannot make a write depend
//! on the owner. A write can therefore still reach another session's znode if a third client
//! deletes this one while the write is in flight. The other registration then repairs its znode.

use std::sync::Arc;

use zk_wire::Code;

use super::machine::{RecipeCommand, RecipeMachine, RecipeStatus};
use super::parents::PathCreation;
use super::request::{Operation, RecipeReply, RecipeRequest, is_missing};
use crate::error::{Error, Result};

pub(super) struct RegistrationMachine {
    path: Arc<str>,
    chroot_length: usize,
    data: Arc<[u8]>,
    stored_data: StoredData,
    znode: RegisteredZnode,
    /// The reason why the registration has stopped.
    failure: Option<Error>,
    /// The request that caused `failure`, unless the cause is the end of the session.
    failed_step: Option<Arc<str>>,
}

/// What the registration knows about the znode at its path.
enum RegisteredZnode {
    Absent,
    LacksParent(PathCreation),
    /// The owner must be read. A lagging server may not have the latest one until after a sync.
    Uncertain {
        is_synced: bool,
    },
    Own {
        is_watched: bool,
    },
    Foreign {
        is_watched: bool,
    },
}

/// How the data in the znode relates to the application's latest value.
#[derive(Clone, Copy, PartialEq, Eq)]
enum StoredData {
    Outdated,
    Current,
    /// The value was stored, but another writer has replaced it.
    Overwritten,
}

impl RegistrationMachine {
    pub(super) fn new(path: &str, chroot_length: usize, data: &[u8]) -> RegistrationMachine {
        RegistrationMachine {
            path: path.into(),
            chroot_length,
            data: data.into(),
            stored_data: StoredData::Outdated,
            znode: RegisteredZnode::Absent,
            failure: None,
            failed_step: None,
        }
    }

    fn forget_znode(&mut self) {
        self.znode = RegisteredZnode::Absent;
        self.stored_data = StoredData::Outdated;
    }

    fn on_stored_data(&mut self, data: &[u8]) {
        if *data == *self.data {
            self.stored_data = StoredData::Current;
        } else if self.stored_data == StoredData::Current {
            self.stored_data = StoredData::Overwritten;
        }
    }

    fn on_success(&mut self, request: &RecipeRequest, reply: &RecipeReply<'_>, session: i64) {
        match (&request.operation, reply) {
            (Operation::CreateEphemeral { data, .. }, _) => {
                self.znode = RegisteredZnode::Own { is_watched: false };
                self.on_stored_data(data);
            }
            (Operation::Set { data, .. }, _) => self.on_stored_data(data),
            (Operation::Sync, _) => self.znode = RegisteredZnode::Uncertain { is_synced: true },
            (_, RecipeReply::Data(data, stat)) if stat.ephemeral_owner == session => {
                self.znode = RegisteredZnode::Own { is_watched: true };
                self.on_stored_data(data);
            }
            (_, RecipeReply::Data(..)) => {
                self.znode = RegisteredZnode::Foreign { is_watched: true }
            }
            _ => self.forget_znode(),
        }
    }

    fn on_error(&mut self, request: &RecipeRequest, error: Error) {
        let parent = zk_wire::path::parent(&self.path).unwrap_or_default();
        let is_create = matches!(request.operation, Operation::CreateEphemeral { .. });
        if error == Error::Server(Code::NODE_EXISTS) {
            self.znode = RegisteredZnode::Uncertain { is_synced: false };
        } else if is_missing(&error) && !is_create {
            self.forget_znode();
        } else if is_missing(&error) && parent.len() > self.chroot_length {
            let parents = PathCreation::new(parent, self.chroot_length, false);
            self.znode = RegisteredZnode::LacksParent(parents);
        } else {
            if self.failure.is_none() {
                self.failed_step = Some(request.describe_failure(&error));
                self.failure = Some(error);
            }
            let is_own = matches!(self.znode, RegisteredZnode::Own { .. });
            if !is_own || request.operation == Operation::Delete {
                self.forget_znode();
            }
        }
    }
}

impl RecipeMachine for RegistrationMachine {
    fn status(&self) -> RecipeStatus {
        match (&self.failure, &self.znode) {
            (Some(error), _) => {
                let step = self.failed_step.clone();
                let step = step.unwrap_or_else(|| format!("register {}", self.path).into());
                RecipeStatus::Failed { error: error.clone(), step, rejoins: 0 }
            }
            (None, RegisteredZnode::Own { .. }) => RecipeStatus::Registered,
            (None, RegisteredZnode::Foreign { .. }) => RecipeStatus::Blocked,
            (None, _) => RecipeStatus::Suspect,
        }
    }

    fn next_request(&self) -> Option<RecipeRequest> {
        let has_stopped = self.failure.is_some();
        let operation = match &self.znode {
            RegisteredZnode::Uncertain { is_synced: false } => Operation::Sync,
            RegisteredZnode::Uncertain { is_synced: true } => Operation::GetAndWatch,
            RegisteredZnode::Own { .. } if has_stopped => Operation::Delete,
            _ if has_stopped => return None,
            RegisteredZnode::Absent => {
                Operation::CreateEphemeral { data: self.data.clone(), is_sequential: false }
            }
            RegisteredZnode::LacksParent(parents) => {
                return Some(RecipeRequest::create_parent(parents));
            }
            RegisteredZnode::Own { is_watched: false }
            | RegisteredZnode::Foreign { is_watched: false } => Operation::GetAndWatch,
            RegisteredZnode::Own { .. } if self.stored_data != StoredData::Current => {
                let is_repair = self.stored_data == StoredData::Overwritten;
                Operation::Set { data: self.data.clone(), is_repair }
            }
            RegisteredZnode::Own { .. } | RegisteredZnode::Foreign { .. } => return None,
        };
        Some(operation.on(self.path.clone()))
    }

    fn needs_watch(&self, _path: &str) -> bool {
        self.failure.is_none() || matches!(self.znode, RegisteredZnode::Own { .. })
    }

    fn waits_for_space(&self, _request: &RecipeRequest) -> bool {
        true
    }

    fn on_reply(&mut self, request: &RecipeRequest, reply: Result<RecipeReply<'_>>, session: i64) {
        if let RegisteredZnode::LacksParent(parents) = &mut self.znode {
            match parents.on_result(reply.map(drop)) {
                Ok(true) => self.forget_znode(),
                Ok(false) => {}
                Err(error) => {
                    self.failed_step = Some(request.describe_failure(&error));
                    self.failure = Some(error);
                }
            }
            return;
        }
        match reply {
            Ok(reply) => self.on_success(request, &reply, session),
            Err(error) => self.on_error(request, error),
        }
    }

    fn on_request_lost(&mut self, request: &RecipeRequest) {
        if !matches!(request.operation, Operation::CreateParent { .. }) {
            self.znode = RegisteredZnode::Uncertain { is_synced: false };
            self.stored_data = StoredData::Outdated;
        }
    }

    fn on_event(&mut self, _path: &str, is_deleted: bool) {
        if let RegisteredZnode::Own { is_watched } | RegisteredZnode::Foreign { is_watched } =
            &mut self.znode
        {
            *is_watched = false;
            if is_deleted {
                self.forget_znode();
            }
        }
    }

    fn on_disconnected(&mut self) {
        if matches!(self.znode, RegisteredZnode::Own { .. }) {
            self.znode = RegisteredZnode::Uncertain { is_synced: false };
        }
    }

    fn on_session_end(&mut self, error: &Error, is_replaced: bool) {
        self.forget_znode();
        if !is_replaced {
            self.failure.get_or_insert_with(|| error.clone());
        }
    }

    fn on_command(&mut self, command: RecipeCommand) {
        match command {
            RecipeCommand::SetData(data) => {
                self.data = data;
                self.stored_data = StoredData::Outdated;
            }
            RecipeCommand::Close => self.failure = Some(Error::Closing),
            RecipeCommand::Rejoin => unreachable!("a registration cannot rejoin"),
        }
    }
}
