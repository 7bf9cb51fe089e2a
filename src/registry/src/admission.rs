//! The checks at the registry's port: the headers and routes that Confluent's server rejects.
//!
//! Only the port knows the client's headers and whether its node is strict, so it marks the call with query parameters
//! for the leader of `_schemas`. A node's own calls, such as those of a seed, do not pass the port.

use crate::call::{Call, Reply};
use crate::errors::{Code, Result};
use crate::parameters::STRICT_MARK;
use crate::request::{Aspect, Request, Route, SchemaKey};
use crate::{legacy, names};
use ottla_config::strict::Strictness;
use serde_json::json;

const MEDIA_TYPES: [&str; 5] = [
    "application/vnd.schemaregistry.v1+json",
    "application/vnd.schemaregistry+json",
    "application/json",
    "application/*",
    "*/*",
];
const NOT_ACCEPTABLE: u16 = 406;
const UNSUPPORTED_MEDIA_TYPE: u16 = 415;

/// Checks a client's call, and adds the marks that the leader needs. `header` returns "" for a missing header.
pub fn admit<'a>(call: &mut Call, strictness: Strictness, header: impl Fn(&str) -> &'a str) -> Result<(), Reply> {
    legacy::mark(call, &header);
    if let Ok(request) = Request::of(call) {
        check_route(&request.route)?;
    }
    check_media_types(&call.method, header("content-type"), header("accept"))?;
    mark(&mut call.target, strictness);
    Ok(())
}

/// Makes the leader resolve the settings for this `target` as in strict mode, if that is on.
pub fn mark(target: &mut String, strictness: Strictness) {
    if strictness.is_strict() {
        let separator = if target.contains('?') { "&" } else { "?" };
        target.extend([separator, STRICT_MARK]);
    }
}

fn check_route(route: &Route) -> Result<()> {
    match route {
        Route::Schema(SchemaKey::Guid(_), Aspect::Text | Aspect::Subjects | Aspect::Versions) => {
            Err(Code::NoRoute.says("Confluent's registry has this route only for ids, not for GUIDs"))
        }
        Route::Register(subject) | Route::SetConfig(Some(subject)) | Route::SetMode(Some(subject))
            if names::split(subject).1 == "__EMPTY" =>
        {
            Err(Code::InvalidSubject.says("The subject __EMPTY is reserved"))
        }
        _ => Ok(()),
    }
}

fn check_media_types(method: &str, content_type: &str, accept: &str) -> Result<(), Reply> {
    let is_supported = |value: &str, also: &str| {
        let name = value.split(';').next().unwrap_or_default().trim().to_ascii_lowercase();
        name.is_empty() || name == also || MEDIA_TYPES.contains(&name.as_str())
    };
    let reject = |status: u16, header: &str, value: &str| {
        let message = format!("{header} is {value:?}, which is not supported. Use application/json");
        Err(Reply { status, ..Reply::from(json!({ "error_code": status, "message": message })) })
    };
    if matches!(method, "POST" | "PUT") && !is_supported(content_type, "application/octet-stream") {
        reject(UNSUPPORTED_MEDIA_TYPE, "Content-Type", content_type)
    } else if accept.split(',').any(|range| is_supported(range, "*")) {
        Ok(())
    } else {
        reject(NOT_ACCEPTABLE, "Accept", accept)
    }
}
