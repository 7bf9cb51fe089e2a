//! Words a broker's responses as lines of output. The caller makes them safe for a terminal.

use crate::words::{bytes, counted, some_of, time};
use ottla_base::ids::{Uuid, uuid_to_text};
use ottla_base::words::padded;
use ottla_metadata::requests::undelete::{Listed, Missing, Restored};
use std::collections::BTreeSet;

/// What follows a broker's message that the name is taken.
pub(super) const NAME_TAKEN: &str = " Add --replace to delete the existing topic in the same step, which keeps it as a \
                                     deleted topic. Or choose another name with --as.";

pub(super) fn list(all: &[Listed]) -> Vec<String> {
    if all.is_empty() {
        let text = "No deleted topic was found among those that this user may describe. A development node keeps none \
                    unless deleted.topic.retention.ms is set.";
        return vec![text.to_owned()];
    }
    let to_the_second = |ms: i64| time(ms / 1000 * 1000);
    let mut rows = vec![["TOPIC", "ID", "PARTITIONS", "SIZE", "DELETED", "EXPIRES", "DELETED-BY"].map(str::to_owned)];
    let mut notes = Vec::new();
    for listed in all {
        let Listed { deletion, partitions, bytes: size, partitions_without_log, partitions_gone, .. } = listed;
        let (name, id) = (&deletion.name, uuid_to_text(deletion.id));
        if *partitions_gone > 0 {
            let some = counted(partitions_gone, "partition");
            let rest = if listed.is_tiered { ", except for those in remote storage" } else { "" };
            notes.push(format!("The records of {some} of {name} with id {id} are gone{rest}."));
        }
        if partitions_without_log > partitions_gone {
            let some = counted(partitions_without_log - partitions_gone, "partition");
            notes.push(format!("No running broker has a log of {some} of {name} with id {id}."));
        }
        let size = if listed.is_size_hidden { "-".to_owned() } else { bytes(*size) };
        let expires = if listed.is_gone() { "gone".to_owned() } else { to_the_second(deletion.expires_ms) };
        let deleted = to_the_second(deletion.deleted_ms);
        let user = if deletion.deleted_by.is_empty() { "-" } else { &deletion.deleted_by };
        rows.push([name.clone(), id, partitions.to_string(), size, deleted, expires, user.to_owned()]);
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

pub(super) fn restored(restored: &Restored) -> Vec<String> {
    let Restored { name, id, partitions, given_up, expiring, replaced, is_repeated, has_other_acls } = restored;
    let (id, partitions) = (uuid_to_text(*id), counted(partitions, "partition"));
    let mut lines = vec![format!("Topic {name} is restored with {partitions}. Its new id is {id}.")];
    if *is_repeated {
        lines.push("An earlier request has restored it, so this one has changed nothing.".to_owned());
    }
    if !given_up.is_empty() {
        lines.push("It may be missing records, because --partial has given up the following:".to_owned());
        lines.extend(items(given_up));
    }
    if !expiring.is_empty() {
        let (count, indexes) = (counted(expiring.len(), "partition"), some_of(expiring));
        lines.push(format!("Retention will soon delete the expired records of {count} ({indexes})."));
    }
    if let Some(id) = replaced.map(uuid_to_text) {
        lines.push(format!(
            "The topic that had the name is now a deleted topic. To read its records, undelete it with --topic {name} \
             --id {id} --as NAME."
        ));
    }
    if *has_other_acls {
        lines.push(format!(
            "The ACLs of the old name do not apply to it. Those of {name} decide who can read its records."
        ));
    }
    lines
}

/// Words that the topic which was restored may be only a client's recreation of the one that the user has lost.
pub(super) fn others(topic: &str, replaced: Option<Uuid>, all: &[Listed]) -> Option<String> {
    let count = all.iter().filter(|it| it.deletion.name == topic && Some(it.deletion.id) != replaced).count();
    let others = counted(count, "other deletion");
    (count > 0).then(|| format!("The cluster also keeps {others} of {topic}: see --list, --id and --as."))
}

pub(super) fn incomplete(missing: &[Missing]) -> Vec<String> {
    let advice = |it: &Missing| {
        match it {
        Missing::Log { down, .. } if !down.is_empty() => {
            "Try again when these brokers respond. If they are lost, add --partial to restore what is left.".to_owned()
        }
        Missing::Log { offline, .. } if !offline.is_empty() => {
            "Repair these directories, and restart their brokers. If they are lost, add --partial to restore what is left."
                .to_owned()
        }
        Missing::Consumers { .. } => {
            "Stop the consumers of that topic, and try again. Producers can keep running.".to_owned()
        }
        Missing::Log { .. } | Missing::RemoteSegments { .. } => "Add --partial to restore what is left.".to_owned(),
        Missing::Transaction { .. } => {
            "Try again when the transactions have ended, or add --partial to abort them.".to_owned()
        }
        Missing::Expired { settings, .. } => {
            let options = Vec::from_iter(settings.iter().map(|setting| format!("--config {setting}=-1"))).join(" ");
            format!("Add {options} to keep the records, and lower the limit when they have been read.")
        }
    }
    };
    let advice = BTreeSet::from_iter(missing.iter().map(advice));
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
    use ottla_metadata::requests::undelete::Loss;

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
        let listed = Listed {
            deletion,
            partitions: 3,
            bytes: 1536,
            is_size_hidden: false,
            partitions_without_log: 1,
            partitions_gone: 0,
            is_tiered: false,
            retention: Default::default(),
            may_undelete: true,
            brokers_low_on_space: vec![2],
        };
        let [_, row, without_log, low] = &list(std::slice::from_ref(&listed))[..] else { panic!() };
        assert!(row.starts_with("orders  AAAAAAAAAAAAAAAAAAAAAQ  3 ") && row.ends_with("  User:alice"), "{row}");
        assert!(row.contains("1.5 KiB  1970-01-01T00:00:01Z") && !row.contains("gone"), "{row}");
        assert!(without_log.contains("1 partition of orders") && low.starts_with("Broker 2 "));

        let yielded = Listed { is_size_hidden: true, partitions_without_log: 3, partitions_gone: 3, ..listed };
        let [_, row, gone, _] = &list(std::slice::from_ref(&yielded))[..] else { panic!() };
        assert!(row.contains(" gone ") && !row.contains("KiB") && gone.ends_with("are gone."), "{row} {gone}");
        let [_, row, gone, _] = &list(&[Listed { is_tiered: true, ..yielded }])[..] else { panic!() };
        assert!(!row.contains("gone") && gone.ends_with("in remote storage."), "{row} {gone}");
    }

    #[test]
    fn expired_records_are_not_offered_to_be_given_up() {
        let expired = |partition, loss| Missing::Expired { partition, loss, settings: vec!["retention.bytes".into()] };
        let lines = incomplete(&[expired(0, Loss::All), expired(1, Loss::Unread(5..20))]);
        assert!(lines.len() == 4 && lines[3].contains("--config retention.bytes=-1"), "{lines:?}");
        assert!(lines[2].contains("offsets 5 to 19 of partition 1") && !lines.concat().contains("--partial"));
    }
}
