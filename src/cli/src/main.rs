//! `ottla`: the broker's command line.
//!
//! `ottla [server.properties] [OPTION]…` runs a node until SIGTERM or SIGINT. If the configuration is invalid or the
//! node cannot start, it prints the reason to standard error and exits with 1. [`Command`] lists the subcommands. When
//! invoked under the name of one of Kafka's scripts, the binary acts as that script ([`scripts`]).

mod accept_loss;
mod address_names;
mod arguments;
mod balance;
mod build_info;
mod can_stop;
mod chaos_flags;
mod cluster;
mod completions;
mod configuration;
mod connection;
mod copy;
mod doctor;
mod environment;
mod help;
mod image;
mod janitor;
mod logging;
mod node_flags;
mod parsing;
mod recover_quorum;
mod restore;
mod run;
mod schema_registry;
mod scripts;
mod serve;
mod storage_tool;
mod strimzi;
mod undelete;
mod unknown_command;

use arguments::{Arguments, Command};
use clap::CommandFactory;
use std::process::ExitCode;

fn main() -> ExitCode {
    ottla_os::startup::prepare();
    abort_on_panic();
    if let Some(code) = scripts::run_if_called() {
        return code;
    }
    let words: Vec<String> = std::env::args_os().skip(1).map(|word| word.to_string_lossy().into_owned()).collect();
    if let Some(word) = words.first().filter(|word| image::is_unavailable(word)) {
        eprintln!("ottla: `ottla {word}` is part of the Linux container image, and is not available on this system");
        return ExitCode::FAILURE;
    }
    if words.first().is_some_and(|word| word == "rpk") && image::is_active() {
        return image::rpk::run(&words[1..]);
    }
    if let Some(code) = parsing::run_if_about_tool(&words) {
        return code;
    }
    let arguments = match parsing::parse(&words) {
        Ok(arguments) => arguments,
        Err(code) => return code,
    };
    match arguments.command {
        Some(Command::Format(given)) => storage_tool::run("format", &given.arguments),
        Some(Command::Info(given)) => storage_tool::run("info", &given.arguments),
        Some(Command::VersionMapping(given)) => storage_tool::run("version-mapping", &given.arguments),
        Some(Command::FeatureDependencies(given)) => storage_tool::run("feature-dependencies", &given.arguments),
        Some(Command::RandomUuid(given)) => storage_tool::run("random-uuid", &given.arguments),
        Some(Command::Tools(given)) => scripts::tools(&given),
        Some(Command::SchemaRegistry(given)) => schema_registry::run(&given),
        Some(Command::Strimzi(given)) => strimzi::run(given),
        Some(Command::Entrypoint(given)) => image::entrypoint::run(&given),
        Some(Command::Janitor(given)) => janitor::run(&given),
        Some(Command::Run(given)) => run::run(given),
        Some(Command::Cluster(given)) => cluster::run(given),
        Some(Command::AcceptLoss(given)) => accept_loss::run(given),
        Some(Command::Doctor(given)) => doctor::run(given),
        Some(Command::CanStop(given)) => can_stop::run(given),
        Some(Command::Copy(given)) => copy::run(given),
        Some(Command::Restore(given)) => restore::run(given),
        Some(Command::Undelete(given)) => undelete::run(given),
        Some(Command::Balance(given)) => balance::run(given),
        Some(Command::RecoverQuorum(given)) => recover_quorum::run(given),
        Some(Command::Config(given)) => configuration::print_config(&given.options()),
        Some(Command::Check(given)) => configuration::print_verdict(&given.options()),
        Some(Command::Completions(given)) => completions::run(&given, Arguments::command()),
        None => serve::run_with_arguments(arguments.node),
    }
}

/// Makes a panic end the process in the tests' build too, as `panic = "abort"` does in a release. Otherwise a broken
/// invariant would end one task, and a client's retry would hide it.
fn abort_on_panic() {
    let report = std::panic::take_hook();
    std::panic::set_hook(Box::new(move |panic| {
        report(panic);
        std::process::abort();
    }));
}
