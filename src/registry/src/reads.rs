//! The read-only routes: contexts, subjects, versions, and schemas by id or GUID.

use crate::call::{REPLY_BYTES_MAX, Reply};
use crate::conflicts;
use crate::content::Content;
use crate::errors::{Code, Result, no_subject};
use crate::legacy;
use crate::names::{self, ANY, DEFAULT};
use crate::parsed::{Parsed, referenced};
use crate::records::Stored;
use crate::request::{Aspect, Request, SchemaKey, Version};
use crate::search::{self, Found};
use crate::state::State;
use ottla_schema::Work;
use serde_json::{Value, json};
use std::collections::BTreeSet;

/// Returns the schema's text in the requested `format`.
fn text(state: &State, request: &Request, content: &Content) -> Result<String> {
    let parsed = request
        .parameters
        .format
        .map(|format| Parsed::of(content, state, &mut Work::default()).map(|it| it.formatted(format)));
    Ok(parsed.transpose()?.flatten().unwrap_or_else(|| content.text.clone()))
}

/// Returns a version in the JSON form that most routes reply with.
pub(crate) fn version_json(
    state: &State,
    request: &Request,
    subject: &str,
    version: i32,
    stored: &Stored,
) -> Result<Value> {
    let mut value = with_text(request, subject, version, stored, &text(state, request, &stored.content)?);
    if value.get("references").is_some() {
        qualify_references(request, &stored.content, &mut value)?;
    }
    Ok(value)
}

/// Adds the context to the subjects of references. Clients for Python, Go and Node.js request such a subject as it is
/// served, and would otherwise get the one in their base path's context.
fn qualify_references(request: &Request, content: &Content, response: &mut Value) -> Result<()> {
    let base = &request.parameters.base;
    if content.context == *base && !request.parameters.qualifies_references {
        return Ok(());
    }
    for (at, reference) in content.references.iter().enumerate() {
        let subject = names::within(&content.context, &reference.subject);
        // Java's client drops the default context's `:.:`, so it cannot reach a subject of the default context from
        // another base path.
        if content.context == DEFAULT && base != DEFAULT && names::context_of(&subject) == DEFAULT {
            return Err(Code::Ambiguous.says(format!(
                "The schema refers to the subject {subject} of the default context, which a client would look for in \
                 the context {}: ask without /contexts in the URL",
                names::shown(base)
            )));
        }
        response["references"][at]["subject"] = subject.into();
    }
    Ok(())
}

fn with_text(request: &Request, subject: &str, version: i32, stored: &Stored, text: &str) -> Value {
    let mut value =
        json!({ "subject": subject, "version": version, "id": stored.id, "guid": stored.content.guid().to_string() });
    stored.content.write(text, &mut value);
    if stored.is_deleted {
        value["deleted"] = true.into();
    }
    if legacy::applies_to(request) && !legacy::needs_guid(request, &stored.content) {
        legacy::trim(request, &mut value);
    }
    value
}

fn text_reply(state: &State, request: &Request, content: &Content) -> Result<Reply> {
    Ok(Reply { status: 200, body: text(state, request, content)?.into() })
}

pub(crate) fn contexts(state: &State, request: &Request) -> Result<Reply> {
    let wanted = state.contexts().map(names::shown).filter(|name| name.starts_with(&request.parameters.context_prefix));
    list(request.parameters.page(wanted).map(|name| Ok(name.into())))
}

pub(crate) fn subjects(state: &State, request: &Request) -> Result<Reply> {
    let parameters = &request.parameters;
    let all = state.subjects(parameters.subject_prefix.as_deref().unwrap_or(ANY));
    let wanted = all.filter(|(_, all)| parameters.wants(all.values().rev().all(|it| it.is_deleted)));
    list(parameters.page(wanted).map(|(name, _)| Ok(json!(&**name))))
}

/// Lists schemas in their stored form. Another `format` would make one request parse every schema.
pub(crate) fn schemas(state: &State, request: &Request) -> Result<Reply> {
    let parameters = &request.parameters;
    let count = if parameters.latest_only { 1 } else { usize::MAX };
    let all = state.subjects(parameters.subject_prefix.as_deref().unwrap_or(DEFAULT)).flat_map(|(name, _)| {
        let newest: Vec<_> = state.versions(name, parameters.deleted).rev().take(count).collect();
        newest.into_iter().rev().map(move |(version, stored)| (name, version, stored))
    });
    list(
        parameters
            .page(all)
            .map(|(name, version, stored)| Ok(with_text(request, name, version, stored, &stored.content.text))),
    )
}

/// Serializes item by item, because a long list takes many times more memory as values than as text.
fn list(items: impl Iterator<Item = Result<Value>>) -> Result<Reply> {
    let mut text = "[".to_owned();
    for (at, item) in items.enumerate() {
        text.extend((at > 0).then_some(','));
        text.push_str(&item?.to_string());
        if text.len() >= REPLY_BYTES_MAX {
            return Err(Code::TooLarge.says(format!(
                "The list has more than {REPLY_BYTES_MAX} bytes: request it in pages, with offset and limit"
            )));
        }
    }
    Ok(Reply { status: 200, body: (text + "]").into() })
}

pub(crate) fn versions(state: &State, request: &Request, subject: &str) -> Result<Reply> {
    let parameters = &request.parameters;
    state.versions(subject, parameters.wants(true)).next().ok_or_else(|| no_subject(subject))?;
    let wanted = state.versions(subject, true).filter(|(_, stored)| parameters.wants(stored.is_deleted));
    list(parameters.page(wanted).map(|(version, _)| Ok(version.into())))
}

pub(crate) fn version(
    state: &State,
    request: &Request,
    subject: &str,
    version: Version,
    aspect: Aspect,
) -> Result<Reply> {
    let parameters = &request.parameters;
    // On this route, Confluent counts a soft-deleted subject as present, and so reports a missing version.
    let with_deleted = parameters.deleted || (version, aspect) == (Version::Latest, Aspect::ReferencedBy);
    let Found { subject, version, stored } = search::by_version(state, subject, version, with_deleted)?;
    match aspect {
        Aspect::Text => text_reply(state, request, &stored.content),
        Aspect::ReferencedBy => {
            let wanted = state.referrers((subject.into(), version)).filter(|(_, it)| parameters.wants(it.is_deleted));
            let ids = BTreeSet::from_iter(wanted.map(|(_, it)| it.id));
            list(parameters.page(ids.into_iter()).map(|id| Ok(id.into())))
        }
        _ => version_json(state, request, &subject, version, stored).map(Reply::from),
    }
}

pub(crate) fn schema(state: &State, request: &Request, key: &SchemaKey, aspect: Aspect) -> Result<Reply> {
    let parameters = &request.parameters;
    let found = search::by_key(state, key, &parameters.subject)?;
    let Stored { id, content, .. } = found.stored;
    let versions = || match key {
        SchemaKey::Id(_) => {
            // If the subject has decided between several schemas, the versions of the others do not belong here.
            let is_other = |it: &Stored| conflicts::is_same(state, &it.content, content) == Ok(false);
            Vec::from_iter(state.of_id(&content.context, *id).filter(|(_, it)| !is_other(it)))
        }
        SchemaKey::Guid(_) => Vec::from_iter(state.of_guid(content.guid())),
    };
    let places = || versions().into_iter().filter(|(_, it)| parameters.wants(it.is_deleted)).map(|(place, _)| place);
    match aspect {
        Aspect::Text => text_reply(state, request, content),
        Aspect::Subjects => {
            let subjects = BTreeSet::from_iter(places().map(|(subject, _)| &**subject));
            list(parameters.page(subjects.into_iter()).map(|name| Ok(name.into())))
        }
        Aspect::Versions => {
            let page = parameters.page(places());
            list(page.map(|(subject, version)| Ok(json!({ "subject": &**subject, "version": version }))))
        }
        Aspect::Ids => {
            let ids =
                BTreeSet::from_iter(versions().into_iter().map(|(_, it)| (names::shown(&it.content.context), it.id)));
            list(parameters.page(ids.into_iter()).map(|(context, id)| Ok(json!({ "context": context, "id": id }))))
        }
        Aspect::Complete | Aspect::ReferencedBy => schema_json(state, request, key, &found).map(Reply::from),
    }
}

fn schema_json(state: &State, request: &Request, key: &SchemaKey, found: &Found<'_>) -> Result<Value> {
    let Stored { id, content, .. } = found.stored;
    let mut value = json!({ "guid": content.guid().to_string() });
    content.write(&text(state, request, content)?, &mut value);
    let is_by_id = matches!(key, SchemaKey::Id(_));
    let is_elsewhere = content.context != request.context();
    if is_elsewhere && !is_by_id && !request.parameters.subject.starts_with(ANY) {
        // This rejects a GUID whose references resolve to different schemas in different contexts.
        search::by_key(state, key, ANY)?;
    }
    qualify_references(request, content, &mut value)?;
    if is_by_id && content.context != DEFAULT {
        value["subject"] = found.subject.as_str().into();
        value["version"] = found.version.into();
    }
    if request.parameters.fetch_max_id {
        value["maxId"] = state.context(&content.context).highest_id.into();
    }
    if request.parameters.with_referenced {
        value["id"] = (*id).into();
        value["context"] = names::shown(&content.context).into();
        value["referenced"] =
            referenced(content, state)?.iter().map(|it| json!({ "name": it.name, "schema": it.text })).collect();
    }
    legacy::trim(request, &mut value);
    Ok(value)
}
