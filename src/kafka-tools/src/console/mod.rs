//! The console producer and consumers, and their shared helpers. `producer` uses `lines` and `reader`. `consumer` and
//! `share_consumer` use `consumer_options`, `printer`, `pipe`, `formatter`, `deserializer` and `internal`. `schemas`
//! has the variants that use a schema registry.

pub(crate) mod consumer;
mod consumer_options;
mod deserializer;
mod formatter;
mod internal;
mod lines;
mod pipe;
mod printer;
pub(crate) mod producer;
mod reader;
pub mod schemas;
pub(crate) mod share_consumer;

use ottla_client::consumer::{Consumer, ConsumerConfig, Source};
use ottla_client::producer::{Delivery, Producer, ProducerConfig};
use ottla_client::{Config, Properties};
use ottla_os::signal::{Listener, Signal};

use crate::failure::{Exception, Failure, Outcome};
use crate::jopt::Options;
use crate::{jdk, librdkafka, output};

pub(crate) async fn open_producer(properties: &Properties, topic: &str, delivery: Delivery) -> Outcome<Producer> {
    librdkafka::check(properties)?;
    let mut config = ProducerConfig::new(properties)?;
    log_to_stderr(&mut config.client);
    Ok(Producer::new(config, topic, delivery).await?)
}

pub(crate) async fn open_consumer(properties: &Properties, source: Source) -> Outcome<Consumer> {
    librdkafka::check(properties)?;
    let mut config = ConsumerConfig::new(properties)?;
    log_to_stderr(&mut config.client);
    Ok(Consumer::new(config, source).await?)
}

fn log_to_stderr(config: &mut Config) {
    config.warn = |logger, text| output::log("WARN", logger, text);
    config.error = |logger, text| output::log("ERROR", logger, text);
}

/// Returns the subscription for `--topic` or `--include`.
pub(crate) fn subscription(options: &Options) -> Result<Source, Exception> {
    match options.value("topic")? {
        Some(name) => Ok(Source::Topics(vec![topic(name)?.to_owned()])),
        None => Ok(Source::Pattern(jdk::pattern(options.text("include")?)?)),
    }
}

fn topic(name: &str) -> Result<&str, Exception> {
    if name.trim().is_empty() {
        return Err(Exception::illegal_argument("Topic collection to subscribe to cannot contain null or empty topic"));
    }
    Ok(name)
}

/// Generates a group id for when the user has not specified one.
pub(crate) fn random_group(prefix: &str) -> String {
    format!("{prefix}-{}", ottla_base::rng::Rng::from_entropy().below(100_000))
}

fn not_together(options: &Options, first: &str, second: &str) -> Outcome {
    if options.has(first) && options.has(second) {
        return Err(options.usage(format!("Options --{first} and --{second} cannot be specified together.")));
    }
    Ok(())
}

/// Returns the name by which a renamed option was given. The old name prints a warning that starts with `lead`.
fn name_in_use<'a>(options: &Options, lead: &str, old: &'a str, new: &'a str) -> &'a str {
    if !options.has(old) {
        return new;
    }
    outln!("{lead} --{old} is deprecated and will be removed in a future version. Use --{new} instead.");
    old
}

/// Sets the property `key` from the option `name`. An explicit option overrides the property, but its default does not
/// (`CommandLineUtils.maybeMergeOptions`).
fn merge(properties: &mut Properties, key: &str, options: &Options, name: &str) -> Outcome {
    if options.has(name) || !properties.contains_key(key) {
        properties.insert(key.to_owned(), options.text(name)?.to_owned());
    }
    Ok(())
}

fn is_true(value: &str) -> bool {
    value.trim().eq_ignore_ascii_case("true")
}

fn log_error(logger: &str, message: &str, trace: &str) {
    output::log("ERROR", logger, message);
    err!("{trace}");
}

/// Catches SIGINT and SIGTERM from its creation on, so that a tool can flush or commit before it exits.
struct Signals {
    interrupt: Listener,
    terminate: Listener,
}

impl Signals {
    fn new() -> Outcome<Signals> {
        let listen = |signal: Signal| {
            signal.listen().map_err(|error| Failure::said(format!("Signals cannot be handled: {error}")))
        };
        Ok(Signals { interrupt: listen(Signal::INT)?, terminate: listen(Signal::TERM)? })
    }

    /// Runs `work` until the next signal, which cancels it and yields the exit code that a JVM would have.
    async fn or<T>(&mut self, work: impl Future<Output = T>) -> Outcome<T> {
        tokio::select! {
            biased;
            _ = self.interrupt.arrived() => Err(Failure::Exit(130)),
            _ = self.terminate.arrived() => Err(Failure::Exit(143)),
            done = work => Ok(done),
        }
    }
}
