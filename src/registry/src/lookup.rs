//! Finds the version of a subject that has a submitted schema.
//!
//! The search is by text first, and only then by meaning. So a version is always found by its own text, even if another
//! registry has stored it and Ottla cannot parse it.
//!
//! With [`Rules::Semantic`], these differences are ignored:
//! - Avro: the order of attributes, and inlined references.
//! - Protobuf: text or descriptor, and reformatting by Java's client.
//! - JSON Schema: whitespace, and text after the schema.
//!
//! With [`Rules::Confluent`], the metadata and rules must match too, and these differences count unless both sides
//! normalize:
//! - Avro: `1` or `1.0` as a default, and an empty `doc` of a type.
//! - Protobuf: the spelling of type names, `map<…>` or an entry type, the order of imports and options, and the
//!   division of `reserved`. An explicit default `json_name` and custom options always count.

use crate::content::{AVRO, Content, Reference};
use crate::contract::Fingerprints;
use crate::errors::{Code, Result};
use crate::parsed::{Parsed, Rules, referenced};
use crate::records::Stored;
use crate::state::State;
use crate::{names, version_property};
use ottla_base::work_memory::Denied;
use ottla_schema::Work;

pub(crate) type Found<'a> = Option<(i32, &'a Stored)>;

/// A submitted schema, for a search by meaning.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Sought<'a> {
    /// The stored form of `parsed`, which may be normalized.
    pub content: &'a Content,
    pub parsed: &'a Parsed,
    /// See [`Parsed::may_find_ambiguous`]. It depends on the form in which the schema was sent.
    pub may_find_ambiguous: bool,
    pub rules: Rules,
}

/// The hashes by which a stored version matches.
struct Hashes {
    identities: [[u8; 16]; 2],
    /// By Confluent's rules, the version must also have this [`Parsed::identity_as_confluent`].
    as_confluent: Option<[u8; 16]>,
}

/// Finds `sent` by its text, without parsing. `versions` has the newest first.
pub(crate) fn by_text<'a>(
    sent: &Content,
    rules: Rules,
    versions: impl Iterator<Item = (i32, &'a Stored)>,
) -> Found<'a> {
    let is_match = matcher(sent, rules);
    let mut newest = None;
    for (version, stored) in versions {
        let content = &*stored.content;
        if content.text == sent.text && has_same_references(content, sent) && is_match(version, content) {
            // Earlier releases created a new version if metadata or rules were only spelled differently.
            let has_same_spelling = |own: &Option<String>, other: &Option<String>| {
                own == other || own.is_none() && rules == Rules::Semantic
            };
            if has_same_spelling(&sent.metadata, &content.metadata) && has_same_spelling(&sent.rules, &content.rules) {
                return Some((version, stored));
            }
            newest = newest.or(Some((version, stored)));
        }
    }
    newest
}

/// Finds a schema that is stored in another layout.
pub(crate) fn by_meaning<'a>(
    state: &State,
    sought: Sought<'_>,
    versions: impl Iterator<Item = (i32, &'a Stored)>,
    work: &mut Work,
) -> Result<Found<'a>> {
    let own = sought.content;
    let is_match = matcher(own, sought.rules);
    let mut alike = versions.filter(|(version, stored)| is_match(*version, &stored.content)).peekable();
    if alike.peek().is_none() {
        return Ok(None);
    }
    let hashes = Hashes::of(state, sought)?;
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
        let Some(Some(identity)) = content.identity.get() else { continue };
        // Equal texts have different identities if only one has the references that declare its options.
        let is_same = content.text == own.text || hashes.identities.contains(&identity.hash);
        if !is_same || identity.is_ambiguous && !sought.may_find_ambiguous {
            continue;
        }
        match hashes.as_confluent {
            Some(hash) if hash != Parsed::of(content, state, work)?.identity_as_confluent(&content.text)? => {}
            _ => return Ok(Some((version, stored))),
        }
    }
    Ok(None)
}

impl Hashes {
    fn of(state: &State, Sought { content, parsed, rules, .. }: Sought<'_>) -> Result<Hashes> {
        let is_changed = content.text != parsed.stored(false);
        let reparsed = is_changed.then(|| Parsed::of(content, state, &mut Work::default())).transpose()?;
        let stored = reparsed.as_ref().unwrap_or(parsed);
        let identities = [parsed.identity().hash, stored.identity().hash];
        let as_confluent = (rules == Rules::Confluent).then(|| stored.identity_as_confluent(&content.text));
        Ok(Hashes { identities, as_confluent: as_confluent.transpose()? })
    }
}

/// Whether two such schemas fit into the smallest memory budget.
fn is_small(content: &Content, state: &State) -> bool {
    const BYTES_MAX: usize = 32 << 10;
    referenced(content, state)
        .is_ok_and(|all| content.text.len() + all.iter().map(|it| it.text.len()).sum::<usize>() <= BYTES_MAX)
}

/// Returns a predicate for a version and its content, which compares everything but the text.
fn matcher(sent: &Content, rules: Rules) -> impl Fn(i32, &Content) -> bool {
    let fingerprints = Fingerprints::of(sent);
    let named_version = version_property::number(sent);
    // An Avro schema may be submitted with its references inlined. Confluent lets every type omit its references.
    let ignores_references = sent.references.is_empty() && (sent.schema_type == AVRO || rules == Rules::Confluent);
    move |version, stored| {
        stored.schema_type == sent.schema_type
            && (ignores_references || has_same_references(stored, sent))
            && if rules == Rules::Semantic {
                fingerprints.are_found_in(stored)
            } else {
                fingerprints.are_exactly_in(stored, named_version == Some(version))
            }
    }
}

/// Whether both schemas have the same references. A reference within a context may be written with that context or
/// without it.
fn has_same_references(a: &Content, b: &Content) -> bool {
    let target = |it: &Reference| (it.name.clone(), names::within(&a.context, &it.subject), it.version);
    a.references.iter().map(target).eq(b.references.iter().map(target))
}
