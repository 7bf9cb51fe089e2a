//! `--generate`: proposes a new random assignment, with the controller's placement algorithm for new topics.

use super::current::{self, Unknown};
use super::plan::{self, Assignment, Dirs};
use crate::failure::{Exception, Outcome};
use crate::jdk::Hashed;
use crate::jopt::Options;
use crate::operations::{command_failed, duplicates, live_nodes, operation_failed};
use crate::{jdk, json};
use ottla_base::rng::Rng;
use ottla_client::{Client, Node};
use ottla_controller::placement::{UsableBroker, place};
use std::fmt::Display;

pub(super) async fn run(client: &Client, options: &Options) -> Outcome {
    let ids = jdk::split(options.text("broker-list")?, ',').into_iter().map(jdk::number);
    let ids = distinct("Broker list", ids.collect::<Result<_, _>>()?)?;
    let topics = distinct("List of topics to reassign", topics(options.text("topics-to-move-json-file")?)?)?;
    let assignment = current::assignment(client, &topics, Unknown::Failure).await?;
    let live = live_nodes(client).await?;
    let rollback = current::as_plan(client, &assignment, &live).await?;
    let proposed = propose(&assignment, &usable_brokers(live, &ids, options)?)?;
    outln!("Current partition replica assignment\n{rollback}\n");
    outln!("Proposed partition reassignment configuration\n{}", plan::to_json(&proposed, &Dirs::new()));
    Ok(())
}

fn topics(path: &str) -> Result<Vec<String>, Exception> {
    let document = json::document(path)?;
    let entries = json::entries(&document, "topics")?.unwrap_or_default();
    entries.iter().map(|entry| json::string(json::field(entry, "topic")?)).collect()
}

fn distinct<T: Hashed + Display>(what: &str, items: Vec<T>) -> Result<Vec<T>, Exception> {
    match duplicates(&items).as_slice() {
        [] => Ok(items),
        twice => Err(command_failed(format!("{what} contains duplicate entries: {}", jdk::list(twice)))),
    }
}

fn usable_brokers(live: Vec<Node>, ids: &[i32], options: &Options) -> Result<Vec<UsableBroker>, Exception> {
    let is_rack_aware = !options.has("disable-rack-aware");
    let usable = |node: Node| UsableBroker { id: node.id, rack: node.rack.filter(|_| is_rack_aware), fenced: false };
    let brokers: Vec<_> = live.into_iter().filter(|node| ids.contains(&node.id)).map(usable).collect();
    if brokers.iter().any(|broker| broker.rack.is_some()) && brokers.iter().any(|broker| broker.rack.is_none()) {
        return Err(operation_failed(
            "Not all brokers have rack information. Add --disable-rack-aware in command line to make replica \
             assignment without rack information.",
        ));
    }
    Ok(brokers)
}

fn propose(assignment: &Assignment, brokers: &[UsableBroker]) -> Result<Assignment, Exception> {
    let (mut proposed, mut rng) = (Assignment::new(), Rng::from_entropy());
    let partitions: Vec<_> = assignment.keys().collect();
    for topic in partitions.chunk_by(|one, next| one.topic == next.topic) {
        let factor = assignment[topic[0]].len().try_into().unwrap_or(i16::MAX);
        let placed = place(brokers, topic.len() as i32, factor, &mut rng).map_err(|rejection| {
            Exception::kafka("errors.InvalidReplicationFactorException", rejection.message.unwrap_or_default())
        })?;
        proposed.extend(topic.iter().copied().cloned().zip(placed));
    }
    Ok(proposed)
}
