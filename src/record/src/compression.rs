//! The four codecs of Kafka: streaming decompression with a hard cap on what comes out, and compression with levels.
//!
//! Plain functions over borrowed bytes. Garbage is an error, never a panic; a decoder reserves its window or block
//! from `ottla_base::work_memory` before it fills it, and the output is bounded by the caller's limit. What Kafka's own readers accept is accepted.
//!
//! Deliberately absent: dictionaries, linked lz4 blocks (Kafka rejects them).

mod gzip;
mod lz4;
mod snappy;
mod zstd;

use ottla_base::work_memory::{Denied, Reservation};
use std::fmt;
use std::io::{self, Read};
use thiserror::Error;

/// Frees the zstd contexts that this thread keeps for its next batch, which can take megabytes.
pub fn drop_spare_context() {
    zstd::drop_spare_context();
}

/// A batch's codec.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Default, Hash)]
pub enum CompressionType {
    /// Not compressed.
    #[default]
    None,
    /// The gzip format.
    Gzip,
    /// snappy in the framing of snappy-java.
    Snappy,
    /// lz4 frames.
    Lz4,
    /// zstd.
    Zstd,
}

impl CompressionType {
    /// All codecs, in the order of their ids.
    pub const ALL: [CompressionType; 5] = [
        CompressionType::None,
        CompressionType::Gzip,
        CompressionType::Snappy,
        CompressionType::Lz4,
        CompressionType::Zstd,
    ];

    /// Looks up a codec by its id, the low bits of a batch's attributes.
    pub fn from_id(id: u8) -> Option<CompressionType> {
        CompressionType::ALL.get(usize::from(id)).copied()
    }

    /// Returns the id that is stored in a batch's attributes.
    pub fn id(self) -> u8 {
        self as u8
    }

    /// Looks up a codec by its name in Kafka's configuration.
    #[cfg(test)]
    pub(crate) fn from_name(name: &str) -> Option<CompressionType> {
        CompressionType::ALL.into_iter().find(|c| c.name() == name)
    }

    /// Returns the codec's name in Kafka's configuration.
    pub fn name(self) -> &'static str {
        match self {
            CompressionType::None => "none",
            CompressionType::Gzip => "gzip",
            CompressionType::Snappy => "snappy",
            CompressionType::Lz4 => "lz4",
            CompressionType::Zstd => "zstd",
        }
    }
}

impl fmt::Display for CompressionType {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.name())
    }
}

/// A codec with its level, as a topic's `compression.type` and `compression.<codec>.level` name it.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Default, Hash)]
pub enum Compression {
    /// Not compressed.
    #[default]
    None,
    /// Level 1 to 9, or -1 for zlib's default.
    Gzip(i32),
    /// Snappy, which has no levels.
    Snappy,
    /// Level 1 to 17. As in Kafka, 9 selects the fast compressor, and every other level the high-compression one.
    Lz4(i32),
    /// Level -131072 to 22.
    Zstd(i32),
}

impl Compression {
    /// Returns `codec` with Kafka's default level.
    pub fn of(codec: CompressionType) -> Compression {
        match codec {
            CompressionType::None => Compression::None,
            CompressionType::Gzip => Compression::Gzip(-1),
            CompressionType::Snappy => Compression::Snappy,
            CompressionType::Lz4 => Compression::Lz4(9),
            CompressionType::Zstd => Compression::Zstd(3),
        }
    }

    /// The codec.
    pub(crate) fn codec(self) -> CompressionType {
        match self {
            Compression::None => CompressionType::None,
            Compression::Gzip(_) => CompressionType::Gzip,
            Compression::Snappy => CompressionType::Snappy,
            Compression::Lz4(_) => CompressionType::Lz4,
            Compression::Zstd(_) => CompressionType::Zstd,
        }
    }
}

/// Why a compressed stream could not be read or written.
#[derive(Debug, Error)]
pub enum CompressionError {
    /// The decompressed size exceeds the caller's limit, or needs more memory than can be reserved.
    #[error("more than {limit} bytes when decompressed")]
    TooLarge {
        /// The caller's limit in bytes.
        limit: usize,
    },
    /// The stream is corrupt or truncated, or uses a feature that Kafka rejects.
    #[error("{0}")]
    Corrupt(#[from] io::Error),
}

/// Marks an `io::Error` that stands for [`CompressionError::TooLarge`].
#[derive(Debug, Error)]
#[error("decompressed size is above the limit")]
struct LimitReached;

/// A decompressed stream, produced as it is read. An attempt to read beyond the limit fails.
pub(crate) struct Decompressor<'a> {
    inner: Inner<'a>,
    left: usize,
}

enum Inner<'a> {
    None(&'a [u8]),
    Gzip(gzip::Decoder<'a>),
    Snappy(snappy::Decoder<'a>),
    Lz4(lz4::Decoder<'a>),
    Zstd(zstd::Decoder<'a>),
}

impl fmt::Debug for Decompressor<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Decompressor").field("left", &self.left).finish_non_exhaustive()
    }
}

impl<'a> Decompressor<'a> {
    /// Creates a decompressor for `input`. `limit` is the maximum decompressed size in bytes.
    pub(crate) fn new(codec: CompressionType, input: &'a [u8], limit: usize) -> io::Result<Decompressor<'a>> {
        let inner = match codec {
            CompressionType::None => Inner::None(input),
            CompressionType::Gzip => Inner::Gzip(gzip::Decoder::new(input)?),
            CompressionType::Snappy => Inner::Snappy(snappy::Decoder::new(input, limit)?),
            CompressionType::Lz4 => Inner::Lz4(lz4::Decoder::new(input)?),
            CompressionType::Zstd => Inner::Zstd(zstd::Decoder::new(input)?),
        };
        Ok(Decompressor { inner, left: limit })
    }

    /// As [`Decompressor::new`], for a message set of magic 0. The lz4 header checksum is ignored, because Kafka
    /// computed it wrongly in that format (KAFKA-3160).
    pub(crate) fn of_magic_0(codec: CompressionType, input: &'a [u8], limit: usize) -> io::Result<Decompressor<'a>> {
        match codec {
            CompressionType::Lz4 => {
                Ok(Decompressor { inner: Inner::Lz4(lz4::Decoder::with_any_header_checksum(input)?), left: limit })
            }
            other => Decompressor::new(other, input, limit),
        }
    }
}

impl Read for Decompressor<'_> {
    fn read(&mut self, out: &mut [u8]) -> io::Result<usize> {
        let n = match &mut self.inner {
            Inner::None(rest) => rest.read(out)?,
            Inner::Gzip(d) => d.read(out)?,
            Inner::Snappy(d) => d.read(out)?,
            Inner::Lz4(d) => d.read(out)?,
            Inner::Zstd(d) => d.read(out)?,
        };
        self.left = self.left.checked_sub(n).ok_or_else(limit_reached)?;
        Ok(n)
    }
}

fn limit_reached() -> io::Error {
    io::Error::other(LimitReached)
}

fn denied(denied: Denied) -> io::Error {
    io::Error::new(io::ErrorKind::OutOfMemory, denied)
}

/// Returns the size that a decompressor with this `limit` has exceeded, if that is what `error` says.
pub(crate) fn reached_limit(error: &io::Error, limit: usize) -> Option<usize> {
    let inner = error.get_ref()?;
    inner.downcast_ref().copied().map(Denied::limit_bytes).or(inner.is::<LimitReached>().then_some(limit))
}

fn corrupt(what: &'static str) -> io::Error {
    io::Error::new(io::ErrorKind::InvalidData, what)
}

/// Decompresses all of `input`, at most `limit` bytes. The output is reserved only until it is returned.
pub fn decompress(codec: CompressionType, input: &[u8], limit: usize) -> Result<Vec<u8>, CompressionError> {
    const STEP: usize = 128 << 10;
    let read_all = || -> io::Result<Vec<u8>> {
        let mut decompressor = Decompressor::new(codec, input, limit)?;
        let (mut out, mut memory) = (Vec::new(), Reservation::default());
        loop {
            // A buffer that grows is in memory twice while it is moved.
            memory.grow_to(2 * (out.len() + STEP)).map_err(denied)?;
            if decompressor.by_ref().take(STEP as u64).read_to_end(&mut out)? < STEP {
                return Ok(out);
            }
        }
    };
    read_all().map_err(|error| match reached_limit(&error, limit) {
        Some(limit) => CompressionError::TooLarge { limit },
        None => CompressionError::Corrupt(error),
    })
}

/// Returns the most memory that a [`Compressor`] takes beside its output, after this much input.
pub(crate) fn encoder_bytes(compression: Compression, input_bytes: usize) -> usize {
    match compression {
        Compression::None => 0,
        Compression::Snappy => 128 << 10,
        Compression::Gzip(_) | Compression::Lz4(_) => 384 << 10,
        Compression::Zstd(level) => zstd::encoder_bytes(level, input_bytes),
    }
}

/// Compresses `input` and appends it to `out`.
pub fn compress(compression: Compression, input: &[u8], out: &mut Vec<u8>) -> io::Result<()> {
    let mut compressor = Compressor::new(compression, std::mem::take(out))?;
    io::Write::write_all(&mut compressor, input)?;
    *out = compressor.finish()?;
    Ok(())
}

/// Compresses what is written into a buffer, as it is written.
pub(crate) struct Compressor {
    inner: InnerCompressor,
}

enum InnerCompressor {
    None(Vec<u8>),
    Gzip(flate2::write::GzEncoder<Vec<u8>>),
    Snappy(snappy::Encoder),
    Lz4(lz4::Encoder),
    Zstd(zstd::Encoder),
}

impl fmt::Debug for Compressor {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Compressor").finish_non_exhaustive()
    }
}

impl Compressor {
    /// Appends to `out`.
    pub(crate) fn new(compression: Compression, out: Vec<u8>) -> io::Result<Compressor> {
        let inner = match compression {
            Compression::None => InnerCompressor::None(out),
            Compression::Gzip(level) => InnerCompressor::Gzip(gzip::encoder(out, level)),
            Compression::Snappy => InnerCompressor::Snappy(snappy::Encoder::new(out)),
            Compression::Lz4(level) => InnerCompressor::Lz4(lz4::Encoder::new(out, level)?),
            Compression::Zstd(level) => InnerCompressor::Zstd(zstd::Encoder::new(out, level)?),
        };
        Ok(Compressor { inner })
    }

    /// Bytes in the buffer so far; what the codec still holds back is not counted.
    pub(crate) fn written(&self) -> usize {
        match &self.inner {
            InnerCompressor::None(out) => out.len(),
            InnerCompressor::Gzip(e) => e.get_ref().len(),
            InnerCompressor::Snappy(e) => e.written(),
            InnerCompressor::Lz4(e) => e.written(),
            InnerCompressor::Zstd(e) => e.written(),
        }
    }

    /// Writes what is buffered and the stream's end; gives the buffer back.
    pub(crate) fn finish(self) -> io::Result<Vec<u8>> {
        match self.inner {
            InnerCompressor::None(out) => Ok(out),
            InnerCompressor::Gzip(e) => e.finish(),
            InnerCompressor::Snappy(e) => e.finish(),
            InnerCompressor::Lz4(e) => e.finish(),
            InnerCompressor::Zstd(e) => e.finish(),
        }
    }
}

impl io::Write for Compressor {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        match &mut self.inner {
            InnerCompressor::None(out) => out.write(bytes),
            InnerCompressor::Gzip(e) => e.write(bytes),
            InnerCompressor::Snappy(e) => e.write(bytes),
            InnerCompressor::Lz4(e) => e.write(bytes),
            InnerCompressor::Zstd(e) => e.write(bytes),
        }
    }

    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}

#[cfg(test)]
mod tests;
