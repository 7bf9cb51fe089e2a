//! Tests of the group coordinator, run against an in-memory log.

mod consumer_memory;
mod consumers;
mod fixture;
mod golden;
mod invariants;
mod joining;
mod large;
mod loading;
mod offsets;
mod pending;
mod reading;
mod shares;
mod simulation;
mod streams;
mod strict;
mod undelete;
mod writing;
