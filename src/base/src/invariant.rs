//! How logs, partitions and voters check their own invariants after each change.
//!
//! Each component has two checks. The cheap one is a few comparisons, and runs in every build. `check_invariants`
//! includes it, and runs in builds with debug assertions: in tests and in the simulator, where a violation panics. In a
//! release build a violation is returned, and the component takes itself out of service while the rest of the node
//! keeps running.
//!
//! A violation is always a bug. Input from a client, a peer or a file must never cause one: invalid input is rejected
//! with its own error.

use thiserror::Error;

/// How many entries at the end of a list are checked. Lists grow there, and a check follows each change, so this sees
/// nearly every entry without making long tests quadratic.
pub const NEWEST: usize = 32;

/// An invariant that does not hold, with the values that break it.
#[derive(Clone, Debug, PartialEq, Eq, Error)]
#[error("invariant violated: {0}")]
pub struct Violation(Box<str>);

impl Violation {
    #[cold]
    pub fn new(text: std::fmt::Arguments<'_>) -> Violation {
        Violation(text.to_string().into())
    }
}

/// Returns a [`Violation`] with this text unless the condition holds.
#[macro_export]
macro_rules! require {
    ($holds:expr, $($text:tt)+) => {
        let holds: bool = $holds;
        if !holds {
            return Err($crate::invariant::Violation::new(format_args!($($text)+)));
        }
    };
}
pub use require;

/// Checks `part`. With debug assertions, runs `whole` and panics on a violation. Otherwise returns the result of
/// `cheap`.
#[inline]
pub fn check<T>(
    part: &T,
    cheap: impl FnOnce(&T) -> Result<(), Violation>,
    whole: impl FnOnce(&T) -> Result<(), Violation>,
) -> Result<(), Violation> {
    if is_strict() { whole(part).inspect_err(|violation| panic!("{violation}")) } else { cheap(part) }
}

#[inline]
fn is_strict() -> bool {
    cfg!(debug_assertions) && testing::IS_STRICT.get()
}

/// For the tests of the parts that check invariants.
pub mod testing {
    use super::Violation;
    use std::cell::Cell;

    thread_local! {
        pub(super) static IS_STRICT: Cell<bool> = const { Cell::new(true) };
    }

    /// Runs `test` with only the cheap checks, as in a release build.
    pub fn as_in_release<T>(test: impl FnOnce() -> T) -> T {
        IS_STRICT.set(false);
        let result = test();
        IS_STRICT.set(true);
        result
    }

    /// Asserts that a check has failed, with these words in its text.
    #[track_caller]
    pub fn assert_violated(checked: Result<(), Violation>, words: &str) {
        let text = checked.expect_err(words).to_string();
        assert!(text.contains(words), "{text:?} does not contain {words:?}");
    }
}
