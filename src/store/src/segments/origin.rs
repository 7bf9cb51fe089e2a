//! Determines whether a segment was uploaded to the configured location: its id ends with a hash of that location.
//!
//! Kafka gives the id no meaning, so neither the store nor the remote log metadata needs a field for this.

use super::Store;
use crate::Result;
use object_store::path::Path;
use ottla_base::ids::Uuid;
use ottla_storage::remote_log::RemoteSegment;

/// The marker object with which an operator confirms that this is the right store, although segments are missing.
const ACCEPTANCE: &str = "ottla-accepted";

/// The bits of the hash that are used. The others are 0, so that the id's Base64 text gets no `-`.
const HASH_BITS: u32 = 0b0111_1101_1111_0111_1101_1111_0111_1111;

impl Store {
    /// Embeds the hash of this store's location in a random segment id.
    pub fn segment_id(&self, random: Uuid) -> Uuid {
        Uuid::from_u128((random.as_u128() & !u128::from(u32::MAX)) | u128::from(self.location_hash & HASH_BITS))
    }

    pub fn is_origin_of(&self, segment: &RemoteSegment) -> bool {
        self.segment_id(segment.key.id) == segment.key.id
    }

    /// Returns the name of the object that [`Store::is_accepted`] looks for.
    pub fn acceptance(&self) -> Result<Path> {
        self.names.under_prefix(ACCEPTANCE)
    }

    pub async fn is_accepted(&self) -> Result<bool> {
        Ok(self.size_at(&self.acceptance()?).await?.is_ok())
    }
}
