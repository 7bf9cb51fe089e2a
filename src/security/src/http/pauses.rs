//! Remembers which servers have asked for a pause with `Retry-After` (RFC 9110, 10.2.3), and until when.
//!
//! Invariant: a response pauses its server for at most [`PAUSE_MAX`], and never shortens an earlier pause.

use chrono::{NaiveDateTime, Utc};
use parking_lot::Mutex;
use reqwest::header::{DATE, HeaderMap, RETRY_AFTER};
use reqwest::{StatusCode, Url};
use std::collections::BTreeMap;
use std::num::IntErrorKind;
use std::time::Duration;
use tokio::time::Instant;

/// The longest pause that a server can ask for. Rate limits are commonly counted per minute.
pub const PAUSE_MAX: Duration = Duration::from_secs(60);
/// The current format of HTTP's dates, and the two obsolete ones that a recipient must accept.
const DATE_FORMATS: [&str; 3] = ["%a, %d %b %Y %H:%M:%S GMT", "%A, %d-%b-%y %H:%M:%S GMT", "%a %b %e %H:%M:%S %Y"];

/// The end of the pause of each scheme, host and port. These come from the configuration, since no redirect is followed.
#[derive(Debug, Default)]
pub(crate) struct Pauses(Mutex<BTreeMap<String, Instant>>);

impl Pauses {
    /// Starts the pause that a response from `url` asks for, if any.
    pub(super) fn note(&self, url: &Url, status: StatusCode, headers: &HeaderMap, now: Instant) {
        if !matches!(status, StatusCode::TOO_MANY_REQUESTS | StatusCode::SERVICE_UNAVAILABLE) {
            return;
        }
        let Some(pause) = retry_after(headers) else { return };
        let mut ends = self.0.lock();
        ends.retain(|_, end| *end > now);
        let end = ends.entry(url.origin().ascii_serialization()).or_insert(now);
        *end = (now + pause.min(PAUSE_MAX)).max(*end);
    }

    pub(super) fn left(&self, url: &Url, now: Instant) -> Duration {
        let end = self.0.lock().get(&url.origin().ascii_serialization()).copied();
        end.map_or(Duration::ZERO, |end| end.saturating_duration_since(now))
    }
}

/// Returns `None` if the header is missing, malformed or in the past.
fn retry_after(headers: &HeaderMap) -> Option<Duration> {
    let text = |name| headers.get(name)?.to_str().ok().map(str::trim);
    let value = text(RETRY_AFTER)?;
    match value.parse() {
        Ok(seconds) => Some(Duration::from_secs(seconds)),
        Err(error) if *error.kind() == IntErrorKind::PosOverflow => Some(Duration::MAX),
        Err(_) => {
            // Prefer the server's own time, because its clock may differ from this machine's.
            let now = text(DATE).and_then(date).unwrap_or_else(|| Utc::now().naive_utc());
            (date(value)? - now).to_std().ok()
        }
    }
}

fn date(text: &str) -> Option<NaiveDateTime> {
    DATE_FORMATS.iter().find_map(|format| NaiveDateTime::parse_from_str(text, format).ok())
}

#[cfg(test)]
mod tests {
    use super::*;

    fn note(pauses: &Pauses, status: u16, retry_after: &str, date: &str, now: Instant) {
        let headers =
            HeaderMap::from_iter([(RETRY_AFTER, retry_after.parse().unwrap()), (DATE, date.parse().unwrap())]);
        pauses.note(&"http://a.test/x".parse().unwrap(), StatusCode::from_u16(status).unwrap(), &headers, now);
    }

    fn seconds_left(pauses: &Pauses, url: &str, now: Instant) -> u64 {
        pauses.left(&url.parse().unwrap(), now).as_secs()
    }

    #[test]
    fn seconds_and_dates_are_honoured_up_to_the_limit() {
        const SENT: &str = "Sun, 06 Nov 1994 08:49:30 GMT";
        for (status, retry_after, date, expected) in [
            (429, "8", SENT, 8),
            (503, "8", "", 8),
            (500, "8", SENT, 0),
            (200, "8", SENT, 0),
            (429, "3600", SENT, 60),
            (429, "18446744073709551615", SENT, 60),
            (429, "99999999999999999999999", SENT, 60),
            (429, "-1", SENT, 0),
            (429, "soon", SENT, 0),
            (429, "", SENT, 0),
            (503, "Sun, 06 Nov 1994 08:49:37 GMT", SENT, 7),
            (503, "Sunday, 06-Nov-94 08:49:37 GMT", SENT, 7),
            (503, "Sun Nov  6 08:49:37 1994", SENT, 7),
            (503, "Sun, 06 Nov 1994 08:49:00 GMT", SENT, 0),
            (503, "Sun, 06 Nov 1994 08:49:37 GMT", "", 0),
            (503, "Fri, 31 Dec 9999 23:59:59 GMT", "", 60),
        ] {
            let (pauses, now) = (Pauses::default(), Instant::now());
            note(&pauses, status, retry_after, date, now);
            assert_eq!(seconds_left(&pauses, "http://a.test/x", now), expected, "{status} {retry_after:?} {date:?}");
        }
    }

    #[test]
    fn a_pause_covers_one_server_and_is_not_shortened() {
        let (pauses, start) = (Pauses::default(), Instant::now());
        let at = |seconds| start + Duration::from_secs(seconds);
        note(&pauses, 429, "10", "", at(0));
        note(&pauses, 429, "1", "", at(2));
        let urls = ["http://a.test:80/other", "http://a.test:81/x", "https://a.test/x", "http://b.test/x"];
        assert_eq!(urls.map(|url| seconds_left(&pauses, url, at(3))), [7, 0, 0, 0]);
        note(&pauses, 429, "10", "", at(4));
        assert_eq!([5, 14, 99].map(|now| seconds_left(&pauses, urls[0], at(now))), [9, 0, 0]);
    }
}
