//! The lag of groups over the last half hour. The history is by topic: a user may see only some topics.

use super::lag::{self, Lag};
use crate::admin_client::{alive_brokers, offsets};
use ottla_base::sync::Mutex;
use ottla_net::time;
use ottla_server::node::Node;
use std::collections::{BTreeMap, VecDeque};
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;

const INTERVAL: Duration = Duration::from_secs(2);
const SAMPLES_MAX: usize = 900;
/// The maximum number of sampled groups. Those whose names sort first are chosen.
const GROUPS_MAX: usize = 1000;
/// The maximum number of series. Each holds one group's lag in one topic, and takes 8 KiB.
const SERIES_MAX: usize = 2000;
/// Marks a sample without a lag.
const UNKNOWN: i64 = -1;
/// A partial sum is stored as `PARTIAL - sum`, so that every sample fits into one integer.
const PARTIAL: i64 = -2;

#[derive(Debug, Default)]
pub(super) struct History {
    times: VecDeque<i64>,
    /// The lags by group and topic. The last value of each series belongs to the last time.
    series: BTreeMap<String, BTreeMap<Arc<str>, VecDeque<i64>>>,
    /// Whether the last sample omitted groups or topics, because of [`GROUPS_MAX`] or [`SERIES_MAX`].
    is_truncated: bool,
}

/// Samples the lags until it is dropped.
pub(super) async fn sample(node: &Arc<Node>, history: &Mutex<History>) {
    loop {
        time::sleep(INTERVAL).await;
        if node.serves.load(Ordering::Acquire) {
            let (mut groups, is_complete) = offsets::groups(node, alive_brokers(node)).await;
            let has_too_many = groups.len() > GROUPS_MAX;
            groups.truncate(GROUPS_MAX);
            let lags = lag::of_groups(node, &groups).await.into_iter().map(|(name, it)| (name, it.lags)).collect();
            let mut history = history.lock();
            if is_complete.is_ok() {
                history.series.retain(|name, _| groups.binary_search_by(|group| group.name.cmp(name)).is_ok());
            }
            history.add(node.clock.now().wall_ms, lags);
            history.is_truncated |= has_too_many;
        }
    }
}

fn push(values: &mut VecDeque<i64>, value: i64) {
    if values.len() == SAMPLES_MAX {
        values.pop_front();
    }
    values.push_back(value);
}

impl History {
    fn add(&mut self, wall_ms: i64, lags: BTreeMap<String, Vec<Lag>>) {
        push(&mut self.times, wall_ms);
        self.is_truncated = false;
        let mut count = 0;
        self.series.retain(|_, topics| {
            topics.retain(|_, values| values.iter().any(|lag| *lag != UNKNOWN));
            topics.values_mut().for_each(|values| push(values, UNKNOWN));
            count += topics.len();
            !topics.is_empty()
        });
        for (group, all) in lags {
            for of_topic in all.chunk_by(|a, b| a.partition.0 == b.partition.0) {
                let sum = lag::sum(of_topic);
                let known = sum.known.unwrap_or(0);
                let sum = if sum.is_partial { PARTIAL.saturating_sub(known) } else { known };
                let topic = &of_topic[0].partition.0;
                if let Some(last) = self.series.get_mut(&group).and_then(|topics| topics.get_mut(topic)?.back_mut()) {
                    *last = sum;
                } else if count < SERIES_MAX {
                    count += 1;
                    self.series.entry(group.clone()).or_default().insert(Arc::clone(topic), [sum].into());
                } else {
                    self.is_truncated = true;
                }
            }
        }
    }

    /// Whether a limit keeps the group's lag in this topic out of the history.
    pub(crate) fn omits(&self, group: &str, topic: &str) -> bool {
        self.is_truncated && self.series.get(group).is_none_or(|topics| !topics.contains_key(topic))
    }

    /// Returns the time, the lag in the visible topics and whether that is partial, oldest first.
    pub(super) fn of_group(&self, group: &str, is_visible: impl Fn(&str) -> bool) -> Vec<(i64, i64, bool)> {
        let topics = self.series.get(group).into_iter().flatten();
        let series: Vec<_> = topics.filter(|(topic, _)| is_visible(topic)).map(|(_, values)| values).collect();
        let sample = |(at, time): (usize, &i64)| {
            let back = self.times.len() - at;
            let lags = series.iter().filter_map(|values| values.get(values.len().checked_sub(back)?).copied());
            let lags = lags.filter(|lag| *lag != UNKNOWN);
            let is_partial = lags.clone().any(|lag| lag <= PARTIAL);
            let known = lags.map(|lag| if lag <= PARTIAL { PARTIAL - lag } else { lag });
            Some((*time, known.reduce(i64::saturating_add)?, is_partial))
        };
        self.times.iter().enumerate().filter_map(sample).collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn of_g(topics: &[(&str, i64)]) -> BTreeMap<String, Vec<Lag>> {
        let lag = |(topic, lag): &(&str, i64)| Lag {
            partition: ((*topic).into(), 0),
            lag: Some(*lag).filter(|lag| *lag != UNKNOWN),
            ..Lag::default()
        };
        [("g".to_owned(), topics.iter().map(lag).collect())].into()
    }

    #[test]
    fn topics_that_come_and_go_keep_their_times() {
        let mut history = History::default();
        history.add(1, of_g(&[("a", 1)]));
        history.add(2, of_g(&[("a", 2), ("b", 10), ("b", 10)]));
        history.add(3, BTreeMap::new());
        history.add(4, of_g(&[("b", 40), ("b", UNKNOWN)]));
        assert_eq!(history.of_group("g", |_| true), [(1, 1, false), (2, 22, false), (4, 40, true)]);
        assert_eq!(history.of_group("g", |topic| topic == "a"), [(1, 1, false), (2, 2, false)]);
        (5..).take(SAMPLES_MAX + 1).for_each(|time| history.add(time, of_g(&[("b", 0)])));
        assert_eq!((history.of_group("g", |_| true).len(), history.series["g"].len()), (SAMPLES_MAX, 1));
    }

    #[test]
    fn a_topic_beyond_the_limit_is_reported_as_omitted() {
        let names: Vec<_> = (0..=SERIES_MAX).map(|at| format!("t{at}")).collect();
        let lags: Vec<_> = names.iter().map(|name| (name.as_str(), 1)).collect();
        let mut history = History::default();
        history.add(1, of_g(&lags[..SERIES_MAX]));
        assert!(!history.omits("g", &names[SERIES_MAX]), "a new topic is only waiting for the next sample");
        history.add(2, of_g(&lags));
        assert_eq!([history.omits("g", &names[0]), history.omits("g", &names[SERIES_MAX])], [false, true]);
    }
}
