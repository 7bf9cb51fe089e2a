//! The throughput and latency statistics of `kafka-producer-perf-test`.

use std::collections::BTreeMap;
use std::time::Duration;

use ottla_client::producer::Receipt;
use ottla_net::time::Instant;

use super::{MEGABYTE, per_second};

/// Statistics of the records that were acknowledged since `start`.
pub(super) struct Tally {
    pub start: Instant,
    pub count: u64,
    bytes: u64,
    latency_sum: Duration,
    /// A histogram of the latencies, rounded to milliseconds.
    latencies: BTreeMap<u64, u64>,
}

impl Tally {
    pub(super) fn new() -> Tally {
        Tally { start: Instant::now(), count: 0, bytes: 0, latency_sum: Duration::ZERO, latencies: BTreeMap::new() }
    }

    pub(super) fn add(&mut self, receipts: &[Receipt], now: Instant) {
        for receipt in receipts {
            let latency = now.duration_since(receipt.sent);
            self.count += 1;
            self.bytes += u64::from(receipt.value_size.unwrap_or(0));
            self.latency_sum += latency;
            *self.latencies.entry((latency.as_micros() as u64 + 500) / 1000).or_default() += 1;
        }
    }

    pub(crate) fn print_window(&self) {
        let (count, [records, megabytes, average, max]) = (self.count, self.figures());
        outln!(
            "{count} records sent, {records:.1} records/sec ({megabytes:.2} MB/sec), {average:.1} ms avg latency, {max:.1} ms max latency."
        );
    }

    pub(crate) fn print_total(&self, what: &str) {
        let (count, [records, megabytes, average, max]) = (self.count, self.figures());
        let [p50, p95, p99, p999] = [0.5, 0.95, 0.99, 0.999].map(|share| self.percentile(share));
        outln!(
            "{count} {what} sent, {records:.6} records/sec ({megabytes:.2} MB/sec), {average:.2} ms avg latency, {max:.2} ms max \
             latency, {p50} ms 50th, {p95} ms 95th, {p99} ms 99th, {p999} ms 99.9th."
        );
    }

    fn figures(&self) -> [f64; 4] {
        let (time, count) = (self.start.elapsed(), self.count as f64);
        let max = self.latencies.last_key_value().map_or(0, |(millis, _)| *millis);
        [
            per_second(count, time),
            per_second(self.bytes as f64 / MEGABYTE, time),
            self.latency_sum.as_secs_f64() * 1000.0 / count,
            max as f64,
        ]
    }

    fn percentile(&self, share: f64) -> u64 {
        let (rank, mut seen) = ((share * self.count as f64) as u64, 0);
        let reaches_rank = |(millis, count): (&u64, &u64)| {
            seen += count;
            (seen > rank).then_some(*millis)
        };
        self.latencies.iter().find_map(reaches_rank).unwrap_or(0)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_percentile_is_the_latency_at_its_rank() {
        let tally = Tally { count: 100, latencies: [(1, 50), (2, 46), (70, 4)].into(), ..Tally::new() };
        assert_eq!([0.49, 0.5, 0.95, 0.999].map(|share| tally.percentile(share)), [1, 2, 2, 70]);
    }
}
