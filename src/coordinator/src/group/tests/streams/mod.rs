//! A seeded simulation of a Streams application against one coordinator. `threads` models the stream threads, `checks`
//! has the invariants, and `bugs` has the planted bugs that the checks must find. In this file responses are lost,
//! topics grow, the log lags and rejects appends, and the coordinator is replaced.

mod bugs;
mod checks;
mod limits;
mod threads;

use self::bugs::Bug;
use self::threads::Thread;
use super::fixture::{Fixture, G};
use crate::group::GroupConfig;
use crate::group::modern::Bounded;
use crate::group::streams::topology::{InternalTopic, Subtopology, Topology};
use crate::group::streams::{StreamsConfig, StreamsGroup};
use crate::runtime::{NO_PRODUCER_ID, StateMachine};
use ottla_base::errors::KafkaError;
use ottla_base::ids::random_uuid;
use ottla_base::rng::Rng;
use ottla_metadata::MetadataImage;
use ottla_metadata::loader::MetadataLoader;
use ottla_record::generated::metadata::{MetadataRecord, PartitionRecord, TopicRecord};
use ottla_seed_runner::Seeds;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

const EVENTS: usize = 500;
const SEEDS: u64 = 150;
const SESSION_MS: i32 = 10_000;
const TOPICS: [&str; 3] = ["in", "between", "log"];

/// Subtopology 0 repartitions, 1 has state.
fn topology() -> Topology {
    let internal = |name: &str| vec![InternalTopic { name: name.into(), ..InternalTopic::default() }];
    let first = Subtopology {
        subtopology_id: "0".into(),
        source_topics: vec!["in".into()],
        repartition_sink_topics: vec!["between".into()],
        ..Subtopology::default()
    };
    let second = Subtopology {
        subtopology_id: "1".into(),
        repartition_source_topics: internal("between"),
        state_changelog_topics: internal("log"),
        ..Subtopology::default()
    };
    Topology { epoch: 0, subtopologies: vec![first, second] }
}

struct World {
    f: Fixture,
    config: GroupConfig,
    rng: Rng,
    bug: Option<Bug>,
    has_faults: bool,
    threads: Vec<Thread>,
    metadata: MetadataLoader,
    /// The metadata image that the coordinator sees.
    image: Arc<MetadataImage>,
    seen: BTreeSet<&'static str>,
}

impl World {
    fn new(seed: u64, bug: Option<Bug>) -> World {
        let mut rng = Rng::from_seed(seed);
        let mut any = |among: &[i32]| {
            let ms = among[rng.below(among.len() as u64) as usize];
            Bounded { default: ms, min: ms, max: ms }
        };
        let mut streams =
            StreamsConfig { standbys: any(&[0, 1, 1, 2]), initial_delay: any(&[0, 3_000]), ..StreamsConfig::default() };
        streams.membership.assignment_interval = any(&[0, 1_000, 4_000]);
        streams.membership.session_timeout = any(&[SESSION_MS]);
        let config = GroupConfig { streams, ..GroupConfig::default() };
        World {
            f: Fixture::with(config.clone()),
            threads: (0..2 + rng.below(5)).map(|number| Thread::new(number, &mut rng)).collect(),
            config,
            rng,
            bug,
            has_faults: true,
            metadata: MetadataLoader::new(MetadataImage::empty()),
            image: Arc::default(),
            seen: BTreeSet::new(),
        }
    }

    fn group(&self) -> Option<&StreamsGroup> {
        self.f.shard.state().streams_group(G)
    }

    fn goes_wrong(&mut self, one_in: u64) -> bool {
        self.has_faults && self.rng.one_in(one_in)
    }

    fn partitions(&self, topic: &str) -> i32 {
        self.metadata.image().topic(topic).map_or(0, |topic| topic.partition_count() as i32)
    }

    /// Creates a topic, or expands it to the given partition count.
    fn resize(&mut self, name: &str, count: i32) {
        let (known, had) = (self.metadata.image().topic(name).map(|topic| topic.id), self.partitions(name));
        let topic_id = known.unwrap_or_else(|| random_uuid(&mut self.rng));
        let made = known.is_none().then(|| TopicRecord { name: name.into(), topic_id }.into());
        let partition =
            |partition_id| PartitionRecord { topic_id, partition_id, replicas: vec![1], ..Default::default() };
        for record in made.into_iter().chain((had..count).map(partition).map(MetadataRecord::from)) {
            self.metadata.replay(&record, self.metadata.image().last_offset() + 1, 1, 0).unwrap();
        }
        if (known.is_none() || self.bug != Some(Bug::GrowthUnnoticed))
            && let Some((image, ..)) = self.metadata.publish()
        {
            self.f.shard.state_mut().on_metadata(&image);
            self.image = image;
        }
    }

    /// Expands the internal topics to the source topic's partition count, as an administrator would.
    fn even_out(&mut self) {
        for name in TOPICS {
            if self.partitions(name) > 0 {
                self.resize(name, self.partitions("in"));
            }
        }
    }

    fn event(&mut self) {
        let which = self.rng.below(self.threads.len() as u64) as usize;
        match self.rng.below(100) {
            0..=54 => self.beat(which),
            55..=66 => self.threads[which].close_tasks(),
            67..=77 => {
                let most = if self.rng.one_in(30) { 12_000 } else { 900 };
                self.f.advance(self.rng.below(most));
            }
            78..=81 => self.restart(which),
            82..=84 => self.commit_for_another(which),
            85 | 86 if self.partitions("in") == 0 || self.rng.one_in(8) => {
                let more = 1 + self.rng.below(5) as i32;
                self.resize("in", self.partitions("in") + more);
            }
            87 | 88 => self.even_out(),
            89 => self.fail_over(),
            90..=92 => self.f.reject = self.rng.one_in(6).then_some(KafkaError::NotEnoughReplicas),
            93..=95 => self.f.commits_at_once = !self.rng.one_in(4),
            _ => self.f.commit(),
        }
        self.deliver();
        self.check_owners();
    }

    /// The next coordinator may be missing uncommitted records, and may find the log compacted.
    fn fail_over(&mut self) {
        if self.rng.one_in(2) {
            self.f.log.truncate(self.f.high_watermark as usize);
        }
        if self.rng.one_in(2) {
            let log = std::mem::take(&mut self.f.log);
            let last: BTreeMap<_, _> = log.iter().zip(0..).map(|((key, _), at)| (key.clone(), at)).collect();
            self.f.log = log.into_iter().zip(0..).filter(|(it, at)| last[&it.0] == *at).map(|(it, _)| it).collect();
            self.seen.insert("a compacted log is loaded");
        }
        self.f.high_watermark = self.f.log.len() as i64;
        self.f.fail_over();
        self.f.shard.state_mut().on_metadata(&self.image);
        for (offset, record) in self.f.records().into_iter().enumerate() {
            if let Some(record) = bugs::misread(self.bug, record, self.group()) {
                self.f.shard.replay(offset as i64, NO_PRODUCER_ID, record, self.f.now);
            }
        }
    }

    fn run(mut self) -> BTreeSet<&'static str> {
        for number in 0..EVENTS {
            self.event();
            if number % 50 == 0 {
                self.check_replay();
            }
        }
        (self.has_faults, self.f.reject, self.f.commits_at_once) = (false, None, true);
        self.f.commit();
        self.resize("in", self.partitions("in").max(1));
        for _ in 0..40 {
            self.even_out();
            for which in 0..self.threads.len() {
                self.threads[which].close_tasks();
                self.beat(which);
                self.deliver();
                self.check_owners();
            }
            self.f.advance(1_000);
        }
        self.check_healed();
        self.check_replay();
        self.check_nothing_is_left();
        self.seen
    }
}

#[test]
fn any_schedule_keeps_tasks_with_one_owner_and_the_group_recovers() {
    let expected = [
        "a compacted log is loaded",
        "an answer is lost",
        "a thread is fenced",
        "a static member is back",
        "a standby takes over",
        "topics do not fit",
        "the assignment is delayed",
        "a stale commit is refused",
    ];
    Seeds::at_least(SEEDS).sampled(25).cover(&expected, |seed| Ok(World::new(seed, None).run()));
}
