//! Faults that Kafka may cause, but that a client library mishandles. They are left out, because they would fail or stall a
//! test whatever the application does.

use crate::trigger::{Action, Trigger};

/// Parts of the `client.software.name` of librdkafka and its bindings.
const LIBRDKAFKA: [&str; 4] = ["rdkafka", "confluent-kafka", "karafka", "waterdrop"];
const FRANZ_GO: &str = "kgo";

#[derive(Clone, Copy, Debug)]
pub struct Sender<'a> {
    pub software: &'a str,
    pub correlation_id: i32,
}

impl Sender<'_> {
    pub fn recovers_from(self, trigger: Trigger, action: Action) -> bool {
        let closes = matches!(action, Action::LoseResponse | Action::Disconnect | Action::EvictAfterCommit);
        if self.software == FRANZ_GO {
            // It takes a connection that closes at its first request for a missing SASL configuration, and numbers each
            // connection's requests from ApiVersions on. After a rejected batch it waits five seconds for metadata.
            let is_produce = matches!(trigger, Trigger::IdempotentProduce | Trigger::TransactionalProduce);
            return !(closes && self.correlation_id <= 1 || is_produce && matches!(action, Action::Error(_)));
        }
        match trigger {
            _ if !LIBRDKAFKA.iter().any(|part| self.software.contains(part)) => true,
            // When librdkafka loses its last broker connection it bootstraps again, and `send_offsets_to_transaction` then
            // waits forever for the discarded broker (https://github.com/confluentinc/librdkafka/issues/5511).
            Trigger::TransactionalCommit => !closes,
            // In addition, a batch that is rejected while its transaction is being aborted blocks the abort for a minute.
            Trigger::TransactionalProduce => action == Action::Delay,
            _ => true,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_the_mishandled_cases_are_left_out() {
        let recovers = |software, correlation_id, trigger| {
            Sender { software, correlation_id }.recovers_from(trigger, Action::LoseResponse)
        };
        assert!(!recovers("kgo", 1, Trigger::Commit) && recovers("kgo", 2, Trigger::Commit));
        assert!(!recovers("confluent-kafka-python", 9, Trigger::TransactionalProduce));
        assert!(recovers("confluent-kafka-python", 9, Trigger::EndTransaction));
        assert!(recovers("apache-kafka-java", 1, Trigger::TransactionalProduce));
    }
}
