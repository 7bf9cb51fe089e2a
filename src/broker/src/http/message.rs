//! Responses, errors and request bodies for all HTTP ports.

use bytes::Bytes;
use http_body_util::{BodyExt, Full};
use hyper::StatusCode;
use hyper::body::{Body, Incoming};
use hyper::header::{self, HeaderName, HeaderValue};
use ottla_base::json::values_in;
use serde_json::{Value, json};
use tokio::sync::OwnedSemaphorePermit;

const BODY_BYTES_MAX: usize = 4 << 20;
const BODY_VALUES_MAX: usize = 50_000;
const POLICY: &str =
    "default-src 'self'; img-src 'self' data:; frame-ancestors 'none'; base-uri 'none'; form-action 'none'";

pub type Response = hyper::Response<Full<Bytes>>;
pub type HttpResult<T = Value> = Result<T, Rejection>;

/// An HTTP error: its status, and a sentence for the caller.
#[derive(Debug)]
pub struct Rejection {
    pub status: StatusCode,
    pub text: String,
}

impl Rejection {
    pub(crate) fn new(status: StatusCode, text: impl Into<String>) -> Rejection {
        Rejection { status, text: text.into() }
    }

    pub(crate) fn bad(text: impl Into<String>) -> Rejection {
        Rejection::new(StatusCode::BAD_REQUEST, text)
    }

    pub(crate) fn forbidden(text: impl Into<String>) -> Rejection {
        Rejection::new(StatusCode::FORBIDDEN, text)
    }

    pub(crate) fn missing(text: impl Into<String>) -> Rejection {
        Rejection::new(StatusCode::NOT_FOUND, text)
    }

    pub(crate) fn method(allowed: &str) -> Rejection {
        Rejection::new(StatusCode::METHOD_NOT_ALLOWED, format!("the method is not allowed here; allowed: {allowed}"))
    }

    pub(crate) fn conflict(text: impl Into<String>) -> Rejection {
        Rejection::new(StatusCode::CONFLICT, text)
    }

    pub(crate) fn unavailable(text: impl Into<String>) -> Rejection {
        Rejection::new(StatusCode::SERVICE_UNAVAILABLE, text)
    }

    pub(super) fn stopping() -> Rejection {
        Rejection::unavailable("the node is shutting down")
    }

    pub(crate) fn response(self) -> Response {
        json(self.status, format!("{}\n", json!({ "error": self.text })).into())
    }
}

pub(super) fn response(status: StatusCode, body: Bytes, headers: &[(HeaderName, &'static str)]) -> Response {
    let mut response = Response::new(Full::new(body));
    *response.status_mut() = status;
    response.headers_mut().extend(headers.iter().map(|(name, value)| (name.clone(), HeaderValue::from_static(value))));
    response
}

/// Builds the plain-text response of probes and metrics.
pub(crate) fn text(status: StatusCode, body: impl Into<Bytes>) -> Response {
    let kind = (header::CONTENT_TYPE, "text/plain; version=0.0.4; charset=utf-8");
    response(status, body.into(), &[kind, (header::ALLOW, "GET, HEAD")])
}

pub(crate) fn json(status: StatusCode, body: Bytes) -> Response {
    for_browser(status, "application/json", body)
}

pub(crate) fn for_browser(status: StatusCode, kind: &'static str, body: Bytes) -> Response {
    let headers = [
        (header::CONTENT_TYPE, kind),
        (header::CACHE_CONTROL, "no-store"),
        (header::CONTENT_SECURITY_POLICY, POLICY),
        (header::X_CONTENT_TYPE_OPTIONS, "nosniff"),
    ];
    response(status, body, &headers)
}

/// Ties a permit to a body, so that it is released only when the body is written or dropped.
pub(crate) fn with_slot<B: AsRef<[u8]> + Send + 'static>(body: B, slot: Option<OwnedSemaphorePermit>) -> Bytes {
    struct Owner<B> {
        body: B,
        _slot: Option<OwnedSemaphorePermit>,
    }
    impl<B: AsRef<[u8]>> AsRef<[u8]> for Owner<B> {
        fn as_ref(&self) -> &[u8] {
            self.body.as_ref()
        }
    }
    Bytes::from_owner(Owner { body, _slot: slot })
}

/// Reads at most `bytes_max` bytes. Chunks are copied on arrival, because retaining a one-byte chunk costs 40 bytes.
pub(crate) async fn read_body(body: &mut Incoming, bytes_max: usize) -> HttpResult<Vec<u8>> {
    let mut bytes = Vec::new();
    while body.size_hint().lower().saturating_add(bytes.len() as u64) <= bytes_max as u64 {
        let Some(frame) = body.frame().await else { return Ok(bytes) };
        let frame = frame.map_err(|error| Rejection::bad(format!("the body cannot be read: {error}")))?;
        bytes.extend_from_slice(&frame.into_data().unwrap_or_default());
    }
    Err(Rejection::new(StatusCode::PAYLOAD_TOO_LARGE, format!("a body may have at most {bytes_max} bytes")))
}

/// Reads a JSON body. The content type is ignored, because `curl -d` declares form data. An empty body counts as `{}`.
pub(crate) async fn read_json(mut body: Incoming) -> HttpResult {
    let bytes = read_body(&mut body, BODY_BYTES_MAX).await?;
    let text = bytes.strip_prefix("\u{feff}".as_bytes()).unwrap_or(&bytes).trim_ascii();
    if values_in(text) > BODY_VALUES_MAX {
        return Err(Rejection::new(
            StatusCode::PAYLOAD_TOO_LARGE,
            format!("a body may have at most {BODY_VALUES_MAX} values"),
        ));
    }
    let parsed = if text.is_empty() { Ok(json!({})) } else { serde_json::from_slice(text) };
    parsed.map_err(|error| Rejection::bad(format!("the body is not JSON in UTF-8: {error}")))
}
