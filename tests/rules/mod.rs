//! Reads the sources and the docs, and checks the rules of `docs/dev/architecture.md`.

pub(crate) mod cycles;
pub(crate) mod docs;
pub(crate) mod layers;
pub(crate) mod message_imports;
