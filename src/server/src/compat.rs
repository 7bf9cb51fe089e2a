//! The released items that Ottla no longer uses. They remain for programs that were written for an earlier release.
//!
//! Each one keeps its released path, and has a test in `tests/rust_api/`.

#![allow(deprecated)]

use crate::client::Connection;
use crate::client::fetch::{RangeOf, log_ranges};
use crate::node::Node;
use crate::remote::{RemoteLogManager, Source};
use crate::replica::cleaner_state::{Cleaned, CleanerState};
use crate::replica::effects::{EffectRunner, LogOwner};
use crate::replica::replica::ProduceToken;
use crate::replica::{Key, Replica, ReplicaManager};
use crate::server::context::RequestContext;
use crate::server::dispatch::peek;
use crate::server::handlers::observations::{Part, read_part};
use crate::server::reply::{HandlerFuture, Reply};
use crate::time;
use bytes::Bytes;
use kafka_protocol::protocol::{Decodable, Encodable};
use ottla_base::config::BrokerConfig;
use ottla_base::errors::KafkaError;
use ottla_base::pattern::re2;
use ottla_replication::partition::{AppendResult, PartitionAppend};
use ottla_storage::log::LogSnapshot;
use regex::Regex;
use std::collections::{BTreeMap, BTreeSet};
use std::io;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;
use tokio::sync::Notify;

/// Returns where the leader's log of one partition begins and ends.
#[doc(hidden)]
#[deprecated(note = "use `log_ranges`")]
pub async fn log_range(
    connection: &mut Connection,
    node_id: i32,
    topic: &str,
    index: i32,
    leader_epoch: i32,
    limit: Duration,
) -> io::Result<Result<(i64, i64), KafkaError>> {
    Ok(log_ranges(connection, node_id, &[RangeOf { topic, index, leader_epoch }], limit).await?[0])
}

/// Decodes a request, runs `handle`, and encodes what it returns.
#[doc(hidden)]
#[deprecated(note = "decode the request, and call `RequestContext::reply`")]
pub fn typed<Req, Resp, Fut>(
    context: RequestContext,
    body: Bytes,
    handle: fn(RequestContext, Req) -> Fut,
) -> HandlerFuture
where
    Req: Decodable + Send + 'static,
    Resp: Encodable + Send,
    Fut: Future<Output = Resp> + Send + 'static,
{
    let request = peek(&context, &body);
    Box::pin(async move {
        let Some(request) = request else { return Reply::Close("request cannot be decoded") };
        let response = handle(context.clone(), request).await;
        context.reply(&response)
    })
}

/// Returns this node's part as JSON.
#[doc(hidden)]
#[deprecated(note = "use `Node::observations`")]
pub async fn read(node: &Arc<Node>, part: Part) -> Option<Vec<u8>> {
    read_part(node, part as u8).await
}

/// Compiles an RE2/J pattern that must match the entire text.
#[doc(hidden)]
#[deprecated(note = "use `ottla_base::pattern::re2::whole`")]
pub fn whole(pattern: &str) -> Result<Regex, &'static str> {
    re2::whole(pattern)
}

/// Compiles an RE2/J pattern that must match the entire name of a topic.
#[doc(hidden)]
#[deprecated(note = "use `ottla_base::pattern::re2::whole_topic`")]
pub fn whole_topic(pattern: &str) -> Result<Regex, &'static str> {
    re2::whole_topic(pattern)
}

impl Node {
    /// Finds the records at `offset` of `log`. Records that exceed the memory limit stay [`Source::Pending`].
    #[doc(hidden)]
    #[deprecated(note = "fetch the records with a client")]
    pub fn source(
        &self,
        replica: &Arc<Replica>,
        log: &LogSnapshot,
        offset: i64,
        max_bytes: u32,
        is_committed: bool,
    ) -> Source {
        self.try_source(replica, log, offset, max_bytes, is_committed).unwrap_or(Source::Pending)
    }
}

impl RemoteLogManager {
    /// Finds the records at `offset` of `log`. Records that exceed the memory limit stay [`Source::Pending`].
    #[doc(hidden)]
    #[deprecated(note = "use `source_by`")]
    pub fn source(
        self: &Arc<Self>,
        replica: &Arc<Replica>,
        log: &LogSnapshot,
        offset: i64,
        max_bytes: usize,
        is_committed: bool,
    ) -> Source {
        self.try_source(replica, log, offset, max_bytes, is_committed).unwrap_or(Source::Pending)
    }
}

impl Replica {
    /// As [`Replica::append_now_at`], wherever the log ends.
    #[doc(hidden)]
    #[deprecated(note = "use `append_now_at`")]
    pub fn append_now(&self, work: impl FnOnce(ProduceToken) -> PartitionAppend<ProduceToken>) -> (AppendResult, i64) {
        self.append_now_at(None, work)
    }
}

impl CleanerState {
    /// Creates the state from offsets that all count as entries of the first log directory. `unwritten` has the
    /// indexes of the directories whose checkpoint is out of date.
    #[doc(hidden)]
    #[deprecated(note = "`ReplicaManager::new` creates the cleaner's state")]
    pub fn new(
        config: &BrokerConfig,
        offsets: BTreeMap<(String, i32), i64>,
        unwritten: BTreeSet<usize>,
    ) -> CleanerState {
        let offsets = offsets.into_iter().map(|(name, offset)| (name, Cleaned { directory: 0, offset }));
        let unwritten = (0..=unwritten.last().copied().unwrap_or(0)).map(|directory| unwritten.contains(&directory));
        CleanerState::from_checkpoints(config, offsets.collect(), unwritten.collect())
    }
}

impl ReplicaManager {
    /// Waits until the `flush.ms` of some log has expired.
    #[doc(hidden)]
    #[deprecated(note = "each log has its own timer, and is flushed automatically")]
    pub async fn flush_is_due(&self) {
        self.effects.flush_deadline.passed(|| self.clock.now().mono_ms).await;
    }

    /// Starts to flush the logs whose `flush.ms` has expired.
    #[doc(hidden)]
    #[deprecated(note = "each log has its own timer, and is flushed automatically")]
    pub fn flush_due(self: &Arc<Self>) {
        for replica in self.all().iter().filter(|replica| replica.settings().flush_ms != i64::MAX) {
            Arc::clone(self).on_flush_due((replica.topic_id, replica.index));
            // `flush_is_due` has also cleared the deadlines that are still in the future.
            if let Some(deadline) = replica.with_partition(|partition, _| partition.log().flush_deadline_mono_ms()) {
                self.effects.flush_deadline.add(deadline);
            }
        }
    }

    /// Returns the coordinators' partitions whose high watermark has advanced since the last call, and waits until
    /// there is one.
    #[doc(hidden)]
    #[deprecated(note = "use `EffectRunner::on_coordinator_replicated`")]
    pub async fn replicated_coordinators(&self) -> BTreeSet<Key> {
        self.effects.take_replicated().await
    }
}

impl EffectRunner {
    /// Returns the coordinators' partitions whose high watermark has advanced since the last call, and waits until
    /// there is one. If a listener is set, they are collected only from the first call on.
    #[doc(hidden)]
    #[deprecated(note = "use `on_coordinator_replicated`")]
    pub async fn take_replicated(&self) -> BTreeSet<Key> {
        self.replicated_queue.get_or_init(Default::default).take().await.into_keys().collect()
    }
}

const NO_DEADLINE: u64 = u64::MAX;

/// The earliest of many deadlines on the monotonic clock, for one task that sleeps until then.
// If this type is hidden, cargo-semver-checks reports that it has lost its auto traits.
#[deprecated(note = "use one of tokio's timers for each deadline")]
#[derive(Debug)]
pub struct EarliestDeadline {
    at_mono_ms: AtomicU64,
    earlier: Notify,
}

impl EarliestDeadline {
    pub fn new() -> EarliestDeadline {
        EarliestDeadline { at_mono_ms: AtomicU64::new(NO_DEADLINE), earlier: Notify::new() }
    }

    /// Adds a deadline, and wakes the task if it is the earliest.
    pub fn add(&self, at_mono_ms: u64) {
        if self.at_mono_ms.fetch_min(at_mono_ms, Ordering::AcqRel) > at_mono_ms {
            self.earlier.notify_one();
        }
    }

    /// Waits until the earliest deadline has passed. This clears all deadlines, so later ones must be added again.
    pub async fn passed(&self, now_mono_ms: impl Fn() -> u64) {
        loop {
            let at = self.at_mono_ms.load(Ordering::Acquire);
            let now = now_mono_ms();
            if at <= now {
                self.at_mono_ms.store(NO_DEADLINE, Ordering::Release);
                return;
            }
            if at == NO_DEADLINE {
                self.earlier.notified().await;
            } else {
                _ = time::timeout(Duration::from_millis(at - now), self.earlier.notified()).await;
            }
        }
    }
}

impl Default for EarliestDeadline {
    fn default() -> EarliestDeadline {
        EarliestDeadline::new()
    }
}
