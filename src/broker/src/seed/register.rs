//! Registers the declared schemas that are missing from the cluster's registry.

use super::calls::{self, Purpose, Registered};
use super::failure::Failure;
use ottla_registry::call::{Call, Reply};
use ottla_server::node::Node;
use ottla_server::schema_registry::calls::respond_at_once;
use ottla_server::testing::state::seeds::Schema;
use std::collections::BTreeSet;
use std::sync::Arc;

/// Registers the missing schemas, and returns the ids of all schemas. Nothing is registered if the preliminary checks
/// find that a schema would be rejected. `normalized` has the indexes of the schemas to normalize.
pub(super) async fn register(
    node: &Arc<Node>,
    schemas: &[Schema],
    normalized: &BTreeSet<usize>,
) -> Result<Vec<i32>, Failure> {
    let mut registered = look_up(node, schemas, normalized).await?;
    if registered.iter().any(Option::is_none) {
        rehearse(node, schemas, normalized, registered.clone()).await?;
    }
    for (index, schema) in schemas.iter().enumerate() {
        if registered[index].is_some() {
            continue;
        }
        let register = calls::submit(Purpose::Register, schema, normalized.contains(&index), &registered);
        for call in calls::set_compatibility(schema).into_iter().chain(register) {
            let reply = ask(node, schema, &call).await?;
            if reply.status != 200 {
                return Err(rejected(schema, &reply));
            }
            registered[index] = Registered::of(schema, &reply);
        }
    }
    let ids = registered.iter().map(|it| it.as_ref().map(|it| it.id)).collect::<Option<_>>();
    ids.ok_or_else(|| Failure::Rejected("the schema registry did not return a schema's id and version".to_owned()))
}

/// Finds the schemas that are registered, and checks the others against the versions of their subjects.
async fn look_up(
    node: &Arc<Node>,
    schemas: &[Schema],
    normalized: &BTreeSet<usize>,
) -> Result<Vec<Option<Registered>>, Failure> {
    let mut registered = vec![None; schemas.len()];
    if node.metadata.image().topic(ottla_registry::TOPIC).is_none() {
        return Ok(registered);
    }
    for (index, schema) in schemas.iter().enumerate() {
        let normalizes = normalized.contains(&index);
        let Some(call) = calls::submit(Purpose::LookUp, schema, normalizes, &registered) else { continue };
        let reply = ask(node, schema, &call).await?;
        registered[index] = Registered::of(schema, &reply);
        // An import has no compatibility check, and its look-up fails if another schema has its id or version.
        match (schema.import, reply.status) {
            (None, _) => {}
            (Some(_), 200 | 404) => continue,
            (Some(_), _) => return Err(rejected(schema, &reply)),
        }
        // A new compatibility level, or a new intermediate version, may make the schema compatible.
        let may_change = |at: usize| {
            let other = &schemas[at];
            other.subject == schema.subject && registered[at].is_none() && (at < index || other.compatibility.is_some())
        };
        if registered[index].is_some() || (0..=index).any(may_change) {
            continue;
        }
        let Some(call) = calls::submit(Purpose::CheckCompatibility, schema, normalizes, &registered) else { continue };
        let verdict = ask(node, schema, &call).await?.json();
        if verdict["is_compatible"] == false {
            let Schema { place, subject, .. } = schema;
            let why = verdict["messages"][0].as_str().unwrap_or_default();
            return Err(Failure::Rejected(format!(
                "{place}: the schema is not compatible with the versions that {subject} has already: {why}"
            )));
        }
    }
    Ok(registered)
}

/// Performs a dry run on a copy of the registry. This also finds errors that depend on an earlier request, such as a
/// new compatibility level or reference. Only the leader does it, because a follower's log may be lagging.
async fn rehearse(
    node: &Node,
    schemas: &[Schema],
    normalized: &BTreeSet<usize>,
    mut registered: Vec<Option<Registered>>,
) -> Result<(), Failure> {
    let replica = node.find_replica(ottla_registry::TOPIC, 0).ok().filter(|replica| replica.is_leader());
    let Some(replica) = replica else { return Ok(()) };
    let (schemas, normalized) = (schemas.to_vec(), normalized.clone());
    let rehearsing = node.schemas.with_copy(replica, move |mut registry| {
        for (index, schema) in schemas.iter().enumerate() {
            if registered[index].is_none() {
                let rehearsed = calls::rehearse(&mut registry, schema, normalized.contains(&index), &registered);
                registered[index] = rehearsed.map_err(|reply| rejected(schema, &reply))?;
            }
        }
        Ok(())
    });
    rehearsing.await.unwrap_or(Ok(()))
}

pub(super) async fn ask(node: &Arc<Node>, schema: &Schema, call: &Call) -> Result<Reply, Failure> {
    let reply = respond_at_once(node, call).await;
    if reply.status >= 500 {
        Err(Failure::Unavailable(calls::rejection(schema, &reply, None).to_string()))
    } else {
        Ok(reply)
    }
}

pub(super) fn rejected(schema: &Schema, reply: &Reply) -> Failure {
    Failure::Rejected(calls::rejection(schema, reply, None).to_string())
}
