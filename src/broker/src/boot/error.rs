//! The error of a node that does not start, or cannot go on.

/// Why a node did not start, or could not go on: one sentence.
#[derive(Debug, thiserror::Error)]
#[error("{message}")]
pub struct StartError {
    /// The sentence for the user.
    pub message: String,
    /// The node had started to serve, and has logged the sentence already.
    pub while_serving: bool,
}

/// A failed start, with the text of `error`.
pub(super) fn failed(error: impl std::fmt::Display) -> StartError {
    StartError { message: error.to_string(), while_serving: false }
}
