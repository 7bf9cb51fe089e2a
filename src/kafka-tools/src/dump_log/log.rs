//! Dumps log segments and metadata snapshots, with one line per batch and optionally one per record.

use super::decoders::{self, Decoder};
use super::segment::{Batch, Segment, invalid_record, optional_long};
use super::{Finding, Findings, base_offset, file_name, stem};
use crate::failure::{Exception, Failure, Outcome};
use crate::jopt::Options;
use crate::{jdk, output};
use ottla_record::batch::{BatchHeader, RecordView, TimestampType, increment_sequence, verify_stored_crc};
use ottla_record::compression::CompressionType;

pub(super) fn dump(path: &str, options: &Options, findings: &mut Findings) -> Outcome {
    let layout = Layout { decoder: Decoder::of(options)?, has_metadata: !options.has("skip-record-metadata") };
    let is_deep = layout.decoder.is_some() || options.has("deep-iteration");
    let bytes_max = options.number("max-bytes")?.unwrap_or(i32::MAX);
    outln!("{}", title(path)?);
    let segment = Segment::open(path)?;
    let negative = |_| Exception::illegal_argument(format!("Invalid size: {bytes_max} in read from {path}"));
    let end = u64::try_from(bytes_max).map_err(negative)?;
    let (mut position, mut last_offset) = (0, -1_i64);
    while let Some(batch) = segment.batch_at(position, end)? {
        print(batch_line(&batch, position)?)?;
        position += batch.bytes.len() as u64;
        if !is_deep {
            continue;
        }
        batch.for_each(&mut |base, record| {
            let offset = base.record_offset(record.offset_delta);
            if offset != last_offset.wrapping_add(1) {
                findings.add(Finding::Gap, path, (last_offset, offset));
            }
            last_offset = offset;
            layout.print_record(&batch, base, &record)
        })?;
    }
    if position < segment.size && bytes_max == i32::MAX {
        outln!("Found {} invalid bytes at the end of {}", segment.size - position, file_name(path));
    }
    Ok(())
}

/// Prints a line. Exits when standard output is closed, so that `| head` does not wait for a large file.
fn print(line: String) -> Outcome {
    if output::write((line + "\n").as_bytes()) { Ok(()) } else { Err(Failure::Exit(0)) }
}

fn title(path: &str) -> Result<String, Exception> {
    if path.ends_with(".log") {
        return Ok(format!("Log starting offset: {}", base_offset(path)?));
    }
    if file_name(path) == "bootstrap.checkpoint" {
        return Ok("KRaft bootstrap snapshot".to_owned());
    }
    let (offset, epoch) = stem(path).split_once('-').unwrap_or((stem(path), ""));
    Ok(format!("Snapshot end offset: {}, epoch: {}", jdk::number::<i64>(offset)?, jdk::number::<i32>(epoch)?))
}

fn batch_line(Batch { header, bytes }: &Batch, position: u64) -> Outcome<String> {
    let BatchHeader { max_timestamp, magic, crc, .. } = header;
    Ok(format!(
        "{} position: {position} {}: {max_timestamp} size: {} magic: {magic} compresscodec: {} crc: {crc} isvalid: {}",
        if header.is_legacy() { format!("offset: {}", header.last_offset()) } else { of_magic_2(header) },
        timestamp_type(header),
        bytes.len(),
        header.compression()?.name(),
        verify_stored_crc(bytes).is_ok()
    ))
}

fn of_magic_2(header: &BatchHeader) -> String {
    let BatchHeader { base_offset, record_count, base_sequence, producer_id, producer_epoch, .. } = header;
    format!(
        "baseOffset: {base_offset} lastOffset: {} count: {record_count} baseSequence: {base_sequence} lastSequence: {} \
         producerId: {producer_id} producerEpoch: {producer_epoch} partitionLeaderEpoch: {} isTransactional: {} \
         isControl: {} deleteHorizonMs: {}",
        header.last_offset(),
        header.last_sequence(),
        header.partition_leader_epoch,
        header.is_transactional(),
        header.is_control(),
        optional_long(header.delete_horizon_ms())
    )
}

fn timestamp_type(header: &BatchHeader) -> &'static str {
    match header.timestamp_type() {
        _ if header.magic == 0 => "NoTimestampType",
        TimestampType::CreateTime => "CreateTime",
        TimestampType::LogAppendTime => "LogAppendTime",
    }
}

/// Selects which parts of a record are printed.
struct Layout {
    has_metadata: bool,
    decoder: Option<Decoder>,
}

impl Layout {
    fn print_record(&self, batch: &Batch, base: &BatchHeader, record: &RecordView<'_>) -> Outcome {
        let mut line = if self.has_metadata { record_metadata(batch, base, record)? } else { String::new() };
        if let Some(decoder) = self.decoder.as_ref().filter(|_| !base.is_control()) {
            // On an error, print the start of the line to identify the record.
            let texts =
                decoder.decode(base.record_offset(record.offset_delta), record).inspect_err(|_| out!("{line}"))?;
            for (label, text) in ["key", "payload"].into_iter().zip(texts) {
                let start = if line.is_empty() { "|" } else { "" };
                line.extend(text.map(|text| format!("{start} {label}: {text}")));
            }
        }
        print(line)
    }
}

fn record_metadata(batch: &Batch, base: &BatchHeader, record: &RecordView<'_>) -> Result<String, Exception> {
    let (offset, time) = (base.record_offset(record.offset_delta), base.record_timestamp(record.timestamp_delta));
    let [key, value] = [record.key, record.value].map(|bytes| bytes.map_or(-1, |bytes| bytes.len() as i64));
    let mut line =
        format!("| offset: {offset} {}: {time} keySize: {key} valueSize: {value}", timestamp_type(&batch.header));
    if !batch.header.is_legacy() {
        let sequence =
            if base.base_sequence < 0 { -1 } else { increment_sequence(base.base_sequence, record.offset_delta) };
        let keys = jdk::join(record.headers().map(|(key, _)| String::from_utf8_lossy(key)), ",");
        line += &format!(" sequence: {sequence} headerKeys: [{keys}]");
    } else if batch.header.compression() == Ok(CompressionType::None) {
        // Only uncompressed messages show a checksum, because decompression discards those of the inner messages.
        line += &format!(" isValid: {} crc: {}", verify_stored_crc(&batch.bytes).is_ok(), batch.header.crc);
    }
    if base.is_control() {
        line += &decoders::control(record).map_err(|error| invalid_record(&error))?;
    }
    Ok(line)
}
