//! Tracks leadership handovers. A leader that its followers cannot reach proposes an ISR without itself
//! (`ottla_replication::progress`). Apache Kafka's controllers reject that as an invalid request.
//!
//! Owner: the controller thread. The state is not persisted, so a new active controller may elect such a leader again.

use super::decision::Decision;
use ottla_base::clock::Now;
use ottla_base::errors::KafkaError;
use ottla_metadata::partition::{PartitionRegistration, WITNESSES_MIN};
use ottla_metadata::requests::{AlterPartition, Response};
use std::collections::BTreeMap;

/// How long leader rebalancing skips a broker that has handed over leadership. The broker soon rejoins the ISR, because
/// its own fetches succeed. But each time it became leader again, its partitions would stall for
/// `replica.lag.time.max.ms`.
const REBALANCE_EXCLUSION_MS: u64 = 3_600_000;

/// Whether the proposed `isr` is a handover: it excludes the leader, and consists of enough current ISR members.
pub(super) fn is_handover(partition: &PartitionRegistration, isr: &[i32]) -> bool {
    isr.len() >= WITNESSES_MIN && isr.iter().all(|id| *id != partition.leader && partition.isr.contains(id))
}

/// When each broker has last handed a partition over.
#[derive(Clone, Debug, Default)]
pub(super) struct Handovers(BTreeMap<i32, u64>);

impl Handovers {
    /// Takes note of the handovers in `decision`.
    pub(crate) fn note(&mut self, request: &AlterPartition, decision: &Decision, now: Now) {
        let Response::AlterPartition(results) = &decision.response else { return };
        let id = request.broker_id;
        let handed_over = request.partitions.iter().zip(results).filter(|(proposal, response)| {
            response.result == Err(KafkaError::NewLeaderElected)
                && proposal.new_isr.iter().all(|(member, _)| *member != id)
        });
        let count = handed_over.count();
        if count > 0 {
            tracing::warn!(
                "Broker {id} gives up the leadership of {count} partition(s), because their followers cannot reach it. \
                 Check the network to its inter-broker listener. Automatic leader rebalancing skips it for an hour, \
                 but kafka-leader-election can move leadership back sooner."
            );
            self.0.insert(id, now.mono_ms);
        }
    }

    /// Whether the periodic rebalance may make `broker` a leader.
    pub(crate) fn may_lead_again(&self, broker: i32, now: Now) -> bool {
        self.0.get(&broker).is_none_or(|at_ms| now.mono_ms.saturating_sub(*at_ms) >= REBALANCE_EXCLUSION_MS)
    }
}
