//! Finds the version of a subject that has a submitted schema.
//!
//! The search is by text first, and only then by meaning. So a version is always found by its own text, even if another
//! registry has stored it and Ottla cannot parse it.

use crate::content::{AVRO, Content, Reference};
use crate::contract::Fingerprints;
use crate::errors::{Code, Result};
use crate::names;
use crate::parsed::{Parsed, referenced};
use crate::records::Stored;
use crate::state::State;
use ottla_base::work_memory::Denied;
use ottla_schema::Work;

type Found<'a> = Option<(i32, &'a Stored)>;

/// Finds `sent` by its text, without parsing. `versions` has the newest first.
pub fn by_text<'a>(sent: &Content, versions: impl Iterator<Item = (i32, &'a Stored)>) -> Found<'a> {
    let is_match = matcher(sent);
    let mut newest = None;
    for (version, stored) in versions {
        let content = &*stored.content;
        if content.text == sent.text && has_same_references(content, sent) && is_match(content) {
            // Earlier releases created a new version if metadata or rules were only spelled differently.
            let has_same_spelling = |own: &Option<String>, other: &Option<String>| own.is_none() || own == other;
            if has_same_spelling(&sent.metadata, &content.metadata) && has_same_spelling(&sent.rules, &content.rules) {
                return Some((version, stored));
            }
            newest = newest.or(Some((version, stored)));
        }
    }
    newest
}

/// Finds a schema that is stored in another layout. `own` is `parsed` in its stored form, which may be normalized.
pub fn by_meaning<'a>(
    state: &State,
    own: &Content,
    parsed: &Parsed,
    versions: impl Iterator<Item = (i32, &'a Stored)>,
    work: &mut Work,
) -> Result<Found<'a>> {
    let is_match = matcher(own);
    let mut alike = versions.filter(|(_, stored)| is_match(&stored.content)).peekable();
    if alike.peek().is_none() {
        return Ok(None);
    }
    let mut hashes = vec![parsed.identity().hash];
    if own.text != parsed.stored(false) {
        hashes.push(Parsed::of(own, state, &mut Work::default())?.identity().hash);
    }
    for (version, stored) in alike {
        let content = &*stored.content;
        if content.identity.get().is_none() {
            let parsed = match Parsed::within_memory(content, state, work) {
                // The identities that were computed so far are cached, so the next attempt gets further.
                Err(error) if error.code == Code::TooLarge && referenced(content, state).is_ok() => {
                    return Err(Code::Unavailable.says("The subject's old versions are being read: try again"));
                }
                // A small schema cannot equal one that does not fit into memory, which must not block all later ones.
                Ok(Err(Denied::TooLarge { .. })) if is_small(own, state) => continue,
                Ok(parsed) => Some(parsed.map_err(crate::parsed::without_memory)?),
                Err(_) => None,
            };
            content.identity.get_or_init(|| parsed.map(|it| it.identity()));
        }
        if let Some(Some(identity)) = content.identity.get()
            && hashes.contains(&identity.hash)
            && (!identity.is_ambiguous || parsed.may_find_ambiguous())
        {
            return Ok(Some((version, stored)));
        }
    }
    Ok(None)
}

/// Whether two such schemas fit into the smallest memory budget.
fn is_small(content: &Content, state: &State) -> bool {
    const BYTES_MAX: usize = 32 << 10;
    referenced(content, state)
        .is_ok_and(|all| content.text.len() + all.iter().map(|it| it.text.len()).sum::<usize>() <= BYTES_MAX)
}

/// Returns a predicate that compares everything but the text.
fn matcher(sent: &Content) -> impl Fn(&Content) -> bool {
    let fingerprints = Fingerprints::of(sent);
    move |stored| {
        // An Avro schema may be submitted with its references inlined.
        stored.schema_type == sent.schema_type
            && (has_same_references(stored, sent) || sent.schema_type == AVRO && sent.references.is_empty())
            && fingerprints.are_found_in(stored)
    }
}

/// Whether both schemas have the same references. A reference within a context may be written with that context or
/// without it.
fn has_same_references(a: &Content, b: &Content) -> bool {
    let target = |it: &Reference| (it.name.clone(), names::within(&a.context, &it.subject), it.version);
    a.references.iter().map(target).eq(b.references.iter().map(target))
}
