//! Waits for a lock in `async` code.

use super::AsyncClient;
use super::reply::Reply;
use crate::api::recipes::{Contender, ContenderState, Held, LockKind};
use crate::error::Result;
use crate::runtime::sync::Mutex;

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
        let contender = Contender::open(&self.0, path, kind, data);
        async move {
            let contender = contender?;
            loop {
                match contender.state() {
                    ContenderState::Held(grant) => {
                        contender.recipe.stop_listening();
                        return Ok(Held::new(contender, grant));
                    }
                    ContenderState::Lost(error) => return Err(error),
                    _ => held_or_lost(&contender).await?,
                }
            }
        }
    }
}

fn held_or_lost(contender: &Contender) -> Reply<()> {
    Reply::start(|promise| {
        let promise = Mutex::new(Some(promise));
        contender.on_change(move |state| {
            if matches!(state, ContenderState::Held(_) | ContenderState::Lost(_)) {
                let promise = promise.lock().expect("taking the promise cannot panic").take();
                if let Some(promise) = promise {
                    promise.fulfill(Ok(()));
                }
            }
        })
    })
}
