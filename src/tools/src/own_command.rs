//! What the commands share that stand for no tool of Kafka's: their runtime, their client and the form of their errors.

use crate::failure::Exception;
use crate::{connect, properties};
use ottla_client::{Client, Config, Error, Properties, Result};
use parking_lot::Mutex;
use std::collections::BTreeSet;
use std::process::ExitCode;

/// Runs `ottla NAME` to its end. An error is printed, and is exit code 1. Precondition: the caller is not inside a
/// tokio runtime.
pub fn run(name: &str, main: impl Future<Output = Result<u8>>) -> ExitCode {
    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build();
    let outcome = runtime.map_err(Error::from).and_then(|runtime| {
        let outcome = runtime.block_on(main);
        // A name lookup may never end.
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

/// `warn` gets the client's warnings.
pub async fn connect(name: &str, servers: &str, command_config: Option<&str>, warn: fn(&str, &str)) -> Result<Client> {
    let (_, mut config) = settings(name, servers, command_config)?;
    config.warn = warn;
    connect::with_config(config).await.map_err(plain)
}

/// Reads the client's properties, and checks them. Nothing is connected yet.
pub fn settings(name: &str, servers: &str, command_config: Option<&str>) -> Result<(Properties, Config)> {
    connect::check_bootstrap_server(servers).map_err(plain)?;
    let mut properties = properties::load_if(command_config).map_err(plain)?;
    connect::bootstrap(&mut properties, Some(servers), None).map_err(plain)?;
    properties.entry("client.id".into()).or_insert_with(|| format!("ottla-{name}"));
    let config = connect::admin_config(&properties).map_err(plain)?;
    Ok((properties, config))
}

/// A dead broker is asked for again and again, which would bury the progress.
pub fn warn_once(name: &str, text: &str) {
    const REMEMBERED_MAX: usize = 1000;
    static TOLD: Mutex<BTreeSet<String>> = Mutex::new(BTreeSet::new());
    let mut told = TOLD.lock();
    if told.len() >= REMEMBERED_MAX {
        told.clear();
    }
    if told.insert(text.to_owned()) {
        errln!("ottla {name}: {}", text.split_once("] ").map_or(text, |(_, sentence)| sentence));
    }
}

/// The failures of these commands have no Java classes.
fn plain(exception: Exception) -> Error {
    let message = match exception.class.as_str() {
        "java.nio.file.NoSuchFileException" => format!("there is no file {}", exception.message),
        "java.nio.file.AccessDeniedException" => format!("{} may not be read", exception.message),
        _ => exception.message,
    };
    Error { cause: exception.cause.map(|cause| Box::new(plain(*cause))), ..Error::kafka(message) }
}
