//! Words a broker's responses as lines of output. The caller makes them safe for a terminal.

use crate::words::{bytes, counted, some_of, time};
use ottla_base::ids::{Uuid, uuid_to_text};
use ottla_base::words::padded;
use ottla_metadata::requests::undelete::{Listed, Missing};
use std::collections::BTreeSet;

pub(super) fn list(all: &[Listed]) -> Vec<String> {
    if all.is_empty() {
        let text = "No deleted topic was found among those that this user may describe. A development node keeps none \
                    unless deleted.topic.retention.ms is set.";
        return vec![text.to_owned()];
    }
    let to_the_second = |ms: i64| time(ms / 1000 * 1000);
    let mut rows = vec![["TOPIC", "ID", "PARTITIONS", "SIZE", "DELETED", "EXPIRES", "DELETED-BY"].map(str::to_owned)];
    let mut notes = Vec::new();
    for Listed { deletion, partitions, bytes: size, partitions_without_log, .. } in all {
        let (name, id) = (&deletion.name, uuid_to_text(deletion.id));
        if *partitions_without_log > 0 {
            let some = counted(partitions_without_log, "partition");
            notes.push(format!("No running broker has a log of {some} of {name} with id {id}."));
        }
        let (deleted, expires) = (to_the_second(deletion.deleted_ms), to_the_second(deletion.expires_ms));
        let user = if deletion.deleted_by.is_empty() { "-" } else { &deletion.deleted_by };
        rows.push([name.clone(), id, partitions.to_string(), bytes(*size), deleted, expires, user.to_owned()]);
    }
    for id in BTreeSet::from_iter(all.iter().flat_map(|it| &it.brokers_low_on_space)) {
        notes.push(format!(
            "Broker {id} has too little free disk space to keep deleted topics. Free some, or lower \
             deleted.topic.free.disk.percent."
        ));
    }
    let rows = padded(&rows, 0, |cell| cell.chars().count());
    rows.iter().map(|row| row.join("  ").trim_end().to_owned()).chain(notes).collect()
}

pub(super) fn restored(name: &str, id: Uuid, partitions: usize, given_up: &[Missing], expiring: &[i32]) -> Vec<String> {
    let (id, partitions) = (uuid_to_text(id), counted(partitions, "partition"));
    let mut lines = vec![format!("Topic {name} is restored with {partitions}. Its new id is {id}.")];
    if !given_up.is_empty() {
        lines.push("It may be missing records, because --partial has given up the following:".to_owned());
        lines.extend(items(given_up));
    }
    if !expiring.is_empty() {
        lines.push(format!(
            "The oldest records of {} ({}) have passed retention.ms, and will be deleted soon. Raise it now to keep \
             them.",
            counted(expiring.len(), "partition"),
            some_of(expiring)
        ));
    }
    lines
}

/// Words that the topic which was restored may be only a client's recreation of the one that the user has lost.
pub(super) fn earlier(topic: &str, all: &[Listed]) -> Option<String> {
    let count = all.iter().filter(|it| it.deletion.name == topic).count();
    let others = counted(count, "earlier one");
    (count > 0).then(|| {
        format!("This was the last deletion of {topic}. The cluster also keeps {others}: see --list, --id and --as.")
    })
}

pub(super) fn incomplete(missing: &[Missing]) -> Vec<String> {
    let advice = |it: &Missing| match it {
        Missing::Log { down, .. } if !down.is_empty() => {
            "Try again when these brokers respond. If they are lost, add --partial to restore what is left."
        }
        Missing::Log { .. } | Missing::LogOfTiered { .. } | Missing::RemoteSegments { .. } => {
            "Add --partial to restore what is left."
        }
        Missing::Transaction { .. } => "Try again when the transactions have ended, or add --partial to abort them.",
        Missing::Expired { .. } => "Add --config retention.ms=-1 to keep the records, or confirm the original value.",
    };
    let advice = BTreeSet::from_iter(missing.iter().map(advice)).into_iter().map(str::to_owned);
    std::iter::once("Nothing was restored:".to_owned()).chain(items(missing)).chain(advice).collect()
}

fn items(missing: &[Missing]) -> impl Iterator<Item = String> {
    missing.iter().map(|it| format!("- {it}"))
}

pub(super) fn purged(ids: &[Uuid], pending_brokers: &[i32]) -> Vec<String> {
    let erased = ids.iter().map(|id| format!("The deleted topic with id {} is erased.", uuid_to_text(*id)));
    let pending = pending_brokers.iter().map(|id| {
        format!("Broker {id} has not confirmed that its files are gone. If it is stopped, it removes them at startup.")
    });
    erased.chain(pending).collect()
}

#[cfg(test)]
mod tests {
    use super::*;
    use ottla_metadata::notes::deletions::{Deletion, DeletionState};

    #[test]
    fn a_list_says_which_topics_cannot_return_completely() {
        let deletion = Deletion {
            id: Uuid::from_u128(1),
            name: "orders".into(),
            next_id: Uuid::from_u128(2),
            state: DeletionState::Kept,
            deleted_ms: 1_500,
            expires_ms: i64::MAX,
            deleted_by: "User:alice".into(),
        };
        let listed =
            Listed { deletion, partitions: 3, bytes: 1536, partitions_without_log: 1, brokers_low_on_space: vec![2] };
        let [_, row, without_log, low] = &list(&[listed])[..] else { panic!() };
        assert!(row.starts_with("orders  AAAAAAAAAAAAAAAAAAAAAQ  3 ") && row.ends_with("  User:alice"), "{row}");
        assert!(row.contains("1.5 KiB  1970-01-01T00:00:01Z"), "{row}");
        assert!(without_log.contains("1 partition of orders") && low.starts_with("Broker 2 "));
    }

    #[test]
    fn expired_records_are_not_offered_to_be_given_up() {
        let lines = incomplete(&[0, 1].map(|partition| Missing::Expired { partition }));
        assert!(lines.len() == 4 && lines[3].contains("--config retention.ms=-1"), "{lines:?}");
        assert!(!lines.concat().contains("--partial"));
    }
}
