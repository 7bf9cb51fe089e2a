//! The stream of what clients have done. Each thing is reported once, and every reader takes what it needs: the
//! diagnoses and the record activity through `observe`, and the history of `chaos`.
//!
//! The readers count for each connection, so steady traffic without chaos takes no lock of the whole node.

use crate::replica::Replica;
use crate::request::context::RequestContext;
use crate::testing::chaos::UnderChaos;
use crate::testing::observe::Observing;
use ottla_base::errors::KafkaError;
use ottla_chaos::Origin;
use ottla_coordinator::group::api::OffsetFetchResponse;
use ottla_diagnostics::activity::Delivery;
use ottla_diagnostics::{Event, Fetched};
use ottla_metadata::image::TopicImage;
use ottla_protocol::messages::MetadataResponse;
use ottla_record::batch::ValidatedBatch;
use ottla_replication::share_partition::Acquired;
use ottla_storage::log::AppendInfo;
use std::ops::Range;
use std::sync::Arc;

// The special timestamps of ListOffsets.
const LATEST: i64 = -1;
const EARLIEST: i64 = -2;

pub(crate) enum Observation<'a> {
    GotMetadata(&'a MetadataResponse),
    TopicAutoCreated(&'a str),
    /// A batch is valid, and about to be appended.
    Validated {
        topic: &'a TopicImage,
        index: i32,
        batch: &'a ValidatedBatch,
        acks: i16,
        transactional_id: Option<&'a str>,
    },
    /// A batch is in the log. `transaction` is its producer id, if it is transactional.
    Appended {
        replica: &'a Replica,
        info: &'a AppendInfo,
        transaction: Option<i64>,
    },
    /// A consumer begins to wait. It may close its connection before the response.
    FetchWaiting(Vec<PartitionRead<'a>>),
    Fetched(Vec<PartitionRead<'a>>),
    OffsetListed {
        topic: &'a str,
        index: i32,
        timestamp: i64,
        offset: i64,
    },
    /// A client has asked for the committed offsets of named partitions in one group, as consumers do.
    GotCommittedOffsets(&'a OffsetFetchResponse),
    /// A share consumer has acquired records, or none if it only waits.
    Acquired {
        group: &'a Arc<str>,
        replica: &'a Replica,
        acquired: &'a [Acquired],
    },
}

/// What a consumer's fetch has found in one partition.
pub(crate) struct PartitionRead<'a> {
    pub replica: &'a Arc<Replica>,
    /// From the fetch offset to the end of the records in the response.
    pub offsets: Range<i64>,
    pub has_records: bool,
    /// Whether the consumer is sent to another replica or offset. Its own offset has not been checked then.
    pub is_redirected: bool,
    pub is_read_committed: bool,
    /// From the log start offset to the high watermark.
    pub log: Range<i64>,
    pub last_stable_offset: i64,
}

/// Passes an observation to the readers. It is built only if the node has any.
#[inline]
pub(crate) fn observe<'a>(context: &RequestContext, observation: impl FnOnce() -> Observation<'a>) {
    if context.node().testing.observer.is_some() {
        publish(context, &observation());
    }
}

fn publish(context: &RequestContext, observation: &Observation<'_>) {
    if let Observation::Appended { replica, info, transaction } = *observation {
        Observing::appended(context, replica, info, transaction);
    }
    Observing::of(context).into_iter().for_each(|observing| diagnose(observing, context, observation));
    UnderChaos::of(context).into_iter().for_each(|chaos| add_to_history(chaos, observation));
}

fn diagnose(observing: Observing<'_>, context: &RequestContext, observation: &Observation<'_>) {
    let node = context.node();
    match *observation {
        Observation::GotMetadata(response) => {
            observing.got_addresses();
            let missing =
                response.topics.iter().filter(|it| it.error_code == KafkaError::UnknownTopicOrPartition.code());
            observing.asked_for_topics(missing.filter_map(|topic| Some(topic.name.as_ref()?.as_str())));
        }
        Observation::TopicAutoCreated(topic) => observing.record(Event::TopicAutoCreated(topic)),
        Observation::Validated { topic, index, batch, acks, transactional_id } => {
            observing.produced(topic, index, batch, acks, transactional_id);
        }
        Observation::FetchWaiting(ref reads) => {
            observing.delivered(reads.iter().filter(|it| !it.has_records).filter_map(PartitionRead::delivery));
        }
        Observation::Fetched(ref reads) => {
            let observing = observing.at(node.clock.now());
            observing.delivered(reads.iter().filter_map(PartitionRead::delivery));
            observing.fetched(reads.iter().map(|it| (it.replica, it.fetched())));
        }
        Observation::OffsetListed { topic, index, timestamp: LATEST, offset } => {
            if let Ok(replica) = node.find_replica(topic, index) {
                observing.got_end_offset(&replica, offset, replica.view().log.log_start_offset.min(offset));
            }
        }
        Observation::GotCommittedOffsets(fetched) => observing.got_committed_offsets(fetched),
        Observation::Acquired { group, replica, acquired } => observing.acquired(group, replica, acquired),
        Observation::Appended { .. } | Observation::OffsetListed { .. } => {}
    }
}

fn add_to_history(chaos: UnderChaos<'_>, observation: &Observation<'_>) {
    match *observation {
        Observation::Validated { topic, batch, .. } => chaos.on_appending(&topic.name, batch),
        Observation::Fetched(ref reads) => {
            for PartitionRead { replica, offsets, has_records, .. } in reads {
                chaos.on_fetched(&replica.topic, replica.index, offsets.start, *has_records);
            }
        }
        Observation::OffsetListed { topic, index, timestamp, offset } => {
            let origin = if timestamp == EARLIEST { Origin::LogStart } else { Origin::Moving };
            chaos.on_offset_found(topic, index, offset, origin);
        }
        Observation::GotCommittedOffsets(fetched) => chaos.on_offsets_fetched(fetched),
        _ => {}
    }
}

impl PartitionRead<'_> {
    fn delivery(&self) -> Option<(&Replica, Delivery)> {
        let (offsets, log) = (self.offsets.clone(), self.log.clone());
        (!self.is_redirected)
            .then_some((self.replica, Delivery { offsets, is_read_committed: self.is_read_committed, log }))
    }

    fn fetched(&self) -> Fetched<'_> {
        Fetched {
            topic: &self.replica.topic,
            topic_id: self.replica.topic_id.as_u128(),
            index: self.replica.index,
            offset: self.offsets.start,
            has_records: self.has_records,
            is_read_committed: self.is_read_committed,
            last_stable_offset: self.last_stable_offset,
            high_watermark: self.log.end,
        }
    }
}
