//! Stores an [`IsrHistory`] in a snapshot, as a tagged field of a `NoOpRecord`.
//!
//! Kafka and earlier releases skip both the field and the record, and omit them from their own snapshots. A history is
//! therefore always as recent as the state beside it, and is covered by the CRC of its batch.

use bytes::{BufMut, Bytes, BytesMut};
use ottla_base::wire::{FLEXIBLE, Reader, Sink, Source, Tags, WireError};
use ottla_metadata::snapshot::IsrHistory;

/// The frame version, record type and record version of a `NoOpRecord`. Only its tagged fields follow.
const NO_OP_FRAME: [u8; 3] = [1, 20, 0];
/// "Ot" in ASCII. Kafka numbers its own tags from 0.
const TAG: u32 = 0x4f74;

/// Returns the value of the record that holds `history`.
pub(super) fn encode(history: &IsrHistory) -> Result<Bytes, WireError> {
    let mut tags = Tags::default();
    tags.put(TAG, true, |out| {
        out.put_uuid(history.topic_id);
        out.put_i32(history.partition);
        out.put_vec(FLEXIBLE, &history.out_of_sync, |out, (replica, since)| {
            out.put_i32(*replica);
            out.put_i32(*since);
            Ok(())
        })
    })?;
    let mut out = BytesMut::from(&NO_OP_FRAME[..]);
    tags.write(&mut out);
    Ok(out.freeze())
}

/// Returns the history in a record's value, if any. A malformed one is ignored, which can only make an election wait
/// for more replicas.
pub(super) fn decode(value: &[u8]) -> Option<IsrHistory> {
    let mut history = None;
    let read = Reader::new(value.strip_prefix(&NO_OP_FRAME)?).get_tags(|tag, r| {
        if tag == TAG {
            history = Some(IsrHistory {
                topic_id: r.get_uuid()?,
                partition: r.get_i32()?,
                out_of_sync: r.get_vec(FLEXIBLE, |r| Ok((r.get_i32()?, r.get_i32()?)))?,
            });
        }
        Ok(tag == TAG)
    });
    read.ok().and(history)
}

#[cfg(test)]
mod tests {
    use super::*;
    use ottla_base::ids::Uuid;
    use ottla_record::generated::metadata::{MetadataRecord, NoOpRecord};

    #[test]
    fn a_history_has_a_fixed_format_that_other_readers_see_as_a_no_op() {
        let history = IsrHistory { topic_id: Uuid::from_bytes([9; 16]), partition: 4, out_of_sync: vec![(2, 7)] };
        let head = [1, 20, 0, 1, 0xf4, 0x9e, 0x01, 29];
        let stored = [&head[..], &[9; 16], &[0, 0, 0, 4], &[2, 0, 0, 0, 2, 0, 0, 0, 7]].concat();
        assert_eq!(encode(&history).unwrap(), stored);
        assert_eq!(decode(&stored), Some(history));
        assert_eq!(MetadataRecord::decode_frame(&stored), Ok((NoOpRecord {}.into(), 0)));
        assert!((0..stored.len()).all(|len| decode(&stored[..len]).is_none()));
    }
}
