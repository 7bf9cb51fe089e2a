//! Writes metrics in Prometheus's text format.

use super::filter::Filter;
use crate::http::reader::Reader;
use prometheus_client::encoding::{DescriptorEncoder, NoLabelSet};
pub(crate) use prometheus_client::metrics::MetricType;
pub(crate) use prometheus_client::metrics::MetricType::{Counter, Gauge};
use std::fmt;

/// The labels and the value of one series.
pub(crate) type Sample = (Vec<(&'static str, String)>, f64);

/// Takes metrics by Kafka's names, such as `kafka.server:ReplicaManager:LeaderCount`. That name gives the series' name by
/// the JMX exporter's rules. Counters get `_total` in place of Kafka's `PerSec`.
///
/// Every metric needs its `help`: a sentence that says what it measures. Kafka's name is appended to it.
pub(super) struct Page<'a> {
    encoder: DescriptorEncoder<'a>,
    filter: Filter,
    hidden: usize,
}

impl<'a> Page<'a> {
    pub(super) fn new(encoder: DescriptorEncoder<'a>, reader: &Reader) -> Page<'a> {
        Page { encoder, filter: Filter::new(reader.clone()), hidden: 0 }
    }

    /// Reports what was hidden, so that an alert cannot lose its series unnoticed.
    pub(super) fn finish(mut self) -> fmt::Result {
        let help = "Series that this scrape omits, because its user may not describe their topic or group.";
        self.gauge("ottla_metrics_hidden_series", help, self.hidden as f64)
    }

    pub(crate) fn gauge(&mut self, name: &str, help: &str, value: f64) -> fmt::Result {
        self.family(name, help, Gauge, &mut [(Vec::new(), value)].into_iter())
    }

    pub(crate) fn counter(&mut self, name: &str, help: &str, value: f64) -> fmt::Result {
        self.family(name, help, Counter, &mut [(Vec::new(), value)].into_iter())
    }

    pub(crate) fn family(
        &mut self,
        name: &str,
        help: &str,
        kind: MetricType,
        samples: &mut dyn Iterator<Item = Sample>,
    ) -> fmt::Result {
        debug_assert!(help.contains(' ') && help.ends_with('.'), "the help of {name} is not a sentence");
        let help = if name.contains(':') { &format!("{help} In Kafka: {name}") } else { help };
        let exported = name.trim_end_matches("PerSec").to_ascii_lowercase().replace(['.', ':', '-', '='], "_");
        let mut family = self.encoder.encode_descriptor(&exported, help, None, kind)?;
        for (labels, value) in samples {
            if !self.filter.shows(&labels) {
                self.hidden += 1;
                continue;
            }
            let mut series = family.encode_family(&labels)?;
            match kind {
                Counter => series.encode_counter::<NoLabelSet, f64, f64>(&value, None)?,
                _ => series.encode_gauge(&value)?,
            }
        }
        Ok(())
    }
}
