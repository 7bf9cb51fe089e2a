//! Restarts a follower's log after a remote segment, with that segment's leader epochs and producers, after
//! OFFSET_MOVED_TO_TIERED_STORAGE (`TierStateMachine`). The fetcher continues with its other replicas meanwhile.
//!
//! Invariant: the leader has confirmed that the whole segment is in its leader epoch lineage.

use super::manager::{FOLLOW, RemoteLogManager, key_of};
use super::metadata::{KafkaResult, list_offset};
use crate::errors::check;
use crate::replica::Replica;
use crate::replica::fetchers::RemoteStart;
use crate::telemetry::metrics::TopicMeter;
use bytes::Bytes;
use ottla_base::errors::KafkaError;
use ottla_net::task::boxed;
use ottla_protocol::messages::offset_for_leader_epoch_request::{OffsetForLeaderPartition, OffsetForLeaderTopic};
use ottla_protocol::messages::{BrokerId, OffsetForLeaderEpochRequest, TopicName};
use ottla_replication::partition::FetchPosition;
use ottla_storage::log::EpochCache;
use ottla_storage::remote_log::RemoteSegment;
use ottla_store::{Error, Index, Result};
use std::cmp::Reverse;
use std::sync::Arc;

const EARLIEST: i64 = -2;
pub(super) const EARLIEST_LOCAL: i64 = -4;
const EARLIEST_PENDING_UPLOAD: i64 = -6;

impl RemoteStart for RemoteLogManager {
    fn skips_tiered(&self) -> bool {
        self.limits.load().follower_skips_tiered
    }

    fn begin(self: Arc<Self>, replica: Arc<Replica>, asked: FetchPosition) {
        let Ok(running) = Arc::clone(&self.tasks_of(&replica).following).try_lock_owned() else { return };
        self.runtime.clone().spawn(boxed(async move {
            let limits = self.limits.load_full();
            let _held = (running, limits.followers.acquire().await);
            if replica.fetch_position() == Some(asked) {
                replica.meters.mark(TopicMeter::BuildRemoteLogAuxStateRequests, 1);
                if let Err(error) = self.build_aux_state(&replica, asked).await {
                    self.failed_for(FOLLOW, &replica, &error);
                }
            }
        }));
    }
}

pub(super) fn leader_error(error: KafkaError) -> Error {
    Error(format!("its leader returned {}", error.name()))
}

impl RemoteLogManager {
    async fn build_aux_state(&self, replica: &Arc<Replica>, asked: FetchPosition) -> Result<()> {
        let leader = (asked.leader, asked.leader_epoch);
        let partition = (&*replica.topic, replica.index);
        let list = |timestamp| list_offset(&self.brokers, leader, partition, self.node_id, timestamp);
        let start = list(EARLIEST).await.map_err(leader_error)?;
        let local_start = list(EARLIEST_LOCAL).await.map_err(leader_error)?;
        // Kafka before 4.2 does not know this timestamp.
        let pending = list(EARLIEST_PENDING_UPLOAD).await.unwrap_or(-1);
        self.metadata.catch_up(key_of(replica)).await?;
        let segments = self.metadata.segments(key_of(replica));
        // After an unclean election the segment below the local start may be of another lineage; a later one may do.
        let skips = self.skips_tiered() && asked.fetch_offset == 0;
        let targets = if skips { [pending, local_start] } else { [local_start, pending] };
        for target in targets.into_iter().filter(|target| *target > start.max(asked.fetch_offset)) {
            // An older copy may have been replaced because it is missing.
            let mut copies = Vec::from_iter(segments.finished_at(target - 1));
            copies.sort_by_key(|segment| Reverse(segments.preference(segment)));
            for segment in copies {
                if self.is_in_lineage(replica, leader, segment).await.map_err(leader_error)? {
                    let restarted = self.restart_after_segment(replica, asked, start, segment).await;
                    return self.with_segment_context(segment, restarted);
                }
            }
        }
        if start == local_start {
            // The leader has all its records on disk.
            return Ok(replica.on_out_of_range(&asked, start, i64::MAX).map(drop)?);
        }
        Err(Error(format!("no segment of the leader's log has offset {}", local_start - 1)))
    }

    async fn is_in_lineage(&self, replica: &Replica, leader: (i32, i32), segment: &RemoteSegment) -> KafkaResult<bool> {
        let partition =
            OffsetForLeaderPartition::default().with_partition(replica.index).with_current_leader_epoch(leader.1);
        let topic = OffsetForLeaderTopic::default().with_topic(TopicName(ottla_client::text(&replica.topic)));
        let topic = topic.with_partitions(vec![partition.with_leader_epoch(segment.last_epoch())]);
        let request =
            OffsetForLeaderEpochRequest::default().with_replica_id(BrokerId(self.node_id)).with_topics(vec![topic]);
        let response = self.brokers.ask(leader.0, &request, 3..=4).await?;
        let end =
            response.topics.first().and_then(|topic| topic.partitions.first()).ok_or(KafkaError::UnknownServerError)?;
        check(end.error_code)
            .map(|()| end.leader_epoch == segment.last_epoch() && end.end_offset >= segment.offsets.end)
    }

    async fn restart_after_segment(
        &self,
        replica: &Arc<Replica>,
        asked: FetchPosition,
        start: i64,
        segment: &RemoteSegment,
    ) -> Result<()> {
        let (end, (epochs, producers)) = (segment.offsets.end, self.state_after(segment).await?);
        let replica = Arc::clone(replica);
        let begin = move || replica.start_after_remote(&asked, start..end, (epochs, &producers));
        Ok(tokio::task::spawn_blocking(begin).await??)
    }

    /// Downloads the leader epochs and the producer snapshot at the end of a segment.
    pub(super) async fn state_after(&self, segment: &RemoteSegment) -> Result<(EpochCache, Bytes)> {
        let last_offset = segment.offsets.end - 1;
        let epochs = self.index(segment, Index::LeaderEpochs).await?;
        let epochs = std::str::from_utf8(&epochs).ok().and_then(EpochCache::parse);
        let epochs =
            epochs.filter(|epochs| epochs.epoch_for_offset(last_offset).is_none_or(|it| it == segment.last_epoch()));
        let epochs = epochs.ok_or_else(|| Error("its leader epochs are corrupt".to_owned()))?;
        Ok((epochs, self.index(segment, Index::ProducerSnapshot).await?))
    }
}
