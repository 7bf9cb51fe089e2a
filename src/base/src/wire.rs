//! Kafka's primitive types: big-endian integers, varints, and strings, bytes, arrays, nullable structs and tagged fields, each in
//! its classic and its flexible (KIP-482) form. Generated codecs and hand-written ones are made of these.
//!
//! [`Source`] reads from anything that yields bytes (a [`Reader`] for slices, a frame for requests), [`Sink`] writes to a [`BytesMut`].
//!
//! Invariant: reading never panics, a length that the remaining bytes cannot hold is an error before anything is allocated, and an array
//! reserves a bounded number of elements ahead of the bytes that fill them. As in Kafka's generated code the announced size of a *known*
//! tagged field is not compared with what was read, a repeated tag overwrites, and tags may come in any order. Unknown tags are skipped.

use bytes::{BufMut, Bytes, BytesMut};
use thiserror::Error;
use uuid::Uuid;

/// Values for the `flexible` parameters: `CLASSIC` selects fixed-width lengths, and `FLEXIBLE` compact (varint)
/// lengths.
pub const CLASSIC: bool = false;
pub const FLEXIBLE: bool = true;
/// The maximum number of elements that are preallocated when an array is read.
const RESERVE_MAX: usize = 1024;
/// Longest string, in bytes, in either form (`0x7fff` in Kafka's generated code).
const STRING_MAX: usize = i16::MAX as usize;

/// Why bytes could not be read or a value could not be written.
#[derive(Clone, Debug, PartialEq, Eq, Error)]
pub enum WireError {
    /// More bytes were announced or needed than there are.
    #[error("{needed} bytes needed, {left} left")]
    Truncated {
        /// Bytes that the value needs.
        needed: usize,
        left: usize,
    },
    /// A varint of more than 5 (32 bit) or 10 (64 bit) bytes, or with bits beyond its width.
    #[error("varint is too long")]
    VarintTooLong,
    /// A length below -1, or null where the schema has none.
    #[error("length {0} is not allowed here")]
    BadLength(i64),
    /// Text that is not UTF-8.
    #[error("text is not UTF-8")]
    NotUtf8,
    /// A value that the schema does not allow.
    #[error("{0}")]
    Invalid(String),
    /// A version outside what the schema defines.
    #[error("version {version} of {message} is not supported")]
    UnsupportedVersion {
        /// Name of the schema.
        message: &'static str,
        /// The version that was asked for.
        version: i16,
    },
}

/// Integers of fixed width, big-endian.
macro_rules! get_int {
    ($($name:ident: $ty:ty),*) => {$(
        /// A big-endian number.
        fn $name(&mut self) -> Result<$ty, WireError> {
            Ok(<$ty>::from_be_bytes(self.get_array()?))
        }
    )*};
}

/// Where a message is read from.
pub trait Source: Sized {
    /// The type of a string.
    type Text;

    fn left(&self) -> usize;
    /// The next `N` bytes.
    fn get_array<const N: usize>(&mut self) -> Result<[u8; N], WireError>;
    /// The next `len` bytes as text.
    fn get_text_of(&mut self, len: usize) -> Result<Self::Text, WireError>;
    /// The next `len` bytes.
    fn get_blob_of(&mut self, len: usize) -> Result<Bytes, WireError>;
    fn skip(&mut self, len: usize) -> Result<(), WireError>;

    get_int!(get_u8: u8, get_i8: i8, get_i16: i16, get_u16: u16, get_i32: i32, get_u32: u32, get_i64: i64, get_u64: u64, get_f64: f64);

    /// One byte; anything but 0 is true.
    fn get_bool(&mut self) -> Result<bool, WireError> {
        Ok(self.get_u8()? != 0)
    }

    /// 16 bytes.
    fn get_uuid(&mut self) -> Result<Uuid, WireError> {
        Ok(Uuid::from_bytes(self.get_array()?))
    }

    /// Unsigned varint of at most 32 bits.
    fn get_uvarint(&mut self) -> Result<u32, WireError> {
        let mut value = 0u32;
        for shift in [0u32, 7, 14, 21, 28] {
            let byte = self.get_u8()?;
            if shift == 28 && byte > 0x0f {
                break;
            }
            value |= u32::from(byte & 0x7f) << shift;
            if byte & 0x80 == 0 {
                return Ok(value);
            }
        }
        Err(WireError::VarintTooLong)
    }

    /// Unsigned varint of at most 64 bits.
    fn get_uvarlong(&mut self) -> Result<u64, WireError> {
        let mut value = 0u64;
        for i in 0..10u32 {
            let byte = self.get_u8()?;
            if i == 9 && byte > 1 {
                return Err(WireError::VarintTooLong);
            }
            value |= u64::from(byte & 0x7f) << (7 * i);
            if byte & 0x80 == 0 {
                return Ok(value);
            }
        }
        Err(WireError::VarintTooLong)
    }

    /// Zig-zag varint.
    fn get_varint(&mut self) -> Result<i32, WireError> {
        let v = self.get_uvarint()?;
        Ok(((v >> 1) as i32) ^ -((v & 1) as i32))
    }

    /// Zig-zag varlong.
    fn get_varlong(&mut self) -> Result<i64, WireError> {
        let v = self.get_uvarlong()?;
        Ok(((v >> 1) as i64) ^ -((v & 1) as i64))
    }

    /// Length of bytes or count of an array: `None` is null. Never more than the bytes that are left.
    fn get_len(&mut self, flexible: bool) -> Result<Option<usize>, WireError> {
        let len = if flexible { i64::from(self.get_uvarint()?) - 1 } else { i64::from(self.get_i32()?) };
        match usize::try_from(len) {
            Ok(len) if len <= self.left() => Ok(Some(len)),
            Ok(needed) => Err(WireError::Truncated { needed, left: self.left() }),
            Err(_) if len == -1 => Ok(None),
            Err(_) => Err(WireError::BadLength(len)),
        }
    }

    /// A string that may be null.
    fn get_nullable_text(&mut self, flexible: bool) -> Result<Option<Self::Text>, WireError> {
        let len = if flexible { i64::from(self.get_uvarint()?) - 1 } else { i64::from(self.get_i16()?) };
        match usize::try_from(len) {
            Ok(len) if len <= STRING_MAX => self.get_text_of(len).map(Some),
            Err(_) if len == -1 => Ok(None),
            _ => Err(WireError::BadLength(len)),
        }
    }

    fn get_text(&mut self, flexible: bool) -> Result<Self::Text, WireError> {
        required(self.get_nullable_text(flexible)?)
    }

    /// Bytes that may be null.
    fn get_nullable_blob(&mut self, flexible: bool) -> Result<Option<Bytes>, WireError> {
        match self.get_len(flexible)? {
            None => Ok(None),
            Some(len) => self.get_blob_of(len).map(Some),
        }
    }

    fn get_blob(&mut self, flexible: bool) -> Result<Bytes, WireError> {
        required(self.get_nullable_blob(flexible)?)
    }

    /// An array that may be null.
    fn get_nullable_vec<T>(
        &mut self,
        flexible: bool,
        mut element: impl FnMut(&mut Self) -> Result<T, WireError>,
    ) -> Result<Option<Vec<T>>, WireError> {
        let Some(len) = self.get_len(flexible)? else { return Ok(None) };
        let mut out = Vec::with_capacity(len.min(RESERVE_MAX));
        for _ in 0..len {
            out.push(element(self)?);
        }
        Ok(Some(out))
    }

    fn get_vec<T>(
        &mut self,
        flexible: bool,
        element: impl FnMut(&mut Self) -> Result<T, WireError>,
    ) -> Result<Vec<T>, WireError> {
        required(self.get_nullable_vec(flexible, element)?)
    }

    /// A struct after a byte that is negative for null.
    fn get_nullable_struct<T>(
        &mut self,
        body: impl FnOnce(&mut Self) -> Result<T, WireError>,
    ) -> Result<Option<T>, WireError> {
        if self.get_i8()? < 0 { Ok(None) } else { body(self).map(Some) }
    }

    /// A struct in a tagged field, after a varint that is 0 for null.
    fn get_tagged_struct<T>(
        &mut self,
        body: impl FnOnce(&mut Self) -> Result<T, WireError>,
    ) -> Result<Option<T>, WireError> {
        if self.get_uvarint()? == 0 { Ok(None) } else { body(self).map(Some) }
    }

    /// A section of tagged fields. `field` reads the value of a tag that it knows and returns true.
    fn get_tags(&mut self, mut field: impl FnMut(u32, &mut Self) -> Result<bool, WireError>) -> Result<(), WireError> {
        for _ in 0..self.get_uvarint()? {
            let tag = self.get_uvarint()?;
            let needed = self.get_uvarint()? as usize;
            if needed > self.left() {
                return Err(WireError::Truncated { needed, left: self.left() });
            }
            if !field(tag, self)? {
                self.skip(needed)?;
            }
        }
        Ok(())
    }

    /// A section of tagged fields none of which is known.
    fn skip_tags(&mut self) -> Result<(), WireError> {
        self.get_tags(|_, _| Ok(false))
    }
}

/// Reads primitives from a slice.
#[derive(Clone, Debug)]
pub struct Reader<'a> {
    rest: &'a [u8],
}

impl<'a> Reader<'a> {
    /// Reads from the start of `bytes`.
    pub fn new(bytes: &'a [u8]) -> Reader<'a> {
        Reader { rest: bytes }
    }

    pub fn remaining(&self) -> usize {
        self.rest.len()
    }

    /// The next `n` bytes.
    pub fn take(&mut self, n: usize) -> Result<&'a [u8], WireError> {
        if n > self.rest.len() {
            return Err(WireError::Truncated { needed: n, left: self.rest.len() });
        }
        let (head, tail) = self.rest.split_at(n);
        self.rest = tail;
        Ok(head)
    }
}

impl Source for Reader<'_> {
    type Text = String;

    fn left(&self) -> usize {
        self.remaining()
    }

    fn get_array<const N: usize>(&mut self) -> Result<[u8; N], WireError> {
        let mut out = [0; N];
        out.copy_from_slice(self.take(N)?);
        Ok(out)
    }

    fn get_text_of(&mut self, len: usize) -> Result<String, WireError> {
        std::str::from_utf8(self.take(len)?).map(str::to_owned).map_err(|_| WireError::NotUtf8)
    }

    fn get_blob_of(&mut self, len: usize) -> Result<Bytes, WireError> {
        self.take(len).map(Bytes::copy_from_slice)
    }

    fn skip(&mut self, len: usize) -> Result<(), WireError> {
        self.take(len).map(drop)
    }
}

/// The value of a field that must not be null.
pub(crate) fn required<T>(value: Option<T>) -> Result<T, WireError> {
    value.ok_or(WireError::BadLength(-1))
}

/// Returns `value`, but rejects null unless the field is `nullable` in this version.
pub fn nullable_if<T>(nullable: bool, value: Option<T>) -> Result<Option<T>, WireError> {
    if nullable || value.is_some() { Ok(value) } else { Err(WireError::BadLength(-1)) }
}

/// Rejects a field that is set but does not exist in this version.
pub fn absent(is_set: bool, field: &'static str, version: i16) -> Result<(), WireError> {
    match is_set {
        true => Err(WireError::Invalid(format!("{field} is set, which version {version} cannot express"))),
        false => Ok(()),
    }
}

/// Rejects a version outside `lowest..=highest`.
pub fn check_version(message: &'static str, version: i16, lowest: i16, highest: i16) -> Result<(), WireError> {
    match (lowest..=highest).contains(&version) {
        true => Ok(()),
        false => Err(WireError::UnsupportedVersion { message, version }),
    }
}

/// What a message is written to.
pub trait Sink: BufMut {
    fn put_uvarint(&mut self, value: u32) {
        self.put_uvarlong(u64::from(value));
    }

    fn put_uvarlong(&mut self, mut value: u64) {
        while value >= 0x80 {
            self.put_u8(value as u8 | 0x80);
            value >>= 7;
        }
        self.put_u8(value as u8);
    }

    /// Zig-zag varint.
    fn put_varint(&mut self, value: i32) {
        self.put_uvarint(((value << 1) ^ (value >> 31)) as u32);
    }

    /// Zig-zag varlong.
    fn put_varlong(&mut self, value: i64) {
        self.put_uvarlong(((value << 1) ^ (value >> 63)) as u64);
    }

    /// One byte, 0 or 1.
    fn put_bool(&mut self, value: bool) {
        self.put_u8(u8::from(value));
    }

    /// 16 bytes.
    fn put_uuid(&mut self, value: Uuid) {
        self.put_slice(value.as_bytes());
    }

    /// Length of bytes or count of an array; null for `None`.
    fn put_len(&mut self, flexible: bool, len: Option<usize>) -> Result<(), WireError> {
        let len = len.map_or(Ok(-1), |len| i32::try_from(len).map_err(|_| WireError::BadLength(len as i64)))?;
        if flexible {
            self.put_uvarint(len.cast_unsigned().wrapping_add(1))
        } else {
            self.put_i32(len)
        }
        Ok(())
    }

    /// A string that may be null.
    fn put_nullable_text(&mut self, flexible: bool, value: Option<&str>) -> Result<(), WireError> {
        let len = value.map(str::len);
        let short = len.map_or(Ok(-1), |len| i16::try_from(len).map_err(|_| WireError::BadLength(len as i64)))?;
        if flexible {
            self.put_len(FLEXIBLE, len)?
        } else {
            self.put_i16(short)
        }
        self.put_slice(value.unwrap_or("").as_bytes());
        Ok(())
    }

    fn put_text(&mut self, flexible: bool, value: &str) -> Result<(), WireError> {
        self.put_nullable_text(flexible, Some(value))
    }

    /// Bytes that may be null.
    fn put_nullable_blob(&mut self, flexible: bool, value: Option<&[u8]>) -> Result<(), WireError> {
        self.put_len(flexible, value.map(<[u8]>::len))?;
        self.put_slice(value.unwrap_or(&[]));
        Ok(())
    }

    fn put_blob(&mut self, flexible: bool, value: &[u8]) -> Result<(), WireError> {
        self.put_nullable_blob(flexible, Some(value))
    }

    /// An array that may be null.
    fn put_nullable_vec<T>(
        &mut self,
        flexible: bool,
        value: Option<&[T]>,
        mut element: impl FnMut(&mut Self, &T) -> Result<(), WireError>,
    ) -> Result<(), WireError> {
        self.put_len(flexible, value.map(<[T]>::len))?;
        value.unwrap_or(&[]).iter().try_for_each(|item| element(self, item))
    }

    fn put_vec<T>(
        &mut self,
        flexible: bool,
        value: &[T],
        element: impl FnMut(&mut Self, &T) -> Result<(), WireError>,
    ) -> Result<(), WireError> {
        self.put_nullable_vec(flexible, Some(value), element)
    }

    /// A struct after a byte that says whether there is one.
    fn put_nullable_struct<T>(
        &mut self,
        value: Option<&T>,
        body: impl FnOnce(&mut Self, &T) -> Result<(), WireError>,
    ) -> Result<(), WireError> {
        self.put_i8(if value.is_some() { 1 } else { -1 });
        value.map_or(Ok(()), |value| body(self, value))
    }

    /// A struct in a tagged field, after a varint that says whether there is one.
    fn put_tagged_struct<T>(
        &mut self,
        value: Option<&T>,
        body: impl FnOnce(&mut Self, &T) -> Result<(), WireError>,
    ) -> Result<(), WireError> {
        self.put_uvarint(u32::from(value.is_some()));
        value.map_or(Ok(()), |value| body(self, value))
    }

    /// A section of tagged fields that is empty.
    fn put_no_tags(&mut self) {
        self.put_u8(0);
    }
}

impl Sink for BytesMut {}

/// Collects the tagged fields that are set, in the order of their tags.
#[derive(Debug, Default)]
pub struct Tags {
    count: u32,
    fields: BytesMut,
}

impl Tags {
    /// Adds a field if it `is_set`. Tags must come in ascending order.
    pub fn put(
        &mut self,
        tag: u32,
        is_set: bool,
        body: impl FnOnce(&mut BytesMut) -> Result<(), WireError>,
    ) -> Result<(), WireError> {
        if is_set {
            let mut value = BytesMut::with_capacity(32);
            body(&mut value)?;
            self.count += 1;
            // The tag and the size take up to five bytes each.
            self.fields.reserve(10 + value.len());
            self.fields.put_uvarint(tag);
            self.fields.put_uvarint(u32::try_from(value.len()).map_err(|_| WireError::BadLength(value.len() as i64))?);
            self.fields.extend_from_slice(&value);
        }
        Ok(())
    }

    pub fn write(self, out: &mut BytesMut) {
        out.put_uvarint(self.count);
        out.extend_from_slice(&self.fields);
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use proptest::prelude::*;

    proptest! {
        #[test]
        fn varints_round_trip(a: i32, b: i64, c: u32, d: u64) {
            let mut out = BytesMut::new();
            out.put_varint(a);
            out.put_varlong(b);
            out.put_uvarint(c);
            out.put_uvarlong(d);
            let mut r = Reader::new(&out);
            prop_assert_eq!(r.get_varint(), Ok(a));
            prop_assert_eq!(r.get_varlong(), Ok(b));
            prop_assert_eq!(r.get_uvarint(), Ok(c));
            prop_assert_eq!(r.get_uvarlong(), Ok(d));
            prop_assert_eq!(r.remaining(), 0);
        }

        #[test]
        fn hostile_bytes_never_panic(bytes in proptest::collection::vec(any::<u8>(), 0..64)) {
            let mut r = Reader::new(&bytes);
            while r.remaining() > 0 && (r.get_text(FLEXIBLE).is_ok() | r.get_nullable_blob(CLASSIC).is_ok() | r.get_varlong().is_ok()
                | r.skip_tags().is_ok()) {}
        }
    }

    #[test]
    fn a_count_beyond_the_remaining_bytes_is_rejected_before_allocation() {
        let mut r = Reader::new(&[0x7f, 0xff, 0xff, 0xff]);
        assert_eq!(r.get_vec(false, Source::get_i32), Err(WireError::Truncated { needed: 0x7fff_ffff, left: 0 }));
        let mut r = Reader::new(&[0xff, 0xff, 0xff, 0xff, 0x0f, 0]);
        assert_eq!(r.get_blob(true), Err(WireError::Truncated { needed: 0xffff_fffe, left: 1 }));
        assert_eq!(Reader::new(&[0xff; 6]).get_uvarint(), Err(WireError::VarintTooLong));
    }

    #[test]
    fn null_needs_a_nullable_field() {
        assert_eq!(Reader::new(&[0]).get_nullable_text(true), Ok(None));
        assert_eq!(Reader::new(&[0]).get_text(true), Err(WireError::BadLength(-1)));
        assert_eq!(Reader::new(&[0xff, 0xfe]).get_nullable_text(false), Err(WireError::BadLength(-2)));
        assert_eq!(nullable_if::<i32>(false, None), Err(WireError::BadLength(-1)));
    }

    #[test]
    fn tags_are_counted_and_sized() {
        let mut tags = Tags::default();
        tags.put(0, false, |_| Ok(())).unwrap();
        tags.put(3, true, |out| {
            out.put_i16(7);
            Ok(())
        })
        .unwrap();
        let mut out = BytesMut::new();
        tags.write(&mut out);
        assert_eq!(&out[..], [1, 3, 2, 0, 7]);
        let mut seen = 0;
        let mut r = Reader::new(&out);
        r.get_tags(|tag, r| {
            assert_eq!(tag, 3);
            seen = r.get_i16()?;
            Ok(true)
        })
        .unwrap();
        assert_eq!((seen, r.remaining()), (7, 0));
        assert_eq!(Reader::new(&out).skip_tags(), Ok(()));
        assert!(Reader::new(&out[..4]).skip_tags().is_err());
    }
}
