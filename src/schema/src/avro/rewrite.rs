//! Replaces values in Avro's binary encoding. Union branches and the blocks of arrays and maps are kept.

use core::fmt::NumBuffer;

use super::logical::LogicalType;
use super::types::{Id, Kind, Primitive, Type, Types};
use crate::rewrite::{self, NANOS_PER_SECOND, Rewriter, SECONDS_PER_DAY, Unreadable};
use crate::{DEPTH_MAX, Work, zigzag};

pub(super) fn record(
    types: &Types,
    root: Id,
    payload: &[u8],
    rewriter: &mut impl Rewriter,
) -> Result<Vec<u8>, Unreadable> {
    let writes = !rewriter.only_reads();
    // Pseudonyms are longer than most values.
    let out = Vec::with_capacity(if writes { payload.len() + payload.len().min(1024) } else { 0 });
    let mut walker = Walker { types, rewriter, writes, rest: payload, out, work: Work::default() };
    // Confluent's serializers write the bytes of this schema without their length.
    if let Kind::Primitive(Primitive::Bytes) = types[root].kind {
        return Ok(walker.bytes(&types[root], payload)?.unwrap_or_else(|| payload.to_vec()));
    }
    walker.value(root, 0)?;
    if !walker.rest.is_empty() {
        rewrite::unexplained(walker.rewriter, || Unreadable::TrailingBytes)?;
    }
    Ok(walker.out)
}

struct Walker<'a, R> {
    types: &'a Types,
    rewriter: &'a mut R,
    writes: bool,
    rest: &'a [u8],
    out: Vec<u8>,
    work: Work,
}

impl<R: Rewriter> Walker<'_, R> {
    fn value(&mut self, id: Id, depth: usize) -> Result<(), Unreadable> {
        if depth > DEPTH_MAX {
            return Err(Unreadable::TooDeep);
        }
        self.work.spend(1).map_err(|_| Unreadable::TooManyValues)?;
        let mut this = &self.types[id];
        if let Kind::Union(branches) = &this.kind {
            let start = self.rest;
            this = &self.types[branches[read_index(&mut self.rest, branches.len())?]];
            self.write(start, None);
        }
        match &this.kind {
            Kind::Array(inner) => self.blocks(*inner, false, depth)?,
            Kind::Map(inner) => self.blocks(*inner, true, depth)?,
            Kind::Record { fields, .. } => {
                for (name, field) in fields {
                    self.work.spend(field.aliases.len()).map_err(|_| Unreadable::TooManyValues)?;
                    if field.aliases.is_empty() {
                        self.rewriter.enter(&[name]);
                    } else {
                        self.rewriter.enter(&Vec::from_iter(field.aliases.iter().chain([name]).map(String::as_str)));
                    }
                    self.value(field.type_id, depth + 1)?;
                    self.rewriter.leave();
                }
            }
            _ => {
                let start = self.rest;
                let new = self.scalar(this)?;
                self.write(start, new);
            }
        }
        Ok(())
    }

    /// Writes `new`, or else the bytes that have been read since `start`.
    fn write(&mut self, start: &[u8], new: Option<Vec<u8>>) {
        if self.writes {
            self.out.extend(new.as_deref().unwrap_or(&start[..start.len() - self.rest.len()]));
        }
    }

    fn blocks(&mut self, inner: Id, is_map: bool, depth: usize) -> Result<(), Unreadable> {
        loop {
            let start = self.rest;
            let count = read_long(&mut self.rest)?;
            self.write(start, None);
            if count == 0 {
                return Ok(());
            }
            // A negative count announces the block's size in bytes, which replacements change.
            if count < 0 {
                read_long(&mut self.rest)?;
            }
            let at = self.out.len();
            for _ in 0..count.unsigned_abs() {
                if is_map { self.entry(inner, depth + 1)? } else { self.value(inner, depth + 1)? }
            }
            if count < 0 {
                let size = long((self.out.len() - at) as i64);
                self.out.splice(at..at, size);
            }
        }
    }

    fn entry(&mut self, inner: Id, depth: usize) -> Result<(), Unreadable> {
        let start = self.rest;
        let key = read_bytes(&mut self.rest)?;
        let new = self.rewriter.map_key(key)?.map(with_length);
        self.write(start, new);
        self.rewriter.enter_entry(&String::from_utf8_lossy(key));
        self.value(inner, depth)?;
        self.rewriter.leave();
        Ok(())
    }

    /// Reads a value, and returns the encoding of its replacement if it has one.
    fn scalar(&mut self, this: &Type) -> Result<Option<Vec<u8>>, Unreadable> {
        let is_selected = self.rewriter.is_selected();
        if !is_selected && !matches!(this.kind, Kind::Primitive(Primitive::Null | Primitive::String | Primitive::Bytes))
        {
            self.rewriter.skipped();
        }
        let rest = &mut self.rest;
        match &this.kind {
            Kind::Primitive(Primitive::Null) => Ok(None),
            Kind::Primitive(Primitive::Boolean) => match read_array(rest)? {
                [0 | 1] => Ok(is_selected.then(|| vec![0])),
                _ => Err(Unreadable::Malformed),
            },
            Kind::Enum { symbols, .. } => read_index(rest, symbols.len()).map(|_| is_selected.then(|| long(0))),
            Kind::Primitive(Primitive::Int | Primitive::Long) => {
                let value = read_long(rest)?;
                if is_selected && !self.writes && this.logical.is_none() {
                    self.rewriter.read_number(value.format_into(&mut NumBuffer::new()));
                    return Ok(None);
                }
                is_selected.then(|| self.integer(this, value).map(long)).transpose()
            }
            Kind::Primitive(Primitive::Float) => {
                let value = f32::from_le_bytes(read_array(rest)?);
                is_selected.then(|| Ok(rewrite::float(self.rewriter, value)?.to_le_bytes().to_vec())).transpose()
            }
            Kind::Primitive(Primitive::Double) => {
                let value = f64::from_le_bytes(read_array(rest)?);
                is_selected.then(|| Ok(rewrite::double(self.rewriter, value)?.to_le_bytes().to_vec())).transpose()
            }
            Kind::Primitive(Primitive::String) => Ok(self.rewriter.string(read_bytes(rest)?)?.map(with_length)),
            Kind::Primitive(Primitive::Bytes) => {
                let value = read_bytes(rest)?;
                Ok(self.bytes(this, value)?.map(with_length))
            }
            Kind::Fixed(size) => {
                let value = rest.split_off(..*size).ok_or(Unreadable::Malformed)?;
                match this.logical {
                    _ if !is_selected => Ok(None),
                    Some(LogicalType::Decimal { scale }) => {
                        rewrite::decimal(self.rewriter, value, scale as i64, Some(*size)).map(Some)
                    }
                    Some(LogicalType::Other) if *size == 12 => self.duration(value).map(Some),
                    _ => Ok(Some(self.rewriter.fixed(value))),
                }
            }
            _ => Err(Unreadable::Malformed),
        }
    }

    /// Replaces the months, days and milliseconds one by one. Arbitrary bytes would overflow Python's `timedelta`.
    fn duration(&mut self, mut value: &[u8]) -> Result<Vec<u8>, Unreadable> {
        let mut out = Vec::new();
        while !value.is_empty() {
            let part = u32::from_le_bytes(read_array(&mut value)?);
            out.extend(rewrite::number(self.rewriter, part)?.to_le_bytes());
        }
        Ok(out)
    }

    fn integer(&mut self, this: &Type, value: i64) -> Result<i64, Unreadable> {
        let nanos = i128::from(value) * NANOS_PER_SECOND;
        let mut seconds = |nanos: i128| i64::from(self.rewriter.time(nanos));
        Ok(match this.logical {
            Some(LogicalType::Date) => seconds(nanos * i128::from(SECONDS_PER_DAY)) / SECONDS_PER_DAY,
            Some(LogicalType::Time { per_second }) => {
                seconds(nanos / i128::from(per_second)) % SECONDS_PER_DAY * per_second
            }
            Some(LogicalType::Timestamp { per_second } | LogicalType::LocalTimestamp { per_second }) => {
                seconds(nanos / i128::from(per_second)) * per_second
            }
            _ => rewrite::number(self.rewriter, value)?,
        })
    }

    fn bytes(&mut self, this: &Type, mut value: &[u8]) -> Result<Option<Vec<u8>>, Unreadable> {
        match this.logical {
            None => self.rewriter.bytes(value),
            Some(_) if !self.rewriter.is_selected() => {
                self.rewriter.skipped();
                Ok(None)
            }
            Some(LogicalType::Decimal { scale }) => {
                rewrite::decimal(self.rewriter, value, scale as i64, None).map(Some)
            }
            // The only other logical type of bytes is `big-decimal`, which carries its scale.
            Some(_) => {
                let unscaled = read_bytes(&mut value)?;
                let scale = read_long(&mut value)?;
                Ok(Some([with_length(rewrite::decimal(self.rewriter, unscaled, scale, None)?), long(scale)].concat()))
            }
        }
    }
}

fn read_long(rest: &mut &[u8]) -> Result<i64, Unreadable> {
    zigzag::read(|| read_array(rest))?.ok_or(Unreadable::Malformed)
}

fn read_index(rest: &mut &[u8], count: usize) -> Result<usize, Unreadable> {
    usize::try_from(read_long(rest)?).ok().filter(|index| *index < count).ok_or(Unreadable::Malformed)
}

fn read_bytes<'a>(rest: &mut &'a [u8]) -> Result<&'a [u8], Unreadable> {
    let length = read_index(rest, usize::MAX)?;
    rest.split_off(..length).ok_or(Unreadable::Malformed)
}

fn read_array<const N: usize>(rest: &mut &[u8]) -> Result<[u8; N], Unreadable> {
    rest.split_off(..N).and_then(|bytes| bytes.try_into().ok()).ok_or(Unreadable::Malformed)
}

fn long(value: i64) -> Vec<u8> {
    let mut out = Vec::new();
    zigzag::write(value, &mut out);
    out
}

fn with_length(bytes: Vec<u8>) -> Vec<u8> {
    let mut out = Vec::with_capacity(bytes.len() + 5);
    zigzag::write(bytes.len() as i64, &mut out);
    out.extend(bytes);
    out
}
