//! What readers get of remote storage: windows of batches in memory, which are loaded in the background.
//!
//! A reader never waits here. It asks, and if its window is not there, that is loaded and the reader asks again. A load outlasts the request
//! that began it, so a store that is slower than `remote.fetch.max.wait.ms` is still read. While a window is read, the next one is loaded.
//!
//! Invariant: all windows, also those being loaded, have [`BYTES_MAX`] at most, but for batches and compressed chunks larger than a window.

use super::manager::{READ, RemoteLogManager, key_of};
use crate::replica::Replica;
use crate::replica::manager::Key;
use crate::time::{self, Instant};
use ottla_base::ids::Uuid;
use ottla_core::log::LogSnapshot;
use ottla_core::remote_log::Window;
use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;
use tokio::sync::watch;

const BYTES_MAX: usize = 128 << 20;
pub(super) const WINDOW_BYTES_MIN: usize = 1 << 20;
const WINDOW_BYTES_MAX: usize = 16 << 20;
/// A window that is loaded ahead has so many answers: the time of a call to a store depends little on its size.
const ANSWERS_AHEAD: usize = 4;
/// A window that nobody reads for so long goes.
const IDLE_TIME_MAX: Duration = Duration::from_secs(10);
/// The same if its reader has not come back for it yet. One that has local records too may take its time with those.
const AWAITED_TIME_MAX: Duration = Duration::from_secs(3_600);
/// Until a load that has failed is tried again.
pub(super) const FAILURE_PAUSE: Duration = Duration::from_millis(500);
/// Until a reader asks again although no load has ended: the quota, or the room, may allow one by then.
const ASK_INTERVAL: Duration = Duration::from_millis(100);

/// Where the records from an offset on are.
#[derive(Debug)]
pub enum Source {
    /// In the local segments, from this offset on.
    Local(i64),
    Remote(Arc<Window>),
    /// Not at hand yet.
    Pending,
}

/// Tells a reader when to ask again. It has to be made before the reader asks.
#[derive(Debug)]
pub struct Loads(watch::Receiver<()>);

impl Loads {
    pub async fn next(&mut self) {
        let _ = time::timeout(ASK_INTERVAL, self.0.changed()).await;
    }
}

/// A partition, and whether its windows have their aborted transactions. Other readers do not wait for the indexes of later segments.
type Readers = (Key, bool);

/// By their first offsets.
#[derive(Debug, Default)]
pub(super) struct Windows(BTreeMap<(Readers, i64), Slot>);

#[derive(Debug)]
struct Slot {
    content: Content,
    bytes: usize,
    /// When it got its content, or was last read.
    since: Instant,
    /// A reader waits for it, so it gives way to another only after [`IDLE_TIME_MAX`].
    is_awaited: bool,
    is_read: bool,
}

#[derive(Debug)]
enum Content {
    Loading,
    Failed,
    Ready(Arc<Window>),
}

impl Windows {
    pub fn expire(&mut self) {
        self.0.retain(|_, slot| match slot.content {
            Content::Loading => true,
            Content::Failed => slot.since.elapsed() < FAILURE_PAUSE,
            Content::Ready(_) => slot.since.elapsed() < if slot.is_awaited { AWAITED_TIME_MAX } else { IDLE_TIME_MAX },
        });
    }

    fn loading(&self) -> usize {
        self.0.values().filter(|slot| matches!(slot.content, Content::Loading)).count()
    }

    /// The window that has `offset` of this log.
    fn read(&mut self, key: Readers, offset: i64, log: &LogSnapshot) -> Option<Arc<Window>> {
        let (slot, window) = self.0.range_mut((key, 0)..=(key, offset)).rev().find_map(|(_, slot)| {
            let Content::Ready(window) = &slot.content else { return None };
            // After an unclean election these offsets may have other records.
            let is_of_log = log.epochs.epoch_for_offset(window.offsets.end - 1) == window.leader_epoch;
            let window = (is_of_log && offset < window.offsets.end).then(|| Arc::clone(window))?;
            Some((slot, window))
        })?;
        (slot.since, slot.is_awaited) = (Instant::now(), false);
        if !std::mem::replace(&mut slot.is_read, true) {
            // Its reader has probably come from the one before.
            let start = window.offsets.start;
            let is_passed =
                |slot: &Slot| matches!(&slot.content, Content::Ready(it) if it.offsets.end == start && it.size() > 0);
            self.0.extract_if((key, 0)..(key, start), |_, slot| slot.is_read && is_passed(slot)).for_each(drop);
        }
        Some(window)
    }

    /// Whether `bytes` more fit, after others have given way. None gives way to a window that nobody waits for.
    fn make_room(&mut self, bytes: usize, is_awaited: bool) -> bool {
        let limit = if is_awaited { BYTES_MAX } else { BYTES_MAX / 2 };
        while self.0.values().map(|slot| slot.bytes).sum::<usize>() + bytes > limit {
            let may_go = |slot: &Slot| {
                is_awaited
                    && (!slot.is_awaited || slot.since.elapsed() >= IDLE_TIME_MAX)
                    && matches!(slot.content, Content::Ready(_))
            };
            let oldest =
                self.0.iter().filter(|(_, slot)| may_go(slot)).min_by_key(|(_, slot)| (!slot.is_read, slot.since));
            let Some((&place, _)) = oldest else { return false };
            self.0.remove(&place);
        }
        true
    }
}

impl RemoteLogManager {
    pub fn loads(&self) -> Loads {
        Loads(self.loads.subscribe())
    }

    /// Reads that run or wait.
    pub fn pending_reads(&self) -> usize {
        self.windows.lock().loading()
    }

    /// For a reader of `log`, which is a view of `replica`, who takes `max_bytes` at a time.
    pub fn source(
        self: &Arc<Self>,
        replica: &Arc<Replica>,
        log: &LogSnapshot,
        mut offset: i64,
        max_bytes: usize,
        is_committed: bool,
    ) -> Source {
        let size =
            |answers: usize| (answers * max_bytes.min(WINDOW_BYTES_MAX)).clamp(WINDOW_BYTES_MIN, WINDOW_BYTES_MAX);
        let mut windows = self.windows.lock();
        while log.is_remote(offset) {
            let Some(window) = windows.read((key_of(replica), is_committed), offset, log) else {
                self.begin_load(&mut windows, (replica, is_committed), offset, size(1), None);
                return Source::Pending;
            };
            offset = window.offsets.end;
            if window.size() > 0 {
                if log.is_remote(offset) {
                    self.begin_load(
                        &mut windows,
                        (replica, is_committed),
                        offset,
                        size(ANSWERS_AHEAD),
                        Some(window.next),
                    );
                }
                return Source::Remote(window);
            }
        }
        Source::Local(offset)
    }

    /// As [`RemoteLogManager::source`], but waits for the store up to `deadline`.
    pub async fn source_by(self: &Arc<Self>, replica: &Arc<Replica>, offset: i64, deadline: Instant) -> Source {
        let mut loads = self.loads();
        loop {
            match self.source(replica, &replica.view().log, offset, 0, false) {
                Source::Pending if Instant::now() < deadline => loads.next().await,
                source => return source,
            }
        }
    }

    /// With `after`, it is a load ahead of the reader.
    fn begin_load(
        self: &Arc<Self>,
        windows: &mut Windows,
        (replica, is_committed): (&Arc<Replica>, bool),
        offset: i64,
        bytes: usize,
        after: Option<(Uuid, u64)>,
    ) {
        let (place, is_awaited) = (((key_of(replica), is_committed), offset), after.is_none());
        match windows.0.get_mut(&place) {
            Some(slot @ Slot { content: Content::Loading, .. }) => return slot.is_awaited |= is_awaited,
            Some(Slot { content: Content::Ready(_), .. }) if !is_awaited => return,
            // It is of another history.
            Some(Slot { content: Content::Ready(_), .. }) => drop(windows.0.remove(&place)),
            _ => {}
        }
        windows.expire();
        let limits = self.limits.load_full();
        if windows.0.contains_key(&place)
            || windows.loading() >= limits.reads_max
            || self.fetch_quota.lock().is_exceeded(self.clock.now().mono_ms)
            || !windows.make_room(bytes, is_awaited)
        {
            return;
        }
        windows.0.insert(
            place,
            Slot { content: Content::Loading, bytes, since: Instant::now(), is_awaited, is_read: false },
        );
        let (this, replica) = (Arc::clone(self), Arc::clone(replica));
        self.runtime.spawn(async move {
            let _turn = limits.readers.acquire().await;
            let loaded = this.load(&replica, offset, bytes, after, is_committed).await;
            let loaded = loaded.inspect_err(|error| this.failed_for(READ, &replica, error)).ok().flatten();
            if let Some(slot) = this.windows.lock().0.get_mut(&place) {
                // A failure counts too, so that their number is bounded.
                slot.bytes = loaded.as_ref().map_or(WINDOW_BYTES_MIN / 16, |window| window.size().max(bytes));
                slot.content = loaded.map_or(Content::Failed, |window| Content::Ready(Arc::new(window)));
                slot.since = Instant::now();
            }
            this.loads.send_replace(());
        });
    }
}
