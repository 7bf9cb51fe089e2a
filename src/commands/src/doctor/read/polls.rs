//! Polls the committed offsets of lagging groups, and the ends of their partitions, to see when they commit.
//!
//! A failed poll is no gap. The samples send the same requests, and report a failure that lasts.

use super::leader_errors::LeaderErrors;
use super::link::concurrently;
use super::{Reader, groups, offsets};
use crate::doctor::gaps::Gaps;
use crate::doctor::snapshot::Snapshot;
use ottla_net::time;
use std::collections::BTreeMap;

/// How many polls an interval has. With the default interval, they find a commit to within 250 ms.
pub(super) const POLL_COUNT: u32 = 28;
/// The most intervals that polls take. The commits in that time show a consumer's pace to within 5 %.
const INTERVALS_MAX: u32 = 3;

impl Reader<'_> {
    /// Polls once more after the second sample. Returns false instead if that would exceed [`INTERVALS_MAX`].
    pub(crate) async fn poll_again(&mut self, snapshot: &mut Snapshot) -> bool {
        let step = snapshot.interval / POLL_COUNT;
        let is_in_time = self.watched_since.elapsed() < INTERVALS_MAX * snapshot.interval + step;
        if is_in_time {
            time::sleep(step).await;
            self.poll(snapshot).await;
        }
        is_in_time
    }

    pub(super) async fn poll(&mut self, snapshot: &mut Snapshot) {
        let (ignored, seen) = (&Gaps::default(), &*snapshot);
        let time = self.watched_since.elapsed();
        let reads = self.peers.iter_mut().map(async |peer| {
            let polled = peer.groups.iter().filter(|it| seen.polls.committed.contains_key(it.id.as_str()));
            let polled = Vec::from_iter(polled.cloned());
            let led = seen.polls.ends.keys().filter(|it| seen.leader_of(it) == Some(peer.id));
            let led = Vec::from_iter(led.cloned());
            let committed = groups::committed(&mut peer.link, &polled, ignored).await;
            (committed, offsets::high_watermarks(&mut peer.link, &led, &mut LeaderErrors::new(ignored)).await)
        });
        let (mut committed, mut ends) = (BTreeMap::new(), BTreeMap::new());
        for (of_groups, of_partitions) in concurrently(reads).await {
            committed.extend(of_groups);
            ends.extend(of_partitions);
        }
        snapshot.polls.add(time, &committed, |partition| ends.get(partition).copied());
    }
}
