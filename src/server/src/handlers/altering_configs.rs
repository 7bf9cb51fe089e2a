//! The code that IncrementalAlterConfigs and AlterConfigs share: the checks that a broker makes before it asks the
//! controller (`ConfigAdminManager`), and the results put together in the order of the request. On a controller's
//! listener nobody makes these checks (`ControllerApis`): so a value that brokers reject can be changed or removed.
//!
//! Runs in the connection's task. Levels of broker loggers change here, at once; all else is decided by the controller
//! and in effect on this node before the response.

use super::{RequestContext, extra_settings, failure_of, owner_of_config, with_default_message};
use crate::node::Node;
use crate::node::configs::DynamicMaps;
use crate::telemetry::audit;
use crate::telemetry::loggers::{PROCESS, Rejected};
use ottla_base::errors::{ApiError, KafkaError};
use ottla_config::BrokerConfig;
use ottla_config::dynamic::{self, BrokerResource, Change};
use ottla_controller::duplicates;
use ottla_metadata::acl::{Operation, Resource};
use ottla_metadata::audit::{OrUnset, Quoted};
use ottla_metadata::image::ConfigResource;
use ottla_metadata::requests::{AlterConfigOp, AlterConfigs, IncrementalAlterConfigs, OpType, Request, Response, Via};
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

/// How long a change of configuration may wait for the controller (`request.timeout.ms` of the broker's own channel).
const TIMEOUT_MS: i32 = 30_000;
const SET: i8 = 0;
const DELETE: i8 = 1;

/// One resource of a request.
#[derive(Debug)]
pub(super) struct Alteration {
    pub resource: ConfigResource,
    pub changes: Vec<RequestedChange>,
}

/// One key of a resource.
#[derive(Debug)]
pub(super) struct RequestedChange {
    pub name: String,
    /// `AlterConfigOp.OpType`; always 0 (SET) in the older form.
    pub op: i8,
    pub value: Option<String>,
}

/// Which of the two APIs asks.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Form {
    Incremental,
    /// A key that is not named goes back to its default.
    Complete,
}

/// Applies the changes, and returns the result for each resource.
pub(super) async fn alter(
    context: &RequestContext,
    form: Form,
    alterations: Vec<Alteration>,
    validate_only: bool,
) -> Vec<(ConfigResource, ApiError)> {
    if context.connection.is_controller {
        return alter_at_controller(context, form, &alterations, validate_only).await;
    }
    let results = alter_at_broker(context, form, &alterations, validate_only).await;
    alterations.into_iter().map(|alteration| alteration.resource).zip(results).collect()
}

/// Alters configurations on a controller listener (`ControllerApis.handleIncrementalAlterConfigs`,
/// `handleLegacyAlterConfigs`). A resource that is named twice gets one result.
async fn alter_at_controller(
    context: &RequestContext,
    form: Form,
    alterations: &[Alteration],
    validate_only: bool,
) -> Vec<(ConfigResource, ApiError)> {
    let mut asked = Vec::with_capacity(alterations.len());
    let mut returned = Vec::new();
    let topics = alterations.iter().map(|it| &it.resource).filter(|it| it.resource_type == ConfigResource::TOPIC);
    let repeated = duplicates(topics.map(|topic| topic.name.as_str()));
    let mut reported = BTreeSet::new();
    for alteration in alterations {
        let resource = &alteration.resource;
        match form {
            // `admit` could reject just one of the entries, and the controller would then see no duplicate.
            _ if resource.resource_type == ConfigResource::TOPIC && repeated.contains(resource.name.as_str()) => {
                if reported.insert(resource) {
                    returned.push((resource.clone(), invalid("Duplicate resource.")));
                }
            }
            _ if resource.resource_type != ConfigResource::BROKER_LOGGER => match admit(context, alteration) {
                Ok(()) => asked.push(alteration),
                Err(error) => returned.push((resource.clone(), error)),
            },
            Form::Incremental => {
                let allowed =
                    context.authorize(Operation::ClusterAction, Resource::Cluster).map_err(with_default_message);
                let altered = allowed.and_then(|()| alter_logger(context, alteration, validate_only));
                returned.push((resource.clone(), altered.err().unwrap_or(ApiError::NONE)));
            }
            Form::Complete => returned.push((resource.clone(), invalid("Unexpected resource type BROKER_LOGGER."))),
        }
    }
    let via = if context.forwarded.is_some() { Via::Broker } else { Via::ControllerListener };
    let decided = match request(form, &asked, validate_only, via) {
        Ok(change) => context.decide(change, TIMEOUT_MS).await,
        Err(error) => Err(error),
    };
    let mut results = match decided {
        Ok(Response::IncrementalAlterConfigs(results)) => results,
        other => {
            let error = failure_of(other);
            return alterations.iter().map(|a| (a.resource.clone(), error.clone())).collect();
        }
    };
    results.extend(returned);
    results
}

/// Runs the checks that apply on both kinds of listener before the controller decides.
fn admit(context: &RequestContext, Alteration { resource, changes }: &Alteration) -> Result<(), ApiError> {
    authorize(context, resource)?;
    if resource.resource_type != ConfigResource::TOPIC {
        return Ok(());
    }
    extra_settings::check(context, changes.iter().filter(|c| c.op == SET).map(|c| c.name.as_str()))
}

fn authorize(context: &RequestContext, resource: &ConfigResource) -> Result<(), ApiError> {
    context
        .authorize(Operation::AlterConfigs, owner_of_config(resource.resource_type, &resource.name))
        .map_err(with_default_message)
}

async fn alter_at_broker(
    context: &RequestContext,
    form: Form,
    alterations: &[Alteration],
    validate_only: bool,
) -> Vec<ApiError> {
    let mut times: BTreeMap<&ConfigResource, usize> = BTreeMap::new();
    for alteration in alterations {
        *times.entry(&alteration.resource).or_default() += 1;
    }
    let mut results: BTreeMap<&ConfigResource, ApiError> = BTreeMap::new();
    let mut asked: Vec<&Alteration> = Vec::new();
    for alteration in alterations {
        let resource = &alteration.resource;
        let checked = if times.get(resource).is_some_and(|n| *n > 1) {
            Err(invalid("Each resource must appear at most once."))
        } else {
            check(context, form, alteration, validate_only).await
        };
        match checked {
            Ok(Next::Controller) => asked.push(alteration),
            Ok(Next::Done) => {
                results.insert(resource, ApiError::NONE);
            }
            Err(error) => {
                results.insert(resource, error);
            }
        }
    }
    if !asked.is_empty() {
        match request(form, &asked, validate_only, Via::Broker) {
            Err(error) => results.extend(asked.iter().map(|a| (&a.resource, error.clone()))),
            Ok(change) => match context.decide(change, TIMEOUT_MS).await {
                Ok(Response::IncrementalAlterConfigs(done)) => {
                    let mut done: BTreeMap<ConfigResource, ApiError> = done.into_iter().collect();
                    results.extend(asked.iter().filter_map(|a| Some((&a.resource, done.remove(&a.resource)?))));
                }
                other => {
                    let error = failure_of(other);
                    results.extend(asked.iter().map(|a| (&a.resource, error.clone())));
                }
            },
        }
    }
    let no_response = ApiError::bare(KafkaError::UnknownServerError);
    alterations.iter().map(|a| results.get(&a.resource).unwrap_or(&no_response).clone()).collect()
}

/// The next step for a resource.
enum Next {
    Controller,
    Done,
}

fn invalid(message: impl Into<String>) -> ApiError {
    ApiError::new(KafkaError::InvalidRequest, message)
}

/// Validates the changes of one resource (`ConfigAdminManager.preprocess`). The permission is checked before the
/// values, because they may name files to read.
async fn check(
    context: &RequestContext,
    form: Form,
    alteration: &Alteration,
    validate_only: bool,
) -> Result<Next, ApiError> {
    let Alteration { resource, changes } = alteration;
    let names: BTreeSet<&str> = changes.iter().map(|c| c.name.as_str()).collect();
    if names.len() < changes.len() {
        return Err(invalid("Error due to duplicate config keys"));
    }
    let is_value_missing = |c: &&RequestedChange| c.op != DELETE && c.value.is_none();
    let nulls: Vec<&str> = changes.iter().filter(is_value_missing).map(|c| c.name.as_str()).collect();
    if !nulls.is_empty() {
        return Err(invalid(format!("Null value not supported for : {}", nulls.join(", "))));
    }
    let node = context.node();
    match resource.resource_type {
        ConfigResource::TOPIC | ConfigResource::CLIENT_METRICS | ConfigResource::GROUP => {
            admit(context, alteration).map(|()| Next::Controller)
        }
        ConfigResource::BROKER => {
            authorize(context, resource).map_err(|error| ApiError::bare(error.error))?;
            let (config, named) = check_broker(node, form, alteration)?;
            let security = Arc::clone(&node.security);
            let checked = tokio::task::spawn_blocking(move || security.check(&config, &named)).await;
            let checked = checked.map_err(|_| ApiError::bare(KafkaError::UnknownServerError))?;
            checked.map(|()| Next::Controller).map_err(|error| invalid(dynamic::rejected_by_part(error).0))
        }
        ConfigResource::BROKER_LOGGER if form == Form::Incremental => {
            authorize(context, resource).map_err(|error| ApiError::bare(error.error))?;
            alter_logger(context, alteration, validate_only).map(|()| Next::Done)
        }
        other => Err(invalid(format!("Unknown resource type {other}"))),
    }
}

/// Changes the levels of this node's loggers (`RuntimeLoggerManager.applyChangesForResource`).
fn alter_logger(context: &RequestContext, alteration: &Alteration, validate_only: bool) -> Result<(), ApiError> {
    check_logger_owner(context.node().id, &alteration.resource.name)?;
    let changes: Vec<(&str, i8, Option<&str>)> =
        alteration.changes.iter().map(|c| (c.name.as_str(), c.op, c.value.as_deref())).collect();
    let error_of = |rejected: Rejected| match rejected {
        Rejected(KafkaError::UnknownServerError, _) => ApiError::bare(KafkaError::UnknownServerError),
        Rejected(error, text) => ApiError::new(error, text),
    };
    PROCESS.alter(&changes, true).map_err(error_of)?;
    if validate_only {
        return Ok(());
    }
    let levels = PROCESS.list();
    let log = || {
        context.audit(|entry| {
            for (logger, op, level) in &changes {
                let (old, new) = (levels.get(*logger).map(|level| level.name()), level.filter(|_| *op == SET));
                if old != new {
                    let (logger, old, new, id) = (Quoted(logger), OrUnset(old), OrUnset(new), context.node().id);
                    entry.add(format_args!("changed the level of logger {logger} on node {id} from {old} to {new}"));
                }
            }
        })
    };
    // Log first if possible, so that a change that silences the audit log is its last line.
    let was_logged = audit::is_enabled();
    log();
    PROCESS.alter(&changes, false).map_err(error_of)?;
    if !was_logged {
        log();
    }
    Ok(())
}

/// Checks that a logger resource names this node (`RuntimeLoggerManager.validateResourceNameIsNodeId`).
fn check_logger_owner(id: i32, name: &str) -> Result<(), ApiError> {
    match name.parse::<i32>() {
        Ok(own) if own == id => Ok(()),
        Ok(other) => Err(invalid(format!("Unexpected node id. Expected {id}, but received {other}"))),
        Err(_) => Err(invalid(format!("Node id must be an integer, but it is: {name}"))),
    }
}

/// Validates a change of a broker resource, whose name must be this broker's id or empty. Returns the resulting
/// configuration, and the keys that are set or removed.
fn check_broker(node: &Node, form: Form, alteration: &Alteration) -> Result<(BrokerConfig, Vec<String>), ApiError> {
    let name = alteration.resource.name.as_str();
    let resource = if name.is_empty() { BrokerResource::Cluster } else { BrokerResource::Own };
    if resource == BrokerResource::Own {
        match name.parse::<i32>() {
            Ok(id) if id == node.id => {}
            Ok(_) => return Err(invalid(format!("Unexpected broker id, expected {}, but received {name}", node.id))),
            Err(_) => return Err(invalid(format!("Node id must be an integer, but it is: {name}"))),
        }
    }
    let stored = DynamicMaps::of(node.id, &node.metadata.image());
    let value = |c: &'_ RequestedChange| c.value.clone().unwrap_or_default();
    let current = match resource {
        BrokerResource::Own => &stored.broker,
        BrokerResource::Cluster => &stored.cluster,
    };
    let replaced = current.keys().filter(|_| form == Form::Complete);
    let named = alteration.changes.iter().map(|c| &c.name).chain(replaced).cloned().collect();
    let props = match form {
        Form::Complete => alteration.changes.iter().map(|c| (c.name.clone(), value(c))).collect(),
        Form::Incremental => {
            let mut props = dynamic::usable(current, resource);
            let mut changes = Vec::with_capacity(alteration.changes.len());
            for c in &alteration.changes {
                let value = c.value.as_deref().unwrap_or("");
                changes.push((
                    c.name.as_str(),
                    match OpType::from_id(c.op) {
                        Some(OpType::Set) => Change::Set(value),
                        Some(OpType::Delete) => Change::Delete,
                        Some(OpType::Append) => Change::Append(value),
                        Some(OpType::Subtract) => Change::Subtract(value),
                        None => return Err(invalid(format!("Unknown operations type {}", c.op))),
                    },
                ));
            }
            dynamic::prepare_incremental(&mut props, changes)
                .map_err(|error| ApiError::new(KafkaError::InvalidConfig, error.0))?;
            props
        }
    };
    let config = dynamic::validate_change(&node.config.broker, stored.configs(), &props, resource);
    Ok((config.map_err(|error| invalid(error.0))?, named))
}

/// Builds the request for the controller.
fn request(form: Form, asked: &[&Alteration], validate_only: bool, via: Via) -> Result<Request, ApiError> {
    match form {
        Form::Incremental => {
            let mut resources = Vec::with_capacity(asked.len());
            for alteration in asked {
                let mut ops = Vec::with_capacity(alteration.changes.len());
                for c in &alteration.changes {
                    // Kafka throws an exception here.
                    let unexpected = || ApiError::bare(KafkaError::UnknownServerError);
                    let op = OpType::from_id(c.op).ok_or_else(unexpected)?;
                    if matches!(op, OpType::Append | OpType::Subtract) && c.value.is_none() {
                        return Err(unexpected());
                    }
                    ops.push(AlterConfigOp { name: c.name.clone(), op, value: c.value.clone() });
                }
                resources.push((alteration.resource.clone(), ops));
            }
            Ok(Request::IncrementalAlterConfigs(IncrementalAlterConfigs { resources, validate_only, via }))
        }
        Form::Complete => {
            // The last value of each key counts. A key with a null value is treated as absent.
            let configs = |a: &Alteration| {
                let last: BTreeMap<&str, Option<&str>> =
                    a.changes.iter().map(|c| (c.name.as_str(), c.value.as_deref())).collect();
                last.into_iter().filter_map(|(name, value)| Some((name.to_owned(), value?.to_owned()))).collect()
            };
            let resources = asked.iter().map(|a| (a.resource.clone(), configs(a))).collect();
            Ok(Request::AlterConfigs(AlterConfigs { resources, validate_only, via }))
        }
    }
}
