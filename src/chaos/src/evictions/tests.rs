use super::*;
use crate::Recorder;
use Origin::{LogStart, Moving};

fn orders(index: i32) -> TopicPartition {
    TopicPartition::new("orders", index)
}

/// All consumers have the client id "c".
#[derive(Default)]
struct Cluster {
    coordinator: Recorder,
    leader: Recorder,
    now_ms: i64,
}

impl Cluster {
    fn tick(&mut self) -> i64 {
        self.now_ms += 1;
        self.now_ms
    }

    fn join(&mut self, group: &str) -> &mut Cluster {
        let now_ms = self.tick();
        self.coordinator.on_joining(group, 0, now_ms);
        self.coordinator.on_offset_fetched(group, "c", (orders(0), None), now_ms);
        self
    }

    fn list(&mut self, origin: Origin, offset: i64) -> &mut Cluster {
        self.leader.on_offset_listed("c", orders(0), offset, origin);
        self
    }

    /// Receives records on a new connection.
    fn fetch(&mut self, offset: i64) -> &mut Cluster {
        let now_ms = self.tick();
        self.leader.on_fetched((now_ms as usize, "c"), orders(0), offset, true, now_ms);
        self
    }

    fn evict(&mut self) -> &mut Cluster {
        let now_ms = self.tick();
        self.coordinator.on_evicted("g", "c", &[], now_ms);
        self
    }

    fn view<T>(&self, committed: &[Option<i64>], read: impl FnOnce(GroupView<'_>) -> T) -> T {
        let nodes = [&self.coordinator, &self.leader].map(|it| it.history().about("g", &["orders".into()].into()));
        let committed = Committed::from_iter((0..).map(orders).zip(committed.iter().copied()));
        read(GroupView::new("g", &committed, &nodes, self.now_ms))
    }

    /// Returns the offsets to commit for the group "g".
    fn needed(&self, committed: &[Option<i64>]) -> Result<Vec<i64>, Spared> {
        self.view(committed, |it| Ok(it.positions()?.to_commit.into_iter().map(|(_, offset)| offset).collect()))
    }
}

#[test]
fn the_first_fetch_decides_for_a_client_that_lists_both_ends() {
    for (end, fetched, expected) in
        [(9, 3, Ok(vec![])), (9, 9, Ok(vec![9])), (3, 3, Ok(vec![3])), (9, 5, Err(Spared::UnknownStart))]
    {
        let mut cluster = Cluster::default();
        cluster.join("g").list(Moving, end).list(LogStart, 3).fetch(fetched);
        assert_eq!(cluster.needed(&[None]), expected, "end {end}, fetched {fetched}");
        assert_eq!(cluster.needed(&[Some(20)]), Ok(vec![]));
    }
}

#[test]
fn an_unfetched_partition_is_safe_only_for_a_group_that_starts_at_the_log_start() {
    for (origin, expected) in [(LogStart, Ok(vec![])), (Moving, Err(Spared::UnknownStart))] {
        assert_eq!(Cluster::default().join("g").list(origin, 0).fetch(0).needed(&[None, None]), expected);
    }
}

#[test]
fn groups_with_one_client_id_that_begin_together_must_agree() {
    let ambiguous = || Err(Spared::SharedClientId);
    for (first, second, expected) in [(0, 0, Ok(vec![])), (9, 9, Ok(vec![9])), (0, 9, ambiguous()), (9, 0, ambiguous())]
    {
        let mut cluster = Cluster::default();
        cluster.join("h").join("g").list(LogStart, 0).list(Moving, 9).fetch(first);
        assert_eq!(cluster.needed(&[None]), ambiguous());
        assert_eq!(cluster.fetch(second).needed(&[None]), expected);
    }
}

#[test]
fn a_group_that_resumes_at_another_committed_offset_causes_no_doubt() {
    for (committed, expected) in [(5, Ok(vec![9])), (9, Err(Spared::SharedClientId))] {
        let mut cluster = Cluster::default();
        cluster.coordinator.on_offset_fetched("h", "c", (orders(0), Some(committed)), 0);
        assert_eq!(cluster.join("g").list(Moving, 9).fetch(9).needed(&[None]), expected);
    }
}

#[test]
fn earlier_consumers_and_later_connections_do_not_move_the_start() {
    for earlier in ["g", "h"] {
        let mut cluster = Cluster::default();
        cluster.join(earlier).list(LogStart, 0).fetch(0);
        cluster.join("g").list(Moving, 9).fetch(9).list(Moving, 20).fetch(20);
        assert_eq!(cluster.needed(&[None]), Ok(vec![9]));
        assert_eq!(cluster.fetch(0).needed(&[None]), Err(Spared::SharedClientId));
    }
}

#[test]
fn a_fetch_at_another_node_in_the_same_millisecond_belongs_to_the_group() {
    let mut cluster = Cluster::default();
    cluster.join("g").list(Moving, 9);
    cluster.leader.on_fetched((1, "c"), orders(0), 9, true, cluster.now_ms);
    assert_eq!(cluster.needed(&[None]), Ok(vec![9]));
}

#[test]
fn the_start_is_unknown_if_a_node_does_not_respond() {
    let mut cluster = Cluster::default();
    cluster.join("g").list(Moving, 9).fetch(9);
    let nodes = [cluster.coordinator.history().clone(), cluster.leader.history().clone(), History::unavailable()];
    let committed = Committed::from([(orders(0), None)]);
    assert_eq!(GroupView::new("g", &committed, &nodes, 9).positions().err(), Some(Spared::UnknownStart));
}

#[test]
fn an_eviction_is_due_with_uncommitted_records_until_they_are_redelivered() {
    let is_due = |cluster: &Cluster, committed| {
        cluster.view(&[committed], |it| {
            it.needs_eviction()
                && it.has_received_records("c", |partition, end| it.positions().unwrap().is_before(partition, end))
        })
    };
    let mut cluster = Cluster::default();
    cluster.join("g").list(LogStart, 0).fetch(0);
    assert!(is_due(&cluster, None) && !is_due(&cluster, Some(1)));
    assert!(!is_due(cluster.evict(), None) && cluster.view(&[None], |it| it.needs_eviction()));
    assert!(!cluster.join("g").fetch(0).view(&[None], |it| it.needs_eviction()));
}

#[test]
fn evictions_that_miss_are_not_repeated_forever() {
    let mut cluster = Cluster::default();
    assert!(cluster.join("g").evict().evict().view(&[None], |it| it.needs_eviction()));
    assert!(!cluster.evict().view(&[None], |it| it.needs_eviction()));
}

#[test]
fn a_fetch_that_seems_to_precede_the_lookup_within_a_millisecond_is_not_skipped() {
    let mut cluster = Cluster::default();
    cluster.coordinator.on_fetched((7, "x"), orders(1), 0, true, 1);
    cluster.join("g").list(Moving, 9);
    cluster.leader.on_fetched((1, "c"), orders(0), 9, true, 1);
    cluster.list(Moving, 20).fetch(20);
    assert_eq!(cluster.needed(&[None]), Err(Spared::SharedClientId));
}
