//! Decimal numbers, exact at any size: 9007199254740993 is not 9007199254740992, and 0.3 is a multiple of 0.1.

use std::cmp::Ordering;
use std::fmt;

pub(crate) const DIGITS_MAX: usize = 1000;
const EXPONENT_MAX: u64 = 999_999_999;

/// Returns a JSON number as Java's `BigDecimal` prints it, with all its digits, or `None` if it exceeds the limits.
/// Unlike there, a zero keeps its sign, because -0.0 is another double than 0.0.
pub(crate) fn stored(text: &str) -> Option<String> {
    let (is_negative, digits, exponent) = parts(text)?;
    let is_within =
        digits.len() <= DIGITS_MAX && (exponent + digits.len().max(1) as i64).unsigned_abs() <= EXPONENT_MAX;
    is_within.then(|| spelled(is_negative, &digits, exponent))
}

/// Returns the sign, the digits without leading zeros, and the power of ten of the last digit.
fn parts(text: &str) -> Option<(bool, String, i64)> {
    let (mantissa, exponent) = text.split_once(['e', 'E']).unwrap_or((text, "0"));
    let (whole, fraction) = mantissa.split_once('.').unwrap_or((mantissa, ""));
    let digits: String =
        whole.chars().chain(fraction.chars()).skip_while(|letter| matches!(letter, '-' | '0')).collect();
    let exponent = i64::from(exponent.parse::<i32>().ok()?) - fraction.len() as i64;
    Some((text.starts_with('-'), digits, exponent))
}

fn spelled(is_negative: bool, digits: &str, exponent: i64) -> String {
    let sign = if is_negative { "-" } else { "" };
    let digits = if digits.is_empty() { "0" } else { digits };
    let before_point = digits.len() as i64 + exponent;
    if exponent == 0 {
        format!("{sign}{digits}")
    } else if exponent > 0 || before_point < -5 {
        let (first, rest) = digits.split_at(1);
        format!("{sign}{first}{}{rest}E{:+}", if rest.is_empty() { "" } else { "." }, before_point - 1)
    } else if before_point > 0 {
        let (whole, fraction) = digits.split_at(before_point as usize);
        format!("{sign}{whole}.{fraction}")
    } else {
        format!("{sign}0.{}{digits}", "0".repeat(-before_point as usize))
    }
}

/// `digits` times ten to the `exponent`. The digits neither begin nor end with a zero; zero has none.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash)]
pub struct Decimal {
    pub(crate) is_negative: bool,
    pub(crate) digits: String,
    exponent: i64,
}

impl Decimal {
    /// Parses a JSON number in its stored form.
    pub(crate) fn of(text: &str) -> Decimal {
        let (is_negative, all, exponent) = parts(text).unwrap_or_default();
        match all.trim_end_matches('0') {
            "" => Decimal::default(),
            digits => Decimal {
                is_negative,
                digits: digits.to_owned(),
                exponent: exponent + (all.len() - digits.len()) as i64,
            },
        }
    }

    /// Parses a number as people write it. Unlike in JSON, it may begin with a plus or with zeros, and end with a point.
    pub fn parse(text: &str) -> Option<Decimal> {
        let (mantissa, exponent) = text.split_once(['e', 'E']).unwrap_or((text, "0"));
        let unsigned = mantissa.strip_prefix(['+', '-']).unwrap_or(mantissa);
        let (whole, places) = unsigned.split_once('.').unwrap_or((unsigned, ""));
        let has_digits = !whole.is_empty() && whole.bytes().chain(places.bytes()).all(|byte| byte.is_ascii_digit());
        (has_digits && exponent.parse::<i32>().is_ok()).then(|| Decimal::of(text.trim_start_matches('+')))
    }

    /// Returns the number of significant digits if there are `scale` places, or `None` if the number needs more places.
    pub(crate) fn precision_at(&self, scale: usize) -> Option<usize> {
        let zeros = usize::try_from(self.exponent + scale as i64).ok()?;
        Some(if self.digits.is_empty() { 0 } else { self.digits.len() + zeros })
    }

    pub(crate) fn is_integer(&self) -> bool {
        self.exponent >= 0
    }

    /// Returns the cost of a calculation with this number.
    pub(crate) fn steps(&self) -> usize {
        1 + self.digits.len() / 16
    }

    /// Returns the number as a count, capped at `u64::MAX`, or `None` if it is negative or has a fraction.
    pub(crate) fn count(&self) -> Option<u64> {
        let exact = || {
            let power = 10u64.checked_pow(self.exponent.try_into().ok()?)?;
            if self.digits.is_empty() { Some(0) } else { self.digits.parse::<u64>().ok()?.checked_mul(power) }
        };
        (self.is_integer() && !self.is_negative).then(|| exact().unwrap_or(u64::MAX))
    }

    /// Returns whether this number is a multiple of `divisor`. If the divisor has more than 19 digits, only its
    /// multiples by powers of ten are recognised.
    pub(crate) fn is_multiple_of(&self, divisor: &Decimal) -> bool {
        if self.digits.is_empty() || self.exponent < divisor.exponent {
            return self.digits.is_empty();
        }
        let Ok(modulus) = divisor.digits.parse::<u64>() else { return self.digits == divisor.digits };
        // The modulus has fewer than 64 factors 2 or 5, so more zeros change nothing.
        let zeros = std::iter::repeat_n(b'0', (self.exponent - divisor.exponent).min(64) as usize);
        let next = |rest: u128, digit: u8| (rest * 10 + u128::from(digit - b'0')) % u128::from(modulus);
        self.digits.bytes().chain(zeros).fold(0, next) == 0
    }
}

impl Ord for Decimal {
    fn cmp(&self, other: &Decimal) -> Ordering {
        fn size(number: &Decimal) -> (bool, i64, &str) {
            (!number.digits.is_empty(), number.digits.len() as i64 + number.exponent, &number.digits)
        }
        let by_size = size(self).cmp(&size(other));
        other.is_negative.cmp(&self.is_negative).then(if self.is_negative { by_size.reverse() } else { by_size })
    }
}

impl PartialOrd for Decimal {
    fn partial_cmp(&self, other: &Decimal) -> Option<Ordering> {
        Some(self.cmp(other))
    }
}

impl fmt::Display for Decimal {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        let zeros = if (1..=20).contains(&self.exponent) { self.exponent } else { 0 };
        let digits = self.digits.clone() + &"0".repeat(zeros as usize);
        out.write_str(&spelled(self.is_negative, &digits, self.exponent - zeros))
    }
}
