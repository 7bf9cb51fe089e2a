//! The content of a stored schema: text, references, metadata and rule set. Equal content has one id in a context.

use crate::contract::{self, Fingerprints, METADATA, RULE_SET};
use crate::errors::Result;
use crate::parsed::Identity;
use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use md5::{Digest, Md5};
use ottla_base::ids::Uuid;
use serde_json::{Map, Value, json};
use std::sync::OnceLock;

pub(crate) const AVRO: &str = "AVRO";

#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct Reference {
    pub name: String,
    pub subject: String,
    pub version: i32,
}

impl Reference {
    pub(crate) fn of(value: &Value) -> Option<Reference> {
        let text = |field: &str| value[field].as_str().map(str::to_owned);
        Some(Reference { name: text("name")?, subject: text("subject")?, version: as_i32(&value["version"])? })
    }
}

/// Reads an id or a version. Like Jackson, this accepts a number in quotes.
pub(crate) fn as_i32(value: &Value) -> Option<i32> {
    value.as_i64().and_then(|number| number.try_into().ok()).or_else(|| value.as_str()?.parse().ok())
}

#[derive(Clone, Debug, Default)]
pub(crate) struct Content {
    /// The schema type. It is a string because `_schemas` may hold types that Ottla does not know.
    pub schema_type: String,
    pub text: String,
    pub references: Vec<Reference>,
    /// The context in which the references are resolved. Comparisons ignore it.
    pub context: String,
    /// The metadata and the rule set, as compact JSON. The registry only stores them; clients apply them.
    pub metadata: Option<String>,
    pub rules: Option<String>,
    /// The GUID that Confluent's registry has stored with a schema whose sensitive metadata it has encrypted.
    pub stored_guid: Option<Uuid>,
    /// The key for comparing schemas by meaning, cached on first use. It is `None` if the text cannot be parsed.
    pub identity: OnceLock<Option<Identity>>,
    /// The hashes of the metadata and rules. They are cached only for a stored version, where these no longer change.
    pub fingerprints: OnceLock<Fingerprints>,
}

impl PartialEq for Content {
    fn eq(&self, other: &Content) -> bool {
        (&self.schema_type, &self.text, &self.references) == (&other.schema_type, &other.text, &other.references)
            && METADATA.is_same(self.metadata.as_deref(), other.metadata.as_deref())
            && RULE_SET.is_same(self.rules.as_deref(), other.rules.as_deref())
    }
}

impl Content {
    /// Reads the fields that a request and a record share. Returns `None` if one has the wrong type.
    pub(crate) fn of(fields: &Map<String, Value>) -> Option<Content> {
        let field = |name: &str| fields.get(name).filter(|value| !value.is_null());
        let references = field("references").map_or(Some(&[][..]), |all| all.as_array().map(Vec::as_slice))?;
        let object =
            |name: &str| field(name).map_or(Some(None), |value| value.is_object().then(|| Some(value.to_string())));
        let schema_type = field("schemaType").map_or(Some(AVRO), Value::as_str)?;
        Some(Content {
            schema_type: if schema_type.is_empty() { AVRO } else { schema_type }.to_owned(),
            text: field("schema").map_or(Some(""), Value::as_str)?.to_owned(),
            references: references.iter().map(Reference::of).collect::<Option<_>>()?,
            metadata: object("metadata")?,
            rules: object("ruleSet")?,
            ..Content::default()
        })
    }

    /// Reads the value of a record in `_schemas`.
    pub(crate) fn of_record(fields: &Map<String, Value>) -> Option<Content> {
        let bytes = fields.get("md5").and_then(Value::as_str).and_then(|digits| STANDARD.decode(digits).ok());
        let stored_guid = bytes.and_then(|bytes| Uuid::from_slice(&bytes).ok());
        Some(Content { stored_guid, ..Content::of(fields)? })
    }

    /// Adds the fields that [`Content::of_record`] reads.
    pub(crate) fn write_record(&self, to: &mut Value) {
        if let Some(guid) = self.stored_guid {
            to["md5"] = STANDARD.encode(guid.as_bytes()).into();
        }
        self.write(&self.text, to);
    }

    /// Rejects the rules of a new version if clients could not run them.
    pub(crate) fn check_rules(&self) -> Result<()> {
        self.rules.iter().try_for_each(|json| contract::check_rules(&RULE_SET.canonical("ruleSet", json)?))
    }

    /// Canonicalizes the metadata and rules of a new version. Fails if clients could not parse them.
    pub(crate) fn canonicalize_contract(&mut self) -> Result<()> {
        for (name, shape, json) in [("metadata", METADATA, &mut self.metadata), ("ruleSet", RULE_SET, &mut self.rules)]
        {
            if let Some(json) = json {
                *json = shape.canonical(name, json)?.to_string();
            }
        }
        Ok(())
    }

    /// Adds the fields that [`Content::of`] reads, with `text` as the schema. Empty fields are left out.
    pub(crate) fn write(&self, text: &str, to: &mut Value) {
        to["schemaType"] = self.schema_type.as_str().into();
        if !self.references.is_empty() {
            let each = |it: &Reference| json!({ "name": it.name, "subject": it.subject, "version": it.version });
            to["references"] = self.references.iter().map(each).collect();
        }
        for (name, json) in [("metadata", &self.metadata), ("ruleSet", &self.rules)] {
            if let Some(value) = json.as_ref().and_then(|json| serde_json::from_str(json).ok()) {
                to[name] = value;
            }
        }
        to["schema"] = text.into();
    }

    /// Returns the GUID that Confluent's registry gives to the same stored text.
    pub(crate) fn guid(&self) -> Uuid {
        self.stored_guid.unwrap_or_else(|| self.digest(contract::Shape::hash))
    }

    /// Whether another registry stored a GUID that is not the hash of this content.
    pub(crate) fn has_foreign_guid(&self) -> bool {
        self.stored_guid.is_some_and(|guid| guid != self.digest(contract::Shape::hash))
    }

    /// Returns all GUIDs by which records may name the schema. Earlier releases hashed metadata and rules as JSON text.
    pub(crate) fn guids(&self) -> impl Iterator<Item = Uuid> + use<> {
        let has_contract = self.metadata.is_some() || self.rules.is_some();
        let former = has_contract.then(|| self.digest(|_, json, hash| hash.update(json)));
        std::iter::once(self.guid()).chain(former)
    }

    fn digest(&self, add_contract: fn(contract::Shape, &str, &mut Md5)) -> Uuid {
        let mut hash = Md5::new_with_prefix(&self.text);
        for Reference { name, subject, version } in &self.references {
            [name.as_bytes(), subject.as_bytes(), &version.to_be_bytes()].iter().for_each(|part| hash.update(part));
        }
        for (shape, json) in [(METADATA, &self.metadata), (RULE_SET, &self.rules)] {
            if let Some(json) = json {
                hash.update([1]);
                add_contract(shape, json, &mut hash);
            }
        }
        Uuid::from_bytes(hash.finalize().into())
    }

    /// Returns one of the `properties` in the metadata.
    pub(crate) fn property(&self, name: &str) -> Option<Value> {
        serde_json::from_str::<Value>(self.metadata.as_ref()?).ok()?.get("properties")?.get(name).cloned()
    }

    pub(crate) fn bytes(&self) -> usize {
        let references = self.references.iter().map(|it| 200 + it.name.len() + 2 * it.subject.len());
        references.chain([&self.metadata, &self.rules].into_iter().flatten().map(String::len)).sum::<usize>()
            + self.text.len()
    }
}

pub(crate) fn hash(text: &str) -> [u8; 16] {
    Md5::digest(text).into()
}
