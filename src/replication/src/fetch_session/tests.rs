//! Fetch session tests, modelled on Kafka's `FetchSessionTest`.

use super::*;

const NOW: Now = Now { mono_ms: 1_000_000, wall_ms: 0, ahead_ms: 0 };
const SETTLED_MS: u64 = 250;

fn named(topic: &str, partition: i32) -> FetchPartition {
    FetchPartition { topic_id: ZERO_UUID, topic: Some(topic.into()), partition }
}

fn by_id(id: u128, partition: i32) -> FetchPartition {
    FetchPartition { topic_id: Uuid::from_u128(id), topic: None, partition }
}

fn partition_request(fetch_offset: i64) -> PartitionRequest {
    PartitionRequest {
        fetch_offset,
        log_start_offset: -1,
        max_bytes: 100,
        current_leader_epoch: None,
        last_fetched_epoch: None,
    }
}

fn read_outcome(high_watermark: i64, has_records: bool) -> PartitionOutcome {
    PartitionOutcome {
        has_records,
        high_watermark,
        log_start_offset: 0,
        is_error: false,
        has_preferred_read_replica: false,
        has_diverging_epoch: false,
        is_settled: false,
    }
}

const ERROR: PartitionOutcome = PartitionOutcome {
    has_records: false,
    high_watermark: -1,
    log_start_offset: -1,
    is_error: true,
    has_preferred_read_replica: false,
    has_diverging_epoch: false,
    is_settled: false,
};

/// A node's sessions and the steps of a fetch.
struct Fixture {
    sessions: FetchSessions<u8>,
    now: Now,
    version: i16,
    follower: bool,
    is_authorized: bool,
    permissions_offset: i64,
    connection: usize,
    expects_faults: bool,
}

impl Fixture {
    /// Creates a cache with a single shard of `slots` slots.
    fn new(slots: usize) -> Fixture {
        let mut sessions = FetchSessions::new(slots * SHARDS as usize, 1_000, Rng::from_seed(1));
        sessions.shards.truncate(1);
        Fixture {
            sessions,
            now: NOW,
            version: 12,
            follower: false,
            is_authorized: true,
            permissions_offset: 0,
            connection: 0,
            expects_faults: false,
        }
    }

    fn open(
        &mut self,
        id: i32,
        epoch: i32,
        partitions: &[(FetchPartition, i64)],
        forgotten: &[FetchPartition],
    ) -> FetchContext<u8> {
        let request = SessionRequest {
            api_version: self.version,
            session_id: id,
            session_epoch: epoch,
            reader: self.reader(),
            partitions: partitions.iter().map(|(p, offset)| (p.clone(), partition_request(*offset))).collect(),
            forgotten: forgotten.to_vec(),
        };
        let mut context = self.sessions.open(request, self.moment(), |_| None);
        context.set_connection(self.connection);
        context
    }

    fn reader(&self) -> Reader {
        let replica_id = if self.follower { 1 } else { -1 };
        Reader {
            connection: (!(self.follower && self.is_authorized)).then_some(self.connection),
            replica_id,
            replica_epoch: -1,
            expects_faults: self.expects_faults,
            bound: ReadBound::HighWatermark,
            settled_ms: SETTLED_MS,
        }
    }

    fn moment(&self) -> Moment {
        Moment { now: self.now, permissions_offset: self.permissions_offset }
    }

    /// Returns the most significant change, and the partitions to read again.
    fn look_again(&mut self, context: &mut FetchContext<u8>) -> (Option<Change>, Vec<i32>) {
        let mut changed = Vec::new();
        let most_significant = self.sessions.look_again(context, self.moment(), |_| None, |at| changed.push(at));
        (most_significant, changed.iter().map(|at| context.partitions[*at].partition.partition).collect())
    }

    fn finish(&mut self, context: &FetchContext<u8>, outcomes: &[(FetchPartition, PartitionOutcome)]) -> SessionReply {
        self.sessions.finish(context, &positioned(context, outcomes), self.now)
    }

    /// Ends a fetch that has found a handle and nothing to read for each partition.
    fn settle(&mut self, mut context: FetchContext<u8>) -> i32 {
        context.partitions.iter_mut().for_each(|wanted| wanted.handle = Some(7));
        let outcome = PartitionOutcome { is_settled: true, ..read_outcome(10, false) };
        let outcomes: Vec<_> = context.order().into_iter().map(|at| (at, outcome)).collect();
        self.sessions.finish(&context, &outcomes, self.now).session_id
    }

    /// A session whose partitions are all settled, each in the slot of its index.
    fn create_settled(&mut self, size: i32) -> (i32, Arc<Watch>) {
        let partitions: Vec<_> = (0..size).map(|i| (named("t", i), 0)).collect();
        let context = self.open(0, 0, &partitions, &[]);
        let watch = Arc::clone(&context.watch);
        (self.settle(context), watch)
    }

    /// A session whose partitions are all idle, with their presences.
    fn create_idle(&mut self, size: i32) -> (i32, Arc<Watch>, Vec<Arc<Presence>>) {
        let partitions: Vec<_> = (0..size).map(|i| (named("t", i), 0)).collect();
        let mut context = self.open(0, 0, &partitions, &[]);
        let presences = context.partitions.iter_mut().map(|it| it.presence.insert(Arc::default()).clone()).collect();
        let watch = Arc::clone(&context.watch);
        (self.settle(context), watch, presences)
    }

    /// Runs a full fetch of `size` partitions, and returns the session id.
    fn create(&mut self, size: usize) -> i32 {
        let partitions: Vec<_> = (0..size).map(|i| (named("t", i as i32), 0)).collect();
        let context = self.open(0, 0, &partitions, &[]);
        let outcomes: Vec<_> = partitions.into_iter().map(|(p, _)| (p, read_outcome(10, false))).collect();
        self.finish(&context, &outcomes).session_id
    }

    fn create_on(&mut self, connection: usize, size: i32) -> i32 {
        self.connection = connection;
        self.create_settled(size).0
    }

    fn are_open<const N: usize>(&self, ids: [i32; N]) -> [bool; N] {
        ids.map(|id| self.sessions.entry(id).is_some())
    }

    fn has_warned(&self) -> bool {
        self.sessions.next_warning_ms.load(Relaxed) > 0
    }

    fn later(&mut self, ms: u64) {
        self.now = self.now.plus_ms(ms);
    }
}

fn positioned(
    context: &FetchContext<u8>,
    outcomes: &[(FetchPartition, PartitionOutcome)],
) -> Vec<(usize, PartitionOutcome)> {
    let position = |p: &FetchPartition| context.partitions.iter().position(|wanted| wanted.partition == *p).unwrap();
    outcomes.iter().map(|(partition, outcome)| (position(partition), *outcome)).collect()
}

fn fetch_offsets(context: &FetchContext<u8>) -> Vec<(i32, i64)> {
    let in_order = context.order().into_iter().map(|at| &context.partitions[at]);
    in_order.map(|wanted| (wanted.partition.partition, wanted.request.fetch_offset)).collect()
}

fn has_changes(context: &FetchContext<u8>) -> bool {
    context.poll_news(&mut Context::from_waker(std::task::Waker::noop())).is_ready()
}

#[test]
fn epochs_wrap_past_zero() {
    assert_eq!([next_epoch(0), next_epoch(i32::MAX), next_epoch(-1)], [1, 1, -1]);
}

#[test]
fn full_fetch_creates_a_session_and_the_next_response_has_only_changes() {
    let mut f = Fixture::new(2);
    let (a, b) = (named("t", 0), named("t", 1));
    let context = f.open(0, 0, &[(a.clone(), 5), (b.clone(), 6)], &[]);
    assert!(!context.is_incremental());
    let reply = f.finish(&context, &[(a.clone(), read_outcome(10, true)), (b.clone(), read_outcome(20, false))]);
    assert_eq!((reply.error, &reply.include), (KafkaError::None, &Include::All));
    let id = reply.session_id;
    assert!(id > 0);

    let context = f.open(id, 1, &[(a.clone(), 10)], &[]);
    assert_eq!(fetch_offsets(&context), [(0, 10), (1, 6)]);
    let quiet = [(a.clone(), read_outcome(10, false)), (b.clone(), read_outcome(20, false))];
    assert_eq!(f.sessions.preview(&context, &positioned(&context, &quiet)), Include::Changed(vec![false, false]));
    let reply = f.finish(&context, &quiet);
    assert_eq!(
        reply,
        SessionReply { error: KafkaError::None, session_id: id, include: Include::Changed(vec![false, false]) }
    );

    let context = f.open(id, 2, &[], &[]);
    let news = [(a.clone(), read_outcome(11, false)), (b.clone(), read_outcome(20, false))];
    assert_eq!(f.sessions.preview(&context, &positioned(&context, &news)), Include::Changed(vec![true, false]));
    assert_eq!(f.finish(&context, &news).include, Include::Changed(vec![true, false]));
    let context = f.open(id, 3, &[], &[]);
    assert_eq!(f.finish(&context, &news).include, Include::Changed(vec![false, false]));

    let context = f.open(id, 4, &[], &[]);
    let moved = PartitionOutcome { log_start_offset: 3, ..read_outcome(11, false) };
    let replica = PartitionOutcome { has_preferred_read_replica: true, ..read_outcome(20, false) };
    assert_eq!(f.finish(&context, &[(a, moved), (b, replica)]).include, Include::Changed(vec![true, true]));
}

#[test]
fn settled_partitions_are_skipped_until_changed_or_requested() {
    let mut f = Fixture::new(2);
    let (id, watch) = f.create_settled(4);
    watch.mark(3, Change::Offsets);
    watch.mark(3, Change::Records);
    let context = f.open(id, 1, &[(named("t", 1), 5)], &[]);
    assert_eq!((fetch_offsets(&context), context.settled), (vec![(1, 5), (3, 0)], 2));
    assert!(context.partitions.iter().all(|wanted| wanted.handle == Some(7)));
    assert!(!has_changes(&context));
    f.settle(context);

    let mut context = f.open(id, 2, &[], &[]);
    assert_eq!((context.partitions.len(), context.settled), (0, 4));
    watch.mark(2, Change::Offsets);
    assert!(!has_changes(&context));
    watch.mark(0, Change::Records);
    assert!(has_changes(&context));
    assert_eq!(f.look_again(&mut context), (Some(Change::Records), vec![2, 0]));
    assert_eq!((fetch_offsets(&context), context.settled, has_changes(&context)), (vec![(0, 0), (2, 0)], 2, false));
    // A change between the read and the response is not lost.
    watch.mark(0, Change::Records);
    f.settle(context);
    assert_eq!(fetch_offsets(&f.open(id, 3, &[], &[])), [(0, 0)]);
}

#[test]
fn all_partitions_are_read_after_a_while_or_for_other_permissions_or_another_reader() {
    let changes: [(fn(&mut Fixture), Option<u8>); 3] =
        [(|f| f.later(SETTLED_MS), Some(7)), (|f| f.permissions_offset += 1, None), (|f| f.connection += 1, Some(7))];
    for (change, handle) in changes {
        let mut f = Fixture::new(2);
        let (id, _) = f.create_settled(3);
        change(&mut f);
        let context = f.open(id, 1, &[], &[]);
        assert_eq!(context.partitions.iter().map(|wanted| wanted.handle).collect::<Vec<_>>(), [handle; 3]);
        f.settle(context);
        assert_eq!(f.open(id, 2, &[], &[]).settled, 3);
    }
}

#[test]
fn sessionless_fetch_rereads_changed_partitions() {
    let mut f = Fixture::new(2);
    let mut context = f.open(0, -1, &[(named("t", 4), 0), (named("t", 5), 0)], &[]);
    context.watch.mark(context.partitions[1].slot, Change::Role);
    assert!(has_changes(&context));
    assert_eq!(f.look_again(&mut context), (Some(Change::Role), vec![5]));
    f.permissions_offset += 1;
    assert_eq!(f.look_again(&mut context), (Some(Change::Offsets), vec![4, 5]));
}

#[test]
fn superseded_fetch_does_not_consume_its_successors_changes() {
    let mut f = Fixture::new(2);
    let (id, watch) = f.create_settled(1);
    let (mut first, mut second) = (f.open(id, 1, &[], &[]), f.open(id, 2, &[], &[]));
    watch.mark(0, Change::Records);
    assert_eq!((has_changes(&first), f.look_again(&mut first)), (false, (None, vec![])));
    assert_eq!((has_changes(&second), f.look_again(&mut second)), (true, (Some(Change::Records), vec![0])));
}

#[test]
fn session_renumbers_its_slots_after_most_partitions_are_removed() {
    let mut f = Fixture::new(2);
    let (id, _) = f.create_settled(200);
    let forgotten: Vec<_> = (0..198).map(|i| named("t", i)).collect();
    let context = f.open(id, 1, &[], &forgotten);
    assert_eq!(fetch_offsets(&context), [(198, 0), (199, 0)]);
    assert_eq!(context.partitions.iter().map(|wanted| wanted.slot).collect::<Vec<_>>(), [0, 1]);
    let watch = Arc::clone(&context.watch);
    f.settle(context);
    watch.mark(1, Change::Records);
    assert_eq!(fetch_offsets(&f.open(id, 2, &[], &[])), [(199, 0)]);
}

#[test]
fn unknown_session_or_wrong_epoch_is_rejected() {
    let mut f = Fixture::new(2);
    let id = f.create(1);
    for unknown in [id ^ 1, -1, i32::MIN, i32::MAX] {
        let context = f.open(unknown, 1, &[], &[]);
        assert_eq!(context.error(), Some(KafkaError::FetchSessionIdNotFound));
        assert_eq!(f.finish(&context, &[]).session_id, 0);
    }
    assert_eq!(f.open(id, 2, &[], &[]).error(), Some(KafkaError::InvalidFetchSessionEpoch));
    assert_eq!(f.open(id, 1, &[], &[]).error(), None);
    assert_eq!(f.open(id, 1, &[], &[]).error(), Some(KafkaError::InvalidFetchSessionEpoch));
}

#[test]
fn names_and_ids_do_not_mix_in_a_session() {
    let mut f = Fixture::new(2);
    let id = f.create(1);
    f.version = 13;
    assert_eq!(f.open(id, 1, &[], &[]).error(), Some(KafkaError::FetchSessionTopicIdError));
    let with_ids = f.create(1);
    f.version = 12;
    assert_eq!(f.open(with_ids, 1, &[], &[]).error(), Some(KafkaError::FetchSessionTopicIdError));
}

#[test]
fn a_duplicate_of_a_waiting_fetch_fails_the_first() {
    let mut f = Fixture::new(2);
    let id = f.create(1);
    let first = f.open(id, 1, &[], &[]);
    let _second = f.open(id, 2, &[], &[]);
    let reply = f.finish(&first, &[(named("t", 0), read_outcome(99, true))]);
    assert_eq!((reply.error, reply.session_id), (KafkaError::InvalidFetchSessionEpoch, id));
    assert_eq!(reply.include, Include::Nothing);
}

#[test]
fn epoch_minus_one_closes_and_zero_replaces() {
    let mut f = Fixture::new(2);
    let id = f.create(1);
    let context = f.open(id, -1, &[(named("t", 0), 1)], &[]);
    assert_eq!(f.finish(&context, &[(named("t", 0), read_outcome(1, false))]).session_id, 0);
    assert_eq!(f.sessions.sessions(), 0);
    let id = f.create(1);
    let context = f.open(id, 0, &[(named("t", 0), 1)], &[]);
    let new = f.finish(&context, &[(named("t", 0), read_outcome(1, false))]).session_id;
    assert!(new != id && new != 0);
    assert_eq!((f.sessions.sessions(), f.sessions.cached_partitions()), (1, 1));
}

#[test]
fn a_session_emptied_by_forgetting_is_closed() {
    let mut f = Fixture::new(2);
    let id = f.create(2);
    let context = f.open(id, 1, &[], &[named("t", 0)]);
    assert_eq!(fetch_offsets(&context), [(1, 0)]);
    assert_eq!(f.sessions.cached_partitions(), 1);
    let context = f.open(id, 2, &[], &[named("t", 1)]);
    assert_eq!((context.error(), f.finish(&context, &[]).session_id), (None, 0));
    assert_eq!(f.open(id, 3, &[], &[]).error(), Some(KafkaError::FetchSessionIdNotFound));
}

#[test]
fn partition_is_included_while_it_fails_and_once_after_it_recovers() {
    let mut f = Fixture::new(2);
    let id = f.create(1);
    let p = named("t", 0);
    for (epoch, outcome, named) in
        [(1, ERROR, true), (2, ERROR, true), (3, read_outcome(10, false), true), (4, read_outcome(10, false), false)]
    {
        let context = f.open(id, epoch, &[], &[]);
        assert_eq!(f.finish(&context, &[(p.clone(), outcome)]).include, Include::Changed(vec![named]), "{epoch}");
    }
}

#[test]
fn partitions_that_returned_records_go_to_the_end() {
    let mut f = Fixture::new(2);
    let id = f.create(4);
    let context = f.open(id, 1, &[(named("t", 2), 7)], &[]);
    assert_eq!(fetch_offsets(&context), [(0, 0), (1, 0), (2, 7), (3, 0)]);
    f.finish(
        &context,
        &[
            (named("t", 0), read_outcome(11, true)),
            (named("t", 1), read_outcome(11, false)),
            (named("t", 2), read_outcome(11, true)),
        ],
    );
    let context = f.open(id, 2, &[(named("t", 9), 0)], &[]);
    assert_eq!(fetch_offsets(&context).iter().map(|(index, _)| *index).collect::<Vec<_>>(), [1, 3, 0, 2, 9]);
}

#[test]
fn throttled_fetch_loses_no_changes() {
    let mut f = Fixture::new(2);
    let id = f.create(1);
    let context = f.open(id, 1, &[], &[]);
    let reply = f.sessions.throttled(&context);
    assert_eq!(reply, SessionReply { error: KafkaError::None, session_id: id, include: Include::Nothing });
    let context = f.open(id, 2, &[], &[]);
    assert_eq!(f.finish(&context, &[(named("t", 0), read_outcome(11, false))]).include, Include::Changed(vec![true]));
    let full = f.open(0, 0, &[(named("t", 0), 0)], &[]);
    assert_eq!(f.sessions.throttled(&full).session_id, 0);
}

#[test]
fn unknown_topic_id_is_resolved_once_the_topic_is_known() {
    let mut f = Fixture::new(2);
    f.version = 13;
    let context = f.open(0, 0, &[(by_id(5, 0), 0)], &[]);
    let id = f.finish(&context, &[(by_id(5, 0), ERROR)]).session_id;
    for (epoch, known, expected) in [(1, None, None), (2, Some("x"), Some("x")), (3, Some("y"), Some("x"))] {
        let request = SessionRequest {
            api_version: 13,
            session_id: id,
            session_epoch: epoch,
            reader: f.reader(),
            partitions: Vec::new(),
            forgotten: Vec::new(),
        };
        let context = f.sessions.open(request, f.moment(), |_| known.map(Arc::from));
        assert_eq!(context.partitions[0].partition.topic.as_deref(), expected);
    }
}

#[test]
fn duplicate_partition_keeps_the_first_position_and_the_last_value() {
    let mut f = Fixture::new(2);
    let context = f.open(0, -1, &[(named("t", 0), 1), (named("t", 1), 2), (named("t", 0), 3)], &[]);
    assert_eq!(fetch_offsets(&context), [(0, 3), (1, 2)]);
}

#[test]
fn a_full_cache_gives_no_session_until_one_is_stale() {
    let mut f = Fixture::new(2);
    let (a, _b) = (f.create(2), f.create(2));
    assert_eq!(f.create(3), 0, "recent sessions are not evicted");
    f.later(MIN_EVICTION_MS / 2);
    f.open(a, 1, &[], &[]);
    f.later(MIN_EVICTION_MS / 2 + 1);
    assert_ne!(f.create(1), 0, "the second session is evicted after being idle");
    assert_eq!(f.sessions.evictions(), 1);
    assert_eq!(f.open(a, 2, &[], &[]).error(), None);
}

#[test]
fn old_session_is_evicted_only_by_a_larger_one() {
    let mut f = Fixture::new(1);
    let a = f.create(3);
    f.later(MIN_EVICTION_MS);
    f.open(a, 1, &[], &[]);
    f.later(1);
    f.open(a, 2, &[], &[]);
    assert_eq!(f.create(2), 0);
    assert_eq!(f.create(3), 0, "a session of equal size evicts nothing");
    let b = f.create(4);
    assert_ne!(b, 0);
    assert_eq!(f.open(a, 3, &[], &[]).error(), Some(KafkaError::FetchSessionIdNotFound));
    assert_eq!(f.sessions.cached_partitions(), 4);
}

#[test]
fn a_followers_session_evicts_a_consumers_at_once_and_never_the_reverse() {
    let mut f = Fixture::new(1);
    let consumer = f.create(30);
    f.follower = true;
    let follower = f.create(1);
    assert_ne!(follower, 0);
    assert_eq!(f.open(consumer, 1, &[], &[]).error(), Some(KafkaError::FetchSessionIdNotFound));
    f.later(MIN_EVICTION_MS + 1);
    f.open(follower, 1, &[], &[]);
    f.follower = false;
    assert_eq!(f.create(30), 0);
    f.follower = true;
    assert_ne!(f.create(2), 0);
}

#[test]
fn cached_partitions_are_bounded() {
    let mut f = Fixture::new(10);
    assert_eq!(f.create(1_001), 0);
    let id = f.create(993);
    assert_ne!(id, 0);
    assert_eq!(f.create(2), 0);
    let more = [(named("u", 0), 0), (named("u", 1), 0)];
    assert_eq!(f.open(id, 1, &more, &[]).error(), Some(KafkaError::FetchSessionIdNotFound));
    assert_eq!(f.sessions.cached_partitions(), 0);
    assert_ne!(f.create(2), 0);
}

#[test]
fn shards_are_used_round_robin_and_session_ids_identify_them() {
    let mut f = Fixture::new(1);
    f.sessions = FetchSessions::new(8, 1_000, Rng::from_seed(1));
    let ids: Vec<i32> = (0..9).map(|_| f.create(1)).collect();
    for (n, id) in ids.iter().take(8).enumerate() {
        assert_eq!(id / SESSION_ID_RANGE, n as i32);
    }
    assert_eq!(ids[8], 0, "the ninth session finds the first shard full");
    assert_eq!(FetchSessions::<u8>::new(7, 1_000, Rng::from_seed(1)).sessions(), 0);
}

#[test]
fn fetch_whose_session_is_evicted_gets_a_full_response() {
    let mut f = Fixture::new(1);
    let id = f.create(1);
    let waiting = f.open(id, 1, &[], &[]);
    f.follower = true;
    f.create(1);
    let reply = f.finish(&waiting, &[(named("t", 0), read_outcome(10, false))]);
    assert_eq!((reply.session_id, reply.include), (id, Include::All));
}

#[test]
fn random_use_keeps_the_counts() {
    let mut f = Fixture::new(3);
    let mut rng = Rng::from_seed(7);
    let mut live: Vec<(i32, i32)> = Vec::new();
    for _ in 0..3_000 {
        f.later(rng.below(40_000));
        f.follower = rng.one_in(4);
        if live.is_empty() || rng.one_in(3) {
            let size = 1 + rng.below(6) as usize;
            let id = f.create(size);
            if id != 0 {
                live.push((id, 1));
            }
        } else {
            let at = rng.below(live.len() as u64) as usize;
            let (id, epoch) = live[at];
            let p = named("t", rng.below(8) as i32);
            let forgotten = if rng.one_in(3) { vec![p.clone()] } else { Vec::new() };
            let context = f.open(id, epoch, &[(p.clone(), 3)], &forgotten);
            let outcomes: Vec<_> = context
                .partitions
                .iter()
                .map(|p| (p.partition.clone(), read_outcome(rng.below(5) as i64, rng.one_in(2))))
                .collect();
            if context.is_incremental() {
                assert_eq!(f.finish(&context, &outcomes).error, KafkaError::None);
                live[at].1 += 1;
            } else {
                live.swap_remove(at);
            }
        }
        assert!(f.sessions.sessions() <= 3);
        let counted = f.sessions.shards[0].count_partitions();
        assert_eq!(f.sessions.cached_partitions(), counted);
        let entries = f.sessions.shards[0].entries();
        let bytes: usize = entries.values().map(|entry| lock(&entry.session).as_ref().unwrap().bytes()).sum();
        assert_eq!((f.sessions.used_bytes(), lock(&f.sessions.by_connection).len()), (bytes, entries.len()));
    }
    assert!(f.sessions.evictions() > 50);
}

// Only a build with debug assertions counts locks.
#[cfg(debug_assertions)]
#[test]
fn independent_fetches_share_no_lock() {
    for count in [10, 100] {
        let mut f = Fixture::new(count);
        let mut fetches: Vec<_> = (0..count).map(|_| (f.create(2), 1, 2)).collect();
        // These two lock only their watches: one wants no session, and the other finds the cache full.
        fetches.extend([(0, FINAL_EPOCH, 1), (0, INITIAL_EPOCH, 1)]);
        let mut all = std::collections::BTreeSet::new();
        // The watches stay alive, so that no address is used twice.
        let mut watches = Vec::new();
        for (id, epoch, locks) in fetches {
            let taken = ottla_base::sync::count_locks(|| {
                let mut context = f.open(id, epoch, &[(named("t", 2), 0)], &[]);
                watches.push(Arc::clone(&context.watch));
                f.look_again(&mut context);
                f.sessions.preview(&context, &[]);
                f.sessions.throttled(&context);
                assert_eq!(f.settle(context), id);
            });
            assert_eq!(taken.len(), locks);
            assert!(taken.into_keys().all(|address| all.insert(address)), "two fetches took the same lock");
        }
    }
}

#[test]
fn idle_partitions_count_as_fetched_until_they_are_changed_named_or_forgotten() {
    for size in [10, 100] {
        let mut f = Fixture::new(1);
        let (id, watch, presences) = f.create_idle(size);
        f.later(60_000);
        let first_ms = f.now.mono_ms;
        assert_eq!(fetch_offsets(&f.open(id, 1, &[], &[])), []);
        f.later(60_000);
        watch.mark(0, Change::Records);
        let context = f.open(id, 2, &[(named("t", 1), 0)], &[named("t", 2)]);
        assert_eq!(fetch_offsets(&context), [(0, 0), (1, 0)]);
        f.settle(context);
        f.later(SETTLED_MS);
        assert_eq!(fetch_offsets(&f.open(id, 3, &[], &[])), [(0, 0), (1, 0)], "they are settled, but not idle");
        let fetched: Vec<_> = presences.iter().filter_map(|it| it.last_fetch_ms()).collect();
        assert_eq!(fetched[..4], [first_ms, first_ms, first_ms, f.now.mono_ms]);
    }
}

#[test]
fn idle_partitions_are_read_for_other_permissions_another_reader_or_a_fault() {
    let changes: [fn(&mut Fixture); 3] =
        [|f| f.permissions_offset += 1, |f| f.connection += 1, |f| f.expects_faults = true];
    for change in changes {
        let mut f = Fixture::new(1);
        let (id, _, presences) = f.create_idle(3);
        f.later(1);
        change(&mut f);
        assert_eq!(f.open(id, 1, &[], &[]).partitions.len(), 3);
        assert!(presences.iter().all(|it| it.last_fetch_ms() < Some(f.now.mono_ms)));
    }
}

#[test]
fn disconnected_sessions_are_evicted_first_and_then_idle_ones() {
    // The first cache runs out of slots, and the second out of memory.
    for (slots, size) in [(3, 1), (10, 300)] {
        let mut f = Fixture::new(slots);
        let idle = f.create_on(1, size);
        f.later(MIN_EVICTION_MS + 1);
        let ids = [idle, f.create_on(2, size), f.create_on(3, size)];
        f.sessions.on_disconnected(3);
        for expected in [[true, true, false], [false, true, false]] {
            assert_ne!(f.create_on(4, size), 0);
            assert_eq!((f.are_open(ids), f.has_warned()), (expected, false));
        }
        assert_eq!((f.create_on(4, size), f.sessions.evictions(), f.has_warned()), (0, 2, true));
    }
}

#[test]
fn a_growing_session_evicts_a_dead_one_of_another_shard() {
    let mut f = Fixture::new(1);
    f.sessions = FetchSessions::new(80, 1_000, Rng::from_seed(1));
    let (dead, live) = (f.create_on(1, 600), f.create_on(2, 300));
    f.sessions.on_disconnected(1);
    assert_eq!((f.create_on(2, 800), f.are_open([dead])), (0, [true]), "an eviction that cannot help is left out");
    let more = Vec::from_iter((0..300).map(|index| (named("u", index), 0)));
    assert_eq!(f.open(live, 1, &more, &[]).error(), None);
    assert_eq!((f.are_open([dead, live]), f.sessions.cached_partitions()), ([false, true], 600));
}

#[test]
fn a_failed_search_for_memory_is_repeated_only_after_a_pause_or_a_disconnect() {
    let mut f = Fixture::new(10);
    f.create_on(1, 600);
    f.later(MIN_EVICTION_MS);
    assert_eq!(f.create_on(2, 600), 0);
    f.later(1);
    assert_eq!(f.create_on(2, 600), 0, "a search would have found the idle session");
    f.later(eviction::SEARCH_INTERVAL_MS);
    assert_ne!(f.create_on(2, 600), 0);
    assert_eq!(f.create_on(3, 600), 0);
    f.sessions.on_disconnected(2);
    assert_ne!(f.create_on(3, 600), 0);
}

#[test]
fn only_an_authorized_follower_takes_the_memory_of_consumers() {
    let mut f = Fixture::new(10);
    let consumers = [f.create_on(1, 100), f.create_on(2, 800)];
    (f.follower, f.is_authorized) = (true, false);
    assert_eq!(f.create_on(3, 600), 0);
    f.is_authorized = true;
    assert_ne!(f.create_on(4, 600), 0);
    assert_eq!(f.create_on(5, 600), 0, "followers do not evict each other");
    assert_eq!(f.are_open(consumers), [true, false]);
}

#[test]
fn abandoned_sessions_expire_and_are_freed() {
    for count in [10, 100] {
        let mut f = Fixture::new(count + 1);
        let watches = Vec::from_iter((0..count).map(|_| Arc::downgrade(&f.create_settled(3).1)));
        let continued = f.create_on(0, 3);
        f.sessions.on_disconnected(0);
        f.sessions.expire(f.now);
        f.connection = 1;
        let context = f.open(continued, 1, &[], &[]);
        assert_eq!(f.settle(context), continued);
        f.later(cache::DISCONNECTED_EXPIRY_MS + 1);
        f.sessions.expire(f.now);
        assert!(watches.iter().all(|watch| watch.strong_count() == 0));
        assert_eq!(*lock(&f.sessions.by_connection), BTreeSet::from([(1, continued)]));
        f.later(cache::IDLE_EXPIRY_MS);
        f.sessions.expire(f.now);
        assert_eq!((f.sessions.sessions(), f.sessions.used_bytes(), f.sessions.evictions()), (0, 0, 0));
    }
}

#[test]
fn a_session_is_charged_for_what_it_has_allocated() {
    for size in [57, 570] {
        let mut f = Fixture::new(2);
        let id = f.create_on(0, size);
        let half = Vec::from_iter((0..size / 2).map(|index| named("t", index)));
        for (epoch, forgotten) in [(1, &[][..]), (2, &half[..])] {
            assert_eq!(f.open(id, epoch, &[(named("u", 0), 0)], forgotten).error(), None);
            let allocated = f.sessions.with_session(id, |session| session.allocated_bytes()).unwrap();
            assert!((allocated..3 * allocated).contains(&f.sessions.used_bytes()), "{allocated} bytes");
        }
    }
    let mut f = Fixture::new(2);
    let long_names = Vec::from_iter((0..20).map(|number| (named(&format!("{number:030000}"), 0), 0)));
    let context = f.open(0, 0, &long_names, &[]);
    assert_eq!(f.settle(context), 0);
}
