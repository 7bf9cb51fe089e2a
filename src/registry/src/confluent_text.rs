//! Finds a Protobuf version that has Confluent's layout where the search by meaning misses it, or a seed's copy of it.
//!
//! Confluent's text may differ from the request even in meaning: it sorts the first constant of an enum, and drops the
//! custom options of a descriptor.
//!
//! Invariant: Confluent's rules find only imported versions here, so the others are found exactly as in its registry.

use crate::content::Content;
use crate::lookup::{Found, Sought, by_text};
use crate::parsed::{Parsed, Rules};
use crate::records::Stored;
use crate::state::State;
use ottla_schema::Work;
use ottla_schema::protobuf::confluent::Normalization;

/// What happens if the schema is not found.
#[derive(Clone, Copy, Debug, PartialEq)]
pub(crate) enum Purpose {
    /// The request fails.
    LookUp,
    /// The schema becomes a new version.
    Register,
}

/// Searches for `sent`, whose stored form is `sought`. A text that exceeds a limit in Confluent's layout is not found.
pub(crate) fn find<'a, V: Iterator<Item = (i32, &'a Stored)>>(
    state: &State,
    sent: &Content,
    normalization: Normalization,
    purpose: Purpose,
    Sought { content, parsed, rules, .. }: Sought<'_>,
    versions: impl Fn() -> V,
) -> Found<'a> {
    if !matches!(parsed, Parsed::Protobuf(_)) || versions().next().is_none() {
        return None;
    }
    // A seed stores a copy in Ottla's layout. If that changes the text, the version keeps its original GUID.
    let copies = || versions().filter(|(_, it)| it.content.stored_guid.is_some());
    let find_copy = |original: &Content| {
        copies().next()?;
        by_text(&Content { text: parse(state, original)?.stored(false), ..original.clone() }, rules, copies())
    };
    if rules == Rules::Confluent {
        return find_copy(content);
    }
    let find_form_of = |source: &Content, normalization| {
        let printed = as_confluent(state, source, normalization)?;
        by_text(&printed, rules, versions()).or_else(|| find_copy(&printed))
    };
    // Adding an option to a schema creates a version. Nothing shows whether the option was dropped from the stored one.
    let found = find_form_of(sent, normalization)
        .filter(|_| purpose == Purpose::LookUp || keeps_options(state, sent) == Some(true));
    if found.is_some() || normalization == Normalization::None {
        return found;
    }
    // This finds the normalized source of a descriptor that has custom options or default JSON names.
    find_form_of(content, Normalization::BySetting)
}

/// Returns whether Confluent's text has all the options of `sent`.
fn keeps_options(state: &State, sent: &Content) -> Option<bool> {
    let identity = |content: &Content| Some(parse(state, content)?.identity().hash);
    Some(identity(sent)? == identity(&as_confluent(state, sent, Normalization::None)?)?)
}

fn as_confluent(state: &State, source: &Content, normalization: Normalization) -> Option<Content> {
    Some(Content { text: Parsed::protobuf_as_confluent(source, state, normalization).ok()?, ..source.clone() })
}

fn parse(state: &State, content: &Content) -> Option<Parsed> {
    Parsed::of(content, state, &mut Work::default()).ok()
}
