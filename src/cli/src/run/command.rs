//! The command of `ottla run`: its environment, the signals that it gets, and its exit code.

use super::arguments::RunArguments;
use super::broker::Broker;
use super::chaos_report::ChaosReport;
use super::seeds::Seeds;
use super::signals::Signals;
use super::variables::Addresses;
use super::{interim, report, ui_on_failure};
use crate::{chaos_flags, cluster};
use ottla_os::child::{Terminal, spawn_in_job};
use ottla_os::shell;
use ottla_os::signal::Signal;
use std::io::{self, Write};
use std::process::ExitStatus;
use std::time::Duration;
use tokio::process::Command;
use tokio::time::Instant;

const ADMIN_URL_VARIABLE: &str = "OTTLA_ADMIN_URL";
/// These are the exit codes of a shell.
const NOT_EXECUTABLE: i32 = 126;
const NOT_FOUND: i32 = 127;

/// Returns the command's exit code.
pub(super) async fn run_command(
    arguments: &RunArguments,
    bootstrap: &str,
    broker: &mut Broker,
    mut seeds: Option<&mut Seeds>,
    signals: &mut Signals,
) -> io::Result<i32> {
    let (program, rest) = arguments.command.split_first().ok_or(io::ErrorKind::InvalidInput)?;
    let mut command = Command::new(shell::find_program(program));
    command.env_remove(crate::environment::STOP_WITH_STDIN_VARIABLE);
    command.args(rest).env_remove(ADMIN_URL_VARIABLE);
    let registry = std::fs::read_to_string(broker.dir.join("schema-registry")).ok();
    Addresses::new(bootstrap, registry.as_deref().map(str::trim)).give_to(&mut command);
    if broker.nodes > 1 {
        command.env(cluster::DIR_VARIABLE, &broker.dir);
    }
    // The first node applies test controls to the entire cluster.
    let admin = std::fs::read_to_string(broker.dir.join("admin")).unwrap_or_default();
    let admin_url = admin.trim().split(',').next().filter(|url| !url.is_empty());
    if let Some(url) = admin_url {
        command.env(ADMIN_URL_VARIABLE, url);
        if arguments.node.options().ui {
            eprintln!("ottla: the web UI is at {url}/");
        }
    }
    if arguments.node.options().strict {
        command.env(ottla_config::strict::VARIABLE, "1");
    }
    if let Some(seeds) = &seeds {
        // Brokers that the command's test packages start are then under chaos too.
        command.envs(chaos_flags::variables(seeds.current));
        seeds.announce();
    }
    let (mut child, _job) = match spawn_in_job(&mut command, Terminal::Shared) {
        Ok(spawned) => spawned,
        Err(error) => {
            eprintln!("ottla: {} cannot be run: {error}", program.display());
            return Ok(if error.kind() == io::ErrorKind::NotFound { NOT_FOUND } else { NOT_EXECUTABLE });
        }
    };
    let mut broker_runs = true;
    let mut is_interrupted = false;
    let mut interim_report_at = None;
    let code = loop {
        tokio::select! {
            biased;
            reason = broker.ended(), if broker_runs => {
                broker_runs = false;
                if let Some(reason) = reason {
                    eprintln!("ottla: the broker exited while the command was running: {reason}");
                }
            }
            status = child.wait() => break exit_code(status?),
            () = tokio::time::sleep_until(interim_report_at.unwrap_or_else(Instant::now)), if interim_report_at.is_some() => {
                interim_report_at = None;
                let heading = interim::heading(child.id().unwrap_or_default());
                let _ = write!(io::stderr(), "{heading}{}", broker.findings(&report::now(), seeds.is_some()));
                let fetched = interim::fetch(&admin).await;
                let _ = io::stderr().write_all(fetched.as_bytes());
            }
            Some(signal) = signals.recv() => {
                // SIGHUP often means "reload", and SIGQUIT makes a JVM print its threads.
                if [Signal::INT, Signal::TERM].contains(&signal) {
                    interim_report_at.get_or_insert_with(|| Instant::now() + interim::DELAY);
                }
                is_interrupted = true;
                // The terminal has already sent this signal to the command, and a second Ctrl-C often skips its
                // cleanup.
                if let Some(id) = child.id().filter(|_| !signal.is_from_terminal()) {
                    let _ = signal.send_to(id);
                }
            }
        }
    };
    if code != 0 {
        broker.note_failure();
    }
    if let Some(seeds) = &mut seeds {
        let report = ChaosReport::fetch(&admin, signals).await;
        is_interrupted |= signals.interruption().is_some();
        broker.has_chaos_report = report.is_ok();
        seeds.command_ended(report);
    }
    if let Some((time, url)) = broker.ui_time.zip(admin_url).filter(|_| code != 0 && broker_runs && !is_interrupted) {
        broker.report_failure();
        if let Some(seeds) = seeds {
            seeds.show_report();
        }
        keep_ui_open(broker, url, time, signals).await;
    }
    Ok(code)
}

async fn keep_ui_open(broker: &mut Broker, url: &str, time: Duration, signals: &mut Signals) {
    let until = format!("until Enter or Ctrl-C, for at most {} s", time.as_secs());
    let _ = writeln!(io::stderr(), "ottla: the command failed; the web UI stays at {url}/ {until}");
    tokio::select! {
        () = ui_on_failure::enter() => {}
        () = tokio::time::sleep(time) => {}
        () = signals.dismissal() => {}
        _ = broker.ended() => {}
    }
}

/// Converts a status to an exit code as a shell does.
fn exit_code(status: ExitStatus) -> i32 {
    match Signal::that_ended(status) {
        Some(number) => killed_by(number),
        None => status.code().unwrap_or(255),
    }
}

pub(super) fn killed_by(signal: i32) -> i32 {
    128 + signal
}
