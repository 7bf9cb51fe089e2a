//! Converts Avro's JSON encoding, as Java's `JsonDecoder` reads it, to the binary encoding.
//!
//! So a union's value is wrapped in the name of its branch, logical types have the values of the types that carry them,
//! a field's default is not used, and unknown members are ignored.

use super::encode_error::{EncodeError, Encoded};
use super::excerpt;
use super::types::{Id, Kind, Primitive, Type, Types};
use crate::json_text::{self, Dialect, Json};
use crate::memory::Memory;
use crate::{DEPTH_MAX, Invalid, zigzag};

/// Encodes a record. Returns `None` for a null, which serializers send as a record without a value.
pub(super) fn record(types: &Types, root: Id, text: &str) -> Result<Option<Vec<u8>>, Invalid> {
    let _memory = Memory::for_json(text)?;
    let json = json_text::parse(text, "the record", Dialect::Avro)?;
    let mut encoder = Encoder { types, path: Vec::new(), out: Vec::new() };
    let encoded = match types[root].kind {
        // Confluent's serializers write the bytes of this schema without their length.
        Kind::Primitive(Primitive::Bytes) => bytes(&json).map(|bytes| encoder.out = bytes),
        _ => encoder.value(root, &json, 0),
    };
    match encoded {
        Ok(()) => Ok((json != Json::Null).then_some(encoder.out)),
        Err(error) => Err(error.at(&encoder.path)),
    }
}

pub(super) struct Encoder<'a> {
    pub types: &'a Types,
    /// The fields that are being written, the outermost first.
    pub path: Vec<&'a str>,
    pub out: Vec<u8>,
}

impl<'a> Encoder<'a> {
    fn value(&mut self, id: Id, json: &Json, depth: usize) -> Encoded {
        if depth > DEPTH_MAX {
            return Err(EncodeError::TooDeep.into());
        }
        let (this, json) = self.branch(&self.types[id], json)?;
        match (&this.kind, json) {
            (Kind::Record { fields, .. }, Json::Object(members)) => {
                for (name, field) in fields {
                    self.path.push(name);
                    let Some(member) = members.get(name) else { return Err(EncodeError::MissingField.into()) };
                    self.value(field.type_id, member, depth + 1)?;
                    self.path.pop();
                }
            }
            (Kind::Array(inner), Json::Array(items)) => {
                self.block(items.len());
                items.iter().try_for_each(|item| self.value(*inner, item, depth + 1))?;
                self.long(0);
            }
            (Kind::Map(inner), Json::Object(members)) => {
                self.block(members.len());
                for (key, member) in members.iter() {
                    self.sized(key.as_bytes());
                    self.value(*inner, member, depth + 1)?;
                }
                self.long(0);
            }
            _ => self.scalar(this, json)?,
        }
        Ok(())
    }

    /// Writes which branch a union's value has, and unwraps it. Other values stay as they are.
    fn branch<'j>(&mut self, this: &'a Type, json: &'j Json) -> Encoded<(&'a Type, &'j Json)> {
        let Kind::Union(branches) = &this.kind else { return Ok((this, json)) };
        let types = self.types;
        let wrapped = match json {
            Json::Object(members) if members.len() == 1 => members.first().map(|(name, inner)| (name.as_str(), inner)),
            _ => (*json == Json::Null).then_some(("null", json)),
        };
        let found = wrapped.and_then(|(name, inner)| {
            Some((branches.iter().position(|&branch| types[branch].full_name() == name)?, inner))
        });
        let Some((index, inner)) = found else {
            let branches = branches.iter().take(10).map(|&branch| types[branch].full_name().to_owned()).collect();
            return Err(EncodeError::NotWrapped { value: excerpt(json), branches }.into());
        };
        self.long(index as i64);
        Ok((&types[branches[index]], inner))
    }

    pub(super) fn scalar(&mut self, this: &Type, json: &Json) -> Encoded {
        let unfit = || EncodeError::WrongType { value: excerpt(json), type_name: this.full_name().to_owned() };
        match &this.kind {
            Kind::Primitive(Primitive::Null) if *json == Json::Null => {}
            Kind::Primitive(Primitive::Boolean) if let Json::Bool(truth) = json => self.out.push((*truth).into()),
            Kind::Primitive(Primitive::Int) => self.long(integer::<i32>(json).ok_or_else(unfit)?.into()),
            Kind::Primitive(Primitive::Long) => self.long(integer(json).ok_or_else(unfit)?),
            Kind::Primitive(Primitive::Float) => self.out.extend(real::<f32>(json).ok_or_else(unfit)?.to_le_bytes()),
            Kind::Primitive(Primitive::Double) => self.out.extend(real::<f64>(json).ok_or_else(unfit)?.to_le_bytes()),
            Kind::Primitive(Primitive::String) => self.sized(json.as_str().ok_or_else(unfit)?.as_bytes()),
            Kind::Primitive(Primitive::Bytes) => self.sized(&bytes(json)?),
            Kind::Fixed(size) => match bytes(json)? {
                bytes if bytes.len() == *size => self.out.extend(bytes),
                bytes => {
                    let (value, type_name) = (excerpt(json), this.full_name().to_owned());
                    return Err(EncodeError::WrongSize { value, type_name, length: bytes.len(), size: *size }.into());
                }
            },
            Kind::Enum { symbols, .. } => {
                self.long(json.as_str().and_then(|symbol| symbols.get_index_of(symbol)).ok_or_else(unfit)? as i64);
            }
            _ => return Err(unfit().into()),
        }
        Ok(())
    }

    /// Writes the item count of an array or map block. An empty collection has no block, only the terminating zero.
    pub(super) fn block(&mut self, count: usize) {
        if count > 0 {
            self.long(count as i64);
        }
    }

    pub(super) fn sized(&mut self, bytes: &[u8]) {
        self.long(bytes.len() as i64);
        self.out.extend(bytes);
    }

    pub(super) fn long(&mut self, value: i64) {
        zigzag::write(value, &mut self.out);
    }
}

fn integer<T: TryFrom<i128>>(json: &Json) -> Option<T> {
    json_text::integer(json.as_number()?)
}

/// Parses a float or double. NaN and the infinities are accepted as strings, which is how Java prints them.
fn real<T: std::str::FromStr>(json: &Json) -> Option<T> {
    let not_finite = || json.as_str().filter(|text| matches!(*text, "NaN" | "Infinity" | "-Infinity"));
    json.as_number().or_else(not_finite)?.parse().ok()
}

pub(super) fn bytes(json: &Json) -> Encoded<Vec<u8>> {
    let bytes = json.as_str().and_then(|text| text.chars().map(|letter| u8::try_from(letter).ok()).collect());
    bytes.ok_or_else(|| EncodeError::NotBytes { value: excerpt(json) }.into())
}
