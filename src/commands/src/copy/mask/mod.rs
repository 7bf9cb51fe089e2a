//! `--mask`: replaces fields of records with pseudonyms, which are derived from a secret by HMAC-SHA-256. Pure.
//!
//! `--mask-all` is in `all`. It has the same pseudonyms, but its own rules for what is masked and what is an error.
//!
//! Invariants: a masked record is readable under its schema, everything that is not masked keeps its bytes, and no
//! error shows the contents of a record.
//!
//! # What is masked
//!
//! - `email` selects the fields of that name at any depth, and `customer.email` those whose path ends so. This applies
//!   to values, to keys that have a schema, and to keys and headers that are JSON.
//! - Names match in any letter case. Avro's aliases, Protobuf's JSON names and the keys of maps count as names, and
//!   a name with dots counts as a path. Arrays, unions, and Protobuf's wrappers, `Struct` and `Any` add nothing to a path.
//! - JSON inside a string or bytes field is searched too, up to 4 such levels.
//! - In a selected record, array or map, every value is masked. So are the keys of an Avro or Protobuf map, and those
//!   names in a JSON object or a `Struct` that no registered schema or option declares.
//! - In Kafka Connect's JSON, the embedded schema keeps its structure, and each value stays within its declared type.
//!   That schema is part of the record, so it declares no name. A masked name is replaced there too.
//! - `@key` selects the whole key, and `@header.NAME` a header. With only these, values are not decoded.
//!
//! # Pseudonyms
//!
//! With the same secret, equal values get equal pseudonyms in every field, topic and format.
//!
//! | Value | Pseudonym |
//! |---|---|
//! | Integer, decimal or float, also as text | Another number with the same sign and as many digits |
//! | UUID, IP address | Another one |
//! | Email address, URL | One at `example.com` |
//! | Date, time or timestamp, also as text | One between 1970 and 2038, in whole seconds and the same layout |
//! | Other text, also in a bytes field | 24 hexadecimal digits |
//! | Fixed, and bytes that are not text | As many bytes; 4 or 8 count as a big-endian integer, and 16 as a UUID |
//! | Boolean, Avro or Protobuf enum | `false`, the first symbol |
//! | Null, unset, empty, zero, NaN, infinity | Unchanged |
//!
//! Different integers of up to 38 digits never share a pseudonym. Times, and dates outside 1970 to 2037, can.
//!
//! # Errors
//!
//! - A value is neither empty, nor JSON, nor valid under its schema. This includes trailing bytes, Protobuf fields and
//!   `Any` types that the schema lacks, `confluent.type.Variant`, more than 100 levels, more than 5,000,000 Avro or
//!   Protobuf values, and a selected decimal of more than 2,000 digits.
//! - A key, header or string has a piece of JSON with a selected name, but cannot be parsed.
//! - A pseudonym breaks a JSON Schema that the original record satisfies.
//! - A key or header equals a value that is masked in the same record, or contains one of 8 bytes or more.
//!
//! # Limits
//!
//! - Pseudonyms show which values are equal, and the magnitude of numbers.
//! - Free text, base64, XML, binary keys without a schema, and the schemas themselves are not searched.
//! - A binary integer key whose bytes all happen to be printable is masked as text.

mod all;
mod error;
mod findings;
mod names;
mod numbers;
mod pseudonyms;
mod report;
mod selection;
#[cfg(test)]
mod tests;
mod times;
#[cfg(test)]
mod typed_tests;
mod values;
mod visitor;

use std::sync::Arc;

use ottla_record::schema_id::Side;
use ottla_schema::rewrite::{Rewriter, Unreadable};
use ottla_schema::{Invalid, avro, json, protobuf};

pub(crate) use self::all::MaskAll;
pub(crate) use self::error::MaskError;
use self::error::Place;
use self::findings::Findings;
pub(crate) use self::names::Names;
use self::names::Naming;
use self::pseudonyms::Pseudonyms;
pub(crate) use self::report::{Report, Tally};
use self::selection::{Field, equals_ignoring_case};
pub(crate) use self::values::{Replaced, Replacements};
use self::visitor::Visitor;

/// A shorter secret could be guessed from one known value and its pseudonym.
const SECRET_BYTES_MIN: usize = 16;
pub(crate) const KEY: &str = "@key";
const VALUE: &str = "@value";
const HEADER: &str = "@header.";

/// A header's name and value.
pub(crate) type Header<'a> = (&'a [u8], Option<&'a [u8]>);

/// The schema that a key or value was written with.
#[derive(Clone, Copy)]
pub(crate) enum Schema<'a> {
    Avro(&'a avro::Schema),
    Protobuf(&'a protobuf::Schema),
    Json(&'a json::Schema),
}

/// How a key or value is encoded.
#[derive(Clone, Copy)]
pub(crate) struct Encoding<'a> {
    pub schema: Schema<'a>,
    /// The length of the magic byte and the schema id: 5, or 17 with a GUID, or 0 if the id is in a header.
    pub prefix_bytes: usize,
    /// Protobuf's message indexes, if they follow the id in a header. Otherwise empty.
    pub header_indexes: &'a [u8],
}

/// A key or value that is not null.
#[derive(Clone, Copy)]
pub(crate) struct Part<'a> {
    /// All bytes, including the prefix.
    pub bytes: &'a [u8],
    /// `None` if there is no schema.
    pub encoding: Option<Encoding<'a>>,
}

/// The parts of a masked record, with their original prefixes.
#[derive(Debug, PartialEq)]
pub(crate) struct Masked {
    pub key: Option<Vec<u8>>,
    /// The length of the window at the end of the key, before and after masking. Only `--mask-all` finds one.
    pub window_bytes: usize,
    pub value: Option<Vec<u8>>,
    /// The values of the headers, in their original order.
    pub headers: Vec<Option<Vec<u8>>>,
}

/// Returns what decides the partition in an original key and in the masked one. Kafka Streams ignores the window.
pub(crate) fn partition_keys(keys: [Option<&[u8]>; 2], window_bytes: usize) -> [Option<&[u8]>; 2] {
    keys.map(|key| key.map(|key| &key[..key.len() - window_bytes]))
}

/// Masks the records of one topic.
pub(crate) struct Masker {
    pseudonyms: Pseudonyms,
    pub names: Arc<Names>,
    fields: Vec<Field>,
    masks_key: bool,
    /// The masks that select a header.
    headers: Vec<String>,
    pub tally: Tally,
    /// The values that the masks have selected in all records so far.
    pub replaced: Replacements,
    findings: Findings,
}

impl Masker {
    /// `options` are the values of `--mask`.
    pub(crate) fn new(options: &[impl AsRef<str>], secret: &[u8]) -> Result<Masker, MaskError> {
        if secret.len() < SECRET_BYTES_MIN {
            return Err(MaskError::ShortSecret { bytes: secret.len(), min: SECRET_BYTES_MIN });
        }
        Masker::with(options, Pseudonyms::new(secret))
    }

    /// Returns a masker for another topic, which shares the secret, what was derived from it, and the names.
    pub(crate) fn with_masks(&self, options: &[impl AsRef<str>]) -> Result<Masker, MaskError> {
        Ok(Masker { names: self.names.clone(), ..Masker::with(options, self.pseudonyms.clone())? })
    }

    /// Returns a masker that has seen nothing, for some records of the same topic on another thread.
    pub(crate) fn fork(&self) -> Masker {
        Masker {
            pseudonyms: self.pseudonyms.clone(),
            names: self.names.clone(),
            fields: self.fields.clone(),
            masks_key: self.masks_key,
            headers: self.headers.clone(),
            tally: Tally::default(),
            replaced: Replacements::default(),
            findings: Findings::default(),
        }
    }

    fn with(options: &[impl AsRef<str>], pseudonyms: Pseudonyms) -> Result<Masker, MaskError> {
        let mut fields = Vec::new();
        let mut headers = Vec::new();
        let mut tally = Tally::default();
        let mut masks_key = false;
        for option in options.iter().map(AsRef::as_ref) {
            tally.matches.insert(option.to_owned(), 0);
            match option.strip_prefix(HEADER) {
                Some(name) if Side::BOTH.iter().any(|side| equals_ignoring_case(name, side.header())) => {
                    return Err(MaskError::SchemaIdHeader(name.to_owned()));
                }
                Some(name) if !name.is_empty() => headers.push(option.to_owned()),
                _ if option == KEY => masks_key = true,
                _ => fields.push(Field::parse(option).ok_or_else(|| MaskError::InvalidOption(option.to_owned()))?),
            }
        }
        let (names, replaced, findings) = Default::default();
        Ok(Masker { pseudonyms, names, fields, masks_key, headers, tally, replaced, findings })
    }

    /// Whether a key may have fields to mask, and is not masked as a whole.
    pub(crate) fn searches_keys(&self) -> bool {
        !self.masks_key && !self.fields.is_empty()
    }

    /// Masks one record. `headers` are names and values. The caller adds the topic, partition and offset to an error.
    pub(crate) fn record(
        &mut self,
        key: Option<Part<'_>>,
        value: Option<Part<'_>>,
        headers: &[Header<'_>],
    ) -> Result<Masked, MaskError> {
        self.findings.reset();
        let value = match value {
            Some(part) if self.fields.is_empty() => Some(part.bytes.to_vec()),
            _ => value.map(|part| self.part(part, Place::Value, None)).transpose()?,
        };
        let key = key.map(|part| self.key(part)).transpose()?;
        let headers = headers.iter().map(|(name, bytes)| self.header(name, *bytes)).collect::<Result<_, _>>()?;
        if let Some(place) = self.findings.revealing() {
            return Err(MaskError::Revealed(place.clone()));
        }
        for mask in self.findings.matched.drain(..) {
            *self.tally.matches.entry(mask).or_default() += 1;
        }
        Ok(Masked { key, window_bytes: 0, value, headers })
    }

    fn key(&mut self, part: Part<'_>) -> Result<Vec<u8>, MaskError> {
        let may_be_long = part.encoding.is_some_and(|encoding| may_be_long(part.bytes, encoding.prefix_bytes));
        let (originals, replaced) = (self.findings.originals.len(), self.replaced.len());
        match self.part(part, Place::Key, self.masks_key.then_some(KEY)) {
            Err(MaskError::Unreadable { .. }) if may_be_long => {
                // The key is a number, so discard the values that the failed decoding has collected.
                self.findings.originals.truncate(originals);
                self.replaced.truncate(replaced);
                self.tally.numeric_keys += 1;
                self.key(Part { encoding: None, ..part })
            }
            masked => masked.inspect(|key| self.tally.decoded_keys += u64::from(may_be_long && key != part.bytes)),
        }
    }

    fn header(&mut self, name: &[u8], bytes: Option<&[u8]>) -> Result<Option<Vec<u8>>, MaskError> {
        let name = String::from_utf8_lossy(name).into_owned();
        let mut mask = None;
        for matched in header_masks(&self.headers, &name) {
            self.findings.add_match(matched);
            mask.get_or_insert_with(|| matched.to_owned());
        }
        let part = bytes.map(|bytes| Part { bytes, encoding: None });
        part.map(|part| self.part(part, Place::Header(name), mask.as_deref())).transpose()
    }

    /// `whole` is the mask that selects the entire part, if there is one.
    fn part(&mut self, part: Part<'_>, place: Place, whole: Option<&str>) -> Result<Vec<u8>, MaskError> {
        let unreadable = |why| MaskError::Unreadable { place: place.clone(), why, has_schema: part.encoding.is_some() };
        let vocabulary = match part.encoding {
            Some(Encoding { schema: Schema::Json(schema), .. }) => Some(schema.vocabulary()),
            _ => None,
        };
        let naming = Naming { names: &self.names, masks: &self.fields, vocabulary };
        let (first_original, first_replaced) = (self.findings.originals.len(), self.replaced.len());
        let (originals, candidates) = (&mut self.findings.originals, &mut self.tally.candidates);
        let mut visitor = Visitor::new(&self.pseudonyms, naming, whole, originals, &mut self.replaced, candidates);
        let masked = rewrite(part, &place, &mut visitor).map_err(unreadable)?.unwrap_or_else(|| part.bytes.to_vec());
        let Visitor { selection, has_fields, has_typed_time, narrowed, has_masked_names, .. } = visitor;
        if json_schema_violation(part, &masked).is_some() {
            let mut options = Vec::from_iter(selection.matched.into_iter().map(str::to_owned));
            options.sort_unstable();
            return Err(MaskError::BreaksSchema { place, options });
        }
        let is_time = |it: Replaced<'_>| str::from_utf8(it.original).is_ok_and(|it| times::masked(it, |_| 0).is_some());
        self.tally.has_time_keys |=
            place == Place::Key && (has_typed_time || self.replaced.after(first_replaced).any(is_time));
        if place != Place::Value && whole.is_none() {
            // A trial run yields the values in the form in which they are compared, whatever their encoding.
            self.findings.trial.truncate(0);
            rewrite(part, &place, &mut Visitor::recording(&mut self.findings.trial)).map_err(unreadable)?;
            self.findings.add_clear(place, first_original, has_fields);
        }
        selection.matched.iter().for_each(|mask| self.findings.add_match(mask));
        self.tally.narrowed += narrowed;
        self.tally.has_masked_names |= has_masked_names;
        Ok(masked)
    }
}

/// Returns those of `masks` that select the header `name`.
fn header_masks<'a>(masks: &'a [String], name: &str) -> impl Iterator<Item = &'a str> {
    masks.iter().map(String::as_str).filter(move |mask| equals_ignoring_case(&mask[HEADER.len()..], name))
}

/// From 2^24 on, the bytes of `LongSerializer` begin like a schema id, which the registry may even have.
pub(crate) fn may_be_long(key: &[u8], prefix_bytes: usize) -> bool {
    key.len() == 8 && prefix_bytes > 0
}

/// `None` means that the bytes stay.
fn rewrite(part: Part<'_>, place: &Place, visitor: &mut Visitor<'_, '_>) -> Result<Option<Vec<u8>>, Unreadable> {
    match part.encoding {
        Some(encoding) => rewrite_encoded(part.bytes, encoding, visitor).map(Some),
        None if *place == Place::Value && !part.bytes.is_empty() => {
            json::rewrite_connect(part.bytes, visitor).map(Some)
        }
        None => visitor.bytes(part.bytes),
    }
}

pub(crate) fn rewrite_encoded(
    bytes: &[u8],
    encoding: Encoding<'_>,
    visitor: &mut impl Rewriter,
) -> Result<Vec<u8>, Unreadable> {
    let Encoding { schema, prefix_bytes, header_indexes } = encoding;
    let (prefix, payload) = bytes.split_at_checked(prefix_bytes).ok_or(Unreadable::Malformed)?;
    let payload = match schema {
        Schema::Avro(schema) => schema.rewrite(payload, visitor)?,
        Schema::Protobuf(schema) => schema.rewrite(header_indexes, payload, visitor)?,
        Schema::Json(_) => json::rewrite_connect(payload, visitor)?,
    };
    Ok(if prefix.is_empty() || visitor.only_reads() { payload } else { [prefix, &payload].concat() })
}

/// Serializers do not validate by default, so a record that was already invalid does not count. The result quotes only
/// the schema and `masked`.
fn json_schema_violation(part: Part<'_>, masked: &[u8]) -> Option<Invalid> {
    let Some(Encoding { schema: Schema::Json(schema), prefix_bytes, .. }) = part.encoding else { return None };
    let violation = |bytes: &[u8]| schema.encode_as_given(&String::from_utf8_lossy(&bytes[prefix_bytes..])).err();
    (masked != part.bytes).then_some(masked).and_then(violation).filter(|_| violation(part.bytes).is_none())
}
