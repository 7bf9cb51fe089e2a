//! The part of an image that decides who may log in and what they may do: SCRAM users, delegation tokens and ACLs.
//!
//! A controller sends it to one whose metadata is too old to accept the other controllers. The format is the epoch and
//! the offset of the image, followed by an array of metadata records.

use crate::changes::Changes;
use crate::image::{MetadataImage, Provenance};
use bytes::{BufMut, BytesMut};
use ottla_base::wire::{CLASSIC, Reader, Sink, Source, WireError};
use ottla_record::generated::metadata::MetadataRecord;

/// How far an image has replayed the log. The epoch is compared first, because a recovered quorum continues from a lower
/// offset.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct Position {
    pub epoch: i32,
    pub offset: i64,
}

impl Position {
    pub fn encode(self, out: &mut BytesMut) {
        out.put_i32(self.epoch);
        out.put_i64(self.offset);
    }

    pub fn decode(r: &mut Reader<'_>) -> Result<Position, WireError> {
        Ok(Position { epoch: r.get_i32()?, offset: r.get_i64()? })
    }
}

impl MetadataImage {
    pub fn position(&self) -> Position {
        Position { epoch: self.provenance.last_contained_epoch, offset: self.provenance.last_contained_offset }
    }

    /// Writes the position, the users, the tokens and the ACLs.
    pub fn encode_access(&self, out: &mut BytesMut) -> Result<(), WireError> {
        let users = self.scram.values().map(|user| MetadataRecord::from((**user).clone()));
        let tokens = self.delegation_tokens.values().map(|token| MetadataRecord::from((**token).clone()));
        let acls = self.acls.values().map(|acl| MetadataRecord::from((**acl).clone()));
        let records = Vec::from_iter(users.chain(tokens).chain(acls));
        self.position().encode(out);
        out.put_vec(CLASSIC, &records, |out, record| out.put_blob(CLASSIC, &record.encode_frame(0)?))
    }

    /// Reads what [`Self::encode_access`] has written into an image that has nothing else.
    pub fn decode_access(bytes: &[u8]) -> Result<MetadataImage, WireError> {
        let r = &mut Reader::new(bytes);
        let Position { epoch, offset } = Position::decode(r)?;
        let (mut image, mut changes) = (MetadataImage::empty(), Changes::default());
        r.get_vec(CLASSIC, |r| match MetadataRecord::decode_frame(&r.get_blob(CLASSIC)?)?.0 {
            record @ (MetadataRecord::UserScramCredential(_)
            | MetadataRecord::DelegationToken(_)
            | MetadataRecord::AccessControlEntry(_)) => {
                image.apply(&record, offset, &mut changes).map_err(|error| WireError::Invalid(error.to_string()))
            }
            _ => Err(WireError::Invalid("a record is not a user, a token or an ACL".into())),
        })?;
        image.provenance =
            Provenance { last_contained_offset: offset, last_contained_epoch: epoch, ..Provenance::EMPTY };
        Ok(image)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use ottla_base::ids::Uuid;
    use ottla_record::generated::metadata::{
        AccessControlEntryRecord, DelegationTokenRecord, TopicRecord, UserScramCredentialRecord,
    };

    fn topic() -> MetadataRecord {
        TopicRecord { name: "orders".into(), topic_id: Uuid::from_u128(7) }.into()
    }

    #[test]
    fn users_tokens_and_acls_are_transferred_and_nothing_else() {
        let acl = AccessControlEntryRecord {
            id: Uuid::from_u128(1),
            resource_type: 4,
            resource_name: "kafka-cluster".into(),
            pattern_type: 3,
            principal: "User:node".into(),
            host: "*".into(),
            operation: 9,
            permission_type: 3,
        };
        let user = UserScramCredentialRecord { name: "node".into(), mechanism: 2, ..Default::default() };
        let token = DelegationTokenRecord { token_id: "token".into(), ..Default::default() };
        let mut image = MetadataImage::empty();
        for record in [topic(), acl.into(), user.into(), token.into()] {
            image.apply(&record, 0, &mut Changes::default()).unwrap();
        }
        image.provenance = Provenance { last_contained_offset: 9, last_contained_epoch: 2, ..Provenance::EMPTY };
        let mut bytes = BytesMut::new();
        image.encode_access(&mut bytes).unwrap();
        let read = MetadataImage::decode_access(&bytes).unwrap();
        assert_eq!(read.position(), Position { epoch: 2, offset: 9 });
        assert!(read.scram == image.scram && read.acls == image.acls);
        assert!(read.delegation_token("token").is_some() && read.topics().next().is_none());
        assert!((0..bytes.len()).all(|length| MetadataImage::decode_access(&bytes[..length]).is_err()));
    }

    #[test]
    fn a_record_of_another_kind_is_rejected() {
        let mut bytes = BytesMut::new();
        Position { epoch: 1, offset: 1 }.encode(&mut bytes);
        bytes.put_i32(1);
        bytes.put_blob(CLASSIC, &topic().encode_frame(0).unwrap()).unwrap();
        let error = MetadataImage::decode_access(&bytes).unwrap_err();
        assert_eq!(error.to_string(), "a record is not a user, a token or an ACL");
    }
}
