//! Selects the lock types for this library, which normally come from the standard library.
//!
//! ThreadSanitizer only understands instrumented code. The standard library is not instrumented, so
//! every contended lock would be reported as a data race. Builds with `--cfg tsan` (the `races`
//! test) therefore use `parking_lot` instead. The library may use only the methods that both
//! implementations provide.

#[cfg(all(tsan, feature = "capi"))]
pub use instrumented::RwLock;
#[cfg(tsan)]
pub use instrumented::{Condvar, Mutex, MutexGuard};
#[cfg(all(not(tsan), feature = "capi"))]
pub use std::sync::RwLock;
#[cfg(not(tsan))]
pub use std::sync::{Condvar, Mutex, MutexGuard};

/// Locks a mutex that cannot be poisoned, because no application code runs while it is locked.
#[track_caller]
pub fn locked<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().expect("the lock should not be poisoned")
}

#[cfg(tsan)]
mod instrumented {
    use std::sync::{LockResult, TryLockError, TryLockResult};
    use std::time::Duration;

    pub use parking_lot::MutexGuard;
    use parking_lot::{RwLockReadGuard, RwLockWriteGuard};

    /// A replacement for `std::sync::Mutex` that is never poisoned.
    #[derive(Debug, Default)]
    pub struct Mutex<T>(parking_lot::Mutex<T>);

    impl<T> Mutex<T> {
        pub const fn new(value: T) -> Mutex<T> {
            Mutex(parking_lot::Mutex::new(value))
        }

        pub fn lock(&self) -> LockResult<MutexGuard<'_, T>> {
            Ok(self.0.lock())
        }

        pub fn try_lock(&self) -> TryLockResult<MutexGuard<'_, T>> {
            self.0.try_lock().ok_or(TryLockError::WouldBlock)
        }
    }

    /// A replacement for `std::sync::RwLock` that is never poisoned.
    #[derive(Debug, Default)]
    pub struct RwLock<T>(parking_lot::RwLock<T>);

    impl<T> RwLock<T> {
        pub const fn new(value: T) -> RwLock<T> {
            RwLock(parking_lot::RwLock::new(value))
        }

        pub fn read(&self) -> LockResult<RwLockReadGuard<'_, T>> {
            Ok(self.0.read())
        }

        pub fn write(&self) -> LockResult<RwLockWriteGuard<'_, T>> {
            Ok(self.0.write())
        }
    }

    /// A replacement for `std::sync::Condvar`.
    #[derive(Debug, Default)]
    pub struct Condvar(parking_lot::Condvar);

    impl Condvar {
        pub const fn new() -> Condvar {
            Condvar(parking_lot::Condvar::new())
        }

        pub fn wait<'a, T>(&self, mut guard: MutexGuard<'a, T>) -> LockResult<MutexGuard<'a, T>> {
            self.0.wait(&mut guard);
            Ok(guard)
        }

        pub fn wait_timeout<'a, T>(
            &self,
            mut guard: MutexGuard<'a, T>,
            timeout: Duration,
        ) -> LockResult<(MutexGuard<'a, T>, bool)> {
            let result = self.0.wait_for(&mut guard, timeout);
            Ok((guard, result.timed_out()))
        }

        pub fn notify_one(&self) {
            self.0.notify_one();
        }

        pub fn notify_all(&self) {
            self.0.notify_all();
        }
    }
}
