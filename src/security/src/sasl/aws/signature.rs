//! Presigns the action `kafka-cluster:Connect` with AWS Signature Version 4.
//!
//! `object_store` cannot do this: it presigns only for the service `s3`, and without the payload's hash.

use super::AccessKey;
use aws_lc_rs::digest::{SHA256, digest};
use aws_lc_rs::hmac;
use chrono::{DateTime, Datelike, Timelike};
use percent_encoding::{AsciiSet, NON_ALPHANUMERIC, utf8_percent_encode};

const ALGORITHM: &str = "AWS4-HMAC-SHA256";
const ESCAPED: &AsciiSet = &NON_ALPHANUMERIC.remove(b'-').remove(b'.').remove(b'_').remove(b'~');

type Parameter = (&'static str, String);

/// Returns the query parameters of `GET /` at `host`, including the signature.
pub(crate) fn presign(key: &AccessKey, host: &str, region: &str, wall_ms: i64) -> Vec<Parameter> {
    let now = DateTime::from_timestamp_millis(wall_ms).unwrap_or_default();
    let date = format!("{:04}{:02}{:02}", now.year(), now.month(), now.day());
    let time = format!("{date}T{:02}{:02}{:02}Z", now.hour(), now.minute(), now.second());
    let scope = format!("{date}/{region}/kafka-cluster/aws4_request");
    let mut parameters = vec![
        ("Action", "kafka-cluster:Connect".to_owned()),
        ("X-Amz-Algorithm", ALGORITHM.to_owned()),
        ("X-Amz-Credential", format!("{}/{scope}", key.id)),
        ("X-Amz-Date", time.clone()),
        ("X-Amz-Expires", "900".to_owned()),
        ("X-Amz-SignedHeaders", "host".to_owned()),
    ];
    parameters.extend(key.session_token.clone().map(|token| ("X-Amz-Security-Token", token)));
    parameters.sort();
    let request = format!("GET\n/\n{}\nhost:{host}\n\nhost\n{}", query(&parameters), sha256(""));
    let signing_key = scope.split('/').fold(format!("AWS4{}", key.secret).into_bytes(), |key, part| sign(&key, part));
    let signature = sign(&signing_key, &format!("{ALGORITHM}\n{time}\n{scope}\n{}", sha256(&request)));
    parameters.push(("X-Amz-Signature", hex(&signature)));
    parameters
}

pub(super) fn query(parameters: &[Parameter]) -> String {
    let pairs = parameters.iter().map(|(name, value)| format!("{name}={}", utf8_percent_encode(value, ESCAPED)));
    Vec::from_iter(pairs).join("&")
}

fn sign(key: &[u8], text: &str) -> Vec<u8> {
    hmac::sign(&hmac::Key::new(hmac::HMAC_SHA256, key), text.as_bytes()).as_ref().to_vec()
}

fn sha256(text: &str) -> String {
    hex(digest(&SHA256, text.as_bytes()).as_ref())
}

fn hex(bytes: &[u8]) -> String {
    bytes.iter().map(|byte| format!("{byte:02x}")).collect()
}
