//! Decides whether retention would undo an undelete: by deleting all records of a partition, or records that a restored
//! group has not read.
//!
//! The brokers report which offsets retention would delete. They apply the settings with which the topic returns, to
//! its local and its remote segments.

use ottla_base::ids::CONSUMER_OFFSETS_TOPIC;
use ottla_config::keys;
use ottla_metadata::MetadataImage;
use ottla_metadata::requests::undelete::{Expired, Expiring, KeptLogReport, Loss, Missing, UndeleteTopic};

/// What retention would do to a restored partition.
pub(super) enum Verdict {
    Keeps,
    /// It deletes records that nobody misses, or the user has accepted that.
    Trims,
    Loses(Missing),
}

/// Judges a partition by the `logs` that may lead it. Their segments end at different offsets, so the worst one counts.
pub(super) fn verdict(
    image: &MetadataImage,
    request: &UndeleteTopic,
    partition: i32,
    logs: &[&KeptLogReport],
) -> Verdict {
    let affected = logs.iter().filter(|log| log.expired != Expired::Nothing);
    let affected = affected.map(|log| (log.expired, log.expiring.clone().unwrap_or_else(|| unreported(request, log))));
    let Some((expired, Expiring { offsets, settings, is_confirmed })) = affected.max_by_key(|(_, it)| it.offsets.end)
    else {
        return Verdict::Keeps;
    };
    let groups = || request.brokers.values().filter_map(|broker| broker.groups.as_ref());
    let position = groups().filter_map(|it| it.lowest.get(&partition)).min();
    let coordinators = groups().fold(0, |sum: usize, it| sum.saturating_add(it.coordinators));
    let are_all_known = image.topic(CONSUMER_OFFSETS_TOPIC).is_none_or(|it| it.partition_count() <= coordinators);
    let loss = match position {
        _ if is_confirmed => return Verdict::Trims,
        _ if expired == Expired::All => Loss::All,
        Some(position) if *position < offsets.end => Loss::Unread(offsets.start.max(*position)..offsets.end),
        _ if are_all_known => return Verdict::Trims,
        _ => Loss::MaybeUnread(offsets),
    };
    Verdict::Loses(Missing::Expired { partition, loss, settings })
}

/// Assumes the worst for a broker of format 8, which only says that records have passed the old `retention.ms`.
fn unreported(request: &UndeleteTopic, log: &KeptLogReport) -> Expiring {
    let setting = keys::topic::RETENTION_MS;
    let is_unlimited = request.configs.iter().rfind(|(key, _)| key == setting).is_some_and(|(_, value)| value == "-1");
    Expiring { offsets: 0..log.end.offset, settings: vec![setting.to_owned()], is_confirmed: is_unlimited }
}
