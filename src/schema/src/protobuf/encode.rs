//! Converts Protobuf's JSON mapping, as Java's `JsonFormat.parser()` reads it, to a record as Java's runtime writes it:
//! fields by ascending number, and without the zeros of fields that have no presence.

use std::collections::{BTreeMap, BTreeSet};

use base64::Engine;
use base64::engine::general_purpose::{STANDARD, STANDARD_NO_PAD};
use chrono::{DateTime, Datelike, Utc};
use prost::encoding::encode_varint;

use super::decode::{WellKnown, well_known_type};
use super::pool::{Field, Label, Message, Pool, Type, joined, keyword};
use super::tokens::unescaped;
use super::values;
use super::wire::{self, Raw};
use crate::json_text::{self, Dialect, Json, Keys, Members, integer};
use crate::memory::Memory;
use crate::{DEPTH_MAX, Invalid, Work, zigzag};

const DURATION_SECONDS_MAX: i64 = 315_576_000_000;
/// The nesting limit for messages. Each JSON level in a `Value` needs two messages. Limiting the JSON depth is not
/// enough, because a schema may declare a well-known wrapper that wraps itself.
const MESSAGE_DEPTH_MAX: usize = 2 * DEPTH_MAX + 1;

/// Parses the text of a `google.protobuf.Timestamp`.
pub(super) type TimeParser = fn(&str) -> Option<DateTime<Utc>>;

/// The only form of a time that the JSON mapping has.
pub(crate) fn rfc_3339(text: &str) -> Option<DateTime<Utc>> {
    DateTime::parse_from_rfc3339(text).ok().map(|time| time.to_utc())
}

/// Encodes a record of the message `name`, in which the package is optional. The default is the first message.
pub(super) fn record(pool: &Pool, name: Option<&str>, text: &str, parse_time: TimeParser) -> Result<Vec<u8>, Invalid> {
    let (indexes, message) = find(pool, name)?;
    let _memory = Memory::for_json(text)?;
    let json = json_text::parse(text, "the record", Dialect::Strict)?;
    let mut out = Vec::new();
    if indexes == [0] {
        out.push(0);
    } else {
        [indexes.len()].iter().chain(&indexes).for_each(|&number| encode_varint(number as u64 * 2, &mut out));
    }
    let encoded = Encoder { pool, parse_time, work: Work::default(), depth: 0 }.message(message, &json);
    out.extend(encoded.map_err(|error| Invalid(error.to_string()))?);
    Ok(out)
}

/// Returns the message indexes of a message in the schema's own file, and the message.
pub(super) fn find<'a>(pool: &'a Pool, name: Option<&str>) -> Result<(Vec<usize>, &'a Message), Invalid> {
    let Some(name) = name else {
        let first = pool.file.messages.iter().find(|position| !pool.messages[**position].is_group);
        let first = first.ok_or_else(|| Invalid("the schema has no message".into()))?;
        return Ok((vec![0], &pool.messages[*first]));
    };
    let missing = || Invalid(format!("the schema has no message `{name:.200}`"));
    let wanted = pool.message(name).or_else(|| pool.message(&joined(&pool.file.package, name))).ok_or_else(missing)?;
    let encloses_wanted = |&position: &usize| {
        let rest = wanted.name.strip_prefix(&pool.messages[position].name);
        rest.is_some_and(|rest| rest.is_empty() || rest.starts_with('.'))
    };
    let mut indexes = Vec::new();
    let mut among = &pool.file.messages;
    loop {
        // Java's client does not count the entries of `map<…>` fields.
        let mut blocks = among.iter().filter(|&&position| !pool.messages[position].is_implied_entry).enumerate();
        let (index, &position) = blocks.find(|&(_, position)| encloses_wanted(position)).ok_or_else(missing)?;
        indexes.push(index);
        let message = &pool.messages[position];
        if message.name == wanted.name {
            return Ok((indexes, message));
        }
        among = &message.nested;
    }
}

/// Returns the value of an unset proto2 field, encoded as field 1, or nothing if that is its type's zero.
pub(crate) fn default_of(pool: &Pool, field: &Field) -> Vec<u8> {
    let default = match (&field.default, field.kind) {
        (Some(default), Type::Bytes) => STANDARD.encode(unescaped(default).unwrap_or_default()),
        (Some(default), _) => default.clone(),
        (None, Type::Enum) => pool.enums[field.target].first.to_string(),
        (None, _) => return Vec::new(),
    };
    let mut out = Vec::new();
    scalar(pool, field, &Json::String(default), &mut |raw| wire::put(&mut out, 1, raw));
    out
}

/// Each `value` is an excerpt of the offending JSON.
#[derive(Debug, thiserror::Error)]
enum EncodeError {
    #[error("in `{field}`: {cause}")]
    InField { field: String, cause: Box<EncodeError> },
    #[error("the messages are nested too deep")]
    TooDeep,
    #[error("encoding the record takes more than {} steps", Work::STEPS_MAX)]
    TooManySteps,
    #[error("`{message}` has no field `{field:.200}`")]
    UnknownField { message: String, field: String },
    #[error("the field `{0}` is given twice")]
    DuplicateField(String),
    #[error("two fields of the oneof `{0}` are given")]
    OneofConflict(String),
    #[error("the required field `{0}` is missing")]
    MissingField(String),
    #[error("an `Any` needs a `@type`")]
    AnyWithoutType,
    #[error("the schema has no message `{0:.200}`")]
    UnknownMessage(String),
    #[error("{value} is not a valid value for `{type_name}`")]
    WrongType { value: String, type_name: String },
    #[error("{value} is not a valid value for {}", keyword(*.kind))]
    InvalidScalar { value: String, kind: Type },
    #[error("{value} is not a valid value for a map, which is an object")]
    NotAnObject { value: String },
    #[error("{value} is not a valid value for a repeated field, which is an array")]
    NotAnArray { value: String },
}

/// The error is boxed, because each level of the recursion keeps several results on the stack.
type Encoded<T = Vec<u8>> = Result<T, Box<EncodeError>>;
type Put<'a> = &'a mut dyn FnMut(Raw<'_>);

struct Encoder<'a> {
    pool: &'a Pool,
    parse_time: TimeParser,
    work: Work,
    depth: usize,
}

impl Encoder<'_> {
    fn message(&mut self, message: &Message, json: &Json) -> Encoded {
        let unfit = || wrong_type(json, &message.name);
        let field = |number| message.fields.get(&number).ok_or_else(unfit);
        if self.depth == MESSAGE_DEPTH_MAX {
            return Err(EncodeError::TooDeep.into());
        }
        self.depth += 1;
        let encoded = match (well_known_type(message), json) {
            (None, Json::Object(members)) => self.members(message, members, None),
            (Some(WellKnown::Any), Json::Object(members)) => self.any(members),
            (Some(WellKnown::OnlyField), _) => self.field(1, field(1)?, json),
            (Some(WellKnown::Value), _) => {
                let number = match json {
                    Json::Null => 1,
                    Json::Number(_) => 2,
                    Json::String(_) => 3,
                    Json::Bool(_) => 4,
                    Json::Object(_) => 5,
                    Json::Array(_) => 6,
                };
                self.field(number, field(number)?, json)
            }
            (Some(kind), Json::String(text)) => of_short_text(kind, text, self.parse_time).ok_or_else(unfit),
            _ => Err(unfit()),
        };
        self.depth -= 1;
        encoded
    }

    /// Encodes an object's members as fields, except for the member `ignored`.
    fn members(&mut self, message: &Message, members: &Members, ignored: Option<&str>) -> Encoded {
        let steps = (1 + members.len()).saturating_mul(1 + message.fields.len() / 64);
        self.work.spend(steps).map_err(|_| EncodeError::TooManySteps)?;
        let mut encoded = BTreeMap::new();
        let mut oneofs = BTreeSet::new();
        for (name, json) in members.iter().filter(|(name, _)| Some(name.as_str()) != ignored) {
            let found = message.fields.iter().find(|(_, field)| field.json_name == *name || field.name == *name);
            let unknown = || EncodeError::UnknownField { message: message.name.clone(), field: name.clone() };
            let (&number, field) = found.ok_or_else(unknown)?;
            if matches!(json, Json::Null) && (field.label == Label::Repeated || !self.has_null(field)) {
                continue;
            }
            let in_field = |cause| EncodeError::InField { field: field.name.clone(), cause };
            let bytes = self.field(number, field, json).map_err(in_field)?;
            if encoded.insert(number, bytes).is_some() {
                return Err(EncodeError::DuplicateField(field.name.clone()).into());
            }
            if let Some(oneof) = field.oneof.filter(|&oneof| !oneofs.insert(oneof)) {
                return Err(EncodeError::OneofConflict(message.oneofs[oneof].clone()).into());
            }
        }
        let mut required = message.fields.iter().filter(|(_, field)| field.label == Label::Required);
        match required.find(|(number, _)| !encoded.contains_key(*number)) {
            Some((_, field)) => Err(EncodeError::MissingField(field.name.clone()).into()),
            None => Ok(encoded.into_values().flatten().collect()),
        }
    }

    /// Whether JSON's null is a value of the field's type. Otherwise it stands for a field that is not set.
    fn has_null(&self, field: &Field) -> bool {
        match field.kind {
            Type::Message => well_known_type(&self.pool.messages[field.target]) == Some(WellKnown::Value),
            Type::Enum => self.pool.enums[field.target].name == "google.protobuf.NullValue",
            _ => false,
        }
    }

    fn field(&mut self, number: i32, field: &Field, json: &Json) -> Encoded {
        let mut out = Vec::new();
        match (self.pool.map(field), json) {
            (Some((key, value)), Json::Object(members)) => {
                for (name, json) in members.iter() {
                    let entry = [self.field(1, key, &Json::String(name.clone()))?, self.field(2, value, json)?];
                    wire::put(&mut out, number, Raw::Bytes(&entry.concat()));
                }
            }
            (Some(_), _) => return Err(EncodeError::NotAnObject { value: excerpt(json) }.into()),
            (None, _) if field.label != Label::Repeated => self.element(field, json, &mut |raw| {
                if field.has_presence || !values::scalar(field.kind, Some(&raw)).is_zero() {
                    wire::put(&mut out, number, raw);
                }
            })?,
            (None, Json::Array(items)) if field.is_packed && !items.is_empty() => {
                let mut packed = Vec::new();
                for item in items {
                    self.element(field, item, &mut |raw| wire::put_value(&mut packed, raw))?;
                }
                wire::put(&mut out, number, Raw::Bytes(&packed));
            }
            (None, Json::Array(items)) => {
                for item in items {
                    self.element(field, item, &mut |raw| wire::put(&mut out, number, raw))?;
                }
            }
            (None, _) => return Err(EncodeError::NotAnArray { value: excerpt(json) }.into()),
        }
        Ok(out)
    }

    fn element(&mut self, field: &Field, json: &Json, put: Put<'_>) -> Encoded<()> {
        let pool = self.pool;
        match field.kind {
            Type::Message => put(Raw::Bytes(&self.message(&pool.messages[field.target], json)?)),
            Type::Group => put(Raw::Group(&self.message(&pool.messages[field.target], json)?)),
            Type::Enum if matches!(json, Json::Null) && self.has_null(field) => put(Raw::Varint(0)),
            Type::Enum => {
                let name = &pool.enums[field.target].name;
                scalar(pool, field, json, put).ok_or_else(|| wrong_type(json, name))?;
            }
            kind => scalar(pool, field, json, put)
                .ok_or_else(|| EncodeError::InvalidScalar { value: excerpt(json), kind })?,
        }
        Ok(())
    }

    fn any(&mut self, members: &Members) -> Encoded {
        let pool = self.pool;
        let mut out = Vec::new();
        if members.is_empty() {
            return Ok(out);
        }
        let Some(Json::String(url)) = members.get("@type") else { return Err(EncodeError::AnyWithoutType.into()) };
        let name = url.rsplit('/').next().unwrap_or_default();
        let inner = pool.message(name).ok_or_else(|| EncodeError::UnknownMessage(name.to_owned()))?;
        let value = match well_known_type(inner) {
            Some(_) => self.message(inner, members.get("value").unwrap_or(&Json::Null))?,
            None => self.members(inner, members, Some("@type"))?,
        };
        wire::put(&mut out, 1, Raw::Bytes(url.as_bytes()));
        if !value.is_empty() {
            wire::put(&mut out, 2, Raw::Bytes(&value));
        }
        Ok(out)
    }
}

/// Encodes a scalar, or returns `None` if it does not fit the field. As in Java, the value may be quoted or not.
fn scalar(pool: &Pool, field: &Field, json: &Json, put: Put<'_>) -> Option<()> {
    let text = match json {
        Json::String(text) | Json::Number(text) => text.as_str(),
        Json::Bool(true) => "true",
        Json::Bool(false) => "false",
        Json::Null | Json::Array(_) | Json::Object(_) => return None,
    };
    let is_in_range = |is_infinite: bool| !is_infinite || !text.contains(|letter: char| letter.is_ascii_digit());
    let bytes;
    put(match field.kind {
        Type::String => Raw::Bytes(text.as_bytes()),
        Type::Bytes => {
            bytes = STANDARD_NO_PAD.decode(text.trim_end_matches('=').replace('-', "+").replace('_', "/")).ok()?;
            Raw::Bytes(&bytes)
        }
        Type::Bool => Raw::Varint(text.parse::<bool>().ok()?.into()),
        Type::Float => Raw::Fixed32(text.parse::<f32>().ok().filter(|it| is_in_range(it.is_infinite()))?.to_bits()),
        Type::Double => Raw::Fixed64(text.parse::<f64>().ok().filter(|it| is_in_range(it.is_infinite()))?.to_bits()),
        Type::Int32 => Raw::Varint(i64::from(integer::<i32>(text)?) as u64),
        Type::Int64 => Raw::Varint(integer::<i64>(text)? as u64),
        Type::Uint32 => Raw::Varint(integer::<u32>(text)?.into()),
        Type::Uint64 => Raw::Varint(integer(text)?),
        Type::Sint32 => Raw::Varint(zigzag::encode(integer::<i32>(text)?.into())),
        Type::Sint64 => Raw::Varint(zigzag::encode(integer(text)?)),
        Type::Fixed32 => Raw::Fixed32(integer(text)?),
        Type::Fixed64 => Raw::Fixed64(integer(text)?),
        Type::Sfixed32 => Raw::Fixed32(integer::<i32>(text)? as u32),
        Type::Sfixed64 => Raw::Fixed64(integer::<i64>(text)? as u64),
        Type::Enum => {
            let known = &pool.enums[field.target];
            let by_number = || integer(text).filter(|number: &i32| known.is_proto3 || known.names.contains_key(number));
            Raw::Varint(i64::from(known.numbers.get(text).copied().or_else(by_number)?) as u64)
        }
        Type::Message | Type::Group => return None,
    });
    Some(())
}

fn of_short_text(kind: WellKnown, text: &str, parse_time: TimeParser) -> Option<Vec<u8>> {
    let mut out = Vec::new();
    let (seconds, nanos) = match kind {
        WellKnown::Timestamp => {
            let time = parse_time(text)?;
            let nanos = i64::from(time.timestamp_subsec_nanos());
            ((1..=9999).contains(&time.year()) && nanos < 1_000_000_000).then_some((time.timestamp(), nanos))?
        }
        WellKnown::Duration => duration(text)?,
        WellKnown::FieldMask => {
            for path in text.split(',').filter(|path| !path.is_empty()) {
                let spelled = |letter: char| letter.is_ascii_uppercase().then_some('_').into_iter().chain([letter]);
                let path = String::from_iter(path.chars().flat_map(spelled)).to_ascii_lowercase();
                wire::put(&mut out, 1, Raw::Bytes(path.as_bytes()));
            }
            return Some(out);
        }
        WellKnown::OnlyField | WellKnown::Value | WellKnown::Any => return None,
    };
    for (number, value) in [(1, seconds), (2, nanos)].into_iter().filter(|(_, value)| *value != 0) {
        wire::put(&mut out, number, Raw::Varint(value as u64));
    }
    Some(out)
}

/// Parses a text such as `-1.5s` into seconds and nanoseconds.
fn duration(text: &str) -> Option<(i64, i64)> {
    let (sign, unsigned) = text.strip_prefix('-').map_or((1, text), |rest| (-1, rest));
    let number = unsigned.strip_suffix('s')?;
    let (whole, fraction) = number.split_once('.').unwrap_or((number, ""));
    if fraction.len() > 9 || !whole.bytes().chain(fraction.bytes()).all(|byte| byte.is_ascii_digit()) {
        return None;
    }
    let seconds = whole.parse::<i64>().ok().filter(|seconds| *seconds <= DURATION_SECONDS_MAX)?;
    Some((sign * seconds, sign * format!("{fraction:0<9}").parse::<i64>().ok()?))
}

fn wrong_type(json: &Json, type_name: &str) -> Box<EncodeError> {
    EncodeError::WrongType { value: excerpt(json), type_name: type_name.to_owned() }.into()
}

fn excerpt(json: &Json) -> String {
    format!("{:.200}", json.print(Keys::AsWritten))
}
