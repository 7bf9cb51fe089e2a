//! Tests that batches of any decompressed size are read and rewritten within the budget.

use super::*;
use crate::batch::{BatchBuilder, Record, legacy};
use crate::compression::{Compression, compress};
use ottla_base::work_memory::{self, Budget};
use proptest::prelude::*;
use std::io::Write;
use std::ops::ControlFlow;

const MIB: usize = 1 << 20;
const CODECS: [Compression; 4] = [Compression::Gzip(1), Compression::Snappy, Compression::Lz4(9), Compression::Zstd(1)];

/// Copies a batch record by record. Also returns each record's key and metadata, from a walk of its own.
fn copied(batch: &[u8], whole_bytes_max: usize) -> Result<(Vec<u8>, Vec<(Vec<u8>, RecordMeta)>), BatchError> {
    let header = BatchHeader::parse(batch)?;
    let payload = &batch[RECORDS_OFFSET..];
    let mut keys = Vec::new();
    let _ = walk(&header, payload, whole_bytes_max, |record| {
        let mut key = Vec::new();
        let meta = record.read_key(|piece| key.extend_from_slice(piece))?;
        keys.push((key, meta));
        Ok(ControlFlow::Continue(()))
    })?;
    let mut builder = BatchBuilder::new(header.base_offset);
    builder.compression(Compression::of(header.compression()?));
    let mut builder = builder.streaming(0);
    let _ = walk(&header, payload, whole_bytes_max, |record| {
        let timestamp = header.record_timestamp(record.timestamp_delta());
        builder.append(header.record_offset(record.offset_delta()), timestamp, record).map(ControlFlow::Continue)
    })?;
    Ok((builder.build()?.0.to_vec(), keys))
}

/// Replaces the payload of a batch of `count` records. The CRC is not updated.
fn with_payload(compression: Compression, count: usize, payload: &[u8]) -> Vec<u8> {
    let mut builder = BatchBuilder::new(0);
    (0..count).for_each(|_| _ = builder.compression(compression).append_kv(0, None, None));
    [&builder.build().unwrap()[..RECORDS_OFFSET], payload].concat()
}

#[test]
fn a_record_above_the_budget_is_copied_in_pieces_but_not_buffered() {
    let large = vec![7; 20 * MIB];
    for codec in CODECS {
        let mut builder = BatchBuilder::new(5);
        builder.compression(codec).append_kv(1, Some(b"a"), None);
        let headers = [("h", Some(&large[..MIB])), ("null", None)];
        builder.append(Record { timestamp: 9, key: Some(&large[..100_000]), value: Some(&large), headers: &headers });
        let batch = builder.append_kv(3, None, Some(b"z")).build().unwrap();
        let budget = Budget::new(0, 8 * MIB);
        let (copy, keys) = budget.enter(|| copied(&batch, 1000)).unwrap();
        assert!(keys == copied(&batch, usize::MAX).unwrap().1, "{codec:?}");
        let payload = |batch: &[u8]| crate::compression::decompress(codec.codec(), &batch[RECORDS_OFFSET..], 99 * MIB);
        assert!(payload(&copy).unwrap() == payload(&batch).unwrap(), "{codec:?}");
        let buffered = budget.enter(|| for_each_record::<BatchError>(&batch, usize::MAX, |_, _| Ok(())));
        assert_eq!((buffered, budget.used_bytes()), (Err(BatchError::TooLarge { limit: 8 * MIB }), 0));
    }
}

#[test]
fn a_window_or_block_is_reserved_only_as_far_as_it_is_filled() {
    let read = |size: usize, is_zstd: bool| {
        let plain = BatchBuilder::new(0).append_kv(0, None, Some(&vec![0; size])).build().unwrap();
        let batch = if is_zstd {
            let mut encoder = zstd::stream::write::Encoder::new(Vec::new(), 1).unwrap();
            encoder.set_parameter(zstd::zstd_safe::CParameter::WindowLog(27)).unwrap();
            encoder.write_all(&plain[RECORDS_OFFSET..]).unwrap();
            with_payload(Compression::Zstd(1), 1, &encoder.finish().unwrap())
        } else {
            let block = snap::raw::Encoder::new().compress_vec(&plain[RECORDS_OFFSET..]).unwrap();
            with_payload(Compression::Snappy, 1, &block)
        };
        let read = || RecordStream::new(&batch, usize::MAX).unwrap().next_meta().unwrap().is_ok();
        Budget::new(0, 8 * MIB).enter(|| work_memory::for_request(read))
    };
    for is_zstd in [true, false] {
        assert_eq!(read(7 * MIB, is_zstd), Ok(true));
        assert_eq!(read(9 * MIB, is_zstd), Err(Denied::TooLarge { limit_bytes: 8 * MIB }));
    }
}

#[test]
fn a_legacy_set_above_the_budget_is_upgraded() {
    let value = [7; 40_000];
    let set: Vec<u8> =
        (0..500).flat_map(|i| legacy::message((1, i), i, None, Some(&value), CompressionType::None)).collect();
    let mut packed = Vec::new();
    compress(Compression::Gzip(1), &set, &mut packed).unwrap();
    let outer = legacy::message((1, 1499), 499, None, Some(&packed), CompressionType::Gzip);
    let mut offsets = Vec::new();
    let read = Budget::new(0, 2 * MIB).enter(|| {
        for_each_record::<BatchError>(&outer, usize::MAX, |header, record| {
            offsets.extend((record.value == Some(&value)).then(|| header.record_offset(record.offset_delta)));
            Ok(())
        })
    });
    assert_eq!((read, offsets), (Ok(()), (1000..1500).collect()));
}

proptest! {
    #[test]
    fn records_in_pieces_are_accepted_exactly_when_whole_records_are(
        fields in proptest::collection::vec(proptest::option::of(proptest::collection::vec(any::<u8>(), 0..5)), 6),
        change in proptest::option::of((any::<usize>(), any::<u8>())),
    ) {
        let mut builder = BatchBuilder::new(0);
        for record in fields.chunks(3) {
            let headers = [("h", record[2].as_deref())];
            builder.append(Record { timestamp: 1, key: record[0].as_deref(), value: record[1].as_deref(), headers: &headers });
        }
        let mut plain = builder.build().unwrap()[RECORDS_OFFSET..].to_vec();
        if let Some((at, byte)) = change {
            let at = at % plain.len();
            plain[at] = byte;
        }
        let mut packed = Vec::new();
        compress(Compression::Snappy, &plain, &mut packed).unwrap();
        let batch = with_payload(Compression::Snappy, 2, &packed);
        let keys = |whole_bytes_max| copied(&batch, whole_bytes_max).and_then(|(copy, _)| copied(&copy, 99)).ok();
        prop_assert_eq!(keys(0).map(|it| it.1), keys(99).map(|it| it.1));
        let header = BatchHeader::parse(&batch).unwrap();
        let skipped = walk(&header, &packed, 0, |_| Ok(ControlFlow::Continue(())));
        prop_assert_eq!(skipped.is_ok(), for_each_record::<BatchError>(&batch, 999, |_, _| Ok(())).is_ok());
    }
}
