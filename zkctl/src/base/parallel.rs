//! Queries several servers at the same time.

/// Runs `query` for all items in parallel, and returns the results in the same order.
pub fn in_parallel<T: Sync, R: Send>(items: &[T], query: impl Fn(&T) -> R + Sync) -> Vec<R> {
    std::thread::scope(|scope| {
        let threads: Vec<_> = items.iter().map(|item| scope.spawn(|| query(item))).collect();
        threads
            .into_iter()
            .map(|thread| thread.join().expect("query threads do not panic"))
            .collect()
    })
}
