//! Faults that Kafka may cause, but that a client library mishandles. They are left out, because they would fail or stall a
//! test whatever the application does. `scripts/compat chaos-client-bugs` confirms those of aiokafka and KafkaJS on Kafka.

use crate::trigger::{Action, Trigger};
use ottla_base::errors::KafkaError;

/// Parts of the `client.software.name` of librdkafka and its bindings.
const LIBRDKAFKA: [&str; 4] = ["rdkafka", "confluent-kafka", "karafka", "waterdrop"];
const FRANZ_GO: &str = "kgo";
/// aiokafka and KafkaJS send no software name, and applications choose their client ids. They are recognised by the highest
/// versions that they support. Other clients without a name that use these versions lose the same faults.
const AIOKAFKA_OFFSET_COMMIT_VERSION: i16 = 3;
const AIOKAFKA_PRODUCE_VERSION: i16 = 7;
const KAFKAJS_OFFSET_COMMIT_VERSION: i16 = 5;
const KAFKAJS_END_TXN_VERSION: i16 = 1;

#[derive(Clone, Copy, Debug)]
pub struct Sender<'a> {
    pub software: &'a str,
    pub correlation_id: i32,
}

impl Sender<'_> {
    /// Whether the client's library handles the action. Some libraries are identified only by the request's version.
    pub fn recovers_from(self, api_version: i16, trigger: Trigger, action: Action) -> bool {
        match (self.software, trigger, api_version) {
            // Once `stop()` has begun, aiokafka no longer looks for its coordinator, and retries the last commit forever.
            // Any commit may be the last one.
            ("", Trigger::Commit, AIOKAFKA_OFFSET_COMMIT_VERSION) => {
                !closes(action)
                    && !matches!(action, Action::MoveCoordinator | Action::Error(KafkaError::NotCoordinator))
            }
            // Its transactional producer fails permanently if a FindCoordinator request is waiting on that connection.
            ("", Trigger::TransactionalProduce, AIOKAFKA_PRODUCE_VERSION) => !closes(action),
            // KafkaJS repeats such an automatic commit only after the next record, so its group may never catch up.
            ("", Trigger::Commit, KAFKAJS_OFFSET_COMMIT_VERSION) => {
                !matches!(action, Action::Disconnect | Action::Error(KafkaError::CoordinatorLoadInProgress))
            }
            // After a failed EndTxn, KafkaJS can neither repeat it, nor abort, nor begin another transaction. Fencing is
            // fatal for every client, and happens only on request.
            ("", Trigger::EndTransaction, KAFKAJS_END_TXN_VERSION) => matches!(action, Action::Delay | Action::Fence),
            _ => self.named_client_recovers(trigger, action),
        }
    }

    /// Returns the error of a new coordinator that this client survives: `error`, or else Kafka's other one.
    /// `commit_version` is the version of an OffsetCommit request.
    pub fn coordinator_error(self, commit_version: Option<i16>, error: KafkaError) -> KafkaError {
        // After NOT_COORDINATOR, librdkafka never repeats the OffsetFetch of `assign`, and its admin client crashes
        // (https://github.com/confluentinc/librdkafka/issues/5586 and 5040).
        if self.is_librdkafka() {
            return KafkaError::CoordinatorLoadInProgress;
        }
        match error {
            _ if commit_version.is_none_or(|it| self.recovers_from(it, Trigger::Commit, Action::Error(error))) => error,
            KafkaError::NotCoordinator => KafkaError::CoordinatorLoadInProgress,
            _ => KafkaError::NotCoordinator,
        }
    }

    fn is_librdkafka(self) -> bool {
        LIBRDKAFKA.iter().any(|part| self.software.contains(part))
    }

    fn named_client_recovers(self, trigger: Trigger, action: Action) -> bool {
        let closes = closes(action);
        if self.software == FRANZ_GO {
            // It takes a connection that closes at its first request for a missing SASL configuration, and numbers each
            // connection's requests from ApiVersions on. After a rejected batch it waits five seconds for metadata.
            let is_produce = matches!(trigger, Trigger::IdempotentProduce | Trigger::TransactionalProduce);
            return !(closes && self.correlation_id <= 1 || is_produce && matches!(action, Action::Error(_)));
        }
        match trigger {
            _ if !self.is_librdkafka() => true,
            // When librdkafka loses its last broker connection it bootstraps again, and `send_offsets_to_transaction` then
            // waits forever for the discarded broker (https://github.com/confluentinc/librdkafka/issues/5511).
            Trigger::TransactionalCommit => !closes,
            // In addition, a batch that is rejected while its transaction is being aborted blocks the abort for a minute.
            Trigger::TransactionalProduce => action == Action::Delay,
            _ => true,
        }
    }
}

fn closes(action: Action) -> bool {
    matches!(action, Action::LoseResponse | Action::Disconnect | Action::EvictAfterCommit)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn clients_without_a_name_are_recognised_by_their_versions() {
        let left_out = |software, version, trigger: Trigger| {
            let sender = Sender { software, correlation_id: 9 };
            let mut actions = trigger.choices().concat();
            actions.retain(|action| !sender.recovers_from(version, trigger, *action));
            actions
        };
        let aiokafka = left_out("", 3, Trigger::Commit);
        assert!(aiokafka.contains(&Action::EvictAfterCommit) && aiokafka.contains(&Action::MoveCoordinator));
        assert!(!aiokafka.contains(&Action::Evict));
        assert!(left_out("", 7, Trigger::TransactionalProduce).contains(&Action::Disconnect));
        let kafkajs = left_out("", 1, Trigger::EndTransaction);
        assert!(kafkajs.contains(&Action::LoseResponse) && !kafkajs.contains(&Action::Fence));
        assert!(left_out("", 5, Trigger::Commit).contains(&Action::Disconnect));
        assert!(left_out("", 6, Trigger::Commit).is_empty());
        assert!(left_out("", 7, Trigger::IdempotentProduce).is_empty());
        assert!(left_out("librdkafka", 1, Trigger::EndTransaction).is_empty());
    }

    #[test]
    fn a_new_coordinator_returns_only_errors_that_the_client_survives() {
        use KafkaError::{CoordinatorLoadInProgress as Loading, NotCoordinator};
        let errors = |software, commit_version| {
            [NotCoordinator, Loading]
                .map(|it| Sender { software, correlation_id: 1 }.coordinator_error(commit_version, it))
        };
        assert_eq!(errors("confluent-kafka-python", None), [Loading; 2]);
        assert_eq!(errors("", Some(AIOKAFKA_OFFSET_COMMIT_VERSION)), [Loading; 2]);
        assert_eq!(errors("", Some(KAFKAJS_OFFSET_COMMIT_VERSION)), [NotCoordinator; 2]);
        for (software, commit_version) in [("", None), ("kgo", Some(8)), ("apache-kafka-java", Some(3))] {
            assert_eq!(errors(software, commit_version), [NotCoordinator, Loading]);
        }
    }

    #[test]
    fn only_the_mishandled_cases_are_left_out() {
        let recovers = |software, correlation_id, trigger| {
            Sender { software, correlation_id }.named_client_recovers(trigger, Action::LoseResponse)
        };
        assert!(!recovers("kgo", 1, Trigger::Commit) && recovers("kgo", 2, Trigger::Commit));
        assert!(!recovers("confluent-kafka-python", 9, Trigger::TransactionalProduce));
        assert!(recovers("confluent-kafka-python", 9, Trigger::EndTransaction));
        assert!(recovers("apache-kafka-java", 1, Trigger::TransactionalProduce));
    }
}
