//! The requests that wait until all live replicas of a partition start at an offset (`DelayedDeleteRecords`).
//!
//! Owner: the replica's actor, which checks them whenever it publishes.

use super::waiter::Parked;
use ottla_base::errors::KafkaError;
use ottla_replication::partition::Partition;
use tokio::sync::oneshot;

type Outcome = Result<i64, KafkaError>;

/// Each waiting request, with the offset that it waits for.
#[derive(Debug, Default)]
pub(super) struct LowWatermarkWaiters(Vec<(i64, oneshot::Sender<Outcome>)>);

impl LowWatermarkWaiters {
    pub(super) fn add(&mut self, start: i64) -> oneshot::Receiver<Outcome> {
        let (token, outcome) = oneshot::channel();
        self.0.push((start, token));
        outcome
    }

    /// Completes the requests whose outcome is known, and drops those that have timed out.
    pub(super) fn complete<P>(&mut self, partition: &Partition<P, Parked>) {
        if self.0.is_empty() {
            return;
        }
        // Fail if leadership is lost: only the leader tracks the followers, and the new leader may still have the
        // records.
        let outcome = partition.is_leader().then(|| partition.low_watermark()).ok_or(KafkaError::NotLeaderOrFollower);
        for (start, token) in std::mem::take(&mut self.0) {
            if !outcome.is_ok_and(|low_watermark| low_watermark < start) {
                let _ = token.send(outcome);
            } else if !token.is_closed() {
                self.0.push((start, token));
            }
        }
    }
}
