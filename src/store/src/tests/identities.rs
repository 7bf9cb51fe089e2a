//! Tests that a store uses the configured identity and no other. Every service, including the metadata service, is the
//! test's server, which is also the proxy of any request that would leave this machine.

use super::isolation::ran_in_child;
use super::logins::{probe, store};
use super::server::{Reply, Seen, Server};
use crate::{Fault, Store};
use std::sync::Arc;
use tokio::sync::Notify;

const INSTANCE_KEYS: &str =
    r#"{"AccessKeyId": "instance", "SecretAccessKey": "s", "Token": "t", "Expiration": "2100-01-01T00:00:00Z"}"#;
const ROLE_KEYS: &str = "<AssumeRoleResponse><AssumeRoleResult><Credentials><AccessKeyId>role</AccessKeyId>\
    <SecretAccessKey>s</SecretAccessKey><SessionToken>t</SessionToken><Expiration>2100-01-01T00:00:00Z</Expiration>\
    </Credentials></AssumeRoleResult></AssumeRoleResponse>";
const ROLE_DENIED: &str = "<ErrorResponse><Error><Code>SignatureDoesNotMatch</Code>\
    <Message>The Canonical String should have been x-amz-security-token:hidden</Message></Error></ErrorResponse>";
const AZURE_TOKEN: &str = r#"{"access_token": "identity", "expires_in": 3600, "expires_on": "4000000000"}"#;

fn cloud(seen: &Seen) -> Reply {
    match seen.line.as_str() {
        // Only the first version of the metadata service.
        "PUT /latest/api/token" => Reply::With(403, ""),
        "GET /latest/meta-data/iam/security-credentials/" => Reply::With(200, "reader"),
        "GET /latest/meta-data/iam/security-credentials/reader" => Reply::With(200, INSTANCE_KEYS),
        "POST /" if String::from_utf8_lossy(&seen.body).contains("denied") => Reply::With(403, ROLE_DENIED),
        "POST /" => Reply::With(200, ROLE_KEYS),
        line if line.contains("oauth2") => Reply::With(200, AZURE_TOKEN),
        _ => Reply::Usual,
    }
}

struct Aws {
    server: Server,
    home: tempfile::TempDir,
}

impl Aws {
    fn with_default_profile(settings: &str) -> Aws {
        Aws::at(Server::start(cloud), settings)
    }

    fn at(server: Server, settings: &str) -> Aws {
        let home = tempfile::tempdir().unwrap();
        let base = "[profile base]\naws_access_key_id = base\naws_secret_access_key = hidden\n";
        let text = format!("{base}[default]\nendpoint_url = {}\n{settings}\n", server.url);
        std::fs::write(home.path().join("config"), text).unwrap();
        Aws { server, home }
    }

    fn store(&self, keys: &[(&str, &str)], variables: &[(&str, &str)]) -> Store {
        let config = self.home.path().join("config");
        let usual = [
            ("AWS_CONFIG_FILE", config.to_str().unwrap()),
            ("AWS_ENDPOINT_URL", &self.server.url),
            ("AWS_EC2_METADATA_SERVICE_ENDPOINT", &self.server.url),
            ("AWS_METADATA_ENDPOINT", &self.server.url),
            ("AWS_IMDSV1_FALLBACK", "true"),
            ("all_proxy", &self.server.url),
        ];
        store(&[&[("~storage.url", "s3://bucket")], keys].concat(), &[&usual, variables].concat())
    }

    async fn login(&self, keys: &[(&str, &str)], variables: &[(&str, &str)]) -> String {
        probe(&self.store(keys, variables), &self.server).await.header("authorization").to_owned()
    }
}

#[tokio::test]
async fn a_profile_without_keys_gives_its_region_to_any_source() {
    if ran_in_child(a_profile_without_keys_gives_its_region_to_any_source, &[]) {
        return;
    }
    let aws = Aws::with_default_profile("region = eu-west-1");
    let keys = [("AWS_ACCESS_KEY_ID", "own"), ("AWS_SECRET_ACCESS_KEY", "s"), ("AWS_DEFAULT_REGION", "us-west-2")];
    for (variables, key, region) in [
        (&keys[..0], "=instance/", "/eu-west-1/"),
        (&keys[..2], "=own/", "/eu-west-1/"),
        (&keys, "=own/", "/us-west-2/"),
    ] {
        let login = aws.login(&[], variables).await;
        assert!(login.contains(key) && login.contains(region), "{login}");
    }
}

#[tokio::test]
async fn the_settings_of_s3_take_precedence_over_the_variables() {
    if ran_in_child(the_settings_of_s3_take_precedence_over_the_variables, &[]) {
        return;
    }
    let aws = Aws::with_default_profile("");
    let keys = [("AWS_ACCESS_KEY_ID", "variable"), ("AWS_SECRET_ACCESS_KEY", "s")];
    let class = ("~storage.aws.credentials.provider.class", "InstanceProfileCredentialsProvider");
    assert!(aws.login(&[class], &keys).await.contains("=instance/"));
    assert!(aws.login(&[class, ("~storage.aws.access.key.id", "setting")], &keys).await.contains("=setting/"));
}

#[tokio::test]
async fn anonymous_access_needs_no_source() {
    if ran_in_child(anonymous_access_needs_no_source, &[]) {
        return;
    }
    let variables = [("AWS_SKIP_SIGNATURE", "true"), ("AWS_EC2_METADATA_DISABLED", "true")];
    assert_eq!(Aws::with_default_profile("").login(&[], &variables).await, "");
}

#[tokio::test]
async fn a_role_is_assumed_once_for_concurrent_and_later_requests() {
    if ran_in_child(a_role_is_assumed_once_for_concurrent_and_later_requests, &[]) {
        return;
    }
    let aws = Aws::with_default_profile("role_arn = arn:aws:iam::1:role/reader\nsource_profile = base");
    let store = aws.store(&[], &[]);
    assert_eq!(tokio::join!(store.probe(), store.probe()), (Ok(()), Ok(())));
    assert!(probe(&store, &aws.server).await.header("authorization").contains("=role/"));
    let requests = aws.server.seen("POST");
    assert_eq!(requests.len(), 1);
    assert!(requests[0].header("authorization").contains("=base/"));
}

#[tokio::test]
async fn a_caller_that_gives_up_leaves_its_fetch_to_the_next_one() {
    if ran_in_child(a_caller_that_gives_up_leaves_its_fetch_to_the_next_one, &[]) {
        return;
    }
    let asked = Arc::new(Notify::new());
    let shared = Arc::clone(&asked);
    let server = Server::start(move |seen| {
        shared.notify_one();
        cloud(seen)
    });
    let aws = Aws::at(server, "role_arn = arn:aws:iam::1:role/reader\nsource_profile = base");
    let store = aws.store(&[], &[]);
    tokio::select! {
        biased;
        () = asked.notified() => {}
        probed = store.probe() => panic!("STS was not asked: {probed:?}"),
    }
    assert!(probe(&store, &aws.server).await.header("authorization").contains("=role/"));
    assert_eq!(aws.server.seen("POST").len(), 1);
}

#[tokio::test]
async fn the_instances_role_never_replaces_an_unusable_source() {
    if ran_in_child(the_instances_role_never_replaces_an_unusable_source, &[]) {
        return;
    }
    let class = [("~storage.aws.credentials.provider.class", "ContainerCredentialsProvider")];
    let cases: [(&str, &[(&str, &str)], &[(&str, &str)], &str); 8] = [
        ("", &[], &[("AWS_EC2_METADATA_DISABLED", "true")], "excludes the instance's role"),
        ("", &[], &[("AWS_PROFILE", "typo")], "the profile typo cannot be used"),
        ("", &class, &[], "only the container's role may be used"),
        ("login_session = made-up", &[], &[], "`aws login` is not supported"),
        ("role_arn = arn:aws:iam::1:role/reader", &[], &[], "source_profile"),
        ("role_arn = arn:aws:iam::1:role/denied\nsource_profile = base", &[], &[], "SignatureDoesNotMatch"),
        ("sso_role_name = reader", &[], &[], "the profile default gives no keys"),
        ("credential_process = echo hidden 1>&2 && exit 3", &[], &[], "exited with code"),
    ];
    for (profile, keys, variables, words) in cases {
        let aws = Aws::with_default_profile(profile);
        let fault = aws.store(keys, variables).probe().await.unwrap_err().to_string();
        assert!(fault.contains(words) && !fault.contains("hidden"), "{profile}: {fault}");
        assert!(aws.server.seen("/latest/").is_empty() && aws.server.seen("probe").is_empty(), "{profile}");
    }
}

fn azure(server: &Server, keys: &[(&str, &str)], variables: &[(&str, &str)]) -> Store {
    let (blobs, instance) = (format!("{}/account", server.url), format!("{}/oauth2/instance", server.url));
    let usual = [
        ("AZURE_STORAGE_ACCOUNT_NAME", "account"),
        ("AZURE_STORAGE_ENDPOINT", &blobs),
        ("AZURE_MSI_ENDPOINT", &instance),
        ("AZURE_AUTHORITY_HOST", &server.url),
        ("all_proxy", &server.url),
    ];
    store(&[&[("~storage.url", "az://box")], keys].concat(), &[&usual, variables].concat())
}

#[tokio::test]
async fn a_sas_token_in_the_settings_or_a_connection_string_takes_precedence_over_an_identity() {
    let server = Server::start(cloud);
    let token = tempfile::NamedTempFile::new().unwrap();
    let workload = [
        ("AZURE_CLIENT_ID", "client"),
        ("AZURE_TENANT_ID", "tenant"),
        ("AZURE_FEDERATED_TOKEN_FILE", token.path().to_str().unwrap()),
    ];
    let setting = [("~storage.azure.sas.token", "sig=setting")];
    let string = |text| ("AZURE_STORAGE_CONNECTION_STRING", text);
    let cases: [(&[(&str, &str)], _, &str); 5] = [
        (&setting, ("AZURE_STORAGE_ACCOUNT_KEY", "a2V5"), "?sig=setting "),
        (&setting, ("AZURE_STORAGE_TOKEN", "variable"), "?sig=setting "),
        (&setting, string("AccountName=account;AccountKey=a2V5"), "?sig=setting "),
        (&[], string("AccountName=account;SharedAccessSignature=sig=string"), "?sig=string "),
        (&[], string("AccountName=other;SharedAccessSignature=sig=string"), "probe Bearer identity"),
    ];
    for (keys, variable, ending) in cases {
        let seen = probe(&azure(&server, keys, &[&workload[..], &[variable]].concat()), &server).await;
        let login = format!("{} {}", seen.line, seen.header("authorization"));
        assert!(login.ends_with(ending), "{login}");
    }
    assert!(server.seen("/instance").is_empty());
}

#[tokio::test]
async fn the_managed_identity_never_replaces_an_incomplete_or_unsupported_one() {
    let server = Server::start(cloud);
    for (name, words) in [
        ("AZURE_FEDERATED_TOKEN_FILE", "AZURE_TENANT_ID is not"),
        ("AZURE_CLIENT_SECRET", "AZURE_TENANT_ID is not"),
        ("AZURE_STORAGE_CONNECTION_STRING", "neither an AccountKey nor"),
        ("AZURE_CLIENT_CERTIFICATE_PATH", "AZURE_CLIENT_CERTIFICATE_PATH is set, but only"),
    ] {
        let fault = azure(&server, &[], &[("AZURE_CLIENT_ID", "client"), (name, "hidden")]).probe().await;
        let is_explained = |why: &str| why.contains(words) && !why.contains("hidden");
        assert!(matches!(&fault, Err(Fault::Certain(why)) if is_explained(&why.0)), "{fault:?}");
    }
    let misspelled = [("~storage.azure.connection.string", "AccountName=account;AcountKey=a2V5")];
    let fault = azure(&server, &misspelled, &[]).probe().await.unwrap_err().to_string();
    assert!(fault.contains("neither an AccountKey nor"), "{fault}");
    assert!(server.seen("").is_empty());
    let managed = azure(&server, &[], &[("AZURE_CLIENT_ID", "client")]);
    assert_eq!(probe(&managed, &server).await.header("authorization"), "Bearer identity");
}

#[tokio::test]
async fn the_identity_endpoint_of_container_apps_gets_its_header() {
    if ran_in_child(the_identity_endpoint_of_container_apps_gets_its_header, &[("IDENTITY_HEADER", "of-app")]) {
        return;
    }
    let server = Server::start(cloud);
    let (blobs, identity) = (format!("{}/account", server.url), format!("{}/oauth2/app", server.url));
    let variables = [("AZURE_STORAGE_ENDPOINT", &*blobs), ("IDENTITY_ENDPOINT", &*identity)];
    let seen = probe(&store(&[("~storage.url", "az://box")], &variables), &server).await;
    assert_eq!((seen.header("authorization"), seen.header("x-identity-header")), ("Bearer identity", ""));
    assert_eq!(server.seen("/oauth2/app")[0].header("x-identity-header"), "of-app");
}

#[tokio::test]
async fn the_settings_of_gcs_take_precedence_over_the_variables() {
    if ran_in_child(the_settings_of_gcs_take_precedence_over_the_variables, &[]) {
        return;
    }
    let server = Server::start(cloud);
    let keys = [
        ("~storage.url", "gs://bucket"),
        ("~storage.gcs.endpoint.url", &server.url),
        ("~storage.gcs.credentials.json", r#"{"access_token": "setting"}"#),
    ];
    let store = store(&keys, &[("GOOGLE_BEARER_TOKEN", "variable"), ("GOOGLE_SERVICE_ACCOUNT", "/missing.json")]);
    assert_eq!(probe(&store, &server).await.header("authorization"), "Bearer setting");
}
