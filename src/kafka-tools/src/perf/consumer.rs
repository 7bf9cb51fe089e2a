//! `kafka-consumer-perf-test`. Like Kafka's tool, it counts complete polls, so it may read more records than requested.

use std::ops::ControlFlow;
use std::time::Duration;

use chrono::Utc;
use ottla_base::clock::local;
use ottla_client::Properties;
use ottla_client::consumer::{Consumer, ConsumerRecord};
use ottla_net::time::{self, Instant};

use super::{MEGABYTE, dates, per_second, print_metrics};
use crate::console::{open_consumer, random_group, subscription};
use crate::failure::{Exception, Outcome, catch};
use crate::jopt::Options;
use crate::{generated, properties};

const FIGURES: &str = "data.consumed.in.MB, MB.sec, data.consumed.in.nMsg, nMsg.sec, rebalance.time.ms, fetch.time.ms, fetch.MB.sec, fetch.nMsg.sec";

pub(crate) async fn main(args: Vec<String>) -> Outcome {
    catch(run(&args).await, |thrown| errln!("{}\n{}", thrown.message, thrown.trace()))
}

async fn run(args: &[String]) -> Outcome {
    let options = Options::parse_or_usage(&generated::CONSUMER_PERF_TEST, args)?;
    let [count, config] = check(&options)?;
    if !options.has("hide-header") {
        outln!(
            "{}, {FIGURES}",
            if options.has("show-detailed-stats") { "time, threadId" } else { "start.time, end.time" }
        );
    }
    let properties = consumer_properties(&options, config)?;
    let mut consumer = open_consumer(&properties, subscription(&options)?).await?;
    let measured = measure(&mut consumer, &options, options.number(count)?.unwrap_or(0)).await;
    consumer.close().await;
    let Progress { records, rebalancing, .. } = measured?;
    if options.has("print-metrics") {
        let totals = [
            ("consumer-coordinator-metrics:rebalance-latency-total", rebalancing.as_secs_f64() * 1000.0),
            ("consumer-fetch-manager-metrics:records-consumed-total", records as f64),
        ];
        print_metrics(&properties["client.id"], &totals);
    }
    Ok(())
}

/// Validates the options. Returns the current or deprecated names by which `--num-records` and `--command-config` were
/// given.
fn check(options: &Options) -> Outcome<[&'static str; 2]> {
    options.help_or_version()?;
    options.require(&["bootstrap-server"])?;
    options.require_one_of(&["topic", "include"])?;
    options.require_one_of(&["messages", "num-records"])?;
    options.exclude("consumer.config", &["command-config"])?;
    Ok([("messages", "num-records"), ("consumer.config", "command-config")].map(|(old, new)| {
        if !options.has(old) {
            return new;
        }
        outln!("Warning: --{old} is deprecated. Use --{new} instead.");
        old
    }))
}

fn consumer_properties(options: &Options, config: &str) -> Result<Properties, Exception> {
    let mut all = properties::load_if(options.value(config)?)?;
    all.extend(properties::of_pairs(&options.values("command-property")));
    options.number::<i32>("socket-buffer-size")?;
    options.number::<i32>("fetch-size")?;
    let group = if options.has("group") { options.text("group")?.to_owned() } else { random_group("perf-consumer") };
    let fixed = [
        ("bootstrap.servers", options.text("bootstrap-server")?),
        ("group.id", &group),
        ("max.partition.fetch.bytes", options.text("fetch-size")?),
        ("auto.offset.reset", if options.has("from-latest") { "latest" } else { "earliest" }),
        ("check.crcs", "false"),
    ];
    all.extend(fixed.map(|(key, value)| (key.into(), value.into())));
    all.entry("client.id".into()).or_insert_with(|| "perf-consumer-client".into());
    Ok(all)
}

async fn measure(consumer: &mut Consumer, options: &Options, count: i64) -> Outcome<Progress> {
    let millis = |name| {
        options.number::<i64>(name).map(|millis| Duration::from_millis(millis.unwrap_or(0).max(0).unsigned_abs()))
    };
    let (timeout, interval) = (millis("timeout")?, millis("reporting-interval")?);
    if interval.is_zero() {
        return Err(Exception::illegal_argument("Reporting interval must be greater than 0.").into());
    }
    let (format, is_detailed) = (dates::strftime(options.text("date-format")?)?, options.has("show-detailed-stats"));
    let started = local(Utc::now()).format(&format);
    let mut now = Progress { at: Instant::now(), records: 0, bytes: 0, rebalancing: Duration::ZERO };
    let mut reported = now;
    while now.records < count {
        let polled = time::timeout(timeout, consumer.poll(&mut |record| now.add(record))).await;
        (now.at, now.rebalancing) = (Instant::now(), consumer.rebalance_time());
        if polled.ok().transpose()?.is_none() {
            outln!(
                "WARNING: Exiting before consuming the expected number of records: timeout ({} ms) exceeded. You can use the --timeout \
                 option to increase the timeout.",
                timeout.as_millis()
            );
            break;
        }
        if is_detailed && now.at.duration_since(reported.at) >= interval {
            outln!("{}, 0, {}", local(Utc::now()).format(&format), now.since(&reported));
            reported = now;
        }
    }
    if !is_detailed {
        outln!("{started}, {}, {}", local(Utc::now()).format(&format), now.since(&reported));
    }
    Ok(now)
}

/// The totals from the start of the test until `at`.
#[derive(Clone, Copy)]
struct Progress {
    at: Instant,
    records: i64,
    bytes: usize,
    rebalancing: Duration,
}

impl Progress {
    fn add(&mut self, record: &ConsumerRecord<'_>) -> ControlFlow<()> {
        self.records += 1;
        self.bytes += record.fields.key.map_or(0, <[u8]>::len) + record.fields.value.map_or(0, <[u8]>::len);
        ControlFlow::Continue(())
    }

    /// Formats the [`FIGURES`] columns. Amounts are cumulative, while rates and times cover the period since `earlier`.
    fn since(&self, earlier: &Progress) -> String {
        let (megabytes, records) =
            ((self.bytes - earlier.bytes) as f64 / MEGABYTE, (self.records - earlier.records) as f64);
        let (time, rebalancing) = (self.at.duration_since(earlier.at), self.rebalancing - earlier.rebalancing);
        let fetching = time.saturating_sub(rebalancing);
        format!(
            "{:.4}, {:.4}, {}, {:.4}, {}, {}, {:.4}, {:.4}",
            self.bytes as f64 / MEGABYTE,
            per_second(megabytes, time),
            self.records,
            per_second(records, time),
            rebalancing.as_millis(),
            fetching.as_millis(),
            per_second(megabytes, fetching),
            per_second(records, fetching),
        )
    }
}
