//! zstd. Frames may follow each other.
//!
//! Each thread keeps a context for either direction, because making one costs more than the work on a small batch.
//!
//! Invariant: a frame whose window is above 128 MiB (zstd-jni's own bound, and what level 22 uses) is rejected; memory
//! of a window is reserved and touched only as bytes come out, and a context that has grown beyond [`KEEP_BYTES`] is not kept.

use super::{corrupt, denied};
use ::zstd::stream::raw::{self, Operation};
use ::zstd::stream::zio;
use ::zstd::zstd_safe::{CParameter, DCtx, DParameter, InBuffer, OutBuffer, ResetDirective, get_error_name};
use ottla_base::work_memory::Reservation;
use std::cell::Cell;
use std::io::{self, Read, Write};

const WINDOW_LOG_MAX: u32 = 27;
/// The size of the largest context that is kept for reuse. It covers the 2 MiB window of the default level.
const KEEP_BYTES: usize = 4 << 20;
/// The largest block. A decoder buffers one that is compressed, and decodes one ahead of its reader.
const BLOCK_BYTES: usize = 128 << 10;
/// What a decoder takes beside its window: its tables and those blocks.
const DECODER_BYTES: usize = 3 * BLOCK_BYTES;
const MAGIC: [u8; 4] = [0x28, 0xb5, 0x2f, 0xfd];

thread_local! {
    static SPARE: Cell<Option<DCtx<'static>>> = const { Cell::new(None) };
    /// An encoder that has finished its frame, and its level.
    static SPARE_ENCODER: Cell<Option<(raw::Encoder<'static>, i32)>> = const { Cell::new(None) };
}

pub(super) fn drop_spare_context() {
    // A thread that is ending has dropped them already.
    let _ = SPARE.try_with(Cell::take);
    let _ = SPARE_ENCODER.try_with(Cell::take);
}

pub(super) struct Decoder<'a> {
    context: Option<DCtx<'static>>,
    rest: &'a [u8],
    /// Whether a frame is incomplete, in which case the end of the input is an error.
    in_frame: bool,
    /// The largest window of the frames so far, and their decompressed bytes, which have filled it.
    window_bytes: usize,
    output_bytes: usize,
    memory: Reservation,
}

fn failed(code: usize) -> io::Error {
    io::Error::new(io::ErrorKind::InvalidData, get_error_name(code))
}

impl<'a> Decoder<'a> {
    pub(super) fn new(input: &'a [u8]) -> io::Result<Decoder<'a>> {
        let context = match SPARE.take() {
            Some(context) => context,
            None => {
                let mut context = DCtx::try_create().ok_or_else(|| io::Error::from(io::ErrorKind::OutOfMemory))?;
                context.set_parameter(DParameter::WindowLogMax(WINDOW_LOG_MAX)).map_err(failed)?;
                context
            }
        };
        // No input at all is an empty stream to zstd-jni.
        let memory = Reservation::default();
        Ok(Decoder { context: Some(context), rest: input, in_frame: false, window_bytes: 0, output_bytes: 0, memory })
    }
}

/// Returns the window that the frame at the start of `input` declares (RFC 8878, 3.1.1.1). zstd itself rejects an
/// invalid header, and skips a skippable frame.
fn window_bytes(input: &[u8]) -> usize {
    let Some([descriptor, rest @ ..]) = input.strip_prefix(&MAGIC) else { return 0 };
    let is_single_segment = descriptor & 0x20 != 0;
    let bytes = if is_single_segment {
        // The window is the size of the content.
        let dictionary_id_len = [0, 1, 2, 4][usize::from(descriptor & 3)];
        let field = rest.iter().skip(dictionary_id_len).take(1 << (descriptor >> 6));
        field.rev().fold(0, |size, byte| size << 8 | u64::from(*byte)).saturating_add(256)
    } else {
        rest.first().map_or(0, |window| (8 + u64::from(window & 7)) << (7 + (window >> 3)))
    };
    usize::try_from(bytes).unwrap_or(usize::MAX)
}

impl Read for Decoder<'_> {
    fn read(&mut self, out: &mut [u8]) -> io::Result<usize> {
        let Some(context) = &mut self.context else { return Ok(0) };
        loop {
            if self.rest.is_empty() && !self.in_frame || out.is_empty() {
                return Ok(0);
            }
            if !self.in_frame {
                self.window_bytes = self.window_bytes.max(window_bytes(self.rest));
            }
            let filled = self.window_bytes.min((self.output_bytes + out.len()).next_multiple_of(BLOCK_BYTES));
            self.memory.grow_to(DECODER_BYTES + filled).map_err(denied)?;
            let mut from = InBuffer::around(self.rest);
            let mut to = OutBuffer::around(&mut *out);
            let hint = context.decompress_stream(&mut to, &mut from).map_err(failed)?;
            let (read, written) = (from.pos(), to.pos());
            self.rest = self.rest.get(read..).unwrap_or(&[]);
            self.in_frame = hint != 0;
            self.output_bytes += written;
            if written > 0 {
                return Ok(written);
            }
            if self.in_frame && self.rest.is_empty() {
                return Err(corrupt("zstd: incomplete frame"));
            }
            if read == 0 {
                return Err(corrupt("zstd: no progress"));
            }
        }
    }
}

impl Drop for Decoder<'_> {
    fn drop(&mut self) {
        if let Some(mut context) = self.context.take()
            && context.sizeof() <= KEEP_BYTES
            && context.reset(ResetDirective::SessionOnly).is_ok()
        {
            SPARE.set(Some(context));
        }
    }
}

/// Up to this level, zstd's own tables for an input of unknown size are small. At level 22 they take 700 MiB.
const SMALL_TABLES_LEVEL_MAX: i32 = 6;
/// The logarithms of the window and of the two tables at higher levels. They suit batches of the default maximum size.
const HIGH_LEVEL_PARAMETERS: [CParameter; 3] =
    [CParameter::WindowLog(21), CParameter::HashLog(20), CParameter::ChainLog(20)];
/// At a high level, an input up to this size is compressed in one call, for which zstd sizes its tables to fit.
const SHORT_INPUT_BYTES: usize = 128 << 10;

pub(super) fn encoder_bytes(level: i32, input_bytes: usize) -> usize {
    match level {
        ..=3 => 4 << 20,
        4..=SMALL_TABLES_LEVEL_MAX => 6 << 20,
        _ if input_bytes <= SHORT_INPUT_BYTES => 4 << 20,
        _ => 12 << 20,
    }
}

pub(super) enum Encoder {
    /// The input is held back while it may still turn out to be short.
    Short {
        level: i32,
        out: Vec<u8>,
        input: Vec<u8>,
    },
    Streaming {
        level: i32,
        writer: zio::Writer<Vec<u8>, raw::Encoder<'static>>,
    },
}

impl Encoder {
    pub(super) fn new(out: Vec<u8>, level: i32) -> io::Result<Encoder> {
        if level > SMALL_TABLES_LEVEL_MAX {
            return Ok(Encoder::Short { level, out, input: Vec::new() });
        }
        let encoder = match SPARE_ENCODER.take() {
            Some((encoder, its_level)) if its_level == level => encoder,
            _ => raw::Encoder::new(level)?,
        };
        Ok(Encoder::Streaming { level, writer: zio::Writer::new(out, encoder) })
    }

    pub(super) fn written(&self) -> usize {
        match self {
            Encoder::Short { out, .. } => out.len(),
            Encoder::Streaming { writer, .. } => writer.writer().len(),
        }
    }

    pub(super) fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        match self {
            Encoder::Streaming { writer, .. } => return writer.write(bytes),
            Encoder::Short { input, .. } if input.len() + bytes.len() <= SHORT_INPUT_BYTES => input.extend(bytes),
            Encoder::Short { level, out, input } => {
                let mut encoder = raw::Encoder::new(*level)?;
                HIGH_LEVEL_PARAMETERS.into_iter().try_for_each(|parameter| encoder.set_parameter(parameter))?;
                let mut writer = zio::Writer::new(std::mem::take(out), encoder);
                writer.write_all(input)?;
                writer.write_all(bytes)?;
                *self = Encoder::Streaming { level: *level, writer };
            }
        }
        Ok(bytes.len())
    }

    pub(super) fn finish(self) -> io::Result<Vec<u8>> {
        match self {
            Encoder::Streaming { level, mut writer } => {
                writer.finish()?;
                let (out, mut encoder) = writer.into_inner();
                if encoder_bytes(level, usize::MAX) <= KEEP_BYTES && encoder.reinit().is_ok() {
                    SPARE_ENCODER.set(Some((encoder, level)));
                }
                Ok(out)
            }
            Encoder::Short { level, mut out, input } => {
                out.extend(::zstd::bulk::compress(&input, level)?);
                Ok(out)
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use ::zstd::stream::write;
    use ::zstd::zstd_safe::CCtx;

    #[test]
    fn a_reused_encoder_writes_the_same_bytes_as_a_new_one() {
        for (level, records) in [(3, 50_000), (3, 10), (3, 0), (3, 2000), (1, 2000), (3, 2000)] {
            let input = String::from_iter((0..records).map(|it| format!("order {} of {level};", it * 7919 % 1000)));
            let mut encoder = Encoder::new(Vec::new(), level).unwrap();
            let mut rest = input.as_bytes();
            while !rest.is_empty() {
                rest = &rest[encoder.write(rest).unwrap()..];
            }
            let mut new = write::Encoder::new(Vec::new(), level).unwrap();
            new.write_all(input.as_bytes()).unwrap();
            assert_eq!(encoder.finish().unwrap(), new.finish().unwrap(), "level {level}, {records} records");
        }
    }

    #[test]
    fn the_declared_window_is_read_from_every_kind_of_header() {
        for log in [10, 21, 27] {
            let mut encoder = write::Encoder::new(Vec::new(), 1).unwrap();
            encoder.set_parameter(CParameter::WindowLog(log)).unwrap();
            encoder.write_all(b"unknown size").unwrap();
            assert_eq!(window_bytes(&encoder.finish().unwrap()), 1 << log);
        }
        for size in [0, 255, 256, 65_791, 65_792, 400_000] {
            let window = window_bytes(&::zstd::bulk::compress(&vec![0; size], 1).unwrap());
            assert!((size..=size + 256).contains(&window), "{size}: {window}");
        }
    }

    #[test]
    fn an_encoder_takes_no_more_than_is_reserved_for_its_level() {
        for level in [-131_072, 0].into_iter().chain(1..=22) {
            let mut context = CCtx::create();
            context.set_parameter(CParameter::CompressionLevel(level)).unwrap();
            let mut out = Vec::with_capacity(1024);
            if level > SMALL_TABLES_LEVEL_MAX {
                context.compress2(&mut out, &[0; SHORT_INPUT_BYTES]).unwrap();
                assert!(
                    context.sizeof() <= encoder_bytes(level, SHORT_INPUT_BYTES),
                    "level {level}: {}",
                    context.sizeof()
                );
                HIGH_LEVEL_PARAMETERS.into_iter().for_each(|it| _ = context.set_parameter(it).unwrap());
            }
            context.compress_stream(&mut OutBuffer::around(&mut out), &mut InBuffer::around(b"x")).unwrap();
            assert!(context.sizeof() <= encoder_bytes(level, usize::MAX), "level {level}: {}", context.sizeof());
        }
    }
}
