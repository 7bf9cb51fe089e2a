//! The unscaled value of a decimal, which Avro, Kafka Connect and Confluent's Protobuf type store in big-endian two's
//! complement.
//!
//! Converting between bytes and digits takes quadratic time, so the length is checked first.

use std::fmt::Write;

use crate::decimal::Decimal;

/// The most digits of a decimal, and also the most places. PostgreSQL's largest precision is half of this.
pub(crate) const DIGITS_MAX: usize = 2000;
const DIGITS_PER_LIMB: usize = 9;
const DECIMAL_BASE: u64 = 1_000_000_000;
const BINARY_BASE: u64 = 1 << 32;

#[derive(Debug, PartialEq, Eq)]
pub(crate) struct Unscaled {
    is_negative: bool,
    /// At most [`DIGITS_MAX`] digits, without leading zeros. Zero has none.
    digits: String,
}

impl Unscaled {
    /// Returns `None` if the number has more than `scale` places, or then has too many digits.
    pub(crate) fn of(number: &Decimal, scale: usize) -> Option<Unscaled> {
        let length = number.precision_at(scale).filter(|length| *length <= DIGITS_MAX)?;
        Some(Unscaled { is_negative: number.is_negative, digits: format!("{:0<length$}", number.digits) })
    }

    /// Reads the digits of a number such as `-12.50`, and ignores its point.
    pub(crate) fn of_digits(text: &str) -> Option<Unscaled> {
        Unscaled::of(&Decimal::parse(&text.replace('.', ""))?, 0)
    }

    /// Returns `None` if the value has too many digits.
    pub(crate) fn of_bytes(bytes: &[u8]) -> Option<Unscaled> {
        // A byte holds more than two digits.
        let mut bytes = Some(significant(bytes)).filter(|it| it.len() <= DIGITS_MAX / 2)?.to_vec();
        let is_negative = bytes.first().is_some_and(|first| *first >= 0x80);
        if is_negative {
            negate(&mut bytes);
        }
        let limb = |chunk: &[u8]| chunk.iter().fold(0, |limb, byte| limb << 8 | u64::from(*byte));
        let mut digits = String::new();
        for limb in rebase::<BINARY_BASE, DECIMAL_BASE>(bytes.rchunks(4).rev().map(limb)) {
            let width = if digits.is_empty() { 0 } else { DIGITS_PER_LIMB };
            _ = write!(digits, "{limb:0width$}");
        }
        (digits.len() <= DIGITS_MAX).then_some(Unscaled { is_negative, digits })
    }

    pub(crate) fn precision(&self) -> usize {
        self.digits.len()
    }

    /// Returns `size` bytes, or else as few as possible. Returns `None` if the value needs more than `size`.
    pub(crate) fn bytes(&self, size: Option<usize>) -> Option<Vec<u8>> {
        let limb = |chunk: &[u8]| chunk.iter().fold(0, |limb, digit| limb * 10 + u64::from(digit - b'0'));
        let limbs =
            rebase::<DECIMAL_BASE, BINARY_BASE>(self.digits.as_bytes().rchunks(DIGITS_PER_LIMB).rev().map(limb));
        // The first byte is for the sign.
        let mut bytes = Vec::from_iter([0].into_iter().chain(limbs.flat_map(u32::to_be_bytes)));
        if self.is_negative {
            negate(&mut bytes);
        }
        let needed = significant(&bytes);
        let padding = size.unwrap_or(needed.len()).checked_sub(needed.len())?;
        Some([&vec![bytes[0]; padding], needed].concat())
    }

    /// Prints the value with `scale` places. Precondition: `scale` is at most [`DIGITS_MAX`].
    pub(crate) fn text(&self, scale: usize) -> String {
        let digits = format!("{:0>1$}", self.digits, scale + 1);
        let (whole, places) = digits.split_at(digits.len() - scale);
        [if self.is_negative { "-" } else { "" }, whole, if scale > 0 { "." } else { "" }, places].concat()
    }
}

/// Removes the leading bytes that only repeat the sign.
pub(crate) fn significant(mut bytes: &[u8]) -> &[u8] {
    while let [0, ..0x80, ..] | [0xff, 0x80..=0xff, ..] = bytes {
        bytes = &bytes[1..];
    }
    bytes
}

fn negate(bytes: &mut [u8]) {
    let mut carry = true;
    for byte in bytes.iter_mut().rev() {
        (*byte, carry) = (!*byte).overflowing_add(carry.into());
    }
}

/// Converts a number to another base. Both have the most significant limb first, and the result no leading zeros.
fn rebase<const FROM: u64, const TO: u64>(limbs: impl Iterator<Item = u64>) -> impl Iterator<Item = u32> {
    let mut result = Vec::<u32>::new();
    for mut carry in limbs {
        for limb in &mut result {
            carry += u64::from(*limb) * FROM;
            (*limb, carry) = ((carry % TO) as u32, carry / TO);
        }
        while carry > 0 {
            result.push((carry % TO) as u32);
            carry /= TO;
        }
    }
    result.into_iter().rev()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn values_agree_with_those_of_i128() {
        let powers = (0..127).map(|bits| 1i128 << bits).chain((0..39).map(|zeros| 10i128.pow(zeros)));
        for value in powers.flat_map(|power| [power - 1, power, -power, -power - 1]).chain([i128::MIN, i128::MAX]) {
            let unscaled = Unscaled::of_bytes(&value.to_be_bytes()).unwrap();
            assert_eq!(unscaled.text(0), value.to_string());
            assert_eq!(Unscaled::of_digits(&value.to_string()).as_ref(), Some(&unscaled));
            assert_eq!(unscaled.bytes(Some(16)).unwrap(), value.to_be_bytes());
            let sign_bits = if value < 0 { value.leading_ones() } else { value.leading_zeros() };
            let needed = (129 - sign_bits as usize).div_ceil(8);
            assert_eq!((unscaled.bytes(None).unwrap().len(), unscaled.bytes(Some(needed - 1))), (needed, None));
        }
    }

    #[test]
    fn values_beyond_128_bits_are_converted_up_to_the_limit() {
        let power = [&[0xff][..], &[0; 32]].concat();
        let digits = "-115792089237316195423570985008687907853269984665640564039457584007913129639936";
        assert_eq!(Unscaled::of_bytes(&power).unwrap().text(0), digits);
        assert_eq!(Unscaled::of_digits(digits).unwrap().bytes(None).unwrap(), power);
        for sign in ["", "-"] {
            let largest = Unscaled::of_digits(&format!("{sign}{}", "9".repeat(DIGITS_MAX))).unwrap();
            assert_eq!(Unscaled::of_bytes(&largest.bytes(Some(100_000)).unwrap()), Some(largest));
        }
        assert_eq!(Unscaled::of_digits(&"9".repeat(DIGITS_MAX + 1)), None);
        assert_eq!([Unscaled::of_bytes(&[0x7f; 831]), Unscaled::of_bytes(&vec![1; 1 << 20])], [None, None]);
    }
}
