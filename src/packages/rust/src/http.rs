//! One JSON request to an admin listener. No proxy of the environment gets in the way.

use base64::prelude::{BASE64_STANDARD, Engine};
use serde_json::Value;
use std::time::Duration;

/// Returns the status and the body, which is a string if it is not JSON. `login` is `user:password`.
pub(crate) fn call(
    url: &str,
    method: &str,
    login: Option<&str>,
    body: Option<Value>,
    timeout: Duration,
) -> Result<(u16, Value), ureq::Error> {
    let config = ureq::Agent::config_builder().proxy(None).http_status_as_error(false).timeout_global(Some(timeout));
    let mut request = ureq::http::Request::builder().method(method).uri(url);
    if let Some(login) = login {
        request = request.header("Authorization", format!("Basic {}", BASE64_STANDARD.encode(login)));
    }
    let request = request.body(body.map(|body| body.to_string()).unwrap_or_default())?;
    let (head, body) = config.build().new_agent().run(request)?.into_parts();
    let body = std::io::read_to_string(body.into_reader())?;
    Ok((head.status.as_u16(), serde_json::from_str(&body).unwrap_or_else(|_| body.trim().into())))
}
