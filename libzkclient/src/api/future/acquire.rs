//! Waits for a lock in `async` code.

use zk_wire::Code;

use super::AsyncClient;
use crate::api::recipes::{AcquireError, Contender, ContenderState, Held, LockKind, SessionCheck};
use crate::coordination::RecipeStatus;
use crate::error::{Error, Result};

impl AsyncClient {
    /// Waits for a lock, a permit or a leadership without occupying a thread.
    ///
    /// The client joins the queue when you call this method. Dropping the future leaves the queue,
    /// so you can limit the wait with your runtime's timeout.
    ///
    /// ```
    /// # let (doc, client) = include!(concat!(env!("CARGO_MANIFEST_DIR"), "/doctest.rs"));
    /// # let client = zkclient::AsyncClient::from(client);
    /// use zkclient::recipes::LockKind;
    ///
    /// # doc.block_on(async {
    /// let held = client.acquire("/lock", LockKind::Exclusive, b"host-1").await?;
    /// assert_eq!(client.read(held.path()).await?, b"host-1");
    /// // Dropping a lock releases it without blocking.
    /// drop(held);
    /// # Ok(()) });
    /// ```
    ///
    /// # Errors
    ///
    /// Returns the errors of [`Contender::open`], or the reason in [`ContenderState::Lost`].
    /// The operation and the path are logged as a warning.
    pub fn acquire(
        &self,
        path: &str,
        kind: LockKind,
        data: &[u8],
    ) -> impl Future<Output = Result<Held>> + Send + use<> {
        let opened = self.0.check_same_process().and_then(|()| {
            let session_check = SessionCheck::new(&self.0);
            Ok((Contender::open(&self.0, path, kind, data)?, session_check))
        });
        let path = path.to_owned();
        async move {
            let result = match opened {
                Ok((contender, session_check)) => {
                    wait_for_grant(contender, session_check, &path).await
                }
                Err(error) => Err(AcquireError::new(&path, error)),
            };
            // The returned error cannot name the step that has failed.
            Ok(result.inspect_err(|failure| log::warn!("{failure}"))?)
        }
    }
}

async fn wait_for_grant(
    contender: Contender,
    session_check: SessionCheck,
    path: &str,
) -> std::result::Result<Held, AcquireError> {
    let mut states = contender.states();
    let error = loop {
        match states.recv().await {
            Some(ContenderState::Held(grant)) => return Ok(Held::new(contender, grant)),
            Some(ContenderState::Lost(error)) => break error,
            Some(_) => {}
            None => break Error::Closing,
        }
    };
    if error == Error::Server(Code::NO_NODE) {
        let client = AsyncClient(contender.recipe.client().clone());
        let mut reply = client.sync("/").await;
        // A server that has ended the session closes the connection instead of replying.
        if matches!(reply, Err(Error::ConnectionLoss { .. })) {
            reply = client.sync("/").await;
        }
        session_check.on_reply(&client.0, reply).map_err(|error| AcquireError::new(path, error))?;
    }
    match contender.recipe.status_in_this_process() {
        RecipeStatus::Failed { step, .. } => Err(AcquireError::at_step(step, error)),
        _ => Err(AcquireError::new(path, error)),
    }
}
