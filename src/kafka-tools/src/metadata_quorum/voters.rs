//! `add-controller`, which reads the new controller's configuration and directory, and `remove-controller`.

use crate::argparse::Given;
use crate::failure::{Exception, Failure, Outcome, executed};
use crate::jdk;
use crate::properties::{self, Properties};
use ottla_base::errors::codes;
use ottla_base::ids::{Uuid, uuid_from_text, uuid_to_text};
use ottla_client::admin::quorum::VoterEndpoint;
use ottla_client::{Client, Error};
use ottla_config::listeners::{Ports, ProtocolMap, parse_listeners};
use ottla_config::{Endpoint, SecurityProtocol};

pub(super) async fn add(client: &Client, given: &Given, config: &Properties) -> Outcome {
    let (id, directory_id, endpoints) = (controller_id(config)?, directory_id(config)?, endpoints(config)?);
    let is_dry = given.has("--dry-run");
    if !is_dry {
        client.add_voter(id, directory_id, &endpoints).await.map_err(executed)?;
    }
    let done = if is_dry { "DRY RUN of adding" } else { "Added" };
    let (directory_id, endpoints) = (uuid_to_text(directory_id), jdk::join(endpoints, ", "));
    outln!("{done} controller {id} with directory id {directory_id} and endpoints: {endpoints}");
    Ok(())
}

fn invalid(why: &str) -> Failure {
    Failure::said(format!("{why}. Is this a valid controller configuration file?"))
}

fn controller_id(config: &Properties) -> Outcome<i32> {
    let id: i32 =
        jdk::number(config.get("node.id").ok_or_else(|| invalid("node.id not found in configuration file"))?)?;
    if id < 0 {
        return Err(invalid("node.id was negative in configuration file"));
    }
    if !config.get("process.roles").is_some_and(|roles| roles.contains("controller")) {
        return Err(invalid("process.roles did not contain 'controller' in configuration file"));
    }
    Ok(id)
}

fn directory_id(config: &Properties) -> Outcome<Uuid> {
    let dir =
        config.get("metadata.log.dir").map(String::as_str).or_else(|| config.get("log.dirs")?.trim().split(',').next());
    let dir = dir.ok_or_else(|| invalid("Neither metadata.log.dir nor log.dirs were found"))?;
    let unreadable = || Failure::said(format!("Unable to read meta.properties from {dir}"));
    let meta = properties::load(&format!("{dir}/meta.properties")).map_err(|_| unreadable())?;
    let id = meta.get("directory.id").ok_or_else(|| Failure::said(format!("No directory id found in {dir}")))?;
    uuid_from_text(id).ok_or_else(unreadable)
}

fn endpoints(config: &Properties) -> Outcome<Vec<VoterEndpoint>> {
    // The first listener with a given name wins, so advertised listeners take precedence.
    let known = [listeners(config, "advertised.listeners")?, listeners(config, "listeners")?].concat();
    let names =
        config.get("controller.listener.names").ok_or_else(|| invalid("controller.listener.names was not found"))?;
    let endpoint = |listener: String| match known.iter().find(|known| known.listener == listener) {
        Some(Endpoint { host, port, .. }) => {
            Ok(VoterEndpoint { listener, host: host.as_deref().unwrap_or("localhost").to_owned(), port: *port })
        }
        None => Err(Failure::said(format!("Cannot find information about controller listener name: {listener}"))),
    };
    jdk::split(names, ',').into_iter().map(str::to_uppercase).map(endpoint).collect()
}

pub(super) fn listeners(config: &Properties, key: &str) -> Result<Vec<Endpoint>, Exception> {
    let list = config.get(key).map_or("", String::as_str).split(',').map(str::trim);
    let uris: Vec<String> = list.filter(|uri| !uri.is_empty()).map(str::to_owned).collect();
    // Map every listener to PLAINTEXT, because only names and addresses matter here.
    let names = uris.iter().filter_map(|uri| Some(uri.split_once("://")?.0.to_uppercase()));
    let protocols: ProtocolMap = names.map(|name| (name, SecurityProtocol::Plaintext)).collect();
    parse_listeners(&uris, &protocols, Ports::Any).map_err(|error| Exception::kafka("KafkaException", error.0))
}

pub(super) async fn remove(client: &Client, given: &Given) -> Outcome {
    let id: i32 = given.number("--controller-id").unwrap_or_default();
    if id < 0 {
        return Err(Failure::said(format!("Invalid negative --controller-id: {id}")));
    }
    let text = given.value("--controller-directory-id").unwrap_or_default();
    let unparsable =
        |why: Exception| Failure::said(format!("Failed to parse --controller-directory-id: {}", why.message));
    let directory_id = jdk::uuid(text).map_err(unparsable)?;
    let voter = format!("KRaft controller {id} with directory id {}", uuid_to_text(directory_id));
    let unregisters = given.has("--unregister");
    if given.has("--dry-run") {
        outln!("DRY RUN of removing {voter}");
        if unregisters {
            outln!("DRY RUN of unregistering KRaft controller {id}");
        }
        return Ok(());
    }
    client.remove_voter(id, directory_id).await.map_err(|error| match error.code {
        codes::UNSUPPORTED_VERSION | codes::VOTER_NOT_FOUND if unregisters => {
            still_registered("remove KRaft voter", id, &error)
        }
        _ => executed(error).into(),
    })?;
    outln!("Removed {voter}");
    if unregisters {
        client
            .unregister_controller(id)
            .await
            .map_err(|error| still_registered("unregister controller", id, &error))?;
        outln!("Unregistered KRaft controller {id}");
    }
    Ok(())
}

fn still_registered(step: &str, id: i32, error: &Error) -> Failure {
    Failure::said(format!(
        "Failed to {step} {id}: {}. To unregister the controller from the cluster, run \
         `kafka-cluster.sh unregister-controller --id {id}`.",
        error.message
    ))
}
