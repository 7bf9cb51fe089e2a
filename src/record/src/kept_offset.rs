//! Ottla's own record in `__consumer_offsets`: a group's offset in a deleted topic that can be undeleted.
//!
//! Kafka and earlier releases skip its type with a warning.

use crate::codec::*;

#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct KeptOffsetKey {
    pub group: String,
    /// The id of the deleted topic.
    pub topic_id: Uuid,
    pub partition: i32,
    /// The producer whose open transaction had the offset, or -1 if the offset is committed.
    pub producer_id: i64,
}

impl KeptOffsetKey {
    fn read(_version: i16, r: &mut Reader<'_>) -> Result<Self, WireError> {
        Ok(KeptOffsetKey {
            group: r.get_text(false)?,
            topic_id: r.get_uuid()?,
            partition: r.get_i32()?,
            producer_id: r.get_i64()?,
        })
    }

    fn write(&self, _version: i16, out: &mut BytesMut) -> Result<(), WireError> {
        out.put_text(false, &self.group)?;
        out.put_uuid(self.topic_id);
        out.put_i32(self.partition);
        out.put_i64(self.producer_id);
        Ok(())
    }
}

message!(KeptOffsetKey, 0, 0, 20341);

/// Times are milliseconds since the Unix epoch.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct KeptOffsetValue {
    pub offset: i64,
    pub leader_epoch: i32,
    pub metadata: String,
    pub commit_timestamp: i64,
    /// When the record is deleted if the metadata has no note of the topic.
    pub expire_timestamp: i64,
}

impl KeptOffsetValue {
    fn read(_version: i16, r: &mut Reader<'_>) -> Result<Self, WireError> {
        Ok(KeptOffsetValue {
            offset: r.get_i64()?,
            leader_epoch: r.get_i32()?,
            metadata: r.get_text(false)?,
            commit_timestamp: r.get_i64()?,
            expire_timestamp: r.get_i64()?,
        })
    }

    fn write(&self, _version: i16, out: &mut BytesMut) -> Result<(), WireError> {
        out.put_i64(self.offset);
        out.put_i32(self.leader_epoch);
        out.put_text(false, &self.metadata)?;
        out.put_i64(self.commit_timestamp);
        out.put_i64(self.expire_timestamp);
        Ok(())
    }
}

message!(KeptOffsetValue, 0, 0, 20341);

#[cfg(test)]
mod tests {
    use super::*;
    use crate::generated::group::{CoordinatorRecordKey, CoordinatorRecordValue};

    #[test]
    fn the_stored_bytes_do_not_change() {
        let key = KeptOffsetKey { group: "g".into(), topic_id: Uuid::from_u128(9), partition: 3, producer_id: -1 };
        let key = CoordinatorRecordKey::from(key);
        let bytes = [&[0x4f, 0x75, 0, 1, b'g'][..], &9u128.to_be_bytes(), &[0, 0, 0, 3], &[0xff; 8]].concat();
        assert_eq!(key.encode().unwrap(), bytes);
        assert_eq!(CoordinatorRecordKey::decode(&bytes), Ok(key));

        let value = KeptOffsetValue {
            offset: 7,
            leader_epoch: 2,
            metadata: "m".into(),
            commit_timestamp: 5,
            expire_timestamp: 6,
        };
        let value = CoordinatorRecordValue::from(value);
        let [offset, committed, expires] = [7i64, 5, 6].map(i64::to_be_bytes);
        let bytes = [&[0, 0][..], &offset, &[0, 0, 0, 2, 0, 1, b'm'], &committed, &expires].concat();
        assert_eq!(value.encode(0).unwrap(), bytes);
        assert_eq!(CoordinatorRecordValue::decode(KeptOffsetKey::API_KEY, &bytes), Ok((value, 0)));
    }
}
