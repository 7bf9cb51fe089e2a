//! Replaces values in Protobuf's wire format. Every occurrence of a field is visited, including those that a later one
//! overrides. Paths are those of the JSON mapping, so wrappers, `Struct` and `Any` add no names.

use chrono::{DateTime, Datelike, NaiveDate, NaiveTime, TimeDelta, Timelike};

use super::decode::{WellKnown, well_known_type};
use super::indexes;
use super::pool::{Field, Label, Message, Pool, Type};
use super::values::{self, Scalar};
use super::wire::{self, Raw};
use crate::rewrite::{self, NANOS_PER_SECOND, Rewriter, Unreadable};
use crate::{DEPTH_MAX, Work, zigzag};

/// The range of `google.protobuf.Duration`, which is 10,000 years.
const DURATION_SECONDS_MAX: i64 = 315_576_000_000;

type Rewritten = Result<Vec<u8>, Unreadable>;

pub(super) fn record(pool: &Pool, header_indexes: &[u8], payload: &[u8], rewriter: &mut dyn Rewriter) -> Rewritten {
    let whole = [header_indexes, payload].concat();
    let mut body = &whole[..];
    let candidates = indexes::messages(pool, &mut body).map_err(|_| Unreadable::Malformed)?;
    let indexes = whole.get(header_indexes.len()..whole.len() - body.len()).ok_or(Unreadable::Malformed)?;
    let mut walker = Walker { pool, rewriter, work: Work::default(), depth: 0 };
    let new = walker.message(candidates[0], body)?;
    if candidates[1..].iter().any(|other| walker.message(other, body).as_ref() != Ok(&new)) {
        return Err(Unreadable::AmbiguousMessage);
    }
    Ok([indexes, &new].concat())
}

/// One occurrence of a field.
struct Item<'a> {
    number: i32,
    field: &'a Field,
    raw: Raw<'a>,
    /// The tag and the value, as they were written.
    encoded: &'a [u8],
}

impl Item<'_> {
    fn contents(&self) -> &[u8] {
        if let Raw::Bytes(bytes) | Raw::Group(bytes) = self.raw { bytes } else { &[] }
    }

    /// Writes the field with `new` as its contents, or else unchanged.
    fn write(&self, new: Option<Vec<u8>>, out: &mut Vec<u8>) {
        match new.filter(|new| new != self.contents()) {
            Some(new) if self.field.kind == Type::Group => wire::put(out, self.number, Raw::Group(&new)),
            Some(new) => wire::put(out, self.number, Raw::Bytes(&new)),
            None => out.extend(self.encoded),
        }
    }
}

struct Walker<'a> {
    pool: &'a Pool,
    rewriter: &'a mut dyn Rewriter,
    work: Work,
    depth: usize,
}

impl Walker<'_> {
    fn message(&mut self, message: &Message, bytes: &[u8]) -> Rewritten {
        if self.depth == DEPTH_MAX {
            return Err(Unreadable::TooDeep);
        }
        if message.name == "confluent.type.Variant" {
            return Err(Unreadable::Variant);
        }
        let items = self.read(message, bytes)?;
        if self.rewriter.is_selected()
            && let Some(new) = self.constrained(message, &items)?
        {
            return Ok(new);
        }
        self.depth += 1;
        let mut out = Vec::new();
        match well_known_type(message) {
            _ if message.is_map_entry => self.entry(message, &items, &mut out)?,
            Some(WellKnown::Any) => self.any(&items, &mut out)?,
            Some(WellKnown::OnlyField | WellKnown::Value) => {
                items.iter().try_for_each(|item| self.item(item, &mut out))?;
            }
            _ => self.fields(message, &items, &mut out)?,
        }
        self.depth -= 1;
        Ok(out)
    }

    fn spend(&mut self, steps: usize) -> Result<(), Unreadable> {
        self.work.spend(steps).map_err(|_| Unreadable::TooManyValues)
    }

    fn read<'r>(&mut self, message: &'r Message, mut bytes: &'r [u8]) -> Result<Vec<Item<'r>>, Unreadable> {
        let mut items = Vec::new();
        while !bytes.is_empty() {
            let start = bytes;
            let (number, raw) = wire::field(&mut bytes).map_err(|_| Unreadable::Malformed)?;
            // A group has no length, so it is walked once for each group around it.
            self.spend(if let Raw::Group(inside) = raw { 1 + inside.len() / 16 } else { 1 })?;
            let Some(field) = message.fields.get(&number) else {
                let unknown = || Unreadable::UnknownField { message: message.name.clone(), number };
                rewrite::unexplained(self.rewriter, unknown)?;
                continue;
            };
            let is_packed = field.label == Label::Repeated && field.is_number() && matches!(raw, Raw::Bytes(_));
            if !is_packed && raw.wire_type() != values::wire_type(field) {
                return Err(Unreadable::Malformed);
            }
            items.push(Item { number, field, raw, encoded: &start[..start.len() - bytes.len()] });
        }
        Ok(items)
    }

    fn fields(&mut self, message: &Message, items: &[Item<'_>], out: &mut Vec<u8>) -> Result<(), Unreadable> {
        // A field that has its default is not written, but the rewriter should still learn that it exists.
        self.spend(message.fields.len() / 16)?;
        for field in message.fields.values() {
            self.rewriter.enter(&names(field));
            self.rewriter.leave();
        }
        for item in items {
            self.rewriter.enter(&names(item.field));
            self.item(item, out)?;
            self.rewriter.leave();
        }
        Ok(())
    }

    fn entry(&mut self, entry: &Message, items: &[Item<'_>], out: &mut Vec<u8>) -> Result<(), Unreadable> {
        let kind = entry.fields.get(&1).ok_or(Unreadable::Malformed)?.kind;
        let name = match values::scalar(kind, only(items, 1)?.map(|key| &key.raw)) {
            Scalar::Bytes(bytes) => String::from_utf8_lossy(bytes).into_owned(),
            Scalar::Integer(number) => number.to_string(),
            truth => (!truth.is_zero()).to_string(),
        };
        let is_struct = entry.name.starts_with("google.protobuf.Struct.");
        for item in items {
            match item.number {
                // Replacing boolean keys would merge the entries.
                1 if kind == Type::Bool => item.write(None, out),
                1 if is_struct => item.write(self.rewriter.name(&name).map(String::into_bytes), out),
                1 if kind == Type::String => item.write(self.rewriter.map_key(item.contents())?, out),
                1 => self.item(item, out)?,
                _ => {
                    if is_struct {
                        self.rewriter.enter(&[&name]);
                    } else {
                        self.rewriter.enter_entry(&name);
                    }
                    self.item(item, out)?;
                    self.rewriter.leave();
                }
            }
        }
        Ok(())
    }

    fn any(&mut self, items: &[Item<'_>], out: &mut Vec<u8>) -> Result<(), Unreadable> {
        let url = only(items, 1)?.and_then(|url| str::from_utf8(url.contents()).ok());
        let pool = self.pool;
        let inner = url.and_then(|url| pool.message(url.rsplit('/').next()?));
        let is_exhaustive = self.rewriter.is_exhaustive();
        if is_exhaustive && inner.is_none() && !items.is_empty() {
            if self.rewriter.is_selected() {
                self.rewriter.removed();
            } else {
                self.rewriter.skipped();
                items.iter().for_each(|item| item.write(None, out));
            }
            return Ok(());
        }
        for item in items {
            let new = match item.number {
                // The schema declares only the last part of the URL.
                1 if is_exhaustive && self.rewriter.is_selected() => {
                    inner.map(|inner| format!("type.googleapis.com/{}", inner.name).into_bytes())
                }
                number if number == 1 || item.contents().is_empty() => None,
                _ => Some(self.message(inner.ok_or(Unreadable::UnknownAny)?, item.contents())?),
            };
            item.write(new, out);
        }
        Ok(())
    }

    fn item(&mut self, item: &Item<'_>, out: &mut Vec<u8>) -> Result<(), Unreadable> {
        let field = item.field;
        let new = match (field.kind, item.raw) {
            (Type::Message | Type::Group, _) => Some(self.message(&self.pool.messages[field.target], item.contents())?),
            (Type::String, _) => self.rewriter.string(item.contents())?,
            (Type::Bytes, _) => self.rewriter.bytes(item.contents())?,
            _ if !self.rewriter.is_selected() => {
                self.rewriter.skipped();
                None
            }
            // Writers omit the default of such a field, so an explicit one would show that the original was different.
            (Type::Bool | Type::Enum, _) if field.label != Label::Repeated && !field.has_presence => return Ok(()),
            (_, Raw::Bytes(packed)) => Some(self.packed(field, packed)?),
            (_, raw) => return self.number(field, raw).map(|new| wire::put(out, item.number, new)),
        };
        item.write(new, out);
        Ok(())
    }

    fn packed(&mut self, field: &Field, mut bytes: &[u8]) -> Rewritten {
        let mut out = Vec::new();
        while !bytes.is_empty() {
            self.spend(1)?;
            let raw = wire::value(&mut bytes, values::wire_type(field)).map_err(|_| Unreadable::Malformed)?;
            wire::put_value(&mut out, self.number(field, raw)?);
        }
        Ok(out)
    }

    fn number(&mut self, field: &Field, raw: Raw<'_>) -> Result<Raw<'static>, Unreadable> {
        let bits = match (values::scalar(field.kind, Some(&raw)), field.kind) {
            (_, Type::Enum) => i64::from(self.pool.enums[field.target].first) as u64,
            (Scalar::Integer(value), Type::Sint32 | Type::Sint64) => {
                zigzag::encode(rewrite::number(self.rewriter, value as i64)?)
            }
            (Scalar::Integer(value), _) => rewrite::number(self.rewriter, value)? as u64,
            (Scalar::Float(value), _) => rewrite::float(self.rewriter, value)?.to_bits().into(),
            (Scalar::Double(value), _) => rewrite::double(self.rewriter, value)?.to_bits(),
            (Scalar::Bool(_) | Scalar::Bytes(_), _) => 0,
        };
        Ok(match raw {
            Raw::Fixed32(_) => Raw::Fixed32(bits as u32),
            Raw::Fixed64(_) => Raw::Fixed64(bits),
            _ => Raw::Varint(bits),
        })
    }

    /// Replaces a well-known message that could become invalid if its fields were replaced one by one.
    #[inline(never)]
    fn constrained(&mut self, message: &Message, items: &[Item<'_>]) -> Result<Option<Vec<u8>>, Unreadable> {
        let last = |number: i32| items.iter().rfind(|item| item.number == number);
        let get = |number| if let Some(Item { raw: Raw::Varint(bits), .. }) = last(number) { *bits as i64 } else { 0 };
        let clock = |first: i32| (first..first + 3).fold(0, |sum, number| sum * 60 + i128::from(get(number)));
        let mut time = |seconds: i128, nanos: i64| {
            let new = self.rewriter.time(seconds * NANOS_PER_SECOND + i128::from(nanos));
            DateTime::UNIX_EPOCH + TimeDelta::seconds(new.into())
        };
        let mut out = Vec::new();
        // The values of the fields 1, 2 and so on.
        let integers = match message.name.as_str() {
            "google.protobuf.Timestamp" => vec![time(get(1).into(), get(2)).timestamp()],
            "google.type.TimeOfDay" => {
                let new = time(clock(1), get(4));
                [new.hour(), new.minute(), new.second()].map(i64::from).to_vec()
            }
            "google.type.Date" | "google.type.DateTime" => {
                // A partial date has zero for its month or day.
                let date = NaiveDate::from_ymd_opt(get(1) as i32, get(2).max(1) as u32, get(3).max(1) as u32);
                let midnight = date.unwrap_or_default().and_time(NaiveTime::MIN).and_utc().timestamp();
                let new = time(i128::from(midnight) + clock(4), get(7));
                let parts = [new.year() as u32, new.month(), new.day(), new.hour(), new.minute(), new.second()];
                parts.into_iter().take(message.fields.len()).map(i64::from).collect()
            }
            "google.protobuf.Duration" => {
                let seconds = rewrite::number(self.rewriter, get(1))? % DURATION_SECONDS_MAX;
                vec![seconds, rewrite::number(self.rewriter, get(2))?]
            }
            "confluent.type.Decimal" => {
                let unscaled = last(1).map(Item::contents).unwrap_or_default();
                wire::put(&mut out, 1, Raw::Bytes(&rewrite::decimal(self.rewriter, unscaled, get(3), None)?));
                vec![0, get(2), get(3)]
            }
            _ => return Ok(None),
        };
        for (number, value) in (1..).zip(integers).filter(|(_, value)| *value != 0) {
            wire::put(&mut out, number, Raw::Varint(value as u64));
        }
        Ok(Some(out))
    }
}

/// Returns a field's name and JSON name. An extension is known by the last part of its full name.
fn names(field: &Field) -> [&str; 2] {
    match field.name.strip_suffix(']').and_then(|full| full.rsplit(['.', '[']).next()) {
        Some(name) => [name, name],
        None => [&field.name, &field.json_name],
    }
}

/// Returns a field that determines the meaning of the others, and so must not occur twice.
fn only<'a, 'r>(items: &'a [Item<'r>], number: i32) -> Result<Option<&'a Item<'r>>, Unreadable> {
    let mut found = items.iter().filter(|item| item.number == number);
    let first = found.next();
    if found.next().is_some() { Err(Unreadable::Malformed) } else { Ok(first) }
}
