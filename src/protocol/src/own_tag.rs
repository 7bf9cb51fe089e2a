//! The one tagged field that Ottla's nodes add to Kafka's messages, at their top level or in a header. Kafka skips it.
//!
//! Pure functions on encoded bodies, so no codec needs to know of the tag. The broker defines its content.

use crate::api::Api;
use crate::audit::{Side, tags_position};
use bytes::{BufMut, BytesMut};
use ottla_base::wire::{Reader, Sink, Source};

/// The tag's number. It is higher than any that Kafka is likely to use, so the field is always last.
pub const TAG: u32 = 0x4f74;

/// The body with `value` in Ottla's tag. `None` if it is not valid, or of a version without tagged fields.
pub fn with(api_key: i16, version: i16, side: Side, body: &[u8], value: &[u8]) -> Option<BytesMut> {
    let (fields, tags) = body.split_at(tags_position(api_key, version, side, body)?);
    let tags = &mut Reader::new(tags);
    let mut out = BytesMut::with_capacity(body.len() + value.len() + 16);
    out.put_slice(fields);
    out.put_uvarint(tags.get_uvarint().ok()?.checked_add(1)?);
    out.put_slice(tags.take(tags.remaining()).ok()?);
    out.put_uvarint(TAG);
    out.put_uvarint(u32::try_from(value.len()).ok()?);
    out.put_slice(value);
    Some(out)
}

/// The value of Ottla's tag, if the body has one.
pub fn find(api_key: i16, version: i16, side: Side, body: &[u8]) -> Option<&[u8]> {
    let tags = &mut Reader::new(&body[tags_position(api_key, version, side, body)?..]);
    for _ in 0..tags.get_uvarint().ok()? {
        let (tag, size) = (tags.get_uvarint().ok()?, tags.get_uvarint().ok()?);
        let value = tags.take(size as usize).ok()?;
        if tag == TAG {
            return Some(value);
        }
    }
    None
}

/// Writes the tagged fields of a request's header that identify the sender as a node.
pub fn put_in_header(frame: &mut BytesMut) {
    frame.put_uvarint(1);
    frame.put_uvarint(TAG);
    frame.put_uvarint(0);
}

/// Whether the header of a request's frame has the tag of [`put_in_header`].
pub fn is_in_header(frame: &[u8]) -> bool {
    let has_tag = |header: &mut Reader<'_>| {
        let api = Api::of(header.get_i16().ok()?)?;
        let has_tags = api.request_header_version(header.get_i16().ok()?) >= 2;
        let _correlation_id = header.get_i32().ok()?;
        let client_id_bytes = usize::try_from(header.get_i16().ok()?).unwrap_or(0);
        header.take(client_id_bytes).ok()?;
        Some(has_tags && header.get_uvarint().ok()? == 1 && header.get_uvarint().ok()? == TAG)
    };
    has_tag(&mut Reader::new(frame)).unwrap_or(false)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::audit::audit_request;
    use crate::messages::{ApiVersionsRequest, BrokerHeartbeatRequest};
    use kafka_protocol::protocol::{Decodable, Encodable, Request};
    use ottla_base::ids::Uuid;

    const HEARTBEAT: i16 = BrokerHeartbeatRequest::KEY;

    #[test]
    fn the_tag_is_found_after_kafkas_tags_and_is_unknown_to_other_decoders() {
        for offline_log_dirs in [Vec::new(), vec![Uuid::from_u128(7)]] {
            let request =
                BrokerHeartbeatRequest::default().with_broker_id(3.into()).with_offline_log_dirs(offline_log_dirs);
            let mut body = BytesMut::new();
            request.encode(&mut body, 2).unwrap();
            assert_eq!(find(HEARTBEAT, 2, Side::Request, &body), None);
            let tagged = with(HEARTBEAT, 2, Side::Request, &body, &[9; 200]).unwrap().freeze();
            assert_eq!(find(HEARTBEAT, 2, Side::Request, &tagged), Some(&[9; 200][..]));
            assert!(audit_request(HEARTBEAT, 2, &tagged).is_ok());
            let expected = request.with_unknown_tagged_field(TAG as i32, vec![9; 200].into());
            assert_eq!(BrokerHeartbeatRequest::decode(&mut tagged.clone(), 2).unwrap(), expected);
            for length in 0..tagged.len() {
                assert_eq!(find(HEARTBEAT, 2, Side::Request, &tagged[..length]), None, "{length}");
            }
        }
    }

    #[test]
    fn a_version_without_tagged_fields_takes_none() {
        assert_eq!(with(ApiVersionsRequest::KEY, 2, Side::Request, &[], &[1]), None);
        assert_eq!(find(ApiVersionsRequest::KEY, 2, Side::Request, &[1, 0xf4, 0x9e, 1, 0]), None);
    }
}
