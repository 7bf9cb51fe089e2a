//! The records of `_schemas`, in Confluent's format. Keys keep its order of fields, because compaction compares bytes.

use crate::content::{AVRO, Content, as_i32};
use crate::names::{self, DEFAULT};
use bytes::Bytes;
use ottla_base::wire::WireError;
use ottla_record::codec::CoordinatorRecordError;
use serde_json::{Map, Value, json};
use std::sync::Arc;

/// The configuration of this subject holds the highest id that its context has assigned. After a permanent deletion and
/// compaction no other record would hold that id. Other registries see the configuration of a subject without schemas.
const HIGHEST_ID_SUBJECT: &str = "__ottla_highest_id";
/// The field of [`Stored::is_exact`]. Confluent's registry and earlier releases ignore it.
const EXACT_FIELD: &str = "ottlaExact";
/// Only Confluent's cloud has other tenants.
const TENANT: &str = "default";

/// One version of a subject.
#[derive(Clone, Debug, PartialEq)]
pub struct Stored {
    pub(crate) id: i32,
    pub(crate) content: Arc<Content>,
    pub(crate) is_deleted: bool,
    /// Whether only Confluent's lookup finds it. The versions of seeds, earlier releases and other registries are also
    /// found in other spellings, because their producers may rely on that.
    pub(crate) is_exact: bool,
}

/// A record of `_schemas`. A subject of `None` is the default context, and a value of `None` a tombstone.
#[derive(Clone, Debug, PartialEq)]
pub enum Record {
    Schema {
        subject: String,
        version: i32,
        stored: Option<Stored>,
    },
    Config {
        subject: Option<String>,
        settings: Option<Map<String, Value>>,
    },
    Mode {
        subject: Option<String>,
        mode: Option<String>,
    },
    /// Soft-deletes the subject's versions up to this one.
    DeleteSubject {
        subject: String,
        version: Option<i32>,
    },
    /// Removes the soft-deleted versions of a subject, of a context, or with `None` of all contexts. Ottla reads this
    /// record but never writes it, because compaction can bring the versions back.
    ClearSubject {
        subject: Option<String>,
    },
    /// Creates or deletes a context. Confluent's server lists and searches only the contexts that have this record.
    Context {
        context: String,
        exists: bool,
    },
    HighestId {
        context: String,
        id: i32,
    },
    /// A record whose key has other bytes than Ottla would write. See `spellings`.
    Respelled {
        key: Bytes,
        record: Box<Record>,
    },
    /// A record of another key type, which stays in the topic.
    Foreign,
    /// A malformed record. If it names an id, that id counts as assigned.
    Unreadable {
        context: String,
        id: Option<i32>,
    },
}

impl Record {
    fn read(key: &[u8], value: Option<&[u8]>) -> Option<Record> {
        let key: Value = serde_json::from_slice(key).ok()?;
        let subject = key["subject"].as_str().map(str::to_owned);
        let kind = key["keytype"].as_str()?;
        if !["SCHEMA", "CONFIG", "MODE", "DELETE_SUBJECT", "CLEAR_SUBJECT", "CONTEXT"].contains(&kind) {
            return Some(Record::Foreign);
        }
        let (context, name) = names::split(key["subject"].as_str().unwrap_or_default());
        let value = value.filter(|bytes| !bytes.is_empty()).map(serde_json::from_slice::<Option<Map<String, Value>>>);
        Some(match (kind, value.transpose().ok()?.flatten()) {
            ("SCHEMA", value) => {
                let read = |value: Map<String, Value>| {
                    let id = as_i32(value.get("id")?)?;
                    let is_deleted = value.get("deleted") == Some(&Value::Bool(true));
                    let is_exact = value.get(EXACT_FIELD) == Some(&Value::Bool(true));
                    let content = Content { context: context.to_owned(), ..Content::of_record(&value)? };
                    Some(Stored { id, content: Arc::new(content), is_deleted, is_exact })
                };
                let stored = value.map_or(Some(None), |value| read(value).map(Some))?;
                Record::Schema { subject: subject?, version: as_i32(&key["version"])?, stored }
            }
            ("CONFIG", Some(value)) if name == HIGHEST_ID_SUBJECT => {
                Record::HighestId { context: context.to_owned(), id: as_i32(value.get("highestId")?)? }
            }
            ("CONFIG", mut settings) => {
                let is_setting = |name: &str| !["subject", "offset", "ts"].contains(&name);
                settings.iter_mut().for_each(|all| all.retain(|name, value| is_setting(name) && !value.is_null()));
                Record::Config { subject, settings }
            }
            ("MODE", value) => {
                Record::Mode { subject, mode: value.and_then(|it| Some(it.get("mode")?.as_str()?.to_owned())) }
            }
            ("DELETE_SUBJECT", value) => {
                let version = value.map_or(Some(None), |value| as_i32(value.get("version")?).map(Some))?;
                Record::DeleteSubject { subject: subject?, version }
            }
            ("CLEAR_SUBJECT", Some(_)) => Record::ClearSubject { subject },
            ("CONTEXT", value) if key["tenant"] == TENANT => {
                Record::Context { context: names::context(key["context"].as_str()?).ok()?, exists: value.is_some() }
            }
            _ => Record::Foreign,
        })
    }

    /// Returns the record as it would be in Ottla's spelling of its key.
    pub(crate) fn meaning(&self) -> &Record {
        if let Record::Respelled { record, .. } = self { record } else { self }
    }

    /// Returns the key, if the record is of a kind that Ottla can delete.
    pub(crate) fn key(&self) -> Option<Key> {
        Some(match self {
            Record::Schema { subject, version, .. } => Key::Schema(subject.clone(), *version),
            Record::Config { subject, .. } => Key::Config(subject.clone()),
            Record::Mode { subject, .. } => Key::Mode(subject.clone()),
            Record::DeleteSubject { subject, .. } => Key::DeleteSubject(subject.clone()),
            Record::Context { context, .. } => Key::Context(context.clone()),
            Record::Respelled { record, .. } => return record.key(),
            Record::HighestId { .. } | Record::ClearSubject { .. } | Record::Foreign | Record::Unreadable { .. } => {
                return None;
            }
        })
    }

    /// Returns the value, or `None` for a tombstone and for a record that Ottla never writes.
    fn value(&self) -> Option<Value> {
        let of_subject = |subject: &Option<String>, fields: Map<String, Value>| {
            let subject = subject.iter().map(|name| ("subject".to_owned(), name.as_str().into()));
            Value::Object(subject.chain(fields).collect())
        };
        match self {
            Record::Schema { subject, version, stored } => {
                let Stored { id, content, is_deleted, is_exact } = stored.as_ref()?;
                let mut value = json!({ "subject": subject, "version": version, "id": id });
                content.write_record(&mut value);
                if let Some(fields) = value.as_object_mut().filter(|_| content.schema_type == AVRO) {
                    fields.shift_remove("schemaType");
                }
                value["deleted"] = (*is_deleted).into();
                if *is_exact {
                    value[EXACT_FIELD] = true.into();
                }
                Some(value)
            }
            Record::Config { subject, settings } => settings.clone().map(|all| of_subject(subject, all)),
            Record::Mode { subject, mode } => {
                mode.as_deref().map(|mode| of_subject(subject, Map::from_iter([("mode".to_owned(), mode.into())])))
            }
            Record::DeleteSubject { subject, version } => {
                version.map(|version| json!({ "subject": subject, "version": version }))
            }
            Record::Context { context, exists } => {
                exists.then(|| json!({ "tenant": TENANT, "context": names::shown(context) }))
            }
            Record::HighestId { context, id } => {
                Some(json!({ "subject": highest_id_subject(context), "compatibilityLevel": "NONE", "highestId": id }))
            }
            Record::Respelled { record, .. } => record.value(),
            Record::ClearSubject { .. } | Record::Foreign | Record::Unreadable { .. } => None,
        }
    }
}

fn highest_id_subject(context: &str) -> String {
    format!("{context}{HIGHEST_ID_SUBJECT}")
}

/// What the key of a record means, however it is spelled.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Key {
    Schema(String, i32),
    Config(Option<String>),
    Mode(Option<String>),
    DeleteSubject(String),
    Context(String),
}

impl Key {
    /// Returns Ottla's spelling.
    pub(crate) fn encode(&self) -> Bytes {
        let of_subject = |kind: &str, subject: Option<&str>| json!({ "keytype": kind, "subject": subject, "magic": 0 });
        let key = match self {
            Key::Schema(subject, version) => {
                json!({ "keytype": "SCHEMA", "subject": subject, "version": version, "magic": 1 })
            }
            Key::Config(subject) => of_subject("CONFIG", subject.as_deref()),
            Key::Mode(subject) => of_subject("MODE", subject.as_deref()),
            Key::DeleteSubject(subject) => of_subject("DELETE_SUBJECT", Some(subject)),
            Key::Context(context) => {
                json!({ "keytype": "CONTEXT", "tenant": TENANT, "context": names::shown(context), "magic": 0 })
            }
        };
        key.to_string().into()
    }

    pub(crate) fn tombstone(&self) -> Record {
        match self.clone() {
            Key::Schema(subject, version) => Record::Schema { subject, version, stored: None },
            Key::Config(subject) => Record::Config { subject, settings: None },
            Key::Mode(subject) => Record::Mode { subject, mode: None },
            Key::DeleteSubject(subject) => Record::DeleteSubject { subject, version: None },
            Key::Context(context) => Record::Context { context, exists: false },
        }
    }
}

impl ottla_coordinator::entries::Record for Record {
    fn encode(&self) -> Result<(Bytes, Option<Bytes>), WireError> {
        let key = match (self, self.key()) {
            (Record::Respelled { key, .. }, _) => key.clone(),
            (Record::HighestId { context, .. }, _) => Key::Config(Some(highest_id_subject(context))).encode(),
            (_, Some(key)) => key.encode(),
            (_, None) => json!({ "keytype": "NOOP", "magic": 0 }).to_string().into(),
        };
        Ok((key, self.value().map(|value| value.to_string().into())))
    }

    /// Any client may write to the topic, so a malformed record must not stop the registry from loading.
    fn decode(key: &[u8], value: Option<&[u8]>) -> Result<Record, CoordinatorRecordError> {
        let json = |bytes: &[u8]| serde_json::from_slice::<Value>(bytes).unwrap_or_default();
        let record = Record::read(key, value).unwrap_or_else(|| Record::Unreadable {
            context: json(key)["subject"].as_str().map_or(DEFAULT, names::context_of).to_owned(),
            id: value.and_then(|value| as_i32(&json(value)["id"])),
        });
        Ok(match record.key() {
            Some(own) if own.encode() != key => {
                Record::Respelled { key: Bytes::copy_from_slice(key), record: record.into() }
            }
            _ => record,
        })
    }

    fn owner(&self) -> String {
        match self.meaning() {
            Record::Schema { subject, .. } | Record::DeleteSubject { subject, .. } => format!("subject {subject:?}"),
            _ => "the schema registry".to_owned(),
        }
    }
}
