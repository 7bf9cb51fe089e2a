//! An identity provider that is overloaded, down, unresponsive or nonstandard.

use crate::harness::fixture::{now_ms, wait_for};
use base64::Engine;
use base64::engine::general_purpose::URL_SAFE_NO_PAD;
use ottla_security::{JavaOptions, Keys, sasl, tls};
use std::io::{BufRead, BufReader, Read, Write};
use std::net::{TcpListener, TcpStream};
use std::time::Duration;

const PACKAGE: &str = "org.apache.kafka.common.security.oauthbearer";

/// A mock identity provider, whose responses the test sends one at a time.
struct Provider(TcpListener);

impl Provider {
    fn new() -> Provider {
        let listener = TcpListener::bind("127.0.0.1:0").unwrap();
        listener.set_nonblocking(true).unwrap();
        Provider(listener)
    }

    fn url(&self, scheme: &str) -> String {
        format!("{scheme}://127.0.0.1:{}/", self.0.local_addr().unwrap().port())
    }

    fn accept(&self) -> TcpStream {
        let mut accepted = None;
        wait_for("a request", || {
            accepted = self.0.accept().ok();
            accepted.is_some()
        });
        let (stream, _) = accepted.unwrap();
        stream.set_read_timeout(Some(Duration::from_secs(30))).unwrap();
        stream
    }

    fn respond(&self, status: u16, body: &str) -> String {
        respond(self.accept(), status, body)
    }

    fn client(&self, scope: &str) -> sasl::Client {
        let set = [
            ("sasl.mechanism", "OAUTHBEARER"),
            ("sasl.jaas.config", &format!("{PACKAGE}.OAuthBearerLoginModule required clientId=a clientSecret=b;")),
            ("sasl.login.callback.handler.class", &format!("{PACKAGE}.OAuthBearerLoginCallbackHandler")),
            ("sasl.oauthbearer.token.endpoint.url", &self.url("http")),
            ("sasl.oauthbearer.scope", scope),
        ];
        let client = sasl::Client::new(&keys(&set, &self.url("http")), "sasl.mechanism").unwrap();
        assert!(!client.is_ready(now_ms()));
        client
    }
}

/// Responds to one HTTP request, and returns the request. The response ends when the connection closes.
fn respond(stream: impl Read + Write, status: u16, body: &str) -> String {
    let (mut stream, mut request) = (BufReader::new(stream), String::new());
    while !request.ends_with("\r\n\r\n") {
        assert!(stream.read_line(&mut request).unwrap() > 0);
    }
    let length = request.lines().find_map(|line| line.strip_prefix("content-length: ")?.parse().ok());
    stream.by_ref().take(length.unwrap_or(0)).read_to_string(&mut request).unwrap();
    stream.get_mut().write_all(format!("HTTP/1.0 {status} Any\r\nLocation: /\r\n\r\n{body}").as_bytes()).unwrap();
    request
}

fn keys(set: &[(&str, &str)], url: &str) -> Keys {
    let java = JavaOptions::of(|_| Some(format!("-Dorg.apache.kafka.sasl.oauthbearer.allowed.urls={url}")));
    Keys::new(set.iter().map(|(key, value)| ((*key).to_owned(), (*value).to_owned())).collect(), java)
}

fn token(end_ms: i64) -> String {
    format!("e30.{}.", URL_SAFE_NO_PAD.encode(format!(r#"{{"exp":{}}}"#, end_ms / 1000)))
}

/// Waits until the client has a token or an error, and returns the first message of a login at `wall_ms`.
fn message(client: &sasl::Client, wall_ms: i64) -> Result<String, String> {
    wait_for("a token or a failure", || client.is_ready(wall_ms));
    Ok(String::from_utf8(client.begin().step(&[], wall_ms)?.unwrap()).unwrap())
}

#[test]
fn a_token_is_asked_for_as_kafka_asks_and_again_when_the_provider_is_busy() {
    let (provider, token) = (Provider::new(), token(now_ms() + 3_600_000));
    let client = provider.client("api%3A%2F%2Fkafka+read");
    provider.respond(503, "");
    let request = provider.respond(200, &format!(r#"{{"id_token":"{token}"}}"#));
    assert!(request.contains("user-agent: ottla/") && request.contains("authorization: Basic YTpi\r\n"), "{request}");
    assert!(request.ends_with("\r\n\r\ngrant_type=client_credentials&scope=api%3A%2F%2Fkafka+read"), "{request}");
    assert!(message(&client, now_ms()).unwrap().contains(&token));
}

#[test]
fn a_rejection_reports_the_providers_reason_and_a_redirect_is_a_rejection() {
    let reason = r#"{"error":"invalid_client","error_description":"It has\nexpired"}"#;
    for (status, body, why) in [(401, reason, "401: invalid_client: It has expired"), (302, "", "status 302")] {
        let provider = Provider::new();
        let client = provider.client("");
        provider.respond(status, body);
        let error = message(&client, now_ms()).unwrap_err();
        assert!(error.ends_with(why), "{error}");
    }
}

#[test]
fn the_last_token_is_used_until_it_expires_while_the_provider_hangs_or_fails() {
    let (provider, end_ms) = (Provider::new(), (now_ms() / 1000 + 3600) * 1000);
    let (client, first, second) = (provider.client(""), token(end_ms), token(end_ms + 3_600_000));
    provider.respond(200, &format!(r#"{{"access_token":"{first}"}}"#));
    assert!(message(&client, now_ms()).unwrap().contains(&first));

    let mut hanging = None;
    wait_for("a renewal", || {
        assert!(!client.is_ready(end_ms));
        hanging = provider.0.accept().ok();
        hanging.is_some()
    });
    assert!(client.is_ready(end_ms - 1) && message(&client, end_ms - 1).unwrap().contains(&first));
    respond(hanging.unwrap().0, 401, "");
    assert!(message(&client, end_ms).unwrap_err().contains("401"));
    assert!(message(&client, end_ms - 1).unwrap().contains(&first));

    // The client retries in the background, without waiting for a login.
    provider.respond(200, &format!(r#"{{"access_token":"{second}"}}"#));
    wait_for("the new token", || message(&client, end_ms).is_ok_and(|message| message.contains(&second)));
}

#[test]
fn a_token_is_renewed_without_a_login() {
    let provider = Provider::new();
    let (client, second) = (provider.client(""), token(now_ms() + 3_600_000));
    let (stream, begun_ms) = (provider.accept(), now_ms());
    respond(stream, 200, &format!(r#"{{"access_token":"{}"}}"#, token(begun_ms + 10_000)));
    provider.respond(200, &format!(r#"{{"access_token":"{second}"}}"#));
    wait_for("the new token", || message(&client, begun_ms).unwrap().contains(&second));
}

#[test]
fn keys_are_read_over_https_that_ends_without_close_notify_and_are_kept_when_another_mechanism_changes() {
    let (provider, own) = (Provider::new(), rcgen::generate_simple_self_signed(["127.0.0.1".to_owned()]).unwrap());
    let (url, certificate, key) = (provider.url("https"), own.cert.pem(), own.signing_key.serialize_pem());
    let store =
        [("ssl.keystore.type", "PEM"), ("ssl.keystore.key", &key), ("ssl.keystore.certificate.chain", &certificate)];
    let server = tls::Server::new(&keys(&store, ""), ottla_config::SecurityProtocol::Ssl).unwrap();
    let trust = format!("ssl.truststore.type=PEM ssl.truststore.certificates={certificate:?}");
    let listener = |user: &str| {
        let plain = format!("org.apache.kafka.common.security.plain.PlainLoginModule required user_{user}=a;");
        let set = [
            ("sasl.enabled.mechanisms", "PLAIN,OAUTHBEARER"),
            ("listener.name.a.plain.sasl.jaas.config", &plain),
            (
                "listener.name.a.oauthbearer.sasl.jaas.config",
                &format!("{PACKAGE}.OAuthBearerLoginModule required {trust};"),
            ),
            // PLAIN ignores this handler class.
            ("sasl.server.callback.handler.class", &format!("{PACKAGE}.OAuthBearerValidatorCallbackHandler")),
            ("sasl.oauthbearer.jwks.endpoint.url", &url),
            ("sasl.oauthbearer.expected.audience", "kafka"),
            ("sasl.oauthbearer.expected.issuer", "idp"),
        ];
        keys(&set, &url).of_listener("A")
    };
    let first = std::thread::scope(|scope| {
        let made = scope.spawn(|| sasl::Server::new(&listener("alice")));
        let session = rustls::ServerConnection::new(server.config()).unwrap();
        respond(rustls::StreamOwned::new(session, provider.accept()), 200, r#"{"keys":[]}"#);
        made.join().unwrap().unwrap()
    });
    drop(provider);
    assert_eq!(sasl::Server::after(Some(&first), &listener("bob")).unwrap().mechanisms().count(), 2);
}
