//! `kafka-server-start [-daemon] server.properties [--override key=value]…` runs a node that is configured only by the
//! file and the overrides.

use super::{SERVER_START, fail, linked_as};
use ottla_broker::boot::Options;
use ottla_kafka_tools::failure::exit_code;
use ottla_kafka_tools::generated::SERVER_START as SYNTAX;
use ottla_kafka_tools::jopt;
use ottla_os::process::spawn_daemon;
use std::fs::File;
use std::path::{Path, PathBuf};
use std::process::ExitCode;

/// Runs `kafka-server-start`. `program` is the first word of the command line.
pub(super) fn run(program: &str, arguments: &[String]) -> ExitCode {
    let Some((first, rest)) = arguments.split_first() else {
        println!("USAGE: {program} [-daemon] server.properties [--override property=value]*");
        return ExitCode::FAILURE;
    };
    if arguments.iter().any(|word| word == "--version") {
        println!("{}", jopt::KAFKA_VERSION);
        return ExitCode::SUCCESS;
    }
    let is_daemon = first == "-daemon";
    match Arguments::read(if is_daemon { rest } else { arguments }) {
        Ok(_) if is_daemon => daemon(program, rest),
        Ok(given) => crate::serve::run(options(given).into()),
        Err(message) => exit_code(Err(SYNTAX.usage(&message))),
    }
}

pub(super) struct Arguments {
    pub file: PathBuf,
    pub overrides: Vec<String>,
}

impl Arguments {
    /// Parses the arguments. The error is the message to print above the usage table.
    pub(super) fn read(words: &[String]) -> Result<Arguments, String> {
        let wants_help = words.iter().any(|word| word == "--help");
        let (file, rest) = words.split_first().filter(|_| !wants_help).ok_or(SYNTAX.about)?;
        let options = jopt::Options::parse(&SYNTAX, rest).map_err(|exception| exception.message)?;
        if !options.rest.is_empty() {
            return Err(format!("Found non argument parameters: {}", options.rest.join(",")));
        }
        // A property without `=` gets an empty value.
        let pair = |text: &str| if text.contains('=') { text.to_owned() } else { format!("{text}=") };
        Ok(Arguments { file: file.into(), overrides: options.values("override").into_iter().map(pair).collect() })
    }
}

fn options(given: Arguments) -> Options {
    Options { properties: Some(given.file), overrides: given.overrides, ..crate::configuration::script_options() }
}

/// Starts the node in the background and returns immediately, as Kafka's script does. Startup errors go to its log.
fn daemon(program: &str, arguments: &[String]) -> ExitCode {
    let dir = log_dir(program);
    let path = dir.join("kafkaServer.out");
    match std::fs::create_dir_all(dir)
        .and_then(|()| File::create(&path))
        .map(|log| spawn_daemon(SERVER_START, arguments, log))
    {
        Ok(Ok(())) => ExitCode::SUCCESS,
        Ok(Err(error)) => fail(&format!("{SERVER_START}: cannot start the process: {error}")),
        Err(error) => fail(&format!(
            "{SERVER_START}: {} cannot be written: {error}; set LOG_DIR to another directory",
            path.display()
        )),
    }
}

/// Returns `$LOG_DIR`, or else `../logs` relative to the link. Without a link, it is `logs` in the working directory.
fn log_dir(program: &str) -> PathBuf {
    let chosen = std::env::var_os("LOG_DIR").filter(|dir| !dir.is_empty()).map(PathBuf::from);
    chosen.or_else(|| Some(dir_of_link(program)?.join("..").join("logs"))).unwrap_or_else(|| PathBuf::from("logs"))
}

fn dir_of_link(program: &str) -> Option<PathBuf> {
    linked_as(program)?;
    if program.contains(std::path::is_separator) {
        return Path::new(program).parent().map(Path::to_owned);
    }
    let file = format!("{program}{}", std::env::consts::EXE_SUFFIX);
    std::env::split_paths(&std::env::var_os("PATH")?).find(|dir| dir.join(program).exists() || dir.join(&file).exists())
}
