//! `kafka-console-consumer`: prints records to standard output.
//!
//! Invariant: an offset is committed only after its record was written. If the reader of a pipe exits, the consumer
//! rewinds to the first record that is still in the pipe.

use ottla_client::TopicPartition;
use ottla_client::consumer::{Consumer, Source, Visit};

use super::consumer_options::Settings;
use super::pipe::Line;
use super::printer::{Printer, Records};
use super::{Signals, log_error, open_consumer, subscription};
use crate::failure::{Outcome, catch};

const LOGGER: &str = "org.apache.kafka.tools.consumer.ConsoleConsumer";

pub(crate) async fn main(args: Vec<String>) -> Outcome {
    let settings = Settings::new(&args)?;
    catch(run(&settings).await, |thrown| log_error(LOGGER, "Unknown error when running consumer: ", &thrown.trace()))
}

async fn run(settings: &Settings) -> Outcome {
    let Settings { options, formatter, timeout, .. } = settings;
    let source = match settings.partition {
        Some(partition) => Source::Partition(TopicPartition::new(options.text("topic")?, partition), settings.start),
        None => subscription(options)?,
    };
    let consumer = open_consumer(&settings.properties, source).await?;
    let signals = Signals::new()?;
    let is_classic = settings.properties.get("group.protocol").is_none_or(|name| name.eq_ignore_ascii_case("classic"));
    if settings.partition.is_none() && is_classic {
        errln!(
            "The consumer rebalance protocol (KIP-848) is production-ready! Set group.protocol=consumer to try it out. See \
             https://kafka.apache.org/documentation/#consumer_rebalance_protocol"
        );
    }
    let on_error = options.has("skip-message-on-error").then_some("skipping");
    Printer::new(formatter, LOGGER, on_error).run(consumer, options, *timeout, signals).await
}

impl Records for Consumer {
    async fn poll(&mut self, visit: Visit<'_>) -> ottla_client::Result<()> {
        Consumer::poll(self, visit).await
    }

    fn on_unread(&mut self, line: &Line) {
        self.rewind(&line.partition, line.offset);
    }

    async fn close(self) {
        Consumer::close(self).await;
    }
}
