//! Helpers that the admin tools share, mainly for error reporting and output order.

use crate::argparse::Given;
use crate::failure::{Exception, Outcome, catch, executed};
use crate::jdk::{Hashed, hash_set};
use crate::properties::Properties;
use crate::{connect, jdk, output};
use ottla_client::admin::cluster::Fenced;
use ottla_client::{Client, Node};

/// Prints an exception's message, followed by its trace.
pub(crate) fn traced(outcome: Outcome) -> Outcome {
    catch(outcome, |exception| errln!("{}\n{}", exception.message, exception.trace()))
}

pub(crate) fn command_failed(message: impl Into<String>) -> Exception {
    Exception::new("org.apache.kafka.tools.AdminCommandFailedException", message)
}

pub(crate) fn operation_failed(message: impl Into<String>) -> Exception {
    Exception::new("org.apache.kafka.tools.AdminOperationException", message)
}

/// Logs an error like Java's admin client. `logger` is relative to that client's package.
pub(crate) fn log_error(client: &Client, logger: &str, text: &str) {
    let line = format!("[AdminClient clientId={}] {text}", client.config().client_id);
    output::log("ERROR", &format!("org.apache.kafka.clients.admin.{logger}"), &line);
}

/// Adds the brokers or the controllers that the command line names.
pub(crate) fn with_bootstrap(mut properties: Properties, given: &Given) -> Result<Properties, Exception> {
    connect::bootstrap(&mut properties, given.value("--bootstrap-server"), given.value("--bootstrap-controller"))?;
    Ok(properties)
}

pub(crate) async fn live_nodes(client: &Client) -> Result<Vec<Node>, Exception> {
    Ok(client.describe_cluster(Fenced::Omit).await.map_err(executed)?.nodes)
}

/// Returns the items that occur more than once, in Java's `HashSet` order.
pub(crate) fn duplicates<T: Hashed>(items: &[T]) -> Vec<T> {
    hash_set(jdk::duplicates(items).into_iter().cloned().collect())
}

/// Parses an option's principals into types and names, like Kafka's `SecurityUtils.parseKafkaPrincipal`.
pub(crate) fn principals<'a>(
    options: &'a crate::jopt::Options,
    name: &str,
) -> Result<Vec<(&'a str, &'a str)>, Exception> {
    let reject = |text| {
        Exception::illegal_argument(format!("expected a string in format principalType:principalName but got {text}"))
    };
    options
        .values(name)
        .into_iter()
        .map(str::trim)
        .map(|text| text.split_once(':').ok_or_else(|| reject(text)))
        .collect()
}
