//! The keys and values of `kafka-producer-perf-test`.
//!
//! Invariant: a seed produces the same records as in Kafka's tool, so compression and partitioning are comparable.

use crate::argparse::Given;
use crate::failure::Exception;
use crate::{jdk, properties};

pub(super) struct Payloads {
    random: SplittableRandom,
    keys: Keys,
    values: Values,
}

enum Keys {
    None,
    Range(u32),
    Random(u32),
}

enum Values {
    Letters(Vec<u8>),
    /// The payloads from a file. The list is never empty.
    OneOf(Vec<String>),
    Number(String),
}

impl Payloads {
    /// Creates the generator that the options select. Precondition: sizes and ranges are above zero.
    pub(super) fn new(given: &Given) -> Result<Payloads, Exception> {
        let values = match (given.value("--payload-file"), given.number("--record-size")) {
            (Some(path), _) => Values::OneOf(read(path, given.value("--payload-delimiter").unwrap_or("\n"))?),
            (None, Some(size)) => Values::Letters(vec![0; size]),
            (None, None) => Values::Number(String::new()),
        };
        let keys = match given.number("--record-key-range") {
            Some(range) if given.value("--key-distribution") == Some("random") => Keys::Random(range),
            range => range.map_or(Keys::None, Keys::Range),
        };
        Ok(Payloads {
            random: SplittableRandom(given.number("--random-seed").map_or(0, i64::cast_unsigned)),
            keys,
            values,
        })
    }

    /// Generates the key and value of the next record, whose sequence number is `number`.
    pub(super) fn next(&mut self, number: u64) -> (Option<String>, &[u8]) {
        let value = match &mut self.values {
            Values::Letters(letters) => {
                letters.fill_with(|| b'A' + self.random.below(26) as u8);
                letters.as_slice()
            }
            Values::OneOf(all) => all[self.random.below(all.len() as u32) as usize].as_bytes(),
            Values::Number(text) => {
                *text = number.to_string();
                text.as_bytes()
            }
        };
        let key = match self.keys {
            Keys::None => None,
            Keys::Range(range) => Some(number % u64::from(range)),
            Keys::Random(range) => Some(self.random.below(range).into()),
        };
        (key.map(|key| key.to_string()), value)
    }
}

fn read(path: &str, delimiter: &str) -> Result<Vec<String>, Exception> {
    outln!("Reading payloads from: {}", std::env::current_dir().unwrap_or_default().join(path).display());
    if !std::fs::metadata(path).is_ok_and(|file| file.len() > 0) {
        return Err(Exception::illegal_argument("File does not exist or empty file provided."));
    }
    let bytes = properties::read(path)?;
    let mut payloads: Vec<String> =
        jdk::pattern(delimiter)?.split(&String::from_utf8_lossy(&bytes))?.into_iter().map(str::to_owned).collect();
    // Java's `Scanner` skips one delimiter at each end.
    payloads.pop_if(|last| last.is_empty());
    if payloads.first().is_some_and(String::is_empty) {
        payloads.remove(0);
    }
    outln!("Number of records read: {}", payloads.len());
    if payloads.is_empty() {
        return Err(Exception::illegal_argument("No payload file, record size or payload-monotonic option provided."));
    }
    Ok(payloads)
}

/// The SplitMix generator, with the same 32-bit results as Java's `SplittableRandom`.
struct SplittableRandom(u64);

impl SplittableRandom {
    #[inline]
    fn below(&mut self, bound: u32) -> u32 {
        loop {
            self.0 = self.0.wrapping_add(0x9e37_79b9_7f4a_7c15);
            let mixed = (self.0 ^ (self.0 >> 33)).wrapping_mul(0x62a9_d9ed_7997_05f5);
            let bits = ((mixed ^ (mixed >> 28)).wrapping_mul(0xcb24_d0a5_c88c_35b3) >> 32) as u32;
            if bound.is_power_of_two() {
                return bits % bound;
            }
            // Draw again if the number is in the last, incomplete block of `bound` numbers, which would bias the result
            // towards small values.
            let (drawn, result) = (bits >> 1, (bits >> 1) % bound);
            if drawn - result + bound <= 1 << 31 {
                return result;
            }
        }
    }
}
