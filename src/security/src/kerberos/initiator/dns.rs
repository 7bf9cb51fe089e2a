//! Finds a realm's KDCs by their SRV records (RFC 4120, section 7.2.3), as Active Directory publishes them. It blocks.
//!
//! The system's resolver has no portable call for that. An answer needs no trust: a false KDC lacks our keys.

use super::sockets;
use std::cmp::Reverse;
use std::net::SocketAddr;
use std::time::Duration;

/// The time-out of one question to one name server. It is the default of `resolv.conf`.
pub const TIMEOUT: Duration = Duration::from_secs(5);
/// The most name servers that are asked, as in `resolv.conf`.
const SERVERS_MAX: usize = 3;
/// A large domain has hundreds of controllers, and each one that is silent costs time.
const KDCS_MAX: usize = 16;
const NAME_BYTES_MAX: usize = 255;
/// The type SRV and the class IN.
const SRV: [u8; 4] = [0, 33, 0, 1];
const HEADER_BYTES: usize = 12;

/// Hosts and ports, the preferred ones first.
pub fn kdcs(realm: &str, servers: &[SocketAddr], limit: Duration) -> Vec<(String, u16)> {
    let of_protocol = |protocol| {
        let query = query(crate::random(), &format!("_kerberos.{protocol}.{realm}"))?;
        let found = servers.iter().take(SERVERS_MAX).find_map(|server| ask(*server, &query, limit));
        found.filter(|found| !found.is_empty())
    };
    ["_udp", "_tcp"].into_iter().find_map(of_protocol).unwrap_or_default()
}

fn ask(server: SocketAddr, query: &[u8], limit: Duration) -> Option<Vec<(String, u16)>> {
    const TRUNCATED: u8 = 2;
    let mut answer = sockets::over_udp(server, query, limit).ok()?;
    if answer.get(2)? & TRUNCATED != 0 {
        answer = sockets::over_tcp::<2>(server, query, limit).ok()?;
    }
    targets(query, &answer)
}

/// `None` for a name that DNS cannot have.
pub fn query(id: [u8; 2], name: &str) -> Option<Vec<u8>> {
    // It asks for recursion, and has one question.
    let mut query = [&id[..], &[1, 0, 0, 1, 0, 0, 0, 0, 0, 0]].concat();
    for label in name.split('.') {
        query.push(u8::try_from(label.len()).ok().filter(|len| (1..64).contains(len))?);
        query.extend(label.as_bytes());
    }
    query.push(0);
    (query.len() <= HEADER_BYTES + NAME_BYTES_MAX).then(|| [&query[..], &SRV].concat())
}

/// `None` if the server has failed, or the answer is not that to this query.
pub fn targets(query: &[u8], answer: &[u8]) -> Option<Vec<(String, u16)>> {
    const NO_SUCH_NAME: u8 = 3;
    let question = answer.get(HEADER_BYTES..query.len())?;
    let is_ours = answer[..2] == query[..2] && question.eq_ignore_ascii_case(&query[HEADER_BYTES..]);
    if !is_ours || ![0, NO_SUCH_NAME].contains(&(answer[3] & 15)) {
        return None;
    }
    let short = |at: usize| Some(u16::from_be_bytes(*answer.get(at..)?.first_chunk()?));
    let mut records = Vec::new();
    let mut at = query.len();
    for _ in 0..short(6)? {
        // A record has a name, its type and class, a time to live, and the length of its data.
        let (_, kind) = name(answer, at)?;
        let data = kind + 10;
        at = data + usize::from(short(kind + 8)?);
        if answer.get(kind..kind + 4)? == SRV {
            let (priority, weight, port) = (short(data)?, short(data + 2)?, short(data + 4)?);
            records.push(((priority, Reverse(weight)), name(answer, data + 6)?.0, port));
        }
    }
    // The root as a target says that there is no such service.
    records.retain(|(_, host, _)| !host.is_empty());
    records.sort_by_key(|(order, ..)| *order);
    Some(records.into_iter().take(KDCS_MAX).map(|(_, host, port)| (host, port)).collect())
}

/// The name at `at`, and where the message goes on after it.
fn name(message: &[u8], mut at: usize) -> Option<(String, usize)> {
    let mut labels = Vec::new();
    let mut end = None;
    // Pointers may go in a circle.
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
