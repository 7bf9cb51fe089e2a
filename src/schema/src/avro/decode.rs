//! Decodes Avro's binary encoding to JSON.
//!
//! As in Avro's JSON encoding, bytes become a string with one character per byte. Every value adds output, so the
//! output limit also bounds the time spent on values whose encoding is empty.

use std::borrow::Cow;

use super::logical::LogicalType;
use super::quoted;
use super::readable::{self, Branch};
use super::types::{Id, Kind, Primitive, Type, Types};
use crate::json_text::{self, Json, Keys};
use crate::memory::{Memory, quoted_bytes};
use crate::{DEPTH_MAX, Decimal, DecodedText, Extent, Inexact, Invalid, Work, zigzag};

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Style {
    /// Dates, times, decimals and UUIDs are strings. A union is its value alone, unless encoding that would select
    /// another branch. Then it is `{"BRANCH": value}`.
    Readable,
    /// Like `Readable`, but a union is always its value alone.
    Unnamed,
    /// Like `Unnamed`, but decimals are numbers.
    ForFilters,
    /// Avro's JSON encoding as Java writes it, except that an outermost union is its value alone. As in Java, bytes
    /// after the record are ignored.
    Java,
}

#[derive(Debug, thiserror::Error)]
enum DecodeError {
    #[error("values are nested more than {DEPTH_MAX} levels deep")]
    TooDeep,
    #[error("a {kind} has no value here")]
    NoValue { kind: &'static str },
    #[error("a boolean is {0}; it must be 0 or 1")]
    InvalidBoolean(u8),
    #[error("an int is {0}, which takes more than 32 bits")]
    IntOverflow(i64),
    #[error("the index {index} is out of range for the {count} branches of the union")]
    UnknownBranch { index: i64, count: usize },
    #[error("the index {index} is out of range for the {count} symbols of the enum")]
    UnknownSymbol { index: i64, count: usize },
    #[error("a length is {0}; it must not be negative")]
    NegativeLength(i64),
    #[error("a number has more than 10 bytes")]
    NumberTooLong,
    #[error("the record is too short: it has {left} of the next {needed} bytes")]
    Truncated { left: usize, needed: usize },
    #[error("as JSON the record has more than {bytes_max} bytes")]
    TooLarge { bytes_max: usize },
    #[error(transparent)]
    Memory(Invalid),
}

// Each level of the recursion keeps several results on the stack.
const _: () = assert!(size_of::<DecodeError>() <= 24);

pub(super) fn record(
    types: &Types,
    root: Id,
    payload: &[u8],
    style: Style,
    extent: Extent,
) -> Result<DecodedText, Invalid> {
    let (out, memory, work) = (String::new(), Memory::default(), Work::default());
    let mut decoder = Decoder { types, style, extent, rest: payload, field: None, out, memory, work, inexact: None };
    let decoded = match types[root].kind {
        // Confluent's serializers write the bytes of this schema without their length.
        Kind::Primitive(Primitive::Bytes) => decoder.bytes(&types[root], payload.len()),
        _ => decoder.value(root, 0),
    };
    let field = decoder.field.map(|name| format!(", in the field {}", quoted(name))).unwrap_or_default();
    let at = payload.len() - decoder.rest.len();
    let text = match decoded.and_then(|()| decoder.check_size(0)) {
        _ if extent.is_reached(decoder.out.len()) => Ok(decoder.out),
        Err(why) => Err(Invalid(format!("{why} (at byte {at}{field})"))),
        Ok(()) if style == Style::Java => Ok(with_escaped_surrogates(&decoder.out)),
        Ok(()) if at < payload.len() => Err(Invalid(format!("the record ends after {at} of {} bytes", payload.len()))),
        Ok(()) => Ok(decoder.out),
    }?;
    let inexact = decoder.inexact.or((text == "null").then_some(Inexact::Null));
    Ok(DecodedText { text, inexact, _memory: decoder.memory })
}

/// Escapes characters outside the Basic Multilingual Plane as surrogate pairs, as Jackson does.
fn with_escaped_surrogates(text: &str) -> String {
    let mut out = String::with_capacity(text.len());
    for letter in text.chars() {
        match letter.encode_utf16(&mut [0; 2]) {
            [high, low] => out += &format!("\\u{high:04X}\\u{low:04X}"),
            _ => out.push(letter),
        }
    }
    out
}

struct Decoder<'a> {
    types: &'a Types,
    style: Style,
    extent: Extent,
    rest: &'a [u8],
    /// The innermost field that is being read.
    field: Option<&'a str>,
    out: String,
    memory: Memory,
    /// The budget for finding out which branches need their names.
    work: Work,
    inexact: Option<Inexact>,
}

impl<'a> Decoder<'a> {
    fn value(&mut self, id: Id, depth: usize) -> Result<(), DecodeError> {
        if depth > DEPTH_MAX {
            return Err(DecodeError::TooDeep);
        }
        self.check_size(0)?;
        let mut this = &self.types[id];
        let (mut is_wrapped, mut choice, start) = (false, None, self.out.len());
        if let Kind::Union(branches) = &this.kind {
            let index = self.index(branches.len(), |index, count| DecodeError::UnknownBranch { index, count })?;
            this = &self.types[branches[index]];
            is_wrapped = self.style == Style::Java && depth > 0 && this.full_name() != "null";
            choice = (self.style == Style::Readable).then_some(index);
        }
        if is_wrapped {
            self.out.push('{');
            json_text::key(this.full_name(), &mut self.out);
        }
        match &this.kind {
            Kind::Primitive(primitive) => self.primitive(this, *primitive)?,
            Kind::Fixed(size) => self.bytes(this, *size)?,
            Kind::Enum { symbols, .. } => {
                let index = self.index(symbols.len(), |index, count| DecodeError::UnknownSymbol { index, count })?;
                json_text::quote(&symbols[index], &mut self.out);
            }
            Kind::Array(inner) | Kind::Map(inner) => self.blocks(&this.kind, *inner, depth)?,
            Kind::Record { fields, .. } => {
                let outer = self.field;
                self.out.push('{');
                for (name, field) in fields {
                    self.field = Some(name);
                    json_text::key(name, &mut self.out);
                    self.value(field.type_id, depth + 1)?;
                }
                self.out.push('}');
                self.field = outer;
            }
            Kind::Union(_) | Kind::Pending(_) => return Err(DecodeError::NoValue { kind: this.kind.word() }),
        }
        if is_wrapped {
            self.out.push('}');
        }
        match (&self.types[id].kind, choice) {
            (Kind::Union(branches), Some(index)) => self.name_branch(branches, index, start, depth),
            _ => Ok(()),
        }
    }

    /// Wraps the value that begins at `start` of the output in its branch's name, if the encoder needs that. The encoder
    /// itself is asked, so that the two cannot disagree.
    #[inline(never)]
    fn name_branch(&mut self, branches: &[Id], index: usize, start: usize, depth: usize) -> Result<(), DecodeError> {
        if !self.has_rival(branches, index) {
            return Ok(());
        }
        let is_exact = match self.selected(branches, start, depth)? {
            Some(Branch::Bare(first)) if first == index && !self.passes_for_integer(branches, index, start)? => true,
            Some(_) => {
                let mut opening = String::from("{");
                json_text::key(self.types[branches[index]].full_name(), &mut opening);
                self.out.insert_str(start, &opening);
                self.out.push('}');
                // A map of the union may accept the wrapper as an entry.
                self.selected(branches, start, depth)? == Some(Branch::Named(index))
            }
            None => false,
        };
        if !is_exact {
            self.inexact = Some(Inexact::Branch);
        }
        Ok(())
    }

    /// Whether the value is a whole float or double that selects another branch once it is spelled as an integer, as
    /// JavaScript and Go spell it.
    fn passes_for_integer(&mut self, branches: &[Id], index: usize, start: usize) -> Result<bool, DecodeError> {
        let is_real = matches!(self.types[branches[index]].kind, Kind::Primitive(Primitive::Float | Primitive::Double));
        let Some(whole) = self.out[start..].parse::<f64>().ok().filter(|it| is_real && it.fract() == 0.0) else {
            return Ok(false);
        };
        let branch = readable::branch_of(self.types, branches, &format!("{whole:.0}"), 0, &mut self.work);
        Ok(branch.map_err(DecodeError::Memory)? != Some(Branch::Bare(index)))
    }

    fn selected(&mut self, branches: &[Id], start: usize, depth: usize) -> Result<Option<Branch>, DecodeError> {
        readable::branch_of(self.types, branches, &self.out[start..], depth, &mut self.work)
            .map_err(DecodeError::Memory)
    }

    /// Returns false if the types alone show that no other branch takes a value of this one, as in most unions.
    fn has_rival(&mut self, branches: &[Id], index: usize) -> bool {
        let types = self.types;
        let (is_object, field) = match &types[branches[index]].kind {
            Kind::Record { fields, .. } => (true, fields.last().map(|(name, _)| name)),
            Kind::Map(_) => (true, None),
            kind if is_scalar(kind) => (false, None),
            _ => return false,
        };
        if self.work.spend(branches.len() / 4 * (1 + field.map_or(0, String::len) / 64)).is_err() {
            return true;
        }
        let mut others = branches.iter().enumerate().filter(|(at, _)| *at != index);
        others.any(|(at, id)| match &types[*id].kind {
            Kind::Record { fields, .. } => is_object && at < index && field.is_none_or(|it| fields.contains_key(it)),
            Kind::Map(_) => is_object && at < index,
            kind => !is_object && is_scalar(kind),
        })
    }

    fn logical(&self, this: &Type) -> Option<LogicalType> {
        this.logical.filter(|_| self.style != Style::Java)
    }

    fn blocks(&mut self, kind: &Kind, inner: Id, depth: usize) -> Result<(), DecodeError> {
        let is_map = matches!(kind, Kind::Map(_));
        self.out.push(if is_map { '{' } else { '[' });
        loop {
            let count = self.long()?;
            if count == 0 {
                break;
            }
            // A negative count announces the block's size in bytes, which is for readers that skip it.
            if count < 0 {
                self.long()?;
            }
            for _ in 0..count.unsigned_abs() {
                json_text::separate(&mut self.out);
                if is_map {
                    self.string()?;
                    self.out.push(':');
                }
                self.value(inner, depth + 1)?;
            }
        }
        self.out.push(if is_map { '}' } else { ']' });
        Ok(())
    }

    fn primitive(&mut self, this: &Type, primitive: Primitive) -> Result<(), DecodeError> {
        match primitive {
            Primitive::Null => self.out.push_str("null"),
            Primitive::Boolean => match self.array()? {
                [0] => self.out.push_str("false"),
                [1] => self.out.push_str("true"),
                [other] => return Err(DecodeError::InvalidBoolean(other)),
            },
            Primitive::Int | Primitive::Long => {
                let value = self.long()?;
                if primitive == Primitive::Int && i32::try_from(value).is_err() {
                    return Err(DecodeError::IntOverflow(value));
                }
                match self.logical(this).and_then(|logical| logical.number_text(value)) {
                    Some(text) => json_text::quote(&text, &mut self.out),
                    None => self.out.push_str(&value.to_string()),
                }
            }
            Primitive::Float if self.style == Style::Java => {
                Json::double(f32::from_le_bytes(self.array()?).into()).write(Keys::AsWritten, &mut self.out);
            }
            Primitive::Float => Json::float(f32::from_le_bytes(self.array()?)).write(Keys::AsWritten, &mut self.out),
            Primitive::Double => Json::double(f64::from_le_bytes(self.array()?)).write(Keys::AsWritten, &mut self.out),
            Primitive::Bytes => self.length().and_then(|length| self.bytes(this, length))?,
            Primitive::String => self.string()?,
        }
        Ok(())
    }

    fn string(&mut self) -> Result<(), DecodeError> {
        let length = self.length()?;
        let text = String::from_utf8_lossy(self.take(length)?);
        if matches!(text, Cow::Owned(_)) {
            self.inexact = Some(Inexact::NotUtf8);
        }
        json_text::quote(&text, &mut self.out);
        Ok(())
    }

    fn bytes(&mut self, this: &Type, length: usize) -> Result<(), DecodeError> {
        let bytes = self.take(length)?;
        let text = self.logical(this).and_then(|logical| logical.bytes_text(bytes));
        let is_number = self.style == Style::ForFilters && matches!(this.logical, Some(LogicalType::Decimal { .. }));
        match text {
            // A decimal beyond the limit is a note.
            Some(text) if is_number && Decimal::parse(&text).is_some() => self.out.push_str(&text),
            Some(text) => json_text::quote(&text, &mut self.out),
            None => json_text::quote(&String::from_iter(bytes.iter().copied().map(char::from)), &mut self.out),
        }
        Ok(())
    }

    fn index(&mut self, count: usize, out_of_range: fn(i64, usize) -> DecodeError) -> Result<usize, DecodeError> {
        let index = self.long()?;
        let known = usize::try_from(index).ok().filter(|&index| index < count);
        known.ok_or_else(|| out_of_range(index, count))
    }

    fn length(&mut self) -> Result<usize, DecodeError> {
        let length = self.long()?;
        usize::try_from(length).map_err(|_| DecodeError::NegativeLength(length))
    }

    fn long(&mut self) -> Result<i64, DecodeError> {
        let Some(number) = zigzag::read(|| self.array())? else { return Err(DecodeError::NumberTooLong) };
        Ok(number)
    }

    fn array<const N: usize>(&mut self) -> Result<[u8; N], DecodeError> {
        let bytes = self.take(N)?;
        Ok(std::array::from_fn(|index| bytes[index]))
    }

    fn take(&mut self, length: usize) -> Result<&'a [u8], DecodeError> {
        let Some((bytes, rest)) = self.rest.split_at_checked(length) else {
            return Err(DecodeError::Truncated { left: self.rest.len(), needed: length });
        };
        self.check_size(length)?;
        self.memory.add_buffer(self.out.len() + quoted_bytes(bytes)).map_err(DecodeError::Memory)?;
        self.rest = rest;
        Ok(bytes)
    }

    fn check_size(&mut self, coming: usize) -> Result<(), DecodeError> {
        if self.extent.stops(self.out.len(), coming) {
            return Err(DecodeError::TooLarge { bytes_max: self.extent.bytes_max() });
        }
        self.memory.add_buffer(self.out.len()).map_err(DecodeError::Memory)
    }
}

/// Whether values of the type are strings or numbers in JSON.
fn is_scalar(kind: &Kind) -> bool {
    match kind {
        Kind::Primitive(primitive) => !matches!(primitive, Primitive::Null | Primitive::Boolean),
        _ => matches!(kind, Kind::Enum { .. } | Kind::Fixed(_)),
    }
}
