//! Kafka's protocol as bytes: frames, headers, the audit of what arrives, and the messages.
//!
//! Modules in reading order: [`frame`] (sizes of frames), [`header`], [`api`] (facts about each API), [`audit`],
//! [`messages`] (every request and response), [`generated`],
//! [`own_tag`], [`lost_offsets`], [`unread_age`], [`throttle`], [`repair`] (strings that are not UTF-8).
//! Pure functions; runs on whatever thread calls it.
//!
//! Invariant: no byte from the network panics here, and nothing is allocated by a length that was not proven to fit.

pub mod api;
pub mod audit;
pub mod frame;
pub mod generated;
pub mod header;
pub mod lost_offsets;
pub mod own_tag;
pub mod repair;
pub mod throttle;
pub mod unread_age;

pub use generated::messages;
