//! A request and its response, as connections and handlers pass them.
//!
//! [`context`] is what a request knows, and an API's entry. [`reply`] is a handler's result, and [`output`] writes it to
//! the socket, with `read_ahead` for old records. `own_fields` has the tagged fields that only Ottla's nodes send.

pub mod context;
pub mod output;
pub(crate) mod own_fields;
mod read_ahead;
pub mod reply;
