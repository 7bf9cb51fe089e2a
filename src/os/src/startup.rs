//! Settings of the whole process.

/// Prepares the process. Call it first in `main`. On Windows, it makes timers precise to a millisecond, enables the
/// console's escape sequences, and keeps children from inheriting standard streams that they were not given.
pub fn prepare() {
    #[cfg(windows)]
    crate::system::startup::prepare();
}
