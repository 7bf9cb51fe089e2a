//! The settings to which a reset returns: those of the first start with `--test-controls`. A node that a test restarts
//! must not take that test's settings for them, so they are kept in a file.

use super::state_file;
use crate::node::Node;
use ottla_metadata::MetadataImage;
use std::io;
use std::sync::Arc;

const FILE_NAME: &str = "ottla-first-settings";
const STAGED_NAME: &str = "ottla-first-settings.staged";

/// Runs before the node serves, and blocks on the disk. No failure stops the start.
pub fn note_first_settings(node: &Node) {
    match &node.controls {
        Some(controls) if node.config.roles.broker => _ = controls.first_image.get_or_init(|| first_image(node)),
        // What is set while the controls are off is no test's, and a later reset must keep it.
        _ => _ = std::fs::remove_file(state_file::path(node, FILE_NAME)),
    }
}

fn first_image(node: &Node) -> Arc<MetadataImage> {
    let path = state_file::path(node, FILE_NAME);
    match state_file::read(node, &path) {
        Ok((image, _)) => return Arc::new(image),
        Err(error) if error.kind() == io::ErrorKind::NotFound => {}
        Err(error) => {
            tracing::warn!("A reset returns to the settings of this start: {} cannot be read: {error}", path.display());
        }
    }
    let image = node.metadata.image_full();
    let staged = state_file::path(node, STAGED_NAME);
    let written = state_file::write(node, &staged, &image, &[]);
    if let Err(error) = written.and_then(|()| state_file::publish(node, &staged, &path)) {
        tracing::warn!(
            "A restart will forget the settings of this start: {} cannot be written: {error}",
            path.display()
        );
    }
    image
}
