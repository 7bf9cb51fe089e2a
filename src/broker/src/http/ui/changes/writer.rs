//! The one place through which the UI's changes pass.
//!
//! The request has the user's name and address, and the client id `ottla-ui`. Injected faults do not affect it.
//! Another broker accepts it only on the inter-broker listener, and only if its release supports `--ui-write`.
//!
//! Invariant: a change is a Kafka request, or a call of the schema registry, with the permissions of the user.

use crate::as_user;
use crate::http::{HttpResult, Rejection, User, schema_registry};
use hyper::StatusCode;
use ottla_base::errors::{ApiError, KafkaError};
use ottla_base::ids::{Uuid, uuid_from_text};
use ottla_client::{Request, StrBytes};
use ottla_metadata::TopicImage;
use ottla_metadata::acl::{Operation, Resource};
use ottla_registry::call::Call;
use ottla_server::access::authorization::OneLine;
use ottla_server::node::Node;
use serde_json::Value;
use std::sync::Arc;

/// How long a request may wait for the controller or for followers.
pub(super) const TIMEOUT_MS: i32 = 10_000;
/// The status of a change that has failed, but may have taken effect.
pub(crate) const IN_DOUBT: StatusCode = StatusCode::GATEWAY_TIMEOUT;
pub(super) const NOT_CONFIRMED: &str = "The change was not confirmed, but may have been made";

pub(super) struct Writer<'a> {
    pub node: &'a Arc<Node>,
    pub user: &'a User,
}

impl<'a> Writer<'a> {
    /// Returns a writer, or fails if the web UI is read-only. Waits while the test controls are blocking client
    /// requests.
    pub(super) async fn admit(node: &'a Arc<Node>, user: &'a User) -> HttpResult<Writer<'a>> {
        if !node.testing.ui_writes {
            return Err(Rejection::forbidden("the web UI is read-only: changes need --ui-write or --test-controls"));
        }
        if let Some(controls) = &node.testing.controls {
            controls.released().await;
        }
        Ok(Writer { node, user })
    }

    /// Sends a request as the user. `what` is the prefix of an error message.
    pub(super) async fn send<R: Request>(
        &self,
        what: &str,
        broker: i32,
        request: &R,
        version: i16,
    ) -> HttpResult<R::Response> {
        let asked = as_user::ask(self.node, self.user.caller(), broker, request, version).await;
        asked.map_err(|error| rejected(what, &error))
    }

    pub(super) async fn call_registry(&self, target: String, body: &Value) -> HttpResult {
        if !self.node.schemas.is_in_use() {
            return Err(Rejection::conflict("there is no schema registry: it needs --schema-registry"));
        }
        let call = Call { method: "POST".to_owned(), target, body: body.to_string().into() };
        schema_registry::checked(
            &schema_registry::respond_to_user(self.node, self.user, as_user::CLIENT_ID, &call).await,
        )
    }

    /// Returns the topic that the web UI showed, and rejects a recreated topic of the same name.
    pub(super) fn topic(&self, name: &str, id: Uuid) -> HttpResult<Arc<TopicImage>> {
        self.user.authorize(Operation::Describe, Resource::Topic(name))?;
        match self.node.metadata.latest().topic(name) {
            Some(topic) if topic.id == id => Ok(Arc::clone(topic)),
            Some(_) => {
                Err(Rejection::conflict(format!("{name} has been deleted and created again since it was shown")))
            }
            None => Err(Rejection::missing(format!("there is no topic {name:?}"))),
        }
    }

    /// Logs what the audit log does not have: a produced record, or a change that may not have been made.
    pub(super) fn log(&self, change: &str) {
        let caller = self.user.caller();
        let user = caller.principal.to_string();
        tracing::info!("{} at {} has used the web UI to {}", OneLine(&user), caller.address, OneLine(change));
    }
}

pub(super) fn topic_id(value: &Value) -> Option<Uuid> {
    uuid_from_text(value.as_str()?)
}

/// Turns the error code and the message of a response into a result.
pub(crate) fn checked(what: &str, code: i16, message: Option<&StrBytes>) -> HttpResult<()> {
    match KafkaError::from_code(code).unwrap_or(KafkaError::UnknownServerError) {
        KafkaError::None => Ok(()),
        error => Err(rejected(what, &ApiError { error, message: message.map(ToString::to_string) })),
    }
}

pub(super) fn rejected(what: &str, ApiError { error, message }: &ApiError) -> Rejection {
    use KafkaError::*;
    let status = match error {
        TopicAuthorizationFailed | GroupAuthorizationFailed | ClusterAuthorizationFailed => StatusCode::FORBIDDEN,
        RequestTimedOut | NetworkException | NotEnoughReplicasAfterAppend | UnknownServerError => IN_DOUBT,
        // These are also the responses of a node that has appended the change, and then lost its role or its disk.
        NotLeaderOrFollower | NotCoordinator | CoordinatorNotAvailable | NotController | KafkaStorageError => IN_DOUBT,
        error if error.is_retriable() => StatusCode::SERVICE_UNAVAILABLE,
        _ => StatusCode::CONFLICT,
    };
    let what = if status == IN_DOUBT { NOT_CONFIRMED } else { what };
    let why = message.as_deref().filter(|it| !it.is_empty()).unwrap_or(error.default_message());
    Rejection::new(status, format!("{what}. {why} ({})", error.name()))
}

/// Returns the error that the handler would return for a missing permission on a topic.
pub(super) fn topic_denied(what: &str, why: String) -> Rejection {
    rejected(what, &ApiError { error: KafkaError::TopicAuthorizationFailed, message: Some(why) })
}

/// Returns the error for a response that is missing the expected result.
pub(crate) fn missing_result(what: &str) -> Rejection {
    rejected(what, &ApiError::bare(KafkaError::UnknownServerError))
}
