//! A segment's `.rsm-manifest`: where its indexes are in `.indexes`, and how its `.log` is split into chunks.

use crate::{Error, Result};
use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use bytes::Buf;
use ottla_base::ids::uuid_to_text;
use ottla_storage::remote_log::RemoteSegment;
use serde_json::{Map, Value, json};
use std::ops::Range;

/// The number of 2 KiB chunks in the largest segment.
const CHUNKS_MAX: usize = 1 << 20;
const INDEX_BYTES_MAX: u64 = 256 << 20;

/// The indexes of a segment, in their order in `.indexes`.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub enum Index {
    Offset,
    Time,
    ProducerSnapshot,
    LeaderEpochs,
    Transactions,
}

const INDEX_NAMES: [&str; 5] = ["offset", "timestamp", "producerSnapshot", "leaderEpoch", "transaction"];

#[derive(Debug, PartialEq, Eq)]
pub struct Manifest {
    /// The uncompressed size of each chunk but the last.
    pub(crate) chunk_size: u64,
    /// If the chunks are compressed: where each begins in the object, and where the last one ends.
    pub(crate) compressed: Option<Vec<u64>>,
    /// The range of each [`Index`] in `.indexes`.
    pub(crate) indexes: [Range<u64>; 5],
    /// The CRC-32C of each index, if Ottla wrote the segment. Aiven's plugin ignores this part of the manifest.
    pub(crate) checksums: Option<[u32; 5]>,
}

impl Manifest {
    /// Returns roughly the memory that the manifest takes.
    pub fn size(&self) -> usize {
        size_of::<Manifest>() + 8 * self.compressed.as_ref().map_or(0, Vec::len)
    }

    /// Returns the unit in which the segment is read: the size of its chunks if they are compressed, else 1.
    pub fn chunk_bytes(&self) -> u64 {
        if self.compressed.is_some() { self.chunk_size } else { 1 }
    }

    pub(crate) fn encode(&self, segment: &RemoteSegment) -> Result<Vec<u8>> {
        let chunk = self.chunk_size;
        let size = segment.size;
        let chunks = match &self.compressed {
            None => json!({
                "type": "fixed", "originalChunkSize": chunk, "originalFileSize": size, "transformedChunkSize": chunk,
                "finalTransformedChunkSize": size - size.saturating_sub(1) / chunk * chunk,
            }),
            Some(bounds) => {
                let sizes: Vec<u32> = bounds.windows(2).map(|pair| (pair[1] - pair[0]) as u32).collect();
                let packed = STANDARD.encode(zstd::bulk::compress(&pack(&sizes), 0)?);
                json!({
                    "type": "variable", "originalChunkSize": chunk, "originalFileSize": size,
                    "transformedChunks": packed,
                })
            }
        };
        let index = |(name, range): (&&str, &Range<u64>)| {
            let is_absent = *name == "transaction" && range.is_empty();
            let place = (!is_absent).then(|| json!({ "position": range.start, "size": range.end - range.start }));
            ((*name).to_owned(), json!(place))
        };
        let key = &segment.key;
        let epochs: Map<_, _> =
            segment.epochs.iter().map(|it| (it.epoch.to_string(), json!(it.start_offset))).collect();
        let manifest = json!({
            "version": "1",
            "chunkIndex": chunks,
            "segmentIndexes": INDEX_NAMES.iter().zip(&self.indexes).map(index).collect::<Map<_, _>>(),
            "compression": self.compressed.is_some(),
            "remoteLogSegmentMetadata": {
                "remoteLogSegmentId": {
                    "topicIdPartition": {
                        "topicId": uuid_to_text(key.topic_id),
                        "topicPartition": { "topic": &*key.topic, "partition": key.partition },
                    },
                    "id": uuid_to_text(key.id),
                },
                "startOffset": segment.offsets.start, "endOffset": segment.offsets.end - 1,
                "maxTimestampMs": segment.max_timestamp, "brokerId": segment.broker_id,
                "eventTimestampMs": segment.event_timestamp, "segmentLeaderEpochs": epochs,
                "txnIdxEmpty": segment.has_no_aborts, "indexChecksums": self.checksums,
            },
        });
        Ok(serde_json::to_vec(&manifest)?)
    }

    pub(crate) fn decode(bytes: &[u8], segment: &RemoteSegment) -> Result<Manifest> {
        let json: Value = serde_json::from_slice(bytes)?;
        if !json["encryption"].is_null() {
            return Err(Error("the segment is encrypted, which this broker cannot read".to_owned()));
        }
        let id = json["remoteLogSegmentMetadata"]["remoteLogSegmentId"]["id"].as_str();
        let is_own = id.is_none_or(|id| id == uuid_to_text(segment.key.id))
            && json["chunkIndex"]["originalFileSize"].as_u64() == Some(segment.size);
        let read = Manifest::read(&json, segment.size).filter(|_| is_own && json["version"] == "1");
        read.ok_or_else(|| Error("its manifest is corrupt, or belongs to another segment".to_owned()))
    }

    fn read(json: &Value, size: u64) -> Option<Manifest> {
        let number = |value: &Value| value.as_u64().filter(|number| *number <= u32::MAX.into());
        let chunks = &json["chunkIndex"];
        let chunk_size = number(&chunks["originalChunkSize"]).filter(|size| *size > 0)?;
        let mut compressed = None;
        if json["compression"].as_bool()? && size > 0 {
            let packed = STANDARD.decode(chunks["transformedChunks"].as_str()?).ok()?;
            let count = usize::try_from(size.div_ceil(chunk_size)).ok().filter(|count| *count <= CHUNKS_MAX)?;
            let sizes = unpack(&zstd::bulk::decompress(&packed, 4 * count + 16).ok()?, count)?;
            let bound = zstd::zstd_safe::compress_bound(chunk_size.min(size) as usize) as u64;
            let mut bounds = vec![0];
            for size in sizes {
                bounds.push(bounds.last()? + Some(size).filter(|size| *size <= bound)?);
            }
            compressed = Some(bounds);
        }
        let mut indexes: [Range<u64>; 5] = Default::default();
        for (name, range) in INDEX_NAMES.iter().zip(&mut indexes) {
            let index = json["segmentIndexes"].get(name)?;
            if !index.is_null() {
                let position = number(&index["position"])?;
                *range = position..position + number(&index["size"]).filter(|size| *size <= INDEX_BYTES_MAX)?;
            }
        }
        let checksums = serde_json::from_value(json["remoteLogSegmentMetadata"]["indexChecksums"].clone()).ok()?;
        Some(Manifest { chunk_size, compressed, indexes, checksums })
    }
}

/// Encodes chunk sizes as Aiven's plugin does. The count comes first, and the last size comes last. The other sizes are
/// stored as their minimum, followed by each one's difference from it in as few bytes as possible.
fn pack(sizes: &[u32]) -> Vec<u8> {
    let mut out = (sizes.len() as u32).to_be_bytes().to_vec();
    let Some((last, others)) = sizes.split_last() else { return out };
    if let (Some(least), Some(most)) = (others.iter().min(), others.iter().max()) {
        let unused = ((most - least).leading_zeros() as usize / 8).min(3);
        out.extend(least.to_be_bytes());
        out.push(4 - unused as u8);
        others.iter().for_each(|size| out.extend(&(size - least).to_be_bytes()[unused..]));
    }
    out.extend(last.to_be_bytes());
    out
}

fn unpack(mut bytes: &[u8], count: usize) -> Option<Vec<u64>> {
    let mut sizes = Vec::new();
    if bytes.try_get_u32().ok()? as usize != count {
        return None;
    }
    if count > 1 {
        let least = bytes.try_get_u32().ok()?;
        let width = bytes.try_get_u8().ok().filter(|width| *width <= 4)?;
        for _ in 1..count {
            sizes.push(u64::from(least) + bytes.try_get_uint(width.into()).ok()?);
        }
    }
    sizes.push(bytes.try_get_u32().ok()?.into());
    Some(sizes)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn sizes_of_chunks_are_packed_as_by_aivens_plugin() {
        let theirs =
            zstd::bulk::decompress(&STANDARD.decode("KLUv/SAQgQAAAAAABAAABT4BDAAvAAAEUA==").unwrap(), 99).unwrap();
        assert_eq!(pack(&[1354, 1342, 1389, 1104]), theirs);
        assert_eq!(unpack(&theirs, 4).unwrap(), [1354, 1342, 1389, 1104]);
        for sizes in [&[7][..], &[7, 7, 1], &[1, 70_000, 3], &[0, 1 << 30, 3]] {
            assert!(unpack(&pack(sizes), sizes.len()).unwrap().into_iter().eq(sizes.iter().map(|it| u64::from(*it))));
        }
    }
}
