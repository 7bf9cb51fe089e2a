//! `kafka-cluster`: shows the cluster id, the nodes and their APIs, and unregisters nodes.

use crate::argparse::{self, Given};
use crate::failure::{Exception, Failure, Outcome, executed};
use crate::generated::CLUSTER;
use crate::operations::{live_nodes, log_error, traced, with_bootstrap};
use crate::{broker_api_versions, connect, jdk, properties};
use ottla_base::errors::codes;
use ottla_client::admin::cluster::{ClusterDescription, Fenced};
use ottla_client::{Client, Error};

pub(crate) async fn main(args: Vec<String>) -> Outcome {
    // Kafka's tool exits with 1 even after printing its help.
    let given = argparse::parse_or_fail(&CLUSTER, &args).map_err(|_| Failure::Exit(1))?;
    traced(execute(&given).await)
}

async fn execute(given: &Given) -> Outcome {
    let client = connect::admin(with_bootstrap(properties::load_if(config_file(given)?)?, given)?).await?;
    let id = given.number("--id").unwrap_or_default();
    match given.command() {
        "cluster-id" => cluster_id(&client).await,
        "unregister" => unregistered(&client, "Broker", id, client.unregister_broker(id).await),
        "unregister-controller" => unregistered(&client, "Controller", id, client.unregister_controller(id).await),
        "list-endpoints" => list_endpoints(&client, given).await,
        "api-versions" => api_versions(&client).await,
        other => Err(Failure::said(format!("Unknown command {other}"))),
    }
}

fn config_file(given: &Given) -> Result<Option<&str>, Exception> {
    let Some(deprecated) = given.value("--config") else { return Ok(given.value("--command-config")) };
    if given.has("--command-config") {
        let class = "net.sourceforge.argparse4j.inf.ArgumentParserException";
        return Err(Exception::new(class, "--config and --command-config cannot be specified together."));
    }
    outln!(
        "Option --config has been deprecated and will be removed in a future version. Use --command-config instead."
    );
    Ok(Some(deprecated))
}

async fn cluster_id(client: &Client) -> Outcome {
    match client.describe_cluster(Fenced::Omit).await.map_err(executed)?.id {
        Some(id) => outln!("Cluster ID: {id}"),
        None => outln!("No cluster ID found. The Kafka version is probably too old."),
    }
    Ok(())
}

fn unregistered(client: &Client, role: &str, id: i32, result: Result<(), Error>) -> Outcome {
    let Err(error) = result else {
        outln!("{role} {id} is no longer registered.");
        return Ok(());
    };
    let role = role.to_lowercase();
    if !error.is_retriable() {
        let text = format!("Unregister {role} request for {role} ID {id} failed: {}", error.message);
        log_error(client, "KafkaAdminClient", &text);
    }
    if error.code != codes::UNSUPPORTED_VERSION {
        return Err(executed(error).into());
    }
    outln!("The target cluster does not support the {role} unregistration API.");
    Ok(())
}

async fn list_endpoints(client: &Client, given: &Given) -> Outcome {
    let fenced = if given.has("--include-fenced-brokers") { Fenced::Include } else { Fenced::Omit };
    if fenced == Fenced::Include && client.config().to_controllers {
        let message = "The option --include-fenced-brokers is only supported with --bootstrap-server option";
        return Err(Exception::illegal_argument(message).into());
    }
    match client.describe_cluster(fenced).await {
        Err(error) if error.code == codes::UNSUPPORTED_VERSION => outln!("{}", error.message),
        described => print_endpoints(client, described.map_err(executed)?),
    }
    Ok(())
}

fn print_endpoints(client: &Client, ClusterDescription { mut nodes, fenced, .. }: ClusterDescription) {
    jdk::hash_order(&mut nodes, |node| node.id);
    let host_width = nodes.iter().map(|node| node.host.chars().count()).max().unwrap_or(100);
    let rack_width = nodes.iter().filter_map(|node| Some(node.rack.as_ref()?.chars().count())).max().unwrap_or(10);
    // A larger width makes `format!` panic.
    let [host_width, rack_width] = [host_width, rack_width].map(|width| width.min(u16::MAX.into()));
    let are_controllers = client.config().to_controllers;
    let print = |[id, host, port, rack, state, kind]: [&str; 6]| {
        let state = if are_controllers { String::new() } else { format!("{state:10} ") };
        outln!("{id:10} {host:host_width$} {port:10} {rack:rack_width$} {state}{kind:15}");
    };
    print(["ID", "HOST", "PORT", "RACK", "STATE", "ENDPOINT_TYPE"]);
    let kind = if are_controllers { "controller" } else { "broker" };
    for node in &nodes {
        let state = if fenced.contains(&node.id) { "fenced" } else { "unfenced" };
        let rack = node.rack.as_deref().unwrap_or("null");
        print([&node.id.to_string(), &node.host, &node.port.to_string(), rack, state, kind]);
    }
}

async fn api_versions(client: &Client) -> Outcome {
    let mut nodes = live_nodes(client).await?;
    nodes.sort_by_key(|node| node.id);
    for node in nodes {
        match client.describe_features(Some(node.id)).await {
            Ok(versions) => outln!("{node} -> {}", broker_api_versions::table(&versions.api_keys)),
            Err(error) => outln!("{node} -> ERROR: {error}"),
        }
    }
    Ok(())
}
