//! The operating system calls that Ottla needs beyond the portable parts of `std` and tokio. Any thread may make them.
//!
//! The public modules have one job each. Calls that differ between systems are in two variants with the same functions:
//! `linux`, and `portable`, which macOS takes and which the feature `portable` chooses on Linux. `apple` has the few
//! calls that `portable` makes on macOS only.
//!
//! Invariant: no other crate of the product names rustix, libc, socket2, `std::os` or `/proc` (`tests/rules/layers.rs`).
//! Deliberately absent: log lines. The caller knows the logger, and what a failure means.

#![allow(unreachable_pub, reason = "which items of a variant are re-exported depends on the target")]

pub mod authorities;
pub mod cgroup;
#[cfg(feature = "tokio")]
pub mod channel;
#[cfg(feature = "tokio")]
pub mod child;
pub mod clock;
pub mod dir;
pub mod environment;
pub mod file;
pub mod host;
pub mod limits;
pub mod locations;
pub mod lock;
pub mod memory;
pub mod output;
pub mod parent;
pub mod path;
pub mod process;
pub mod resolver;
pub mod shell;
pub mod signal;
pub mod socket;
pub mod startup;
pub mod usage;

#[cfg(target_env = "musl")]
mod allocator;
#[cfg(target_vendor = "apple")]
mod apple;
mod command_line;
#[cfg(all(target_os = "linux", any(test, not(feature = "portable"))))]
mod linux;
#[cfg(all(target_arch = "x86_64", target_os = "linux", any(test, target_env = "musl")))]
mod memcmp;
#[cfg(all(target_arch = "x86_64", target_os = "linux", any(test, target_env = "musl")))]
mod memmove;
#[cfg(all(unix, any(test, feature = "portable", not(target_os = "linux"))))]
mod portable;
#[cfg(unix)]
mod unix;
#[cfg(all(unix, test))]
mod variant_tests;
#[cfg(windows)]
mod windows;

#[cfg(all(target_os = "linux", not(feature = "portable")))]
use linux as variant;
#[cfg(all(unix, any(feature = "portable", not(target_os = "linux"))))]
use portable as variant;
#[cfg(unix)]
use unix as system;
#[cfg(windows)]
use windows as system;
