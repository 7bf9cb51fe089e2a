//! The response of ConsumerGroupDescribe, ShareGroupDescribe and StreamsGroupDescribe: a list of groups, with the
//! denied groups first.
//!
//! Each group is encoded immediately to save memory: an encoded error takes a tenth of the size of its struct, and a
//! request can name many groups.

use bytes::{BufMut, BytesMut};
use kafka_protocol::protocol::Encodable;
use kafka_protocol::protocol::buf::ByteBufMut;
use ottla_base::wire::{FLEXIBLE, Sink};

/// The bytes before the group in a single-group response: the throttle time and the array length. One byte of tagged
/// fields follows the group.
const HEAD_BYTES: usize = 5;

#[derive(Debug, Default)]
pub(super) struct DescribedGroups {
    denied: Vec<u8>,
    admitted: Vec<u8>,
    count: usize,
    failure: Option<String>,
}

impl DescribedGroups {
    /// Encodes and adds a group. `alone` is a response that contains only this group.
    pub(super) fn add(&mut self, alone: &impl Encodable, version: i16, is_denied: bool) {
        let mut bytes = BytesMut::new();
        if let Err(error) = alone.encode(&mut bytes, version) {
            self.failure = Some(error.to_string());
            return;
        }
        let groups = if is_denied { &mut self.denied } else { &mut self.admitted };
        groups.extend_from_slice(&bytes[HEAD_BYTES..bytes.len() - 1]);
        self.count += 1;
    }

    fn head(&self) -> anyhow::Result<BytesMut> {
        self.failure.iter().try_for_each(|failure| Err(anyhow::Error::msg(failure.clone())))?;
        let mut head = BytesMut::new();
        head.put_i32(0);
        head.put_len(FLEXIBLE, Some(self.count))?;
        Ok(head)
    }
}

impl Encodable for DescribedGroups {
    fn encode<B: ByteBufMut>(&self, out: &mut B, _: i16) -> anyhow::Result<()> {
        [&self.head()?[..], &self.denied, &self.admitted, &[0]].into_iter().for_each(|bytes| out.put_slice(bytes));
        Ok(())
    }

    fn compute_size(&self, _: i16) -> anyhow::Result<usize> {
        Ok(self.head()?.len() + self.denied.len() + self.admitted.len() + 1)
    }
}
