//! Strimzi's OAuth classes (strimzi-kafka-oauth 0.18), known by their names.
//!
//! `options` has the table of all `oauth.*` options and their sources. `validator` is a listener's side: it has `claims` judge
//! what a signed token or `introspection` says. `login` gets a client's tokens. `endpoint` makes the requests of both.
//!
//! Invariant: an option that would refuse a token in Strimzi refuses it here, or stops the start.
//!
//! Deliberately absent: JsonPath beyond plain paths, OAuth over PLAIN, and Strimzi's authorizers and metrics.

mod claims;
mod endpoint;
mod introspection;
pub(super) mod login;
mod options;
#[cfg(test)]
mod tests;
mod validator;

pub use introspection::Inquiry;
pub(super) use introspection::Reply;
pub(crate) use options::variables;
pub(super) use validator::Validator;

/// It names users as Kafka's own does. What it adds to a principal is for Strimzi's authorizers.
pub const PRINCIPAL_BUILDER: &str = "io.strimzi.kafka.oauth.server.OAuthKafkaPrincipalBuilder";

const LOGGER: &str = "io.strimzi.kafka.oauth.server.JaasServerOauthValidatorCallbackHandler";
