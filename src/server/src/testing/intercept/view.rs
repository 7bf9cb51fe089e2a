//! The metadata as one request sees it. It is the node's current image, except that a lost race makes it older.
//!
//! A handler decides on permissions and builds its response from the same view. So a topic that is late needs the
//! permission to create it, like one that is missing.

use crate::request::context::{Racing, RequestContext};
pub(crate) use ottla_chaos::races::Access;
use ottla_metadata::image::MetadataImage;
use std::sync::Arc;

pub(crate) struct View<'a> {
    context: &'a RequestContext,
    image: Arc<MetadataImage>,
    is_raced: bool,
}

impl<'a> View<'a> {
    /// Reads the metadata for what the request describes. The caller must be allowed to describe it.
    pub(crate) fn describing<'n>(
        context: &'a RequestContext,
        accesses: impl IntoIterator<Item = Access<'n>>,
    ) -> View<'a> {
        match Racing::of(context) {
            Some(racing) => View { context, image: racing.image(accesses), is_raced: true },
            None => View { context, image: context.node().metadata.image_full(), is_raced: false },
        }
    }

    pub(crate) fn image(&self) -> &Arc<MetadataImage> {
        &self.image
    }

    /// Moves on to the current image, unless a race may have made this one older.
    pub(crate) fn refresh(&mut self) {
        if !self.is_raced {
            self.image = self.context.node().metadata.image_full();
        }
    }
}
