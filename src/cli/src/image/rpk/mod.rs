//! The part of Redpanda's `rpk` that compose files use: starting a broker, health checks, and init scripts.
//!
//! Invariant: a flag, variable or setting that asks for authentication or TLS fails the command. It is never ignored,
//! because the broker would then be open to everyone.

mod address;
mod admin;
mod cluster_config;
mod command_line;
mod connection;
mod describe;
mod equivalents;
mod error;
mod node;
mod output;
mod security;
mod settings;
mod start;
mod target;
mod topics;

use command_line::CommandLine;
use error::Error;
use std::process::ExitCode;

/// `redpanda start` writes the local address of its first listener here, as the default for the other commands.
const ADDRESS_FILE: &str = "/dev/shm/ottla.rpk-broker";

/// Runs `rpk` with these arguments.
pub(crate) fn run(arguments: &[String]) -> ExitCode {
    dispatch(&CommandLine::parse(arguments)).unwrap_or_else(|error| {
        eprintln!("rpk: {error}");
        ExitCode::FAILURE
    })
}

fn dispatch(line: &CommandLine) -> Result<ExitCode, Error> {
    if line.is_set(&["-h", "--help"]) || line.words == ["help"] {
        ottla_kafka_tools::outln!("{}", equivalents::SUPPORTED);
        return Ok(ExitCode::SUCCESS);
    }
    if line.is_set(&["--version"]) || line.words == ["version"] {
        ottla_kafka_tools::outln!("Version:     Ottla {}", crate::build_info::VERSION);
        return Ok(ExitCode::SUCCESS);
    }
    match line.words.as_slice() {
        ["redpanda", "start", rest @ ..] | ["start", rest @ ..] => match rest.first() {
            Some(word) => Err(Error::invalid("the arguments of `redpanda start`", word, "only flags")),
            None => start::run(line),
        },
        ["cluster", "health"] => admin::cluster_health(line),
        ["cluster", "info" | "metadata" | "status"] => admin::cluster_info(line),
        ["cluster", "config", "get", name] => cluster_config::get(line, name),
        ["cluster", "config", "set", words @ ..] => cluster_config::set(line, words),
        ["topic", "create" | "describe" | "info" | "alter-config" | "add-partitions" | "delete"] => {
            Err(Error::Usage("at least one topic name"))
        }
        ["topic", "create", names @ ..] => topics::create(line, names),
        ["topic", "describe" | "info", names @ ..] => describe::run(line, names),
        ["topic", "alter-config", names @ ..] => topics::alter_config(line, names),
        ["topic", "add-partitions", names @ ..] => topics::add_partitions(line, names),
        ["topic", "delete", names @ ..] => topics::delete(line, names),
        ["topic", "list" | "ls", names @ ..] => admin::list_topics(line, names),
        words => Err(Error::UnsupportedCommand { equivalent: equivalents::of(words) }),
    }
}
