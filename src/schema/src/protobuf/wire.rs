//! Protobuf's wire format, without a schema: a sequence of numbered values.

use prost::encoding::{decode_varint, encode_varint};

use crate::{DEPTH_MAX, Invalid};

#[derive(Clone, Copy, Debug)]
pub(super) enum Raw<'a> {
    Varint(u64),
    Fixed64(u64),
    Bytes(&'a [u8]),
    Group(&'a [u8]),
    Fixed32(u32),
}

pub(crate) const VARINT: u64 = 0;
pub(crate) const FIXED64: u64 = 1;
pub(super) const BYTES: u64 = 2;
pub(super) const GROUP: u64 = 3;
const GROUP_END: u64 = 4;
pub(crate) const FIXED32: u64 = 5;

impl Raw<'_> {
    pub(crate) fn wire_type(self) -> u64 {
        match self {
            Raw::Varint(_) => VARINT,
            Raw::Fixed64(_) => FIXED64,
            Raw::Bytes(_) => BYTES,
            Raw::Group(_) => GROUP,
            Raw::Fixed32(_) => FIXED32,
        }
    }
}

/// Takes the next field off `bytes`.
pub(super) fn field<'a>(bytes: &mut &'a [u8]) -> Result<(i32, Raw<'a>), Invalid> {
    let (number, wire_type) = key(bytes)?;
    Ok((number, if wire_type == GROUP { group(bytes, number)? } else { value(bytes, wire_type)? }))
}

/// Returns the fields up to the first malformed one.
pub(super) fn fields(mut bytes: &[u8]) -> impl Iterator<Item = (i32, Raw<'_>)> {
    std::iter::from_fn(move || if bytes.is_empty() { None } else { field(&mut bytes).ok() })
}

/// Whether the bytes are nothing but well-formed fields.
pub(super) fn is_message(mut bytes: &[u8]) -> bool {
    while !bytes.is_empty() {
        if field(&mut bytes).is_err() {
            return false;
        }
    }
    true
}

fn key(bytes: &mut &[u8]) -> Result<(i32, u64), Invalid> {
    match varint(bytes)? {
        key @ 8..=0xffff_ffff => Ok(((key >> 3) as i32, key & 7)),
        key => Err(Invalid(format!("{} is not a field number", key >> 3))),
    }
}

fn group<'a>(bytes: &mut &'a [u8], number: i32) -> Result<Raw<'a>, Invalid> {
    let start = *bytes;
    let mut open = vec![number];
    loop {
        let length = start.len() - bytes.len();
        match key(bytes)? {
            (_, GROUP) if open.len() == DEPTH_MAX => {
                return Err(Invalid(format!("groups are nested more than {DEPTH_MAX} deep")));
            }
            (number, GROUP) => open.push(number),
            (number, GROUP_END) if open.last() == Some(&number) => _ = open.pop(),
            (_, wire_type) => _ = value(bytes, wire_type)?,
        }
        if open.is_empty() {
            return Ok(Raw::Group(&start[..length]));
        }
    }
}

/// Takes a value without a key, which is not a group, off `bytes`.
pub(super) fn value<'a>(bytes: &mut &'a [u8], wire_type: u64) -> Result<Raw<'a>, Invalid> {
    let length = match wire_type {
        VARINT => return varint(bytes).map(Raw::Varint),
        FIXED64 => 8,
        FIXED32 => 4,
        BYTES => usize::try_from(varint(bytes)?).unwrap_or(usize::MAX),
        _ => return Err(Invalid(format!("the wire type {wire_type} does not begin a value"))),
    };
    let left = bytes.len();
    let taken =
        bytes.split_off(..length).ok_or_else(|| Invalid(format!("a value has {length} bytes, {left} are left")))?;
    let number = || taken.iter().rev().fold(0, |number, &byte| number << 8 | u64::from(byte));
    Ok(match wire_type {
        FIXED64 => Raw::Fixed64(number()),
        FIXED32 => Raw::Fixed32(number() as u32),
        _ => Raw::Bytes(taken),
    })
}

pub(super) fn varint(bytes: &mut &[u8]) -> Result<u64, Invalid> {
    decode_varint(bytes).map_err(|_| Invalid("a varint is truncated or too long".into()))
}

pub(super) fn put(out: &mut Vec<u8>, number: i32, raw: Raw<'_>) {
    encode_varint((number as u64) << 3 | raw.wire_type(), out);
    put_value(out, raw);
    if let Raw::Group(_) = raw {
        encode_varint((number as u64) << 3 | GROUP_END, out);
    }
}

pub(crate) fn put_value(out: &mut Vec<u8>, raw: Raw<'_>) {
    match raw {
        Raw::Varint(number) => encode_varint(number, out),
        Raw::Fixed64(number) => out.extend(number.to_le_bytes()),
        Raw::Fixed32(number) => out.extend(number.to_le_bytes()),
        Raw::Group(bytes) => out.extend(bytes),
        Raw::Bytes(bytes) => {
            encode_varint(bytes.len() as u64, out);
            out.extend(bytes);
        }
    }
}
