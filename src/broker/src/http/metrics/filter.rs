//! Decides by its labels whether a scrape shows a series.
//!
//! Invariant: a label that is not listed here hides its series on a secured node, so a new metric cannot leak a name.

use crate::http::reader::Reader;
use ottla_metadata::acl::Resource;
use std::collections::HashMap;

/// Remembers its decisions for one scrape, because a name appears in many series.
pub(super) struct Filter {
    reader: Reader,
    topics: HashMap<String, bool>,
    groups: HashMap<String, bool>,
}

impl Filter {
    pub(super) fn new(reader: Reader) -> Filter {
        Filter { reader, topics: HashMap::new(), groups: HashMap::new() }
    }

    pub(crate) fn shows(&mut self, labels: &[(&str, String)]) -> bool {
        matches!(self.reader, Reader::Unrestricted) || labels.iter().all(|(label, value)| self.allows(label, value))
    }

    fn allows(&mut self, label: &str, value: &str) -> bool {
        let (decided, resource) = match label {
            "topic" => (&mut self.topics, Resource::Topic(value)),
            "group" | "consumergroup" => (&mut self.groups, Resource::Group(value)),
            // Kafka's constant for its fetchers, which is no client's id.
            "clientId" => return value == "Replica",
            // These describe the node, or have a fixed set of values.
            "ackType" | "budget" | "commit" | "current_state" | "error" | "listener" | "partition" | "path"
            | "quantile" | "request" | "state" | "version" => return true,
            _ => return false,
        };
        decided.get(value).copied().unwrap_or_else(|| {
            let is_allowed = self.reader.may_describe(resource);
            decided.insert(value.to_owned(), is_allowed);
            is_allowed
        })
    }
}
