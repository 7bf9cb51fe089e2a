//! `kafka-producer-perf-test`: sends generated records, and reports their throughput and latency.

use std::sync::Arc;
use std::time::Duration;

use ottla_base::ids::{random_uuid, uuid_to_text};
use ottla_base::rng::Rng;
use ottla_client::producer::{Producer, Receipt, Record};
use ottla_client::{Error, Properties};
use ottla_net::time::{self, Instant};
use parking_lot::Mutex;

use super::latencies::Tally;
use super::payloads::Payloads;
use super::print_metrics;
use crate::argparse::{self, Given};
use crate::console::open_producer;
use crate::failure::{Exception, Failure, Outcome};
use crate::{generated, jdk, properties};

/// Pairs of an option and its deprecated name.
const RENAMED: [(&str, &str); 2] =
    [("--command-property", "--producer-props"), ("--command-config", "--producer.config")];
const TRANSACTIONAL_ID: &str = "transactional.id";
const TRANSACTION_DURATION_MS: u64 = 3000;

pub(crate) async fn main(args: Vec<String>) -> Outcome {
    if args.is_empty() {
        out!("{}", generated::PRODUCER_PERF_TEST.help);
        return Ok(());
    }
    // Kafka's tool exits with 1 even after `--help`.
    let given = argparse::parse_or_fail(&generated::PRODUCER_PERF_TEST, &args).map_err(|_| Failure::Exit(1))?;
    if let Some(sentence) = complaint(&given) {
        return Err(given.wrong(sentence).report());
    }
    let (payloads, properties) = (Payloads::new(&given)?, producer_properties(&given)?);
    let stats = measure(&given, &properties, payloads).await?;
    let stats = stats.lock();
    stats.total.print_total("records");
    if let Some(steady) = &stats.steady {
        steady.print_total("steady state records");
    }
    if given.has("--print-metrics") {
        let totals = [
            ("producer-metrics:record-error-total", stats.failed as f64),
            ("producer-metrics:record-send-total", stats.total.count as f64),
        ];
        print_metrics(&properties["client.id"], &totals);
    }
    Ok(())
}

fn complaint(given: &Given) -> Option<String> {
    let number = |flag| given.number::<i64>(flag);
    let positive =
        ["--num-records", "--record-size", "--transaction-duration-ms", "--reporting-interval", "--record-key-range"];
    if let Some(flag) = positive.into_iter().find(|flag| number(flag).is_some_and(|value| value <= 0)) {
        return Some(format!("{flag} should be greater than zero."));
    }
    if let Some((new, old)) = RENAMED.iter().find(|(new, old)| given.has(new) && given.has(old)) {
        return Some(format!("{new} and {old} cannot be specified together."));
    }
    let (has_keys, has_range) = (given.value("--key-distribution") != Some("none"), given.has("--record-key-range"));
    let rules = [
        (
            number("--warmup-records") >= number("--num-records"),
            "The value for --warmup-records must be strictly fewer than the number of records in the test, --num-records.",
        ),
        (
            !given.has("--bootstrap-server") && !RENAMED.iter().any(|(new, old)| given.has(new) || given.has(old)),
            "At least one of --bootstrap-server, --command-property, --producer-props, --producer.config or --command-config must be specified.",
        ),
        (has_keys && !has_range, "--record-key-range is required when --key-distribution is 'range' or 'random'."),
        (
            has_range && !has_keys,
            "--key-distribution must be 'range' or 'random' when --record-key-range is specified.",
        ),
    ];
    rules.into_iter().find(|(is_broken, _)| *is_broken).map(|(_, sentence)| sentence.to_owned())
}

fn producer_properties(given: &Given) -> Result<Properties, Exception> {
    for (new, old) in RENAMED.iter().filter(|(_, old)| given.has(old)) {
        outln!("Option {old} has been deprecated and will be removed in a future version. Use {new} instead.");
    }
    let [property, config] = RENAMED.map(|(new, old)| if given.has(old) { old } else { new });
    let mut all = properties::load_if(given.value(config))?;
    for pair in given.values(property) {
        let [key, value] = jdk::split(pair, '=')[..] else {
            return Err(Exception::illegal_argument(format!("Invalid property: {pair}")));
        };
        all.insert(key.into(), value.into());
    }
    all.entry("client.id".into()).or_insert_with(|| "perf-producer-client".into());
    all.extend(given.value("--bootstrap-server").map(|servers| ("bootstrap.servers".into(), servers.into())));
    all.extend(given.value("--transactional-id").map(|id| (TRANSACTIONAL_ID.into(), id.into())));
    if given.has("--transaction-duration-ms") {
        let random = uuid_to_text(random_uuid(&mut Rng::from_entropy()));
        all.entry(TRANSACTIONAL_ID.into()).or_insert(format!("performance-producer-{random}"));
    }
    Ok(all)
}

async fn measure(given: &Given, properties: &Properties, payloads: Payloads) -> Outcome<Arc<Mutex<Stats>>> {
    let [warmup, interval] = ["--warmup-records", "--reporting-interval"].map(|flag| given.number(flag).unwrap_or(0));
    let begin = || Stats::new(warmup, Duration::from_millis(interval));
    let stats = Arc::new(Mutex::new(begin()));
    let (counted, topic) = (Arc::clone(&stats), given.value("--topic").unwrap_or_default());
    let mut producer =
        open_producer(properties, topic, Box::new(move |receipts, failure| counted.lock().add(receipts, failure)))
            .await?;
    let mut transaction_duration = None;
    if properties.contains_key(TRANSACTIONAL_ID) {
        producer.init_transactions().await?;
        // Restart the statistics, so that they exclude the wait for the coordinator.
        *stats.lock() = begin();
        let millis = given.number("--transaction-duration-ms").unwrap_or(TRANSACTION_DURATION_MS);
        transaction_duration = Some(Duration::from_millis(millis));
    }
    if warmup > 0 {
        outln!("Warmup first {warmup} records. Steady state results will print after the complete test summary.");
    }
    send_all(&mut producer, given, payloads, transaction_duration, &stats).await?;
    producer.close().await;
    Ok(stats)
}

async fn send_all(
    producer: &mut Producer,
    given: &Given,
    mut payloads: Payloads,
    transaction_duration: Option<Duration>,
    stats: &Mutex<Stats>,
) -> Outcome {
    let [count, warmup] = ["--num-records", "--warmup-records"].map(|flag| given.number(flag).unwrap_or(0));
    let mut transaction_start = None;
    let (start, throughput) = (Instant::now(), given.number::<f64>("--throughput").filter(|rate| *rate >= 0.0));
    for number in 0..count {
        if let Some(rate) = throughput.filter(|rate| number as f64 > rate * start.elapsed().as_secs_f64()) {
            time::sleep_until(start + Duration::try_from_secs_f64(number as f64 / rate).unwrap_or(Duration::MAX)).await;
        }
        if warmup > 0 && number == warmup {
            stats.lock().begin_steady_state();
        }
        let (key, value) = payloads.next(number);
        let (timestamp, key) = (chrono::Utc::now().timestamp_millis(), key.as_deref().map(str::as_bytes));
        producer.send(Record { timestamp, key, value: Some(value), headers: &[] }).await?;
        if let Some(duration) = transaction_duration
            && (transaction_start.get_or_insert_with(Instant::now).elapsed() >= duration || number + 1 == count)
        {
            producer.commit_transaction().await?;
            transaction_start = None;
        }
    }
    Ok(())
}

struct Stats {
    warmup: u64,
    interval: Duration,
    total: Tally,
    /// The statistics after the warm-up, if there is one.
    steady: Option<Tally>,
    window: Tally,
    failed: usize,
}

impl Stats {
    fn new(warmup: u64, interval: Duration) -> Stats {
        Stats { warmup, interval, total: Tally::new(), steady: None, window: Tally::new(), failed: 0 }
    }

    fn begin_steady_state(&mut self) {
        (self.steady, self.window) = (Some(Tally::new()), Tally::new());
    }

    fn add(&mut self, mut receipts: &[Receipt], failure: Option<&Error>) {
        if let Some(error) = failure {
            self.failed += receipts.len();
            return err!("{}", Exception::from(error.clone()).trace().repeat(receipts.len()));
        }
        let now = Instant::now();
        self.total.add(receipts, now);
        if let Some(steady) = &mut self.steady {
            receipts = &receipts[receipts.partition_point(|receipt| receipt.number < self.warmup)..];
            steady.add(receipts, now);
        }
        self.window.add(receipts, now);
        if self.window.count > 0 && now.duration_since(self.window.start) >= self.interval {
            if self.steady.as_ref().is_some_and(|steady| steady.count == self.window.count) {
                outln!("In steady state.");
            }
            std::mem::replace(&mut self.window, Tally::new()).print_window();
        }
    }
}
