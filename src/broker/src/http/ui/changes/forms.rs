//! The data that the UI's forms load before a change: the permitted actions, and a topic's settings.

use super::writer::Writer;
use crate::http::{Fields, HttpResult};
use ottla_base::ids::is_internal_topic;
use ottla_config::{Scope, documentation};
use ottla_metadata::acl::{Operation, Resource};
use ottla_registry::call::Call;
use ottla_registry::request::Request;
use ottla_server::node::configs;
use serde_json::{Value, json};
use std::collections::BTreeMap;

/// Returns the changes that the user may make to a topic, group or subject. This only selects the buttons to show. The
/// request handlers enforce the permissions.
pub(super) fn permissions(Writer { node, user }: &Writer<'_>, body: Value) -> HttpResult {
    let fields = Fields::parse(body, &["topic", "group", "subject"])?;
    let mut all = Vec::new();
    if let Some(name) = fields.name("topic")? {
        let may = |operation| user.may(operation, Resource::Topic(name));
        let is_shown = may(Operation::Describe) && node.metadata.image().topic(name).is_some();
        let is_plain = is_shown && !is_internal_topic(name);
        all.extend([
            ("produce", is_plain && may(Operation::Write)),
            ("configure_topic", is_shown && may(Operation::AlterConfigs)),
            ("add_partitions", is_plain && may(Operation::Alter)),
            ("empty_topic", is_plain && may(Operation::Delete)),
            ("delete_topic", is_plain && (may(Operation::Delete) || user.may(Operation::Delete, Resource::Cluster))),
        ]);
    }
    if let Some(name) = fields.name("group")? {
        let may = |operation| user.may(operation, Resource::Group(name));
        all.extend([("reset_offsets", may(Operation::Read)), ("delete_group", may(Operation::Delete))]);
    }
    if let Some(name) = fields.name("subject")? {
        let target = format!("/subjects/{}/versions", crate::http::serializer::escaped(name));
        let request = Request::of(&Call { method: "POST".to_owned(), ..Call::get(target) });
        let may = request.is_ok_and(|it| it.permission().is_none_or(|(operation, on)| user.may(operation, on)));
        all.push(("register_schema", may));
    }
    Ok(json!({ "may": Vec::from_iter(all.into_iter().filter(|(_, may)| *may).map(|(change, _)| change)) }))
}

/// Returns every topic setting with its default and Kafka's documentation, and the overrides of `topic`.
pub(super) fn settings(Writer { node, user }: &Writer<'_>, body: Value) -> HttpResult {
    let fields = Fields::parse(body, &["topic"])?;
    let topic = fields.name("topic")?;
    if let Some(name) = topic {
        user.authorize(Operation::DescribeConfigs, Resource::Topic(name))?;
    }
    let sees_defaults = topic.is_some() || user.may(Operation::DescribeConfigs, Resource::Cluster);
    let image = node.metadata.image_full();
    let keys = configs::topic_entries(&node.config, &image, &BTreeMap::new()).into_iter().map(|it| {
        let about = documentation::of(Scope::Topic, &it.name);
        json!({ "name": it.name, "default": it.value.filter(|_| sees_defaults), "documentation": about })
    });
    let set = topic.and_then(|name| image.topic_configs(name)).into_iter().flatten();
    let set = set.filter(|(name, value)| !node.config.topic_defaults.rules().is_dormant(name, value));
    Ok(json!({ "keys": Vec::from_iter(keys), "set": Vec::from_iter(set.map(|(name, value)| json!([name, value]))) }))
}
