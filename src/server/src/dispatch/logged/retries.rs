//! Explains the errors that correct clients get and retry, and withdraws them when their client succeeds.

use crate::request::context::{Api, RequestContext};
use crate::telemetry::failed_requests::Failure;
use crate::telemetry::request_log::{Names, shortened};
use crate::testing::state::faults::Seen;
use ottla_base::errors::KafkaError;
use ottla_diagnostics::Cause;
use ottla_diagnostics::retries::{Attempt, Kind};
use ottla_net::time::Instant;
use std::time::Duration;

/// Returns the cause if the request's only error is one that correct clients get, and retry.
pub(super) fn retriable_cause(api: &Api, context: &RequestContext, seen: &Seen) -> Option<Cause> {
    use KafkaError::{ConcurrentTransactions, LeaderNotAvailable, UnknownTopicOrPartition};
    let [code] = &seen.errors[..] else { return None };
    let cause = match (api.name, KafkaError::from_code(*code)?) {
        ("Metadata", UnknownTopicOrPartition | LeaderNotAvailable) if were_hidden(context, &seen.names) => {
            "like Kafka, the broker returns this error while it auto-creates a topic. Most clients retry, but KafkaJS \
             and kafka-go can fail. Create the topic before its first use"
        }
        (_, ConcurrentTransactions) => {
            "like Kafka, the broker returns this error until the previous transaction has ended. The client must retry"
        }
        _ => return None,
    };
    Some(Cause::Stated(cause.to_owned()))
}

/// Whether all topics that have failed in the request were being auto-created.
fn were_hidden(context: &RequestContext, names: &Names) -> bool {
    let node = context.node();
    // The clock is read last and rounded up, so that the period includes the request's arrival.
    let now = Instant::now();
    let period = Duration::from_millis(node.clock.now().mono_ms.saturating_sub(context.received.mono_ms) + 1);
    !names.topics.is_empty() && names.topics.iter().all(|topic| node.creating.hidden.has_hidden(topic, period, now))
}

pub(super) fn await_success(api: &Api, context: &RequestContext, names: &Names, failure: Failure) {
    with_attempt(api, context, names, |attempt| {
        context.node().rejections.with_retries(|it| it.on_failure(attempt, failure))
    });
}

pub(super) fn note_success(api: &Api, context: &RequestContext, names: &Names) {
    let node = context.node();
    // Clients send this request, and its retries, to any node.
    if api.name == "Metadata" && node.is_tapped() && node.metadata.image().brokers().nth(1).is_some() {
        let (kind, client_id, user) =
            (api.name.to_owned(), shortened(context.client_id()), super::user_of(context.caller()));
        node.list_success(Failure { kind, names: names.clone(), client_id, user, ..Failure::default() }.to_string());
    }
    if node.rejections.has_retries() {
        with_attempt(api, context, names, |attempt| node.resolve_failures(attempt));
    }
}

/// Does nothing unless the node lists its failed requests.
fn with_attempt(api: &Api, context: &RequestContext, names: &Names, record: impl FnOnce(Attempt<'_>)) {
    if context.node().is_tapped() {
        let has_more = names.more;
        let kinds = [
            (Kind::Topic, &names.topics),
            (Kind::Group, &names.groups),
            (Kind::TransactionalId, &names.transactional_ids),
        ];
        let names = Vec::from_iter(kinds.iter().flat_map(|(kind, names)| names.iter().map(|name| (*kind, &**name))));
        record(Attempt { client_id: &shortened(context.client_id()), api: api.name, names: &names, has_more });
    }
}
