//! Threads for work that would keep the loop waiting: cryptography, and files that may be slow.
//!
//! They are started when the first work comes. Each piece of work has one result, and the loop is woken for
//! it. The caller bounds how much work there is at a time.

use std::io;
use std::sync::mpsc::{Receiver, Sender, channel};
use std::sync::{Arc, Mutex, PoisonError};

use mio::Waker;

const STACK_BYTES: usize = 512 << 10;

type Work<T> = Box<dyn FnOnce() -> T + Send>;

/// Threads whose work results in a `T`.
#[derive(Debug)]
pub struct Helpers<T> {
    name: &'static str,
    threads: usize,
    waker: Arc<Waker>,
    asks: Option<Sender<Work<T>>>,
    results: Receiver<T>,
    give: Sender<T>,
    under_way: usize,
}

impl<T: Send + 'static> Helpers<T> {
    /// No thread yet. `waker` is woken when there is a result.
    pub fn new(name: &'static str, threads: usize, waker: Arc<Waker>) -> Helpers<T> {
        let (give, results) = channel();
        Helpers { name, threads, waker, asks: None, results, give, under_way: 0 }
    }

    /// Has a thread do this.
    ///
    /// # Errors
    /// When no thread can be started.
    pub fn ask(&mut self, work: impl FnOnce() -> T + Send + 'static) -> io::Result<()> {
        if self.asks.is_none() {
            self.asks = Some(self.start()?);
        }
        if let Some(asks) = &self.asks
            && asks.send(Box::new(work)).is_ok()
        {
            self.under_way += 1;
        }
        Ok(())
    }

    fn start(&self) -> io::Result<Sender<Work<T>>> {
        let (asks, asked) = channel::<Work<T>>();
        let asked = Arc::new(Mutex::new(asked));
        for _ in 0..self.threads {
            let (asked, give) = (Arc::clone(&asked), self.give.clone());
            let waker = Arc::clone(&self.waker);
            let work = move || {
                loop {
                    let next = asked.lock().unwrap_or_else(PoisonError::into_inner).recv();
                    let Ok(work) = next else { return };
                    if give.send(work()).is_err() {
                        return;
                    }
                    // A failed wake-up is made good by the loop, which looks around every second.
                    let _ = waker.wake();
                }
            };
            let thread = std::thread::Builder::new().name(self.name.to_owned());
            thread.stack_size(STACK_BYTES).spawn(work)?;
        }
        Ok(asks)
    }

    /// Pieces of work whose result has not been taken.
    pub fn under_way(&self) -> usize {
        self.under_way
    }

    /// The next result, if there is one.
    #[inline]
    pub fn next_result(&mut self) -> Option<T> {
        if self.under_way == 0 {
            return None;
        }
        let result = self.results.try_recv().ok()?;
        self.under_way -= 1;
        Some(result)
    }
}
