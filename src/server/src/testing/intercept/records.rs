//! Wraps the work on records that Produce and Fetch have authorized. Those APIs encode their own responses, so an
//! adapter could not change them.

use super::observations::PartitionRead;
use crate::request::context::{Racing, RequestContext};
use crate::testing::chaos::{UnderChaos, fetch_wait_ms};
use crate::testing::state::consumers::Pause;
use crate::testing::state::faults::FaultTarget;
use ottla_base::errors::KafkaError;
use ottla_base::ids::is_internal_topic;
use ottla_chaos::Action;
use ottla_metadata::acl::{Operation, Resource};
use ottla_replication::fetch_session::FetchPartition;

/// The longest wait of a fetch during a reset. KafkaJS sends heartbeats only between its fetches.
const PAUSED_WAIT_MS_MAX: i32 = 50;
/// The diagnoses measure how long a `read_committed` consumer waits for a transaction, in steps of this length.
const OBSERVED_SKIP_MS_MAX: u64 = 1_000;

/// Runs before a partition's records are validated, and returns the error that is injected for them.
#[inline]
pub(crate) async fn before_append(
    context: &RequestContext,
    (topic, index): (&str, i32),
    records: &[u8],
    acks: i16,
) -> Result<(), KafkaError> {
    if let Some(chaos) = UnderChaos::of(context) {
        Racing::of(context).map_or(Ok(()), |racing| racing.before_append(topic, index, records, acks))?;
        Box::pin(chaos.before_append(topic, index, records, acks)).await;
    }
    context.injected(FaultTarget::Batch(topic, index, records))
}

/// How the features for tests change one fetch.
pub(crate) struct FetchRules {
    pub max_wait_ms: i32,
    /// The stage of the pause, if the request arrived during a reset. Its offsets may then predate the reset.
    pub pause: Option<Pause>,
    pub expects_faults: bool,
    /// Whether the readers of observations need to know where the records in the response end.
    pub is_observed: bool,
}

impl FetchRules {
    #[inline]
    pub(crate) fn of(context: &RequestContext, is_consumer: bool, max_wait_ms: i32, min_bytes: i32) -> FetchRules {
        let pause = context.fetch_pause().filter(|_| is_consumer);
        let max_wait_ms = fetch_wait_ms(context, max_wait_ms, min_bytes);
        FetchRules {
            max_wait_ms: if pause.is_some() { max_wait_ms.min(PAUSED_WAIT_MS_MAX) } else { max_wait_ms },
            pause,
            expects_faults: context.may_be_hit(),
            is_observed: is_consumer && context.node().testing.observer.is_some(),
        }
    }

    /// Returns the longest time for which the session may skip an unchanged partition.
    pub(crate) fn skip_ms_max(&self, is_read_committed: bool) -> u64 {
        match self {
            // Faults and pauses apply only to partitions that are read.
            FetchRules { expects_faults: true, .. } | FetchRules { pause: Some(_), .. } => 0,
            FetchRules { is_observed: true, .. } if is_read_committed => OBSERVED_SKIP_MS_MAX,
            _ => u64::MAX,
        }
    }

    /// Tells a reset in which partitions the consumer has a position, and knows the leader.
    pub(crate) fn report_positions<'a>(
        &self,
        context: &RequestContext,
        partitions: impl Iterator<Item = &'a FetchPartition>,
    ) {
        let (Some(Pause::ShowingErrors), Some(controls)) = (self.pause, &context.node().testing.controls) else {
            return;
        };
        for FetchPartition { topic, partition, .. } in partitions {
            let topic = topic.as_deref().unwrap_or_default();
            if context.may(Operation::Read, Resource::Topic(topic))
                && context.node().find_replica(topic, *partition).is_ok_and(|replica| replica.is_leader())
            {
                controls.consumers.on_paused_fetch(context.client_id(), topic, *partition, context.connection.number);
            }
        }
    }
}

/// A consumer's fetch that has been read, and is about to be answered.
pub(crate) trait PendingFetch: Send {
    fn partitions(&self) -> Vec<PartitionRead<'_>>;

    /// Reads the partitions again, within a new limit if one is given. Returns whether the response has shrunk.
    fn read_again(&mut self, max_bytes: Option<i32>) -> bool;
}

#[inline]
pub(crate) async fn before_fetch_response(context: &RequestContext, fetch: &mut dyn PendingFetch) {
    if let Some(chaos) = UnderChaos::of(context) {
        Box::pin(disturb_fetch(chaos, fetch)).await;
    }
}

async fn disturb_fetch(chaos: UnderChaos<'_>, fetch: &mut dyn PendingFetch) {
    let reads = fetch.partitions();
    reads.iter().for_each(|it| chaos.on_fetching(&it.replica.topic, it.replica.index, it.offsets.start));
    let first = reads.into_iter().find(|it| it.has_records).map(|it| it.replica.clone());
    let Some(replica) = first.filter(|replica| !is_internal_topic(&replica.topic)) else { return };
    // The first batch is returned even if it exceeds the limit.
    let action = chaos.before_fetch_response(&replica.topic, replica.index, || fetch.read_again(Some(1))).await;
    if matches!(action, Some(Action::Error(_) | Action::Disconnect | Action::MoveLeader)) {
        // This read returns the injected error, or finds that the node no longer leads.
        fetch.read_again(None);
    }
}
