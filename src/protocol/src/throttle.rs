//! Finds `throttle_time_ms` in an encoded response, for code that handles the responses of all APIs alike.

use crate::messages::ApiKey;

/// Returns the position of `throttle_time_ms` in a response body, or `None` if it has no fixed position. This does not
/// cover Produce.
pub fn throttle_time_position(key: i16, version: i16) -> Option<usize> {
    use ApiKey::*;
    let (since, place) = match ApiKey::try_from(key) {
        // These have the field at the end, or lack it.
        Ok(SaslHandshake | ApiVersions | SaslAuthenticate | DescribeQuorum) => return None,
        Ok(CreateDelegationToken | RenewDelegationToken | ExpireDelegationToken | DescribeDelegationToken) => {
            return None;
        }
        Ok(WriteTxnMarkers | Envelope | Vote | BeginQuorumEpoch | EndQuorumEpoch) => return None,
        Ok(InitializeShareGroupState | ReadShareGroupState | WriteShareGroupState) => return None,
        Ok(DeleteShareGroupState | ReadShareGroupStateSummary) => return None,
        Ok(ListOffsets | JoinGroup | OffsetForLeaderEpoch) => (2, 0),
        Ok(Metadata | OffsetCommit | OffsetFetch) => (3, 0),
        Ok(FindCoordinator | Heartbeat | LeaveGroup | SyncGroup | DescribeGroups | ListGroups | DeleteTopics) => (1, 0),
        // The field follows the error code.
        Ok(OffsetDelete) => (0, 2),
        _ => (0, 0),
    };
    (version >= since).then_some(place)
}

/// Reads `throttle_time_ms` from a response body. Returns 0 if the field has no fixed position.
pub fn throttle_time_in(key: i16, version: i16, body: &[u8]) -> i32 {
    let field = throttle_time_position(key, version).and_then(|at| body.get(at..)?.first_chunk());
    field.map_or(0, |field| i32::from_be_bytes(*field))
}
