//! The query parameters of a request.
//!
//! Invariant: every parameter that Confluent's server supports has a field here or is rejected, and the compiler
//! reports an unused field. Unknown parameters are ignored, as Confluent does: kafkajs sends `name`, and Karapace
//! `includeSubjects`. A route ignores the fields that do not apply to it, because franz-go sends a client's parameters
//! on every call.

use crate::errors::{Code, Result};
use crate::names::{self, ANY, DEFAULT};
use ottla_config::strict::Strictness;
use percent_encoding::percent_decode_str;

/// The parameters that are rejected, because Confluent's server acts on them and Ottla does not implement them.
const UNSUPPORTED: [&str; 7] =
    ["aliases", "associationType", "deletedAsNegative", "findTags", "lifecycle", "resourceType", "ruleType"];
/// Ottla's own parameter, which [`crate::legacy::mark`] adds.
pub(crate) const LEGACY_FIELDS: &str = "legacyFields";
/// Ottla's own parameter, which [`crate::admission::mark`] adds.
pub(crate) const STRICT_MARK: &str = "ottlaStrict=true";

#[derive(Clone, Debug, Default)]
pub(crate) struct Parameters {
    /// The context of the base path.
    pub base: String,
    pub context_prefix: String,
    pub default_to_global: bool,
    pub deleted: bool,
    pub deleted_only: bool,
    pub fetch_max_id: bool,
    pub force: bool,
    /// The requested schema format, or `None` for the stored form.
    pub format: Option<&'static str>,
    /// Whether the query has a parameter that Confluent's Java clients before 6.2 never send.
    pub is_from_newer_client: bool,
    pub latest_only: bool,
    pub legacy_fields: bool,
    pub normalize: bool,
    pub permanent: bool,
    pub qualifies_references: bool,
    pub recursive: bool,
    pub strictness: Strictness,
    /// The subject or the context in which an id is looked up, with the context of the base path.
    pub subject: String,
    /// The prefix of the subjects to list, qualified with the context of the base path. Each route has its own default.
    pub subject_prefix: Option<String>,
    pub verbose: bool,
    /// Whether the response includes the texts of all transitive references. This is Ottla's own parameter, used for
    /// decoding records.
    pub with_referenced: bool,
    offset: usize,
    limit: Option<usize>,
}

impl Parameters {
    /// Parses a query string. `base` is the context of the base path.
    pub(crate) fn of(query: &str, base: &str) -> Result<Parameters> {
        let mut all = Parameters { base: base.to_owned(), ..Parameters::default() };
        if query.split('&').any(|pair| pair == STRICT_MARK) {
            all.strictness = Strictness::strict(None);
        }
        // Iterate backwards, so that the first value of a repeated parameter wins.
        for (name, value) in Vec::from_iter(form_urlencoded::parse(query.as_bytes())).into_iter().rev() {
            all.set(&name, value.into_owned())?;
        }
        let in_base = |text: &str| if text.starts_with(ANY) { text.to_owned() } else { names::within(base, text) };
        all.subject = in_base(&all.subject);
        all.subject_prefix = match all.subject_prefix.take() {
            // A prefix may end within the name of a context.
            Some(prefix) if names::context_of(&prefix) != DEFAULT => Some(prefix),
            Some(prefix) => Some(in_base(&prefix)),
            None => (base != DEFAULT).then(|| base.to_owned()),
        };
        Ok(all)
    }

    fn set(&mut self, name: &str, value: String) -> Result<()> {
        let rejected = |why: &str| Code::BadRequest.says(format!("The parameter {name} is '{value}': {why}"));
        // Python writes `True`. As in Java, all else is false.
        let is_true = value.eq_ignore_ascii_case("true");
        let count = || match value.parse::<i64>() {
            Ok(number) => Ok(usize::try_from(number).unwrap_or(0)),
            Err(_) if value.is_empty() => Ok(0),
            Err(_) => Err(rejected("it must be a whole number")),
        };
        // As in Confluent's server, an unknown format returns the stored form.
        let choice = |known: &[&'static str]| known.iter().copied().find(|it| it.eq_ignore_ascii_case(&value));
        self.is_from_newer_client |= matches!(name, "normalize" | "subject" | "format" | "withReferenced");
        // Confluent's client for Python sends `deleted_only` and `reference_format`, which its server ignores too.
        match name {
            "contextPrefix" => self.context_prefix = value,
            "defaultToGlobal" => self.default_to_global = is_true,
            "deleted" => self.deleted = is_true,
            "deletedOnly" => self.deleted_only = is_true,
            "fetchMaxId" => self.fetch_max_id = is_true,
            "force" => self.force = is_true,
            "format" if choice(&["ignore_extensions"]).is_some() => {
                return Err(rejected("it must be default, resolved or serialized"));
            }
            "format" => self.format = choice(&["resolved", "serialized"]),
            "latestOnly" => self.latest_only = is_true,
            LEGACY_FIELDS => self.legacy_fields = is_true,
            "limit" => self.limit = Some(count()?).filter(|limit| *limit > 0),
            "normalize" => self.normalize = is_true,
            "offset" => self.offset = count()?,
            "permanent" => self.permanent = is_true,
            "recursive" => self.recursive = is_true,
            "referenceFormat" => self.qualifies_references = choice(&["qualified"]).is_some(),
            "subject" => self.subject = value,
            "subjectPrefix" => self.subject_prefix = Some(value),
            "verbose" => self.verbose = is_true,
            "withReferenced" => self.with_referenced = is_true,
            // Clients send every parameter that they know, even if it is off.
            _ if value.is_empty() || value.eq_ignore_ascii_case("false") => {}
            _ if UNSUPPORTED.contains(&name) => return Err(rejected("that parameter is not supported")),
            _ => {}
        }
        Ok(())
    }

    /// Returns the part of a list that `offset` and `limit` ask for.
    pub(crate) fn page<I: Iterator>(&self, all: I) -> impl Iterator<Item = I::Item> + use<I> {
        all.skip(self.offset).take(self.limit.unwrap_or(usize::MAX))
    }

    /// Whether `deleted` and `deletedOnly` ask for an entry that is soft-deleted, or for one that is not.
    pub(crate) fn wants(&self, is_deleted: bool) -> bool {
        if self.deleted_only { is_deleted } else { !is_deleted || self.deleted }
    }
}

pub(crate) fn decoded(text: &str) -> Result<String> {
    let decoded = percent_decode_str(text).decode_utf8();
    Ok(decoded.map_err(|_| Code::BadRequest.says(format!("'{text}' is not UTF-8")))?.into_owned())
}
