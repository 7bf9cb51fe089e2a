//! A response whose last field is a list that can be long.
//!
//! Each item is encoded when it is added. That saves memory, because an encoded error takes a tenth of the size of its
//! struct. It also saves time, because the next item reuses the allocations of the last.

use super::RequestContext;
use bytes::BytesMut;
use kafka_protocol::protocol::Encodable;
use kafka_protocol::protocol::buf::ByteBufMut;
use ottla_base::wire::Sink;
use ottla_protocol::api::Api;

#[derive(Debug)]
pub(super) struct EncodedList {
    version: i16,
    is_flexible: bool,
    /// The fields before the list.
    head: BytesMut,
    early: BytesMut,
    late: BytesMut,
    count: usize,
    is_null: bool,
    failure: Option<anyhow::Error>,
}

/// The part of the list that an item belongs to. Each part keeps the order in which its items were added.
#[derive(Clone, Copy, Debug)]
pub(super) enum Position {
    Early,
    Late,
}

impl EncodedList {
    /// `response` has the other fields, an empty list and no tagged fields.
    pub(super) fn new(context: &RequestContext, response: &impl Encodable) -> EncodedList {
        EncodedList::of(context.header.api_key, context.version(), response)
    }

    fn of(api_key: i16, version: i16, response: &impl Encodable) -> EncodedList {
        let is_flexible = Api::of(api_key).is_some_and(|api| api.is_flexible(version));
        let mut head = BytesMut::with_capacity(64);
        let failure = response.encode(&mut head, version).err();
        // Remove the length of the list, and the count of tagged fields.
        head.truncate(head.len().saturating_sub(if is_flexible { 2 } else { 4 }));
        EncodedList {
            version,
            is_flexible,
            head,
            early: BytesMut::new(),
            late: BytesMut::new(),
            count: 0,
            is_null: false,
            failure,
        }
    }

    /// As [`EncodedList::new`], for a response whose list is null. Add no items to it.
    pub(super) fn null(context: &RequestContext, response: &impl Encodable) -> EncodedList {
        EncodedList { is_null: true, ..EncodedList::new(context, response) }
    }

    pub(super) fn add(&mut self, item: &impl Encodable) {
        self.add_at(Position::Late, item);
    }

    pub(super) fn add_at(&mut self, position: Position, item: &impl Encodable) {
        let version = self.version;
        match item.encode(self.part(position), version) {
            Ok(()) => self.count += 1,
            Err(error) => self.failure = Some(error),
        }
    }

    /// Adds an item that has no encoder of its own. `alone` is the response with only this item.
    pub(super) fn add_item_of(&mut self, position: Position, alone: &impl Encodable) {
        let mut bytes = BytesMut::new();
        if let Err(error) = alone.encode(&mut bytes, self.version) {
            self.failure = Some(error);
            return;
        }
        let item = self.head.len() + if self.is_flexible { 1 } else { 4 }..bytes.len() - self.tags().len();
        self.part(position).extend_from_slice(&bytes[item]);
        self.count += 1;
    }

    fn part(&mut self, position: Position) -> &mut BytesMut {
        match position {
            Position::Early => &mut self.early,
            Position::Late => &mut self.late,
        }
    }

    fn tags(&self) -> &'static [u8] {
        if self.is_flexible { &[0] } else { &[] }
    }

    fn with_parts<R>(&self, then: impl FnOnce([&[u8]; 5]) -> R) -> anyhow::Result<R> {
        if let Some(failure) = &self.failure {
            anyhow::bail!("{failure}");
        }
        let mut length = BytesMut::new();
        length.put_len(self.is_flexible, (!self.is_null).then_some(self.count))?;
        Ok(then([&self.head, &length, &self.early, &self.late, self.tags()]))
    }
}

impl Encodable for EncodedList {
    fn encode<B: ByteBufMut>(&self, out: &mut B, _: i16) -> anyhow::Result<()> {
        self.with_parts(|parts| parts.into_iter().for_each(|part| out.put_slice(part)))
    }

    fn compute_size(&self, _: i16) -> anyhow::Result<usize> {
        self.with_parts(|parts| parts.iter().map(|part| part.len()).sum())
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::handlers::text;
    use ottla_protocol::messages::list_groups_response::ListedGroup;
    use ottla_protocol::messages::{ApiKey, GroupId, ListGroupsResponse};

    fn encoded(response: &impl Encodable, version: i16) -> BytesMut {
        let mut bytes = BytesMut::new();
        response.encode(&mut bytes, version).unwrap();
        assert_eq!(response.compute_size(version).unwrap(), bytes.len());
        bytes
    }

    #[test]
    fn the_bytes_are_those_of_the_complete_response() {
        let group = |index: usize| ListedGroup::default().with_group_id(GroupId(text(index.to_string())));
        let response = |groups| ListGroupsResponse::default().with_error_code(14).with_groups(groups);
        for version in 0..=5 {
            for count in [0, 1, 2, 200] {
                let mut list = EncodedList::of(ApiKey::ListGroups as i16, version, &response(Vec::new()));
                (1..count).for_each(|index| list.add(&group(index)));
                if count > 0 {
                    list.add_item_of(Position::Early, &response(vec![group(0)]));
                }
                assert_eq!(encoded(&list, version), encoded(&response((0..count).map(group).collect()), version));
            }
        }
    }

    #[test]
    fn an_item_that_cannot_be_encoded_fails_the_response() {
        let mut list = EncodedList::of(ApiKey::ListGroups as i16, 0, &ListGroupsResponse::default());
        list.add(&ListedGroup::default().with_group_id(GroupId(text("g".repeat(40_000)))));
        list.add(&ListedGroup::default());
        assert!(list.encode(&mut BytesMut::new(), 0).is_err());
    }
}
