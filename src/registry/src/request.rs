//! The routes of the REST API: what a call asks for, and the right that it needs.

use crate::call::{BODY_BYTES_MAX, Call};
use crate::errors::{Code, Result};
use bytes::Bytes;
use ottla_base::json::values_in;
use ottla_core::acl::{Operation, Resource};
use percent_encoding::percent_decode_str;
use serde_json::{Map, Value};

/// A value takes far more memory than its text. A schema is one string, so this bounds references, metadata and rules.
const BODY_VALUES_MAX: usize = 50_000;
const SUBJECT_BYTES_MAX: usize = 1000;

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

/// What is asked of a version, or of a schema.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Aspect {
    Whole,
    Text,
    ReferencedBy,
    Subjects,
    Versions,
}

/// A subject of `None` is all of them.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Route {
    /// An answer that needs no state.
    Fixed(&'static str),
    ClusterId,
    ServerVersion,
    Subjects,
    Schemas,
    Schema(SchemaKey, Aspect),
    Versions(String),
    Version(String, Version, Aspect),
    LookUp(String),
    Register(String),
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
    query: Vec<(String, String)>,
    body: Bytes,
    /// Why nothing may be written now, which the broker knows. What writes nothing is answered all the same.
    pub write_refusal: Option<String>,
}

impl Request {
    pub fn of(call: &Call) -> Result<Request> {
        let (path, query) = call.target.split_once('?').unwrap_or((&call.target, ""));
        let segments: Vec<_> =
            path.split('/').filter(|it| !it.is_empty()).take(10).map(decoded).collect::<Result<_>>()?;
        let segments: Vec<&str> = segments.iter().map(String::as_str).collect();
        let segments = segments.strip_prefix(&["contexts", "."]).filter(|rest| !rest.is_empty()).unwrap_or(&segments);
        let method = if call.method == "HEAD" { "GET" } else { &call.method };
        let Some(route) = route(method, segments)? else {
            let allowed = ["GET", "POST", "PUT", "DELETE"]
                .into_iter()
                .filter(|other| !matches!(route(other, segments), Ok(None)));
            return Err(match Vec::from_iter(allowed).join(", ") {
                allowed if allowed.is_empty() => Code::NoRoute.says(format!("There is no route {path}")),
                allowed => Code::Method.says(format!("{method} is not allowed for {path}; allowed: {allowed}")),
            });
        };
        let pairs = query.split('&').filter(|pair| !pair.is_empty()).take(100).map(|pair| {
            let (name, value) = pair.split_once('=').unwrap_or((pair, ""));
            Ok((decoded(name)?, decoded(&value.replace('+', " "))?))
        });
        Ok(Request { route, query: pairs.collect::<Result<_>>()?, body: call.body.clone(), write_refusal: None })
    }

    /// On a node with an authorizer. `None` for what changes nothing. The subjects `T-key` and `T-value` belong to the
    /// topic `T`. Modes are the cluster's, because an import takes any id.
    pub fn right(&self) -> Option<(Operation, Resource<'_>)> {
        fn topic(subject: &str) -> Resource<'_> {
            Resource::Topic(subject.strip_suffix("-value").or(subject.strip_suffix("-key")).unwrap_or(subject))
        }
        match &self.route {
            Route::Register(subject) => Some((Operation::Write, topic(subject))),
            Route::Delete(subject, _) => Some((Operation::Delete, topic(subject))),
            // An alias lets a subject's writers write to another one.
            Route::SetConfig(Some(_)) if self.body().is_ok_and(|body| body.contains_key("alias")) => {
                Some((Operation::AlterConfigs, Resource::Cluster))
            }
            Route::SetConfig(Some(subject)) | Route::DeleteConfig(Some(subject)) => {
                Some((Operation::AlterConfigs, topic(subject)))
            }
            Route::SetConfig(None) | Route::DeleteConfig(None) | Route::SetMode(_) | Route::DeleteMode(_) => {
                Some((Operation::AlterConfigs, Resource::Cluster))
            }
            _ => None,
        }
    }

    pub(crate) fn text(&self, name: &str) -> Option<&str> {
        self.query
            .iter()
            .find(|(own, _)| own == name)
            .map(|(_, value)| value.as_str())
            .filter(|value| !value.is_empty())
    }

    /// Python writes `True`. As in Java, all else is false.
    pub(crate) fn flag(&self, name: &str) -> bool {
        self.text(name).is_some_and(|value| value.eq_ignore_ascii_case("true"))
    }

    /// The part of a list that `offset` and `limit` ask for.
    pub(crate) fn page<I: Iterator>(&self, all: I) -> Result<impl Iterator<Item = I::Item> + use<I>> {
        let number = |name: &str| {
            let parse = |text: &str| {
                text.parse::<i64>()
                    .map_err(|_| Code::BadRequest.says(format!("{name} is '{text}': allowed is a whole number")))
            };
            Ok(self.text(name).map(parse).transpose()?.and_then(|number| usize::try_from(number).ok()))
        };
        let (offset, limit): (Result<_>, Result<_>) = (number("offset"), number("limit"));
        Ok(all.skip(offset?.unwrap_or(0)).take(limit?.filter(|limit| *limit > 0).unwrap_or(usize::MAX)))
    }

    /// Without the fields that are `null`.
    pub(crate) fn body(&self) -> Result<Map<String, Value>> {
        let text = self.body.strip_prefix("\u{feff}".as_bytes()).unwrap_or(&self.body);
        if text.len() > BODY_BYTES_MAX || values_in(text) > BODY_VALUES_MAX {
            return Err(
                Code::BodyTooLarge.says(format!("A body may have {BODY_BYTES_MAX} bytes and {BODY_VALUES_MAX} values"))
            );
        }
        let parsed = serde_json::from_slice::<Map<String, Value>>(text);
        let mut body = parsed.map_err(|error| Code::BadRequest.says(format!("The body is no JSON object: {error}")))?;
        body.retain(|_, value| !value.is_null());
        Ok(body)
    }
}

fn decoded(text: &str) -> Result<String> {
    let decoded = percent_decode_str(text).decode_utf8();
    Ok(decoded.map_err(|_| Code::BadRequest.says(format!("'{text}' is not UTF-8")))?.into_owned())
}

fn route(method: &str, segments: &[&str]) -> Result<Option<Route>> {
    let scope =
        |rest: &[&str]| rest.first().map(|name| subject(name)).transpose().map(|name| name.filter(|it| !it.is_empty()));
    let named = |name: &str| {
        subject(name).and_then(|it| if it.is_empty() { Err(invalid_subject(name, "it is empty")) } else { Ok(it) })
    };
    Ok(Some(match (method, segments) {
        ("GET" | "POST", []) => Route::Fixed("{}"),
        ("GET", ["contexts"]) => Route::Fixed(r#"["."]"#),
        // Serializers ask for them by default, and none can be made here.
        ("GET", ["associations", _, ..]) => Route::Fixed("[]"),
        ("GET", ["schemas", "types"]) => Route::Fixed(r#"["JSON","PROTOBUF","AVRO"]"#),
        ("GET", ["v1", "metadata", "id"]) => Route::ClusterId,
        ("GET", ["v1", "metadata", "version"]) => Route::ServerVersion,
        ("GET", ["schemas"]) => Route::Schemas,
        ("GET", ["schemas", kind @ ("ids" | "guids"), key, rest @ ..]) => {
            let aspect = match rest {
                [] => Aspect::Whole,
                ["schema"] => Aspect::Text,
                ["subjects"] => Aspect::Subjects,
                ["versions"] => Aspect::Versions,
                _ => return Ok(None),
            };
            let id =
                || key.parse().map_err(|_| Code::NoRoute.says(format!("The id is '{key}': allowed is a whole number")));
            Route::Schema(
                if *kind == "ids" { SchemaKey::Id(id()?) } else { SchemaKey::Guid((*key).to_owned()) },
                aspect,
            )
        }
        ("GET", ["subjects"]) => Route::Subjects,
        ("POST", ["subjects", name]) => Route::LookUp(named(name)?),
        ("DELETE", ["subjects", name]) => Route::Delete(named(name)?, None),
        ("GET", ["subjects", name, "versions"]) => Route::Versions(named(name)?),
        ("POST", ["subjects", name, "versions"]) => Route::Register(named(name)?),
        ("DELETE", ["subjects", name, "versions", number]) => Route::Delete(named(name)?, Some(version(number)?)),
        ("GET", ["subjects", name, "versions", number, rest @ ..]) => {
            let aspect = match rest {
                [] => Aspect::Whole,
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

/// Whether a subject is written as `:.context:name`.
pub(crate) fn has_context(subject: &str) -> bool {
    subject.starts_with(":.") && !subject.starts_with(":.:")
}

/// Without the default context's mark.
pub(crate) fn subject(text: &str) -> Result<String> {
    let name = text.strip_prefix(":.:").unwrap_or(text);
    if has_context(name) || name.starts_with(":.:") {
        Err(invalid_subject(text, "contexts other than the default one are not supported"))
    } else if name.len() > SUBJECT_BYTES_MAX
        || name.chars().any(char::is_control)
        || name.starts_with("__ottla")
        || name == "__GLOBAL"
    {
        Err(invalid_subject(
            text,
            &format!(
                "allowed are {SUBJECT_BYTES_MAX} bytes without control characters; __GLOBAL and __ottla… are reserved"
            ),
        ))
    } else {
        Ok(name.to_owned())
    }
}

fn invalid_subject(text: &str, why: &str) -> crate::errors::Error {
    Code::InvalidSubject.says(format!("The subject {text:?} is not valid: {why}"))
}

fn version(text: &str) -> Result<Version> {
    match text.trim().parse() {
        Ok(number @ 1..) => Ok(Version::Number(number)),
        Ok(-1) => Ok(Version::Latest),
        _ if text.trim().eq_ignore_ascii_case("latest") => Ok(Version::Latest),
        _ => {
            Err(Code::InvalidVersion
                .says(format!("The version is '{text}': allowed are 1 to {}, latest and -1", i32::MAX)))
        }
    }
}
