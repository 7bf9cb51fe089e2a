//! Dynamic TLS and SASL settings: their variables, and the behaviour when a value cannot be applied.

use super::*;
use kafka_protocol::messages::describe_configs_request::DescribeConfigsResource;
use kafka_protocol::messages::incremental_alter_configs_request::{AlterConfigsResource, AlterableConfig};
use ottla_broker::boot::Options;
use ottla_security::tls;
use std::io::{Read, Write};
use std::net::{SocketAddr, TcpListener, TcpStream};
use std::path::Path;

const JAAS: &str = "listener.name.login.plain.sasl.jaas.config";
const PROVIDERS: &str = "org.apache.kafka.common.config.provider";
const INVALID_REQUEST: i16 = 42;

fn users(options: &str) -> String {
    format!("org.apache.kafka.common.security.plain.PlainLoginModule required {options};")
}

/// Writes a key store with a new key, and returns its path.
pub(super) fn write_store(dir: &Path, name: &str) -> String {
    let (own, path) = (rcgen::generate_simple_self_signed(["localhost".to_owned()]).unwrap(), dir.join(name));
    std::fs::write(&path, own.signing_key.serialize_pem() + &own.cert.pem()).unwrap();
    path.display().to_string()
}

/// A node with the listeners PLAINTEXT, LOGIN and WEB. The last has `store.pem`, and LOGIN the users alice and gone.
fn options(dir: &Path, more: &[&str]) -> Options {
    let own = [
        "listeners=PLAINTEXT://127.0.0.1:0,CONTROLLER://127.0.0.1:0,LOGIN://127.0.0.1:0,WEB://127.0.0.1:0",
        "listener.security.protocol.map=PLAINTEXT:PLAINTEXT,CONTROLLER:PLAINTEXT,LOGIN:SASL_PLAINTEXT,WEB:SSL",
        "connection.failed.authentication.delay.ms=0",
        "sasl.enabled.mechanisms=PLAIN",
        &format!("{JAAS}={}", users("user_alice=alice user_gone=gone")),
        "ssl.keystore.type=PEM",
        &format!("ssl.keystore.location={}", dir.join("store.pem").display()),
    ];
    Broker::options(dir, &[&own, more].concat())
}

fn address(broker: &Broker, listener: &str) -> SocketAddr {
    broker.node().unwrap().addresses_of(listener)[0]
}

/// Alters settings of broker 1. An empty value removes one.
pub(super) fn alter(client: &mut Client, changes: &[(&str, &str)]) -> (i16, String) {
    let change = |(key, value): &(&str, &str)| {
        let change = AlterableConfig::default().with_name(s(key)).with_value(Some(s(value)));
        change.with_config_operation(value.is_empty().into())
    };
    let resource = AlterConfigsResource::default().with_resource_type(4).with_resource_name(s("1"));
    let resource = resource.with_configs(changes.iter().map(change).collect());
    let response = client.call(&IncrementalAlterConfigsRequest::default().with_resources(vec![resource]), 1);
    (response.responses[0].error_code, response.responses[0].error_message.as_deref().unwrap_or_default().to_owned())
}

fn set(broker: &Broker, changes: &[(&str, &str)]) {
    assert_eq!(alter(&mut broker.connect(), changes), (0, String::new()), "{changes:?}");
}

fn logs_in(address: SocketAddr, user: &str, password: &str) -> bool {
    let mut client = Client::connect(address);
    assert_eq!(handshake(&mut client, "PLAIN", 1).error_code, 0);
    authenticate(&mut client, format!("\0{user}\0{password}")).error_code == 0
}

/// Whether a client without a certificate that trusts the certificate in `store` is answered.
pub(super) fn is_served_with(address: SocketAddr, store: &str) -> bool {
    let trust = [("ssl.truststore.type", "PEM"), ("ssl.truststore.certificates", store)];
    let keys = Keys::new(trust.map(|(key, value)| (key.to_owned(), value.to_owned())).into(), JavaOptions::default());
    let config = tls::Client::new(&keys).unwrap().config();
    let session = rustls::ClientConnection::new(config, tls::server_name("localhost").unwrap()).unwrap();
    let mut stream = rustls::StreamOwned::new(session, TcpStream::connect(address).unwrap());
    stream
        .write_all(&crate::harness::client::frame(18, 0, 1, &[]))
        .and_then(|()| stream.read_exact(&mut [0; 4]))
        .is_ok()
}

pub(super) fn certificate(path: &str) -> String {
    let text = std::fs::read_to_string(path).unwrap();
    text[text.find("-----BEGIN CERTIFICATE").unwrap()..].to_owned()
}

#[test]
fn a_login_on_an_open_connection_is_checked_against_the_current_settings() {
    const MECHANISMS: &str = "listener.name.login.sasl.enabled.mechanisms";
    let dir = tempfile::tempdir().unwrap();
    write_store(dir.path(), "store.pem");
    let scram = "listener.name.login.scram-sha-256.sasl.jaas.config=\
                 org.apache.kafka.common.security.scram.ScramLoginModule required;";
    let broker = Broker::of(options(dir.path(), &["connections.max.reauth.ms=3600000", scram]));
    let login = address(&broker, "LOGIN");
    let [mut removed, mut waiting] = [(); 2].map(|()| connect_at(login, "gone"));
    let [mut old_password, mut new_password, mut disabled] = [(); 3].map(|()| connect_at(login, "alice"));
    for client in [&mut waiting, &mut new_password] {
        assert_eq!(handshake(client, "PLAIN", 1).error_code, 0);
    }

    set(&broker, &[(JAAS, &users("user_alice=new"))]);
    wait_for("the new password", || logs_in(login, "alice", "new"));
    assert!(is_served(&mut removed), "the current session continues");
    assert_eq!((plain(&mut removed, "gone").error_code, removed.is_closed()), (58, true));
    assert_eq!((authenticate(&mut waiting, "\0gone\0gone").error_code, waiting.is_closed()), (58, true));
    assert_eq!(plain(&mut old_password, "alice").error_code, 58);
    assert_eq!(authenticate(&mut new_password, "\0alice\0new").error_code, 0);
    assert!(is_served(&mut new_password));

    let mut interrupted = Client::connect(login);
    assert_eq!(handshake(&mut interrupted, "PLAIN", 1).error_code, 0);
    set(&broker, &[(MECHANISMS, "SCRAM-SHA-256")]);
    wait_for("the new mechanism", || handshake(&mut Client::connect(login), "PLAIN", 1).error_code == 33);
    assert_eq!((handshake(&mut disabled, "PLAIN", 1).error_code, disabled.is_closed()), (33, true));
    interrupted.send(&SaslAuthenticateRequest::default().with_auth_bytes("\0alice\0new".into()), 2);
    assert!(interrupted.is_closed());
}

#[test]
fn variables_are_looked_up_by_the_nodes_own_providers_and_their_values_are_never_revealed() {
    let dir = tempfile::tempdir().unwrap();
    write_store(dir.path(), "store.pem");
    let declared = [
        "config.providers=env",
        &format!("config.providers.env.class={PROVIDERS}.EnvVarConfigProvider"),
        "config.providers.env.param.allowlist.pattern=OPEN_.*",
    ];
    let renewed = write_store(dir.path(), "hunter2.pem");
    let environment = [("OPEN_BOB", "hunter2"), ("OPEN_STORE", &renewed), ("CLOSED", "hunter2")];
    let environment = Vec::from(environment.map(|(name, value)| (name.to_owned(), value.to_owned())));
    let start = || {
        let mut options = options(dir.path(), &declared);
        options.environment.extend(environment.clone());
        Broker::of(options)
    };
    let (broker, location) = (start(), "listener.name.web.ssl.keystore.location");
    set(&broker, &[(JAAS, &users("user_bob=\"${env:OPEN_BOB}\"")), (location, "${env:OPEN_STORE}")]);

    let own_class = format!("{PROVIDERS}.EnvVarConfigProvider");
    let own = [("config.providers", "own"), ("config.providers.own.class", &*own_class)];
    let wider = [("config.providers.env.param.allowlist.pattern", ".*")];
    for (key, value, more, why) in [
        (JAAS, &*users("user_bob=\"${env:OPEN_ABSENT}\""), &[][..], "does not exist"),
        (JAAS, &users("user_bob=\"${vault:bob}\""), &[], "has no provider"),
        (JAAS, &users("user_bob=\"${env:CLOSED}\""), &wider, "may not be read"),
        (JAAS, &users("user_bob=\"${own:CLOSED}\""), &own, "is not allowed"),
        (JAAS, "${env:OPEN_BOB} required;", &[], "only in the node's log"),
        (location, "/${env:OPEN_BOB}", &[], "only in the node's log"),
        ("log.retention.ms", "${env:OPEN_BOB}", &[], "Not a number"),
    ] {
        let (code, text) = alter(&mut broker.connect(), &[&[(key, value)], more].concat());
        assert!(code == INVALID_REQUEST && text.contains(why) && !text.contains("hunter2"), "{value}: {text}");
    }

    let holds = |broker: Broker| {
        assert!(logs_in(address(&broker, "LOGIN"), "bob", "hunter2"));
        assert!(!logs_in(address(&broker, "LOGIN"), "bob", "${env:OPEN_BOB}"));
        assert!(is_served_with(address(&broker, "WEB"), &certificate(&renewed)));
        let resource = DescribeConfigsResource::default().with_resource_type(4).with_resource_name(s("1"));
        let request = DescribeConfigsRequest::default().with_resources(vec![resource.with_configuration_keys(None)]);
        let described = format!("{:?}", broker.connect().call(&request.with_include_synonyms(true), 4));
        assert!(described.contains("${env:OPEN_STORE}") && !described.contains("hunter2"));
    };
    holds(broker);
    holds(start());
    let log = std::fs::read(data(dir.path(), "__cluster_metadata-0/00000000000000000000.log")).unwrap();
    let log = String::from_utf8_lossy(&log);
    assert!(log.contains("${env:OPEN_BOB}") && !log.contains("hunter2"));
}

#[test]
fn a_stored_value_that_cannot_be_applied_at_startup_closes_its_listener_and_no_other() {
    let dir = tempfile::tempdir().unwrap();
    let [old, new] = ["store.pem", "new.pem"].map(|name| write_store(dir.path(), name));
    let broker = Broker::of(options(dir.path(), &[]));
    set(&broker, &[(JAAS, &users("user_alice=alice")), ("listener.name.web.ssl.keystore.location", &new)]);
    broker.stop();
    std::fs::remove_file(&new).unwrap();

    let broker = Broker::of(options(dir.path(), &[]));
    let (login, web) = (address(&broker, "LOGIN"), address(&broker, "WEB"));
    assert!(logs_in(login, "alice", "alice") && !logs_in(login, "gone", "gone"));
    assert!(!is_served_with(web, &certificate(&old)));
    set(&broker, &[(JAAS, &users("user_bob=bob"))]);
    assert!(logs_in(login, "bob", "bob") && !is_served_with(web, &certificate(&old)));
    let new = certificate(&write_store(dir.path(), "new.pem"));
    wait_for("the listener with its store", || is_served_with(web, &new));
}

#[test]
fn an_invalid_stored_value_does_not_fall_back_to_the_file() {
    let (dir, key) = (tempfile::tempdir().unwrap(), "listener.name.web.ssl.client.auth");
    let own = certificate(&write_store(dir.path(), "store.pem"));
    let broker = Broker::of(options(dir.path(), &[]));
    set(&broker, &[(key, "required")]);
    // The controller listener does not validate the value, so the typo is stored.
    assert_eq!(alter(&mut broker.connect_to_controller(), &[(key, "requird")]).0, 0);
    assert!(!is_served_with(address(&broker, "WEB"), &own));
    broker.stop();
    let broker = Broker::of(options(dir.path(), &[]));
    assert!(!is_served_with(address(&broker, "WEB"), &own));
    set(&broker, &[(key, "")]);
    assert!(is_served_with(address(&broker, "WEB"), &own));
}

#[test]
fn the_file_overrides_a_stored_value_that_is_named_at_startup() {
    let (dir, key) = (tempfile::tempdir().unwrap(), "listener.name.web.ssl.client.auth");
    let own = certificate(&write_store(dir.path(), "store.pem"));
    let broker = Broker::of(options(dir.path(), &[]));
    assert_eq!(alter(&mut broker.connect_to_controller(), &[(key, "requird")]).0, 0);
    broker.stop();
    let environment = vec![("OTTLA_IGNORE_DYNAMIC".to_owned(), format!("other, {key}"))];
    let broker = Broker::of(Options { environment, ..options(dir.path(), &[]) });
    assert!(is_served_with(address(&broker, "WEB"), &own));
}

#[test]
fn a_missing_key_store_blocks_only_changes_of_its_own_settings() {
    let dir = tempfile::tempdir().unwrap();
    let store = write_store(dir.path(), "store.pem");
    let (own, broker) = (certificate(&store), Broker::of(options(dir.path(), &[])));
    std::fs::remove_file(&store).unwrap();
    set(&broker, &[("leader.replication.throttled.rate", "1000000")]);
    set(&broker, &[(JAAS, &users("user_alice=alice"))]);
    assert!(!logs_in(address(&broker, "LOGIN"), "gone", "gone") && is_served_with(address(&broker, "WEB"), &own));
    let (code, text) = alter(&mut broker.connect(), &[("listener.name.web.ssl.keystore.location", &store)]);
    assert!(code == INVALID_REQUEST && text.contains("No such file"), "{text}");
}

#[test]
#[cfg_attr(target_vendor = "apple", ignore = "macOS has no loopback address but 127.0.0.1")]
fn a_controller_has_its_stored_users_before_there_is_a_quorum() {
    const KEY: &str = "listener.name.controller.plain.sasl.jaas.config";
    // Holding these sockets reserves their ports.
    let held = [(); 2].map(|()| TcpListener::bind("127.0.0.1:0").unwrap());
    let at = held.each_ref().map(|held| SocketAddr::from(([127, 0, 0, 2], held.local_addr().unwrap().port())));
    let dirs = [(); 2].map(|()| tempfile::tempdir().unwrap());
    let start = |index: usize| {
        let settings = [
            &*format!("node.id={}", index + 1),
            &format!("listeners=PLAINTEXT://127.0.0.1:0,CONTROLLER://{}", at[index]),
            "listener.security.protocol.map=PLAINTEXT:PLAINTEXT,CONTROLLER:SASL_PLAINTEXT",
            "controller.quorum.bootstrap.servers=",
            &format!("controller.quorum.voters=1@{},2@{}", at[0], at[1]),
            "controlled.shutdown.enable=false",
            "connection.failed.authentication.delay.ms=0",
            "sasl.enabled.mechanisms=PLAIN",
            "sasl.mechanism.controller.protocol=PLAIN",
            &format!("{KEY}={}", users("username=node password=node user_node=node user_gone=gone")),
        ];
        let environment = vec![("CLUSTER_ID".to_owned(), "MkU3OEVBNTcwNTJENDM2Qk".to_owned())];
        Broker::of(Options { environment, ..Broker::options(dirs[index].path(), &settings) })
    };
    std::thread::scope(|scope| {
        let [first, second] = [0, 1].map(|index| scope.spawn(move || start(index))).map(|node| node.join().unwrap());
        assert!(logs_in(at[0], "gone", "gone"));
        set(&first, &[(KEY, &users("username=node password=node user_node=node"))]);
        first.stop();
        second.stop();

        let first = scope.spawn(|| start(0));
        wait_for("the controller's listener", || TcpStream::connect(at[0]).is_ok());
        let taken = ["node", "gone"].map(|user| logs_in(at[0], user, user));
        let second = start(1);
        first.join().unwrap().stop();
        second.stop();
        assert_eq!(taken, [true, false]);
    });
}

#[test]
fn requesting_an_unsupported_certificate_check_fails_startup() {
    let dir = tempfile::tempdir().unwrap();
    write_store(dir.path(), "store.pem");
    for (setting, variable, why) in [
        ("ssl.trustmanager.algorithm=PKIX", "-Dcom.sun.net.ssl.checkRevocation=true", "cannot check the revocation"),
        (
            "ssl.trustmanager.algorithm=PKIX",
            "-Djdk.tls.namedGroups=secp384r1",
            "-Djdk.tls.namedGroups may restrict TLS",
        ),
        ("security.providers=com.example.Fips", "", "cannot load Java's providers"),
        ("ssl.trustmanager.algorithm=Spiffe", "", "cannot load Java's trust managers"),
        ("ssl.trustmanager.algorithm=SunX509", "-Djavax.net.ssl.trustStore=/absent.jks", "/absent.jks"),
    ] {
        let environment = vec![("JDK_JAVA_OPTIONS".to_owned(), variable.to_owned())];
        let options = Options { environment, ..options(dir.path(), &["ssl.client.auth=required", setting]) };
        let error = ottla_broker::boot::start(options).unwrap_err().message;
        assert!(error.contains(why), "{error}");
    }
}

#[test]
fn javas_list_of_providers_opens_dynamic_values_and_limits_clients() {
    use ottla_config::Settings;
    use ottla_config::providers::{Machine, resolve_dynamic, resolve_of_client};
    let (class, environment) = (format!("{PROVIDERS}.EnvVarConfigProvider"), [("A".to_owned(), "b".to_owned())]);
    let set = [("config.providers", "env"), ("config.providers.env.class", &class), ("key", "${ ${env:A}")];
    let of_client = set.map(|(key, value)| (key.to_owned(), value.replace("${ ", ""))).into();
    for (automatic, in_dynamic_value, in_client) in
        [(None, None, Some("b")), (Some("none"), None, None), (Some(&*class), Some("${ b"), Some("b"))]
    {
        let (mut value, places) = (set[2].1.to_owned(), Machine(&environment));
        let found = resolve_dynamic(&mut value, &Settings::default(), &Settings::from_pairs(set), automatic, &places);
        assert_eq!(found.ok().map(|_| &*value), in_dynamic_value);
        let resolved = resolve_of_client(&of_client, automatic, &places).ok();
        assert_eq!(resolved.as_ref().map(|all| &*all["key"]), in_client);
    }
}
