//! Snapshots of producers' state, and indexes of aborted transactions.

use super::absolute;
use super::segment::optional_long;
use crate::failure::{Exception, Outcome};
use crate::properties;
use ottla_base::wire::{CLASSIC, Reader, Source, WireError};
use ottla_record::batch::decrement_sequence;

/// The size of the version and the checksum, which precede the checksummed data.
const SNAPSHOT_HEAD_BYTES: usize = 6;

/// Prints a producer snapshot. Corruption is reported, but does not make the tool fail.
pub(crate) fn dump_snapshot(path: &str) -> Outcome {
    let bytes = properties::read(path)?;
    let computed = crc32c::crc32c(bytes.get(SNAPSHOT_HEAD_BYTES..).unwrap_or_default());
    match snapshot(&mut Reader::new(&bytes)) {
        Ok((stored, lines)) if stored == computed => out!("{}", lines.concat()),
        Ok((stored, _)) => {
            errln!("Snapshot is corrupt (CRC is no longer valid). Stored crc: {stored}. Computed crc: {computed}")
        }
        Err(error) => errln!("Snapshot failed schema validation: {error}"),
    }
    Ok(())
}

/// Decodes a snapshot. Returns its stored checksum and one line for each producer.
fn snapshot(reader: &mut Reader<'_>) -> Result<(u32, Vec<String>), WireError> {
    match reader.get_i16()? {
        1 => Ok((reader.get_u32()?, reader.get_vec(CLASSIC, producer)?)),
        other => Err(WireError::Invalid(format!("Snapshot contained an unknown file version {other}"))),
    }
}

fn producer(reader: &mut Reader<'_>) -> Result<String, WireError> {
    let (id, epoch, sequence) = (reader.get_i64()?, reader.get_i16()?, reader.get_i32()?);
    let (offset, delta, timestamp) = (reader.get_i64()?, reader.get_i32()?, reader.get_i64()?);
    let coordinator_epoch = reader.get_i32()?;
    let transaction = optional_long(Some(reader.get_i64()?).filter(|first| *first >= 0));
    let last_batch = format!(
        " firstSequence: {} lastSequence: {sequence} lastOffset: {offset} offsetDelta: {delta} timestamp: {timestamp}",
        decrement_sequence(sequence, delta)
    );
    Ok(format!(
        "producerId: {id} producerEpoch: {epoch} coordinatorEpoch: {coordinator_epoch} currentTxnFirstOffset: \
         {transaction} lastTimestamp: {timestamp}{}\n",
        if offset < 0 { "" } else { &last_batch }
    ))
}

pub(crate) fn dump_aborted(path: &str) -> Outcome {
    let bytes = properties::read(path)?;
    let mut reader = Reader::new(&bytes);
    while let (Ok(version), [Ok(id), Ok(first), Ok(last), Ok(stable)]) =
        (reader.get_i16(), [(); 4].map(|()| reader.get_i64()))
    {
        if version != 0 {
            let message =
                format!("Unexpected aborted transaction version {version} in transaction index {}", absolute(path));
            return Err(Exception::kafka("KafkaException", message).into());
        }
        outln!("version: 0 producerId: {id} firstOffset: {first} lastOffset: {last} lastStableOffset: {stable}");
    }
    Ok(())
}
