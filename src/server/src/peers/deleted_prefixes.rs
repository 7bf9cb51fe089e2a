//! The tagged field in which replicas tell each other what DeleteRecords has removed. It is at the top level of a Fetch
//! request or response. Kafka skips it.
//!
//! The value is a sequence of entries, each with a topic id, a partition, an end offset and a leader epoch.

use bytes::{BufMut, BytesMut};
use ottla_base::ids::Uuid;
use ottla_base::wire::{Reader, Sink, Source};
use ottla_protocol::own_tag;
use ottla_storage::log::DeletedPrefix;

pub(crate) const TAG: u32 = own_tag::TAG + 1;

/// Appends one entry to the field's value.
pub(crate) fn put(value: &mut BytesMut, (topic_id, index): (Uuid, i32), prefix: DeletedPrefix) {
    value.put_uuid(topic_id);
    value.put_i32(index);
    value.put_i64(prefix.end_offset);
    value.put_i32(prefix.leader_epoch);
}

/// Returns the complete entries of the field's value.
pub(crate) fn entries(value: &[u8]) -> impl Iterator<Item = ((Uuid, i32), DeletedPrefix)> {
    let mut r = Reader::new(value);
    std::iter::from_fn(move || {
        let key = (r.get_uuid().ok()?, r.get_i32().ok()?);
        Some((key, DeletedPrefix { end_offset: r.get_i64().ok()?, leader_epoch: r.get_i32().ok()? }))
    })
}
