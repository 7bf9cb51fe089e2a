//! Zigzag numbers, in which small magnitudes have few bits: Avro's `int` and `long`, and Protobuf's `sint`.

use prost::encoding::encode_varint;

pub(crate) fn encode(number: i64) -> u64 {
    ((number << 1) ^ (number >> 63)) as u64
}

pub(crate) fn decode(bits: u64) -> i64 {
    (bits >> 1) as i64 ^ -((bits & 1) as i64)
}

/// Writes an Avro number.
pub(crate) fn write(number: i64, out: &mut Vec<u8>) {
    encode_varint(encode(number), out);
}

/// Reads an Avro number, or returns `None` if it has more than 10 bytes. As in Java, bits beyond 64 are ignored.
pub(crate) fn read<E>(mut next_byte: impl FnMut() -> Result<[u8; 1], E>) -> Result<Option<i64>, E> {
    let mut bits = 0u64;
    for shift in (0..64).step_by(7) {
        let [byte] = next_byte()?;
        bits |= u64::from(byte & 0x7f) << shift;
        if byte < 0x80 {
            return Ok(Some(decode(bits)));
        }
    }
    Ok(None)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn read_all(bytes: &[u8]) -> Result<Option<i64>, ()> {
        let mut bytes = bytes.iter();
        read(|| bytes.next().map(|byte| [*byte]).ok_or(()))
    }

    #[test]
    fn a_number_has_at_most_ten_bytes() {
        for number in [0, -1, 64, i64::MAX, i64::MIN] {
            let mut bytes = Vec::new();
            write(number, &mut bytes);
            assert_eq!((read_all(&bytes), read_all(&bytes[..bytes.len() - 1])), (Ok(Some(number)), Err(())));
        }
        assert_eq!(read_all(&[&[0xff; 9][..], &[0x7f]].concat()), Ok(Some(i64::MIN)));
        assert_eq!(read_all(&[0xff; 11]), Ok(None));
    }
}
