//! Replaces selected values of an encoded record, and keeps the bytes of all others.
//!
//! Each language has a `rewrite` that walks a record and calls a [`Rewriter`]. It is stricter than decoding: bytes that
//! the schema does not explain are an error, because they could hold a value that should have been replaced.

use std::ops::RangeInclusive;
use std::str::FromStr;

use crate::unscaled::{DIGITS_MAX, Unscaled};
use crate::{DEPTH_MAX, Invalid, Work};

pub(crate) const NANOS_PER_SECOND: i128 = 1_000_000_000;
pub(crate) const SECONDS_PER_DAY: i64 = 86_400;
/// A decimal that fits in 128 bits is replaced as an integer if it has more places than this. Otherwise one byte could
/// become thousands of zeros.
const SHORT_SCALE_MAX: usize = 100;
const SHORT_DIGITS_MAX: usize = 39;

/// Selects values and supplies their replacements. A selected boolean becomes false, and an enum its first symbol.
pub trait Rewriter {
    /// Descends into a field or map entry, which is known by each of `names`.
    fn enter(&mut self, names: &[&str]);

    /// Descends into the value of a map's entry.
    fn enter_entry(&mut self, key: &str) {
        self.enter(&[key]);
    }

    fn leave(&mut self);

    /// Whether only names and types may stay in a selected value. Defaults in an embedded schema are then replaced, and
    /// bytes that the schema does not explain are removed instead of being an error.
    fn is_exhaustive(&self) -> bool {
        false
    }

    /// Whether the caller discards the rewritten record, which may then be incomplete.
    fn only_reads(&self) -> bool {
        false
    }

    /// Reports that bytes were removed, because the schema does not explain them.
    fn removed(&mut self) {}

    /// Whether the values at the current position are to be replaced.
    fn is_selected(&self) -> bool;

    /// Returns a replacement for a name in a JSON object or a `Struct`, which may be a field name or the key of a map.
    /// The names in an embedded schema are passed too, at the position of the values that they describe.
    fn name(&mut self, name: &str) -> Option<String>;

    /// Returns a replacement in UTF-8, if any. Every string is passed, selected or not, because it may hold a document.
    fn string(&mut self, value: &[u8]) -> Result<Option<Vec<u8>>, Unreadable>;

    /// Like [`Rewriter::string`], for a value that is known to be UTF-8.
    fn utf8(&mut self, value: &str) -> Result<Option<Vec<u8>>, Unreadable> {
        self.string(value.as_bytes())
    }

    /// Like [`Rewriter::string`], for the key of a map.
    fn map_key(&mut self, key: &[u8]) -> Result<Option<Vec<u8>>, Unreadable> {
        self.string(key)
    }

    /// Like [`Rewriter::string`], but the replacement may be any bytes.
    fn bytes(&mut self, value: &[u8]) -> Result<Option<Vec<u8>>, Unreadable>;

    /// Returns as many bytes as `value` has.
    fn fixed(&mut self, value: &[u8]) -> Vec<u8>;

    /// Replaces a number such as `-12.50` with one that has as many places and fits the same types.
    fn number(&mut self, value: &str) -> String;

    /// Like [`Rewriter::number`], if the rewriter only reads.
    fn read_number(&mut self, value: &str) {
        self.number(value);
    }

    /// Replaces an integer of a type with fewer than 32 bits. Both it and the result are in `range`.
    fn integer(&mut self, value: i64, range: RangeInclusive<i64>) -> i64 {
        self.number(&value.to_string()).parse().ok().filter(|new| range.contains(new)).unwrap_or(*range.end())
    }

    /// Shows a selected value as the record spells it, if it is replaced in another form.
    fn converted(&mut self, _value: &str) {}

    /// Shows a selected value that stays, because it belongs to an embedded schema.
    fn kept(&mut self, _value: &str) {}

    /// Reports a value other than null that is not selected, and that no other method is shown.
    fn skipped(&mut self) {}

    /// Replaces nanoseconds since 1970, or since midnight, with seconds since 1970.
    fn time(&mut self, nanos: i128) -> u32;
}

/// The reason why a record cannot be rewritten. It never includes a value of the record.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum Unreadable {
    #[error("{0}")]
    NotJson(Invalid),
    #[error("it has embedded JSON that is invalid or nested too deeply")]
    EmbeddedJson,
    #[error("it is truncated or does not match its schema")]
    Malformed,
    #[error("it has bytes after the last field of its schema")]
    TrailingBytes,
    #[error("it is nested more than {DEPTH_MAX} levels deep")]
    TooDeep,
    #[error("it has more than {} values", Work::STEPS_MAX)]
    TooManyValues,
    #[error("it has a field number {number}, which the message `{message}` does not declare")]
    UnknownField { message: String, number: i32 },
    #[error("it has a `google.protobuf.Any` of a type that its schema does not declare")]
    UnknownAny,
    #[error("it has a `confluent.type.Variant`, whose fields cannot be read")]
    Variant,
    #[error("its message indexes could name several messages of its schema")]
    AmbiguousMessage,
    #[error("it has a number that exceeds its type, or a decimal of more than {DIGITS_MAX} digits")]
    OutOfRange,
}

/// Decides about bytes that the schema does not explain. If this succeeds, the caller must leave them out.
pub(crate) fn unexplained(rewriter: &mut dyn Rewriter, why: impl FnOnce() -> Unreadable) -> Result<(), Unreadable> {
    if !rewriter.is_exhaustive() {
        return Err(why());
    }
    rewriter.removed();
    Ok(())
}

pub(crate) fn number<T: ToString + FromStr>(rewriter: &mut dyn Rewriter, value: T) -> Result<T, Unreadable> {
    rewriter.number(&value.to_string()).parse().map_err(|_| Unreadable::OutOfRange)
}

pub(crate) fn float(rewriter: &mut dyn Rewriter, value: f32) -> Result<f32, Unreadable> {
    Ok(if value.is_finite() { number(rewriter, value)?.clamp(f32::MIN, f32::MAX) } else { value })
}

pub(crate) fn double(rewriter: &mut dyn Rewriter, value: f64) -> Result<f64, Unreadable> {
    Ok(if value.is_finite() { number(rewriter, value)?.clamp(f64::MIN, f64::MAX) } else { value })
}

/// Replaces the unscaled value of a decimal, in big-endian two's complement. The result has `size` bytes, if given.
pub(crate) fn decimal(
    rewriter: &mut dyn Rewriter,
    bytes: &[u8],
    scale: i64,
    size: Option<usize>,
) -> Result<Vec<u8>, Unreadable> {
    if bytes.is_empty() {
        return Ok(Vec::new());
    }
    let new = Unscaled::of_bytes(bytes).and_then(|value| unscaled(rewriter, &value, scale)?.bytes(size));
    new.ok_or(Unreadable::OutOfRange)
}

/// Replaces the digits of a decimal, of which `scale` follow the point.
pub(crate) fn unscaled(rewriter: &mut dyn Rewriter, value: &Unscaled, scale: i64) -> Option<Unscaled> {
    let scale_max = if value.precision() <= SHORT_DIGITS_MAX { SHORT_SCALE_MAX } else { DIGITS_MAX };
    let scale = usize::try_from(scale).ok().filter(|scale| *scale <= scale_max).unwrap_or(0);
    Unscaled::of_digits(&rewriter.number(&value.text(scale)))
}
