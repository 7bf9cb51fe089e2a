//! The schema registry on a secured node: whose logins it accepts, and who can stop its changes.

use super::stored::{alter, certificate, write_store};
use super::*;
use crate::node::admin_listener::send;
use crate::node::groups::join_request;
use base64::Engine;
use base64::engine::general_purpose::{STANDARD, URL_SAFE_NO_PAD};
use kafka_protocol::messages::alter_user_scram_credentials_request::{
    ScramCredentialDeletion, ScramCredentialUpsertion,
};
use ottla_base::scram::ScramMechanism;
use serde_json::json;

const MODULES: &str = "org.apache.kafka.common.security";

struct Registry {
    broker: Broker,
    url: String,
    _dir: tempfile::TempDir,
}

impl Registry {
    fn with(settings: &[&str]) -> Registry {
        let dir = tempfile::tempdir().unwrap();
        let (file, mut options) = (dir.path().join("registry"), Broker::options(dir.path(), settings));
        (options.schema_registry, options.schema_registry_file) = (Some("0".into()), Some(file.clone()));
        let broker = Broker::of(options);
        Registry { broker, url: std::fs::read_to_string(file).unwrap().trim().to_owned(), _dir: dir }
    }

    /// Starts a node with further listeners. PLAIN has one user, who is named like the listener in lower case, and
    /// OAUTHBEARER has no validator.
    fn with_listeners(listeners: &[(&str, &str)], more: &[&str]) -> Registry {
        let mut bound = "listeners=PLAINTEXT://127.0.0.1:0,CONTROLLER://127.0.0.1:0".to_owned();
        let mut protocols = "listener.security.protocol.map=PLAINTEXT:PLAINTEXT,CONTROLLER:PLAINTEXT".to_owned();
        let mut settings = vec!["connection.failed.authentication.delay.ms=0".to_owned()];
        for (name, mechanism) in listeners {
            bound += &format!(",{name}://127.0.0.1:0");
            protocols += &format!(",{name}:SASL_PLAINTEXT");
            let name = name.to_lowercase();
            let plain = format!("{MODULES}.plain.PlainLoginModule required user_{name}={name};");
            let tokens = format!("{MODULES}.oauthbearer.OAuthBearerLoginModule required;");
            settings.push(format!("listener.name.{name}.sasl.enabled.mechanisms={mechanism}"));
            settings.push(format!("listener.name.{name}.plain.sasl.jaas.config={plain}"));
            settings.push(format!("listener.name.{name}.oauthbearer.sasl.jaas.config={tokens}"));
        }
        settings.extend([bound, protocols]);
        Registry::with(&Vec::from_iter(settings.iter().map(String::as_str).chain(more.iter().copied())))
    }

    /// Returns the status and the complete response. The status is 0 if the connection was closed.
    fn send(&self, line: &str, authorization: &str, body: &str) -> (u16, String) {
        let request = format!(
            "{line} HTTP/1.1\r\nHost: localhost\r\nConnection: close\r\nAuthorization: {authorization}\r\n\
             Content-Type: application/json\r\nContent-Length: {}\r\n\r\n{body}",
            body.len()
        );
        let response = send(self.url.strip_prefix("http://").unwrap().parse().unwrap(), &request);
        (response.get(9..12).map_or(0, |status| status.parse().unwrap()), response)
    }

    fn status(&self, authorization: &str) -> u16 {
        self.send("GET /schemas/types", authorization, "").0
    }

    /// Registers a schema under a new subject.
    fn register(&self) -> (u16, String) {
        let line = format!("POST /subjects/{}/versions", unique("subject"));
        self.send(&line, &password("admin"), &json!({ "schema": "\"long\"" }).to_string())
    }

    fn allow(&self, user: &str, operation: Operation, kind: ResourceType, name: &str) {
        let metadata = &self.broker.node().unwrap().node().metadata;
        let before = metadata.image().acl_count();
        add(&self.broker, &[acl(Permission::Allow, user, operation, kind, name)]);
        wait_for("the ACL", || metadata.image().acl_count() > before);
    }

    fn join_as_registry(&self, user: &str, group: &str) {
        let mut client = connect_as(&self.broker, user);
        find_coordinator(&mut client, group);
        let request = join_request(group, "", &["v0"]).with_protocol_type(s("sr"));
        let request = request.with_session_timeout_ms(1_800_000).with_rebalance_timeout_ms(1_800_000);
        assert_eq!(client.call(&request, 3).error_code, 0);
    }
}

fn password(user: &str) -> String {
    format!("Basic {}", STANDARD.encode(format!("{user}:{user}")))
}

fn unsigned_token() -> String {
    let claims = json!({ "sub": "admin", "iat": now_ms() / 1000 - 60, "exp": now_ms() / 1000 + 3600 });
    let [header, claims] = [json!({ "alg": "none" }), claims].map(|it| URL_SAFE_NO_PAD.encode(it.to_string()));
    format!("Bearer {header}.{claims}.")
}

#[test]
fn a_scram_password_that_was_used_is_rejected_once_it_is_changed_or_deleted() {
    let registry = Registry::with(SETTINGS);
    let (metadata, hash) = (&registry.broker.node().unwrap().node().metadata, ScramMechanism::Sha256);
    let stored_key = || metadata.image().scram_credential(hash.type_id(), "sam").map(|it| it.stored_key.clone());
    let change = |request: AlterUserScramCredentialsRequest| {
        let before = stored_key();
        assert_eq!(connect_as(&registry.broker, "admin").call(&request, 0).results[0].error_code, 0);
        wait_for("the credential", || stored_key() != before);
    };
    let set = |password: &str| {
        let user = ScramCredentialUpsertion::default().with_name(s("sam")).with_mechanism(hash.type_id());
        let salted = hash.salted_password(password, b"salt", 4096);
        let user = user.with_iterations(4096).with_salt(b"salt".to_vec().into()).with_salted_password(salted.into());
        change(AlterUserScramCredentialsRequest::default().with_upsertions(vec![user]));
    };
    let status = |password: &str| registry.status(&format!("Basic {}", STANDARD.encode(format!("sam:{password}"))));
    set("first");
    assert_eq!(["first", "first", "second"].map(status), [200, 200, 401]);
    set("second");
    assert_eq!(["first", "second", "second"].map(status), [401, 200, 200]);
    let deletion = ScramCredentialDeletion::default().with_name(s("sam")).with_mechanism(hash.type_id());
    change(AlterUserScramCredentialsRequest::default().with_deletions(vec![deletion]));
    assert_eq!(["first", "second"].map(status), [401, 401]);
}

#[test]
fn a_group_stops_changes_only_if_all_who_may_join_it_may_write_the_schemas() {
    let registry = Registry::with(SETTINGS);
    registry.allow("alice", Operation::Read, ResourceType::Group, "tenant-app");
    registry.join_as_registry("alice", "tenant-app");
    // The first change creates the topic, and takes another path than later ones.
    assert_eq!([registry.register().0, registry.register().0], [200, 200]);
    // No ACL lets anyone join this group, as after a member's ACL was removed.
    registry.join_as_registry("admin", "revoked");
    assert_eq!(registry.register().0, 200);

    registry.allow("bob", Operation::Read, ResourceType::Group, "their-registry");
    registry.allow("bob", Operation::Write, ResourceType::Topic, "_schemas");
    registry.join_as_registry("bob", "their-registry");
    let (status, response) = registry.register();
    assert!(status == 500 && response.contains("Another schema registry"), "{response}");
    assert!(!response.contains("their-registry") && !response.contains("tenant-app"), "{response}");

    registry.allow("*", Operation::Read, ResourceType::Group, "*");
    assert_eq!(registry.register().0, 200);
}

#[test]
fn the_configured_group_stops_changes_whoever_may_join_it() {
    for (setting, ignored, counted) in
        [(&[][..], "theirs", "schema-registry"), (&["schema.registry.group.id=theirs"], "schema-registry", "theirs")]
    {
        let registry = Registry::with(&[SETTINGS, setting].concat());
        registry.allow("alice", Operation::Read, ResourceType::Group, "*");
        registry.join_as_registry("alice", ignored);
        assert_eq!(registry.register().0, 200);
        registry.join_as_registry("admin", counted);
        let (status, response) = registry.register();
        assert!(status == 500 && response.contains("Another schema registry"), "{response}");
    }
}

#[test]
fn passwords_outrank_unsigned_tokens_whatever_the_names_and_the_order() {
    for listeners in [
        [("BENCH", "OAUTHBEARER"), ("CLIENT", "PLAIN")],
        [("CLIENT", "PLAIN"), ("TRIAL", "OAUTHBEARER")],
        [("BENCH", "PLAIN,OAUTHBEARER"), ("CLIENT", "PLAIN")],
    ] {
        let registry = Registry::with_listeners(&listeners, &[]);
        let statuses = [password("client"), unsigned_token()].map(|it| registry.status(&it));
        assert_eq!(statuses, [200, 401], "{listeners:?}");
    }
}

#[test]
fn among_equal_listeners_the_configured_one_is_used_and_otherwise_the_first() {
    for ([first, second], setting, expected) in [
        (["A", "B"], &[][..], [200, 401]),
        (["B", "A"], &[], [401, 200]),
        (["A", "B"], &["schema.registry.listener.name=b"], [401, 200]),
        (["A", "B"], &["schema.registry.listener.name=CONTROLLER"], [0, 0]),
    ] {
        let registry = Registry::with_listeners(&[(first, "PLAIN"), (second, "PLAIN")], setting);
        let statuses = ["a", "b"].map(|user| registry.status(&password(user)));
        assert_eq!(statuses, expected, "{first}, {second}, {setting:?}");
        let (code, text) = alter(&mut registry.broker.connect(), &[("schema.registry.listener.name", "A")]);
        assert!(code != 0 && text.contains("Cannot update these configs dynamically"), "{text}");
    }
}

#[test]
fn a_required_certificate_outranks_an_earlier_listener_with_passwords_and_tls() {
    let dir = tempfile::tempdir().unwrap();
    let store = write_store(dir.path(), "store.pem");
    let trusted = dir.path().join("trusted.pem");
    std::fs::write(&trusted, certificate(&store)).unwrap();
    let settings = [
        "listener.security.protocol.map=PLAINTEXT:PLAINTEXT,CONTROLLER:PLAINTEXT,A:SASL_SSL,B:SSL",
        "ssl.keystore.type=PEM",
        &format!("ssl.keystore.location={store}"),
        "ssl.truststore.type=PEM",
        &format!("ssl.truststore.location={}", trusted.display()),
        "listener.name.b.ssl.client.auth=required",
    ];
    let registry = Registry::with_listeners(&[("A", "PLAIN"), ("B", "PLAIN")], &settings);
    let port: u16 = registry.url.strip_prefix("https://localhost:").unwrap().parse().unwrap();
    let address = ([127, 0, 0, 1], port).into();
    let is_served = |address| super::stored::is_served_with(address, &certificate(&store));
    assert!(is_served(registry.broker.node().unwrap().addresses_of("A")[0]));
    // Without the need for a certificate, the port would respond to this request with an HTTP error.
    assert!(!is_served(address));
}

#[test]
fn unsigned_tokens_with_a_certificate_do_not_outrank_passwords() {
    let dir = tempfile::tempdir().unwrap();
    let store = write_store(dir.path(), "store.pem");
    let trusted = dir.path().join("trusted.pem");
    std::fs::write(&trusted, certificate(&store)).unwrap();
    let settings = [
        "listener.security.protocol.map=PLAINTEXT:PLAINTEXT,CONTROLLER:PLAINTEXT,A:SASL_SSL,B:SASL_PLAINTEXT",
        "ssl.keystore.type=PEM",
        &format!("ssl.keystore.location={store}"),
        "ssl.truststore.type=PEM",
        &format!("ssl.truststore.location={}", trusted.display()),
        "listener.name.a.ssl.client.auth=required",
    ];
    let registry = Registry::with_listeners(&[("A", "OAUTHBEARER"), ("B", "PLAIN")], &settings);
    assert_eq!([password("b"), unsigned_token()].map(|it| registry.status(&it)), [200, 401]);
}
