//! `ottla schema-registry` serves the brokers' schema registry at another address.

use crate::connection::Connection;
use clap::Args;
use ottla_broker::boot::{Signals, write_ready_file};
use ottla_broker::http;
use ottla_broker::http::schema_registry::front;
use ottla_config::layers::parse_switch;
use ottla_config::properties;
use ottla_config::strict::{self, Strictness};
use ottla_server::telemetry::lines::LINES;
use std::io;
use std::path::PathBuf;
use std::process::ExitCode;

pub(crate) const FILE_VARIABLE: &str = "OTTLA_SCHEMA_REGISTRY_FILE";

#[derive(Debug, Args)]
pub(crate) struct FrontArguments {
    #[command(flatten)]
    connection: Connection,

    /// Listen on this address.
    ///
    /// The proxy serves plain HTTP without authentication. The default host is loopback.
    #[arg(long, value_name = "[HOST:]PORT", default_value = "8081", help_heading = "Server")]
    listen: String,

    /// Write the URL to this file when ready.
    ///
    /// The proxy is ready once a broker has responded. The brokers must be Ottla's, but do not need --schema-registry.
    #[arg(long, value_name = "PATH", help_heading = "Server")]
    ready_file: Option<PathBuf>,

    /// Imitate how Confluent's registry inherits settings.
    ///
    /// The brokers' own --strict does not apply to this port. Variable: OTTLA_STRICT=1.
    #[arg(long, help_heading = "Server")]
    strict: bool,
}

pub(crate) fn run(arguments: &FrontArguments) -> ExitCode {
    let forget_ready = || arguments.ready_file.iter().for_each(|path| drop(ottla_os::file::remove(path)));
    forget_ready();
    let bootstrap_server = arguments.connection.bootstrap_server("schema-registry");
    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build();
    let logged = crate::logging::init().map_err(|error| io::Error::other(format!("cannot start logging: {error}")));
    let served = logged.and(runtime).and_then(|runtime| {
        runtime.block_on(async {
            let mut signals = Signals::new()?;
            tokio::select! {
                _ = signals.next() => Ok(()),
                failed = serve(arguments, bootstrap_server) => failed,
            }
        })
    });
    forget_ready();
    LINES.finish();
    served.inspect_err(|error| eprintln!("ottla: {error}")).map_or(ExitCode::FAILURE, |()| ExitCode::SUCCESS)
}

/// Serves the schema registry. Returns only on an error.
async fn serve(arguments: &FrontArguments, bootstrap_server: String) -> io::Result<()> {
    let mut given = ottla_client::Properties::from([("client.id".to_owned(), "schema-registry".to_owned())]);
    if let Some(path) = &arguments.connection.command_config {
        let read = std::fs::read(path).map_err(|error| error.to_string()).and_then(|bytes| properties::parse(&bytes));
        let read = read.map_err(|why| io::Error::other(format!("--command-config {path} cannot be read: {why}")))?;
        given.extend(read.into_iter().map(|it| (it.key, it.value)));
    }
    given.insert("bootstrap.servers".to_owned(), bootstrap_server);
    let config = ottla_client::Config::admin(&given).map_err(|error| io::Error::other(error.to_string()))?;
    let mut bound = http::bind(&arguments.listen, "the schema registry", "--listen").map_err(io::Error::other)?;
    let list = |name| std::env::var(name).unwrap_or_default();
    bound
        .hosts
        .configure(&list(http::guard::HOSTS_VARIABLE), &list(http::ORIGINS_VARIABLE))
        .map_err(io::Error::other)?;
    let url = bound.url.clone();
    let variable = std::env::var(strict::VARIABLE).unwrap_or_default();
    let is_strict = arguments.strict || parse_switch(strict::VARIABLE, &variable).map_err(io::Error::other)?;
    let strictness = if is_strict { Strictness::strict(None) } else { Strictness::default() };
    front::open(bound, config, strictness).await?;
    // Harnesses of Confluent's image wait for these words.
    tracing::info!("Schema registry at {url}. Server started, listening for requests...");
    arguments.ready_file.iter().try_for_each(|path| write_ready_file(path, &url)).map_err(io::Error::other)?;
    std::future::pending().await
}
