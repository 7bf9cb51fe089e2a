//! `kafka-console-share-consumer`: prints the records of a share group to standard output.
//!
//! Invariant: a record is acknowledged only after it was written. All other records are redelivered to the group.

use ottla_client::Properties;
use ottla_client::consumer::{AcknowledgeType, ConsumerConfig, ShareConsumer, Visit};

use super::consumer_options::{client_properties, formatter, timeout};
use super::formatter::Formatter;
use super::pipe::Line;
use super::printer::{Printer, Records};
use super::{Signals, log_error, log_to_stderr, topic};
use crate::failure::{Outcome, catch};
use crate::jopt::Options;
use crate::{generated, librdkafka};

const LOGGER: &str = "org.apache.kafka.tools.consumer.ConsoleShareConsumer";
/// The default group id and client id.
const NAME: &str = "console-share-consumer";

pub(crate) async fn main(args: Vec<String>) -> Outcome {
    let options = Options::parse_or_usage(&generated::CONSOLE_SHARE_CONSUMER, &args)?;
    options.help_or_version()?;
    if !options.has("topic") {
        return Err(options.usage("--topic is a required argument"));
    }
    options.require(&["bootstrap-server"])?;
    if options.count(&["reject", "release"]) > 1 {
        return Err(options.usage("At most one of --reject and --release may be specified."));
    }
    let (mut properties, group) = client_properties(&options, "consumer-config")?;
    properties.insert("group.id".into(), group.unwrap_or_else(|| NAME.into()));
    properties.entry("client.id".into()).or_insert_with(|| NAME.into());
    catch(run(&options, &properties, &formatter(&options)?).await, |thrown| {
        log_error(LOGGER, "Unknown error when running consumer: ", &thrown.trace());
    })
}

async fn run(options: &Options, properties: &Properties, formatter: &Formatter) -> Outcome {
    // A share consumer cannot seek back to a record after fetching its schema.
    if let Formatter::Schema(_) = formatter {
        return Err(options.usage("Formatters that ask a schema registry are only for kafka-console-consumer."));
    }
    let timeout = timeout(options)?;
    librdkafka::check(properties)?;
    let mut config = ConsumerConfig::for_share_group(properties)?;
    log_to_stderr(&mut config.client);
    let consumer = ShareConsumer::new(config, topic(options.text("topic")?)?).await?;
    let kind = match (options.has("reject"), options.has("release")) {
        (true, _) => AcknowledgeType::Reject,
        (_, true) => AcknowledgeType::Release,
        _ => AcknowledgeType::Accept,
    };
    let on_error = options.has("reject-message-on-error").then_some("rejecting");
    let records = Acknowledging { consumer, kind, rejects_failed: on_error.is_some() };
    Printer::new(formatter, LOGGER, on_error).run(records, options, timeout, Signals::new()?).await
}

struct Acknowledging {
    consumer: ShareConsumer,
    kind: AcknowledgeType,
    /// Whether a record that cannot be formatted is rejected. Otherwise it is redelivered.
    rejects_failed: bool,
}

impl Records for Acknowledging {
    async fn poll(&mut self, visit: Visit<'_>) -> ottla_client::Result<()> {
        self.consumer.poll(visit).await
    }

    fn on_written(&mut self, line: &Line) {
        if !line.has_failed {
            self.consumer.acknowledge(&line.partition, line.offset, self.kind);
        } else if self.rejects_failed {
            self.consumer.acknowledge(&line.partition, line.offset, AcknowledgeType::Reject);
        }
    }

    async fn close(self) {
        self.consumer.close().await;
    }
}
