//! Runs the binary as one of the scripts in Kafka's `bin/`, either through a link (`kafka-topics`, `kafka-topics.sh`)
//! or as `ottla kafka-topics …`. The scripts that need the broker's code are here, and the others are in `ottla_kafka_tools`.

mod batch_files;
mod links;
mod server_start;
mod server_stop;

use crate::{image, storage_tool};
use clap::Args;
use ottla_os::shell;
use std::io::{self, Write};
use std::path::{Path, PathBuf};
use std::process::ExitCode;

const SERVER_START: &str = "kafka-server-start";
const SERVER_STOP: &str = "kafka-server-stop";
const STORAGE: &str = "kafka-storage";

#[derive(Debug, Args)]
pub(crate) struct ToolsArguments {
    /// Install the tools in this directory.
    ///
    /// Each tool gets a link to this program and a `.sh` script, or a `.bat` file on Windows. Existing links and
    /// generated scripts are replaced, but no other files.
    #[arg(long, value_name = "DIR")]
    link: Option<PathBuf>,
}

/// Runs the script that this process was called as, if any.
pub(crate) fn run_if_called() -> Option<ExitCode> {
    let line: Vec<String> = std::env::args_os().map(|word| word.to_string_lossy().into_owned()).collect();
    run(&line)
}

/// Runs the script that `line` invokes, if any. `line` includes the program name.
pub(crate) fn run(line: &[String]) -> Option<ExitCode> {
    let (name, arguments) = called(line)?;
    Some(match name {
        SERVER_START => server_start::run(&line[0], arguments),
        SERVER_STOP => server_stop::run(arguments),
        STORAGE => storage_tool::run_as_script(arguments),
        _ if image::is_active() => match image::legacy_flags::apply(name, arguments) {
            Ok(translated) => ottla_kafka_tools::run(name, translated),
            Err(error) => fail(&error.to_string()),
        },
        _ => ottla_kafka_tools::run(name, arguments.to_vec()),
    })
}

/// Returns the script that `line` invokes, and its arguments.
fn called(line: &[String]) -> Option<(&'static str, &[String])> {
    let (program, rest) = line.split_first()?;
    match linked_as(program) {
        Some(name) => Some((name, rest)),
        None => rest.split_first().and_then(|(word, rest)| Some((named(word)?, rest))),
    }
}

fn linked_as(program: &str) -> Option<&'static str> {
    named(Path::new(program).file_name()?.to_str()?)
}

fn named(word: &str) -> Option<&'static str> {
    let word = without_extension(word);
    names().find(|name| *name == word)
}

/// Removes `.sh` from a script's name, and on Windows also `.bat` or `.exe`.
pub(crate) fn without_extension(word: &str) -> String {
    shell::command_name(word.strip_suffix(".sh").unwrap_or(word))
}

/// Returns the names of all built-in tools.
pub(crate) fn names() -> impl Iterator<Item = &'static str> {
    ottla_kafka_tools::names().chain([SERVER_START, SERVER_STOP, STORAGE])
}

/// Runs `ottla tools`, which lists the tools or creates links to them.
pub(crate) fn tools(arguments: &ToolsArguments) -> ExitCode {
    let Some(dir) = &arguments.link else {
        let mut names: Vec<&str> = names().collect();
        names.sort_unstable();
        // The reader may have closed the pipe.
        let _ = writeln!(io::stdout(), "{}", names.join("\n"));
        return ExitCode::SUCCESS;
    };
    let made = if shell::RUNS_BATCH_FILES { batch_files::make(dir) } else { links::make(dir) };
    match made {
        Ok(()) => ExitCode::SUCCESS,
        Err(error) => fail(&format!("ottla: cannot install the tools in {}: {error}", dir.display())),
    }
}

fn fail(message: &str) -> ExitCode {
    eprintln!("{message}");
    ExitCode::FAILURE
}
