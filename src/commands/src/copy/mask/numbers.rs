//! Pseudonyms of numbers.
//!
//! A hash that is cut to 32 bits collides within about 65,000 ids, which would merge the keys of a compacted topic.
//! So an integer is permuted among those that have as many digits and fit the same types. The result does not depend on
//! the field's type, so an `int` still joins a `long`.

/// A keyed hash of the concatenated parts.
pub(super) type Hash<'a> = &'a dyn Fn(&[&[u8]]) -> u128;

/// The value bits of the integer types, and of the integers that a double holds exactly.
const TYPE_BITS: [u32; 5] = [31, 32, 53, 63, 64];
/// The most digits that always fit in 127 bits.
const PERMUTED_DIGITS_MAX: usize = 38;
const ROUNDS: u8 = 10;

/// Masks a number such as `-12.50`. Returns `None` for other text, including numbers with leading zeros.
pub(super) fn decimal(hash: Hash<'_>, text: &str) -> Option<String> {
    let (sign, unsigned) = text.split_at(usize::from(text.starts_with('-')));
    let (whole, places) = unsigned.split_once('.').map_or((unsigned, None), |(whole, places)| (whole, Some(places)));
    let is_digits = |text: &str| !text.is_empty() && text.bytes().all(|byte| byte.is_ascii_digit());
    if !is_digits(whole) || !places.is_none_or(is_digits) || (whole.len() > 1 && whole.starts_with('0')) {
        return None;
    }
    let mut masked = sign.to_owned() + &digits(hash, whole, !sign.is_empty());
    if let Some(places) = places {
        // Trailing zeros are kept, so that 12.5 still equals 12.50. In reverse, the other places form an integer.
        let significant = places.trim_end_matches('0');
        let tweak = hash(&[b"whole", whole.as_bytes()]).to_be_bytes();
        let tweaked = |parts: &[&[u8]]| hash(&[b"places", &tweak, &parts.concat()]);
        // Below 1, leading zeros are kept and none is added, because the precision of a decimal depends on them.
        let inner = if whole == "0" { significant.trim_start_matches('0') } else { significant };
        let mut reversed = digits(&tweaked, &String::from_iter(inner.chars().rev()), false);
        while whole == "0" && reversed.ends_with('0') {
            reversed = digits(&tweaked, &reversed, false);
        }
        masked.push('.');
        masked += &significant[..significant.len() - inner.len()];
        masked.extend(reversed.chars().rev());
        masked += &places[significant.len()..];
    }
    Some(masked)
}

fn digits(hash: Hash<'_>, digits: &str, is_negative: bool) -> String {
    match digits.parse() {
        Ok(value) if digits.len() <= PERMUTED_DIGITS_MAX => magnitude(hash, value, is_negative).to_string(),
        _ => {
            let seed = hash(&[b"long", digits.as_bytes()]).to_be_bytes();
            let digit = |index: u64| char::from(b'1' + (hash(&[b"digit", &seed, &index.to_be_bytes()]) % 9) as u8);
            (0..digits.len() as u64).map(digit).collect()
        }
    }
}

/// Masks the absolute value of an integer of at most 38 digits.
pub(super) fn magnitude(hash: Hash<'_>, value: u128, is_negative: bool) -> u128 {
    // Protobuf does not write a zero, so it must stay zero in every format.
    let Some(exponent) = value.checked_ilog10() else { return 0 };
    let mut start = 10u128.pow(exponent);
    let mut end = start * 10;
    for limit in TYPE_BITS.map(|bits| (1 << bits) + u128::from(is_negative)) {
        if value < limit {
            end = end.min(limit);
        } else {
            start = start.max(limit);
        }
    }
    start + permute(hash, value - start, end - start)
}

/// Maps `0..size` onto itself. Precondition: `value` is in that range.
pub(super) fn permute(hash: Hash<'_>, value: u128, size: u128) -> u128 {
    // Taking the successor in a secret order ensures that no number is its own pseudonym.
    let order = Order { hash, size, side: size.isqrt() + 1 };
    let rank = order.walk(value, Order::forward);
    order.walk((rank + 1) % size, Order::backward)
}

/// A permutation of `0..size`: a Feistel network on a square that covers the range, with cycle walking.
struct Order<'a> {
    hash: Hash<'a>,
    size: u128,
    side: u128,
}

impl Order<'_> {
    /// Steps until the value is in range again. This ends because a permutation returns to where it started.
    fn walk(&self, mut value: u128, step: fn(&Self, u128) -> u128) -> u128 {
        loop {
            value = step(self, value);
            if value < self.size {
                return value;
            }
        }
    }

    fn forward(&self, value: u128) -> u128 {
        (0..ROUNDS).fold(value, |value, round| {
            let (left, right) = (value / self.side, value % self.side);
            right * self.side + (left + self.shift(round, right)) % self.side
        })
    }

    fn backward(&self, value: u128) -> u128 {
        (0..ROUNDS).rev().fold(value, |value, round| {
            let (left, right) = (value / self.side, value % self.side);
            (right + self.side - self.shift(round, left)) % self.side * self.side + left
        })
    }

    fn shift(&self, round: u8, half: u128) -> u128 {
        (self.hash)(&[b"round", &[round], &self.size.to_be_bytes(), &half.to_be_bytes()]) % self.side
    }
}
