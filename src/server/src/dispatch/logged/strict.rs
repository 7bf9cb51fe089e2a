//! Attributes errors to `--strict`, and withdraws the retriable ones when their client succeeds.

use crate::request::context::{Api, RequestContext};
use crate::telemetry::failed_requests::Failure;
use crate::telemetry::request_log::{Names, shortened};
use crate::testing::state::faults::Seen;
use ottla_base::errors::KafkaError;
use ottla_base::ids::{CONSUMER_OFFSETS_TOPIC, SHARE_GROUP_STATE_TOPIC, TRANSACTION_STATE_TOPIC};
use ottla_diagnostics::Cause;
use ottla_diagnostics::retries::{Attempt, Kind};
use ottla_diagnostics::strict::{self, FirstUse};
use ottla_net::time::Instant;
use std::time::Duration;

/// Returns the cause if the request's only error is one that strict mode returns to correct clients.
pub(super) fn retriable_cause(api: &Api, context: &RequestContext, seen: &Seen) -> Option<Cause> {
    let (node, names) = (context.node(), &seen.names);
    let ([code], true) = (&seen.errors[..], node.config.strictness().is_strict()) else { return None };
    // The clock is read last and rounded up, so that the period includes the request's arrival.
    let now = Instant::now();
    let period = Duration::from_millis(node.clock.now().mono_ms.saturating_sub(context.received.mono_ms) + 1);
    let first_use = &node.creating.first_use;
    let was_hidden = |topic: &str| first_use.has_hidden_topic(topic, period, now);
    let cause = strict::retriable_cause(api.name, KafkaError::from_code(*code)?, |what| match what {
        FirstUse::Topics => !names.topics.is_empty() && names.topics.iter().all(|topic| was_hidden(topic)),
        FirstUse::Coordinator if !names.groups.is_empty() => was_hidden(CONSUMER_OFFSETS_TOPIC),
        FirstUse::Coordinator if !names.transactional_ids.is_empty() => was_hidden(TRANSACTION_STATE_TOPIC),
        FirstUse::Coordinator => was_hidden(SHARE_GROUP_STATE_TOPIC),
        FirstUse::ProducerIds => first_use.has_hidden_producer_ids(period, now),
    });
    cause.map(Cause::Stated)
}

pub(super) fn possible_rules(api: &Api, context: &RequestContext, error: KafkaError) -> Option<String> {
    let rules = strict::possible_rules(api.name, error, context.node().config.strictness())?;
    Some(format!("possibly because of the --strict rule {rules}"))
}

pub(super) fn await_success(api: &Api, context: &RequestContext, names: &Names, failure: Failure) {
    with_attempt(api, context, names, |attempt| {
        context.node().rejections.with_retries(|it| it.on_failure(attempt, failure))
    });
}

pub(super) fn note_success(api: &Api, context: &RequestContext, names: &Names) {
    let node = context.node();
    // Clients send these requests, and their retries, to any node.
    if node.config.strictness().is_strict()
        && matches!(api.name, "Metadata" | "FindCoordinator" | "InitProducerId")
        && node.is_tapped()
        && node.metadata.image().brokers().nth(1).is_some()
    {
        let (kind, client_id, user) =
            (api.name.to_owned(), shortened(context.client_id()), super::user_of(context.caller()));
        node.list_success(Failure { kind, names: names.clone(), client_id, user, ..Failure::default() }.to_string());
    }
    if node.rejections.has_retries() {
        with_attempt(api, context, names, |attempt| node.resolve_failures(attempt));
    }
}

/// Does nothing unless the node is strict and lists its failed requests.
fn with_attempt(api: &Api, context: &RequestContext, names: &Names, record: impl FnOnce(Attempt<'_>)) {
    if context.node().config.strictness().is_strict() && context.node().is_tapped() {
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
