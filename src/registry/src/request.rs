//! The routes of the REST API: what a call asks for, and the permission that it needs.

use crate::call::{BODY_BYTES_MAX, Call};
use crate::errors::{Code, Result};
use crate::names::{self, DEFAULT};
use crate::parameters::{Parameters, decoded};
use crate::settings::LEVEL;
use bytes::Bytes;
use ottla_base::json::values_in;
use ottla_metadata::acl::{Operation, Resource};
use ottla_metadata::audit::Requester;
use serde_json::{Map, Value};

/// The maximum number of JSON values in a request body, because a parsed value takes far more memory than its text.
/// This limits references, metadata and rules; the schema itself is a single string.
const BODY_VALUES_MAX: usize = 50_000;
/// The method of [`Route::Seed`]. HTTP allows no parentheses in a method, so this route is not part of the REST API.
pub const SEED_METHOD: &str = "(SEED)";
/// The field that every request of a seed has in its body. If it is `true`, the schema is normalized as Confluent's
/// registry does it.
pub const NORMALIZE_FIELD: &str = "normalizeSeed";

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Version {
    Latest,
    Number(i32),
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub enum SchemaKey {
    Id(i32),
    Guid(String),
}

/// The part of a version or a schema that a request asks for.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Aspect {
    Complete,
    Text,
    ReferencedBy,
    Subjects,
    Versions,
    Ids,
}

/// The operation that a request asks for. Subject names include their context. The configuration and mode routes name a
/// subject or a context, where `None` is the default context.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Route {
    /// A constant reply.
    Fixed(&'static str),
    ClusterId,
    ServerVersion,
    Contexts,
    DeleteContext(String),
    Subjects,
    Schemas,
    Schema(SchemaKey, Aspect),
    Versions(String),
    Version(String, Version, Aspect),
    LookUp(String),
    Register(String),
    /// Imports a schema of a broker's seed.
    Seed(String),
    Check(String, Option<Version>),
    Delete(String, Option<Version>),
    Config(Option<String>),
    SetConfig(Option<String>),
    DeleteConfig(Option<String>),
    Mode(Option<String>),
    SetMode(Option<String>),
    DeleteMode(Option<String>),
}

#[derive(Clone, Debug)]
pub struct Request {
    pub route: Route,
    pub(crate) parameters: Parameters,
    body: Bytes,
    /// The reason why the broker currently rejects writes. Requests that write nothing are still served.
    pub write_rejection: Option<String>,
    /// The client that the audit log names.
    pub requester: Option<Requester>,
}

impl Request {
    pub fn of(call: &Call) -> Result<Request> {
        let (path, query) = call.target.split_once('?').unwrap_or((&call.target, ""));
        let segments: Vec<_> =
            path.split('/').filter(|it| !it.is_empty()).take(16).map(decoded).collect::<Result<_>>()?;
        let segments: Vec<&str> = segments.iter().map(String::as_str).collect();
        let mut segments = &segments[..];
        let mut base = DEFAULT.to_owned();
        // Only the last base path counts. The previous release adds base paths to the calls that it forwards.
        while let ["contexts", context, _, ..] = segments {
            base = names::context(context)?;
            segments = &segments[2..];
        }
        let method = if call.method == "HEAD" { "GET" } else { &call.method };
        let Some(route) = route(method, &base, segments)? else {
            let allowed = ["GET", "POST", "PUT", "DELETE"]
                .into_iter()
                .filter(|other| !matches!(route(other, &base, segments), Ok(None)));
            return Err(match Vec::from_iter(allowed).join(", ") {
                allowed if allowed.is_empty() => Code::NoRoute.says(format!("There is no route {path}")),
                allowed => Code::Method.says(format!("{method} is not allowed for {path}; allowed: {allowed}")),
            });
        };
        // No parameter affects a constant response.
        let parameters = Parameters::of(if matches!(route, Route::Fixed(_)) { "" } else { query }, &base)?;
        Ok(Request { route, parameters, body: call.body.clone(), write_rejection: None, requester: None })
    }

    /// Returns the context that the request names.
    pub(crate) fn context(&self) -> &str {
        match &self.route {
            Route::Schema(..) => names::context_of(&self.parameters.subject),
            Route::DeleteContext(subject)
            | Route::Versions(subject)
            | Route::Version(subject, ..)
            | Route::LookUp(subject)
            | Route::Register(subject)
            | Route::Seed(subject)
            | Route::Check(subject, _)
            | Route::Delete(subject, _) => names::context_of(subject),
            Route::Config(scope)
            | Route::SetConfig(scope)
            | Route::DeleteConfig(scope)
            | Route::Mode(scope)
            | Route::SetMode(scope)
            | Route::DeleteMode(scope) => scope.as_deref().map_or(DEFAULT, names::context_of),
            Route::Fixed(_)
            | Route::ClusterId
            | Route::ServerVersion
            | Route::Contexts
            | Route::Subjects
            | Route::Schemas => DEFAULT,
        }
    }

    /// Returns the context, as `.team`, that the request creates unless it exists.
    pub fn context_to_create(&self) -> Option<&str> {
        (matches!(self.route, Route::Register(_)) && self.context() != DEFAULT).then(|| names::shown(self.context()))
    }

    /// Whether the request tries to set the level by `compatibilityLevel` alone, which has no effect.
    pub fn has_ignored_level(&self) -> bool {
        matches!(self.route, Route::SetConfig(_))
            && self.body().is_ok_and(|body| body.contains_key(LEVEL) && !body.contains_key("compatibility"))
    }

    /// Whether the request asks for nothing but the schema of an id or a GUID, which never changes.
    pub fn is_for_unchanging_data(&self) -> bool {
        matches!(self.route, Route::Schema(_, Aspect::Complete | Aspect::Text)) && !self.parameters.fetch_max_id
    }

    /// Returns the permission that the request needs, or `None` for a read. The subjects `T-key` and `T-value` belong
    /// to the topic `T`, in every context. Modes belong to the cluster, because an import can take any id.
    pub fn permission(&self) -> Option<(Operation, Resource<'_>)> {
        match &self.route {
            Route::Register(subject) => Some((Operation::Write, topic(subject))),
            Route::Delete(subject, _) => Some((Operation::Delete, topic(subject))),
            // An alias lets a subject's writers write to another subject, so setting it needs a permission on the
            // cluster.
            Route::SetConfig(Some(_)) if self.body().is_ok_and(|body| body.contains_key("alias")) => {
                Some((Operation::AlterConfigs, Resource::Cluster))
            }
            Route::SetConfig(Some(subject)) | Route::DeleteConfig(Some(subject)) => {
                Some((Operation::AlterConfigs, topic(subject)))
            }
            Route::SetConfig(None) | Route::DeleteConfig(None) | Route::SetMode(_) | Route::DeleteMode(_) => {
                Some((Operation::AlterConfigs, Resource::Cluster))
            }
            Route::DeleteContext(_) | Route::Seed(_) => Some((Operation::AlterConfigs, Resource::Cluster)),
            // There is no catch-all arm, so that a new route cannot be open to everybody by default.
            Route::Fixed(_)
            | Route::ClusterId
            | Route::ServerVersion
            | Route::Contexts
            | Route::Subjects
            | Route::Schemas
            | Route::Schema(..)
            | Route::Versions(_)
            | Route::Version(..)
            | Route::LookUp(_)
            | Route::Check(..)
            | Route::Config(_)
            | Route::Mode(_) => None,
        }
    }

    /// Returns the body, or an error if it sets one of the `unsupported` fields.
    pub(crate) fn body_without(&self, unsupported: &[&str]) -> Result<Map<String, Value>> {
        let body = self.body()?;
        // Clients send every field that they know, even if it is off or empty.
        let is_off = |value: &Value| *value == false || *value == "" || value.as_array().is_some_and(Vec::is_empty);
        match body.iter().find(|(name, value)| unsupported.contains(&name.as_str()) && !is_off(value)) {
            None => Ok(body),
            Some((name, value)) => {
                Err(Code::BadRequest.says(format!("The field {name} is {value}: that field is not supported")))
            }
        }
    }

    /// Returns the body without its `null` fields.
    pub(crate) fn body(&self) -> Result<Map<String, Value>> {
        let text = self.body.strip_prefix("\u{feff}".as_bytes()).unwrap_or(&self.body);
        if text.len() > BODY_BYTES_MAX || values_in(text) > BODY_VALUES_MAX {
            return Err(Code::BodyTooLarge
                .says(format!("A body may have at most {BODY_BYTES_MAX} bytes and {BODY_VALUES_MAX} values")));
        }
        let parsed = serde_json::from_slice::<Map<String, Value>>(text);
        let mut body =
            parsed.map_err(|error| Code::BadRequest.says(format!("The body is not a JSON object: {error}")))?;
        body.retain(|_, value| !value.is_null());
        Ok(body)
    }
}

/// Returns the resource whose permissions apply to a subject.
pub(crate) fn topic(subject: &str) -> Resource<'_> {
    match names::split(subject).1 {
        "" => Resource::Cluster,
        name => Resource::Topic(name.strip_suffix("-value").or(name.strip_suffix("-key")).unwrap_or(name)),
    }
}

/// Returns the route for a method and path, if there is one. `base` is the context of the base path.
fn route(method: &str, base: &str, segments: &[&str]) -> Result<Option<Route>> {
    let scope = |rest: &[&str]| {
        let scope = names::scope(&names::within(base, rest.first().unwrap_or(&"")));
        scope.map(|scope| Some(scope).filter(|it| it != DEFAULT))
    };
    let named = |name: &str| names::subject(name).and_then(|_| names::subject(&names::within(base, name)));
    Ok(Some(match (method, segments) {
        ("GET" | "POST", [] | ["contexts", _]) => Route::Fixed("{}"),
        ("GET", ["contexts"]) => Route::Contexts,
        ("DELETE", ["contexts", name]) => Route::DeleteContext(names::context(name)?),
        // Serializers ask for associations by default, and Ottla cannot create any.
        ("GET", ["associations", _, ..]) => Route::Fixed("[]"),
        ("GET", ["schemas", "types"]) => Route::Fixed(r#"["JSON","PROTOBUF","AVRO"]"#),
        ("GET", ["v1", "metadata", "id"]) => Route::ClusterId,
        ("GET", ["v1", "metadata", "version"]) => Route::ServerVersion,
        ("GET", ["schemas"]) => Route::Schemas,
        ("GET", ["schemas", kind @ ("ids" | "guids"), key, rest @ ..]) => {
            let aspect = match rest {
                [] => Aspect::Complete,
                ["schema"] => Aspect::Text,
                ["subjects"] => Aspect::Subjects,
                ["versions"] => Aspect::Versions,
                ["ids"] if *kind == "guids" => Aspect::Ids,
                _ => return Ok(None),
            };
            let no_id = |_| Code::NoRoute.says(format!("The id is '{key}', but must be a whole number"));
            match *kind {
                "ids" => Route::Schema(SchemaKey::Id(key.parse().map_err(no_id)?), aspect),
                _ => Route::Schema(SchemaKey::Guid((*key).to_owned()), aspect),
            }
        }
        ("GET", ["subjects"]) => Route::Subjects,
        ("POST", ["subjects", name]) => Route::LookUp(named(name)?),
        ("DELETE", ["subjects", name]) => Route::Delete(named(name)?, None),
        ("GET", ["subjects", name, "versions"]) => Route::Versions(named(name)?),
        ("POST", ["subjects", name, "versions"]) => Route::Register(named(name)?),
        (SEED_METHOD, ["subjects", name, "versions"]) => Route::Seed(named(name)?),
        ("DELETE", ["subjects", name, "versions", number]) => Route::Delete(named(name)?, Some(version(number)?)),
        ("GET", ["subjects", name, "versions", number, rest @ ..]) => {
            let aspect = match rest {
                [] => Aspect::Complete,
                ["schema"] => Aspect::Text,
                ["referencedby"] => Aspect::ReferencedBy,
                _ => return Ok(None),
            };
            Route::Version(named(name)?, version(number)?, aspect)
        }
        ("POST", ["compatibility", "subjects", name, "versions", rest @ ..]) if rest.len() < 2 => {
            Route::Check(named(name)?, rest.first().map(|number| version(number)).transpose()?)
        }
        (_, [kind @ ("config" | "mode"), rest @ ..]) if rest.len() < 2 => match (method, *kind) {
            ("GET", "config") => Route::Config(scope(rest)?),
            ("PUT", "config") => Route::SetConfig(scope(rest)?),
            ("DELETE", "config") => Route::DeleteConfig(scope(rest)?),
            ("GET", _) => Route::Mode(scope(rest)?),
            ("PUT", _) => Route::SetMode(scope(rest)?),
            ("DELETE", _) => Route::DeleteMode(scope(rest)?),
            _ => return Ok(None),
        },
        _ => return Ok(None),
    }))
}

fn version(text: &str) -> Result<Version> {
    match text.trim().parse() {
        Ok(number @ 1..) => Ok(Version::Number(number)),
        Ok(-1) => Ok(Version::Latest),
        _ if text.trim().eq_ignore_ascii_case("latest") => Ok(Version::Latest),
        _ => {
            Err(Code::InvalidVersion
                .says(format!("The version is '{text}', but must be 1 to {}, latest or -1", i32::MAX)))
        }
    }
}
