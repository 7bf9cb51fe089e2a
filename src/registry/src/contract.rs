//! A schema's `metadata` and `ruleSet`, which Confluent calls its data contract.
//!
//! Clients read them into sorted maps and sets of strings. So the order of keys and tags, an empty list and a default
//! that is spelled out make no difference, neither for a look-up nor for the GUID. The registry does not run rules.

use crate::content::{Content, hash};
use crate::errors::{Code, Result};
use crate::version_property;
use md5::{Digest, Md5};
use serde_json::{Map, Value};
use std::cmp::Ordering;
use std::collections::BTreeSet;

const RULES_MAX: usize = 10_000;
const RULE_NAME_CHARS_MAX: usize = 256;
const MIGRATION_MODES: [&str; 3] = ["UPGRADE", "DOWNGRADE", "UPDOWN"];

/// The type into which clients deserialize a value.
#[derive(Clone, Copy, Debug)]
pub(crate) enum Shape {
    Text,
    Flag,
    /// An enum: the allowed words, and the default.
    Enum(&'static [&'static str], Option<&'static str>),
    Set,
    List(&'static Shape),
    Map(&'static Shape),
    /// The known fields, in the order in which they are hashed for the GUID. Other fields are kept.
    Object(&'static [(&'static str, Shape)]),
}

pub(crate) const METADATA: Shape = Shape::Object(&[
    ("tags", Shape::Map(&Shape::Set)),
    ("properties", Shape::Map(&Shape::Text)),
    ("sensitive", Shape::Set),
]);

pub(crate) const RULE_SET: Shape = Shape::Object(&[
    ("migrationRules", Shape::List(&RULE)),
    ("domainRules", Shape::List(&RULE)),
    ("encodingRules", Shape::List(&RULE)),
    ("enableAt", Shape::Enum(&["ALL", "CLIENT", "GATEWAY", "SERVER", "NONE"], None)),
]);

const RULE: Shape = Shape::Object(&[
    ("name", Shape::Text),
    ("doc", Shape::Text),
    ("kind", Shape::Enum(&["TRANSFORM", "CONDITION"], Some("TRANSFORM"))),
    ("mode", Shape::Enum(&["UPGRADE", "DOWNGRADE", "UPDOWN", "WRITE", "READ", "WRITEREAD"], Some("WRITEREAD"))),
    ("type", Shape::Text),
    ("tags", Shape::Set),
    ("params", Shape::Map(&Shape::Text)),
    ("expr", Shape::Text),
    ("onSuccess", Shape::Text),
    ("onFailure", Shape::Text),
    ("disabled", Shape::Flag),
]);

/// Hashes of a schema's metadata and rule set, so that a look-up need not parse those of each version.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Fingerprints {
    metadata: Option<[u8; 16]>,
    unversioned_metadata: Option<[u8; 16]>,
    rules: Option<[u8; 16]>,
}

impl Fingerprints {
    pub(crate) fn of(content: &Content) -> Fingerprints {
        let unversioned = content.metadata.as_deref().and_then(version_property::removed);
        Fingerprints {
            metadata: content.metadata.as_deref().map(|json| METADATA.fingerprint(json)),
            unversioned_metadata: unversioned.map(|json| METADATA.fingerprint(&json)),
            rules: content.rules.as_deref().map(|json| RULE_SET.fingerprint(json)),
        }
    }

    /// Whether a stored version has the submitted metadata and rules. A part that was not submitted is ignored.
    pub(crate) fn are_found_in(&self, stored: &Content) -> bool {
        let stored = || stored.fingerprints.get_or_init(|| Fingerprints::of(stored));
        (self.metadata.is_none() || [stored().metadata, stored().unversioned_metadata].contains(&self.metadata))
            && (self.rules.is_none() || self.rules == stored().rules)
    }

    /// Confluent's rule: a part that was not submitted must be absent. Only `confluent:version` may be missing on one
    /// side, and if it was submitted, it must name the stored version.
    pub(crate) fn are_exactly_in(&self, stored: &Content, names_its_version: bool) -> bool {
        let stored = stored.fingerprints.get_or_init(|| Fingerprints::of(stored));
        let or_empty = |metadata: Option<[u8; 16]>| metadata.unwrap_or_else(|| METADATA.fingerprint("{}"));
        let has_metadata = match (self.unversioned_metadata, stored.unversioned_metadata) {
            (None, Some(unversioned)) => or_empty(self.metadata) == unversioned,
            (Some(unversioned), None) => names_its_version && or_empty(stored.metadata) == unversioned,
            _ => self.metadata == stored.metadata,
        };
        has_metadata && self.rules == stored.rules
    }
}

impl Shape {
    /// Returns the canonical value of this JSON text. Fails if clients could not parse it.
    pub(crate) fn canonical(self, name: &str, json: &str) -> Result<Value> {
        let value = serde_json::from_str(json).map_err(|why| Code::BadRequest.says(format!("{name}: {why}")))?;
        self.read(&[name], value)
    }

    /// Whether both are absent, or have the same value.
    pub(crate) fn is_same(self, one: Option<&str>, other: Option<&str>) -> bool {
        one == other || one.map(|json| self.fingerprint(json)) == other.map(|json| self.fingerprint(json))
    }

    fn fingerprint(self, json: &str) -> [u8; 16] {
        self.canonical("", json).map_or_else(|_| hash(json), |value| hash(&value.to_string()))
    }

    /// Adds the value to a GUID, as Confluent's registry does. A value that cannot be parsed is hashed as raw text.
    pub(crate) fn hash(self, json: &str, hash: &mut Md5) {
        match self.canonical("", json) {
            Ok(value) => self.hash_value(&value, hash),
            Err(_) => hash.update(json),
        }
    }

    fn hash_value(self, value: &Value, hash: &mut Md5) {
        match (self, value) {
            (Shape::Object(fields), _) => fields.iter().for_each(|(name, shape)| shape.hash_value(&value[name], hash)),
            (Shape::Map(inner), Value::Object(members)) => {
                for (key, member) in members {
                    hash.update(key);
                    inner.hash_value(member, hash);
                }
            }
            (Shape::List(inner), Value::Array(items)) => items.iter().for_each(|item| inner.hash_value(item, hash)),
            (_, Value::Array(items)) => items.iter().filter_map(Value::as_str).for_each(|item| hash.update(item)),
            (_, Value::String(text)) => hash.update(text),
            (_, Value::Bool(true)) => hash.update([1]),
            _ => {}
        }
    }

    fn read(self, path: &[&str], value: Value) -> Result<Value> {
        let inside = |key: &str, shape: Shape, value| shape.read(&[path, &[key]].concat(), value);
        let items = |shape: Shape, items: Vec<Value>| -> Result<Vec<Value>> {
            items.into_iter().enumerate().map(|(at, item)| inside(&at.to_string(), shape, item)).collect()
        };
        Ok(match (self, value) {
            (Shape::Text, text @ Value::String(_)) => text,
            (Shape::Text, scalar @ (Value::Number(_) | Value::Bool(_))) => scalar.to_string().into(),
            (Shape::Flag, flag @ Value::Bool(_)) => flag,
            (Shape::Flag, Value::String(text)) if text == "true" || text == "false" => (text == "true").into(),
            (Shape::Enum(words, _), Value::String(word)) if words.contains(&word.as_str()) => word.into(),
            (Shape::List(inner), Value::Array(all)) if all.len() <= RULES_MAX => items(*inner, all)?.into(),
            (Shape::Set, Value::Array(all)) => {
                let mut all = items(Shape::Text, all)?;
                all.sort_by(|one, other| java_order(one.as_str().unwrap_or(""), other.as_str().unwrap_or("")));
                all.dedup();
                all.into()
            }
            (Shape::Map(inner), Value::Object(members)) => {
                let mut members = Vec::from_iter(members);
                members.sort_by(|one, other| java_order(&one.0, &other.0));
                let read = |(key, member): (String, Value)| inside(&key, *inner, member).map(|member| (key, member));
                members.into_iter().map(read).collect::<Result<Map<_, _>>>()?.into()
            }
            (Shape::Object(fields), Value::Object(mut members)) => {
                let mut known = Map::new();
                for &(name, shape) in fields {
                    let value = match (members.shift_remove(name), shape) {
                        (None | Some(Value::Null), Shape::Enum(_, Some(default))) => default.into(),
                        (None | Some(Value::Null), Shape::Flag) => false.into(),
                        (None | Some(Value::Null), _) => continue,
                        (Some(value), _) => inside(name, shape, value)?,
                    };
                    known.extend((!is_empty(&value)).then(|| (name.to_owned(), value)));
                }
                members.sort_keys();
                members.values_mut().for_each(Value::sort_all_objects);
                known.extend(members.into_iter().filter(|(_, value)| !value.is_null()));
                known.into()
            }
            (_, value) => {
                let wrong = format!("{} is {:.200}, but must be {}", path.join("."), value.to_string(), self.allowed());
                return Err(Code::BadRequest.says(wrong));
            }
        })
    }

    fn allowed(self) -> String {
        match self {
            Shape::Text => "a string".to_owned(),
            Shape::Flag => "true or false".to_owned(),
            Shape::Enum(words, _) => format!("one of {}", words.join(", ")),
            Shape::Set => "a list of strings".to_owned(),
            Shape::List(_) => format!("a list of at most {RULES_MAX} objects"),
            Shape::Map(inner) => format!("an object in which each value is {}", inner.allowed()),
            Shape::Object(_) => "an object".to_owned(),
        }
    }
}

fn is_empty(value: &Value) -> bool {
    value.as_array().is_some_and(Vec::is_empty) || value.as_object().is_some_and(Map::is_empty)
}

pub(crate) fn java_order(one: &str, other: &str) -> Ordering {
    one.encode_utf16().cmp(other.encode_utf16())
}

/// Rejects a canonical rule set that clients can parse but not run.
pub(crate) fn check_rules(rule_set: &Value) -> Result<()> {
    let mut names = BTreeSet::new();
    for list in ["migrationRules", "domainRules", "encodingRules"] {
        for rule in rule_set[list].as_array().into_iter().flatten() {
            let name = rule["name"].as_str().unwrap_or_default();
            let mode = rule["mode"].as_str().unwrap_or_default();
            let is_name = name.starts_with(|first: char| first.is_alphabetic() || first == '_')
                && name.chars().all(|letter| letter.is_alphanumeric() || matches!(letter, '_' | '-'))
                && name.chars().count() <= RULE_NAME_CHARS_MAX;
            let fault = if !is_name {
                format!("needs a name of 1 to {RULE_NAME_CHARS_MAX} letters, digits, _ and -, with a letter or _ first")
            } else if !names.insert(name) {
                "has the name of another rule".to_owned()
            } else if rule["type"].is_null() {
                "needs a type".to_owned()
            } else if MIGRATION_MODES.contains(&mode) != (list == "migrationRules") {
                format!("has the mode {mode}: migration rules, and only they, have {}", MIGRATION_MODES.join(", "))
            } else {
                continue;
            };
            return Err(Code::InvalidRuleSet.says(format!("The rule {name:?} in ruleSet.{list} {fault}")));
        }
    }
    Ok(())
}
