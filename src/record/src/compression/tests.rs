//! Tests of round trips, size limits and corrupt input.

use super::*;
use proptest::prelude::*;

const CODECS: [Compression; 5] =
    [Compression::None, Compression::Gzip(-1), Compression::Snappy, Compression::Lz4(9), Compression::Zstd(3)];

fn packed(compression: Compression, input: &[u8]) -> Vec<u8> {
    let mut out = Vec::new();
    compress(compression, input, &mut out).expect("compresses");
    out
}

#[test]
fn round_trips_at_block_borders() {
    for codec in CODECS {
        for size in [0, 1, 32_767, 32_768, 32_769, 65_536, 65_537, 300_000] {
            let input: Vec<u8> = (0..size).map(|i: u32| (i.wrapping_mul(2_654_435_761) >> 27) as u8).collect();
            assert_eq!(
                decompress(codec.codec(), &packed(codec, &input), size as usize).expect("reads"),
                input,
                "{codec:?} {size}"
            );
        }
    }
}

#[test]
fn more_than_the_limit_is_its_own_error() {
    for codec in CODECS {
        let bomb = packed(codec, &vec![0; 5_000_000]);
        let e = decompress(codec.codec(), &bomb, 100_000).expect_err("above the limit");
        assert!(matches!(e, CompressionError::TooLarge { limit: 100_000 }), "{codec:?}: {e}");
    }
}

#[test]
fn a_truncated_stream_is_an_error() {
    for codec in CODECS.into_iter().skip(1) {
        let complete = packed(codec, b"some bytes that are not very long, but long enough to be cut somewhere");
        let e = decompress(codec.codec(), &complete[..complete.len() / 2], 1_000);
        assert!(matches!(e, Err(CompressionError::Corrupt(_))), "{codec:?}");
    }
}

#[test]
fn raw_snappy_is_read() {
    let raw = snap::raw::Encoder::new().compress_vec(b"librdkafka sends it so").expect("compresses");
    assert_eq!(decompress(CompressionType::Snappy, &raw, 100).expect("reads"), b"librdkafka sends it so");
}

#[test]
fn gzip_members_follow_each_other_and_a_tail_is_ignored() {
    let mut two = [packed(Compression::Gzip(1), b"one"), packed(Compression::Gzip(9), b"two")].concat();
    two.extend_from_slice(b"tail");
    assert_eq!(decompress(CompressionType::Gzip, &two, 100).expect("reads"), b"onetwo");
}

proptest! {
    #[test]
    fn garbage_never_panics(bytes in proptest::collection::vec(any::<u8>(), 0..300), flip in any::<usize>()) {
        for codec in CODECS {
            let _ = decompress(codec.codec(), &bytes, 10_000);
            let mut broken = packed(codec, &bytes);
            if !broken.is_empty() {
                let at = flip % broken.len();
                broken[at] ^= 1 << (flip % 8);
            }
            let _ = decompress(codec.codec(), &broken, 10_000);
        }
    }
}

#[test]
fn every_level_has_an_effect_and_reads_back() {
    // Use words of different frequencies, so that the result depends on how far each compression level searches.
    let mut seed = 7u64;
    let mut text = Vec::new();
    while text.len() < 150_000 {
        seed = seed.wrapping_mul(6_364_136_223_846_793_005).wrapping_add(1_442_695_040_888_963_407);
        let word = ((seed >> 33) % 300) * ((seed >> 48) % 100);
        text.extend_from_slice(format!("{:x} ", word * 7919).as_bytes());
    }
    let sizes = |levels: &[Compression]| -> Vec<usize> {
        let size = |level: &Compression| {
            let mut out = Vec::new();
            compress(*level, &text, &mut out).unwrap();
            assert_eq!(decompress(level.codec(), &out, text.len()).unwrap(), text, "{level:?}");
            out.len()
        };
        levels.iter().map(size).collect()
    };
    for smaller_and_smaller in [
        [Compression::Gzip(0), Compression::Gzip(1), Compression::Gzip(9)],
        // Level 9, the default, selects the fast compressor. The other levels select LZ4 HC.
        [Compression::Lz4(9), Compression::Lz4(3), Compression::Lz4(12)],
        [Compression::Zstd(-131_072), Compression::Zstd(1), Compression::Zstd(19)],
    ] {
        let sizes = sizes(&smaller_and_smaller);
        assert!(sizes.is_sorted_by(|a, b| a > b), "{smaller_and_smaller:?}: {sizes:?}");
    }
    sizes(&(1..=17).map(Compression::Lz4).collect::<Vec<_>>());
}

#[test]
fn lz4_is_framed_as_kafka_frames_it() {
    let mut out = Vec::new();
    compress(Compression::Lz4(9), &[0; 65_537], &mut out).unwrap();
    assert_eq!(out[..7], [0x04, 0x22, 0x4d, 0x18, 0x60, 0x40, 0x82]);
    let first = u32::from_le_bytes(*out[7..].first_chunk().unwrap());
    assert!(first < 1000, "64 KiB compressed: {first}");
    // The last byte is incompressible, so it is stored in a raw block. The end marker follows.
    assert_eq!(out[11 + first as usize..], [1, 0, 0, 0x80, 0, 0, 0, 0, 0]);
}
