//! Responses for Confluent's Java clients before 6.2, which fail on any JSON field that they do not know.
//!
//! These clients do not state their version, so they are recognized by elimination. The HTTP listener marks a call
//! whose headers could be theirs, and the leader of `_schemas` disregards the mark if the call has a parameter that
//! only later clients send. The mark is a query parameter.
//!
//! Invariant: a GET never omits metadata or rules. A 7.x client sends the same request as an old one, and would
//! silently skip the rules. Likewise, a GET omits a version's GUID only if the client can compute it.

use crate::call::Call;
use crate::content::{AVRO, Content};
use crate::names;
use crate::parameters::LEGACY_FIELDS;
use crate::request::{Request, Route, SchemaKey};
use serde_json::Value;

/// Marks `call` if its headers could come from an old Java client. `header` returns "" for a missing header.
pub(crate) fn mark<'a>(call: &mut Call, header: impl Fn(&str) -> &'a str) {
    // Confluent's client keeps the `User-Agent` and `Accept` of `HttpURLConnection`. REST frameworks ask for JSON.
    let is_url_connection = header("user-agent").split(' ').any(|product| product.starts_with("Java/"));
    let accepts_unknown = header("confluent-accept-unknown-properties").eq_ignore_ascii_case("true");
    if is_url_connection && !header("accept").contains("json") && !accepts_unknown {
        let separator = if call.target.contains('?') { '&' } else { '?' };
        call.target = format!("{}{separator}{LEGACY_FIELDS}=true", call.target);
    }
}

pub(crate) fn applies_to(request: &Request) -> bool {
    request.parameters.legacy_fields && !request.parameters.is_from_newer_client
}

/// Whether a version must be returned in full, even though an old client would reject it.
///
/// Clients 8.0.0 to 8.0.2 and 8.1.0 read versions exactly as old clients do. If the GUID is missing, they hash the
/// response, and may write the result into records. No consumer could read a record with a wrong GUID.
pub(crate) fn needs_guid(request: &Request, content: &Content) -> bool {
    let changes_references = match request.route {
        Route::Version(..) => {
            content.context != request.parameters.base
                && content.references.iter().any(|it| names::within(&content.context, &it.subject) != it.subject)
        }
        Route::Schemas => false,
        _ => return false,
    };
    // The 8.0 clients do not hash every kind of rule, and old clients reject metadata and rules in any case.
    changes_references || content.metadata.is_some() || content.rules.is_some() || content.has_foreign_guid()
}

/// Removes the fields that an old client would reject from the JSON of a schema or a version.
pub(crate) fn trim(request: &Request, response: &mut Value) {
    let Some(fields) = response.as_object_mut().filter(|_| applies_to(request)) else { return };
    let kept: &[&str] = match request.route {
        Route::Register(_) => &["id"],
        Route::LookUp(_) | Route::Version(..) | Route::Schemas => {
            &["subject", "version", "id", "schemaType", "references", "schema"]
        }
        Route::Schema(SchemaKey::Id(_), _) => &["schemaType", "references", "metadata", "ruleSet", "schema", "maxId"],
        _ => return,
    };
    // Clients before 5.5 do not know `schemaType`, and later ones default to Avro.
    fields.retain(|name, value| kept.contains(&name.as_str()) && (name != "schemaType" || *value != AVRO));
}
