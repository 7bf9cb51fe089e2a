//! Authentication and authorization at a running node. Stock clients, key stores and clusters are in the suite
//! `security`, each API's permissions in `rights`.

mod keytabs;
mod logins;
mod metrics;
mod nodes;
mod oracle;
mod provider;
mod registry;
mod rights;
mod stored;
mod tokens;
mod unauthorized;

use crate::harness::client::Client;
use crate::harness::fixture::*;
use kafka_protocol::messages::create_acls_request::AclCreation;
use kafka_protocol::messages::*;
use ottla_metadata::acl::{Operation, Permission, ResourceType};
use ottla_net::time::MovableClock;
use ottla_security::{JavaOptions, Keys, sasl};

/// The SASL/PLAIN users of the listener named PLAINTEXT.
pub(crate) const PLAIN_USERS: &str = "listener.name.plaintext.plain.sasl.jaas.config=org.apache.kafka.common.security.plain.PlainLoginModule required \
    username=admin password=admin user_admin=admin user_alice=alice user_bob=bob;";

pub(crate) const SETTINGS: &[&str] = &[
    PLAIN_USERS,
    "listener.name.plaintext.scram-sha-256.sasl.jaas.config=org.apache.kafka.common.security.scram.ScramLoginModule required;",
    "listener.name.plaintext.oauthbearer.sasl.jaas.config=org.apache.kafka.common.security.oauthbearer.OAuthBearerLoginModule required;",
    "listener.security.protocol.map=CONTROLLER:PLAINTEXT,PLAINTEXT:SASL_PLAINTEXT",
    "sasl.enabled.mechanisms=PLAIN,SCRAM-SHA-256,OAUTHBEARER",
    "sasl.mechanism.inter.broker.protocol=PLAIN",
    "inter.broker.listener.name=PLAINTEXT",
    "connection.failed.authentication.delay.ms=0",
    "authorizer.class.name=org.apache.kafka.metadata.authorizer.StandardAuthorizer",
    "super.users=User:admin",
    "delegation.token.secret.key=key",
    // Tests advance the clock by hours, which must not close idle connections.
    crate::node::clock::NEVER_IDLE,
];

fn with_guarded(more: &[&str], test: impl FnOnce(&Broker, &MovableClock)) {
    crate::node::clock::with_clock(&[SETTINGS, more].concat(), test);
}

pub(crate) fn handshake(client: &mut Client, mechanism: &str, version: i16) -> SaslHandshakeResponse {
    client.call(&SaslHandshakeRequest::default().with_mechanism(s(mechanism)), version)
}

pub(crate) fn authenticate(client: &mut Client, message: impl Into<Vec<u8>>) -> SaslAuthenticateResponse {
    client.call(&SaslAuthenticateRequest::default().with_auth_bytes(message.into().into()), 2)
}

/// Logs in with these JAAS options, and returns the last response.
pub(crate) fn log_in(client: &mut Client, mechanism: &str, options: &str) -> SaslAuthenticateResponse {
    let jaas = format!("org.apache.kafka.common.security.plain.PlainLoginModule required {options};");
    let keys = Keys::new(
        [("sasl.mechanism".into(), mechanism.into()), ("sasl.jaas.config".into(), jaas)].into(),
        JavaOptions::default(),
    );
    let (mut attempt, mut response) =
        (sasl::Client::new(&keys, "sasl.mechanism").unwrap().begin(), SaslAuthenticateResponse::default());
    assert_eq!(handshake(client, mechanism, 1).error_code, 0);
    while response.error_code == 0
        && let Some(message) = attempt.step(&response.auth_bytes, now_ms()).unwrap()
    {
        response = authenticate(client, message);
    }
    response
}

fn plain(client: &mut Client, user: &str) -> SaslAuthenticateResponse {
    log_in(client, "PLAIN", &format!("username={user} password={user}"))
}

fn connect_as(broker: &Broker, user: &str) -> Client {
    connect_at(broker.address, user)
}

pub(crate) fn connect_at(address: std::net::SocketAddr, user: &str) -> Client {
    let mut client = Client::connect(address);
    assert_eq!(plain(&mut client, user).error_code, 0);
    client
}

/// An entry for a literal name, from every host.
pub(crate) fn acl(
    permission: Permission,
    user: &str,
    operation: Operation,
    on: ResourceType,
    name: &str,
) -> AclCreation {
    let entry = AclCreation::default()
        .with_principal(s(&format!("User:{user}")))
        .with_host(s("*"))
        .with_operation(operation.code());
    entry
        .with_permission_type(permission.code())
        .with_resource_type(on.code())
        .with_resource_name(s(name))
        .with_resource_pattern_type(3)
}

fn add(broker: &Broker, acls: &[AclCreation]) {
    let results =
        connect_as(broker, "admin").call(&CreateAclsRequest::default().with_creations(acls.to_vec()), 3).results;
    assert!(results.len() == acls.len() && results.iter().all(|result| result.error_code == 0), "{results:?}");
}

/// Whether a request is answered, and the connection not closed instead.
fn is_served(client: &mut Client) -> bool {
    client.send(&MetadataRequest::default(), 12);
    !client.is_closed()
}
