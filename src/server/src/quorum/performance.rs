//! Logs how long the controller's decisions take (`EventPerformanceMonitor`): a slow one at once, and a summary for
//! each period.
//!
//! Owned by the controller's thread. Deliberately different: a period without decisions is not logged, so that an idle
//! node stays silent.

use ottla_metadata::requests::Request;
use std::time::Duration;

/// The durations of the controller's events in the present period.
#[derive(Debug)]
pub(crate) struct Performance {
    /// `controller.performance.sample.period.ms`.
    period_ms: u64,
    /// `controller.performance.always.log.threshold.ms`.
    threshold: Duration,
    period_end_ms: u64,
    slowest: Option<(&'static str, Duration)>,
    total: Duration,
    count: u32,
}

impl Performance {
    /// Begins the first period at `now_ms`.
    pub(crate) fn new(period_ms: u64, threshold_ms: u64, now_ms: u64) -> Performance {
        Performance {
            period_ms,
            threshold: Duration::from_millis(threshold_ms),
            period_end_ms: now_ms.saturating_add(period_ms),
            slowest: None,
            total: Duration::ZERO,
            count: 0,
        }
    }

    /// Counts an event. Returns the line to log if it was too slow.
    pub(crate) fn observe(&mut self, event: &'static str, took: Duration) -> Option<String> {
        if self.slowest.is_none_or(|(_, slowest)| slowest < took) {
            self.slowest = Some((event, took));
        }
        self.total += took;
        self.count += 1;
        (took >= self.threshold)
            .then(|| format!("Exceptionally slow controller event {event} took {} ms.", took.as_millis()))
    }

    /// Returns the line to log for a period that is over, if it had events.
    pub(crate) fn summary(&mut self, now_ms: u64) -> Option<String> {
        if now_ms < self.period_end_ms {
            return None;
        }
        self.period_end_ms = now_ms.saturating_add(self.period_ms);
        let (slowest, longest) = self.slowest.take()?;
        let total = std::mem::take(&mut self.total);
        let count = std::mem::take(&mut self.count);
        let ms = |duration: Duration| duration.as_secs_f64() * 1_000.0;
        Some(format!(
            "In the last {} ms period, {count} controller events were completed, which took an average of {:.2} ms each. \
             The slowest event was {slowest}, which took {:.2} ms.",
            self.period_ms,
            ms(total / count.max(1)),
            ms(longest)
        ))
    }
}

/// A request's name among the controller's events.
pub(crate) fn event_name(request: &Request) -> &'static str {
    match request {
        Request::RegisterBroker(_) => "registerBroker",
        Request::BrokerHeartbeat(_) => "processBrokerHeartbeat",
        Request::UnregisterBroker { .. } => "unregisterBroker",
        Request::RegisterController(_) => "registerController",
        Request::UnregisterController { .. } => "unregisterController",
        Request::CreateTopics(_) => "createTopics",
        Request::DeleteTopics(_) => "deleteTopics",
        Request::CreatePartitions(_) => "createPartitions",
        Request::IncrementalAlterConfigs(_) => "incrementalAlterConfigs",
        Request::AlterConfigs(_) => "legacyAlterConfigs",
        Request::AllocateProducerIds { .. } => "allocateProducerIds",
        Request::ElectLeaders(_) => "electLeaders",
        Request::AlterPartition(_) => "alterPartition",
        Request::AssignReplicasToDirs(_) => "assignReplicasToDirs",
        Request::AlterUserScramCredentials(_) => "alterUserScramCredentials",
        Request::UpdateFeatures(_) => "updateFeatures",
        Request::CreateAcls(_) => "createAcls",
        Request::DeleteAcls(_) => "deleteAcls",
        #[allow(unreachable_patterns)]
        _ => "other",
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn slow_events_are_logged_immediately_and_all_are_summarized_each_period() {
        let mut performance = Performance::new(1_000, 20, 0);
        assert_eq!(performance.summary(5_000), None, "nothing was decided");
        assert_eq!(performance.observe("createTopics", Duration::from_millis(19)), None);
        assert_eq!(
            performance.observe("electLeaders", Duration::from_millis(20)).as_deref(),
            Some("Exceptionally slow controller event electLeaders took 20 ms.")
        );
        assert_eq!(performance.summary(5_999), None);
        assert_eq!(
            performance.summary(6_000).as_deref(),
            Some(
                "In the last 1000 ms period, 2 controller events were completed, which took an average of 19.50 ms each. The slowest event was electLeaders, which took 20.00 ms."
            )
        );
        assert_eq!(performance.summary(9_000), None);
    }
}
