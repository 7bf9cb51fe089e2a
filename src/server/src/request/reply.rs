//! An encoded response, and the fields that are read or changed in it afterwards: the throttle time and the error
//! codes.

use super::output::Part;
use crate::telemetry::metrics::ErrorCounts;
use bytes::{Bytes, BytesMut};
use ottla_protocol::audit::{api_info, error_codes};
use ottla_protocol::header::{RequestHeader, put_response_header};
use ottla_protocol::messages::ApiKey;
use ottla_protocol::throttle::throttle_time_position;
use std::pin::Pin;

/// How a request ends.
#[derive(Debug)]
pub enum Reply {
    /// A complete response frame, size included.
    Frame(Bytes),
    /// A response frame in pieces.
    Parts(Vec<Part>),
    /// No response (acks=0).
    Nothing,
    /// The connection is closed, with the reason for the debug log.
    Close(&'static str),
}

/// A request in progress. Whatever must happen in request order happens in its first poll.
pub type HandlerFuture = Pin<Box<dyn Future<Output = Reply> + Send>>;

/// Writes `throttle_ms` into a complete frame, unless the frame has a higher value.
pub(crate) fn set_throttle_time(frame: &mut Bytes, header: &RequestHeader, throttle_ms: i32) {
    let at = if header.api_key == ApiKey::Produce as i16 {
        match (header.api_version, frame.last()) {
            (..9, _) => frame.len().checked_sub(4),
            // The field precedes the tagged fields. If there are any, the client is throttled without being told.
            (_, Some(0)) => frame.len().checked_sub(5),
            _ => None,
        }
    } else {
        let mut head = BytesMut::new();
        put_response_header(header, &mut head);
        throttle_time_position(header.api_key, header.api_version).map(|place| 4 + head.len() + place)
    };
    let Some(at) = at else { return };
    let mut patched = BytesMut::from(std::mem::take(frame));
    if let Some(field) = patched.get_mut(at..).and_then(|rest| rest.first_chunk_mut::<4>()) {
        *field = i32::from_be_bytes(*field).max(throttle_ms).to_be_bytes();
    }
    *frame = patched.freeze();
}

/// The error codes in a complete response frame that this node has encoded.
pub(crate) fn errors_in(api_key: i16, version: i16, frame: &[u8]) -> ErrorCounts {
    let mut counts = ErrorCounts::default();
    let _ = error_codes(api_key, version, &frame[body_position(api_key, version).min(frame.len())..], |code| {
        counts.add(code)
    });
    counts
}

/// Returns the position of the body in a response frame: after the size, the correlation id and the header's empty
/// tagged fields.
pub fn body_position(api_key: i16, version: i16) -> usize {
    8 + usize::from(api_info(api_key).is_some_and(|api| api.response_header_version(version) >= 1))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_response_without_a_throttle_time_is_not_changed() {
        // The body begins with the length of an array of 127 items, which reads as a negative 32-bit number.
        let original = Bytes::from_static(&[0, 0, 0, 9, 0, 0, 0, 7, 0, 0x80, 1, 0, 0]);
        for api_key in [27, 83, 84, 85, 86, 87] {
            let header = RequestHeader { api_key, api_version: 1, correlation_id: 7, client_id: None };
            let mut frame = original.clone();
            set_throttle_time(&mut frame, &header, 1234);
            assert_eq!(frame, original, "API {api_key}");
        }
    }

    /// Covers one API for each position of the throttle time, in every version.
    #[test]
    fn the_time_is_written_where_the_codec_reads_it() {
        use kafka_protocol::messages::{
            CreateTopicsResponse, DescribeClusterResponse, FindCoordinatorResponse, HeartbeatResponse,
            MetadataResponse, OffsetDeleteResponse, ProduceResponse,
        };
        use kafka_protocol::protocol::{Decodable, Encodable};
        fn check<R: Encodable + Decodable + Default>(
            key: ApiKey,
            versions: std::ops::RangeInclusive<i16>,
            first: i16,
            time: impl Fn(&R) -> i32,
        ) {
            for api_version in versions {
                let header = RequestHeader { api_key: key as i16, api_version, correlation_id: 7, client_id: None };
                let mut frame = BytesMut::new();
                frame.extend([0; 4]);
                put_response_header(&header, &mut frame);
                let head = frame.len();
                R::default().encode(&mut frame, api_version).unwrap();
                let mut frame = frame.freeze();
                set_throttle_time(&mut frame, &header, 1234);
                let read = R::decode(&mut frame.slice(head..), api_version).unwrap();
                assert_eq!(time(&read), if api_version >= first { 1234 } else { 0 }, "{key:?} v{api_version}");
            }
        }
        check::<ProduceResponse>(ApiKey::Produce, 3..=13, 1, |r| r.throttle_time_ms);
        check::<MetadataResponse>(ApiKey::Metadata, 0..=13, 3, |r| r.throttle_time_ms);
        check::<FindCoordinatorResponse>(ApiKey::FindCoordinator, 0..=6, 1, |r| r.throttle_time_ms);
        check::<HeartbeatResponse>(ApiKey::Heartbeat, 0..=4, 1, |r| r.throttle_time_ms);
        check::<CreateTopicsResponse>(ApiKey::CreateTopics, 2..=7, 2, |r| r.throttle_time_ms);
        check::<OffsetDeleteResponse>(ApiKey::OffsetDelete, 0..=0, 0, |r| r.throttle_time_ms);
        check::<DescribeClusterResponse>(ApiKey::DescribeCluster, 0..=2, 0, |r| r.throttle_time_ms);
    }
}
