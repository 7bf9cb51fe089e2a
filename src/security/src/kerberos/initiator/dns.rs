//! Finds a realm's KDCs by their SRV records (RFC 4120, section 7.2.3), as Active Directory publishes them. It blocks.
//!
//! The system's resolver has no portable call for that. DNS responses need not be trusted, because a spoofed KDC does
//! not have the principal's keys.

use super::sockets;
use hickory_proto::op::{Header, Message, Query, ResponseCode};
use hickory_proto::rr::{Name, RData, RecordType};
use hickory_proto::serialize::binary::BinDecodable;
use std::cmp::Reverse;
use std::net::SocketAddr;
use std::time::Duration;

/// The timeout of one query to one name server. It is the default of `resolv.conf`.
pub(super) const TIMEOUT: Duration = Duration::from_secs(5);
/// The maximum number of name servers to query, as in `resolv.conf`.
const SERVERS_MAX: usize = 3;
/// The maximum number of KDCs to try. A large domain has hundreds, and each unresponsive one costs a timeout.
const KDCS_MAX: usize = 16;

/// Returns the hosts and ports of a realm's KDCs, in order of preference.
pub(crate) fn kdcs(realm: &str, servers: &[SocketAddr], limit: Duration) -> Vec<(String, u16)> {
    let of_protocol = |protocol| {
        let query = query(&format!("_kerberos.{protocol}.{realm}"))?;
        let found = servers.iter().take(SERVERS_MAX).find_map(|server| ask(*server, &query, limit));
        found.filter(|found| !found.is_empty())
    };
    ["_udp", "_tcp"].into_iter().find_map(of_protocol).unwrap_or_default()
}

fn ask(server: SocketAddr, query: &Message, limit: Duration) -> Option<Vec<(String, u16)>> {
    let request = query.to_vec().ok()?;
    let mut response = sockets::over_udp(server, &request, limit).ok()?;
    if Header::from_bytes(&response).ok()?.truncation {
        response = sockets::over_tcp::<2>(server, &request, limit).ok()?;
    }
    targets(query, &response)
}

/// Builds an SRV query with a random id. Returns `None` if `name` is not a valid DNS name.
pub(super) fn query(name: &str) -> Option<Message> {
    let mut query = Message::query();
    query.metadata.recursion_desired = true;
    query.add_query(Query::query(Name::from_ascii(format!("{name}.")).ok()?, RecordType::SRV));
    Some(query)
}

/// Parses an SRV response. Returns `None` if the server reports a failure, or the response does not match the query.
pub(super) fn targets(query: &Message, response: &[u8]) -> Option<Vec<(String, u16)>> {
    let response = Message::from_vec(response).ok().filter(|it| it.id == query.id && it.queries == query.queries)?;
    if ![ResponseCode::NoError, ResponseCode::NXDomain].contains(&response.response_code) {
        return None;
    }
    let mut records = Vec::from_iter(response.answers.into_iter().filter_map(|record| match record.data {
        // The target "." means that the service is not available.
        RData::SRV(record) if !record.target.is_root() => Some(record),
        _ => None,
    }));
    records.sort_by_key(|record| (record.priority, Reverse(record.weight)));
    let host = |name: &Name| name.to_ascii().trim_end_matches('.').to_owned();
    Some(records.iter().take(KDCS_MAX).map(|record| (host(&record.target), record.port)).collect())
}
