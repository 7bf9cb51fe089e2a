//! Hands the remote segments of a kept topic over to the topic that it is restored as. No object is copied: the new
//! records name the old objects in their custom metadata.
//!
//! Invariant: the records of one unit are written atomically. Otherwise a broker could find a segment unfinished or
//! half deleted, and delete the objects that the two topics share.

use super::{Event, RemoteSegment, RemoteSegments, SegmentKey, State};
use crate::log::EpochEntry;
use bytes::Bytes;
use ottla_base::ids::Uuid;

impl RemoteSegments {
    /// Whether a broker that does not keep deleted topics has begun to delete the segments since `deleted_ms`.
    pub fn were_deleted_since(&self, deleted_ms: i64) -> bool {
        self.is_marked || self.last_deletion_ms.is_some_and(|ms| ms >= deleted_ms)
    }

    /// Returns the units of records that `heir`, the segments of the partition `to`, is still missing. `locate` returns
    /// the custom metadata that names a segment's objects.
    pub fn handover<E>(
        &self,
        heir: &RemoteSegments,
        (topic, topic_id, partition): (&str, Uuid, i32),
        (broker_id, wall_ms): (i32, i64),
        locate: impl Fn(&RemoteSegment) -> Result<Bytes, E>,
    ) -> Result<Vec<Vec<Event>>, E> {
        let key = |id| SegmentKey { topic: topic.into(), topic_id, partition, id };
        let unit = |segment: RemoteSegment, states: &[State]| {
            let updates = Vec::from_iter(states.iter().map(|state| segment.update(*state, broker_id, wall_ms)));
            Vec::from_iter([Event::Added(segment)].into_iter().chain(updates.into_iter().map(Event::Updated)))
        };
        let mut units = Vec::new();
        // A replica whose log start offset lagged learns it only from a recorded deletion, so one is recorded again.
        if let Some((epoch, _)) = self.epoch_ends.iter().find(|(_, end)| **end >= self.deleted_end)
            && self.deleted_end > 0
            && heir.epoch_ends.is_empty()
        {
            let start_offset = self.deleted_end - 1;
            let deleted = RemoteSegment {
                key: key(topic_id),
                offsets: start_offset..self.deleted_end,
                broker_id,
                max_timestamp: 0,
                event_timestamp: wall_ms,
                epochs: vec![EpochEntry { epoch: *epoch, start_offset }],
                size: 0,
                custom_metadata: None,
                state: State::CopyStarted,
                has_no_aborts: true,
            };
            units.push(unit(deleted, &[State::CopyFinished, State::DeleteStarted, State::DeleteFinished]));
        }
        let mut finished = Vec::from_iter(self.all().filter(|segment| segment.state == State::CopyFinished));
        // Readers prefer the later of two copies.
        finished.sort_by_key(|segment| self.rank(segment));
        for segment in finished {
            // Kafka finds a partition's segments by its name too, and an earlier attempt may have had another one.
            if heir.get(segment.key.id).is_none_or(|known| &*known.key.topic != topic) {
                let (key, custom_metadata) = (key(segment.key.id), Some(locate(segment)?));
                let segment = RemoteSegment { key, custom_metadata, state: State::CopyStarted, ..(**segment).clone() };
                units.push(unit(segment, &[State::CopyFinished]));
            }
        }
        Ok(units)
    }

    /// Returns the units of records that forget each segment whose objects another topic may have taken over. The
    /// objects of the others still have to be deleted.
    pub fn retirement(&self, broker_id: i32, wall_ms: i64) -> Vec<Vec<Event>> {
        let may_be_shared = |state| state == State::CopyFinished || state == State::DeleteStarted && self.is_marked;
        let shared = self.all().filter(|segment| may_be_shared(segment.state));
        let unit = |segment: &RemoteSegment| {
            let states = [State::DeleteStarted, State::DeleteFinished].into_iter().filter(|it| *it > segment.state);
            Vec::from_iter(states.map(|state| Event::Updated(segment.update(state, broker_id, wall_ms))))
        };
        shared.map(|segment| unit(segment)).collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const NEW: Uuid = Uuid::from_u128(0x2000);

    /// Returns segments of ten offsets each that have reached `states`, at the time 50.
    fn segments(states: &[State]) -> RemoteSegments {
        let mut segments = RemoteSegments::default();
        let segment = |at: i64| RemoteSegment {
            key: SegmentKey { topic: "t".into(), topic_id: Uuid::max(), partition: 0, id: Uuid::from_u128(at as u128) },
            offsets: at * 10..at * 10 + 10,
            broker_id: 1,
            max_timestamp: 0,
            event_timestamp: 0,
            epochs: vec![EpochEntry { epoch: 3, start_offset: at * 10 }],
            size: 1,
            custom_metadata: None,
            state: State::CopyStarted,
            has_no_aborts: true,
        };
        (0..).zip(states).for_each(|(at, _)| segments.apply(Event::Added(segment(at))));
        for step in [State::CopyFinished, State::DeleteStarted, State::DeleteFinished] {
            for (at, _) in (0..).zip(states).filter(|(_, state)| **state >= step) {
                segments.apply(Event::Updated(segment(at).update(step, 1, 50)));
            }
        }
        segments
    }

    fn apply(segments: &mut RemoteSegments, units: &[Vec<Event>]) {
        units.iter().flatten().for_each(|event| segments.apply(Event::decode(&event.encode().unwrap()).unwrap()));
    }

    fn handover(old: &RemoteSegments, heir: &RemoteSegments, name: &str) -> Vec<Vec<Event>> {
        old.handover(heir, (name, NEW, 0), (1, 100), |_| Ok::<_, ()>(Bytes::from("there"))).unwrap()
    }

    const MIXED: [State; 5] =
        [State::DeleteFinished, State::DeleteStarted, State::CopyFinished, State::CopyFinished, State::CopyStarted];

    #[test]
    fn the_heir_gets_the_finished_segments_and_the_deleted_prefix_after_any_interruption() {
        let old = segments(&MIXED);
        for written in 0..=3 {
            let mut heir = RemoteSegments::default();
            let units = handover(&old, &heir, "u");
            apply(&mut heir, &units[..written]);
            assert_eq!(handover(&old, &heir, "u"), units[written..]);
            apply(&mut heir, &units[written..]);
            let found = heir.all().map(|it| (it.offsets.start, it.key.topic_id, it.state, it.custom_metadata.clone()));
            let expected = [20, 30].map(|start| (start, NEW, State::CopyFinished, Some(Bytes::from("there"))));
            assert_eq!((Vec::from_iter(found), heir.deleted_end), (expected.to_vec(), 20));
            assert_eq!(handover(&old, &heir, "other").len(), 2);
        }
    }

    #[test]
    fn retirement_leaves_only_segments_that_were_not_handed_over() {
        let mut old = segments(&MIXED);
        let units = old.retirement(1, 100);
        apply(&mut old, &units);
        assert_eq!(Vec::from_iter(old.all().map(|it| it.state)), [State::DeleteStarted, State::CopyStarted]);
    }

    #[test]
    fn a_deletion_counts_as_a_loss_only_after_that_of_the_topic() {
        let mut old = segments(&MIXED);
        assert_eq!([old.were_deleted_since(50), old.were_deleted_since(51)], [true, false]);
        old.is_marked = true;
        assert!(old.were_deleted_since(51));
    }
}
