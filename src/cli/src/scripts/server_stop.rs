//! `kafka-server-stop [--process-role=ROLES] [--node-id=ID]`: sends `$SIGNAL`, or SIGTERM, to the nodes that
//! `kafka-server-start` started, and does not wait for them. Nodes that were started as `ottla` are left alone.
//!
//! Like Kafka's script, it identifies nodes by their command lines, and ignores unknown arguments.

use super::server_start::Arguments;
use super::{SERVER_START, SERVER_STOP, called, fail, linked_as};
use ottla_config::{ConfigError, Settings, Sources, keys};
use ottla_os::process::{self, Process};
use ottla_os::shell::command_name;
use ottla_os::signal::Signal;
use std::io;
use std::path::{Path, PathBuf};
use std::process::ExitCode;

const SIGNALS: [(&str, Signal); 7] = [
    ("TERM", Signal::TERM),
    ("INT", Signal::INT),
    ("HUP", Signal::HUP),
    ("QUIT", Signal::QUIT),
    ("KILL", Signal::KILL),
    ("STOP", Signal::STOP),
    ("CONT", Signal::CONT),
];

#[derive(Debug, thiserror::Error)]
enum StopError {
    #[error("SIGNAL is {0:?}; expected {names}, or a signal number", names = SIGNALS.map(|(name, _)| name).join(", "))]
    UnknownSignal(String),
    #[error(transparent)]
    ListProcesses(io::Error),
    #[error("{} cannot be read: {cause}", .file.display())]
    Unreadable { file: PathBuf, cause: io::Error },
    #[error(transparent)]
    Settings(ConfigError),
    #[error(transparent)]
    SendSignal(io::Error),
}

pub(super) fn run(arguments: &[String]) -> ExitCode {
    stop(arguments).unwrap_or_else(|reason| fail(&format!("{SERVER_STOP}: {reason}")))
}

fn stop(arguments: &[String]) -> Result<ExitCode, StopError> {
    let signal = signal()?;
    let id = value_of("--node-id", arguments).map(|id| (keys::NODE_ID.name, id));
    let roles = value_of("--process-role", arguments).map(|roles| (keys::PROCESS_ROLES.name, roles));
    if id.is_some() && roles.is_some() {
        println!("When both node-id and process-role are provided, the value for node-id will take precedence");
    }
    let processes = process::all().map_err(StopError::ListProcesses)?;
    let servers: Vec<Server> = processes.into_iter().filter_map(Server::of).collect();
    if servers.is_empty() {
        println!("No kafka server to stop");
        return Ok(ExitCode::FAILURE);
    }
    let mut code = ExitCode::SUCCESS;
    for server in servers {
        if let Err(reason) = server.signal_if(id.or(roles), signal) {
            code = fail(&format!("{SERVER_STOP}: process {}: {reason}", server.process.id));
        }
    }
    Ok(code)
}

fn signal() -> Result<Signal, StopError> {
    let Some(text) = std::env::var("SIGNAL").ok().filter(|text| !text.is_empty()) else { return Ok(Signal::TERM) };
    let name = text.to_uppercase();
    let by_name = SIGNALS.iter().find(|(known, _)| *known == name.trim_start_matches("SIG")).map(|(_, signal)| *signal);
    by_name.or_else(|| Signal::from_number(text.parse().ok()?)).ok_or(StopError::UnknownSignal(text))
}

/// Returns the value of `--flag=value` or `--flag value`. Kafka's script accepts only the first form, and stops every
/// node if it is given the second.
fn value_of<'a>(flag: &str, arguments: &'a [String]) -> Option<&'a str> {
    arguments.iter().enumerate().find_map(|(at, word)| match word.strip_prefix(flag)? {
        "" => Some(arguments.get(at + 1).map_or("", String::as_str)),
        rest => rest.strip_prefix('='),
    })
}

struct Server {
    process: Process,
    arguments: Arguments,
}

impl Server {
    fn of(process: Process) -> Option<Server> {
        let line = &process.command_line;
        let (_, arguments) = called(line).filter(|(name, _)| *name == SERVER_START)?;
        // `less kafka-server-start.sh …` has the name in the same place as `ottla kafka-server-start …`.
        let is_ours = linked_as(&line[0]).is_some()
            || Path::new(&line[0]).file_name().is_some_and(|name| command_name(&name.to_string_lossy()) == "ottla")
            || process.program().ok()? == std::env::current_exe().ok()?.canonicalize().ok()?;
        let arguments = Arguments::read(arguments).ok().filter(|_| is_ours)?;
        Some(Server { process, arguments })
    }

    /// Signals the node, unless `wanted` names a property value that the node does not have.
    fn signal_if(&self, wanted: Option<(&str, &str)>, signal: Signal) -> Result<(), StopError> {
        if let Some((key, value)) = wanted
            && self.settings()?.get(key).is_none_or(|setting| setting.value.trim() != value)
        {
            return Ok(());
        }
        signal.send_to(self.process.id).map_err(StopError::SendSignal)
    }

    fn settings(&self) -> Result<Settings, StopError> {
        let Arguments { file, overrides } = &self.arguments;
        let unreadable = |cause| StopError::Unreadable { file: file.clone(), cause };
        let path = self.process.resolve(file).map_err(unreadable)?;
        let content = std::fs::read(&path).map_err(unreadable)?;
        let sources = Sources { file: Some((path, &content)), overrides: overrides.clone(), ..Sources::default() };
        Settings::load(sources).map_err(StopError::Settings)
    }
}
