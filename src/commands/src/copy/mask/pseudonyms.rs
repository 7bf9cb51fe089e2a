//! Derives a value's pseudonym. Its form depends on the value alone, never on the schema, so that it is the same in
//! every format. Changing a derivation breaks joins with copies that were made earlier with the same secret.

use std::net::{IpAddr, Ipv4Addr, Ipv6Addr};
use std::ops::RangeInclusive;
use std::sync::Arc;

use hmac::{Hmac, KeyInit, Mac};
use ottla_base::ids::Uuid;
use sha2::Sha256;

use super::numbers::{self, Hash, Shifts};
use super::times;

const SECONDS_PER_DAY: u32 = 86_400;
const NANOS_PER_DAY: u128 = SECONDS_PER_DAY as u128 * 1_000_000_000;
/// The whole days from 1970 until 32-bit time ends in 2038.
const DAYS: u128 = 24_855;

#[derive(Clone)]
pub(super) struct Pseudonyms {
    /// An HMAC that is already keyed with the secret. Keying it again would double the work for each hash.
    keyed: Hmac<Sha256>,
    shifts: Arc<Shifts>,
    /// Each value but 0 gives other pseudonyms of times, for a key whose usual one is taken.
    pub salt: u8,
}

impl Pseudonyms {
    pub(super) fn new(secret: &[u8]) -> Pseudonyms {
        let keyed = Hmac::new_from_slice(secret).expect("a key of HMAC may have any length");
        Pseudonyms { keyed, shifts: Arc::default(), salt: 0 }
    }

    pub(super) fn text(&self, value: &[u8]) -> String {
        if value.is_empty() {
            return String::new();
        }
        let text = str::from_utf8(value).unwrap_or_default();
        let typed = self
            .with_hash(|hash| numbers::decimal(hash, text))
            .or_else(|| self.uuid_text(text))
            .or_else(|| self.time_text(text));
        if let Some(typed) = typed {
            return typed;
        }
        let hash = self.hash(&[b"text", value]);
        let hex = hex(hash);
        let may_be_address = value.iter().all(|byte| byte.is_ascii_hexdigit() || matches!(byte, b'.' | b':'));
        match may_be_address.then(|| text.parse().ok()).flatten() {
            Some(IpAddr::V4(ip)) => Ipv4Addr::from_bits(self.permute(ip.to_bits().into(), 1 << 32) as u32).to_string(),
            Some(IpAddr::V6(_)) => Ipv6Addr::from_bits(hash).to_string(),
            _ if !text.bytes().fold(false, |has, byte| has | matches!(byte, b'@' | b':'))
                || text.contains(char::is_whitespace) =>
            {
                hex
            }
            _ if text.contains("://") => format!("https://example.com/{hex}"),
            _ if text.contains('@') => hex + "@example.com",
            _ => hex,
        }
    }

    /// Returns the pseudonym of text that has no particular form, whatever `value` looks like.
    pub(crate) fn formless(&self, value: &[u8]) -> String {
        hex(self.hash(&[b"text", value]))
    }

    pub(crate) fn integer(&self, value: i128) -> i128 {
        self.with_hash(|hash| numbers::magnitude(hash, value.unsigned_abs(), value < 0)) as i128 * value.signum()
    }

    /// Replaces a pseudonym until it is in `range`, which keeps different values different. Precondition: the original
    /// is in `range`. The permutation returns to it, so this ends.
    pub(crate) fn narrowed(&self, mut pseudonym: i64, range: &RangeInclusive<i64>) -> i64 {
        while !range.contains(&pseudonym) {
            pseudonym = self.integer(pseudonym.into()) as i64;
        }
        pseudonym
    }

    /// Returns as many bytes as `value` has.
    pub(crate) fn binary(&self, value: &[u8]) -> Vec<u8> {
        if let Some(integer) = big_endian(value) {
            return self.integer(integer).to_be_bytes()[16 - value.len()..].to_vec();
        }
        if let Ok(uuid) = value.try_into() {
            return self.uuid(u128::from_be_bytes(uuid)).to_be_bytes().to_vec();
        }
        if value.len() < 16 {
            let number = value.iter().fold(0u128, |number, byte| (number << 8) | u128::from(*byte));
            return self.permute(number, 1u128 << (8 * value.len())).to_be_bytes()[16 - value.len()..].to_vec();
        }
        let seed = self.hash(&[b"binary", value]).to_be_bytes();
        let block = |index: u64| self.hash(&[b"block", &seed, &index.to_be_bytes()]).to_be_bytes();
        (0..).flat_map(block).take(value.len()).collect()
    }

    /// Returns seconds since 1970, in a range that every client's date types can hold.
    pub(super) fn time(&self, nanos: i128) -> u32 {
        if self.salt > 0 {
            return self.hash(&[b"salted", &[self.salt], &nanos.to_be_bytes()]) as u32 >> 1;
        }
        let seconds = self.hash(&[b"time", &nanos.to_be_bytes()]) as u32 >> 1;
        match u128::try_from(nanos).map(|nanos| (nanos / NANOS_PER_DAY, nanos % NANOS_PER_DAY)) {
            Ok((day, 0)) if day < DAYS => self.permute(day, DAYS) as u32 * SECONDS_PER_DAY + seconds % SECONDS_PER_DAY,
            _ => seconds,
        }
    }

    /// Replaces a value of a small range, in which hashes would collide and merge different keys.
    fn permute(&self, value: u128, size: u128) -> u128 {
        self.with_hash(|hash| numbers::permute(hash, value, size))
    }

    fn with_hash<T>(&self, derive: impl FnOnce(Hash<'_>) -> T) -> T {
        derive(Hash { of: &|parts| self.hash(parts), shifts: Some(&self.shifts) })
    }

    fn time_text(&self, text: &str) -> Option<String> {
        let Some(minute) = times::minute_of_day(text) else { return times::masked(text, |nanos| self.time(nanos)) };
        // Such a text may also be an id, so different ones must stay different.
        let minute = self.permute(minute.into(), 24 * 60);
        Some(format!("{:02}:{:02}", minute / 60, minute % 60))
    }

    /// Also reads a UUID without hyphens, which Python accepts for Avro's `uuid` type. Other forms are plain text.
    fn uuid_text(&self, text: &str) -> Option<String> {
        let uuid = Uuid::try_parse(text).ok().filter(|_| matches!(text.len(), 32 | 36))?;
        let new = Uuid::from_u128(self.uuid(uuid.as_u128()));
        Some(if text.len() == 32 { new.simple().to_string() } else { new.to_string() })
    }

    /// Returns a UUID with the version and variant bits of a random one.
    fn uuid(&self, uuid: u128) -> u128 {
        self.hash(&[b"uuid", &uuid.to_be_bytes()]) & !(0xf << 76 | 0x3 << 62) | 0x4 << 76 | 0x2 << 62
    }

    /// Returns the first 128 bits of the HMAC. The first part is a label that separates the uses.
    fn hash(&self, parts: &[&[u8]]) -> u128 {
        let mut hmac = self.keyed.clone();
        parts.iter().for_each(|part| hmac.update(part));
        let hmac = hmac.finalize().into_bytes();
        u128::from_be_bytes(std::array::from_fn(|index| hmac[index]))
    }
}

fn hex(hash: u128) -> String {
    // The capacity leaves space for the domain of an email address.
    let mut text = String::with_capacity(40);
    let digit = |nibble: u8| char::from(b"0123456789abcdef"[usize::from(nibble)]);
    for byte in &hash.to_be_bytes()[..12] {
        text.push(digit(byte >> 4));
        text.push(digit(byte & 15));
    }
    text
}

/// Whether bytes are masked as text.
pub(super) fn is_text(value: &[u8]) -> bool {
    let is_printable = |text: &str| text.chars().all(|letter| !letter.is_control() || letter.is_ascii_whitespace());
    value.iter().all(|byte| (b' '..=b'~').contains(byte)) || str::from_utf8(value).is_ok_and(is_printable)
}

/// Returns the integer or UUID that [`Pseudonyms::binary`] takes `value` for.
pub(super) fn binary_as_text(value: &[u8]) -> Option<String> {
    let uuid = || Some(Uuid::from_slice(value).ok()?.to_string());
    big_endian(value).map(|integer| integer.to_string()).or_else(uuid)
}

/// Reads what Kafka's `IntegerSerializer` and `LongSerializer` write.
fn big_endian(value: &[u8]) -> Option<i128> {
    let int = value.try_into().map(|bytes| i32::from_be_bytes(bytes).into());
    int.or_else(|_| value.try_into().map(|bytes| i64::from_be_bytes(bytes).into())).ok()
}
