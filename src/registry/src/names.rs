//! The names of subjects and contexts.
//!
//! A subject is `name` in the default context, and `:.team:name` in the context `.team`. In this crate a context is
//! written as the prefix of its subjects: `:.team:`, or the empty string for the default context.
//!
//! Settings fall back from a subject to its context, and then to `:.__GLOBAL:`. References and aliases resolve in their
//! own context unless they name another, and cannot point from another context to the default one.

use crate::errors::{Code, Error, Result};

pub(crate) const DEFAULT: &str = "";
/// This context has no subjects. Its configuration and mode apply where no narrower one is set.
pub(crate) const GLOBAL: &str = ":.__GLOBAL:";
/// The wildcard for all contexts, in a query parameter.
pub(crate) const ANY: &str = ":*:";
const SUBJECT_BYTES_MAX: usize = 1000;

/// Returns the subject's context and its name within that context.
pub(crate) fn split(subject: &str) -> (&str, &str) {
    let Some(rest) = subject.strip_prefix(":.") else { return (DEFAULT, subject) };
    match rest.split_once(':') {
        Some(("", name)) => (DEFAULT, name),
        Some((_, name)) => subject.split_at(subject.len() - name.len()),
        None if rest.is_empty() => (DEFAULT, ""),
        None => (subject, ""),
    }
}

pub fn context_of(subject: &str) -> &str {
    split(subject).0
}

/// Returns the context as the API and the records name it: `.team`, or `.`.
pub(crate) fn shown(context: &str) -> &str {
    if context == DEFAULT { "." } else { context.trim_matches(':') }
}

/// Reads a context that is written as `team`, `.team` or `:.team:`.
pub(crate) fn context(text: &str) -> Result<String> {
    let name = text.trim_matches(':');
    if name.contains(':') {
        return Err(Code::BadRequest.says(format!("The context is {text:?}: its name cannot have a colon")));
    }
    Ok(canonical(&format!(":.{}:", name.strip_prefix('.').unwrap_or(name))))
}

/// Removes the default context's `:.:`, and adds a context's final colon if it is missing.
pub(crate) fn canonical(text: &str) -> String {
    let (context, name) = split(text);
    let closing = if context == DEFAULT || context.ends_with(':') { "" } else { ":" };
    format!("{context}{closing}{name}")
}

/// Puts a subject that names no context into `context`. Base paths, references and aliases follow this rule.
pub fn within(context: &str, subject: &str) -> String {
    if subject.starts_with(":.") { canonical(subject) } else { format!("{context}{subject}") }
}

/// Whether `scope` is this subject, its context, or the global context.
pub(crate) fn covers(scope: &str, subject: &str) -> bool {
    [subject, context_of(subject), GLOBAL].contains(&scope)
}

/// Checks the name of a subject, or of a context alone, and returns its canonical form.
pub(crate) fn scope(text: &str) -> Result<String> {
    let scope = canonical(text);
    let (context, name) = split(text);
    if scope.len() > SUBJECT_BYTES_MAX || scope.chars().any(char::is_control) {
        Err(invalid(text, &format!("it must have at most {SUBJECT_BYTES_MAX} bytes, and no control characters")))
    } else if name.starts_with(":.") {
        Err(invalid(text, "it names two contexts"))
    } else if name.starts_with("__ottla") || name == "__GLOBAL" || context == GLOBAL && !name.is_empty() {
        Err(invalid(text, "the names __GLOBAL and __ottla…, and the context .__GLOBAL, are reserved"))
    } else {
        Ok(scope)
    }
}

/// Checks the name of a subject, and returns its canonical form.
pub(crate) fn subject(text: &str) -> Result<String> {
    if split(text).1.is_empty() { Err(invalid(text, "it is empty")) } else { scope(text) }
}

/// Checks the subject that a reference or an alias in `context` names, and returns the form that is stored.
pub(crate) fn target(context: &str, text: &str) -> Result<String> {
    // Java's clients and Confluent's server would look for such a subject in `context`.
    if context != DEFAULT && text.starts_with(":.:") {
        return Err(invalid(text, &format!("the context {} cannot refer to the default context", shown(context))));
    }
    subject(text)
}

fn invalid(text: &str, why: &str) -> Error {
    Code::InvalidSubject.says(format!("The subject {text:?} is not valid: {why}"))
}
