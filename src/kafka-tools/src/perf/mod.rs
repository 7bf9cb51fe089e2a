//! The performance tools: `producer` (with `payloads` and `latencies`), `consumer` (with `dates`) and `end_to_end`.
//!
//! They measure with Ottla's client on one thread, so their figures are not those of Java's client.

pub(crate) mod consumer;
mod dates;
pub(crate) mod end_to_end;
mod latencies;
mod payloads;
pub(crate) mod producer;

use std::time::Duration;

const MEGABYTE: f64 = 1024.0 * 1024.0;

fn per_second(amount: f64, time: Duration) -> f64 {
    if time.is_zero() { 0.0 } else { amount / time.as_secs_f64() }
}

/// Prints metrics in the format of `ToolsUtils.printMetrics`. These tools have only a few totals of the Java clients'
/// roughly one hundred metrics.
fn print_metrics(client_id: &str, metrics: &[(&str, f64)]) {
    let names: Vec<String> = metrics.iter().map(|(name, _)| format!("{name}:{{client-id={client_id}}}")).collect();
    let width = names.iter().map(String::len).max().unwrap_or(0).min(u16::MAX.into());
    outln!("\n{:width$}   Value", "Metric Name");
    for (name, (_, value)) in names.iter().zip(metrics) {
        outln!("{name:width$} : {value:.3}");
    }
}
