//! Strimzi's providers against an API server on loopback.

use super::*;
use crate::http::mock::Mock;
use crate::tls::tests::server_at;
use ottla_config::Settings;
use ottla_config::providers::{self, Machine};
use serde_json::json;
use std::net::{IpAddr, Ipv4Addr, Ipv6Addr};

const LOOPBACK: IpAddr = IpAddr::V4(Ipv4Addr::LOCALHOST);
const DECLARED: [(&str, &str); 4] = [
    ("config.providers", "secrets,maps"),
    ("config.providers.secrets.class", "io.strimzi.kafka.KubernetesSecretConfigProvider"),
    ("config.providers.maps.class", "io.strimzi.kafka.KubernetesConfigMapConfigProvider"),
    ("config.providers.maps.param.separator", ","),
];

struct Pod {
    server: Mock,
    files: tempfile::TempDir,
    environment: Vec<(String, String)>,
}

impl Pod {
    fn new() -> Pod {
        Pod::at(LOOPBACK, LOOPBACK, objects).unwrap()
    }

    /// Creates a pod whose API server listens on `host`, with a certificate for `certified`.
    fn at(
        host: IpAddr,
        certified: IpAddr,
        response: impl FnMut(&str) -> (&'static str, String) + Send + 'static,
    ) -> io::Result<Pod> {
        let (authority, tls) = server_at(certified);
        let server = Mock::new(host, Some(tls), response)?;
        let mut pod = Pod { server, files: tempfile::tempdir()?, environment: Vec::new() };
        pod.set("KUBERNETES_SERVICE_HOST", &host.to_string());
        pod.set("KUBERNETES_SERVICE_PORT", &pod.server.address.port().to_string());
        pod.mount("KUBERNETES_CERTS_CA_FILE", &authority);
        pod.mount("KUBERNETES_AUTH_SERVICEACCOUNT_TOKEN", "first-token\n");
        pod.mount("KUBENAMESPACE", "own\n");
        Ok(pod)
    }

    fn set(&mut self, variable: &str, value: &str) {
        self.environment.insert(0, (variable.to_owned(), value.to_owned()));
    }

    fn mount(&mut self, variable: &str, content: &str) {
        let path = self.files.path().join(variable);
        std::fs::write(&path, content).unwrap();
        self.set(variable, path.to_str().unwrap());
    }

    fn with<T>(&self, retry_policy: RetryPolicy, read: impl FnOnce(&Kubernetes<'_>) -> T) -> T {
        let machine = Machine(&self.environment);
        read(&Kubernetes::new(&machine, &JavaOptions::of(|name| machine.variable(name)), retry_policy))
    }

    fn resolved(&self, value: &str) -> std::result::Result<String, String> {
        let mut settings = Settings::from_pairs(DECLARED.into_iter().chain([("a.key", value)]));
        self.with(RetryPolicy::Startup, |places| providers::resolve(&mut settings, places)).map_err(|error| error.0)?;
        Ok(settings.get("a.key").unwrap().value.clone())
    }
}

fn objects(request: &str) -> (&'static str, String) {
    let data = json!({"b.crt": STANDARD.encode("B"), "a.crt": STANDARD.encode("A"), "a.key": STANDARD.encode("K")});
    match request.split(' ').nth(1).unwrap().strip_prefix("/api/v1/namespaces/").unwrap() {
        "own/secrets/tls" | "other/secrets/tls" => ("200 OK", json!({"kind": "Secret", "data": data}).to_string()),
        "own/secrets/empty" => ("200 OK", json!({"kind": "Secret"}).to_string()),
        "own/configmaps/plain" => ("200 OK", json!({"kind": "ConfigMap", "data": {"x": "1", "y": "2"}}).to_string()),
        "own/secrets/closed" => ("403 Forbidden", "hidden".into()),
        "own/secrets/stranger" => ("401 Unauthorized", "hidden".into()),
        "own/secrets/moved" => ("302 Found\r\nlocation: /api/v1/namespaces/own/secrets/tls", String::new()),
        "own/secrets/garbled" => ("200 OK", json!({"kind": "Secret", "data": {"a": "hidden!"}}).to_string()),
        _ => ("404 Not Found", String::new()),
    }
}

#[test]
fn keys_and_patterns_are_looked_up_and_each_object_is_fetched_once() {
    let pod = Pod::new();
    let value = "${secrets:tls:a.key} ${secrets:own/tls:*.crt} ${secrets:other/tls:[!a].???} ${maps:plain:[x-z]}";
    assert_eq!(pod.resolved(value).unwrap(), "K A\nB B 1,2");
    let requests = pod.server.requests();
    assert_eq!(requests.len(), 3);
    assert!(requests.iter().all(|request| request.contains("authorization: Bearer first-token\r\n")));
}

#[test]
fn what_cannot_be_read_is_an_error_that_says_why() {
    let pod = Pod::new();
    for (variable, why) in [
        ("${secrets:gone:a}", "Secret gone in namespace own not found"),
        ("${secrets:tls:a_key}", "Secret tls has no key a_key"),
        ("${secrets:tls:a.cr}", "Secret tls has no key a.cr"),
        ("${secrets:empty:*}", "Secret empty has no key *"),
        ("${secrets:tls:[a}", "The key [a is not a glob pattern"),
        ("${secrets:closed:a}", "resources: [secrets], resourceNames: [closed], verbs: [get]"),
        ("${secrets:stranger:a}", "does not accept the token in"),
        ("${secrets:moved:a.key}", "returned status 302"),
        ("${secrets:garbled:a}", "the response is not a Secret"),
        ("${secrets:a.key}", "Invalid path ."),
        ("${secrets:../tls:a.key}", "Invalid path ../tls."),
        ("${secrets:a/b/c:a.key}", "Invalid path a/b/c."),
        ("${secrets:tls?watch:a.key}", "Invalid path tls?watch."),
    ] {
        let error = pod.resolved(variable).unwrap_err();
        assert!(error.contains(why) && !error.contains("hidden") && !error.contains("first-token"), "{error}");
    }
}

#[test]
fn a_server_that_is_not_verified_gets_no_token() {
    let mut of_other_authority = Pod::new();
    of_other_authority.mount("KUBERNETES_CERTS_CA_FILE", &server_at(LOOPBACK).0);
    let of_other_name = Pod::at(LOOPBACK, Ipv6Addr::LOCALHOST.into(), objects).unwrap();
    let mut without_authority = Pod::new();
    without_authority.mount("KUBERNETES_CERTS_CA_FILE", "");
    let mut without_tls = Pod::new();
    without_tls.set("KUBERNETES_MASTER", &format!("http://{}", without_tls.server.address));
    let mut with_other_login = Pod::new();
    with_other_login.set("KAFKA_OPTS", "-Dkubernetes.auth.token=other");
    for (mut pod, why) in [
        (of_other_authority, "invalid peer certificate"),
        (of_other_name, "invalid peer certificate"),
        (without_authority, "Failed to load SSL truststore"),
        (without_tls, "must be an https address"),
        (with_other_login, "-Dkubernetes.auth.token is set"),
    ] {
        pod.set("KUBERNETES_TRUST_CERTIFICATES", "true");
        pod.set("KUBERNETES_DISABLE_HOSTNAME_VERIFICATION", "true");
        let error = pod.resolved("${secrets:tls:a.key}").unwrap_err();
        assert!(error.contains(why), "{error}");
        assert_eq!(pod.server.requests(), [""; 0]);
    }
}

#[test]
fn startup_retries_with_the_newest_token_but_a_running_node_does_not() {
    let token_file = tempfile::NamedTempFile::new().unwrap();
    let path = token_file.path().to_owned();
    let response = move |request: &str| match request.contains("Bearer second") {
        true => objects(request),
        false => {
            std::fs::write(&path, "second").unwrap();
            ("503 Service Unavailable", String::new())
        }
    };
    let mut pod = Pod::at(LOOPBACK, LOOPBACK, response).unwrap();
    pod.set("KAFKA_OPTS", &format!("-Dkubernetes.auth.serviceAccount.token={}", token_file.path().display()));
    for (retry_policy, is_found, requests) in [(RetryPolicy::Running, false, 1), (RetryPolicy::Startup, true, 3)] {
        std::fs::write(&token_file, "first").unwrap();
        assert_eq!(pod.with(retry_policy, |places| places.secret("tls")).is_ok(), is_found);
        assert_eq!(pod.server.requests().len(), requests);
    }
}

#[test]
fn retry_after_applies_to_the_next_evaluation_too() {
    let mut limited = 0..1;
    let response = move |request: &str| match limited.next() {
        Some(_) => ("429 Too Many Requests\r\nretry-after: 1", String::new()),
        None => objects(request),
    };
    let (pod, begun) = (Pod::at(LOOPBACK, LOOPBACK, response).unwrap(), Instant::now());
    let found = [(); 2].map(|()| pod.with(RetryPolicy::Running, |places| places.secret("tls")).is_ok());
    assert_eq!(found, [false, true]);
    assert!(begun.elapsed() >= Duration::from_secs(1));
}

#[test]
fn a_service_may_have_an_address_of_ipv6() {
    let mut pod = Pod::new();
    pod.set("KUBERNETES_SERVICE_HOST", "::1");
    let url = pod.with(RetryPolicy::Startup, |places| places.url()).unwrap();
    assert_eq!(url.as_str(), format!("https://[::1]:{}/", pod.server.address.port()));
    // A container may have no IPv6.
    if let Ok(pod) = Pod::at(Ipv6Addr::LOCALHOST.into(), Ipv6Addr::LOCALHOST.into(), objects) {
        assert_eq!(pod.resolved("${secrets:tls:a.key}").unwrap(), "K");
    }
}

#[test]
fn a_dynamic_value_needs_a_provider_that_the_node_declares_or_allows() {
    let pod = Pod::new();
    let (declared, none) = (Settings::from_pairs(DECLARED), Settings::from_pairs([("a", "b")]));
    let resolved = |file, automatic| {
        let mut value = "${secrets:tls:a.key}".to_owned();
        let read = |places: &Kubernetes<'_>| providers::resolve_dynamic(&mut value, file, &declared, automatic, places);
        pod.with(RetryPolicy::Startup, read).map(|_| value)
    };
    assert!(resolved(&none, None).unwrap_err().0.contains("is not allowed"));
    assert_eq!(pod.server.requests(), [""; 0]);
    assert_eq!(resolved(&none, Some(DECLARED[1].1)).unwrap(), "K");
    assert_eq!(resolved(&declared, None).unwrap(), "K");
}
