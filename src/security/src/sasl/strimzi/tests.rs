//! Strimzi's handlers against an identity provider on loopback. The suite `security` compares the results with
//! Strimzi's own.

use super::options::{Effect, OPTIONS};
use crate::http::mock::Mock;
use crate::sasl::{Accounts, Client, Credential, LoginFailure, Server, Step, Token};
use crate::tls::tests::server_at;
use crate::{JavaOptions, Keys};
use aws_lc_rs::signature::{ECDSA_P256_SHA256_FIXED_SIGNING, EcdsaKeyPair, KeyPair};
use base64::Engine;
use base64::engine::general_purpose::{STANDARD, URL_SAFE_NO_PAD};
use ottla_base::clock::{Clock, SystemClock};
use ottla_base::scram::ScramMechanism;
use serde_json::{Value, json};
use std::net::{IpAddr, Ipv4Addr, Ipv6Addr};
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, LazyLock};
use std::time::{Duration, Instant};

const LOOPBACK: IpAddr = IpAddr::V4(Ipv4Addr::LOCALHOST);
const NOW_S: i64 = 1_000_000_000;
const JAAS: &str = "listener.name.x.oauthbearer.sasl.jaas.config";
const VALIDATOR: &str = "io.strimzi.kafka.oauth.server.JaasServerOauthValidatorCallbackHandler";

static KEY: LazyLock<EcdsaKeyPair> =
    LazyLock::new(|| EcdsaKeyPair::generate(&ECDSA_P256_SHA256_FIXED_SIGNING).unwrap());

struct Nobody;

impl Accounts for Nobody {
    fn user(&self, _: ScramMechanism, _: &str) -> Option<Credential> {
        None
    }

    fn token(&self, _: ScramMechanism, _: &str) -> Option<Token> {
        None
    }
}

/// Returns valid claims with `changes` applied.
fn claims(changes: Value) -> Value {
    let mut claims = json!({"sub": "alice", "iss": "own", "typ": "Bearer", "exp": NOW_S + 5, "active": true});
    claims.as_object_mut().unwrap().extend(changes.as_object().unwrap().clone());
    claims
}

fn signed(kid: &str, claims: &Value) -> String {
    let parts = [&json!({"alg": "ES256", "kid": kid}), claims].map(|part| URL_SAFE_NO_PAD.encode(part.to_string()));
    let signature = KEY.sign(&aws_lc_rs::rand::SystemRandom::new(), parts.join(".").as_bytes()).unwrap();
    format!("{}.{}", parts.join("."), URL_SAFE_NO_PAD.encode(signature))
}

fn response(request: &str) -> (&'static str, String) {
    let (x, y) = KEY.public_key().as_ref()[1..].split_at(32);
    let (x, y) = (URL_SAFE_NO_PAD.encode(x), URL_SAFE_NO_PAD.encode(y));
    let keys =
        json!([{"kty": "EC", "x": x, "y": y, "kid": "a", "use": "sig"}, {"kty": "EC", "x": x, "y": y, "kid": "b"}]);
    let body = match (request.split(' ').nth(1).unwrap(), request.rsplit('=').next().unwrap()) {
        ("/keys", _) => json!({"keys": keys}),
        ("/token", _) => json!({"access_token": "opaque", "expires_in": 3600}),
        ("/user", _) => json!({"sub": "informed", "name": "Informed"}),
        ("/ask", "good") => claims(json!({})),
        ("/ask", "named") => claims(json!({"name": "Named"})),
        ("/ask", "foreign") => claims(json!({"iss": "other"})),
        ("/ask", "revoked") => claims(json!({"active": false})),
        ("/ask", "vague") => claims(json!({"active": "true"})),
        (_, sent) => return ("400 Bad Request", json!({"error": format!("not known: {sent}")}).to_string()),
    };
    ("200 OK", body.to_string())
}

fn provider() -> Mock {
    Mock::new(LOOPBACK, None, response).unwrap()
}

/// Builds a JAAS configuration. In `options`, `@` stands for the provider's address, and the names omit `oauth.`.
fn module(provider: &Mock, options: &str) -> String {
    let option = |option: &str| {
        let (name, value) = option.split_once('=').unwrap();
        format!("oauth.{name}=\"{}\" ", value.replace('@', &provider.address.to_string()))
    };
    let options: String = options.split_whitespace().map(option).collect();
    format!("org.apache.kafka.common.security.oauthbearer.OAuthBearerLoginModule required {options};")
}

fn keys(set: &[(&str, &str)], environment: &[(&str, &str)]) -> Keys {
    let variable = |name: &str| environment.iter().find(|(own, _)| *own == name).map(|(_, text)| (*text).to_owned());
    Keys::new(set.iter().map(|(key, value)| ((*key).into(), (*value).into())).collect(), JavaOptions::of(variable))
}

fn listener(provider: &Mock, options: &str, environment: &[(&str, &str)]) -> Keys {
    let handler = ("listener.name.x.oauthbearer.sasl.server.callback.handler.class", VALIDATOR);
    let set = [("sasl.enabled.mechanisms", "OAUTHBEARER"), handler, (JAAS, &module(provider, options))];
    keys(&set, environment).of_listener("x")
}

fn server(provider: &Mock, options: &str) -> Server {
    Server::new(&listener(provider, options, &[])).unwrap()
}

fn user(server: &Server, token: &str) -> Option<String> {
    server.user_of_token(token, NOW_S * 1000, |_| ())
}

fn until(holds: impl Fn() -> bool) {
    let deadline = Instant::now() + Duration::from_secs(120);
    while !holds() {
        assert!(Instant::now() < deadline);
        std::thread::sleep(Duration::from_millis(10));
    }
}

const BY_KEYS: &str = "jwks.endpoint.uri=http://@/keys valid.issuer.uri=own";
/// Options for introspection, with a timeout that is too long to affect a test.
const INTROSPECTION_OPTIONS: &str =
    "introspection.endpoint.uri=http://@/ask valid.issuer.uri=own read.timeout.seconds=600";

#[test]
fn claims_of_a_signed_token_are_validated_as_configured() {
    let provider = provider();
    let audience = "check.audience=yes client.id=kafka";
    let names =
        "username.claim=name username.prefix=u- fallback.username.claim=[a].['b.c'] fallback.username.prefix=f-";
    for (options, changes, expected) in [
        ("", json!({}), Some("alice")),
        ("", json!({"exp": NOW_S}), Some("alice")),
        ("", json!({"exp": NOW_S - 1}), None),
        ("", json!({"exp": null}), None),
        ("", json!({"exp": 1e300}), Some("alice")),
        ("", json!({"iss": "other"}), None),
        ("check.issuer=false", json!({"iss": "other"}), None),
        ("", json!({"typ": "ID", "token_type": "Bearer"}), None),
        ("check.access.token.type=false", json!({"typ": "ID"}), Some("alice")),
        ("validation.skip.type.check=true", json!({"typ": "ID"}), Some("alice")),
        ("", json!({"sub": null}), None),
        ("", json!({"sub": ""}), None),
        ("", json!({"sub": 7}), Some("7")),
        (audience, json!({}), None),
        (audience, json!({"aud": "kafka2"}), None),
        (audience, json!({"aud": "web kafka"}), Some("alice")),
        (audience, json!({"aud": ["web", "kafka"]}), Some("alice")),
        (audience, json!({"aud": ["web kafka"]}), None),
        (names, json!({}), None),
        (names, json!({"name": " n", "a": {"b.c": "x"}}), Some("u- n")),
        (names, json!({"name": "", "a": {"b.c": " x "}}), Some("f-x")),
        (names, json!({"name": null, "a": ["x"]}), None),
        ("username.claim=a.b", json!({"a": {"b": "nested"}, "a.b": "top"}), Some("top")),
        ("username.claim=$.a.b force.jsonpath.username.extraction=true", json!({"a": {"b": "x"}}), Some("x")),
    ] {
        let found = user(&server(&provider, &format!("{BY_KEYS} {options}")), &signed("a", &claims(changes.clone())));
        assert_eq!(found.as_deref(), expected, "{options} {changes}");
    }
}

#[test]
fn only_a_signing_key_with_the_tokens_kid_is_used() {
    let provider = provider();
    let [strict, lenient] =
        ["", "jwks.ignore.key.use=true"].map(|more| server(&provider, &format!("{BY_KEYS} {more}")));
    let [of_a, of_b, of_none] = ["a", "b", "c"].map(|kid| signed(kid, &claims(json!({}))));
    let forged = format!("{}.{}", of_a.rsplit_once('.').unwrap().0, of_b.rsplit_once('.').unwrap().1);
    let verdicts = |server| [&of_a, &of_b, &of_none, &forged].map(|token| user(server, token).is_some());
    assert_eq!(verdicts(&strict), [true, false, false, false]);
    assert_eq!(verdicts(&lenient), [true, true, false, false]);
}

#[test]
fn unsupported_options_prevent_startup() {
    let provider = provider();
    for (options, environment, why) in [
        ("custom.claim.check=x", None, "oauth.custom.claim.check is not supported"),
        ("", Some(("OAUTH_CUSTOM_CLAIM_CHECK", "x")), "claim.check (an environment variable) is not supported"),
        ("", Some(("oauth.custom.claim.check", "x")), "is not supported"),
        ("", Some(("KAFKA_OPTS", "-Doauth.custom.claim.check=x")), "claim.check (a Java option) is not supported"),
        ("check.audiences=true", None, "oauth.check.audiences is not an option"),
        ("", Some(("KAFKA_OPTS", "-Doauth.later=1")), "oauth.later (a Java option) is not an option"),
        ("check.audience=Maybe", None, "is Maybe, but must be either true or false"),
        ("check.audience=true", None, "oauth.client.id must be set"),
        ("introspection.endpoint.uri=http://@/ask", None, "and not both"),
        ("tokens.not.jwt=true", None, "needs oauth.access.token.is.jwt=true"),
        ("tokens.not.jwt=false access.token.is.jwt=true", None, "use one of them"),
        ("jwks.refresh.seconds=301", None, "oauth.jwks.expiry.seconds is 360, but must be at least 361"),
        ("fallback.username.claim=a", None, "oauth.username.claim must be set"),
        ("username.prefix=a", None, "oauth.username.claim must be set"),
        ("username.claim=['a'][0]", None, "that consist of names"),
        ("username.claim=['a','b']", None, "that consist of names"),
        ("username.claim=$..a force.jsonpath.username.extraction=true", None, "that consist of names"),
        ("username.claim=$.concat($.a,$.b) force.jsonpath.username.extraction=true", None, "that consist of names"),
        ("ssl.truststore.location=/a", None, "is not an https URL"),
        ("ssl.truststore.location=", None, "is empty"),
        ("ssl.truststore.certificates=a", None, "needs oauth.ssl.truststore.type=PEM"),
        ("client.id=a server.bearer.token=hidden", None, "use one"),
        ("server.bearer.token.location=/no/such/file", None, "cannot be read"),
        ("jwks.endpoint.uri=http://@/gone", None, "returned status 400"),
        ("jwks.endpoint.uri=file:/keys", None, "is not an http or https URL"),
    ] {
        let keys = listener(&provider, &format!("{BY_KEYS} {options}"), environment.as_slice());
        let error = Server::new(&keys).unwrap_err().0;
        assert!(error.contains(why) && !error.contains("hidden"), "{options}: {error}");
    }
    let without_issuer = Server::new(&listener(&provider, "jwks.endpoint.uri=http://@/keys", &[]));
    assert!(without_issuer.unwrap_err().0.contains("oauth.valid.issuer.uri must be set"));
}

#[test]
fn a_listener_with_strimzi_options_accepts_no_unsecured_tokens() {
    let provider = provider();
    let of_plain = "org.apache.kafka.common.security.plain.internals.PlainServerCallbackHandler";
    for (options, more) in [
        (BY_KEYS, ("unused", "")),
        (INTROSPECTION_OPTIONS, ("sasl.server.callback.handler.class", of_plain)),
        ("", ("principal.builder.class", super::PRINCIPAL_BUILDER)),
    ] {
        let keys = keys(&[("sasl.enabled.mechanisms", "OAUTHBEARER"), (JAAS, &module(&provider, options)), more], &[]);
        assert!(Server::new(&keys.of_listener("x")).unwrap_err().0.contains("no token would be checked"), "{more:?}");
    }
}

#[test]
fn a_long_minimum_pause_does_not_delay_the_key_refresh() {
    let provider = provider();
    let _server = server(&provider, &format!("{BY_KEYS} jwks.refresh.seconds=1 jwks.refresh.min.pause.seconds=3600"));
    until(|| provider.requests().len() >= 3);
}

#[test]
fn a_java_option_comes_before_a_variable_and_that_before_jaas() {
    let provider = provider();
    let sources =
        [("KAFKA_OPTS", "-Doauth.username.prefix=1"), ("OAUTH_USERNAME_PREFIX", "2"), ("oauth.username.prefix", "3")];
    for first in 0..4 {
        let keys = listener(&provider, &format!("{BY_KEYS} username.claim=sub username.prefix=4"), &sources[first..]);
        let found = user(&Server::new(&keys).unwrap(), &signed("a", &claims(json!({}))));
        assert_eq!(found, Some(format!("{}alice", first + 1)));
    }
}

#[test]
fn a_dynamic_value_names_only_addresses_and_files_that_the_node_allows() {
    let (provider, file) = (provider(), tempfile::NamedTempFile::new().unwrap());
    std::fs::write(&file, "filed\n").unwrap();
    let options = format!("{BY_KEYS} server.bearer.token.location={}", file.path().display());
    let (url, path) = (format!("http://{}/keys", provider.address), format!("file:{}", file.path().display()));
    for (allowed, starts) in [(url.clone(), false), (path.clone(), false), (format!("{url},{path}"), true)] {
        let java = format!("-Dorg.apache.kafka.sasl.oauthbearer.allowed.urls={allowed}");
        let keys = listener(&provider, &options, &[("KAFKA_OPTS", &java)]).with_dynamic([JAAS.to_owned()].into());
        assert_eq!(Server::new(&keys).is_ok(), starts);
        assert_eq!(provider.requests().len(), usize::from(starts));
    }
    assert!(provider.requests()[0].contains("authorization: Bearer filed\r\n"));
}

#[test]
fn the_provider_is_verified_against_the_trust_store() {
    let (authority, tls) = server_at(Ipv6Addr::LOCALHOST.into());
    let provider = Mock::new(LOOPBACK, Some(tls), response).unwrap();
    let options = "jwks.endpoint.uri=https://@/keys check.issuer=false ssl.truststore.type=pem";
    let any_name = "ssl.endpoint.identification.algorithm=";
    let other = server_at(LOOPBACK).0;
    for (trusted, more, starts) in [(&authority, any_name, true), (&authority, "", false), (&other, any_name, false)] {
        let keys = listener(&provider, &format!("{options} {more}"), &[("OAUTH_SSL_TRUSTSTORE_CERTIFICATES", trusted)]);
        assert_eq!(Server::new(&keys).is_ok(), starts, "{more}");
    }
}

#[test]
fn without_fail_fast_a_listener_starts_and_gets_its_keys_later() {
    let is_up = Arc::new(AtomicBool::new(false));
    let shared = Arc::clone(&is_up);
    let response = move |request: &str| response(if shared.load(Ordering::SeqCst) { request } else { "GET /gone " });
    let provider = Mock::new(LOOPBACK, None, response).unwrap();
    let (server, token) = (server(&provider, &format!("{BY_KEYS} fail.fast=false")), signed("a", &claims(json!({}))));
    assert_eq!(user(&server, &token), None);
    is_up.store(true, Ordering::SeqCst);
    until(|| user(&server, &token).is_some());
}

#[test]
fn the_introspection_response_determines_the_result() {
    let provider = provider();
    let informed = "userinfo.endpoint.uri=http://@/user";
    for (options, token, expected) in [
        ("", "good", Some("alice")),
        ("", "foreign", None),
        ("", "revoked", None),
        ("", "vague", None),
        ("", "unknown", None),
        ("valid.token.type=Bearer", "good", None),
        ("username.claim=name", "good", None),
        (informed, "good", Some("informed")),
        (informed, "revoked", None),
        (&format!("{informed} username.claim=name"), "good", Some("Informed")),
        (&format!("{informed} username.claim=name"), "named", Some("Named")),
        ("userinfo.endpoint.uri=http://@/gone", "good", None),
    ] {
        let found = user(&server(&provider, &format!("{INTROSPECTION_OPTIONS} {options}")), token);
        assert_eq!(found.as_deref(), expected, "{options} {token}");
    }
}

#[test]
fn the_rate_limit_of_one_user_does_not_lock_out_the_others() {
    let response = |request: &str| match request.starts_with("GET /user") && request.contains("Bearer named") {
        true => ("429 Too Many Requests\r\nretry-after: 60", String::new()),
        false => response(request),
    };
    let provider = Mock::new(LOOPBACK, None, response).unwrap();
    // The timeouts are shorter than the pause, so that no login could wait for its end.
    let options = "introspection.endpoint.uri=http://@/ask userinfo.endpoint.uri=http://@/user valid.issuer.uri=own \
                   connect.timeout.seconds=25 read.timeout.seconds=25";
    let server = server(&provider, options);
    assert_eq!(["named", "good"].map(|token| user(&server, token)), [None, Some("informed".to_owned())]);
}

#[test]
fn introspection_logs_in_encodes_the_token_and_tries_again() {
    let provider = provider();
    let options =
        "client.id=kafka client.secret=s+t http.retries=2 introspection.token.param.name=t include.accept.header=no";
    assert_eq!(user(&server(&provider, &format!("{INTROSPECTION_OPTIONS} {options}")), "a&t=good"), None);
    let requests = provider.requests();
    assert_eq!(requests.len(), 3);
    assert!(requests[0].ends_with("\r\n\r\nt=a%26t%3Dgood") && !requests[0].contains("application/json"));
    assert!(requests[0].contains(&format!("authorization: Basic {}\r\n", STANDARD.encode("kafka:s+t"))));
}

#[tokio::test]
async fn a_login_is_rejected_until_introspection_has_completed() {
    let (open, gate) = std::sync::mpsc::channel::<()>();
    let held = move |request: &str| {
        let _ = gate.recv();
        response(request)
    };
    let provider = Mock::new(LOOPBACK, None, held).unwrap();
    let server = server(&provider, INTROSPECTION_OPTIONS);
    let message = b"n,,\x01auth=Bearer good\x01\x01";
    let [mut unasked, mut hasty, mut patient] = [(); 3].map(|()| server.begin("OAUTHBEARER").unwrap());
    let (_early, inquiry) = (hasty.inquire(message).unwrap(), patient.inquire(message).unwrap());
    for exchange in [&mut unasked, &mut hasty] {
        assert!(matches!(exchange.step(message, &Nobody, NOW_S * 1000), Err(LoginFailure::Reported(_))));
    }
    drop(open);
    inquiry.await;
    let Ok(Step::Done(_, identity)) = patient.step(message, &Nobody, NOW_S * 1000) else { panic!("refused") };
    assert_eq!((&*identity.user, identity.expiry_ms), ("alice", Some(NOW_S * 1000 + 5000)));
}

/// The first message of a client with these options.
fn first_message(provider: &Mock, options: &str) -> Result<String, String> {
    let (handler, jaas) = (("sasl.login.callback.handler.class", super::login::CLASS), module(provider, options));
    let keys = keys(&[("sasl.mechanism", "OAUTHBEARER"), handler, ("sasl.jaas.config", &jaas)], &[]);
    let client = Client::new(&keys, "sasl.mechanism").map_err(|error| error.0)?;
    let wall_ms = SystemClock::new().now().wall_ms;
    until(|| client.is_ready(wall_ms));
    Ok(String::from_utf8(client.begin().step(&[], wall_ms)?.unwrap()).unwrap())
}

#[test]
fn a_client_gets_its_token_by_each_grant() {
    let file = tempfile::NamedTempFile::new().unwrap();
    std::fs::write(&file, "filed\n").unwrap();
    let path = file.path().display();
    let assertion = "client_id=a&client_assertion=filed&client_assertion_type=t";
    for (options, login, form) in [
        ("client.secret=s+t scope=x:y audience=z", Some("a:s%2Bt"), "client_credentials&scope=x%3Ay&audience=z"),
        ("client.secret=s client.credentials.grant.type=own", Some("a:s"), "own"),
        ("refresh.token=r", None, "refresh_token&refresh_token=r&client_id=a"),
        (
            &format!("refresh.token.location={path} client.secret=s"),
            Some("a:s"),
            "refresh_token&refresh_token=filed&client_id=a",
        ),
        ("password.grant.username=u password.grant.password=p", Some("a:"), "password&username=u&password=p"),
        (
            &format!("client.assertion.location={path} client.assertion.type=t"),
            None,
            &format!("client_credentials&{assertion}"),
        ),
    ] {
        let provider = provider();
        let message = first_message(&provider, &format!("token.endpoint.uri=http://@/token client.id=a {options}"));
        assert_eq!(message.unwrap(), "n,,\x01auth=Bearer opaque\x01\x01");
        let request = &provider.requests()[0];
        assert!(request.ends_with(&format!("\r\n\r\ngrant_type={form}")), "{request}");
        let sent = request.lines().find_map(|line| line.strip_prefix("authorization: Basic "));
        assert_eq!(sent, login.map(|login| STANDARD.encode(login)).as_deref());
    }
    let options = format!("access.token=other access.token.location={path} sasl.extension.pool=p");
    assert_eq!(first_message(&provider(), &options).unwrap(), "n,,\x01auth=Bearer filed\x01pool=p\x01\x01");
}

#[test]
fn a_client_without_a_token_says_why_and_shows_no_secret() {
    for (options, why) in [
        ("client.id=a", "oauth.token.endpoint.uri must be set"),
        ("token.endpoint.uri=http://@/token", "oauth.client.id must be set"),
        ("token.endpoint.uri=http://@/token client.id=a", "oauth.client.secret must be set"),
        ("access.token=hidden max.token.expiry.seconds=59", "must be at least 60"),
        ("access.token=hidden sasl.extension.auth=a", "is not a valid extension"),
        ("access.token=hidden client.secrets=hidden", "is not an option"),
        (
            "token.endpoint.uri=http://@/gone client.id=a password.grant.username=u password.grant.password=+hidden",
            "status 400: not known",
        ),
    ] {
        let error = first_message(&provider(), options).unwrap_err();
        assert!(error.contains(why) && !error.contains("hidden"), "{options}: {error}");
    }
}

#[test]
fn the_manual_has_every_option_under_its_effect() {
    let page = include_str!("../../../../../docs/reference/strimzi-oauth.md");
    for (name, effect) in OPTIONS {
        let word = match effect {
            Effect::Honoured => "| supported |",
            Effect::Harmless => "| ignored |",
            Effect::Rejected => "| prevents startup |",
        };
        let is_its_row =
            |row: &str| row.split_once(word).is_some_and(|(names, _)| names.contains(&format!("`{name}`")));
        assert!(page.lines().any(is_its_row), "{name}");
    }
}
