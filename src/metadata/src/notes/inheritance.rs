//! What the partitions of a restored topic have taken over from the deleted one. It is stored in the
//! [deletion note](super::deletions), and stays as long as the topic.
//!
//! Invariant: what a restore has not taken over never returns, also if its log does, or the topic is restored again.

use super::deletions::{Deletion, Outcome, next};
use crate::image::MetadataImage;
use ottla_base::ids::Uuid;
use std::collections::BTreeMap;

const RESTORED_PREFIX: &str = "restored.";
const SHORTENED_PREFIX: &str = "shortened.";

/// What a restored partition has taken over from the deleted one.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Inheritance {
    pub end: InheritedEnd,
    /// The end offset and the leader epoch of the longest DeleteRecords that any replica remembered.
    pub deleted_prefix: Option<(i64, i32)>,
    /// How each transaction that the deletion left open ends, by its first offset.
    pub endings: BTreeMap<i64, Outcome>,
}

/// The end of the log from which a partition was restored. The default is that of a partition without records.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct InheritedEnd {
    pub offset: i64,
    /// No inherited record has a higher leader epoch, and each later one does. Format 8 does not store it.
    pub leader_epoch: Option<i32>,
}

impl InheritedEnd {
    /// Returns the end of the records that two restores in a row have both taken over.
    fn shared(self, other: InheritedEnd) -> InheritedEnd {
        let leader_epoch = self.leader_epoch.into_iter().chain(other.leader_epoch).min();
        InheritedEnd { offset: self.offset.min(other.offset), leader_epoch }
    }

    /// Whether it covers the records before `end_offset`, of which the last has `leader_epoch`.
    pub fn covers(self, end_offset: i64, leader_epoch: i32) -> bool {
        end_offset <= self.offset && self.leader_epoch.is_none_or(|last| leader_epoch <= last)
    }
}

impl MetadataImage {
    /// Returns what a partition has taken over. `None` unless it was restored with records.
    pub fn inheritance(&self, topic_id: Uuid, index: i32) -> Option<Inheritance> {
        let id = self.predecessors(topic_id).next()?.id;
        let (end, deleted_prefix) = self.restored(id, index)?;
        let endings = self.deletion_keys(id, format!("{RESTORED_PREFIX}{index}."));
        let endings = endings.filter_map(|(offset, text)| Some((offset.parse().ok()?, Outcome::parse(text)?)));
        Some(Inheritance { end, deleted_prefix, endings: endings.collect() })
    }

    /// Returns how much of a log of the deleted topic `from` belongs to the topic `to`. `None` if all of it does,
    /// because the two are the same topic.
    pub fn inherited_end(&self, from: Uuid, to: Uuid, index: i32) -> Option<InheritedEnd> {
        self.restores(from, to).map(|id| self.restored_end(id, index)).reduce(InheritedEnd::shared)
    }

    /// Returns the highest position in the deleted topic `from` that a consumer may keep in the topic `to`. Beyond it,
    /// new records have the offsets of lost ones. `None` if no restore in between can have lost any.
    pub fn position_max(&self, from: Uuid, to: Uuid, index: i32) -> Option<i64> {
        let shortened = self.restores(from, to).filter(|id| self.first_epoch_after_loss(*id, index).is_some());
        shortened.map(|id| self.restored_end(id, index).offset).min()
    }

    /// Whether a restore of the topic has given up the record before `end_offset` that has `leader_epoch`.
    pub fn is_given_up(&self, (topic_id, index): (Uuid, i32), end_offset: i64, leader_epoch: i32) -> bool {
        self.predecessors(topic_id).any(|deletion| {
            self.first_epoch_after_loss(deletion.id, index).is_some_and(|first| leader_epoch < first)
                && !self.restored_end(deletion.id, index).covers(end_offset, leader_epoch)
        })
    }

    /// Returns the ids of the deleted topics whose restores lead from the topic `from` to the topic `to`.
    fn restores(&self, from: Uuid, to: Uuid) -> impl Iterator<Item = Uuid> {
        self.predecessors(to).take_while(move |deletion| deletion.next_id != from).map(|deletion| deletion.id)
    }

    fn first_epoch_after_loss(&self, id: Uuid, index: i32) -> Option<i32> {
        self.config(&Deletion::resource(id), &format!("{SHORTENED_PREFIX}{index}"))?.parse().ok()
    }

    fn restored_end(&self, id: Uuid, index: i32) -> InheritedEnd {
        self.restored(id, index).unwrap_or_default().0
    }

    fn restored(&self, id: Uuid, index: i32) -> Option<(InheritedEnd, Option<(i64, i32)>)> {
        let words = &mut self.config(&Deletion::resource(id), &format!("{RESTORED_PREFIX}{index}"))?.split(' ');
        let (offset, deleted_prefix) = (next(words)?, next(words).zip(next(words)));
        Some((InheritedEnd { offset, leader_epoch: next(words) }, deleted_prefix))
    }
}

impl Inheritance {
    /// Returns the keys and values that hold this in the note of a restored topic.
    pub fn entries(&self, index: i32) -> Vec<(String, String)> {
        let key = format!("{RESTORED_PREFIX}{index}");
        let endings = self.endings.iter().map(|(offset, outcome)| (format!("{key}.{offset}"), outcome.text()));
        let deleted = self.deleted_prefix.map_or("- -".to_owned(), |(offset, epoch)| format!("{offset} {epoch}"));
        let epoch = self.end.leader_epoch.map_or("-".to_owned(), |epoch| epoch.to_string());
        let end = (self.end.offset > 0).then(|| (key.clone(), format!("{} {deleted} {epoch}", self.end.offset)));
        endings.chain(end).collect()
    }

    /// Returns the key and the value which say that a partition may have lost records in its restore, and continues
    /// with `leader_epoch`.
    pub fn shortened_entry(index: i32, leader_epoch: i32) -> (String, String) {
        (format!("{SHORTENED_PREFIX}{index}"), leader_epoch.to_string())
    }
}
