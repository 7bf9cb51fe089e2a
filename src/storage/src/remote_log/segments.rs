//! The remote segments of one partition, replayed from `__remote_log_metadata` (`RemoteLogMetadataCache`). Cloning is
//! cheap. Nothing fences a former leader's records, so segments may overlap or belong to another lineage.

use super::{Event, RemoteSegment, State};
use imbl::OrdMap;
use ottla_base::ids::Uuid;
use std::cmp::Reverse;
use std::sync::Arc;

#[derive(Clone, Debug, Default)]
pub struct RemoteSegments {
    by_start: OrdMap<(i64, Uuid), Arc<RemoteSegment>>,
    /// Each segment's first offset and [`RemoteSegments::rank`].
    starts: OrdMap<Uuid, (i64, u64)>,
    /// The number of records that have changed a segment.
    changes: u64,
    /// For each segment that this broker has failed to read, the number of the last such failure. This is kept in
    /// memory only.
    failures: OrdMap<Uuid, u64>,
    failure_count: u64,
    /// The end offsets of finished segments, by [`length_class`], start and id. A lookup by offset has to search back
    /// as far as the longest segment is long. Grouping by length keeps one long segment from slowing down every lookup.
    by_length: OrdMap<(u32, i64, Uuid), i64>,
    /// Whether the topic has been deleted.
    pub is_marked: bool,
    /// The highest end offset that was ever copied in each leader epoch.
    pub(super) epoch_ends: OrdMap<i32, i64>,
    /// The offset below which finished segments were deleted, and none was copied since.
    pub(super) deleted_end: i64,
    /// When the deletion of a finished segment with records last began, in milliseconds since the Unix epoch.
    pub(super) last_deletion_ms: Option<i64>,
}

impl RemoteSegments {
    /// Replays a record. One that would take a segment back to an earlier state changes nothing.
    pub fn apply(&mut self, event: Event) {
        let known = self.get(event.key().id).cloned();
        let segment = match (event, known) {
            (Event::Marked { .. }, _) => {
                self.is_marked = true;
                return;
            }
            (Event::Added(segment), None) if segment.state == State::CopyStarted => segment,
            (Event::Updated(update), Some(known)) if is_valid_transition(known.state, update.state) => {
                let begins_deletion = (known.state, update.state) == (State::CopyFinished, State::DeleteStarted);
                if begins_deletion && known.size > 0 {
                    self.last_deletion_ms = self.last_deletion_ms.max(Some(update.event_timestamp));
                }
                if begins_deletion && known.offsets.end > self.deleted_end {
                    self.deleted_end = self.deleted_end.max(self.start_implied_by(&known));
                }
                let custom_metadata = update.custom_metadata.or_else(|| known.custom_metadata.clone());
                RemoteSegment { state: update.state, custom_metadata, ..(*known).clone() }
            }
            _ => return,
        };
        let start = segment.offsets.start;
        let id = segment.key.id;
        let place = (length_class(&segment), start, id);
        if segment.state == State::CopyFinished {
            self.by_length.insert(place, segment.offsets.end);
            // A copy below that offset means that tiering was switched off, which deleted everything, and on again.
            self.deleted_end = self.deleted_end.min(start);
        } else {
            self.by_length.remove(&place);
        }
        if segment.state == State::DeleteFinished {
            self.starts.remove(&id);
            self.failures.remove(&id);
            self.by_start.remove(&(start, id));
            return;
        }
        for (epoch, offsets) in segment.spans().filter(|_| segment.state == State::CopyFinished) {
            let end = self.epoch_ends.entry(epoch).or_default();
            *end = offsets.end.max(*end);
        }
        self.changes += 1;
        self.starts.insert(id, (start, self.changes));
        self.by_start.insert((start, id), Arc::new(segment));
    }

    /// Returns how far the log start offset must have moved for a finished segment to be deleted. A segment of an
    /// abandoned lineage is deleted while later epochs still have records at its offsets.
    fn start_implied_by(&self, deleted: &RemoteSegment) -> i64 {
        let mut end = deleted.offsets.end;
        let mut least_class = 0;
        // Visit only finished segments, to keep this fast. When tiering is switched off, very many segments may be
        // waiting for deletion.
        while let Some((&(class, ..), _)) = self.by_length.range((least_class, i64::MIN, Uuid::nil())..).next() {
            let earlier = self.by_length.range((class, i64::MIN, Uuid::nil())..(class, end, Uuid::nil()));
            let mut earlier = earlier.filter_map(|((_, start, id), _)| self.by_start.get(&(*start, *id)));
            end = earlier.find(|it| it.last_epoch() > deleted.last_epoch()).map_or(end, |it| it.offsets.start);
            least_class = class + 1;
        }
        end
    }

    pub fn get(&self, id: Uuid) -> Option<&Arc<RemoteSegment>> {
        self.by_start.get(&(self.starts.get(&id)?.0, id))
    }

    /// Orders segments by when they reached their present state. Unlike timestamps it does not depend on clocks.
    pub(crate) fn rank(&self, segment: &RemoteSegment) -> u64 {
        self.starts.get(&segment.key.id).map_or(0, |(_, rank)| *rank)
    }

    /// Notes that a read of a segment has failed, so that the other copies of its offsets are tried first.
    pub fn note_failure(&mut self, id: Uuid) {
        if self.starts.contains_key(&id) {
            self.failure_count += 1;
            self.failures.insert(id, self.failure_count);
        }
    }

    /// Orders the copies of an offset for readers, who take the greatest. That is the newest of those that have never
    /// failed, or else the one whose failure is longest ago. Copies that keep failing therefore take turns.
    pub fn preference(&self, segment: &RemoteSegment) -> (Reverse<u64>, u64) {
        (Reverse(self.failures.get(&segment.key.id).copied().unwrap_or(0)), self.rank(segment))
    }

    /// Returns the segments in any state, ordered by start offset.
    pub fn all(&self) -> impl Iterator<Item = &Arc<RemoteSegment>> {
        self.by_start.values()
    }

    /// Returns the segments whose objects the store must have. A partition's deletions run in order, so only the first
    /// one that has begun may have removed objects before its completion was recorded.
    pub fn stored(&self) -> impl Iterator<Item = &Arc<RemoteSegment>> {
        let mut follows_deletion = false;
        self.all().filter(move |segment| match segment.state {
            State::DeleteStarted => std::mem::replace(&mut follows_deletion, true),
            state => state == State::CopyFinished,
        })
    }

    pub fn is_empty(&self) -> bool {
        self.by_start.is_empty()
    }

    /// Returns the finished segment with the highest start offset.
    pub fn last_finished(&self) -> Option<&Arc<RemoteSegment>> {
        self.by_start.values().rev().find(|segment| segment.state == State::CopyFinished)
    }

    /// Returns the finished segments that end beyond `offset`, ordered by start offset.
    pub fn finished_from(&self, offset: i64) -> impl Iterator<Item = &Arc<RemoteSegment>> {
        let mut first = offset;
        let mut least_class = 0;
        while let Some(&(class, ..)) = self.by_length.range((least_class, 0, Uuid::nil())..).next().map(|(key, _)| key)
        {
            let from = offset.saturating_sub(i64::MAX >> (63 - class)).min(first);
            let mut near = self.by_length.range((class, from, Uuid::nil())..(class, first, Uuid::nil()));
            first = near.find(|(_, end)| **end > offset).map_or(first, |((_, start, _), _)| *start);
            least_class = class + 1;
        }
        let near = self.by_start.range((first, Uuid::nil())..).map(|(_, it)| it);
        near.filter(move |segment| segment.state == State::CopyFinished && segment.offsets.end > offset)
    }

    /// Returns the finished segments of any lineage that have `offset`.
    pub fn finished_at(&self, offset: i64) -> impl Iterator<Item = &Arc<RemoteSegment>> {
        self.finished_from(offset).take_while(move |segment| segment.offsets.start <= offset)
    }
}

/// Returns the bit length of the segment's offset count.
fn length_class(segment: &RemoteSegment) -> u32 {
    (segment.offsets.end - segment.offsets.start).max(1).ilog2() + 1
}

fn is_valid_transition(from: State, to: State) -> bool {
    from < to && (to != State::DeleteFinished || from == State::DeleteStarted)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::log::EpochEntry;
    use crate::remote_log::SegmentKey;
    use std::ops::Range;

    fn copy(segments: &mut RemoteSegments, offsets: Range<i64>, epoch: i32) -> RemoteSegment {
        let id = Uuid::from_u128(segments.changes.into());
        let segment = RemoteSegment {
            key: SegmentKey { topic: "t".into(), topic_id: Uuid::nil(), partition: 0, id },
            epochs: vec![EpochEntry { epoch, start_offset: offsets.start }],
            offsets,
            broker_id: 1,
            max_timestamp: 0,
            event_timestamp: 0,
            size: 1,
            custom_metadata: None,
            state: State::CopyStarted,
            has_no_aborts: true,
        };
        segments.apply(Event::Added(segment.clone()));
        segments.apply(Event::Updated(segment.update(State::CopyFinished, 1, 0)));
        segment
    }

    #[test]
    fn only_the_first_open_deletion_may_have_removed_objects() {
        let mut segments = RemoteSegments::default();
        let copies = [0, 1, 2].map(|start| copy(&mut segments, start..start + 1, 0));
        for segment in &copies[..2] {
            segments.apply(Event::Updated(segment.update(State::DeleteStarted, 1, 0)));
            assert_eq!(Vec::from_iter(segments.stored().map(|it| it.offsets.start)), [1, 2]);
        }
    }

    #[test]
    fn deletions_that_only_begin_pass_all_offsets_up_to_a_later_history() {
        let mut segments = RemoteSegments::default();
        let old = Vec::from_iter((0..5_000).map(|at| copy(&mut segments, at * 10..at * 10 + 10, 0)));
        copy(&mut segments, 45_005..45_006, 1);
        copy(&mut segments, 45_003..49_000, 1);
        for segment in old {
            segments.apply(Event::Updated(segment.update(State::DeleteStarted, 1, 0)));
            assert_eq!(segments.deleted_end, segment.offsets.end.min(45_003));
        }
    }
}
