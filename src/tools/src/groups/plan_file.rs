//! The CSV of `--export` and `--from-file`: `group,topic,partition,offset`, without the group if the command names only
//! one.

use ottla_client::TopicPartition;

use super::partitions::Offsets;
use super::print_error;
use super::table::length;
use crate::failure::Exception;
use crate::jopt::Options;
use crate::{java, text_file};

fn names_one_group(options: &Options) -> bool {
    options.values("group").len() == 1
}

/// Each row has all four fields.
pub(super) fn write(options: &Options, rows: &[Vec<String>]) -> String {
    let first = usize::from(names_one_group(options));
    rows.iter().map(|row| java::join(row[first..].iter().map(|field| quoted(field)), ",") + "\n").collect()
}

/// Jackson quotes more than it has to.
fn quoted(field: &str) -> String {
    if length(field) > 24 || field.contains(|c| c <= ',') {
        format!("\"{}\"", field.replace('"', "\"\""))
    } else {
        field.to_owned()
    }
}

/// The offsets that the file has for `group`.
pub(super) fn read(options: &Options, path: &str, group: &str) -> Result<Offsets, Exception> {
    let text = text_file::read(path).map_err(Exception::unchecked)?;
    let plan = parse(&text, path, group, names_one_group(options))?;
    if plan.is_empty() {
        print_error(format_args!("No reset plan for group {group} found."));
    }
    Ok(plan)
}

/// The first line decides whether all have a group. Otherwise `orders,1,1,700` would pass for a line of the group
/// `orders`.
pub(crate) fn parse(text: &str, path: &str, group: &str, may_omit_group: bool) -> Result<Offsets, Exception> {
    let lines = text.lines().flat_map(|line| line.split('\r')).zip(1..);
    let rows = lines.map(|(line, number)| (fields(line), line, number));
    let mut rows = rows.filter(|(fields, ..)| !fields.is_empty()).peekable();
    let omits_group = may_omit_group && rows.peek().is_some_and(|(fields, ..)| fields.len() == 3);
    let form = if omits_group { "TOPIC,PARTITION,OFFSET" } else { "GROUP,TOPIC,PARTITION,OFFSET" };
    let mut plan = Offsets::new();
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
            plan.insert(TopicPartition::new(topic, partition), offset);
        }
    }
    Ok(plan)
}

/// Without the empty ones at the end, which spreadsheets add.
fn fields(line: &str) -> Vec<String> {
    let mut in_quotes = false;
    let fields = line.split(|c| {
        in_quotes ^= c == '"';
        c == ',' && !in_quotes
    });
    let unquoted = |field: &str| Some(field.strip_prefix('"')?.strip_suffix('"')?.replace("\"\"", "\""));
    let mut fields = Vec::from_iter(fields.map(|field| unquoted(field).unwrap_or_else(|| field.to_owned())));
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
    fn line_of_another_form_than_the_first_is_refused() {
        let refusal = plan("t,0,0\nt,1,1,700\nt,2,0\n").unwrap_err();
        assert_eq!(refusal, "Line 2 of plan.csv is not TOPIC,PARTITION,OFFSET: t,1,1,700");
        let refusal = plan("t,1,1,700\nt,2,0\n").unwrap_err();
        assert_eq!(refusal, "Line 2 of plan.csv is not GROUP,TOPIC,PARTITION,OFFSET: t,2,0");
    }

    #[test]
    fn empty_offset_is_not_zero() {
        assert!(plan("t,0,\n").is_err());
        assert!(plan("g,t,0,\n").is_err());
    }
}
