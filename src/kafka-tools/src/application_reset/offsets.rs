//! The new offsets of an application's input topics and intermediate topics.
//!
//! Kafka's tool looks them up with a consumer, so `isolation.level` and `auto.offset.reset` apply here.

use ottla_client::{Client, Isolation, Properties, TopicPartition};

use super::named;
use crate::failure::{Exception, Outcome};
use crate::groups::partitions::{EARLIEST, LATEST, Offsets, all_at, of_topics};
use crate::groups::reset::Reset;
use crate::groups::{plan_file, times};
use crate::jdk::{self, Hashed};
use crate::jopt::Options;
use crate::text_file;

pub(super) const SCENARIOS: [&str; 7] =
    ["to-offset", "to-datetime", "by-duration", "to-earliest", "to-latest", "from-file", "shift-by"];

pub(super) struct OffsetResetter<'a> {
    pub client: &'a Client,
    pub options: &'a Options,
    pub group: &'a str,
    pub properties: &'a Properties,
}

impl OffsetResetter<'_> {
    /// Resets the offsets. Returns how many of the topics on the command line are not in `existing`.
    pub(super) async fn run(&self, existing: &[String]) -> Outcome<usize> {
        let OffsetResetter { client, options, group, .. } = *self;
        let (mut inputs, mut intermediates) = (named(options, "input-topics"), named(options, "intermediate-topics"));
        if options.has("intermediate-topics") {
            outln!("WARN: `--intermediate-topics` is deprecated and will be removed in a future release");
        }
        if inputs.is_empty() && intermediates.is_empty() {
            outln!("No input or intermediate topics specified. Skipping seek.");
        }
        if !inputs.is_empty() {
            outln!("Reset-offsets for input topics {}", jdk::list(&inputs));
        }
        if !intermediates.is_empty() {
            outln!("Seek-to-end for intermediate topics {}", jdk::list(&intermediates));
        }
        let missing = drop_missing(&mut inputs, existing, "input", "Topic: ")
            + drop_missing(&mut intermediates, existing, "intermediate", "Topic:");
        intermediates.retain(|topic| !inputs.contains(topic));

        let mut plan = Offsets::new();
        if !inputs.is_empty() {
            outln!("Following input topics offsets will be reset to (for consumer group {group})");
            let partitions = jdk::hash_set(of_topics(client, &inputs).await?);
            plan = self.plan(&partitions).await?;
            for it in &partitions {
                outln!("Topic: {} Partition: {} Offset: {}", it.topic, it.partition, plan[it]);
            }
        }
        if !intermediates.is_empty() {
            outln!("Following intermediate topics offsets will be reset to end (for consumer group {group})");
            let partitions = jdk::hash_set(of_topics(client, &intermediates).await?);
            partitions.iter().for_each(|partition| outln!("Topic: {}", partition.topic));
            plan.extend(self.at(&partitions, LATEST).await?);
        }
        if !plan.is_empty() {
            if !options.has("dry-run") {
                Reset { client, options, group }.commit(&plan).await?;
            }
            outln!("Done.");
        }
        Ok(missing)
    }

    /// Returns the new offsets of exactly these partitions.
    async fn plan(&self, partitions: &[TopicPartition]) -> Outcome<Offsets> {
        let options = self.options;
        let name = SCENARIOS.into_iter().find(|name| options.has(name)).unwrap_or("to-earliest");
        let number = || options.number::<i64>(name).map(Option::unwrap_or_default);
        match name {
            "to-offset" => self.clamp_to_logs(all_at(partitions, number()?)).await,
            "shift-by" => self.clamp_to_logs(self.shifted(partitions, number()?).await?).await,
            "from-file" => {
                self.clamp_to_logs(self.of_file(partitions, options.text(name)?).map_err(report_reset_failure)?).await
            }
            "to-datetime" => {
                let time = times::of_datetime(options.text(name)?);
                let time =
                    time.map_err(|thrown| report_reset_failure(thrown.cause.as_deref().unwrap_or(&thrown).clone()))?;
                self.at_time(partitions, time).await
            }
            "by-duration" => self.at_time(partitions, times::ago(options.text(name)?)?).await,
            "to-latest" => self.at(partitions, LATEST).await,
            _ => self.at(partitions, EARLIEST).await,
        }
    }

    async fn shifted(&self, partitions: &[TopicPartition], shift: i64) -> Outcome<Offsets> {
        let committed = self.client.committed_offsets(self.group, Some(partitions)).await?;
        let reset = self.properties.get("auto.offset.reset").map_or("latest", |reset| reset.trim());
        let time = match reset {
            _ if partitions.iter().all(|partition| committed.contains_key(partition)) => LATEST,
            "latest" => LATEST,
            "earliest" => EARLIEST,
            _ => {
                let message = format!("A partition has no offset to shift, and auto.offset.reset is {reset}.");
                return Err(Exception::illegal_argument(message + " It has to be earliest or latest for that.").into());
            }
        };
        let mut plan = self.at(partitions, time).await?;
        for (partition, offset) in &mut plan {
            *offset = committed.get(partition).map_or(*offset, |committed| committed.offset).saturating_add(shift);
        }
        Ok(plan)
    }

    fn of_file(&self, partitions: &[TopicPartition], path: &str) -> Result<Offsets, Exception> {
        let wrong = |message| Exception::new("java.text.ParseException", message);
        let plan = plan_file::parse(&text_file::read(path)?, path, self.group, true).map_err(|it| wrong(it.message))?;
        if let Some(missing) = partitions.iter().find(|partition| !plan.contains_key(partition)) {
            return Err(wrong(format!("{path} has no offset for the partition {missing}")));
        }
        match plan.keys().find(|partition| !partitions.contains(partition)) {
            Some(other) => {
                Err(wrong(format!("{path} has the partition {other}, which does not belong to an input topic")))
            }
            None => Ok(plan),
        }
    }

    async fn clamp_to_logs(&self, mut plan: Offsets) -> Outcome<Offsets> {
        let mut partitions = Vec::from_iter(plan.keys().cloned());
        jdk::hash_order_sized(&mut partitions, plan.len(), TopicPartition::hash_code);
        let (starts, ends) = (self.at(&partitions, EARLIEST).await?, self.at(&partitions, LATEST).await?);
        for it in partitions {
            let (offset, limit, how) = match plan[&it] {
                offset if offset >= ends[&it] => (offset, ends[&it], "higher than latest"),
                offset if offset <= starts[&it] => (offset, starts[&it], "lower than earliest"),
                _ => continue,
            };
            outln!("New offset ({offset}) is {how} offset. Value will be set to {limit}");
            plan.insert(it, limit);
        }
        Ok(plan)
    }

    async fn at_time(&self, partitions: &[TopicPartition], time: i64) -> Outcome<Offsets> {
        // ListOffsets would read a negative timestamp as a sentinel, such as "latest" or "earliest".
        let mut plan = self.at(partitions, time.max(0)).await?;
        let older = Vec::from_iter(partitions.iter().filter(|partition| plan[*partition] == -1).cloned());
        for TopicPartition { topic, partition } in &older {
            outln!(
                "Partition {partition} from topic {topic} is empty, without a committed record. Falling back to latest \
                 known offset."
            );
        }
        plan.extend(self.at(&older, LATEST).await?);
        Ok(plan)
    }

    async fn at(&self, partitions: &[TopicPartition], time: i64) -> Outcome<Offsets> {
        let isolation = match self.properties.get("isolation.level").map(|level| level.trim()) {
            Some("read_committed") => Isolation::ReadCommitted,
            _ => Isolation::ReadUncommitted,
        };
        let mut offsets = all_at(partitions, time);
        for (partition, listed) in self.client.list_offsets(&offsets, isolation).await {
            offsets.insert(partition, listed?.offset);
        }
        Ok(offsets)
    }
}

/// Removes the topics that do not exist, prints each with the prefix `lead`, and returns their number.
fn drop_missing(topics: &mut Vec<String>, existing: &[String], kind: &str, lead: &str) -> usize {
    let missing = Vec::from_iter(topics.extract_if(.., |topic| !existing.contains(topic)));
    if !missing.is_empty() {
        outln!("Following {kind} topics are not found, skipping them");
        missing.iter().for_each(|topic| outln!("{lead}{topic}"));
    }
    missing.len()
}

fn report_reset_failure(thrown: Exception) -> Exception {
    errln!("ERROR: Resetting offsets failed.");
    thrown
}
