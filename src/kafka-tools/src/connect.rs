//! Creates an admin client from a tool's options.

use ottla_client::{Client, Config, Error};
use ottla_config::value::parse_host_port;

use crate::failure::Exception;
use crate::jopt::Options;
use crate::properties::{self, Properties};
use crate::{jdk, output};

/// Creates the client of a tool that has `--bootstrap-server` and `--command-config`.
pub(crate) async fn of_options(options: &Options) -> Result<Client, Exception> {
    admin(properties_of(options)?).await
}

pub(crate) fn properties_of(options: &Options) -> Result<Properties, Exception> {
    let mut properties = properties::load_if(options.value("command-config")?)?;
    properties.insert("bootstrap.servers".to_owned(), options.text("bootstrap-server")?.to_owned());
    Ok(properties)
}

/// Creates an admin client, with the errors of Java's `Admin.create`.
pub(crate) async fn admin(properties: Properties) -> Result<Client, Exception> {
    with_config(admin_config(&properties)?).await
}

pub fn admin_config(properties: &Properties) -> Result<Config, Exception> {
    crate::librdkafka::check(properties)?;
    // Java validates individual values before it creates the client, so those errors are not wrapped.
    let reject =
        |error: Error| if error.message.starts_with("Invalid value") { error.into() } else { creation_error(error) };
    let mut config = Config::admin(properties).map_err(reject)?;
    config.warn = |logger, text| output::log("WARN", logger, text);
    config.error = |logger, text| output::log("ERROR", logger, text);
    Ok(config)
}

pub(crate) async fn with_config(config: Config) -> Result<Client, Exception> {
    Client::new(config).await.map_err(creation_error)
}

fn creation_error(cause: Error) -> Exception {
    Error::kafka("Failed to create new KafkaAdminClient").caused_by(cause).into()
}

/// Sets the bootstrap addresses, like Kafka's `CommandLineUtils.initializeBootstrapProperties`.
pub fn bootstrap(properties: &mut Properties, server: Option<&str>, controller: Option<&str>) -> Result<(), Exception> {
    let reject = |message| {
        Err(Exception::new("org.apache.kafka.server.util.CommandLineUtils$InitializeBootstrapException", message))
    };
    let (key, addresses, other_key) = match (server, controller) {
        (Some(server), None) => ("bootstrap.servers", server, "bootstrap.controllers"),
        (None, Some(controller)) => ("bootstrap.controllers", controller, "bootstrap.servers"),
        (Some(_), Some(_)) => return reject("You cannot specify both --bootstrap-controller and --bootstrap-server."),
        (None, None) => return reject("You must specify either --bootstrap-controller or --bootstrap-server."),
    };
    properties.insert(key.to_owned(), addresses.to_owned());
    properties.remove(other_key);
    Ok(())
}

/// Validates a list of addresses, like Kafka's `ToolsUtils.validateBootstrapServer`.
pub fn check_bootstrap_server(addresses: &str) -> Result<(), Exception> {
    if addresses.trim().is_empty() {
        return Err(Exception::illegal_argument("Error while validating the bootstrap address\n"));
    }
    let addresses = jdk::split(addresses, ',');
    if addresses.is_empty() || addresses.iter().any(|address| parse_host_port(address).is_none()) {
        return Err(Exception::illegal_argument("Please provide valid host:port like host1:9091,host2:9092\n"));
    }
    Ok(())
}
