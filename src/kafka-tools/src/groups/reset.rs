//! `--reset-offsets`: the plan for one group, and how plans are printed.

use ottla_base::errors::codes;
use ottla_client::{Client, Committed, Error, Member, TopicPartition};

use super::partitions::{EARLIEST, LATEST, Offsets, all_at, in_hash_order, leaders, named, of_topics, offsets_at};
use super::table::Width::{self, AtLeast, Fixed};
use super::table::{length, table};
use super::{plan_file, print_error, times};
use crate::failure::{Exception, Outcome, rethrown};
use crate::jopt::Options;
use crate::{jdk, output};

/// The options that select the new offsets. Share groups support only some of them.
pub(crate) const SCENARIOS: [&str; 8] =
    ["to-offset", "to-datetime", "by-duration", "to-earliest", "to-latest", "to-current", "shift-by", "from-file"];

/// Each group with its new offsets.
pub(crate) type Plans = [(String, Offsets)];

/// Prints the plans in the format for consumer groups and share groups.
pub(crate) fn print(options: &Options, plans: &Plans) {
    let width = plans.iter().map(|(group, _)| length(group)).fold(15, usize::max);
    print_in(options, plans, [Fixed(width), AtLeast(15), Fixed(0)]);
}

/// Prints the plans with these widths for the group, topic and offset columns.
pub(crate) fn print_in(options: &Options, plans: &Plans, [of_group, of_topic, of_offset]: [Width; 3]) {
    let mut rows = Vec::new();
    for (group, plan) in plans {
        for it in in_hash_order(plan) {
            rows.push(vec![group.clone(), it.topic.clone(), it.partition.to_string(), plan[&it].to_string()]);
        }
    }
    if options.has("export") {
        outln!("{}", plan_file::write(options, &rows));
    } else if plans.is_empty() {
        outln!();
    } else {
        let columns = [("GROUP", of_group), ("TOPIC", of_topic), ("PARTITION", Fixed(10)), ("NEW-OFFSET", of_offset)];
        outln!("\n{}", table(&columns, &rows));
    }
}

#[derive(Clone, Copy)]
pub(crate) struct Reset<'a> {
    pub client: &'a Client,
    pub options: &'a Options,
    pub group: &'a str,
}

impl Reset<'_> {
    pub(crate) fn report_active_group(&self, state: &str) {
        print_error(format_args!(
            "Assignments can only be reset if the group '{}' is inactive, but the current state is {state}.",
            self.group
        ));
    }

    /// Returns the partitions that the values of `option` select.
    pub(crate) async fn named(&self, option: &str) -> Outcome<Vec<TopicPartition>> {
        let (mut partitions, topics) = named(self.options, option)?;
        partitions.extend(of_topics(self.client, &topics).await?);
        Ok(partitions)
    }

    pub(crate) async fn check_leaders(&self, partitions: &[TopicPartition]) -> Outcome {
        let leaders = leaders(self.client, partitions).await?;
        for (leader, code, fault) in [
            (None, codes::UNKNOWN_TOPIC_OR_PARTITION, "do not exist"),
            (Some(&None), codes::LEADER_NOT_AVAILABLE, "have no leader"),
        ] {
            let faulty = jdk::join(partitions.iter().filter(|it| leaders.get(it) == leader), ",");
            if !faulty.is_empty() {
                return Err(Error::with(code, format!("The partitions \"{faulty}\" {fault}")).into());
            }
        }
        Ok(())
    }

    /// Computes the new offsets for the scenario on the command line. `current` is awaited only if that scenario needs
    /// the group's offsets.
    pub(crate) async fn plan(
        &self,
        scenarios: &[&str],
        partitions: &[TopicPartition],
        current: impl Future<Output = Outcome<Offsets>>,
    ) -> Outcome<Offsets> {
        let Reset { client, options, group } = *self;
        let Some(&name) = scenarios.iter().find(|name| options.has(name)) else {
            let known = scenarios.join("], [");
            return Err(
                options.usage(format!("Option '[reset-offsets]' requires one of the following scenarios: [[{known}]]"))
            );
        };
        let number = || options.number(name).map(Option::unwrap_or_default);
        match name {
            "to-offset" => self.clamp_to_logs(all_at(partitions, number()?)).await,
            "shift-by" => self.clamp_to_logs(shifted(partitions, number()?, &current.await?)?).await,
            "from-file" => {
                self.clamp_to_logs(plan_file::read(client, options, options.text(name)?, group).await?).await
            }
            "to-datetime" => self.at_time(partitions, times::of_datetime(options.text(name)?)?).await,
            "by-duration" => self.at_time(partitions, times::ago(options.text(name)?)?).await,
            "to-earliest" => offsets_at(client, partitions, EARLIEST).await,
            "to-latest" => offsets_at(client, partitions, LATEST).await,
            // The remaining scenario is `--to-current`.
            _ => {
                let (current, mut plan) = (current.await?, offsets_at(client, partitions, LATEST).await?);
                plan.iter_mut().for_each(|(partition, offset)| *offset = *current.get(partition).unwrap_or(offset));
                Ok(plan)
            }
        }
    }

    async fn clamp_to_logs(&self, mut plan: Offsets) -> Outcome<Offsets> {
        let partitions = in_hash_order(&plan);
        let starts = offsets_at(self.client, &partitions, EARLIEST).await?;
        let ends = offsets_at(self.client, &partitions, LATEST).await?;
        for it in partitions {
            let (offset, limit, how) = match plan[&it] {
                offset if offset > ends[&it] => (offset, ends[&it], "higher than latest"),
                offset if offset < starts[&it] => (offset, starts[&it], "lower than earliest"),
                _ => continue,
            };
            let warning = format!(
                "New offset ({offset}) is {how} offset for topic partition {it}. Value will be set to {limit}."
            );
            output::log("WARN", "org.apache.kafka.tools.GroupOffsetsResetter", &warning);
            plan.insert(it, limit);
        }
        Ok(plan)
    }

    async fn at_time(&self, partitions: &[TopicPartition], time: i64) -> Outcome<Offsets> {
        let mut plan = offsets_at(self.client, partitions, time).await?;
        let mut older = in_hash_order(&plan);
        older.retain(|partition| plan[partition] == -1);
        for TopicPartition { topic, partition } in &older {
            outln!("\nWarn: Partition {partition} from topic {topic} is empty. Falling back to latest known offset.");
        }
        plan.extend(offsets_at(self.client, &older, LATEST).await?);
        Ok(plan)
    }

    /// Fetches the committed offsets of a consumer group or a streams group.
    pub(crate) async fn committed(&self) -> Outcome<Offsets> {
        let committed = self.client.committed_offsets(self.group, None).await.map_err(rethrown)?;
        Ok(committed.into_iter().map(|(partition, committed)| (partition, committed.offset)).collect())
    }

    /// Commits the offsets of a consumer group or a streams group.
    pub(crate) async fn commit(&self, plan: &Offsets) -> Outcome {
        let committed = |offset| Committed { offset, leader_epoch: -1, metadata: String::new() };
        let offsets = plan.iter().map(|(partition, offset)| (partition.clone(), committed(*offset))).collect();
        let failures = self.client.commit_offsets(self.group, &Member::default(), &offsets).await?;
        let Some(first) = failures.values().next() else { return Ok(()) };
        let message =
            format!("Failed altering group offsets for the following partitions: {}", jdk::list(failures.keys()));
        Err(Error::with(first.code, message).into())
    }
}

fn shifted(partitions: &[TopicPartition], shift: i64, committed: &Offsets) -> Result<Offsets, Exception> {
    let shifted = partitions.iter().map(|it| match committed.get(it) {
        Some(offset) => Ok((it.clone(), offset.saturating_add(shift))),
        None => Err(format!("Cannot shift offset for partition {it} since there is no current committed offset")),
    });
    shifted.collect::<Result<_, _>>().map_err(Exception::illegal_argument)
}
