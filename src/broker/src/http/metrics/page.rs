//! Writes metrics in Prometheus's text format.

use prometheus_client::encoding::{DescriptorEncoder, NoLabelSet};
pub use prometheus_client::metrics::MetricType::{self, Counter, Gauge};
use std::fmt;

/// The labels and the value of one series.
pub type Sample = (Vec<(&'static str, String)>, f64);

/// Takes metrics by Kafka's names, such as `kafka.server:ReplicaManager:LeaderCount`. That name gives the series' name by
/// the JMX exporter's rules. Counters get `_total` in place of Kafka's `PerSec`.
///
/// Every metric needs its `help`: a sentence that says what it measures. Kafka's name is appended to it.
pub struct Page<'a>(pub DescriptorEncoder<'a>);

impl Page<'_> {
    pub fn gauge(&mut self, name: &str, help: &str, value: f64) -> fmt::Result {
        self.family(name, help, Gauge, &mut [(Vec::new(), value)].into_iter())
    }

    pub fn counter(&mut self, name: &str, help: &str, value: f64) -> fmt::Result {
        self.family(name, help, Counter, &mut [(Vec::new(), value)].into_iter())
    }

    pub fn family(
        &mut self,
        name: &str,
        help: &str,
        kind: MetricType,
        samples: &mut dyn Iterator<Item = Sample>,
    ) -> fmt::Result {
        debug_assert!(help.contains(' ') && help.ends_with('.'), "the help of {name} is not a sentence");
        let help = if name.contains(':') { &format!("{help} In Kafka: {name}") } else { help };
        let exported = name.trim_end_matches("PerSec").to_ascii_lowercase().replace(['.', ':', '-', '='], "_");
        let mut family = self.0.encode_descriptor(&exported, help, None, kind)?;
        for (labels, value) in samples {
            let mut series = family.encode_family(&labels)?;
            match kind {
                Counter => series.encode_counter::<NoLabelSet, f64, f64>(&value, None)?,
                _ => series.encode_gauge(&value)?,
            }
        }
        Ok(())
    }
}
