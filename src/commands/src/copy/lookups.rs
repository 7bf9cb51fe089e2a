//! Sends GET requests to the source's registry.
//!
//! Schemas are collected in sequence, which keeps the result deterministic. Requests overlap because those that can be
//! foreseen are sent ahead. Each such response is used once, so a repeated request sees the registry's current state.

use super::error::{CopyError, Result};
use futures_util::{StreamExt, stream};
use ottla_kafka_tools::console::schemas::registry::Registry;
use serde_json::Value;
use std::cell::RefCell;
use std::collections::BTreeMap;

pub(crate) const CONCURRENT_REQUESTS: usize = 32;
const PREFETCHED_MAX: usize = 30_000;
const PREFETCHED_BYTES_MAX: usize = 64 << 20;

#[derive(PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct Lookup {
    path: Vec<String>,
    query: Vec<(String, String)>,
}

impl Lookup {
    pub(crate) fn new(path: &[&str], query: &[(&str, &str)]) -> Lookup {
        Lookup {
            path: path.iter().map(|it| (*it).to_owned()).collect(),
            query: query.iter().map(|&(name, value)| (name.to_owned(), value.to_owned())).collect(),
        }
    }
}

pub(super) struct Lookups {
    pub registry: Registry,
    prefetched: RefCell<BTreeMap<Lookup, Result<Value>>>,
}

impl Lookups {
    pub(super) fn new(registry: Registry) -> Lookups {
        Lookups { registry, prefetched: RefCell::default() }
    }

    /// Sends requests concurrently, and keeps their outcomes for [`Lookups::get`] in place of any earlier ones.
    pub(crate) async fn prefetch(&self, lookups: impl Iterator<Item = Lookup>) {
        self.prefetched.borrow_mut().clear();
        let requests = stream::iter(lookups.take(PREFETCHED_MAX)).map(|lookup| async move {
            let path = Vec::from_iter(lookup.path.iter().map(String::as_str));
            let query = Vec::from_iter(lookup.query.iter().map(|(name, value)| (name.as_str(), value.as_str())));
            let outcome = self.send(&path, &query).await;
            (lookup, outcome)
        });
        let (mut responses, mut bytes) = (requests.buffered(CONCURRENT_REQUESTS), 0);
        while let Some((lookup, outcome)) = responses.next().await {
            bytes += outcome.as_ref().map_or_else(ToString::to_string, ToString::to_string).len();
            let has_failed = matches!(outcome, Err(CopyError::Registry { .. }));
            self.prefetched.borrow_mut().insert(lookup, outcome);
            if has_failed || bytes > PREFETCHED_BYTES_MAX {
                break;
            }
        }
    }

    /// Returns the response, or null if the registry has no such item.
    pub(super) async fn get(&self, path: &[&str], query: &[(&str, &str)]) -> Result<Value> {
        let prefetched = self.prefetched.borrow_mut().remove(&Lookup::new(path, query));
        match prefetched {
            Some(outcome) => outcome,
            None => self.send(path, query).await,
        }
    }

    async fn send(&self, path: &[&str], query: &[(&str, &str)]) -> Result<Value> {
        let failure = match self.registry.get(path, query).await {
            Ok(response) => return Ok(response),
            Err(failure) => failure,
        };
        let why = failure.thrown.message;
        let what = format!("/{}", path.join("/"));
        let advice = match why.rsplit_once("error code: ").map_or("", |(_, code)| code) {
            "40490" => ". Append /contexts/NAME to the URL",
            // Binary data can look like a GUID, and a registry without GUIDs may reject the path in plain text.
            "404" if path.starts_with(&["schemas", "guids"]) => return Ok(Value::Null),
            _ if failure.is_schema_error => return Ok(Value::Null),
            code if code.starts_with("401") => ". Check basic.auth.user.info or bearer.auth.token in --command-config",
            code if code.starts_with("403") => return Err(CopyError::RegistryDenied { what, why }),
            _ => "",
        };
        Err(CopyError::Registry { what, why: why + advice })
    }
}
