//! The failed requests of a test's report. The test controls keep a list, and `ottla run` builds the same list from the
//! log, so every change goes to both.

use super::Node;
use crate::telemetry::failed_requests::{
    CauseText, Failure, LOGGER, REGISTRY_API, RESOLVED_START, Repeated, SUCCESS_START, Successes,
};
use crate::telemetry::request_log::shortened;
use ottla_diagnostics::retries::{Attempt, Kind};
use ottla_registry::call::{Call, Reply};
use ottla_registry::outcome::Outcome;

impl Node {
    /// Adds a failure to the list of the test controls. The caller logs it, because the log may say more.
    pub(crate) fn list_failure(&self, failure: Failure) {
        if let Some(controls) = &self.testing.controls {
            let last = self.clock.now().wall_ms;
            controls.failed.lock().add(Repeated { kind: failure.kind.clone(), what: failure, count: 1, last });
        }
    }

    /// Withdraws the failures that were waiting for this success.
    pub(crate) fn resolve_failures(&self, success: Attempt<'_>) {
        let resolved = self.rejections.with_retries(|retries| retries.on_success(success));
        for failure in resolved {
            self.testing.controls.iter().for_each(|controls| controls.failed.lock().remove(|it| *it == failure));
            tracing::debug!(target: LOGGER, "{RESOLVED_START}{}", Failure { cause: None, ..failure });
        }
    }

    /// Keeps a success for the report, which compares it with the failures of the other nodes.
    pub(crate) fn list_success(&self, success: String) {
        tracing::debug!(target: LOGGER, "{SUCCESS_START}{success}");
        self.rejections.successes.lock().insert(success, self.clock.now().wall_ms);
    }

    pub fn listed_successes(&self) -> Successes<i64> {
        self.rejections.successes.lock().clone()
    }

    /// Starts a new list, at a reset. The next test's successes do not resolve the failures of this one.
    pub fn forget_failures(&self) {
        self.rejections.with_retries(|retries| *retries = Default::default());
        *self.rejections.successes.lock() = Successes::default();
        self.testing.controls.iter().for_each(|controls| *controls.failed.lock() = Default::default());
    }

    /// Records a client's call to the schema registry. The call's body is not needed.
    pub fn note_registry_call(&self, call: &Call, reply: &Reply) {
        self.testing.observer.iter().for_each(|observer| observer.activity().on_registry_call());
        if !self.is_tapped() {
            return;
        }
        let outcome = Outcome::of(call, reply);
        let subject = outcome.subject().map(shortened);
        let names = Vec::from_iter(subject.iter().map(|subject| (Kind::Subject, subject.as_str())));
        let attempt = Attempt { client_id: "", api: REGISTRY_API, names: &names, has_more: false };
        if outcome.is_registration() {
            self.resolve_failures(attempt);
        }
        let Some(rejection) = &outcome.rejection else { return };
        let mut failure = Failure {
            api: REGISTRY_API.to_owned(),
            error: rejection.code.to_string(),
            kind: format!("The schema registry rejected {} with status {}", outcome.action(), reply.status),
            reason: subject.as_ref().map(|subject| format!("subject {subject:?}")).or_else(|| outcome.schema_key()),
            cause: Some(CauseText::of(&rejection.message)),
            ..Failure::default()
        };
        outcome.owner().into_iter().for_each(|resource| failure.names.note(resource));
        tracing::debug!(target: LOGGER, "{failure}");
        // The message may name anything, so it cannot be filtered by a reader's permissions.
        failure.cause.take_if(|_| self.security.authorization.is_some());
        self.list_failure(failure.clone());
        if outcome.is_miss() {
            self.rejections.with_retries(|retries| retries.on_failure(attempt, failure));
        }
    }
}
