//! One JSON request to an admin listener.
//!
//! It speaks HTTP/1.0, whose response is not chunked and ends with the connection. So the crate needs no HTTP client,
//! whose build would take longer than most test runs, and no proxy of the environment gets in the way.

use crate::base64;
use serde_json::Value;
use std::io::{self, Read, Write};
use std::net::TcpStream;
use std::time::Duration;

/// Returns the status and the body, which is a string if it is not JSON. `login` is `user:password`.
pub(crate) fn call(
    url: &str,
    method: &str,
    path: &str,
    login: Option<&str>,
    body: Option<Value>,
    timeout: Duration,
) -> io::Result<(u16, Value)> {
    let host = url.trim_start_matches("http://");
    let body = body.map(|body| body.to_string()).unwrap_or_default();
    let mut head = format!("{method} {path} HTTP/1.0\r\nHost: {host}\r\nContent-Length: {}\r\n", body.len());
    if let Some(login) = login {
        head += &format!("Authorization: Basic {}\r\n", base64::encode(login.as_bytes()));
    }
    let mut stream = TcpStream::connect(host)?;
    stream.set_read_timeout(Some(timeout))?;
    stream.write_all(format!("{head}\r\n{body}").as_bytes())?;
    let mut answer = String::new();
    stream.read_to_string(&mut answer)?;
    let (head, body) = answer.split_once("\r\n\r\n").ok_or(io::ErrorKind::UnexpectedEof)?;
    let status = head.split(' ').nth(1).and_then(|status| status.parse().ok()).ok_or(io::ErrorKind::InvalidData)?;
    Ok((status, serde_json::from_str(body).unwrap_or_else(|_| body.trim().into())))
}
