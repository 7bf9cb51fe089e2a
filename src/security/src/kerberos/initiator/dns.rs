//! Finds a realm's KDCs by their SRV records (RFC 4120, section 7.2.3), as Active Directory publishes them. It blocks.
//!
//! The system's resolver has no portable call for that. DNS responses need not be trusted, because a spoofed KDC does
//! not have the principal's keys.

use super::sockets;
use std::cmp::Reverse;
use std::net::SocketAddr;
use std::time::Duration;

/// The timeout of one query to one name server. It is the default of `resolv.conf`.
pub(super) const TIMEOUT: Duration = Duration::from_secs(5);
/// The maximum number of name servers to query, as in `resolv.conf`.
const SERVERS_MAX: usize = 3;
/// The maximum number of KDCs to try. A large domain has hundreds, and each unresponsive one costs a timeout.
const KDCS_MAX: usize = 16;
const NAME_BYTES_MAX: usize = 255;
/// The type SRV and the class IN.
const SRV: [u8; 4] = [0, 33, 0, 1];
const HEADER_BYTES: usize = 12;

/// Returns the hosts and ports of a realm's KDCs, in order of preference.
pub(crate) fn kdcs(realm: &str, servers: &[SocketAddr], limit: Duration) -> Vec<(String, u16)> {
    let of_protocol = |protocol| {
        let query = query(crate::random(), &format!("_kerberos.{protocol}.{realm}"))?;
        let found = servers.iter().take(SERVERS_MAX).find_map(|server| ask(*server, &query, limit));
        found.filter(|found| !found.is_empty())
    };
    ["_udp", "_tcp"].into_iter().find_map(of_protocol).unwrap_or_default()
}

fn ask(server: SocketAddr, query: &[u8], limit: Duration) -> Option<Vec<(String, u16)>> {
    const TRUNCATED: u8 = 2;
    let mut response = sockets::over_udp(server, query, limit).ok()?;
    if response.get(2)? & TRUNCATED != 0 {
        response = sockets::over_tcp::<2>(server, query, limit).ok()?;
    }
    targets(query, &response)
}

/// Encodes an SRV query. Returns `None` if `name` is not a valid DNS name.
pub(super) fn query(id: [u8; 2], name: &str) -> Option<Vec<u8>> {
    // The header requests recursion, and announces one question.
    let mut query = [&id[..], &[1, 0, 0, 1, 0, 0, 0, 0, 0, 0]].concat();
    for label in name.split('.') {
        query.push(u8::try_from(label.len()).ok().filter(|len| (1..64).contains(len))?);
        query.extend(label.as_bytes());
    }
    query.push(0);
    (query.len() <= HEADER_BYTES + NAME_BYTES_MAX).then(|| [&query[..], &SRV].concat())
}

/// Parses an SRV response. Returns `None` if the server reports a failure, or the response does not match the query.
pub(super) fn targets(query: &[u8], response: &[u8]) -> Option<Vec<(String, u16)>> {
    const NO_SUCH_NAME: u8 = 3;
    let question = response.get(HEADER_BYTES..query.len())?;
    let is_ours = response[..2] == query[..2] && question.eq_ignore_ascii_case(&query[HEADER_BYTES..]);
    if !is_ours || ![0, NO_SUCH_NAME].contains(&(response[3] & 15)) {
        return None;
    }
    let short = |at: usize| Some(u16::from_be_bytes(*response.get(at..)?.first_chunk()?));
    let mut records = Vec::new();
    let mut at = query.len();
    for _ in 0..short(6)? {
        // A record has a name, its type and class, a time to live, and the length of its data.
        let (_, kind) = name(response, at)?;
        let data = kind + 10;
        at = data + usize::from(short(kind + 8)?);
        if response.get(kind..kind + 4)? == SRV {
            let (priority, weight, port) = (short(data)?, short(data + 2)?, short(data + 4)?);
            records.push(((priority, Reverse(weight)), name(response, data + 6)?.0, port));
        }
    }
    // The target "." means that the service is not available.
    records.retain(|(_, host, _)| !host.is_empty());
    records.sort_by_key(|(order, ..)| *order);
    Some(records.into_iter().take(KDCS_MAX).map(|(_, host, port)| (host, port)).collect())
}

/// Decodes the name at offset `at`. Also returns the offset of the next field.
fn name(message: &[u8], mut at: usize) -> Option<(String, usize)> {
    let mut labels = Vec::new();
    let mut end = None;
    // Limit the steps, because compression pointers may form a loop.
    for _ in 0..NAME_BYTES_MAX {
        match usize::from(*message.get(at)?) {
            0 => return Some((labels.join("."), end.unwrap_or(at + 1))).filter(|it| it.0.len() <= NAME_BYTES_MAX),
            len @ 1..64 => {
                labels.push(std::str::from_utf8(message.get(at + 1..at + 1 + len)?).ok()?);
                at += 1 + len;
            }
            high @ 192.. => {
                end.get_or_insert(at + 2);
                at = (high - 192) << 8 | usize::from(*message.get(at + 1)?);
            }
            _ => return None,
        }
    }
    None
}
