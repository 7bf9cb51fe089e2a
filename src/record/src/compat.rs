//! Released items that Ottla no longer uses. They keep their paths and signatures for other programs.

use crate::compression::reached_limit;
use std::io;

/// Whether `error` came from a `Decompressor` because its limit was reached or its memory was denied, not because the
/// stream is broken.
#[deprecated(note = "use `decompress`, whose error names the limit that was exceeded")]
#[doc(hidden)]
pub fn is_limit_reached(error: &io::Error) -> bool {
    reached_limit(error, 0).is_some()
}
