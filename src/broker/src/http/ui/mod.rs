//! The page of `--ui`: its [`files`], and the questions that its scripts ask under `/api/`. These are no interface for
//! others, and change with the page.
//!
//! In reading order: this file (the node, brokers, requests), [`topics`], [`records`], [`groups`] with [`history`],
//! [`transactions`], [`schemas`], [`damage`].
//!
//! Invariant: an answer has only what Kafka's protocol would tell the same user. Nothing here changes anything.

mod damage;
mod files;
mod groups;
mod history;
mod records;
mod schemas;
mod topics;
mod transactions;

use super::controls;
use super::fields::Fields;
use crate::http::login::User;
use crate::http::{self, Answer, Refusal, Response};
use crate::node::Node;
use crate::telemetry::request_log::Logged;
use hyper::StatusCode;
use ottla_base::errors::KafkaError;
use ottla_metadata::acl::{Operation, Resource};
use ottla_metadata::features::KAFKA_VERSION;
use parking_lot::Mutex;
use serde_json::{Value, json};
use std::collections::BTreeMap;
use std::sync::Arc;
use tokio::runtime::Handle;

const ROWS_MAX: i64 = 500;

/// The file of a path.
pub fn file(path: &str) -> Option<Response> {
    let name = path.strip_prefix('/').map(|name| if name.is_empty() { "index.html" } else { name })?;
    let (_, text) = files::FILES.iter().find(|(known, _)| *known == name)?;
    let kind = match name.rsplit('.').next()? {
        "html" => "text/html; charset=utf-8",
        "css" => "text/css; charset=utf-8",
        "svg" => "image/svg+xml",
        _ => "text/javascript; charset=utf-8",
    };
    Some(http::for_browser(StatusCode::OK, kind, (*text).into()))
}

#[derive(Debug)]
pub struct Ui {
    node: Arc<Node>,
    history: Mutex<history::History>,
}

impl Ui {
    /// Begins to sample the lag of groups.
    pub fn start(node: &Arc<Node>, data: &Handle) -> Arc<Ui> {
        let ui = Arc::new(Ui { node: Arc::clone(node), history: Mutex::default() });
        let sampler = Arc::clone(&ui);
        if node.config.roles.broker {
            data.spawn(async move { history::sample(&sampler.node, &sampler.history).await });
        }
        ui
    }

    pub async fn answer(&self, user: &User, question: &str, body: Value) -> Answer {
        let node = &self.node;
        match question {
            "node" => Ok(describe_node(node, user)),
            "brokers" => Ok(brokers(node, user)),
            "requests" => requests(node, user, body),
            "topics" => topics::list(node, user, body).await,
            "topic" => topics::describe(node, user, body).await,
            "records" => records::list(node, user, body).await,
            "record" => records::one(node, user, body).await,
            "groups" => groups::list(node, user, body).await,
            "group" => groups::describe(node, user, body, &self.history).await,
            "transactions" => transactions::list(node, user, body).await,
            "subjects" => schemas::list(node, body).await,
            "schema" => schemas::describe(node, body).await,
            _ => Err(Refusal::missing("the page has no such question")),
        }
    }
}

/// Which rows of a list are wanted.
struct Rows {
    search: String,
    skip: usize,
    limit: usize,
}

impl Rows {
    const FIELDS: [&str; 3] = ["search", "skip", "limit"];

    fn of(fields: &Fields) -> Answer<Rows> {
        Ok(Rows {
            search: fields.name("search")?.unwrap_or_default().to_lowercase(),
            skip: fields.number("skip", 0..=i32::MAX.into())?.unwrap_or(0) as usize,
            limit: fields.number("limit", 1..=ROWS_MAX)?.unwrap_or(100) as usize,
        })
    }

    fn is_searched(&self, name: &str) -> bool {
        self.search.is_empty() || name.to_lowercase().contains(&self.search)
    }

    fn among<'a, T>(&self, all: &'a [T]) -> &'a [T] {
        let rest = all.get(self.skip..).unwrap_or_default();
        &rest[..rest.len().min(self.limit)]
    }
}

fn alive_brokers(node: &Node) -> Vec<i32> {
    node.metadata.image().alive_brokers().map(|broker| broker.id).collect()
}

/// `[{topic, partitions}]` of the topics that the user may know of.
fn partitions_shown<'a>(user: &User, topics: impl Iterator<Item = (&'a str, &'a [i32])>) -> Value {
    let known = topics.filter(|(topic, _)| user.may(Operation::Describe, Resource::Topic(topic)));
    known.map(|(topic, partitions)| json!({ "topic": topic, "partitions": partitions })).collect()
}

fn describe_node(node: &Node, user: &User) -> Value {
    let now = node.data_time();
    json!({
        "node_id": node.id,
        "cluster_id": node.cluster_id,
        "version": env!("CARGO_PKG_VERSION"),
        "kafka_version": node.as_version.map_or(KAFKA_VERSION, |release| release.name),
        "user": user.name(),
        "controls": node.controls.is_some() && user.may(Operation::Alter, Resource::Cluster),
        "schemas": node.schemas.is_in_use(),
        "now_ms": now.wall_ms,
        "ahead_ms": now.ahead_ms,
        "apis": controls::api_names(),
        "errors": controls::error_names(),
    })
}

fn brokers(node: &Node, user: &User) -> Value {
    let (image, mut counts) = (node.metadata.image_full(), BTreeMap::<i32, (usize, usize)>::new());
    let known = image.topics().filter(|topic| user.may(Operation::Describe, Resource::Topic(&topic.name)));
    for partition in known.flat_map(|topic| topic.partitions.values()) {
        counts.entry(partition.leader).or_default().0 += 1;
        partition.replicas.iter().for_each(|id| counts.entry(*id).or_default().1 += 1);
    }
    // A client learns of its own listener only, and the page's user has none.
    let sees_all = user.may(Operation::Describe, Resource::Cluster);
    let brokers = image.brokers().map(|broker| {
        let (leaders, replicas) = counts.get(&broker.id).copied().unwrap_or_default();
        let listeners = broker.listeners.iter().filter(|_| sees_all);
        let endpoints: Vec<_> = listeners.map(|(name, it)| format!("{name}://{}:{}", it.host, it.port)).collect();
        json!({
            "id": broker.id, "endpoints": endpoints, "rack": broker.rack, "fenced": broker.fenced,
            "leaders": leaders, "replicas": replicas,
        })
    });
    let damage = damage::describe(node, user);
    json!({ "controller": node.controller.leader().id, "brokers": Vec::from_iter(brokers), "damage": damage })
}

fn requests(node: &Node, user: &User, body: Value) -> Answer {
    user.authorize(Operation::Describe, Resource::Cluster)?;
    let fields = Fields::of(body, &["search", "limit", "errors_only"])?;
    let (rows, errors_only) = (Rows::of(&fields)?, fields.flag("errors_only")?);
    let shown = |(number, it): (u64, Logged)| {
        let errors: Vec<_> =
            it.errors.iter().filter_map(|code| KafkaError::from_code(*code)).map(KafkaError::name).collect();
        let is_searched = [&*it.client_id, it.api].iter().chain(&errors).any(|name| rows.is_searched(name));
        (is_searched && !(errors_only && errors.is_empty() && it.fault.is_none())).then(|| {
            json!({
                "seq": number, "time": it.received_ms, "duration_ms": it.duration_ms, "api": it.api, "version": it.version,
                "client_id": it.client_id, "address": it.address.to_string(), "user": it.user, "errors": errors,
                "fault": it.fault,
            })
        })
    };
    let all = node.request_log.iter().flat_map(|log| log.all());
    Ok(json!({ "requests": Vec::from_iter(all.filter_map(shown).take(rows.limit)) }))
}
