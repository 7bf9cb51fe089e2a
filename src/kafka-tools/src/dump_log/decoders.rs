//! Decodes record keys and values to text.

use super::generated as tables;
use super::schema::Schema;
use crate::failure::{Exception, Failure, Outcome};
use crate::jopt::Options;
use ottla_base::wire::{Reader, Source, WireError};
use ottla_record::batch::RecordView;
use ottla_record::control::ControlRecordType;

/// Each record type of a coordinator, with the schemas of its key and value.
type Records = &'static [(i16, Schema, Schema)];
type Plain = fn(&[u8]) -> Result<String, WireError>;
/// The decoded key and payload.
type Texts = [Option<String>; 2];

/// Why a coordinator's record is skipped. `part` is "key" or "value".
#[derive(Debug, thiserror::Error)]
enum CoordinatorError {
    #[error("Could not read version from {part}'s buffer.")]
    NoVersion { part: &'static str },
    #[error("Found an unknown record version {version} for {kind} type")]
    UnknownVersion { kind: i16, version: i16 },
    #[error("Could not read record with version {version} from {part}'s buffer due to: {cause}.")]
    Malformed { part: &'static str, version: i16, cause: WireError },
}

/// Why a metadata record is skipped.
#[derive(Debug, thiserror::Error)]
enum MetadataError {
    #[error("Error while reading {field}")]
    UnreadableHeader { field: &'static str },
    #[error("Value for {field} was too large.")]
    HeaderOverflow { field: &'static str },
    #[error(
        "Could not deserialize metadata record due to unknown frame version {0}(only frame version 1 is supported)"
    )]
    UnknownFrameVersion(i16),
    #[error("org.apache.kafka.common.errors.UnsupportedVersionException: Unknown metadata id {kind}")]
    UnknownType { kind: i16 },
    #[error("Failed to deserialize record with type {kind}")]
    Malformed { kind: i16 },
    #[error("Found {left} byte(s) of garbage after {kind}")]
    TrailingBytes { kind: i16, left: usize },
}

#[derive(Debug)]
pub(crate) enum Decoder {
    Plain { key: Plain, value: Plain },
    Coordinator(Records),
    Metadata,
}

impl Decoder {
    /// Returns the decoder that the options select, or `None` if keys and values are not printed.
    pub(crate) fn of(options: &Options) -> Outcome<Option<Decoder>> {
        if options.has("remote-log-metadata-decoder") {
            return Err(Failure::said(
                "--remote-log-metadata-decoder is not supported: Apache Kafka's kafka-dump-log.sh reads these files.",
            ));
        }
        let own = [
            ("offsets-decoder", Decoder::Coordinator(tables::GROUP)),
            ("transaction-log-decoder", Decoder::Coordinator(tables::TRANSACTION)),
            ("cluster-metadata-decoder", Decoder::Metadata),
            ("share-group-state-decoder", Decoder::Coordinator(tables::SHARE)),
        ];
        if let Some((_, decoder)) = own.into_iter().find(|(option, _)| options.has(option)) {
            return Ok(Some(decoder));
        }
        let decoder =
            Decoder::Plain { key: plain(options, "key-decoder-class")?, value: plain(options, "value-decoder-class")? };
        Ok((options.count(&["print-data-log", "key-decoder-class", "value-decoder-class"]) > 0).then_some(decoder))
    }

    pub(crate) fn decode(&self, offset: i64, record: &RecordView<'_>) -> Result<Texts, Exception> {
        let failed = |why: String| {
            Exception::runtime(format!(
                "Failed to decode message at offset {offset} using the specified decoder ({why})"
            ))
        };
        Ok(match self {
            Decoder::Plain { key, value } => {
                let texts = [record.key.map(key), record.value.map(value)];
                let [key, value] = texts.map(|text| text.transpose().map_err(|error| failed(error.to_string())));
                [key?, value?]
            }
            Decoder::Coordinator(records) => {
                let key = record.key.ok_or_else(|| failed("message had a missing key".to_owned()))?;
                let skipped = |why| [Some(format!("Error at offset {offset}, skipping. {why}")), None];
                coordinator(records, offset, key, record.value).unwrap_or_else(skipped)
            }
            Decoder::Metadata => {
                let skipped = |why| format!("Error at {offset}, skipping. {why}");
                [None, Some(metadata(record.value.unwrap_or_default()).unwrap_or_else(skipped))]
            }
        })
    }
}

fn plain(options: &Options, option: &str) -> Outcome<Plain> {
    let class = options.text(option)?;
    match class.strip_prefix("org.apache.kafka.tools.api.") {
        Some("StringDecoder") => Ok(|bytes| Ok(String::from_utf8_lossy(bytes).into_owned())),
        Some("IntegerDecoder") => Ok(|bytes| Ok(Reader::new(bytes).get_i32()?.to_string())),
        Some("LongDecoder") => Ok(|bytes| Ok(Reader::new(bytes).get_i64()?.to_string())),
        _ => Err(Failure::said(format!(
            "--{option} {class} is not supported: Java classes cannot be loaded. StringDecoder, IntegerDecoder and \
             LongDecoder of org.apache.kafka.tools.api are built in."
        ))),
    }
}

fn coordinator(records: Records, offset: i64, key: &[u8], value: Option<&[u8]>) -> Result<Texts, CoordinatorError> {
    let (kind, mut key) = versioned("key", key)?;
    let Some((_, key_schema, value_schema)) = records.iter().find(|(known, ..)| *known == kind) else {
        return Ok([Some(format!("Unknown record type {kind} at offset {offset}, skipping.")), None]);
    };
    let unreadable = |part, version, cause| CoordinatorError::Malformed { part, version, cause };
    let key = key_schema.json(&mut key, 0).map_err(|error| unreadable("key", kind, error))?;
    let key = Some(format!(r#"{{"type":"{kind}","data":{key}}}"#));
    let Some(value) = value else { return Ok([key, Some("<DELETE>".to_owned())]) };
    let (version, mut value) = versioned("value", value)?;
    if !(0..=value_schema.latest).contains(&version) {
        return Err(CoordinatorError::UnknownVersion { kind, version });
    }
    let value =
        value_schema.explained_json(&mut value, version).map_err(|error| unreadable("value", version, error))?;
    Ok([key, Some(format!(r#"{{"version":"{version}","data":{value}}}"#))])
}

fn versioned<'a>(part: &'static str, bytes: &'a [u8]) -> Result<(i16, Reader<'a>), CoordinatorError> {
    let mut reader = Reader::new(bytes);
    Ok((reader.get_i16().map_err(|_| CoordinatorError::NoVersion { part })?, reader))
}

fn metadata(value: &[u8]) -> Result<String, MetadataError> {
    let mut reader = Reader::new(value);
    let mut short = |field| {
        let number = reader.get_uvarint().map_err(|_| MetadataError::UnreadableHeader { field })?;
        i16::try_from(number).map_err(|_| MetadataError::HeaderOverflow { field })
    };
    let frame = short("frame version")?;
    if frame != 1 {
        return Err(MetadataError::UnknownFrameVersion(frame));
    }
    let (kind, version) = (short("type")?, short("version")?);
    let known = tables::METADATA.iter().find(|(known, ..)| *known == kind);
    let (_, name, schema) = known.ok_or(MetadataError::UnknownType { kind })?;
    let data = schema.json(&mut reader, version).map_err(|_| MetadataError::Malformed { kind })?;
    match reader.remaining() {
        0 => Ok(format!(r#"{{"type":"{name}","version":{version},"data":{data}}}"#)),
        left => Err(MetadataError::TrailingBytes { kind, left }),
    }
}

/// Formats the details that end a control record's line.
pub(super) fn control(record: &RecordView<'_>) -> Result<String, WireError> {
    let kind = ControlRecordType::parse_key(record.key.unwrap_or_default());
    let mut value = Reader::new(record.value.unwrap_or_default());
    let (label, schema) = match kind.map_err(|error| WireError::Invalid(error.to_string()))? {
        ControlRecordType::Abort => return marker("ABORT", value),
        ControlRecordType::Commit => return marker("COMMIT", value),
        ControlRecordType::LeaderChange => ("LeaderChange:", &tables::LEADER_CHANGE_MESSAGE),
        ControlRecordType::SnapshotHeader => ("SnapshotHeader", &tables::SNAPSHOT_HEADER_RECORD),
        ControlRecordType::SnapshotFooter => ("SnapshotFooter", &tables::SNAPSHOT_FOOTER_RECORD),
        ControlRecordType::KRaftVersion => ("KRaftVersion", &tables::K_RAFT_VERSION_RECORD),
        ControlRecordType::KRaftVoters => ("KRaftVoters", &tables::VOTERS_RECORD),
        ControlRecordType::Unknown(id) => return Ok(format!(" controlType: UNKNOWN({id})")),
    };
    // The version is the first field.
    let version = value.clone().get_i16()?;
    Ok(format!(" {label} {}", schema.json(&mut value, version)?))
}

fn marker(name: &str, mut value: Reader<'_>) -> Result<String, WireError> {
    let (_version, epoch) = (value.get_i16()?, value.get_i32()?);
    Ok(format!(" endTxnMarker: {name} coordinatorEpoch: {epoch}"))
}
