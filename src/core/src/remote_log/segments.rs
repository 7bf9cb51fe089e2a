//! The remote segments of one partition, as its records in `__remote_log_metadata` add up (`RemoteLogMetadataCache`). A copy is cheap.
//!
//! Nothing fences a former leader's records, so segments overlap, and some are of another history.

use super::{Event, RemoteSegment, State};
use imbl::OrdMap;
use ottla_base::ids::Uuid;
use std::sync::Arc;

#[derive(Clone, Debug, Default)]
pub struct RemoteSegments {
    by_start: OrdMap<(i64, Uuid), Arc<RemoteSegment>>,
    starts: OrdMap<Uuid, i64>,
    /// The most offsets that a segment has had.
    longest: i64,
    /// Up to where each epoch was ever copied.
    pub(super) epoch_ends: OrdMap<i32, i64>,
    /// Up to where finished segments were deleted.
    pub(super) deleted_end: i64,
}

impl RemoteSegments {
    /// Replays a record. One that would take a segment back to an earlier state changes nothing.
    pub fn apply(&mut self, event: Event) {
        let known = self.get(event.key().id).cloned();
        let segment = match (event, known) {
            (Event::Added(segment), None) if segment.state == State::CopyStarted => segment,
            (Event::Updated(update), Some(known)) if follows(known.state, update.state) => {
                if (known.state, update.state) == (State::CopyFinished, State::DeleteStarted) {
                    self.deleted_end = self.deleted_end.max(known.offsets.end);
                }
                let custom_metadata = update.custom_metadata.or_else(|| known.custom_metadata.clone());
                RemoteSegment { state: update.state, custom_metadata, ..(*known).clone() }
            }
            _ => return,
        };
        let (start, id) = (segment.offsets.start, segment.key.id);
        if segment.state == State::DeleteFinished {
            self.starts.remove(&id);
            self.by_start.remove(&(start, id));
            return;
        }
        for (epoch, offsets) in segment.spans().filter(|_| segment.state == State::CopyFinished) {
            let end = self.epoch_ends.entry(epoch).or_default();
            *end = offsets.end.max(*end);
        }
        self.longest = self.longest.max(segment.offsets.end - start);
        self.starts.insert(id, start);
        self.by_start.insert((start, id), Arc::new(segment));
    }

    pub fn get(&self, id: Uuid) -> Option<&Arc<RemoteSegment>> {
        self.by_start.get(&(*self.starts.get(&id)?, id))
    }

    /// In any state, by their first offsets.
    pub fn all(&self) -> impl Iterator<Item = &Arc<RemoteSegment>> {
        self.by_start.values()
    }

    pub fn is_empty(&self) -> bool {
        self.by_start.is_empty()
    }

    /// The finished ones that reach beyond `offset`, by their first offsets.
    pub fn finished_from(&self, offset: i64) -> impl Iterator<Item = &Arc<RemoteSegment>> {
        let near = self.by_start.range((offset.saturating_sub(self.longest), Uuid::nil())..).map(|(_, it)| it);
        near.filter(move |segment| segment.state == State::CopyFinished && segment.offsets.end > offset)
    }

    /// The finished ones that have `offset`, in whatever history.
    pub fn finished_at(&self, offset: i64) -> impl Iterator<Item = &Arc<RemoteSegment>> {
        self.finished_from(offset).take_while(move |segment| segment.offsets.start <= offset)
    }
}

fn follows(from: State, to: State) -> bool {
    from < to && (to != State::DeleteFinished || from == State::DeleteStarted)
}
