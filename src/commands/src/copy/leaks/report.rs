//! Words the result of the check, and applies `--allow-readable`. Pure.

use super::evidence::Finding;
use super::originals::Originals;
use super::scan::{Field, HIDDEN, Part};
use crate::doctor::text::{option, quoted};
use crate::words::{counted, some_of};
use std::fmt;

/// This applies separately to the allowed leaks and the others.
const LISTED_MAX: usize = 50;
const ALL: &str = "@all";
/// Accepts a search that covers only a sample of the masked values.
const PARTIAL: &str = "@partial";

/// Why a copy may not be safe to share.
#[derive(Debug, PartialEq)]
pub(crate) enum Problem {
    Readable { places: usize },
    Partial,
}

impl fmt::Display for Problem {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Problem::Readable { places } => {
                write!(f, "Masked values are still readable in {}, as listed above", counted(places, "place"))
            }
            Problem::Partial => write!(
                f,
                "The search for masked values was partial. Copy fewer records, or accept that with --allow-readable {PARTIAL}"
            ),
        }
    }
}

pub(crate) struct Leak {
    /// The name for `--allow-readable`: `TOPIC:FIELD`, `@groups` or `@schemas`.
    name: String,
    place: String,
    advice: String,
}

impl Leak {
    pub(crate) fn in_records(topic: &str, finding: &Finding) -> Leak {
        let Finding { field: Field { part, path }, records } = finding;
        let dotted = path.join(".");
        let (name, place) = match (part, path.is_empty()) {
            (Part::Key, true) => ("@key".to_owned(), "the key".to_owned()),
            (Part::Value, true) => ("@value".to_owned(), "the value".to_owned()),
            (Part::Header, true) => ("@header".to_owned(), "the headers".to_owned()),
            (Part::Key, false) => (format!("@key.{dotted}"), format!("the key's field {dotted}")),
            (Part::Value, false) => (dotted.clone(), format!("field {dotted}")),
            (Part::Header, false) => (format!("@header.{dotted}"), format!("header {dotted}")),
        };
        // A mask matches the end of a path and everything below, so any run of visible names will do.
        let visible = path.rsplit(|name| name == HIDDEN).find(|names| !names.is_empty()).map(|names| names.join("."));
        let mask = match part {
            Part::Key => visible.or(Some("@key".to_owned())),
            Part::Value => visible,
            Part::Header => path.first().filter(|name| *name != HIDDEN).map(|name| format!("@header.{name}")),
        };
        Leak {
            name: format!("{topic}:{name}"),
            place: format!("topic {topic}, in {place} of {}", counted(*records, "record")),
            advice: match mask {
                Some(mask) => format!("Add --mask-in {} {}", quoted(topic), quoted(&mask)),
                None => "Leave the topic out".to_owned(),
            },
        }
    }

    pub(crate) fn in_groups(count: usize) -> Option<Leak> {
        (count > 0).then(|| Leak {
            name: "@groups".to_owned(),
            place: format!("the name or offset metadata of {}", counted(count, "group")),
            advice: "Omit --group".to_owned(),
        })
    }

    pub(crate) fn in_schemas(ids: &[i64]) -> Option<Leak> {
        (!ids.is_empty()).then(|| Leak {
            name: "@schemas".to_owned(),
            place: format!("{} (id {})", counted(ids.len(), "schema version"), some_of(ids)),
            advice: "Leave their topics out".to_owned(),
        })
    }

    fn is_allowed_by(&self, given: &str) -> bool {
        let in_topic = |(topic, field)| given == field || given.strip_suffix(":@all") == Some(topic);
        given == ALL || given == self.name || self.name.split_once(':').is_some_and(in_topic)
    }
}

pub(crate) struct Report<'a> {
    allowed: &'a [String],
    lines: Vec<String>,
    accepted: usize,
    rejected: usize,
}

impl<'a> Report<'a> {
    pub(crate) fn new(allowed: &'a [String]) -> Report<'a> {
        Report { allowed, lines: Vec::new(), accepted: 0, rejected: 0 }
    }

    pub(crate) fn add(&mut self, leak: Leak) {
        let is_allowed = self.allowed.iter().any(|it| leak.is_allowed_by(it));
        let (count, ending) = if is_allowed {
            (&mut self.accepted, "--allow-readable accepts this".to_owned())
        } else {
            (
                &mut self.rejected,
                format!("{}, or accept it with {}", leak.advice, option("--allow-readable", &leak.name)),
            )
        };
        *count += 1;
        if *count <= LISTED_MAX {
            self.lines.push(format!("Masked values are still readable in {}. {ending}", leak.place));
        }
    }

    pub(crate) fn problem(&self, originals: &Originals) -> Option<Problem> {
        let allows_partial = self.allowed.iter().any(|it| it == PARTIAL || it == ALL);
        match self.rejected {
            0 => (originals.one_in() > 1 && !allows_partial).then_some(Problem::Partial),
            places => Some(Problem::Readable { places }),
        }
    }

    pub(crate) fn lines(self, originals: &Originals) -> Vec<String> {
        let Report { mut lines, accepted, rejected, .. } = self;
        let unlisted = accepted + rejected - lines.len();
        if unlisted > 0 {
            lines.push(format!("They are also readable in {}.", counted(unlisted, "more place")));
        }
        if originals.one_in() > 1 {
            lines.push(format!(
                "The search was partial: only 1 in {} of the masked values fit into its memory, so it can miss a leak \
                 of a few values, and its counts are too low.",
                originals.one_in()
            ));
        }
        let unchecked = Vec::from_iter(originals.unchecked().iter().map(|(mask, it)| format!("{it}% of {mask}")));
        if !unchecked.is_empty() {
            lines.push(format!(
                "Values that are short, common, consecutive or binary cannot be searched for: {}. Check yourself \
                 whether other fields repeat them.",
                unchecked.join(", ")
            ));
        }
        lines
    }
}
