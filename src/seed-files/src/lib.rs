//! Reads the files of a seed, for a broker that starts from one and for `ottla restore`.
//!
//! [`text`] decodes a file, and [`yaml`] or [`json`] parses it into values that know their lines. [`fields`] names what
//! a seed may have. [`records`] validates the records of a topic, and passes each one on as an [`entry`]. Most lines of a
//! records file never become values, because [`simple`] reads them in one pass. [`truncation`] checks a copy's files.
//!
//! Invariant: a stream of JSON objects is read with one record in memory. Nothing here writes a file or knows a cluster.

pub mod entry;
pub mod error;
pub mod fields;
pub mod json;
pub mod offsets;
pub mod records;
pub mod simple;
mod split;
pub mod text;
pub mod truncation;
pub mod yaml;
