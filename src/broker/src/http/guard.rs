//! Protects every HTTP port against cross-site requests. Routes receive their requests only through [`Hosts::service`],
//! so they cannot skip the checks.
//!
//! Another site's page can reach a port in two ways. It can send its own `Origin`, which is rejected unless the
//! operator trusts it. Or it can point its own name at this machine (DNS rebinding), which only `Host` reveals.
//! Scrapers and registry clients use arbitrary names, so their `Host` is not checked. A browser is recognized by
//! headers that a page's script cannot remove.
//!
//! Deliberately absent: `User-Agent`, which a script may replace.

use super::origins::{self, InvalidOrigin, ORIGINS_VARIABLE, Origin};
use super::{Rejection, Response};
use hyper::body::Incoming;
use hyper::header::{ACCEPT_LANGUAGE, HOST, HeaderValue, ORIGIN};
use hyper::http::uri::Authority;
use hyper::service::{Service, service_fn};
use hyper::{HeaderMap, Request};
use std::convert::Infallible;
use std::net::{IpAddr, SocketAddr};
use std::ops::ControlFlow::{Break, Continue};

/// Lists additional host names that a browser may use, separated by commas. `*` allows all.
pub const HOSTS_VARIABLE: &str = "OTTLA_HTTP_HOSTS";

/// Nobody can register a name below these in the public DNS.
const PRIVATE_SUFFIXES: [&str; 4] = [".local", ".internal", ".home.arpa", ".svc"];
/// Browsers send these three only to `https` and to `localhost`, and no script can set them.
const FETCH_SITE: &str = "sec-fetch-site";
const FETCH_MODE: &str = "sec-fetch-mode";
const FETCH_DEST: &str = "sec-fetch-dest";

/// The host names and origins that browsers may use for a port.
#[derive(Debug)]
pub struct Hosts {
    /// The names that are allowed in the `Host` header.
    names: Vec<String>,
    /// The names from [`HOSTS_VARIABLE`], which may belong to a reverse proxy.
    listed: Vec<String>,
    origins: Vec<Origin>,
}

#[derive(Debug)]
pub struct RejectedRequest {
    pub path: String,
    pub rejection: Rejection,
}

impl Hosts {
    /// Allows the host that the port is bound to, and this machine's name.
    pub(super) fn new(bound: &str) -> Hosts {
        let names = vec![normalized(bound), normalized(&ottla_os::host::own_name())];
        Hosts { names, listed: Vec::new(), origins: Vec::new() }
    }

    /// Applies the values of [`HOSTS_VARIABLE`] and [`ORIGINS_VARIABLE`].
    pub fn configure(&mut self, hosts: &str, origins: &str) -> Result<(), InvalidOrigin> {
        self.origins = Origin::parse_list(origins)?;
        self.listed = names_in(hosts).collect();
        self.allow(hosts);
        // A reverse proxy may forward the origin's name in `Host`.
        self.names.extend(self.origins.iter().map(|origin| normalized(origin.host())));
        Ok(())
    }

    /// Allows the host names in a comma-separated list. Ports are ignored.
    pub(crate) fn allow(&mut self, list: &str) {
        self.names.extend(names_in(list));
    }

    /// Wraps `respond` in the checks, for one connection with the local address `local`.
    ///
    /// `is_for_programs` selects the paths that clients other than browsers may request on loopback under any host
    /// name.
    pub(crate) fn service<F: Future<Output = Response>>(
        &self,
        local: SocketAddr,
        is_for_programs: fn(&str) -> bool,
        respond: impl Fn(Result<Request<Incoming>, RejectedRequest>) -> F,
    ) -> impl Service<
        Request<Incoming>,
        Response = Response,
        Error = Infallible,
        Future = impl Future<Output = Result<Response, Infallible>>,
    > {
        service_fn(move |request: Request<Incoming>| {
            let trusted = self.trusted_origin(request.headers()).cloned();
            let uses_cors = !self.origins.is_empty();
            let path = request.uri().path();
            let next = match self.check(request.headers(), local.ip(), is_for_programs(path)) {
                Ok(())
                    if trusted.is_some()
                        && let Some(response) = origins::preflight(&request) =>
                {
                    Break(response)
                }
                Ok(()) => Continue(respond(Ok(request))),
                Err(rejection) => Continue(respond(Err(RejectedRequest { path: path.to_owned(), rejection }))),
            };
            async move {
                let mut response = match next {
                    Break(response) => response,
                    Continue(responding) => responding.await,
                };
                if uses_cors {
                    origins::add_cors_headers(response.headers_mut(), trusted);
                }
                Ok(response)
            }
        })
    }

    fn check(&self, headers: &HeaderMap, local: IpAddr, is_for_programs: bool) -> Result<(), Rejection> {
        let is_loopback = local.to_canonical().is_loopback();
        let must_be_own = match is_loopback {
            true => is_browser(headers) || !is_for_programs,
            // Over `https`, also through a proxy, the browser has checked the name against a certificate.
            false => is_browser(headers) && !headers.contains_key(FETCH_SITE),
        };
        let is_allowed = |name: String| self.is_own(&name) || !is_loopback && is_private(&name);
        let mut hosts = headers.get_all(HOST).iter().map(text);
        if must_be_own && let Some(host) = hosts.find(|host| !name_in(host).is_some_and(is_allowed)) {
            return Err(Rejection::forbidden(format!(
                "the Host {host:?} is not allowed; use localhost, an IP address, or a name listed in {HOSTS_VARIABLE}"
            )));
        }
        if self.trusted_origin(headers).is_some() {
            return Ok(());
        }
        self.check_same_origin(headers)?;
        check_embedding(headers)
    }

    /// Returns the request's `Origin`, if it has exactly one and the operator has listed it.
    fn trusted_origin<'h>(&self, headers: &'h HeaderMap) -> Option<&'h HeaderValue> {
        let mut values = headers.get_all(ORIGIN).iter();
        let value = values.next().filter(|_| values.next().is_none())?;
        self.origins.contains(&Origin::parse(value.to_str().ok()?)?).then_some(value)
    }

    fn check_same_origin(&self, headers: &HeaderMap) -> Result<(), Rejection> {
        let matches_host = |origin: &str| {
            let site = origin.strip_prefix("http://").or(origin.strip_prefix("https://"));
            site.zip(headers.get(HOST))
                .is_some_and(|(site, host)| site.as_bytes().eq_ignore_ascii_case(host.as_bytes()))
        };
        // A reverse proxy may replace `Host`, but the browser still reports that the page has called its own origin.
        let is_proxied = |origin: &str| {
            headers.get(FETCH_SITE).is_some_and(|site| site == "same-origin")
                && Origin::parse(origin).is_some_and(|origin| self.listed.contains(&normalized(origin.host())))
        };
        match headers.get_all(ORIGIN).iter().map(text).find(|origin| !matches_host(origin) && !is_proxied(origin)) {
            Some(origin) => Err(Rejection::forbidden(format!(
                "the Origin {origin:?} is not allowed; it must be absent, match this listener, or be listed in \
                 {ORIGINS_VARIABLE}"
            ))),
            None => Ok(()),
        }
    }

    fn is_own(&self, name: &str) -> bool {
        name == "localhost"
            || name.ends_with(".localhost")
            || name.trim_matches(['[', ']']).parse::<IpAddr>().is_ok()
            || self.names.iter().any(|own| own == name || own == "*")
    }
}

/// Returns whether the request comes from a browser. Browsers add `Accept-Language` to every request, and a script can
/// change its value but cannot remove it.
fn is_browser(headers: &HeaderMap) -> bool {
    // Node's `fetch` also sends `Accept-Language`. It is recognized by `Sec-Fetch-Mode` without `Sec-Fetch-Site`, a
    // combination that no web page can produce.
    let has_language = headers.contains_key(ACCEPT_LANGUAGE) && !headers.contains_key(FETCH_MODE);
    has_language || headers.contains_key(ORIGIN) || headers.contains_key(FETCH_SITE)
}

/// Whether only the local network can resolve `name`, as it does the services of compose and Kubernetes.
fn is_private(name: &str) -> bool {
    !name.contains('.') || PRIVATE_SUFFIXES.iter().any(|suffix| name.ends_with(suffix))
}

/// Rejects embedding by another site. An HTML tag sends no `Origin`, and its `onload` reveals whether a path exists.
/// Following a link is allowed.
fn check_embedding(headers: &HeaderMap) -> Result<(), Rejection> {
    let is_foreign = headers.get(FETCH_SITE).is_some_and(|site| site == "cross-site" || site == "same-site");
    if is_foreign && headers.get(FETCH_DEST).is_some_and(|destination| destination != "document") {
        return Err(Rejection::forbidden("another site may link to this address, but may not load it"));
    }
    Ok(())
}

fn names_in(list: &str) -> impl Iterator<Item = String> {
    list.split(',').filter_map(|host| name_in(host.trim()))
}

/// The name in `NAME` or `NAME:PORT`.
fn name_in(host: &str) -> Option<String> {
    host.parse::<Authority>().ok().map(|authority| normalized(authority.host()))
}

fn normalized(name: &str) -> String {
    name.trim_end_matches('.').to_ascii_lowercase()
}

fn text(value: &HeaderValue) -> String {
    String::from_utf8_lossy(value.as_bytes()).into_owned()
}

#[cfg(test)]
mod tests {
    use super::*;

    type Headers = &'static [(&'static str, &'static str)];

    const LOOPBACK: [u8; 4] = [127, 0, 0, 1];
    const NETWORK: [u8; 4] = [192, 0, 2, 1];
    const BROWSER: Headers = &[("accept-language", "en")];

    fn admits(listed: &str, local: [u8; 4], host: &'static str, others: Headers) -> bool {
        let mut hosts = Hosts { names: vec!["bound.test".to_owned()], listed: Vec::new(), origins: Vec::new() };
        hosts.configure(listed, "http://ui.test:8000").unwrap();
        let mut headers = HeaderMap::new();
        for (name, value) in others.iter().chain(&[("host", host)]) {
            headers.append(*name, HeaderValue::from_static(value));
        }
        hosts.check(&headers, local.into(), true).is_ok()
    }

    #[test]
    fn a_browser_needs_an_own_name_whatever_its_script_sets() {
        let scripted: [Headers; 4] = [
            BROWSER,
            &[("accept-language", "")],
            &[("accept-language", "*"), ("user-agent", "node")],
            &[("origin", "http://other.test")],
        ];
        for local in [LOOPBACK, NETWORK] {
            for host in ["localhost", "LOCALHOST.:80", "a.localhost:1", "10.0.0.1:9404", "[::1]:9404", "bound.test:1"] {
                assert!(admits("", local, host, BROWSER), "{host}");
            }
            for host in ["", "other.test", "localhost.other.test", "127.0.0.1.other.test", "a.local.test", "a.notlocal"]
            {
                assert!(scripted.iter().all(|headers| !admits("", local, host, headers)), "{host}");
            }
        }
    }

    #[test]
    fn a_program_may_use_any_name() {
        let programs: [Headers; 3] = [
            &[],
            &[("user-agent", "Mozilla/5.0 PowerShell/7.5")],
            &[("accept-language", "*"), ("sec-fetch-mode", "cors")],
        ];
        for local in [LOOPBACK, NETWORK] {
            assert!(programs.iter().all(|headers| admits("", local, "kafka.other.test:8081", headers)));
        }
    }

    #[test]
    fn names_of_the_local_network_and_of_https_count_except_on_loopback() {
        let proxied: Headers = &[("sec-fetch-site", "same-origin"), ("origin", "https://other.test")];
        for (host, headers) in
            [("kafka:1", BROWSER), ("kafka.shop.svc.cluster.local", BROWSER), ("other.test", proxied)]
        {
            assert!(admits("", NETWORK, host, headers) && !admits("", LOOPBACK, host, headers), "{host}");
        }
    }

    #[test]
    fn another_site_may_link_to_a_port_but_not_embed_it() {
        let cases: [(Headers, bool); 5] = [
            (&[("sec-fetch-site", "cross-site"), ("sec-fetch-dest", "object")], false),
            (&[("sec-fetch-site", "same-site"), ("sec-fetch-dest", "empty")], false),
            (&[("sec-fetch-site", "cross-site"), ("sec-fetch-dest", "document")], true),
            (&[("sec-fetch-site", "same-origin"), ("sec-fetch-dest", "script")], true),
            (&[("sec-fetch-site", "none"), ("sec-fetch-dest", "empty")], true),
        ];
        for (headers, is_admitted) in cases {
            assert_eq!(admits("", LOOPBACK, "localhost:8081", headers), is_admitted, "{headers:?}");
        }
    }

    #[test]
    fn a_trusted_origin_must_match_in_scheme_host_and_port() {
        let cases: [(Headers, bool); 6] = [
            (&[("origin", "http://ui.test:8000")], true),
            (&[("origin", "http://ui.test:8000"), ("sec-fetch-site", "cross-site"), ("sec-fetch-dest", "empty")], true),
            (&[("origin", "https://ui.test:8000")], false),
            (&[("origin", "http://ui.test:8001")], false),
            (&[("origin", "http://a.ui.test:8000")], false),
            (&[("origin", "http://ui.test:8000"), ("origin", "http://other.test")], false),
        ];
        for (headers, is_admitted) in cases {
            for host in ["127.0.0.1:8081", "ui.test"] {
                assert_eq!(admits("", LOOPBACK, host, headers), is_admitted, "{host} {headers:?}");
            }
            assert!(!admits("", LOOPBACK, "other.test", headers), "{headers:?}");
        }
    }

    #[test]
    fn a_proxy_may_replace_the_host_of_a_same_origin_request_only_for_a_listed_name() {
        let same_origin: Headers = &[("origin", "https://bound.test"), ("sec-fetch-site", "same-origin")];
        let other_port: Headers = &[("origin", "https://bound.test:1"), ("sec-fetch-site", "same-site")];
        assert!(admits("bound.test", LOOPBACK, "127.0.0.1:8081", same_origin));
        for (listed, headers) in [("", same_origin), ("*", same_origin), ("bound.test", other_port)] {
            assert!(!admits(listed, LOOPBACK, "127.0.0.1:8081", headers), "{listed} {headers:?}");
        }
    }

    #[test]
    fn listed_names_count_and_no_list_admits_a_foreign_origin() {
        for listed in ["a.test, Other.Test:9404", "*"] {
            assert!(admits(listed, LOOPBACK, "other.test:1", BROWSER), "{listed}");
            assert!(!admits(listed, NETWORK, "other.test", &[("origin", "http://a.test")]), "{listed}");
        }
    }
}
