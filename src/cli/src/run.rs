//! `ottla run -- COMMAND` runs an ephemeral broker or cluster for the duration of one command.
//!
//! This file repeats the run for each seed, and decides on its exit code. `broker` and `command` own the two processes.

mod arguments;
mod broker;
mod chaos_report;
mod command;
mod diagnoses;
mod interim;
mod replay;
mod report;
mod seeds;
mod signals;
mod ui_on_failure;
mod variables;

pub(crate) use self::arguments::RunArguments;
use self::broker::Broker;
use self::command::{killed_by, run_command};
use self::diagnoses::{Collected, FailOn};
use self::seeds::Seeds;
use self::signals::Signals;
use crate::chaos_flags;
use ottla_broker::boot::{Options, explain_config};
use std::io::{self, Write};
use std::process::ExitCode;

/// These are the exit codes of `env` and `timeout`, which other commands rarely use.
const DIAGNOSED: i32 = 124;
const NO_BROKER: i32 = 125;

pub(crate) fn run(mut arguments: RunArguments) -> ExitCode {
    if arguments.repeat.is_some() {
        arguments.node.flags.chaos.enable();
    }
    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build();
    let code = runtime.and_then(|runtime| runtime.block_on(execute(&mut arguments))).unwrap_or_else(|error| {
        eprintln!("ottla: {error}");
        NO_BROKER
    });
    // `ExitCode` has 8 bits, but exit codes on Windows have 32.
    u8::try_from(code).map_or_else(|_| std::process::exit(code), ExitCode::from)
}

/// Runs the command once, or once for each seed of `--repeat`.
async fn execute(arguments: &mut RunArguments) -> io::Result<i32> {
    let mut signals = Signals::listen()?;
    arguments.node.flags.resolve().map_err(io::Error::other)?;
    let options = arguments.node.options();
    chaos_flags::check_nodes(options.chaos, arguments.nodes).map_err(io::Error::other)?;
    let Some(first) = options.chaos else { return with_broker(arguments, None, &mut signals).await };
    let mut seeds = Seeds::new(first, options.strict, arguments.repeat, arguments.command.len());
    while !seeds.have_all_passed() {
        let code = with_broker(arguments, Some(&mut seeds), &mut signals).await;
        let interruption = signals.interruption();
        let code = match (code, interruption) {
            // A command may exit with 0 at a signal, but 0 from `--repeat` means that all seeds have passed.
            (Ok(0), Some(signal)) if arguments.repeat.is_some() => Ok(killed_by(signal.number())),
            (code, _) => code,
        };
        if !matches!(code, Ok(0)) {
            seeds.stop(interruption.is_some());
            return code;
        }
        seeds.pass();
    }
    Ok(0)
}

async fn with_broker(arguments: &RunArguments, seeds: Option<&mut Seeds>, signals: &mut Signals) -> io::Result<i32> {
    let mut broker = Broker::start(arguments, seeds.as_ref().map(|seeds| seeds.current))?;
    let code = tokio::select! {
        Some(signal) = signals.recv() => Ok(killed_by(signal.number())),
        bootstrap = broker.bootstrap() => match bootstrap {
            Ok(bootstrap) => {
                if seeds.as_deref().is_none_or(Seeds::is_first) {
                    warn_about_overrides(&arguments.overrides);
                }
                run_command(arguments, &bootstrap, &mut broker, seeds, signals).await
            }
            Err(error) => Err(error),
        },
    };
    let has_failed = broker.has_failed;
    let is_enforced = !arguments.fail_on.is_empty() && matches!(code, Ok(0));
    match broker.stop(has_failed || is_enforced).await {
        Some(collected) if has_failed => {
            let text = diagnoses::report(&collected.diagnoses) + &diagnoses::activity_report(&collected.activity);
            let _ = io::stderr().write_all(text.as_bytes());
        }
        collected if is_enforced => return enforce(arguments, collected),
        _ => {}
    }
    code
}

/// Returns the exit code of `--fail-on` after a command that has succeeded.
fn enforce(arguments: &RunArguments, collected: Option<Collected>) -> io::Result<i32> {
    let Some(Collected { mut diagnoses, nodes, .. }) = collected.filter(|collected| collected.nodes > 0) else {
        return Err(io::Error::other("--fail-on cannot be checked, because no broker has saved its observations"));
    };
    let mut out = io::stderr();
    if nodes < arguments.nodes.into() {
        let _ =
            writeln!(out, "ottla: --fail-on checked only the {nodes} of {} nodes that were running", arguments.nodes);
    }
    diagnoses.retain(|diagnosis| FailOn::selects(&arguments.fail_on, diagnosis.id));
    if diagnoses.is_empty() {
        return Ok(0);
    }
    let _ = writeln!(
        out,
        "{}ottla: the command succeeded, but a diagnosis matched --fail-on",
        diagnoses::report(&diagnoses)
    );
    Ok(DIAGNOSED)
}

/// Prints warnings about the overrides. The broker's log is hidden, so a mistyped property would go unnoticed.
fn warn_about_overrides(overrides: &[String]) {
    if overrides.is_empty() {
        return;
    }
    let notices = |overrides| explain_config(&Options { overrides, ..Options::default() }).map(|(_, notices)| notices);
    let usual = notices(Vec::new()).unwrap_or_default();
    for notice in notices(overrides.to_vec()).unwrap_or_default().iter().filter(|notice| !usual.contains(notice)) {
        eprintln!("ottla: {notice}");
    }
}
