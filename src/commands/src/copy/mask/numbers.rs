//! Pseudonyms of numbers.
//!
//! A hash that is cut to 32 bits collides within about 65,000 ids, which would merge the keys of a compacted topic.
//! So an integer is permuted among those that have as many digits and fit the same types. The result does not depend on
//! the field's type, so an `int` still joins a `long`.

use std::sync::OnceLock;
use std::sync::atomic::{AtomicU16, Ordering};

#[derive(Clone, Copy)]
pub(super) struct Hash<'a> {
    /// A keyed hash of the concatenated parts.
    pub of: &'a dyn Fn(&[&[u8]]) -> u128,
    /// The shared tables of this hash's results. They are valid for no other hash.
    pub shifts: Option<&'a Shifts>,
}

/// The results of the round function for each range of up to nine digits. A number takes 20 hashes without them.
///
/// A table is filled as it is used, by all threads. Its entries are the shift plus one, or zero. All take under 8 MiB.
#[derive(Default)]
pub(super) struct Shifts([OnceLock<(u128, Box<[AtomicU16]>)>; 32]);

impl Shifts {
    fn table(&self, size: u128, side: u128) -> Option<&[AtomicU16]> {
        let entries = usize::from(u16::try_from(side).ok()?) * usize::from(ROUNDS);
        let new = || (size, (0..entries).map(|_| AtomicU16::new(0)).collect());
        self.0.iter().map(|slot| slot.get_or_init(new)).find(|it| it.0 == size).map(|it| &*it.1)
    }
}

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
    let mut masked = digits(hash, whole, !sign.is_empty());
    masked.insert_str(0, sign);
    if let Some(places) = places {
        // Trailing zeros are kept, so that 12.5 still equals 12.50. In reverse, the other places form an integer.
        let significant = places.trim_end_matches('0');
        let tweak = (hash.of)(&[b"whole", whole.as_bytes()]).to_be_bytes();
        let tweaked = |parts: &[&[u8]]| (hash.of)(&[b"places", &tweak, &parts.concat()]);
        let tweaked = Hash { of: &tweaked, shifts: None };
        // Below 1, leading zeros are kept and none is added, because the precision of a decimal depends on them.
        let inner = if whole == "0" { significant.trim_start_matches('0') } else { significant };
        let mut reversed = digits(tweaked, &String::from_iter(inner.chars().rev()), false);
        while whole == "0" && reversed.ends_with('0') {
            reversed = digits(tweaked, &reversed, false);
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
            let seed = (hash.of)(&[b"long", digits.as_bytes()]).to_be_bytes();
            let digit = |index: u64| char::from(b'1' + ((hash.of)(&[b"digit", &seed, &index.to_be_bytes()]) % 9) as u8);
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
    let side = size.isqrt() + 1;
    let order = Order { hash, size, side, table: hash.shifts.and_then(|it| it.table(size, side)) };
    let rank = order.walk(value, Order::forward);
    order.walk((rank + 1) % size, Order::backward)
}

/// A permutation of `0..size`: a Feistel network on a square that covers the range, with cycle walking.
struct Order<'a> {
    hash: Hash<'a>,
    size: u128,
    side: u128,
    table: Option<&'a [AtomicU16]>,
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
        let step = |(left, right): (u128, u128), round: u8| (right, self.wrapped(left + self.shift(round, right)));
        let (left, right) = (0..ROUNDS).fold((value / self.side, value % self.side), step);
        left * self.side + right
    }

    fn backward(&self, value: u128) -> u128 {
        let step =
            |(left, right): (u128, u128), round: u8| (self.wrapped(right + self.side - self.shift(round, left)), left);
        let (left, right) = (0..ROUNDS).rev().fold((value / self.side, value % self.side), step);
        left * self.side + right
    }

    /// Takes a value below twice the side modulo the side, without a slow division.
    fn wrapped(&self, value: u128) -> u128 {
        if value < self.side { value } else { value - self.side }
    }

    fn shift(&self, round: u8, half: u128) -> u128 {
        let entry = self.table.map(|table| &table[usize::from(round) * self.side as usize + half as usize]);
        if let Some(known) = entry.and_then(|it| it.load(Ordering::Relaxed).checked_sub(1)) {
            return known.into();
        }
        // One part is hashed faster than four.
        let mut input = [round; 38];
        input[..5].copy_from_slice(b"round");
        input[6..22].copy_from_slice(&self.size.to_be_bytes());
        input[22..].copy_from_slice(&half.to_be_bytes());
        let shift = (self.hash.of)(&[&input]) % self.side;
        if let Some(entry) = entry {
            entry.store(shift as u16 + 1, Ordering::Relaxed);
        }
        shift
    }
}
