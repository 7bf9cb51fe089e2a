//! The messages of `ottla accept-loss`. They travel in Ottla's own API ([`crate::api::PEER`]) on a broker's listener.
//!
//! Readers ignore bytes after the fields that they know, so a later release can append more.

use bytes::{BufMut, BytesMut};
use ottla_base::wire::{CLASSIC, Reader, Sink, Source, WireError};
use std::ops::Range;

/// The first byte of a request. The schema registry and delegated requests, in the same API, have 0x51 to 0x53.
pub const TAG: u8 = 0x54;

/// The most ranges in one request.
pub(crate) const RANGES_MAX: usize = 10_000;

/// Asks a replica for its lost offsets.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct LostOffsetsRequest {
    pub topic: String,
    pub partition: i32,
    /// The offsets whose loss a leader should accept before it responds. A follower accepts no loss; it only requests
    /// its lost offsets from the leader again.
    pub give_up: Vec<Range<i64>>,
}

#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct LostOffsetsResponse {
    pub error_code: i16,
    pub error_message: String,
    pub is_leader: bool,
    pub is_compacted: bool,
    /// Whether the replica has to copy its leader's entire log before it can lead.
    pub is_stale: bool,
    /// From the log start offset to the log end offset.
    pub offsets: Range<i64>,
    pub lost: Vec<Range<i64>>,
}

impl LostOffsetsRequest {
    pub fn encode(&self) -> Result<BytesMut, WireError> {
        let mut out = BytesMut::from(&[TAG][..]);
        out.put_text(CLASSIC, &self.topic)?;
        out.put_i32(self.partition);
        put_ranges(&mut out, &self.give_up);
        Ok(out)
    }

    /// `body` is what follows the tag.
    pub fn decode(body: &[u8]) -> Result<LostOffsetsRequest, WireError> {
        let r = &mut Reader::new(body);
        Ok(LostOffsetsRequest { topic: r.get_text(CLASSIC)?, partition: r.get_i32()?, give_up: get_ranges(r)? })
    }
}

impl LostOffsetsResponse {
    pub fn encode(&self, out: &mut BytesMut) -> Result<(), WireError> {
        out.put_i16(self.error_code);
        out.put_text(CLASSIC, &self.error_message)?;
        [self.is_leader, self.is_compacted, self.is_stale].into_iter().for_each(|flag| out.put_bool(flag));
        out.put_i64(self.offsets.start);
        out.put_i64(self.offsets.end);
        put_ranges(out, &self.lost);
        Ok(())
    }

    pub fn decode(body: &[u8]) -> Result<LostOffsetsResponse, WireError> {
        let r = &mut Reader::new(body);
        Ok(LostOffsetsResponse {
            error_code: r.get_i16()?,
            error_message: r.get_text(CLASSIC)?,
            is_leader: r.get_bool()?,
            is_compacted: r.get_bool()?,
            is_stale: r.get_bool()?,
            offsets: r.get_i64()?..r.get_i64()?,
            lost: get_ranges(r)?,
        })
    }
}

/// Writes the first [`RANGES_MAX`] ranges.
fn put_ranges(out: &mut BytesMut, ranges: &[Range<i64>]) {
    let ranges = &ranges[..ranges.len().min(RANGES_MAX)];
    out.put_i32(ranges.len() as i32);
    for range in ranges {
        out.put_i64(range.start);
        out.put_i64(range.end);
    }
}

fn get_ranges(r: &mut Reader<'_>) -> Result<Vec<Range<i64>>, WireError> {
    let count = usize::try_from(r.get_i32()?).ok().filter(|count| *count <= RANGES_MAX);
    let count =
        count.ok_or_else(|| WireError::Invalid(format!("at most {RANGES_MAX} ranges of offsets are allowed")))?;
    (0..count).map(|_| Ok(r.get_i64()?..r.get_i64()?)).collect()
}
