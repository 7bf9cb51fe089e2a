//! Reads the JSON, CSV and other text files that users give to a tool, with Java's exceptions.

use ottla_base::text::{self, NotText};

use crate::failure::Exception;
use crate::properties;

/// Reads a file as text, with the errors of Kafka's `Utils.readFileAsString`.
pub(crate) fn read(path: &str) -> Result<String, Exception> {
    let unreadable =
        |cause| Exception::new("java.io.IOException", format!("Unable to read file {path}")).caused_by(cause);
    text::decode(&properties::read(path).map_err(unreadable)?).map_err(|error| not_text(path, error))
}

pub(crate) fn not_text(path: &str, error: NotText) -> Exception {
    Exception::of_file(path, &error.into())
}
