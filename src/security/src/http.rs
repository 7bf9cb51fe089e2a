//! An address of an identity provider: a file, or one request of HTTP by ureq. It blocks.
//!
//! Invariant: only addresses that `org.apache.kafka.sasl.oauthbearer.allowed.urls` lists are read (CVE-2025-27817), and
//! no redirect is followed.

use crate::jaas::Module;
use crate::{Keys, Result, tls};
use rustls::{ClientConnection, StreamOwned};
use serde_json::Value;
use std::io::{self, Read, Write};
use std::time::Duration;
use ureq::Agent;
use ureq::http::Uri;
use ureq::unversioned::resolver::DefaultResolver;
use ureq::unversioned::transport::{
    Buffers, ConnectionDetails, Connector, LazyBuffers, NextTimeout, TcpConnector, Transport, TransportAdapter,
};

const ALLOWED: &str = "org.apache.kafka.sasl.oauthbearer.allowed.urls";
const ANSWER_BYTES_MAX: u64 = 1 << 20;
/// For one request, from the look-up of its host to the end of its answer.
const TIME_MAX: Duration = Duration::from_secs(10);
/// Of a provider's reason for a refusal.
const REASON_CHARS_MAX: usize = 500;

pub enum Url {
    File(String),
    Http(Agent, Uri),
}

/// What is posted.
pub struct Form {
    pub authorization: String,
    pub fields: String,
}

/// Why an address could not be read.
#[derive(Clone, Debug)]
pub struct Failure {
    pub why: String,
    /// Asking again at once would not help.
    pub is_final: bool,
}

impl Url {
    /// The value of `key`. The `ssl.` options of the login module say whom to trust.
    pub fn of(keys: &Keys, key: &str, module: &Module) -> Result<Url> {
        let url = keys.get(key).ok_or_else(|| keys.invalid(key, "it has to be set"))?;
        if !keys.java.get(ALLOWED).unwrap_or_default().split(',').any(|allowed| allowed.trim() == url) {
            let why = format!(
                "The URL cannot be accessed due to restrictions. Update the system property '{ALLOWED}' to allow the URL to be accessed."
            );
            return Err(keys.invalid(key, why));
        }
        let malformed = || keys.invalid(key, "it is a URL of http, https or file");
        let (scheme, rest) = url.split_once(':').ok_or_else(malformed)?;
        let config = Agent::config_builder()
            .timeout_global(Some(TIME_MAX))
            .max_redirects(0)
            .max_idle_connections(0)
            .proxy(None)
            .http_status_as_error(false)
            .user_agent(concat!("ottla/", env!("CARGO_PKG_VERSION")))
            .accept("application/json")
            .build();
        let (tcp, resolver) = (TcpConnector::default(), DefaultResolver::default());
        let agent = match scheme.to_lowercase().as_str() {
            "file" => return Ok(Url::File(rest.strip_prefix("//").unwrap_or(rest).to_owned())),
            "http" => Agent::with_parts(config, tcp, resolver),
            "https" => {
                let tls = Tls(tls::Client::new(&Keys::new(module.options.clone(), keys.java.clone()))?);
                Agent::with_parts(config, Connector::<()>::chain(tcp, tls), resolver)
            }
            _ => return Err(malformed()),
        };
        Ok(Url::Http(agent, url.parse::<Uri>().ok().filter(|uri| uri.host().is_some()).ok_or_else(malformed)?))
    }

    /// What is there; with `form`, what a POST is answered with.
    pub fn read(&self, form: Option<&Form>) -> std::result::Result<Vec<u8>, Failure> {
        let (agent, uri) = match self {
            Url::File(path) => {
                return crate::read_file(path).map_err(|error| Failure { why: error.to_string(), is_final: true });
            }
            Url::Http(agent, uri) => (agent, uri),
        };
        let answer = match form {
            None => agent.get(uri).call(),
            Some(Form { authorization, fields }) => agent
                .post(uri)
                .header("Authorization", authorization)
                .header("Cache-Control", "no-cache")
                .content_type("application/x-www-form-urlencoded")
                .send(fields),
        };
        let mut answer = answer.map_err(failure)?;
        let body = answer.body_mut().with_config().limit(ANSWER_BYTES_MAX).read_to_vec();
        match answer.status().as_u16() {
            200..300 => body.map_err(failure),
            status => Err(Failure {
                why: format!("it answers with the status {status}{}", reason(&body.unwrap_or_default())),
                is_final: !matches!(status, 408 | 429 | 500 | 502..=504 | 506..),
            }),
        }
    }
}

fn failure(error: ureq::Error) -> Failure {
    let (why, is_final) = match error {
        ureq::Error::Timeout(_) => (format!("it does not answer within {} s", TIME_MAX.as_secs()), false),
        ureq::Error::BodyExceedsLimit(_) => ("its answer is above 1 MiB".to_owned(), true),
        ureq::Error::Io(error) => (error.to_string(), error.get_ref().is_some_and(|inner| inner.is::<rustls::Error>())),
        other => (other.to_string(), false),
    };
    Failure { why, is_final }
}

/// What a provider says of a refusal, in the fields of RFC 6749, 5.2, or in Okta's. These hold no secret.
fn reason(body: &[u8]) -> String {
    let answer = serde_json::from_slice::<Value>(body).unwrap_or_default();
    let fields = ["error", "error_description", "errorCode", "errorSummary"];
    let said: String = fields.iter().filter_map(|field| Some(format!(": {}", answer[field].as_str()?))).collect();
    said.chars().take(REASON_CHARS_MAX).map(|letter| if letter.is_control() { ' ' } else { letter }).collect()
}

/// TLS for ureq by the same rules as for all other connections. Its own TLS takes no verifier of certificates.
#[derive(Debug)]
struct Tls(tls::Client);

struct Secured {
    buffers: LazyBuffers,
    stream: StreamOwned<ClientConnection, TransportAdapter>,
}

opaque!(Secured);

impl<In: Transport> Connector<In> for Tls {
    type Out = Secured;

    fn connect(
        &self,
        details: &ConnectionDetails<'_>,
        tcp: Option<In>,
    ) -> std::result::Result<Option<Secured>, ureq::Error> {
        let Some(tcp) = tcp else { return Ok(None) };
        let name = tls::server_name(details.uri.host().unwrap_or_default().trim_matches(['[', ']']))?;
        let session = ClientConnection::new(self.0.config(), name).map_err(io::Error::other)?;
        // The handshake is made by the first write, within its time.
        let socket = TransportAdapter::new(Box::new(tcp) as Box<dyn Transport>, details.current_time.clone());
        let buffers = LazyBuffers::new(details.config.input_buffer_size(), details.config.output_buffer_size());
        Ok(Some(Secured { buffers, stream: StreamOwned::new(session, socket) }))
    }
}

impl Transport for Secured {
    fn buffers(&mut self) -> &mut dyn Buffers {
        &mut self.buffers
    }

    fn transmit_output(&mut self, amount: usize, timeout: NextTimeout) -> std::result::Result<(), ureq::Error> {
        self.stream.sock.set_timeout(timeout);
        self.stream.write_all(&self.buffers.output()[..amount])?;
        Ok(self.stream.flush()?)
    }

    fn await_input(&mut self, timeout: NextTimeout) -> std::result::Result<bool, ureq::Error> {
        self.stream.sock.set_timeout(timeout);
        let amount = self.stream.read(self.buffers.input_append_buf())?;
        self.buffers.input_appended(amount);
        Ok(amount > 0)
    }

    fn is_open(&mut self) -> bool {
        self.stream.sock.get_mut().is_open()
    }

    fn is_tls(&self) -> bool {
        true
    }
}
