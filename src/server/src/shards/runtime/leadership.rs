//! Decides whether a shard may respond, or whether another broker may have become the coordinator.
//!
//! A stale response can be final: an old offset is consumed from, and a producer gives up on INVALID_TXN_STATE. So
//! every request and read is checked before it reaches a shard, and again when its response is ready.
//!
//! While the broker has its [lease](ottla_replication::lease), that costs a look at the clock. Without it, each replica
//! that the controller could have elected must confirm by a fetch that it still follows. So a cluster without
//! controllers keeps serving, and so does a partition without other replicas.
//!
//! The controller may replace a leader that has its lease. Then the new coordinator [waits](super::handover).

use crate::quorum::MetadataCache;
use crate::replica::{Replica, ReplicaManager};
use ottla_base::errors::KafkaError;
use ottla_net::time::{self, Instant};
use ottla_replication::predecessors::possible_successors;
use std::sync::Arc;
use std::time::Duration;

/// How long a follower may take to confirm. It exceeds the default of `replica.fetch.backoff.ms`.
const CONFIRMATION_TIMEOUT: Duration = Duration::from_secs(2);
/// How often a request that waits for followers looks for a new lease.
const RECHECK_INTERVAL: Duration = Duration::from_millis(50);

/// The leadership of a shard's partition when a request arrived.
#[derive(Debug)]
pub(super) struct Leadership {
    metadata: Arc<MetadataCache>,
    replicas: Arc<ReplicaManager>,
    replica: Arc<Replica>,
    leader_epoch: i32,
    lease: Option<u64>,
}

impl Leadership {
    pub(super) fn of(
        metadata: &Arc<MetadataCache>,
        replicas: &Arc<ReplicaManager>,
        replica: &Arc<Replica>,
    ) -> Leadership {
        Leadership {
            metadata: Arc::clone(metadata),
            replicas: Arc::clone(replicas),
            replica: Arc::clone(replica),
            leader_epoch: replica.view().leader_epoch,
            lease: metadata.lease(),
        }
    }

    /// Fails with NOT_COORDINATOR if another broker may have served as the coordinator before this call.
    pub(super) async fn confirm(&self) -> Result<(), KafkaError> {
        // The controller moves the partitions of a hung directory while the broker keeps its lease, and their replicas
        // learn of that only when the disk responds again.
        if self.replicas.directories().is_out_of_service(&self.replica) {
            return self.possible_successors().filter(Vec::is_empty).map(drop).ok_or(KafkaError::NotCoordinator);
        }
        if self.lease.is_some() && self.lease == self.metadata.lease() {
            return Ok(());
        }
        Box::pin(self.confirm_by_followers()).await.ok_or(KafkaError::NotCoordinator)
    }

    async fn confirm_by_followers(&self) -> Option<()> {
        let mut round = self.replica.confirmations.begin(self.possible_successors()?);
        let mut applied = self.metadata.subscribe();
        loop {
            // Look at the epoch last, because a lease or a fetch may belong to a later one.
            let waiting_since = round.unconfirmed_since().filter(|_| self.metadata.lease().is_none());
            if !self.is_unchanged() {
                return None;
            }
            let Some(since) = waiting_since else { return Some(()) };
            self.replica.respond_to_followers();
            if Instant::now() >= since + CONFIRMATION_TIMEOUT {
                return None;
            }
            tokio::select! {
                () = round.fetched() => {}
                // A stopping broker has no lease, and must redirect its clients as soon as it has been replaced.
                _ = applied.changed() => {}
                () = time::sleep(RECHECK_INTERVAL) => {}
            }
        }
    }

    /// Starts the followers' timeout without waiting for them.
    pub(super) fn ask_followers(&self) {
        if let Some(followers) = self.possible_successors() {
            self.replica.confirmations.begin(followers);
            self.replica.respond_to_followers();
        }
    }

    fn is_unchanged(&self) -> bool {
        let view = self.replica.view();
        view.is_leader && view.leader_epoch == self.leader_epoch
    }

    /// Returns the followers that must confirm, or `None` if the leader epoch has ended.
    fn possible_successors(&self) -> Option<Vec<i32>> {
        let image = self.metadata.latest();
        let partition = image.partition(self.replica.topic_id, self.replica.index)?;
        let allows_unclean_election = self.replica.settings().unclean_leader_election_enable;
        (partition.leader_epoch == self.leader_epoch)
            .then(|| possible_successors(partition, &image, allows_unclean_election))
    }
}
