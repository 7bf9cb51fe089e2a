//! The last requests of clients, for the web UI.

use ottla_base::sync::Mutex;
use ottla_metadata::acl::Resource;
use serde::{Deserialize, Serialize};
use smallvec::SmallVec;
use std::collections::VecDeque;
use std::net::SocketAddr;

const KEPT: usize = 1000;
/// The length to which client ids and user names are truncated. They can be up to 32 KiB long.
const NAME_CHARS_MAX: usize = 200;
/// The maximum number of names of each kind (topic, group, transactional id) that are kept for one request.
const NAMES_MAX: usize = 5;
/// The maximum length of a resource name. A longer name is omitted rather than truncated, because permission checks
/// need the full name.
pub const RESOURCE_BYTES_MAX: usize = 255;

#[derive(Debug, Default)]
pub struct RequestLog(Mutex<Kept>);

#[derive(Debug, Default)]
struct Kept {
    all: VecDeque<(u64, Logged)>,
    /// The failed requests, which are kept separately so that successful requests do not evict them.
    failed: VecDeque<(u64, Logged)>,
}

/// A request that was answered, or a connection that the node has closed outside a request.
#[derive(Clone, Debug)]
pub struct Logged {
    pub received_ms: i64,
    pub duration_ms: u64,
    pub api: &'static str,
    /// The API version, or −1 for a closed connection.
    pub version: i16,
    pub client_id: String,
    pub address: SocketAddr,
    pub user: Option<String>,
    /// The distinct error codes of the response, without NONE.
    pub errors: SmallVec<i16, 4>,
    pub fault: Option<u64>,
    pub names: Names,
    /// Why the node has closed the connection.
    pub closed: Option<String>,
    /// Why the request was rejected. It may name the resources in `names`.
    pub cause: Option<String>,
}

/// The resources that a request names. If any of its topics have failed, only those topics are listed.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Names {
    pub topics: Vec<String>,
    pub groups: Vec<String>,
    pub transactional_ids: Vec<String>,
    /// Whether the request has more names than are kept.
    pub more: bool,
}

impl Names {
    pub(crate) fn note(&mut self, resource: Resource<'_>) {
        let (names, name) = match resource {
            Resource::Topic(name) => (&mut self.topics, name),
            Resource::Group(name) => (&mut self.groups, name),
            Resource::TransactionalId(name) => (&mut self.transactional_ids, name),
            Resource::Cluster | Resource::DelegationToken(_) | Resource::User(_) => return,
        };
        if name.is_empty() || self.more && names.len() == NAMES_MAX || names.iter().any(|known| known == name) {
            return;
        }
        if names.len() < NAMES_MAX && name.len() <= RESOURCE_BYTES_MAX {
            names.push(name.to_owned());
        } else {
            self.more = true;
        }
    }

    pub fn retain(&mut self, is_kept: impl Fn(Resource<'_>) -> bool) {
        self.topics.retain(|name| is_kept(Resource::Topic(name)));
        self.groups.retain(|name| is_kept(Resource::Group(name)));
        self.transactional_ids.retain(|name| is_kept(Resource::TransactionalId(name)));
    }

    pub fn iter(&self) -> impl Iterator<Item = &str> {
        self.topics.iter().chain(&self.groups).chain(&self.transactional_ids).map(String::as_str)
    }

    /// Returns each name quoted, after its kind.
    pub(crate) fn words(&self) -> Vec<String> {
        let kinds = [("transactional id", &self.transactional_ids), ("group", &self.groups), ("topic", &self.topics)];
        let words = kinds.iter().flat_map(|(kind, names)| names.iter().map(move |name| format!("{kind} {name:?}")));
        words.chain(self.more.then(|| "…".to_owned())).collect()
    }
}

pub fn shortened(name: &str) -> String {
    name.chars().take(NAME_CHARS_MAX).collect()
}

impl RequestLog {
    pub(crate) fn add(&self, request: Logged) {
        let kept = &mut *self.0.lock();
        let number = kept.all.back().map_or(1, |(last, _)| last + 1);
        if !request.errors.is_empty() || request.fault.is_some() || request.closed.is_some() {
            push(&mut kept.failed, (number, request.clone()));
        }
        push(&mut kept.all, (number, request));
    }

    /// Returns the requests with their numbers, the newest first.
    pub fn all(&self) -> Vec<(u64, Logged)> {
        self.0.lock().all.iter().rev().cloned().collect()
    }

    /// As [`RequestLog::all`], for requests with an error or a fault, and for closed connections.
    pub fn failed(&self) -> Vec<(u64, Logged)> {
        self.0.lock().failed.iter().rev().cloned().collect()
    }
}

fn push<T>(queue: &mut VecDeque<T>, item: T) {
    if queue.len() == KEPT {
        queue.pop_front();
    }
    queue.push_back(item);
}
