//! The CSV of `--export` and `--from-file`: `group,topic,partition,offset`, without the group if the command names only
//! one.

use std::collections::{BTreeMap, BTreeSet};

use ottla_base::errors::codes;
use ottla_client::{Client, TopicPartition};

use super::partitions::Offsets;
use super::print_error;
use super::table::length;
use crate::failure::Exception;
use crate::jopt::Options;
use crate::{jdk, text_file};

/// A line of the file, for the group that is being reset.
struct Row {
    line: usize,
    partition: TopicPartition,
    offset: i64,
}

fn names_one_group(options: &Options) -> bool {
    options.values("group").len() == 1
}

/// Formats the CSV. Precondition: each row has all four fields.
pub(super) fn write(options: &Options, rows: &[Vec<String>]) -> String {
    let first = usize::from(names_one_group(options));
    rows.iter().map(|row| jdk::join(row[first..].iter().map(|field| quoted(field)), ",") + "\n").collect()
}

/// Quotes a field like Jackson, which does so more often than CSV requires.
fn quoted(field: &str) -> String {
    if length(field) > 24 || field.contains(|c| c <= ',') {
        format!("\"{}\"", field.replace('"', "\"\""))
    } else {
        field.to_owned()
    }
}

/// Reads the offsets for `group` from the file.
pub(super) async fn read(client: &Client, options: &Options, path: &str, group: &str) -> Result<Offsets, Exception> {
    let text = text_file::read(path).map_err(Exception::unchecked)?;
    let rows = rows(&text, path, group, names_one_group(options))?;
    if rows.is_empty() {
        print_error(format_args!("No reset plan for group {group} found."));
        return Ok(Offsets::new());
    }
    // Print hints, because Kafka's error, which follows on standard output, names neither the topic nor the line.
    for hint in unknown_partitions(&rows, &partition_counts(client, &rows).await, path) {
        errln!("{hint}");
    }
    Ok(offsets(rows))
}

/// Returns the partition count of each topic in `rows`, which is 0 if the topic does not exist. A topic that cannot be
/// described is omitted, because the reset reports that error later.
async fn partition_counts(client: &Client, rows: &[Row]) -> BTreeMap<String, usize> {
    let topics = Vec::from_iter(BTreeSet::from_iter(rows.iter().map(|row| row.partition.topic.clone())));
    let described = client.describe_topics(&topics).await.into_iter().flatten();
    let counts = described.filter_map(|(name, topic)| match topic {
        Ok(topic) => Some((name, topic.partitions.len())),
        Err(error) => (error.code == codes::UNKNOWN_TOPIC_OR_PARTITION).then_some((name, 0)),
    });
    counts.collect()
}

/// Returns one message for each topic with a nonexistent partition, which names the first such line.
fn unknown_partitions(rows: &[Row], counts: &BTreeMap<String, usize>, path: &str) -> Vec<String> {
    let mut reported = BTreeSet::new();
    let mut hints = Vec::new();
    for Row { line, partition: TopicPartition { topic, partition }, .. } in rows {
        let Some(&count) = counts.get(topic) else { continue };
        if usize::try_from(*partition).is_ok_and(|index| index < count) || !reported.insert(topic) {
            continue;
        }
        hints.push(match count.checked_sub(1) {
            None => format!("Line {line} of {path} names the topic {topic:?}, which does not exist."),
            Some(last) => {
                format!("Line {line} of {path} names partition {partition} of {topic:?}, whose last is {last}.")
            }
        });
    }
    hints
}

pub(crate) fn parse(text: &str, path: &str, group: &str, may_omit_group: bool) -> Result<Offsets, Exception> {
    rows(text, path, group, may_omit_group).map(offsets)
}

fn offsets(rows: Vec<Row>) -> Offsets {
    rows.into_iter().map(|row| (row.partition, row.offset)).collect()
}

/// Parses the file and returns the rows for `group`. The first line determines whether all lines have a group column.
/// Otherwise the typo `orders,1,1,700` would be read as a line for the group `orders`.
fn rows(text: &str, path: &str, group: &str, may_omit_group: bool) -> Result<Vec<Row>, Exception> {
    // The reader skips empty lines without counting them, so they are removed first.
    let lines = text.lines().flat_map(|line| line.split('\r')).zip(1..).filter(|(line, _)| !line.is_empty());
    let csv = jdk::join(lines.clone().map(|(line, _)| line), "\n");
    let records =
        csv::ReaderBuilder::new().has_headers(false).flexible(true).from_reader(csv.as_bytes()).into_records();
    let rows = records.flatten().zip(lines).map(|(record, (line, number))| (fields(&record), line, number));
    let mut rows = rows.filter(|(fields, ..)| !fields.is_empty()).peekable();
    let omits_group = may_omit_group && rows.peek().is_some_and(|(fields, ..)| fields.len() == 3);
    let form = if omits_group { "TOPIC,PARTITION,OFFSET" } else { "GROUP,TOPIC,PARTITION,OFFSET" };
    let mut plan = Vec::new();
    for (mut fields, line, number) in rows {
        if omits_group {
            fields.insert(0, group.to_owned());
        }
        let invalid = || Exception::runtime(format!("Line {number} of {path} is not {form}: {line}"));
        let [owner, topic, partition, offset] = &fields[..] else { return Err(invalid()) };
        let (Ok(partition), Ok(offset)) = (partition.trim().parse(), offset.trim().parse()) else {
            return Err(invalid());
        };
        if offset < 0 {
            return Err(Exception::illegal_argument("Invalid negative offset"));
        }
        if owner == group {
            plan.push(Row { line: number, partition: TopicPartition::new(topic, partition), offset });
        }
    }
    Ok(plan)
}

/// Drops the trailing empty fields that spreadsheets add.
fn fields(record: &csv::StringRecord) -> Vec<String> {
    let mut fields = Vec::from_iter(record.iter().map(str::to_owned));
    while fields.pop_if(|field| field.trim().is_empty()).is_some() {}
    fields
}

#[cfg(test)]
mod tests {
    use super::*;

    fn plan(text: &str) -> Result<Vec<String>, String> {
        let plan = parse(text, "plan.csv", "g", true).map_err(|thrown| thrown.message)?;
        Ok(plan.iter().map(|(partition, offset)| format!("{partition}={offset}")).collect())
    }

    #[test]
    fn commas_at_the_end_empty_rows_and_any_line_end_change_nothing() {
        for text in
            ["t,0,5\nt,1,7\n", "t,0,5,\r\nt,1,7,,\r\n,,,\r\n", "\nt,0,5\rt,1,7", "g,t,0,5,\nh,t,0,1,\ng,t,1,7,\n"]
        {
            assert_eq!(plan(text).unwrap(), ["t-0=5", "t-1=7"], "{text:?}");
        }
    }

    #[test]
    fn line_with_other_columns_than_the_first_is_rejected() {
        let rejection = plan("t,0,0\nt,1,1,700\nt,2,0\n").unwrap_err();
        assert_eq!(rejection, "Line 2 of plan.csv is not TOPIC,PARTITION,OFFSET: t,1,1,700");
        let rejection = plan("t,1,1,700\nt,2,0\n").unwrap_err();
        assert_eq!(rejection, "Line 2 of plan.csv is not GROUP,TOPIC,PARTITION,OFFSET: t,2,0");
    }

    #[test]
    fn unknown_topics_and_partitions_are_named_with_their_first_line() {
        let text = "orders,1,5\n\nordres,0,5\nordres,1,5\norders,2,5\nforbidden,0,5\n";
        let counts = BTreeMap::from([("orders".to_owned(), 2), ("ordres".to_owned(), 0)]);
        assert_eq!(
            unknown_partitions(&rows(text, "plan.csv", "g", true).unwrap(), &counts, "plan.csv"),
            [
                "Line 3 of plan.csv names the topic \"ordres\", which does not exist.",
                "Line 5 of plan.csv names partition 2 of \"orders\", whose last is 1.",
            ]
        );
    }

    #[test]
    fn quoted_fields_are_read_as_they_are_written() {
        let group = "a,\"b\"";
        let offsets = parse(&format!("{},\"t\",0,5\n", quoted(group)), "plan.csv", group, false);
        assert_eq!(offsets.ok().map(|offsets| offsets.len()), Some(1));
        assert!(plan("t,0,5\n\nt,1,\"7\nt,2,9\n").unwrap_err().starts_with("Line 3 of"));
    }

    #[test]
    fn empty_offset_is_not_zero() {
        assert!(plan("t,0,\n").is_err());
        assert!(plan("g,t,0,\n").is_err());
    }
}
