//! `kafka-console-producer`: sends one record for each line of standard input.
//!
//! As in Kafka's tool, a failed record is logged, and affects the exit code only with `--sync`.

use std::io::{self, IsTerminal};
use std::sync::{Arc, OnceLock};

use ottla_client::producer::{Delivery, Producer, Record};
use ottla_client::{Error, Properties};

use super::lines::Lines;
use super::reader::{Fields, Reader};
use super::schemas::SchemaType;
use super::schemas::serializer::Serializers;
use super::{Signals, log_error, merge, name_in_use, not_together, open_producer};
use crate::failure::{Exception, Outcome, catch, executed};
use crate::jopt::Options;
use crate::{connect, generated, properties};

/// Pairs of a producer property and the numeric option that sets it.
const NUMBERS: [(&str, &str); 10] = [
    ("linger.ms", "timeout"),
    ("request.timeout.ms", "request-timeout-ms"),
    ("retries", "message-send-max-retries"),
    ("retry.backoff.ms", "retry-backoff-ms"),
    ("send.buffer.bytes", "socket-buffer-size"),
    ("buffer.memory", "max-memory-bytes"),
    ("batch.size", "batch-size"),
    ("batch.size", "max-partition-memory-bytes"),
    ("metadata.max.age.ms", "metadata-expiry-ms"),
    ("max.block.ms", "max-block-ms"),
];

pub(crate) async fn main(args: Vec<String>) -> Outcome {
    catch(run(&args).await, |thrown| {
        if thrown.class.starts_with("joptsimple.") { errln!("{}", thrown.message) } else { err!("{}", thrown.trace()) }
    })
}

async fn run(args: &[String]) -> Outcome {
    let options = Options::parse_or_usage(&generated::CONSOLE_PRODUCER, args)?;
    let [property, config, reader_property] = check(&options)?;
    let schema_type = schema_type(&options)?;
    let of_reader = reader_properties(&options, reader_property)?;
    let (reader, topic) = (Reader::new(&of_reader)?, &of_reader["topic"]);
    let serializers = match schema_type {
        Some(schema_type) => Some(Serializers::new(schema_type, &of_reader).await?),
        None => None,
    };
    let first_failure = options.has("sync").then(Arc::default);
    let delivery = first_failure.clone().map_or_else(|| log_failures(topic.clone()), keep_failure);
    let mut producer = open_producer(&producer_properties(&options, config, property)?, topic, delivery).await?;
    let mut signals = Signals::new()?;
    let sent = signals.or(send_lines(&mut producer, reader, serializers, first_failure.as_deref())).await;
    // Flush even after an invalid line. If the first signal arrives during the flush, closing still sends the records.
    let flushed = if sent.is_ok() { signals.or(producer.flush()).await } else { Ok(()) };
    signals.or(producer.close()).await?;
    sent?.and(flushed)
}

/// Validates the options. Returns the current or deprecated names by which `--command-property`, `--command-config` and
/// `--reader-property` were given.
fn check(options: &Options) -> Outcome<[&'static str; 3]> {
    options.help_or_version()?;
    options.require(&["topic"])?;
    let renamed = [
        ("producer-property", "command-property"),
        ("producer.config", "command-config"),
        ("property", "reader-property"),
    ];
    renamed.iter().try_for_each(|(old, new)| not_together(options, new, old))?;
    let names = renamed.map(|(old, new)| name_in_use(options, "Warning:", old, new));
    if options.has("max-partition-memory-bytes") {
        outln!(
            "Warning: --max-partition-memory-bytes is deprecated and will be removed in Apache Kafka 5.0. Use --batch-size instead."
        );
    }
    connect::check_bootstrap_server(options.text("bootstrap-server")?)
        .map_err(|invalid| options.usage(invalid.message))?;
    Ok(names)
}

/// Returns the schema type that `--line-reader` selects, or `None` for Kafka's own line reader.
fn schema_type(options: &Options) -> Result<Option<SchemaType>, Exception> {
    match options.text("line-reader")? {
        "org.apache.kafka.tools.LineMessageReader" => Ok(None),
        class if let Some(schema_type) = SchemaType::of_class(class, "Reader") => Ok(Some(schema_type)),
        class => Err(Exception::new("java.lang.ClassNotFoundException", class)),
    }
}

fn reader_properties(options: &Options, property: &str) -> Result<Properties, Exception> {
    let mut all = properties::load_if(options.value("reader-config")?)?;
    all.insert("topic".into(), options.text("topic")?.into());
    all.extend(properties::of_pairs(&options.values(property)));
    Ok(all)
}

fn producer_properties(options: &Options, config: &str, property: &str) -> Outcome<Properties> {
    let mut all = properties::load_if(options.value(config)?)?;
    all.extend(properties::of_pairs(&options.values(property)));
    let codec = match options.text("compression-codec")? {
        _ if !options.has("compression-codec") => "none",
        "" => "gzip",
        codec => codec,
    };
    all.insert("compression.type".into(), codec.into());
    all.insert("bootstrap.servers".into(), options.text("bootstrap-server")?.into());
    all.entry("client.id".into()).or_insert_with(|| "console-producer".into());
    merge(&mut all, "acks", options, "request-required-acks")?;
    for (key, name) in NUMBERS {
        options.number::<i64>(name)?;
        merge(&mut all, key, options, name)?;
    }
    Ok(all)
}

/// Sends all input lines. If `first_failure` is given, it waits for each record's acknowledgement.
async fn send_lines(
    producer: &mut Producer,
    mut reader: Reader<'_>,
    mut serializers: Option<Serializers>,
    first_failure: Option<&OnceLock<Error>>,
) -> Outcome {
    // JSON is text that a user saved. Other lines are sent as Kafka's tool sends them.
    let mut lines = if serializers.is_some() { Lines::of_text() } else { Lines::default() };
    let prompts = io::stdin().is_terminal() && io::stdout().is_terminal();
    loop {
        if prompts {
            out!(">");
        }
        let line = lines.next().await.map_err(|error| Exception::of_file("standard input", &error))?;
        let Some(line) = line else { return Ok(()) };
        let line: &str = &String::from_utf8_lossy(line);
        // Skip blank lines. They are not valid JSON, but many files end with one.
        if serializers.is_some() && line.trim().is_empty() && reader.unless_null(line).is_some() {
            continue;
        }
        let Fields { headers, mut key, mut value } = reader.read(line)?;
        let serialized;
        if let Some(serializers) = &mut serializers {
            serialized = serializers.serialize(key, value).await?;
            [key, value] = serialized.each_ref().map(Option::as_deref);
        }
        producer
            .send(Record { timestamp: chrono::Utc::now().timestamp_millis(), key, value, headers: &headers })
            .await?;
        if let Some(failure) = first_failure {
            producer.flush().await;
            failure.get().map_or(Ok(()), |error| Err(executed(error.clone())))?;
        }
    }
}

pub(crate) fn keep_failure(first: Arc<OnceLock<Error>>) -> Delivery {
    Box::new(move |_, failure| {
        if let Some(error) = failure {
            first.get_or_init(|| error.clone());
        }
    })
}

fn log_failures(topic: String) -> Delivery {
    Box::new(move |receipts, failure| {
        let Some(trace) = failure.map(|error| Exception::from(error.clone()).trace()) else { return };
        for receipt in receipts {
            let [key, value] = [receipt.key_size, receipt.value_size]
                .map(|size| size.map_or("null".into(), |size| format!("{size} bytes")));
            let message =
                format!("Error when sending message to topic {topic} with key: {key}, value: {value} with error:");
            log_error("org.apache.kafka.clients.producer.internals.ErrorLoggingCallback", &message, &trace);
        }
    })
}
