//! `/control/faults`: parses, lists and removes faults. `network/tap.rs` applies them to requests.
//!
//! Each node counts `times` by itself: a shared count would add a call to another node to every request.
//!
//! `partition` applies only to Produce, Fetch, ListOffsets and OffsetCommit. A client cannot avoid a fault by using a
//! broker's client id.

use super::nodes::{Nodes, Step};
use crate::apis::APIS;
use crate::http::fault_names::{api_names, error_names};
use crate::http::fields::{invalid, unknown};
use crate::http::{Fields, HttpResult, Rejection};
use ottla_base::errors::KafkaError;
use ottla_net::time::Instant;
use ottla_server::access::authorization::OneLine;
use ottla_server::testing::state::controls::{Controls, Effect, Fault, Subject};
use serde_json::{Value, json};
use std::collections::BTreeMap;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

/// Bounds the list that every request searches. Expired faults make room for new ones.
const FAULTS_MAX: usize = 1000;
const DELAY_MS_MAX: i64 = 3_600_000;
const PERIOD_MS_MAX: i64 = 365 * 24 * 3_600_000;

const TOPIC: &str = "topic";
const PARTITION: &str = "partition";
const GROUP: &str = "group";
const TRANSACTION: &str = "transactional_id";
const NODE: &str = "node";
const EFFECTS: [&str; 4] = ["error", "delay_ms", "disconnect", "lose_reply"];

/// The APIs whose handlers pass an injected error on, each with the fields that can select its requests.
const SELECTORS: &[(&str, &[&str])] = &[
    ("Produce", &[TOPIC, PARTITION, TRANSACTION]),
    ("Fetch", &[TOPIC, PARTITION]),
    ("ListOffsets", &[TOPIC, PARTITION]),
    ("Metadata", &[TOPIC]),
    ("OffsetCommit", &[GROUP, TOPIC, PARTITION]),
    ("OffsetFetch", &[GROUP]),
    ("FindCoordinator", &[GROUP, TRANSACTION]),
    ("JoinGroup", &[GROUP]),
    ("Heartbeat", &[GROUP]),
    ("LeaveGroup", &[GROUP]),
    ("SyncGroup", &[GROUP]),
    ("DescribeGroups", &[GROUP]),
    ("CreateTopics", &[TOPIC]),
    ("DeleteTopics", &[TOPIC]),
    ("DeleteRecords", &[TOPIC]),
    ("InitProducerId", &[TRANSACTION]),
    ("AddPartitionsToTxn", &[TRANSACTION]),
    ("AddOffsetsToTxn", &[TRANSACTION, GROUP]),
    ("EndTxn", &[TRANSACTION]),
    ("TxnOffsetCommit", &[TRANSACTION, GROUP, TOPIC, PARTITION]),
    ("DescribeConfigs", &[TOPIC]),
    ("CreatePartitions", &[TOPIC]),
    ("DeleteGroups", &[GROUP]),
    ("IncrementalAlterConfigs", &[TOPIC]),
    ("OffsetDelete", &[GROUP]),
    ("DescribeProducers", &[TOPIC]),
    ("DescribeTransactions", &[TRANSACTION]),
    ("ConsumerGroupHeartbeat", &[GROUP]),
    ("ConsumerGroupDescribe", &[GROUP]),
    ("DescribeTopicPartitions", &[TOPIC]),
    ("ShareGroupHeartbeat", &[GROUP]),
    ("ShareFetch", &[GROUP]),
    ("ShareAcknowledge", &[GROUP]),
    ("StreamsGroupHeartbeat", &[GROUP]),
];

/// Returns the fault, and the node that it selects.
fn parse(id: u64, body: Value) -> HttpResult<(Fault, Option<i32>)> {
    let allowed =
        [&["api", TOPIC, PARTITION, GROUP, TRANSACTION, "client_id", NODE][..], &EFFECTS, &["times", "for_ms"]];
    let fields = Fields::parse(body, &allowed.concat())?;
    let api = fields.required_name("api")?;
    if !api_names().contains(&api) {
        return Err(unknown("api", api, &api_names()));
    }
    let effect = parse_effect(&fields)?;
    let selectors = SELECTORS.iter().find(|(name, _)| *name == api).map(|(_, selectors)| *selectors);
    if selectors.is_none() && matches!(effect, Effect::Error(_)) {
        let with_errors: Vec<_> = SELECTORS.iter().map(|(name, _)| *name).collect();
        return Err(Rejection::bad(format!(
            "the api {api:?} does not support injected errors; supported APIs: {}",
            with_errors.join(", ")
        )));
    }
    let selectors = [selectors.unwrap_or_default(), &["client_id", NODE]].concat();
    let is_unsupported = |name: &&str| fields.get(name).is_some() && !selectors.contains(name);
    if let Some(name) = [TOPIC, PARTITION, GROUP, TRANSACTION].into_iter().find(is_unsupported) {
        let allowed = selectors.join(", ");
        return Err(Rejection::bad(format!(
            "the api {api:?} cannot be selected by {name}; supported selectors: {allowed}"
        )));
    }
    let owned = |name| HttpResult::Ok(fields.name(name)?.map(str::to_owned));
    let topic = owned(TOPIC)?;
    let partition = fields.index(PARTITION)?;
    let subject = Subject { transactional_id: owned(TRANSACTION)?, group: owned(GROUP)?, topic, partition };
    if subject.partition.is_some() && subject.topic.is_none() {
        return Err(Rejection::bad("the field partition requires the field topic"));
    } else if api == "FindCoordinator" && subject.group.is_some() && subject.transactional_id.is_some() {
        return Err(Rejection::bad("FindCoordinator is for a group or for a transactional_id, never for both"));
    }
    let fault = Fault {
        id,
        api_key: APIS.iter().find(|known| known.name == api).map(|known| known.key),
        client_id: owned("client_id")?,
        subject,
        effect,
        times: fields.number("times", 1..=i32::MAX.into())?.map(i64::unsigned_abs),
        until: fields.number("for_ms", 1..=PERIOD_MS_MAX)?.map(|ms| Instant::now() + millis(ms)),
        hits: AtomicU64::new(0),
        asked: fields.to_json(),
    };
    Ok((fault, fields.index(NODE)?))
}

fn millis(ms: i64) -> Duration {
    Duration::from_millis(ms.unsigned_abs())
}

fn parse_effect(fields: &Fields) -> HttpResult<Effect> {
    let error = |name: &str| {
        let known = KafkaError::ALL.iter().find(|error| error.name() == name && !error.is_none());
        known.map(|error| Effect::Error(*error)).ok_or_else(|| unknown("error", name, &error_names()))
    };
    let effects = [
        fields.name("error")?.map(error).transpose()?,
        fields.number("delay_ms", 0..=DELAY_MS_MAX)?.map(|ms| Effect::Delay(millis(ms))),
        fields.flag("disconnect")?.then_some(Effect::Disconnect),
        fields.flag("lose_reply")?.then_some(Effect::LoseReply),
    ];
    match Vec::from_iter(effects.into_iter().flatten())[..] {
        [effect] => Ok(effect),
        _ => Err(Rejection::bad(format!("a fault needs exactly one of {}", EFFECTS.join(", ")))),
    }
}

fn describe(fault: &Fault) -> Value {
    let mut shown = json!({ "id": fault.id });
    if let (Some(shown), Some(asked)) = (shown.as_object_mut(), fault.asked.as_object()) {
        shown.extend(asked.clone());
    }
    shown["hits"] = fault.hits.load(Ordering::Relaxed).into();
    shown["active"] = fault.is_active().into();
    shown
}

pub(super) async fn add(nodes: &mut Nodes, body: Value) -> HttpResult {
    let (mut fault, node) = parse(0, body)?;
    if let Some(id) = node.filter(|id| !nodes.ids().contains(id)) {
        if nodes.node.metadata.image().broker(id).is_some() {
            return Err(Rejection::conflict(format!("the fault is for broker {id}: ask its admin listener")));
        }
        let ids: Vec<_> = nodes.ids().iter().map(i32::to_string).collect();
        return Err(invalid(NODE, &id.into(), &format!("one of {}", ids.join(", "))));
    }
    // Ids are never reused, or the handle of an old fault would remove a new one.
    let last_ids = nodes.all(Step::Faults).await?;
    if let Some(id) = node.filter(|id| nodes.unreached.contains(id)) {
        return Err(Rejection::unavailable(format!("the fault is for node {id}, which does not respond")));
    }
    let last_id = last_ids.iter().filter_map(|(_, response)| response["last_id"].as_u64()).max();
    fault.id = last_id.unwrap_or(0).saturating_add(1);
    nodes.all(Step::AddFault { id: fault.id, asked: fault.asked.clone() }).await?;
    Ok(describe(&fault))
}

pub(crate) fn add_locally(own_id: i32, controls: &Controls, id: u64, asked: Value) -> HttpResult<()> {
    let (mut fault, node) = parse(id, asked)?;
    if node.is_some_and(|node| node != own_id) {
        // Other nodes store the fault as exhausted, so that it can be listed and removed while its node is down.
        fault.times = Some(0);
    }
    let fault = Arc::new(fault);
    let before = controls.faults.rcu(|faults| {
        let mut faults = Vec::clone(faults);
        if let Some(used_up) = faults.iter().position(|it| !it.is_active()).filter(|_| faults.len() >= FAULTS_MAX) {
            faults.remove(used_up);
        }
        faults.extend((faults.len() < FAULTS_MAX).then(|| Arc::clone(&fault)));
        faults
    });
    if before.len() >= FAULTS_MAX && !controls.faults.load().iter().any(|it| Arc::ptr_eq(it, &fault)) {
        return Err(Rejection::conflict(format!("{FAULTS_MAX} faults are active, and no more are allowed")));
    }
    controls.last_fault_id.fetch_max(id, Ordering::Relaxed);
    tracing::info!("Added fault {id}: {}", OneLine(&fault.asked.to_string()));
    Ok(())
}

pub(crate) fn list_locally(controls: &Controls) -> Value {
    let faults: Vec<_> = controls.faults.load().iter().map(|fault| describe(fault)).collect();
    json!({ "faults": faults, "last_id": controls.last_fault_id.load(Ordering::Relaxed) })
}

/// Sums the hits of all nodes. A fault is active while it is active on some node.
fn merge(responses: Vec<(i32, Value)>) -> Vec<Value> {
    let mut all = BTreeMap::<Option<u64>, Value>::new();
    for fault in responses.iter().filter_map(|(_, response)| response["faults"].as_array()).flatten() {
        let add = |sum: &mut Value| {
            sum["hits"] = [&sum["hits"], &fault["hits"]].into_iter().filter_map(Value::as_u64).sum::<u64>().into();
            sum["active"] = (sum["active"] == true || fault["active"] == true).into();
        };
        all.entry(fault["id"].as_u64()).and_modify(add).or_insert_with(|| fault.clone());
    }
    all.into_values().collect()
}

pub(super) async fn list(nodes: &mut Nodes) -> HttpResult {
    Ok(json!({ "faults": merge(nodes.all(Step::Faults).await?) }))
}

/// Returns the removed faults with their final hit counts.
pub(super) async fn remove(nodes: &mut Nodes, named: Option<&str>) -> HttpResult {
    let missing = || Rejection::missing(format!("there is no fault {:?}", named.unwrap_or_default()));
    let id = named.map(|id| id.parse().map_err(|_| missing())).transpose()?;
    let mut removed = merge(nodes.all(Step::RemoveFaults { id }).await?);
    removed.iter_mut().for_each(|fault| fault["active"] = false.into());
    if id.is_some() { removed.pop().ok_or_else(missing) } else { Ok(json!({ "faults": removed })) }
}

/// Removes the fault `id`, or all faults.
pub(crate) fn remove_locally(controls: &Controls, id: Option<u64>) -> Value {
    let stays = |fault: &&Arc<Fault>| id.is_some_and(|id| fault.id != id);
    let before = controls.faults.rcu(|faults| faults.iter().filter(stays).cloned().collect::<Vec<_>>());
    let removed = before.iter().filter(|fault| !stays(fault)).inspect(|it| tracing::info!("Removed fault {}", it.id));
    json!({ "faults": Vec::from_iter(removed.map(|fault| describe(fault))) })
}
