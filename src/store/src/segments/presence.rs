//! Checks whether the store has a segment, without reading its records.
//!
//! A segment is three objects: its log, its indexes and its manifest. [`Store::presence`] compares the sizes of all
//! three, and [`Store::shows`] only looks for the log.
//!
//! A lookup of a size returns two nested results. The outer error means that the store failed. The inner one is the
//! store's response that there is no object to see: [`Presence::Absent`] or [`Presence::Forbidden`].
//!
//! Invariant: a store that fails or does not respond causes an error, never a [`Presence`].

use super::{Store, content};
use crate::http::RESPONSE_BYTES_MAX;
use crate::manifest::Manifest;
use crate::object_keys::{INDEXES, LOG, MANIFEST};
use crate::{Result, directory};
use object_store::ObjectStoreExt;
use object_store::path::Path;
use ottla_storage::remote_log::RemoteSegment;

/// The state of a segment's objects in the store.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Presence {
    /// The store has all three objects of the segment, with the sizes that the manifest names.
    Complete,
    /// The store has only a part of the segment.
    Incomplete,
    Absent,
    /// The store returns 403. S3 also does so for a missing object, unless the caller has `s3:ListBucket`.
    Forbidden,
}

impl Store {
    pub async fn presence(&self, segment: &RemoteSegment) -> Result<Presence> {
        let (manifest_size, log_size, indexes_size) = tokio::try_join!(
            self.size_of(segment, MANIFEST),
            self.size_of(segment, LOG),
            self.size_of(segment, INDEXES)
        )?;
        let (log_bytes, index_bytes) = match (manifest_size, log_size, indexes_size) {
            (Ok(manifest), Ok(log), Ok(indexes)) if manifest <= RESPONSE_BYTES_MAX as u64 => (log, indexes),
            (Err(Presence::Absent), Err(Presence::Absent), Err(Presence::Absent)) => return Ok(Presence::Absent),
            (Err(_), Err(_), Err(_)) => return Ok(Presence::Forbidden),
            _ => return Ok(Presence::Incomplete),
        };
        let found = self.with_timeout(self.objects.get(&self.names.of(segment, MANIFEST)?)).await?;
        let is_complete = Manifest::decode(&self.with_timeout(content(found)).await?, segment).is_ok_and(|manifest| {
            let stored_bytes = manifest.compressed.as_ref().and_then(|bounds| bounds.last().copied());
            log_bytes == stored_bytes.unwrap_or(segment.size) && manifest.indexes.iter().all(|it| it.end <= index_bytes)
        });
        Ok(if is_complete { Presence::Complete } else { Presence::Incomplete })
    }

    /// Whether the store has the segment's records. An upload writes them first, and a deletion removes them last.
    pub async fn shows(&self, segment: &RemoteSegment) -> Result<bool> {
        Ok(self.size_of(segment, LOG).await?.is_ok())
    }

    async fn size_of(&self, segment: &RemoteSegment, suffix: &str) -> Result<std::result::Result<u64, Presence>> {
        self.size_at(&self.names.of(segment, suffix)?).await
    }

    pub(super) async fn size_at(&self, path: &Path) -> Result<std::result::Result<u64, Presence>> {
        self.with_timeout(async {
            match self.objects.head(path).await {
                Err(object_store::Error::NotFound { .. }) => Ok(Err(Presence::Absent)),
                Err(object_store::Error::PermissionDenied { .. }) => Ok(Err(Presence::Forbidden)),
                found => found.map(|found| Ok(found.size)),
            }
        })
        .await
    }

    /// Whether the store is a directory that is empty or missing, as happens when its volume is not mounted.
    pub async fn is_empty_directory(&self) -> Result<bool> {
        let Some(root) = self.directory.clone() else { return Ok(false) };
        Ok(tokio::task::spawn_blocking(move || directory::is_empty_or_missing(&root).unwrap_or(true)).await?)
    }
}
