//! Points out where the numbers of a topic do not add up. A note states a fact, which the test may have intended.

use super::consumers::Consumer;
use super::facts::{Entry, ShareCounts};
use super::history::merged;
use super::rows::{LIKE_SECONDS, View};
use super::words::{client_name, partitions, quoted, records, shown};
use crate::rules::capitalized;
use std::collections::{BTreeMap, BTreeSet};

/// The kinds of notes. One that is more likely to explain a failure comes first.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Kind {
    StartedAtEnd,
    ReadAborted,
    Seconds,
    OpenTransaction,
    PartlyUnread,
    NoWriter,
    Missing,
    CommittedLastRecord,
    Split,
    NoReader,
    NoCommit,
    Repeated,
    Uncommitted,
    AfterTest,
}

impl Kind {
    /// Whether the note stays true if some facts are missing.
    pub(super) fn is_certain(self) -> bool {
        matches!(self, Kind::ReadAborted | Kind::Seconds | Kind::Missing | Kind::Repeated)
    }
}

pub(super) type Note = (Kind, String);

pub(super) fn of(topic: &str, view: &View<'_>) -> Vec<Note> {
    let mut notes = Vec::from_iter([unread(topic, view), no_writer(view), seconds(view), open_transaction(view)]);
    let mut groups = BTreeMap::<_, Vec<_>>::new();
    for consumer in &view.consumers {
        notes.extend([started_at_end(view, consumer), read_aborted(view, consumer)]);
        if let Some(group) = consumer.group.filter(|_| view.records_of(consumer) > 0) {
            groups.entry(group).or_default().push(consumer);
        }
    }
    let mut groups = Vec::from_iter(groups);
    groups.sort_by_cached_key(|(_, all)| all.iter().flat_map(|it| &it.reads).map(|it| it.time_ms).max());
    for (group, consumers) in groups {
        notes.extend(of_group(view, group, &consumers));
    }
    notes.extend(view.share_groups.iter().map(|(group, counts)| of_share_group(view, group, counts)));
    ranked(notes.into_iter().flatten().rev().collect())
}

/// Removes duplicates, and puts the rarest kinds first. If all tests share a topic, their habits would otherwise hide
/// the one mistake. Notes of one kind keep their order.
fn ranked(mut notes: Vec<Note>) -> Vec<Note> {
    let mut texts = BTreeMap::<Kind, BTreeSet<String>>::new();
    notes.retain(|(kind, text)| texts.entry(*kind).or_default().insert(text.clone()));
    notes.sort_by_key(|(kind, _)| (texts[kind].len(), *kind));
    notes
}

fn unread(topic: &str, view: &View<'_>) -> Option<Note> {
    let history = view.history;
    let count = records(Some(view.unread.values().sum()).filter(|count| *count > 0)?);
    if history.has_consumers(view.since) {
        return Some((
            Kind::PartlyUnread,
            format!("Nobody read {count} in {}.", partitions(view.unread.keys().copied())),
        ));
    } else if !history.test_reads.is_empty() {
        // A test skips the seeded records, so only later ones are worth a note.
        let later = history.test_reads.iter().map(|(index, read)| {
            let log = history.log(*index);
            log.valid(&(read.end.max(log.written.start)..log.written.end))
        });
        let count = records(Some(later.sum()).filter(|count| *count > 0)?);
        return Some((Kind::AfterTest, format!("The test did not read the last {count}.")));
    }
    // A test needs only some of the seeded topics, and Kafka Streams reads a changelog only to restore its state.
    let is_expected = history.writes.iter().all(|it| it.fact.client.is_none()) || topic.ends_with("-changelog");
    (!is_expected).then(|| (Kind::NoReader, "Nobody read this topic.".to_owned()))
}

fn no_writer(view: &View<'_>) -> Option<Note> {
    let is_empty = view.history.writes.is_empty()
        && view.consumers.iter().flat_map(|it| &it.reads).all(|it| it.fact.log.is_empty())
        && view.share_groups.values().all(|it| it.acquired == 0);
    let waiting = view.consumers.iter().filter(|it| !view.busy.has(it));
    let is_awaited = waiting.flat_map(|it| &it.reads).any(|it| !it.fact.is_continued)
        || view.share_groups.keys().any(|group| !view.busy.has_share_group(group));
    (is_empty && is_awaited).then(|| (Kind::NoWriter, "A consumer waited, but nobody wrote to this topic.".to_owned()))
}

fn seconds(view: &View<'_>) -> Option<Note> {
    let timestamp =
        view.history.writes.iter().filter_map(|it| it.fact.timestamp_min).find(|it| LIKE_SECONDS.contains(it))?;
    Some((Kind::Seconds, format!("The timestamp {timestamp} is in 1970. Kafka expects milliseconds, not seconds.")))
}

fn open_transaction(view: &View<'_>) -> Option<Note> {
    let count: i64 = view.history.logs.values().map(|log| log.open).sum();
    (count > 0).then(|| (Kind::OpenTransaction, format!("A transaction with {} is still open.", records(count))))
}

fn started_at_end<'a>(view: &View<'a>, consumer: &Consumer<'a>) -> Option<Note> {
    // Its group has read the records of earlier tests, and this test uses another of its topics.
    if consumer.has_resumed && view.history.writes.is_empty() && view.busy.has(consumer) {
        return None;
    }
    let starts = consumer.reads.iter().map(|it| &it.fact).filter(|it| !it.is_continued);
    let earlier = BTreeMap::from_iter(starts.map(|it| (it.partition.index, it.log.start..it.offsets.start)));
    let count: i64 = earlier.iter().map(|(index, offsets)| view.history.log(*index).valid(offsets)).sum();
    let start = if consumer.has_resumed { "resumed at its committed offset" } else { "started at the end" };
    (count > 0 && view.records_of(consumer) == 0).then(|| {
        (Kind::StartedAtEnd, format!("{} {start}, after {}, and got nothing.", name(view, consumer), records(count)))
    })
}

fn read_aborted(view: &View<'_>, consumer: &Consumer<'_>) -> Option<Note> {
    let reads = consumer.reads.iter().map(|it| &it.fact).filter(|it| !it.is_read_committed);
    let count: i64 = reads.map(|it| view.history.log(it.partition.index).aborted(&it.offsets)).sum();
    let what = "of aborted transactions, with isolation.level=read_uncommitted";
    (count > 0).then(|| (Kind::ReadAborted, format!("{} read {} {what}.", name(view, consumer), records(count))))
}

/// `consumers` are those of the group that got records.
fn of_group(view: &View<'_>, group: &str, consumers: &[&Consumer<'_>]) -> [Option<Note>; 3] {
    let mut fetched = BTreeMap::<_, Vec<_>>::new();
    let mut partitions_max = 0;
    for consumer in consumers {
        let mut own = BTreeSet::new();
        for Entry { fact, .. } in &consumer.reads {
            if !fact.offsets.is_empty() {
                own.insert(fact.partition.index);
                fetched.entry(fact.partition.index).or_default().push(fact.offsets.clone());
            }
        }
        partitions_max = partitions_max.max(own.len());
    }
    let is_split = partitions_max < fetched.len();
    let commits = view.history.commits.get(group);
    let (mut repeated, mut uncommitted, mut is_one_short) = (0, 0, true);
    for (index, ranges) in fetched {
        let log = view.history.log(index);
        let commit = commits.and_then(|it| it.get(&index));
        repeated += ranges.iter().map(|it| log.valid(it)).sum::<i64>();
        let ranges = merged(ranges);
        repeated -= ranges.iter().map(|it| log.valid(it)).sum::<i64>();
        let committed = commit.map_or(0, |it| it.fact);
        let behind: i64 = ranges.iter().map(|it| log.valid(&(it.start.max(committed)..it.end))).sum();
        uncommitted += behind;
        is_one_short &= behind == 1 && commit.is_some_and(|it| it.mark >= view.since);
    }
    let note = |kind, what: String| (kind, format!("Group {} {what}.", quoted(group)));
    let of_commits = match commits {
        None => note(Kind::NoCommit, format!("read {}, but never committed", records(uncommitted))),
        Some(_) if is_one_short => note(
            Kind::CommittedLastRecord,
            "committed the offset of the last record that it read, not the next offset".into(),
        ),
        Some(_) => note(Kind::Uncommitted, format!("read {} beyond its committed offsets", records(uncommitted))),
    };
    [
        (uncommitted > 0).then_some(of_commits),
        (repeated > 0).then(|| note(Kind::Repeated, format!("read {} again", records(repeated)))),
        is_split.then(|| note(Kind::Split, format!("divided the records among {} consumers", consumers.len()))),
    ]
}

fn of_share_group(view: &View<'_>, group: &str, counts: &ShareCounts) -> Option<Note> {
    let note = |kind, what: &str| Some((kind, format!("Share group {} {what}.", quoted(group))));
    match counts.delivered() - counts.accepted - counts.released - counts.rejected {
        _ if counts.acquired == 0 && !view.history.writes.is_empty() => {
            note(Kind::StartedAtEnd, "got nothing. By default it starts at the end: see share.auto.offset.reset")
        }
        count @ 1.. => note(Kind::Uncommitted, &format!("did not acknowledge {}", records(count))),
        _ => None,
    }
}

fn name(view: &View<'_>, consumer: &Consumer<'_>) -> String {
    match consumer.group {
        Some(group) => format!("A consumer of group {}", quoted(group)),
        None => capitalized(client_name(shown(view.ids, &consumer.client.id))),
    }
}
