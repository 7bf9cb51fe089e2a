//! `kafka-e2e-latency`: the time from sending a record to reading it, for one record after the other.

use std::collections::BTreeMap;
use std::ops::ControlFlow;
use std::sync::{Arc, OnceLock};
use std::time::{Duration, Instant};

use ottla_client::admin::topics::NewTopic;
use ottla_client::consumer::{Consumer, ConsumerRecord, Source, Start};
use ottla_client::producer::Record;
use ottla_client::{Client, Properties, TopicPartition};
use ottla_net::time;

use crate::console::producer::keep_failure;
use crate::console::{open_consumer, open_producer};
use crate::failure::{Exception, Failure, Outcome, catch, executed, rethrown};
use crate::groups::partitions::{LATEST, Offsets, of_topics, offsets_at};
use crate::groups::reset::Reset;
use crate::jopt::Options;
use crate::{connect, generated, jdk};

const POLL_TIME_MAX: Duration = Duration::from_secs(60);
/// The required options, in the order of the deprecated positional arguments.
const REQUIRED: [&str; 5] = ["bootstrap-server", "topic", "num-records", "producer-acks", "record-size"];
/// The numeric options, each with its minimum and the wording of Kafka's error message.
const NUMBERS: [(&str, i32, &str); 6] = [
    ("num-records", 1, "a positive integer"),
    ("record-size", 0, "a non-negative integer"),
    ("record-key-size", 0, "a non-negative integer"),
    ("record-header-key-size", 0, "a non-negative integer"),
    ("record-header-size", -1, "a non-negative integer or -1 for null header value"),
    ("num-headers", 0, "a non-negative integer"),
];

pub(crate) async fn main(args: Vec<String>) -> Outcome {
    catch(run(args).await, |thrown| errln!("{}\n{}", thrown.message, thrown.trace()))
}

async fn run(args: Vec<String>) -> Outcome {
    let options = Options::parse_or_usage(&generated::E2E_LATENCY, &with_names(args)?)?;
    let [count, sizes @ ..] = check(&options)?;
    let (topic, properties) = (options.text("topic")?, connect::properties_of(&options)?);
    let client = connect::admin(properties.clone()).await?;
    let mut positions = ends(&client, topic).await?;

    let starts = positions.iter().map(|(partition, offset)| (partition.clone(), Start::Offset(*offset)));
    let of_consumer = with(&properties, [("fetch.max.wait.ms", "0"), ("auto.offset.reset", "latest")]);
    let mut consumer = open_consumer(&of_consumer, Source::Partitions(starts.collect())).await?;
    let failure = Arc::new(OnceLock::new());
    let of_producer = with(&properties, [("linger.ms", "0"), ("acks", options.text("producer-acks")?)]);
    let mut producer = open_producer(&of_producer, topic, keep_failure(Arc::clone(&failure))).await?;

    let (mut total, mut counts_by_millis) = (Duration::ZERO, BTreeMap::new());
    for number in 0..count {
        let sent = Sample::new(number, sizes);
        let headers = vec![(sent.header_key.as_str(), sent.header_value.as_deref()); sent.header_count];
        let timestamp = chrono::Utc::now().timestamp_millis();
        let begin = Instant::now();
        producer.send(Record { timestamp, key: Some(&sent.key), value: Some(&sent.value), headers: &headers }).await?;
        producer.flush().await;
        failure.get().map_or(Ok(()), |error| Err(executed(error.clone())))?;
        let elapsed = receive(&mut consumer, &sent, &mut positions).await? - begin;
        if number % 1000 == 0 {
            outln!("{number}\t{}", jdk::double(elapsed.as_nanos() as f64 / 1000.0 / 1000.0));
        }
        total += elapsed;
        *counts_by_millis.entry(elapsed.as_millis()).or_insert(0) += 1;
    }
    outln!("Avg latency: {:.4} ms", total.as_secs_f64() * 1000.0 / f64::from(count));
    let [p50, p99, p999] = [0.5, 0.99, 0.999].map(|part| percentile(&counts_by_millis, f64::from(count) * part));
    outln!("Percentiles: 50th = {p50}, 99th = {p99}, 99.9th = {p999}");

    producer.close().await;
    let group = format!("test-group-{}", chrono::Utc::now().timestamp_millis());
    Reset { client: &client, options: &options, group: &group }.commit(&positions).await
}

/// Converts the deprecated positional arguments to named options.
fn with_names(args: Vec<String>) -> Outcome<Vec<String>> {
    let is_name = |word: &String| word.strip_prefix("--").is_some_and(|name| REQUIRED.contains(&name));
    if args.is_empty() || args.iter().any(is_name) {
        return Ok(args);
    }
    if !(5..=6).contains(&args.len()) {
        return Err(Failure::said(format!(
            "Invalid number of arguments. Expected 5 or 6 positional arguments, but got {}. Usage: {} [optional] \
             command-config",
            args.len(),
            REQUIRED.join(" ")
        )));
    }
    let names = Vec::from_iter(REQUIRED.iter().chain(&["command-config"]).map(|name| format!("--{name}")));
    outln!(
        "WARNING: Positional argument usage is deprecated and will be removed in Apache Kafka 5.0. Please use named \
         arguments instead: {}",
        names.join(", ")
    );
    let pairs = names.into_iter().zip(args).filter(|(_, value)| !value.trim().is_empty());
    Ok(pairs.flat_map(|(name, value)| [name, value]).collect())
}

/// Validates the options, and returns the values of those in [`NUMBERS`].
fn check(options: &Options) -> Outcome<[i32; 6]> {
    options.help_or_version()?;
    options.require(&REQUIRED)?;
    if !matches!(options.text("producer-acks")?, "1" | "all") {
        return Err(options.usage(
            "Invalid value for --producer-acks. Latency testing requires synchronous acknowledgement. Please use '1' \
             or 'all'.",
        ));
    }
    let mut numbers = [0; 6];
    for (number, (name, min, allowed)) in numbers.iter_mut().zip(NUMBERS) {
        *number = options.number(name)?.unwrap_or_default();
        if *number < min {
            return Err(options.usage(format!("Value for --{name} must be {allowed}.")));
        }
    }
    Ok(numbers)
}

fn with(properties: &Properties, overrides: [(&str, &str); 2]) -> Properties {
    let mut all = properties.clone();
    all.extend(overrides.map(|(key, value)| (key.to_owned(), value.to_owned())));
    all
}

/// Returns the end offset of each partition. Creates the topic if it does not exist.
async fn ends(client: &Client, topic: &str) -> Outcome<Offsets> {
    if client.list_topics().await?.iter().any(|listed| listed.name == topic) {
        let partitions = of_topics(client, &[topic.to_owned()]).await?;
        return offsets_at(client, &partitions, LATEST).await;
    }
    outln!("Topic \"{topic}\" does not exist. Will create topic with 1 partition(s) and replication factor = 1");
    let new =
        NewTopic { name: topic.to_owned(), partitions: Some(1), replication_factor: Some(1), ..NewTopic::default() };
    if let Err(error) = client.create_topic(&new).await {
        outln!("Creation of topic {topic} failed");
        return Err(rethrown(error).into());
    }
    Ok(Offsets::from([(TopicPartition::new(topic, 0), 0)]))
}

/// Waits for the record and returns its arrival time. Fails if any other record arrives.
async fn receive(consumer: &mut Consumer, sent: &Sample, positions: &mut Offsets) -> Outcome<Instant> {
    let (mut count, mut first) = (0, None);
    let visit = &mut |record: &ConsumerRecord<'_>| {
        count += 1;
        first.get_or_insert_with(|| (Instant::now(), sent.difference(record)));
        positions.insert(record.partition.clone(), record.offset + 1);
        ControlFlow::Continue(())
    };
    if let Ok(polled) = time::timeout(POLL_TIME_MAX, consumer.poll(visit)).await {
        polled?;
    }
    let message = match first {
        None => format!("poll() timed out before finding a result (timeout:[{}ms])", POLL_TIME_MAX.as_millis()),
        Some((_, Some(difference))) => difference,
        Some(_) if count > 1 => format!("Only one result was expected during this test. We found [{count}]"),
        Some((arrival, None)) => return Ok(arrival),
    };
    Err(Exception::runtime(message).into())
}

/// Returns the latency at rank `place` in ascending order.
fn percentile(counts_by_millis: &BTreeMap<u128, u64>, place: f64) -> u128 {
    let mut passed = 0;
    let found = counts_by_millis.iter().find(|(_, count)| {
        passed += **count;
        passed > place as u64
    });
    found.map_or(0, |(millis, _)| *millis)
}

/// A record that is filled with one letter. As in Kafka's tool, a key of size 0 is empty, not null.
struct Sample {
    key: Vec<u8>,
    value: Vec<u8>,
    header_key: String,
    header_value: Option<Vec<u8>>,
    header_count: usize,
}

impl Sample {
    fn new(number: i32, [value, key, header_key, header_value, header_count]: [i32; 5]) -> Sample {
        let letter = b'A' + (number % 26) as u8;
        let filled = |size: i32| usize::try_from(size).ok().map(|size| vec![letter; size]);
        Sample {
            key: filled(key).unwrap_or_default(),
            value: filled(value).unwrap_or_default(),
            header_key: filled(header_key).into_iter().flatten().map(char::from).collect(),
            header_value: filled(header_value),
            header_count: header_count as usize,
        }
    }

    fn difference(&self, record: &ConsumerRecord<'_>) -> Option<String> {
        let text = |bytes: Option<&[u8]>| String::from_utf8_lossy(bytes.unwrap_or(b"null")).into_owned();
        let parts = [("value", record.fields.value, &self.value[..]), ("key", record.fields.key, &self.key[..])];
        if let Some((part, read, sent)) = parts.into_iter().find(|(_, read, sent)| *read != Some(*sent)) {
            let (read, sent) = (text(read), text(Some(sent)));
            return Some(format!("The message {part} read [{read}] did not match the message {part} sent [{sent}]"));
        }
        let header = (self.header_key.as_bytes(), self.header_value.as_deref());
        let are_equal = record.fields.headers().eq(std::iter::repeat_n(header, self.header_count));
        (!are_equal).then(|| "The message headers read did not match the message headers sent".to_owned())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn percentile_is_the_latency_at_its_place_in_the_sorted_list() {
        let counts = BTreeMap::from([(0, 50), (3, 49), (70, 1)]);
        assert_eq!([49.9, 50.0, 98.0, 99.9].map(|place| percentile(&counts, place)), [0, 3, 3, 70]);
    }
}
