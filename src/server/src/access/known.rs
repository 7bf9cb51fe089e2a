//! Which image a node takes its users and ACLs from: its own, or a later one that it has borrowed from another
//! controller (`borrowing`).
//!
//! Invariant: the two are never merged. So a password or a permission that the later one has revoked ends at once, and
//! does not return while the node replays the log in between.

use ottla_metadata::MetadataImage;
use ottla_metadata::access::Position;
use std::sync::Arc;

#[derive(Debug, Default)]
pub(super) struct Known {
    own: Arc<MetadataImage>,
    /// Only set while it is later than `own`.
    borrowed: Option<Arc<MetadataImage>>,
    /// Whether the first image was empty. It is `None` before that image.
    began_empty: Option<bool>,
    has_caught_up: bool,
}

impl Known {
    pub(super) fn latest(&self) -> &Arc<MetadataImage> {
        self.borrowed.as_ref().unwrap_or(&self.own)
    }

    pub(super) fn follow(&mut self, own: &Arc<MetadataImage>, is_recent: bool) {
        self.began_empty.get_or_insert(own.metadata_version().is_none());
        self.has_caught_up |= is_recent;
        // A new cluster commits its leader's first batch before the users of `--add-scram`. If that leader failed in
        // between, the other voters would need those users to elect the next.
        if own.metadata_version().is_none() && self.own.scram_credentials().next().is_some() {
            return;
        }
        self.borrowed.take_if(|borrowed| borrowed.position() <= own.position());
        self.own = Arc::clone(own);
    }

    /// Takes the users and ACLs of another controller, if they are later. Returns whether they are.
    pub(super) fn borrow(&mut self, image: MetadataImage) -> bool {
        let is_later = image.position() > self.latest().position();
        if is_later {
            self.borrowed = Some(Arc::new(image));
        }
        is_later
    }

    /// Returns to the node's own image, if that has caught up. Before, it may have revoked passwords, or no ACLs at all.
    pub(super) fn forget_borrowed(&mut self) -> bool {
        self.borrowed.take_if(|_| self.has_caught_up);
        self.has_caught_up
    }

    /// Returns the image for a controller that is at `position`. A node that began empty lends nothing until it has
    /// caught up, because the start of the log has no ACLs.
    pub(super) fn lend(&self, position: Position) -> Option<Arc<MetadataImage>> {
        let was_current = self.has_caught_up || self.began_empty == Some(false);
        (was_current && self.own.position() > position).then(|| Arc::clone(&self.own))
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use ottla_metadata::features::METADATA_VERSION;
    use ottla_metadata::snapshot::feature_level;
    use ottla_metadata::{MetadataLoader, MetadataVersion};
    use ottla_record::generated::metadata::UserScramCredentialRecord;

    fn at(epoch: i32, offset: i64) -> MetadataImage {
        let mut loader = MetadataLoader::new(MetadataImage::empty());
        loader.advance(offset, epoch, 0);
        loader.image().clone()
    }

    #[test]
    fn a_borrowed_image_applies_until_the_node_has_replayed_as_far() {
        let mut known = Known::default();
        known.follow(&Arc::new(at(2, 10)), false);
        assert!(!known.borrow(at(2, 10)) && !known.borrow(at(1, 99)), "an older image would revive old passwords");
        assert!(known.borrow(at(3, 20)) && !known.borrow(at(3, 19)));
        for (own, applied) in [(15, 20), (21, 21)] {
            known.follow(&Arc::new(at(3, own)), false);
            assert_eq!(known.latest().last_offset(), applied);
        }
        assert!(known.borrow(at(9, 5)));
        assert!(!known.forget_borrowed(), "the node is still replaying the log");
        assert_eq!(known.latest().last_offset(), 5);
        known.follow(&Arc::new(at(3, 22)), true);
        assert!(known.forget_borrowed());
        assert_eq!(known.latest().last_offset(), 22);
    }

    #[test]
    fn the_first_users_apply_until_the_bootstrap_records_are_committed() {
        let (mut known, mut formatted) = (Known::default(), MetadataImage::empty());
        formatted.set_scram_credential(&UserScramCredentialRecord { name: "node".into(), ..Default::default() });
        let mut loader = MetadataLoader::new(at(1, 0));
        loader.replay(&feature_level(METADATA_VERSION, MetadataVersion::LATEST_PRODUCTION.0), 1, 1, 0).unwrap();
        for (own, user_count) in [(formatted, 1), (at(1, 0), 1), (loader.image().clone(), 0)] {
            known.follow(&Arc::new(own), false);
            assert_eq!(known.latest().scram_credentials().count(), user_count);
        }
    }

    #[test]
    fn a_node_that_began_empty_lends_only_after_it_has_caught_up() {
        let (mut known, nothing) = (Known::default(), MetadataImage::empty());
        known.follow(&Arc::default(), false);
        known.follow(&Arc::new(at(1, 5)), false);
        assert!(known.lend(nothing.position()).is_none());
        known.follow(&Arc::new(at(1, 9)), true);
        assert!(known.lend(nothing.position()).is_some() && known.lend(at(1, 9).position()).is_none());
    }
}
