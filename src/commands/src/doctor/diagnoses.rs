//! Fetches Ottla's diagnoses from a node's admin listener, as warnings.
//!
//! Invariant: the password from `--command-config` is sent only to the given URL, only after a 401 response, and never
//! over a network without TLS. No proxy is used, no redirect is followed, and no message contains the password.

use super::finding::{Finding, Kind, Severity, Subject};
use super::gaps::{Cause, Gaps};
use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use ottla_client::{Config, Properties};
use ottla_security::http::header::{AUTHORIZATION, HeaderValue};
use ottla_security::http::{self, CompleteResponse, Method, Proxies, StatusCode, Url};
use ottla_security::{JavaOptions, Keys, jaas};
use serde_json::Value;
use std::fmt;
use std::net::IpAddr;
use std::str::FromStr;
use std::time::Duration;

const CHECK: &str = "diagnoses";
const RESPONSE_BYTES_MAX: usize = 16 << 20;
/// How many characters of an error response are shown. The body may be an entire web page.
const ERROR_CHARS_MAX: usize = 200;

/// The URL of `/diagnoses` on an admin listener. It is displayed without credentials.
#[derive(Clone)]
pub struct AdminUrl(Url);

impl AdminUrl {
    /// Whether requests are safe from eavesdropping, because they use TLS or loopback.
    fn is_private(&self) -> bool {
        let host = self.0.host_str().unwrap_or_default().trim_matches(['[', ']']);
        self.0.scheme() == "https" || host == "localhost" || host.parse().is_ok_and(|it: IpAddr| it.is_loopback())
    }
}

impl FromStr for AdminUrl {
    type Err = &'static str;

    fn from_str(text: &str) -> Result<AdminUrl, &'static str> {
        const EXPECTED: &str = "expected one URL such as http://localhost:9404";
        let url = if text.contains("://") { Url::parse(text) } else { Url::parse(&format!("http://{text}")) };
        let mut url = url.ok().filter(|url| matches!(url.scheme(), "http" | "https")).ok_or(EXPECTED)?;
        // Such a character ends the host, so the user name and a part of the password would be taken for the address.
        if [Some(url.path()), url.query(), url.fragment()].into_iter().flatten().any(|part| part.contains('@')) {
            return Err("the login in the URL must be percent-encoded, such as %2F for a slash");
        }
        url.path_segments_mut().map_err(|()| EXPECTED)?.pop_if_empty().push("diagnoses");
        Ok(AdminUrl(url))
    }
}

impl fmt::Display for AdminUrl {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.0.origin().ascii_serialization())
    }
}

impl fmt::Debug for AdminUrl {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        fmt::Display::fmt(self, f)
    }
}

pub(super) async fn fetch(
    url: &AdminUrl,
    properties: &Properties,
    config: &Config,
    timeout: Duration,
    gaps: &Gaps,
) -> Vec<Finding> {
    // Allow extra time, because the node queries all other brokers and waits for those that are down.
    let body = get(url, properties, config, 4 * timeout).await;
    gaps.note(CHECK, url, body.and_then(|body| parse(&body, gaps))).unwrap_or_default()
}

async fn get(url: &AdminUrl, properties: &Properties, config: &Config, timeout: Duration) -> Result<Vec<u8>, Cause> {
    let properties = ottla_client::settings::resolved(properties).map_err(|error| Cause::Failed(error.message))?;
    let keys = Keys::new(properties, JavaOptions::of_tool(|name| std::env::var(name).ok()));
    let login = login(&keys, config);
    let client = http::Client::new(keys, Proxies::new(|_| None));
    let send = async |login: Option<HeaderValue>| {
        let failed = |failure: http::Failure| Cause::Failed(failure.why);
        let mut request = http::request(Method::GET, url.0.clone()).map_err(failed)?;
        request.headers_mut().extend(login.map(|value| (AUTHORIZATION, value)));
        client.call(request, RESPONSE_BYTES_MAX, timeout).await.map_err(failed)
    };
    let mut response = send(None).await?;
    if response.status == StatusCode::UNAUTHORIZED && url.0.username().is_empty() {
        let missing = || Cause::Failed("it needs a login. Pass a PLAIN or SCRAM user with --command-config".into());
        let login = login.ok_or_else(missing)?;
        if !url.is_private() {
            let why = "it needs a login, and the password is not sent over the network without TLS. Use an SSH tunnel, \
                       or put the login into the URL to send it anyway";
            return Err(Cause::Failed(why.into()));
        }
        response = send(Some(login)).await?;
    }
    if response.status == StatusCode::OK { Ok(response.body) } else { Err(rejection(&response)) }
}

/// Builds a Basic authorization header from the client's PLAIN or SCRAM credentials.
fn login(keys: &Keys, config: &Config) -> Option<HeaderValue> {
    let mechanism = config.credentials.sasl.as_ref()?.mechanism();
    let modules = jaas::modules(keys).ok().filter(|_| mechanism == "PLAIN" || mechanism.starts_with("SCRAM-"))?;
    let login = modules.iter().find_map(|it| Some(format!("{}:{}", it.get("username")?, it.get("password")?)))?;
    HeaderValue::from_str(&format!("Basic {}", STANDARD.encode(login))).ok()
}

fn rejection(CompleteResponse { status, body }: &CompleteResponse) -> Cause {
    let (json, text) = (serde_json::from_slice::<Value>(body).unwrap_or_default(), String::from_utf8_lossy(body));
    let sentence = json["error"].as_str().unwrap_or(&text).trim().trim_end_matches('.');
    let sentence = String::from_iter(sentence.chars().take(ERROR_CHARS_MAX));
    Cause::Failed(format!("the response has the status {} ({sentence})", status.as_u16()))
}

fn parse(body: &[u8], gaps: &Gaps) -> Result<Vec<Finding>, Cause> {
    let foreign = || Cause::Failed("the response is not that of Ottla's admin listener".into());
    let response: Value = serde_json::from_slice(body).map_err(|_| foreign())?;
    let findings =
        response["diagnoses"].as_array().and_then(|all| all.iter().map(finding).collect()).ok_or_else(foreign)?;
    for id in response["unreached"].as_array().into_iter().flatten() {
        gaps.add(CHECK, Cause::Failed("the admin listener's node got no response".into()), format!("broker {id}"));
    }
    if let Some(more) = response["more"].as_u64().filter(|more| *more > 0) {
        gaps.add(CHECK, Cause::NotExamined("the admin listener limits its list"), format!("{more} further subjects"));
    }
    Ok(findings)
}

fn finding(diagnosis: &Value) -> Option<Finding> {
    let text = |name: &str| diagnosis[name].as_str().map(str::to_owned);
    let names = |name: &str| {
        let names = diagnosis["subject"][name].as_array().into_iter().flatten();
        names.filter_map(|it| it.as_str().map(str::to_owned)).collect()
    };
    let (topics, groups, transactional_ids) = (names("topics"), names("groups"), names("transactional_ids"));
    Some(Finding {
        severity: Severity::Warning,
        kind: Kind::Diagnosis(text("id")?),
        subject: Subject { topics, groups, transactional_ids, ..Subject::default() },
        evidence: text("evidence")?,
        advice: text("advice")?,
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_url_gets_its_path_and_is_shown_without_its_login() {
        let url = |text: &str| text.parse::<AdminUrl>();
        assert_eq!(url("localhost:9404").unwrap().0.as_str(), "http://localhost:9404/diagnoses");
        assert_eq!(url("https://a/ottla/").unwrap().0.as_str(), "https://a/ottla/diagnoses");
        assert_eq!(url("http://alice:secret@a:1").unwrap().to_string(), "http://a:1");
        assert!(url("ftp://a").is_err() && url("http://u:pa@ss#word@h:1").is_err());
    }

    #[test]
    fn only_loopback_and_tls_may_get_the_password() {
        let is_private = |text: &str| text.parse::<AdminUrl>().unwrap().is_private();
        assert_eq!(["localhost:1", "127.0.0.1:1", "http://[::1]:1", "https://a"].map(is_private), [true; 4]);
        assert_eq!(["a:1", "10.0.0.1:1", "localhost.example:1", "127.0.0.1.example"].map(is_private), [false; 4]);
    }

    #[test]
    fn diagnoses_are_warnings_and_missing_brokers_are_gaps() {
        let body =
            br#"{"diagnoses": [{"id": "started-at-end", "subject": {"topics": ["orders"], "groups": ["billing"]},
            "evidence": "E.", "advice": "A."}], "more": 0, "unreached": [2]}"#;
        let gaps = Gaps::default();
        let expected = Finding {
            severity: Severity::Warning,
            kind: Kind::Diagnosis("started-at-end".into()),
            subject: Subject { groups: vec!["billing".into()], ..Subject::topic("orders") },
            evidence: "E.".into(),
            advice: "A.".into(),
        };
        assert_eq!(parse(body, &gaps), Ok(vec![expected]));
        assert_eq!(gaps.into_list()[0].subjects, ["broker 2"]);
    }

    #[test]
    fn a_response_from_another_kind_of_server_is_an_error() {
        for body in ["<html>", "{}", r#"{"diagnoses": [1]}"#] {
            assert!(parse(body.as_bytes(), &Gaps::default()).is_err(), "{body}");
        }
    }
}
