//! Tests of credential sources and proxies. Every endpoint that a store could contact points to the test's server.

use super::isolation::ran_in_child;
use super::server::{Reply, Seen, Server};
use super::{config, owned};
use crate::{Fault, Store};
use serde_json::json;
use tokio::io::AsyncReadExt;

pub(super) fn store(keys: &[(&str, &str)], variables: &[(&str, &str)]) -> Store {
    Store::of(&config(keys), &owned(variables)).unwrap().unwrap()
}

pub(super) async fn probe(store: &Store, server: &Server) -> Seen {
    assert_eq!(store.probe().await, Ok(()));
    // The client of GCS escapes the hyphen in the name.
    server.seen("probe").pop().unwrap()
}

#[tokio::test]
async fn a_profile_gives_keys_and_a_region_unless_the_variables_have_keys() {
    if ran_in_child(a_profile_gives_keys_and_a_region_unless_the_variables_have_keys, &[]) {
        return;
    }
    let server = Server::start(|_| Reply::Usual);
    let home = tempfile::tempdir().unwrap();
    let write = |name: &str, text: &str| std::fs::write(home.path().join(".aws").join(name), text).unwrap();
    std::fs::create_dir(home.path().join(".aws")).unwrap();
    write("config", "[profile kafka] # ours\nregion = eu-north-1\ns3 =\n  region = nested\n[default]\nregion = other");
    write("credentials", "[kafka]\n; a note\naws_access_key_id = first\naws_secret_access_key=s # a note\n");
    let variables = [
        (ottla_os::environment::HOME, home.path().to_str().unwrap()),
        ("AWS_PROFILE", "kafka"),
        ("AWS_ENDPOINT_URL", &server.url),
        ("AWS_METADATA_ENDPOINT", &server.url),
    ];
    let url = [("~storage.url", "s3://bucket")];
    let of_profile = store(&url, &variables);
    let seen = probe(&of_profile, &server).await;
    let login = seen.header("authorization");
    assert!(login.contains("Credential=first/") && login.contains("/eu-north-1/"), "{login}");

    write("credentials", "[kafka]\naws_access_key_id=second\naws_secret_access_key=s\naws_session_token=t==\n");
    assert_eq!(probe(&of_profile, &server).await.header("x-amz-security-token"), "t==");

    let keys = [("AWS_ACCESS_KEY_ID", "third"), ("AWS_SECRET_ACCESS_KEY", "s")];
    let seen = probe(&store(&url, &[&variables[..], &keys].concat()), &server).await;
    assert!(seen.header("authorization").contains("Credential=third/"));
}

#[tokio::test]
async fn a_connection_string_of_azure_may_have_only_an_endpoint_and_a_signature() {
    let server = Server::start(|_| Reply::Usual);
    let text = format!("BlobEndpoint={}/account;SharedAccessSignature=sv=2022-11-02&sig=x", server.url);
    let store = store(&[("~storage.url", "az://box"), ("~storage.azure.connection.string", &text)], &[]);
    assert_eq!(probe(&store, &server).await.line, "GET /account/box/ottla-probe?sv=2022-11-02&sig=x");
}

#[tokio::test]
async fn the_key_file_of_a_service_account_may_have_a_byte_order_mark() {
    let (server, file) = (Server::start(|_| Reply::Usual), tempfile::NamedTempFile::new().unwrap());
    let key = json!({
        "type": "service_account", "private_key": "", "private_key_id": "", "client_email": "", "disable_oauth": true,
    });
    std::fs::write(file.path(), format!("\u{feff}{key}")).unwrap();
    let keys = [
        ("~storage.url", "gs://bucket"),
        ("~storage.gcs.endpoint.url", &server.url),
        ("~storage.gcs.credentials.path", file.path().to_str().unwrap()),
    ];
    assert!(probe(&store(&keys, &[]), &server).await.line.contains("/bucket/"));
}

#[tokio::test]
async fn gcs_takes_a_bare_token_and_exchanges_a_federated_one() {
    let server = Server::start(|seen| match seen.line.as_str() {
        "GET /subject" if seen.header("metadata") == "True" => Reply::With(200, r#"{"value": "of/another"}"#),
        "POST /exchange" => Reply::With(200, r#"{"access_token": "exchanged", "expires_in": 3600}"#),
        "POST /impersonate" => Reply::With(200, r#"{"accessToken": "impersonated"}"#),
        _ => Reply::Usual,
    });
    let dir = tempfile::tempdir().unwrap();
    let [path, subject] = ["credentials", "subject"].map(|name| dir.path().join(name).to_str().unwrap().to_owned());
    std::fs::write(&subject, "of/another\n").unwrap();
    let from_file = json!({
        "type": "external_account",
        "audience": "pool",
        "subject_token_type": "jwt",
        "token_url": format!("{}/exchange", server.url),
        "credential_source": { "file": subject },
    });
    let mut from_url = from_file.clone();
    from_url["service_account_impersonation_url"] = json!(format!("{}/impersonate", server.url));
    from_url["credential_source"] = json!({
        "url": format!("{}/subject", server.url),
        "headers": { "Metadata": "True" },
        "format": { "type": "json", "subject_token_field_name": "value" },
    });
    let keys = [("~storage.url", "gs://bucket"), ("~storage.gcs.endpoint.url", &server.url)];
    let cases = [(json!({ "access_token": "bare" }), "bare"), (from_file, "exchanged"), (from_url, "impersonated")];
    for (credentials, token) in cases {
        std::fs::write(&path, credentials.to_string()).unwrap();
        let store = store(&keys, &[("GOOGLE_APPLICATION_CREDENTIALS", &path)]);
        for _ in 0..2 {
            assert_eq!(probe(&store, &server).await.header("authorization"), format!("Bearer {token}"));
        }
    }
    let exchanges = server.seen("/exchange");
    assert_eq!(exchanges.len(), 2);
    assert!(exchanges.iter().all(|seen| seen.body.ends_with(b"&subject_token=of%2Fanother")));
    assert_eq!(server.seen("/impersonate")[0].header("authorization"), "Bearer exchanged");
}

#[tokio::test]
async fn a_store_is_reached_by_the_proxy_of_the_variables_or_of_the_plugin() {
    let keys = [("~storage.url", "s3://bucket"), ("~storage.s3.endpoint.url", "http://store.invalid")];
    let server = Server::start(|_| Reply::Usual);
    let variables = [("AWS_ACCESS_KEY_ID", "key"), ("AWS_SECRET_ACCESS_KEY", "s"), ("http_proxy", &server.url)];
    assert_eq!(probe(&store(&keys, &variables), &server).await.line, "GET http://store.invalid/bucket/ottla-probe");

    let socks = tokio::net::TcpListener::bind("127.0.0.1:0").await.unwrap();
    let port = socks.local_addr().unwrap().port().to_string();
    let proxy = [("~storage.proxy.host", "127.0.0.1"), ("~storage.proxy.port", &port)];
    let store = store(&[keys, proxy].concat(), &variables);
    let version = async { socks.accept().await.unwrap().0.read_u8().await.unwrap() };
    tokio::select! {
        version = version => assert_eq!(version, 5),
        probed = store.probe() => panic!("the proxy was not asked: {probed:?}"),
    }
}

#[tokio::test]
async fn aws_ca_bundle_is_the_trust_store_unless_a_system_property_sets_one() {
    let server = Server::start(|_| Reply::Usual);
    let variables = [
        ("AWS_ACCESS_KEY_ID", "key"),
        ("AWS_SECRET_ACCESS_KEY", "s"),
        ("AWS_ENDPOINT_URL", &server.url),
        ("AWS_CA_BUNDLE", "/missing.pem"),
    ];
    let fault = store(&[("~storage.url", "s3://bucket")], &variables).probe().await;
    assert!(matches!(&fault, Err(Fault::Certain(why)) if why.0.contains("/missing.pem of type PEM")), "{fault:?}");

    let of_java = [("KAFKA_OPTS", "-Djavax.net.ssl.trustStore=/trusted.p12")];
    let variables = [&variables[..], &of_java].concat();
    assert_eq!(store(&[("~storage.url", "s3://bucket")], &variables).probe().await, Ok(()));
}
