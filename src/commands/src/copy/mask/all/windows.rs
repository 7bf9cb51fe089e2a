//! Finds the window that Kafka Streams appends to a key. Masked with the key, it would not deserialize.
//!
//! The layouts are those of `WindowKeySchema` and `SessionKeySchema`. Their numbers are masked like any others, so a key
//! that only looks windowed reveals nothing more than a record with such fields would.

use std::ops::Range;

use super::super::values::Values;
use super::super::visitor::Visitor as Recorder;
use super::super::{Part, rewrite_encoded};

/// The milliseconds from 2001 to 2286. Their pseudonyms have 13 digits too.
const TIMES: Range<i64> = 1_000_000_000_000..10_000_000_000_000;

pub(super) enum Window<'a> {
    /// The start. In a changelog, a sequence number follows it.
    Time {
        start: &'a [u8],
        sequence: &'a [u8],
    },
    Session {
        end: &'a [u8],
        start: &'a [u8],
    },
}

/// Returns the key without its window, and the window if it has one.
pub(super) fn split(key: Part<'_>) -> (Part<'_>, Option<Window<'_>>) {
    let fits = |bytes| {
        key.encoding
            .is_some_and(|it| rewrite_encoded(bytes, it, &mut Recorder::recording(&mut Values::default())).is_ok())
    };
    if readings(key.bytes).next().is_none() || fits(key.bytes) {
        return (key, None);
    }
    // The end of a small schema id begins like a time. Only an integer that begins like an id can be shorter than one.
    let is_possible = |(bytes, _): &(&[u8], _)| key.encoding.is_none() || bytes.len() >= size_of::<i32>();
    match readings(key.bytes).find(|(bytes, _)| fits(bytes)).or_else(|| readings(key.bytes).find(is_possible)) {
        Some((bytes, window)) => {
            (Part { bytes, encoding: key.encoding.filter(|it| it.prefix_bytes <= bytes.len()) }, Some(window))
        }
        None => (key, None),
    }
}

/// Returns each way to split `key`, the most likely one first.
fn readings(key: &[u8]) -> impl Iterator<Item = (&[u8], Window<'_>)> {
    let session = split_time(key).and_then(|(rest, start)| {
        let (rest, end) = split_time(rest).filter(|(_, end)| *end >= start)?;
        Some((rest, Window::Session { end, start }))
    });
    let time = |sequence_bytes: usize| {
        let (rest, sequence) = key.split_at(key.len().checked_sub(sequence_bytes)?);
        split_time(rest).map(|(rest, start)| (rest, Window::Time { start, sequence }))
    };
    [session, time(0), time(4)].into_iter().flatten()
}

/// Takes a time from the end, if something precedes it.
fn split_time(bytes: &[u8]) -> Option<(&[u8], &[u8])> {
    let (rest, time) = bytes.split_last_chunk()?;
    (!rest.is_empty() && TIMES.contains(&i64::from_be_bytes(*time))).then_some((rest, time))
}

impl Window<'_> {
    /// `mask` replaces one big-endian integer.
    pub(crate) fn masked(&self, mut mask: impl FnMut(&[u8]) -> Vec<u8>) -> Vec<u8> {
        match *self {
            Window::Time { start, sequence: [] } => mask(start),
            Window::Time { start, sequence } => [mask(start), mask(sequence)].concat(),
            Window::Session { end, start } => {
                let mut times = [mask(end), mask(start)];
                // Streams rejects a session that ends before it starts.
                times.sort_by(|one, other| other.cmp(one));
                times.concat()
            }
        }
    }
}
