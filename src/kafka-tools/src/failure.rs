//! The tools' error types. Scripts search the output for Java exception names, so errors carry those names.
//!
//! Java stack frames are deliberately not imitated.

use std::process::ExitCode;
use std::{fmt, io};

use ottla_client::Error;

pub type Outcome<T = ()> = Result<T, Failure>;

#[derive(Debug)]
pub enum Failure {
    /// All output has been printed, and the process exits with this code.
    Exit(u8),
    /// An exception that has not been printed yet.
    Thrown(Exception),
}

impl Failure {
    /// Prints `message` to standard error; the exit code is 1.
    pub(crate) fn said(message: impl fmt::Display) -> Self {
        errln!("{message}");
        Self::Exit(1)
    }
}

impl From<Exception> for Failure {
    fn from(exception: Exception) -> Self {
        Self::Thrown(exception)
    }
}

impl From<Error> for Failure {
    fn from(error: Error) -> Self {
        Self::Thrown(error.into())
    }
}

impl From<Error> for Exception {
    fn from(error: Error) -> Self {
        Self { cause: error.cause.map(|cause| Box::new((*cause).into())), ..Self::new(error.class, error.message) }
    }
}

/// Wraps a client error in an `ExecutionException`, as Java's `Future.get` does.
pub(crate) fn executed(error: Error) -> Exception {
    Exception::from(error).in_execution()
}

/// Like [`executed`], for places where Kafka's tool rethrows the error in a `RuntimeException`.
pub(crate) fn rethrown(error: Error) -> Exception {
    executed(error).unchecked()
}

/// Passes an exception to `print`, and replaces it with exit code 1.
pub(crate) fn catch<T>(outcome: Outcome<T>, print: impl FnOnce(&Exception)) -> Outcome<T> {
    if let Err(Failure::Thrown(exception)) = &outcome {
        print(exception);
        return Err(Failure::Exit(1));
    }
    outcome
}

/// Returns the exit code, and prints an uncaught exception as the JVM does.
pub fn exit_code(outcome: Outcome) -> ExitCode {
    match outcome {
        Ok(()) => ExitCode::SUCCESS,
        Err(Failure::Exit(code)) => ExitCode::from(code),
        Err(Failure::Thrown(exception)) => {
            err!("Exception in thread \"main\" {}", exception.trace());
            ExitCode::FAILURE
        }
    }
}

/// The exception that Kafka's tool would throw. `Display` matches `Throwable.toString`.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Exception {
    /// The fully qualified class name.
    pub class: String,
    pub message: String,
    pub cause: Option<Box<Exception>>,
}

impl Exception {
    pub(crate) fn new(class: &str, message: impl Into<String>) -> Self {
        Self { class: class.to_owned(), message: message.into(), cause: None }
    }

    pub(crate) fn illegal_argument(message: impl Into<String>) -> Self {
        Self::new("java.lang.IllegalArgumentException", message)
    }

    pub(crate) fn illegal_state(message: impl Into<String>) -> Self {
        Self::new("java.lang.IllegalStateException", message)
    }

    pub(crate) fn runtime(message: impl Into<String>) -> Self {
        Self::new("java.lang.RuntimeException", message)
    }

    /// Creates one of Kafka's exceptions. `class` is relative to the package `org.apache.kafka.common`.
    pub(crate) fn kafka(class: &str, message: impl Into<String>) -> Self {
        Self::new(&format!("org.apache.kafka.common.{class}"), message)
    }

    /// Converts an I/O error to the exception that `java.nio.file.Files` would throw.
    pub(crate) fn of_file(path: &str, error: &io::Error) -> Self {
        match error.kind() {
            io::ErrorKind::NotFound => Self::new("java.nio.file.NoSuchFileException", path),
            io::ErrorKind::PermissionDenied => Self::new("java.nio.file.AccessDeniedException", path),
            _ => Self::new("java.io.IOException", format!("{path}: {error}")),
        }
    }

    pub(crate) fn caused_by(self, cause: Exception) -> Self {
        Self { cause: Some(Box::new(cause)), ..self }
    }

    /// Makes this exception the cause of a new one, like `new Class(this)` in Java.
    pub(crate) fn wrapped_in(self, class: &str) -> Self {
        Self::new(class, self.to_string()).caused_by(self)
    }

    /// Wraps this exception as Java's `Future.get` does.
    pub(crate) fn in_execution(self) -> Self {
        self.wrapped_in("java.util.concurrent.ExecutionException")
    }

    /// Wraps this exception in a `RuntimeException`.
    pub(crate) fn unchecked(self) -> Self {
        self.wrapped_in("java.lang.RuntimeException")
    }

    /// Formats the exception and its causes, one per line, like `printStackTrace` without frames.
    pub(crate) fn trace(&self) -> String {
        match &self.cause {
            Some(cause) => format!("{self}\nCaused by: {}", cause.trace()),
            None => format!("{self}\n"),
        }
    }
}

impl fmt::Display for Exception {
    fn fmt(&self, f: &mut fmt::Formatter) -> fmt::Result {
        write!(f, "{}: {}", self.class, self.message)
    }
}
