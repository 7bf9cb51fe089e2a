//! In-process integration tests: a node driven by raw requests.

mod formats;
mod fuzz;
mod harness;
mod hostile;
mod node;
mod rules;
