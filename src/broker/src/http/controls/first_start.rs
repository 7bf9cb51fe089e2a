//! Records the settings at startup, which a reset restores. A node that tests restart saves the settings of its first
//! startup in a file, so that a test's changes do not become the baseline.
//!
//! Other nodes take a new baseline at every startup. Their directories are long-lived, and a reset must neither delete
//! users and ACLs that were added before the last startup, nor restore an old password.

use super::state_file;
use ottla_metadata::MetadataImage;
use ottla_server::node::Node;
use std::io;
use std::sync::Arc;

/// The name of the file in the metadata directory.
pub const FIRST_SETTINGS_FILE: &str = "ottla-first-settings";
const STAGED_NAME: &str = "ottla-first-settings.staged";

/// Records the baseline before the node serves clients. It blocks on the disk, and a failure does not stop startup.
pub(crate) fn note_first_settings(node: &Node, is_restarted_by_tests: bool) {
    let Some(controls) = &node.testing.controls else { return };
    let is_kept = is_restarted_by_tests && node.config.roles.broker;
    controls.first_image.get_or_init(|| if is_kept { first_image(node) } else { node.metadata.image_full() });
}

fn first_image(node: &Node) -> Arc<MetadataImage> {
    let path = state_file::path(node, FIRST_SETTINGS_FILE);
    match state_file::read(node, &path) {
        Ok((image, _)) => return Arc::new(image),
        Err(error) if error.kind() == io::ErrorKind::NotFound => {}
        Err(error) => {
            tracing::warn!(
                "Cannot read the settings of the first startup from {}: {error}. A reset will return to the current \
                 settings instead. If a test has changed them, start again with empty directories.",
                path.display()
            );
        }
    }
    let image = node.metadata.image_full();
    let staged = state_file::path(node, STAGED_NAME);
    let written = state_file::write(node, &staged, &image, &[]);
    if let Err(error) = written.and_then(|()| state_file::publish(node, &staged, &path)) {
        tracing::warn!(
            "Cannot save the settings of the first startup in {}: {error}. After a restart, a reset may return to \
             settings that a test has changed. Check the directory's free space and permissions.",
            path.display()
        );
    }
    image
}
