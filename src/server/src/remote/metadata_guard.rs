//! Decides when `__remote_log_metadata` must not be deleted or truncated: its records are the only trace of remote
//! segments.
//!
//! Kafka allows both. The reset of the test controls goes to the controller, and does not ask here.

use super::manager::{RemoteLogManager, is_enabled};
use ottla_base::ids::REMOTE_LOG_METADATA_TOPIC as TOPIC;
use ottla_config::keys;
use ottla_metadata::MetadataImage;
use ottla_net::task::boxed;
use ottla_net::time;
use std::sync::Arc;
use std::time::Duration;

const READ_TIME_MAX: Duration = Duration::from_secs(10);

/// Returns why the topic must keep its records and what an operator can do, or `None` if it may be deleted.
pub(crate) async fn metadata_rejection(
    image: &MetadataImage,
    remote: Option<&Arc<RemoteLogManager>>,
) -> Option<String> {
    let why = reason_to_keep(image, remote).await?;
    Some(format!("{TOPIC} has to keep its records, which are the only trace of the segments in remote storage: {why}."))
}

async fn reason_to_keep(image: &MetadataImage, remote: Option<&Arc<RemoteLogManager>>) -> Option<String> {
    const GIVE_UP: &str = "or ask a broker without tiered storage, which leaves the objects in the store for ever";
    image.topic(TOPIC)?;
    let is_tiered = |name: &str| name != TOPIC && is_enabled(image, name, keys::topic::REMOTE_STORAGE_ENABLE);
    if let Some(topic) = image.topics().find(|topic| is_tiered(&topic.name)) {
        return Some(format!(
            "the topic {} is tiered. First delete the tiered topics, or give them \
             remote.storage.enable=false,remote.log.delete.on.disable=true",
            topic.name
        ));
    }
    let remote = remote?;
    let reader = Arc::clone(remote);
    let read = async move { time::timeout(READ_TIME_MAX, reader.metadata.catch_up_with_all()).await };
    if !matches!(remote.runtime.spawn(boxed(read)).await, Ok(Ok(Ok(())))) {
        return Some(format!("it cannot be read now, and may name segments. Try again, {GIVE_UP}"));
    }
    let left = remote.metadata.all_segments().into_iter().find_map(|(_, segments)| segments.all().next().cloned())?;
    Some(format!(
        "the store still has segments of {}. Wait until they are deleted, which `ottla undelete --purge` starts for a \
         deleted topic, {GIVE_UP}",
        left.key.topic
    ))
}
