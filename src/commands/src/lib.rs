//! Ottla's own commands, which have no counterpart in Kafka: [`copy`], [`restore`], [`undelete`], [`balance`],
//! [`doctor`] and [`accept_loss`].
//!
//! They are clients, and most work against any broker that speaks Kafka's protocol. `own_command` has their runtime, client
//! setup and error format. They read `--command-config` and reach a schema registry as `ottla-kafka-tools` does.

pub mod accept_loss;
mod address;
pub mod balance;
pub mod copy;
pub mod doctor;
mod own_command;
mod progress;
pub mod restore;
pub mod undelete;
mod words;
