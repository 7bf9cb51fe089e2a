//! Keeps uploads and deletions away from a store that may be the wrong one.
//!
//! A segment's id tells whether it was uploaded to the location that is configured now. If so, an absent copy is lost.
//! All other segments are *foreign*: they were uploaded under another URL, by Kafka, or by a release that did not mark
//! ids. The store is *verified* once it has shown a foreign segment, or an operator has accepted it.
//!
//! Invariant: an upload to the configured location never vouches for a foreign segment.
//!
//! A segment's id ends with a hash of the location, so the guard needs no object, file or record that Kafka lacks.

use super::manager::RemoteLogManager;
use crate::replica::Key;
use ottla_storage::remote_log::{RemoteSegment, State};
use ottla_store::{Error, Result};
use std::sync::Arc;
use std::sync::atomic::Ordering;

/// The maximum number of segments that are looked up to verify the store.
pub(super) const SAMPLES_MAX: usize = 8;

impl RemoteLogManager {
    /// Rejects a partition's upload while the store is missing the foreign segments of the topics that exist. A
    /// partition without foreign segments may upload if the cluster already uses this store.
    pub(super) async fn check_upload(&self, key: Key) -> Result<()> {
        let image = self.cluster.image();
        let is_live =
            |it: &RemoteSegment| it.state == State::CopyFinished && image.topic_by_id(it.key.topic_id).is_some();
        let own = self.metadata.segments(key);
        let has_foreign = own.all().any(|it| is_live(it) && !self.store.is_origin_of(it));
        let is_enough = |it: &RemoteSegment| !has_foreign && is_live(it) && self.store.is_origin_of(it);
        // The usual upload must not cost a scan of every partition of the cluster.
        if own.all().any(|it| is_enough(it)) {
            return Ok(());
        }
        self.verify_store(key, &is_live, &is_enough).await
    }

    /// Rejects the deletion of a foreign segment whose objects may be in another store. Returns whether the store has
    /// the segment.
    pub(super) async fn check_deletion(&self, segment: &RemoteSegment) -> Result<bool> {
        if self.store.shows(segment).await? {
            self.is_verified.fetch_or(!self.store.is_origin_of(segment), Ordering::Relaxed);
            return Ok(true);
        }
        let is_sample = |it: &RemoteSegment| it.state == State::CopyFinished || it.key.id != segment.key.id;
        if !self.store.is_origin_of(segment) {
            self.verify_store((segment.key.topic_id, segment.key.partition), &is_sample, &|_| false).await?;
        }
        Ok(false)
    }

    /// Succeeds if the store is verified, a segment `is_enough`, or the cluster has no foreign segment to sample.
    async fn verify_store(&self, key: Key, is_sample: Filter<'_>, is_enough: Filter<'_>) -> Result<()> {
        let mut missing = None;
        for reads_all in [false, true] {
            if self.is_verified.load(Ordering::Relaxed) {
                return Ok(());
            }
            if reads_all {
                // Read the metadata of all partitions, because this broker's own replicas may be too new to have
                // foreign segments.
                self.metadata.catch_up_with_all().await?;
            }
            let Some(samples) = self.samples(key, is_sample, is_enough) else { return Ok(()) };
            for segment in &samples {
                if self.store.shows(segment).await? {
                    self.is_verified.store(true, Ordering::Relaxed);
                    return Ok(());
                }
            }
            missing = samples.into_iter().next();
        }
        let Some(segment) = missing else { return Ok(()) };
        if self.store.is_accepted().await? {
            self.is_verified.store(true, Ordering::Relaxed);
            return Ok(());
        }
        Err(Error(format!(
            "it is missing segments that were uploaded, such as that of {}-{} at offset {}, and may be the wrong \
             store. Check its URL and permissions. If they are permanently lost, create the object {} in it",
            segment.key.topic,
            segment.key.partition,
            segment.offsets.start,
            self.store.acceptance()?
        )))
    }

    /// Returns the last and the first foreign sample of a few partitions, beginning with `key`, or `None` if a segment
    /// `is_enough`.
    fn samples(&self, key: Key, is_sample: Filter<'_>, is_enough: Filter<'_>) -> Option<Vec<Arc<RemoteSegment>>> {
        let mut partitions = self.metadata.all_segments();
        if partitions.iter().any(|(_, segments)| segments.all().any(|it| is_enough(it))) {
            return None;
        }
        partitions.sort_by_key(|(other, _)| *other != key);
        let ends = partitions.iter().flat_map(|(_, segments)| {
            let mut foreign = segments.stored().filter(|it| is_sample(it) && !self.store.is_origin_of(it));
            let first = foreign.next();
            [foreign.last(), first]
        });
        Some(ends.flatten().take(SAMPLES_MAX).cloned().collect())
    }
}

type Filter<'a> = &'a (dyn Fn(&RemoteSegment) -> bool + Sync);
