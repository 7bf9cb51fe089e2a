//! Metadata with deleted topics, for the tests of the coordinators.

use ottla_base::ids::Uuid;
use ottla_metadata::MetadataImage;
use ottla_metadata::loader::MetadataLoader;
use ottla_metadata::notes::deletions::{Deletion, DeletionState};
use ottla_record::generated::metadata::{ConfigRecord, MetadataRecord, TopicRecord};
use std::sync::Arc;

pub(crate) const OLD: Uuid = Uuid::from_u128(0x1000);
pub(crate) const NEW: Uuid = Uuid::from_u128(0x2000);
pub(crate) const RETENTION_MS: u32 = 3_600_000;

/// The deletion of the topic "t" with the id [`OLD`], which is restored as [`NEW`].
pub(crate) fn deletion(state: DeletionState, deleted_ms: i64) -> Deletion {
    let expires_ms = deleted_ms + i64::from(RETENTION_MS);
    Deletion { id: OLD, name: "t".into(), next_id: NEW, state, deleted_ms, expires_ms, deleted_by: String::new() }
}

/// Returns an image with these keys of deletion notes, and these topics.
pub(crate) fn image(keys: &[(Uuid, (String, String))], topics: &[(&str, Uuid)]) -> Arc<MetadataImage> {
    let keys = keys.iter().cloned().map(|(id, (name, value))| {
        let resource = Deletion::resource(id);
        let (resource_type, resource_name) = (resource.resource_type, resource.name);
        MetadataRecord::Config(ConfigRecord { resource_type, resource_name, name, value: Some(value) })
    });
    let topics =
        topics.iter().map(|(name, id)| MetadataRecord::Topic(TopicRecord { name: (*name).into(), topic_id: *id }));
    let mut loader = MetadataLoader::new(MetadataImage::empty());
    for (offset, record) in (0..).zip(keys.chain(topics)) {
        loader.replay(&record, offset, 1, 0).unwrap();
    }
    loader.publish().unwrap().0
}
