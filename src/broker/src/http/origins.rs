//! The web origins that the operator trusts, and the CORS headers that let their pages call an HTTP port.
//!
//! There is deliberately no wildcard: on a port without authentication, it would let every web site delete data.

use super::message::{self, Response};
use hyper::header::{self, HeaderValue};
use hyper::{HeaderMap, Method, Request, StatusCode};
use ottla_security::http::Url;

/// Lists the trusted origins, separated by commas.
pub const ORIGINS_VARIABLE: &str = "OTTLA_HTTP_ORIGINS";

/// An entry of [`ORIGINS_VARIABLE`] that is not an origin.
#[derive(Debug, thiserror::Error)]
#[error(
    "{ORIGINS_VARIABLE} contains {entry:?}, but entries must be http://HOST[:PORT] or https://HOST[:PORT], separated \
     by commas, without a path or a wildcard"
)]
pub struct InvalidOrigin {
    pub entry: String,
}

/// A scheme, host and port (RFC 6454). Different spellings of one origin compare equal.
#[derive(Debug, PartialEq, Eq)]
pub(crate) struct Origin(Url);

impl Origin {
    pub(crate) fn parse_list(list: &str) -> Result<Vec<Origin>, InvalidOrigin> {
        let entries = list.split(',').map(str::trim).filter(|entry| !entry.is_empty());
        entries.map(|entry| Origin::parse(entry).ok_or_else(|| InvalidOrigin { entry: entry.to_owned() })).collect()
    }

    /// Parses an origin. A trailing slash is accepted, because a URL copied from a browser has one.
    pub(crate) fn parse(text: &str) -> Option<Origin> {
        let url = Url::parse(text).ok().filter(|url| ["http", "https"].contains(&url.scheme()))?;
        let is_bare = url.as_str() == url.origin().ascii_serialization() + "/";
        (is_bare && !url.as_str().contains('*')).then_some(Origin(url))
    }

    pub(crate) fn host(&self) -> &str {
        self.0.host_str().unwrap_or_default()
    }
}

/// Returns the response to a CORS preflight request, or `None` for any other request.
///
/// Precondition: the origin is trusted. A preflight carries no credentials, so it must not reach authentication.
pub(super) fn preflight<B>(request: &Request<B>) -> Option<Response> {
    if request.method() != Method::OPTIONS || !request.headers().contains_key(header::ACCESS_CONTROL_REQUEST_METHOD) {
        return None;
    }
    let headers = [
        (header::ACCESS_CONTROL_ALLOW_METHODS, "GET, HEAD, POST, PUT, DELETE"),
        (header::ACCESS_CONTROL_MAX_AGE, "600"),
    ];
    let mut response = message::response(StatusCode::NO_CONTENT, Default::default(), &headers);
    if let Some(names) = request.headers().get(header::ACCESS_CONTROL_REQUEST_HEADERS) {
        response.headers_mut().insert(header::ACCESS_CONTROL_ALLOW_HEADERS, names.clone());
    }
    Some(response)
}

/// Lets the page of a `trusted` origin read a response, and keeps caches from serving it to another origin.
pub(crate) fn add_cors_headers(headers: &mut HeaderMap, trusted: Option<HeaderValue>) {
    headers.append(header::VARY, HeaderValue::from_static("Origin"));
    if let Some(origin) = trusted {
        headers.insert(header::ACCESS_CONTROL_ALLOW_ORIGIN, origin);
        headers.insert(header::ACCESS_CONTROL_ALLOW_CREDENTIALS, HeaderValue::from_static("true"));
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn case_a_default_port_and_a_trailing_slash_do_not_change_an_origin() {
        let listed = Origin::parse_list(" HTTPS://Ui.Test:443/, http://[0::1]:80,").unwrap();
        assert_eq!(listed, ["https://ui.test", "http://[::1]"].map(|text| Origin::parse(text).unwrap()));
    }

    #[test]
    fn an_entry_that_is_not_an_origin_is_named() {
        for entry in [
            "*",
            "null",
            "ui.test",
            "ftp://ui.test",
            "https://",
            "https://*.test",
            "https://ui.test/app",
            "https://ui.test:65536",
            "https://ann@ui.test",
            "https://a.test https://b.test",
        ] {
            assert_eq!(Origin::parse_list(&format!("http://ok.test,{entry}")).unwrap_err().entry, entry);
        }
    }
}
