//! Converts Protobuf's JSON mapping, as Java's `JsonFormat.parser()` reads it, to a record as Java's runtime writes it:
//! fields by ascending number, and without the zeros of fields that have no presence.

use std::collections::{BTreeMap, BTreeSet};

use base64::Engine;
use base64::engine::general_purpose::{STANDARD, STANDARD_NO_PAD};
use chrono::{DateTime, Datelike, Utc};
use ottla_base::typed_time;
use prost::encoding::encode_varint;

use super::decode::{WellKnown, well_known_type};
use super::pool::{Field, Label, Message, Pool, Type, joined, keyword, snake_case};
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

/// The member that names the message of an `Any`, or of a record.
pub(super) const TYPE_MEMBER: &str = "@type";

/// The JSON that is accepted.
#[derive(Clone, Copy, PartialEq)]
pub(super) enum Form {
    /// Only the JSON mapping.
    Mapping,
    /// Also a time as people type it, a well-known type as the plain message that `decode` falls back to, and a record
    /// that names its message in `@type`.
    Readable,
}

impl Form {
    fn time(self, text: &str) -> Option<DateTime<Utc>> {
        match self {
            Form::Mapping => DateTime::parse_from_rfc3339(text).ok().map(|time| time.to_utc()),
            Form::Readable => typed_time::zoned(text),
        }
    }
}

/// Encodes a record of the message `name`, in which the package is optional. The default is the first message.
pub(super) fn record(pool: &Pool, name: Option<&str>, text: &str, form: Form) -> Result<Vec<u8>, Invalid> {
    let (mut indexes, mut message) = find(pool, name)?;
    let _memory = Memory::for_json(text)?;
    let mut json = json_text::parse(text, "the record", Dialect::Strict)?;
    let may_be_named = form == Form::Readable && can_be_named(message);
    let mut is_default = may_be_named && name.is_none();
    if may_be_named
        && let Json::Object(members) = &mut json
        && let Some(url) = members.get(TYPE_MEMBER).and_then(Json::as_str)
    {
        let (own_indexes, own) = find(pool, url.rsplit('/').next())?;
        if name.is_some() && own.name != message.name {
            return Err(Invalid(format!("its {TYPE_MEMBER} is `{}`, but `{}` is selected", own.name, message.name)));
        }
        (indexes, message, is_default) = (own_indexes, own, false);
        members.shift_remove(TYPE_MEMBER);
    }
    let mut out = Vec::new();
    if indexes == [0] {
        out.push(0);
    } else {
        [indexes.len()].iter().chain(&indexes).for_each(|&number| encode_varint(number as u64 * 2, &mut out));
    }
    let encoded = Encoder { pool, form, work: Work::default(), depth: 0 }.message(message, &json);
    out.extend(encoded.map_err(|error| match *error {
        EncodeError::UnknownField { .. } if is_default && pool.file.messages.len() > 1 => {
            Invalid(format!("{error}. For another message than the first, add \"{TYPE_MEMBER}\": \"NAME\""))
        }
        _ => Invalid(error.to_string()),
    })?);
    Ok(out)
}

/// Whether the JSON of this message is an object in which `@type` has no other meaning.
pub(super) fn can_be_named(message: &Message) -> bool {
    well_known_type(message).is_none() && message.fields.values().all(|field| field.json_name != TYPE_MEMBER)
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
    form: Form,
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
            (
                Some(WellKnown::Any | WellKnown::Timestamp | WellKnown::Duration | WellKnown::FieldMask),
                Json::Object(members),
            ) if self.form == Form::Readable && is_plain(message, members) => self.members(message, members, None),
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
            (Some(kind), Json::String(text)) => of_short_text(kind, text, self.form).ok_or_else(unfit),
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
            // One field's JSON name may be another field's name.
            let found = message.fields.iter().find(|(_, field)| field.json_name == *name);
            let found = found.or_else(|| message.fields.iter().find(|(_, field)| field.name == *name));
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
        let Some(Json::String(url)) = members.get(TYPE_MEMBER) else { return Err(EncodeError::AnyWithoutType.into()) };
        let name = url.rsplit('/').next().unwrap_or_default();
        let inner = pool.message(name).ok_or_else(|| EncodeError::UnknownMessage(name.to_owned()))?;
        let value = match well_known_type(inner) {
            Some(_) => self.message(inner, members.get("value").unwrap_or(&Json::Null))?,
            None => self.members(inner, members, Some(TYPE_MEMBER))?,
        };
        wire::put(&mut out, 1, Raw::Bytes(url.as_bytes()));
        if !value.is_empty() {
            wire::put(&mut out, 2, Raw::Bytes(&value));
        }
        Ok(out)
    }
}

/// Whether an object has members, and all are fields of this well-known type, which has at most two.
fn is_plain(message: &Message, members: &Members) -> bool {
    !members.is_empty() && members.keys().all(|name| message.fields.values().take(2).any(|it| it.json_name == *name))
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

fn of_short_text(kind: WellKnown, text: &str, form: Form) -> Option<Vec<u8>> {
    let mut out = Vec::new();
    let (seconds, nanos) = match kind {
        WellKnown::Timestamp => {
            let time = form.time(text)?;
            let nanos = i64::from(time.timestamp_subsec_nanos());
            ((1..=9999).contains(&time.year()) && nanos < 1_000_000_000).then_some((time.timestamp(), nanos))?
        }
        WellKnown::Duration => duration(text)?,
        WellKnown::FieldMask => {
            for path in text.split(',').filter(|path| !path.is_empty()) {
                wire::put(&mut out, 1, Raw::Bytes(snake_case(path).as_bytes()));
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
