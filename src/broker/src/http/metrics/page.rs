//! The page of metrics in Prometheus's text format.

use super::{Sources, series};
use prometheus_client::collector::Collector;
use prometheus_client::encoding::{DescriptorEncoder, NoLabelSet, prometheus_text};
pub use prometheus_client::metrics::MetricType::{self, Counter, Gauge};
use prometheus_client::registry::Registry;
use std::fmt;
use std::sync::Arc;

/// The labels and the value of one series.
pub type Sample = (Vec<(&'static str, String)>, f64);

pub fn render(sources: Arc<Sources>) -> Result<String, fmt::Error> {
    let (mut registry, mut text) = (Registry::default(), String::new());
    registry.register_collector(Box::new(sources));
    prometheus_text::encode(&mut text, &registry)?;
    Ok(text)
}

impl Collector for Sources {
    fn encode(&self, encoder: DescriptorEncoder) -> fmt::Result {
        let mut page = Page(encoder);
        series::write(&mut page, &self.node)?;
        self.process.write(&mut page, self.node.clock.now())
    }
}

/// Takes metrics by their names in Kafka, as `kafka.server:ReplicaManager:LeaderCount`. That name is the help text, and the name of the
/// series follows from it as the JMX exporter's rules say. Counters get `_total` in place of Kafka's `PerSec`.
pub struct Page<'a>(DescriptorEncoder<'a>);

impl Page<'_> {
    pub fn gauge(&mut self, name: &str, value: f64) -> fmt::Result {
        self.family(name, Gauge, &mut [(Vec::new(), value)].into_iter())
    }

    pub fn counter(&mut self, name: &str, value: f64) -> fmt::Result {
        self.family(name, Counter, &mut [(Vec::new(), value)].into_iter())
    }

    pub fn family(&mut self, name: &str, kind: MetricType, samples: &mut dyn Iterator<Item = Sample>) -> fmt::Result {
        let exported = name.trim_end_matches("PerSec").to_ascii_lowercase().replace(['.', ':', '-', '='], "_");
        let mut family = self.0.encode_descriptor(&exported, name, None, kind)?;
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
