//! Waits for a lock in `async` code.

use zk_wire::Code;

use super::AsyncClient;
use crate::api::recipes::{Contender, ContenderState, Held, LockKind, SessionCheck};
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
        async move {
            let (contender, session_check) = opened?;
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
                session_check.on_reply(&client.0, reply)?;
            }
            Err(error)
        }
    }
}
