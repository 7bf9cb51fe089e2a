//! The runtime, client setup and error format of Ottla's own commands, which have no counterpart in Kafka.

use crate::failure::Exception;
use crate::{connect, properties};
use ottla_client::{Client, Config, Error, Properties, Result};
use parking_lot::Mutex;
use std::collections::BTreeSet;
use std::process::ExitCode;

/// Runs `ottla NAME` to completion. An error is printed and gives exit code 1. Precondition: the caller is not inside a
/// tokio runtime.
pub fn run(name: &str, main: impl Future<Output = Result<u8>>) -> ExitCode {
    run_on(&mut tokio::runtime::Builder::new_current_thread(), name, main)
}

/// Like [`run`], with the caller's kind of runtime.
pub fn run_on(builder: &mut tokio::runtime::Builder, name: &str, main: impl Future<Output = Result<u8>>) -> ExitCode {
    let runtime = builder.enable_all().build();
    let outcome = runtime.map_err(Error::from).and_then(|runtime| {
        let outcome = runtime.block_on(main);
        // Do not wait for blocking tasks, because a DNS lookup may never return.
        runtime.shutdown_background();
        outcome
    });
    ExitCode::from(outcome.unwrap_or_else(|error| {
        let causes = std::iter::successors(Some(&error), |error| error.cause.as_deref());
        let messages: Vec<_> = causes.map(|error| error.message.trim_end().trim_end_matches('.')).collect();
        errln!("ottla {name}: {}", messages.join(": "));
        1
    }))
}

/// Creates an admin client that passes its warnings to `warn`.
pub async fn connect(name: &str, servers: &str, command_config: Option<&str>, warn: fn(&str, &str)) -> Result<Client> {
    let (_, mut config) = settings(name, servers, command_config)?;
    config.warn = warn;
    connect::with_config(config).await.map_err(without_java_classes)
}

/// Reads the client's properties, and checks them. Nothing is connected yet.
pub fn settings(name: &str, servers: &str, command_config: Option<&str>) -> Result<(Properties, Config)> {
    connect::check_bootstrap_server(servers).map_err(without_java_classes)?;
    let mut properties = properties::load_if(command_config).map_err(without_java_classes)?;
    connect::bootstrap(&mut properties, Some(servers), None).map_err(without_java_classes)?;
    properties.entry("client.id".into()).or_insert_with(|| format!("ottla-{name}"));
    let config = connect::admin_config(&properties).map_err(without_java_classes)?;
    Ok((properties, config))
}

/// Prints each distinct warning once. Otherwise retries against a dead broker would drown out the progress lines.
pub fn warn_once(name: &str, text: &str) {
    const REMEMBERED_MAX: usize = 1000;
    static REPORTED: Mutex<BTreeSet<String>> = Mutex::new(BTreeSet::new());
    let mut reported = REPORTED.lock();
    if reported.len() >= REMEMBERED_MAX {
        reported.clear();
    }
    if reported.insert(text.to_owned()) {
        errln!("ottla {name}: {}", text.split_once("] ").map_or(text, |(_, sentence)| sentence));
    }
}

/// Removes the Java class names, which these commands do not print.
fn without_java_classes(exception: Exception) -> Error {
    let message = match exception.class.as_str() {
        "java.nio.file.NoSuchFileException" => format!("there is no file {}", exception.message),
        "java.nio.file.AccessDeniedException" => format!("{} may not be read", exception.message),
        _ => exception.message,
    };
    Error { cause: exception.cause.map(|cause| Box::new(without_java_classes(*cause))), ..Error::kafka(message) }
}
