//! Selects a request's proxy from `http_proxy`, `https_proxy`, `all_proxy` and `no_proxy`, in lower or upper case.
//!
//! Invariant: loopback and cloud instance metadata addresses never go through a proxy. A proxy would connect to its own
//! machine's services, and would see the credentials in the response.

use hyper_util::client::proxy::matcher::Matcher;
use reqwest::Url;

const SCHEMES: [&str; 6] = ["http", "https", "socks4", "socks4a", "socks5", "socks5h"];
/// Loopback, the link-local networks, and the other addresses of AWS's and Google's metadata services.
const ALWAYS_DIRECT: &str = "localhost,127.0.0.0/8,0.0.0.0,::1,::ffff:127.0.0.0/104,169.254.0.0/16,fe80::/10,\
    fd00:ec2::/32,fd20:ce::254,metadata.google.internal,metadata.google.internal.,metadata.goog,metadata";
/// The variables with the URL of a container's own credential service, which may have any host.
const CREDENTIAL_SERVICES: [&str; 2] = ["AWS_CONTAINER_CREDENTIALS_FULL_URI", "IDENTITY_ENDPOINT"];

/// The error omits the variable's value, which may contain a password.
#[derive(Debug, thiserror::Error)]
#[error(
    "{variable} is not a valid proxy URL: it must be SCHEME://[USER:PASSWORD@]HOST:PORT, with {}",
    SCHEMES.join(", ")
)]
struct InvalidProxy {
    variable: String,
}

/// A proxy's URL, or why its variable cannot be used.
type Choice = Option<Result<Url, InvalidProxy>>;

pub struct Proxies {
    http: Choice,
    https: Choice,
    /// Matches the hosts that need a proxy: all except `no_proxy` and `ALWAYS_DIRECT`.
    hosts: Matcher,
    /// The credential services without TLS, which are contacted directly.
    services: Vec<Url>,
}

opaque!(Proxies);

impl Proxies {
    /// Reads the variables of this process.
    pub fn of_process() -> Proxies {
        Proxies::new(|name| std::env::var(name).ok())
    }

    /// Reads the proxy variables through `variable`. As in curl, the lower-case name takes precedence.
    pub fn new(variable: impl Fn(&str) -> Option<String>) -> Proxies {
        let find = |name: &str| {
            let mut names = [name.to_owned(), name.to_uppercase()].into_iter();
            names.find_map(|name| variable(&name).filter(|value| !value.trim().is_empty()).map(|value| (name, value)))
        };
        let exempt = find("no_proxy").map(|(_, list)| list).unwrap_or_default();
        let exempt: Vec<&str> = exempt.split([',', ' ']).map(|host| host.trim_start_matches("*.")).collect();
        let choice = |name: &str| {
            let (name, value) = find(name).or_else(|| find("all_proxy")).filter(|_| !exempt.contains(&"*"))?;
            Some(parse(&name, value.trim()))
        };
        let hosts =
            Matcher::builder().all("http://proxy").no(format!("{ALWAYS_DIRECT},{}", exempt.join(","))).build_lossy();
        let services = CREDENTIAL_SERVICES.iter().filter_map(|name| Url::parse(&variable(name)?).ok());
        let services = services.filter(|url| url.scheme() == "http").collect();
        Proxies { http: choice("http_proxy"), https: choice("https_proxy"), hosts, services }
    }

    /// Returns the proxy for `url`, or `None` for a direct connection.
    pub(crate) fn of(&self, url: &Url) -> Result<Option<&Url>, String> {
        let choice = if url.scheme() == "https" { &self.https } else { &self.http };
        let Some(choice) = choice else { return Ok(None) };
        let host = format!("http://{}", url.host_str().unwrap_or_default());
        let is_service = self.services.iter().any(|service| service.origin() == url.origin());
        if is_service || host.parse().is_ok_and(|host| self.hosts.intercept(&host).is_none()) {
            return Ok(None);
        }
        choice.as_ref().map(Some).map_err(InvalidProxy::to_string)
    }
}

/// Parses the proxy URL in the variable `name`.
fn parse(name: &str, value: &str) -> Result<Url, InvalidProxy> {
    let url = if value.contains("://") { Url::parse(value) } else { Url::parse(&format!("http://{value}")) };
    let url = url.ok().filter(|url| url.has_host() && SCHEMES.contains(&url.scheme()));
    url.ok_or_else(|| InvalidProxy { variable: name.to_owned() })
}
