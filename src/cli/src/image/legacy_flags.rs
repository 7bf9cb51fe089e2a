//! Translates tool options that cp-kafka 6 and 7 accept and Kafka 4 has removed.

use super::zookeeper::{self, NoBroker};

const BOOTSTRAP_SERVER: &str = "bootstrap-server";
/// `kafka-cluster` never had `--zookeeper`, but the image's `cub kafka-ready -z` passes it on.
const ZOOKEEPER_TOOLS: [&str; 6] = [
    "kafka-cluster",
    "kafka-configs",
    "kafka-console-consumer",
    "kafka-consumer-groups",
    "kafka-reassign-partitions",
    "kafka-topics",
];
/// Options that can destroy records or committed offsets. `--alter` can shorten a topic's retention.
const DESTRUCTIVE_OPTIONS: [&str; 4] = ["alter", "delete", "delete-offsets", "execute"];

/// Returns the arguments in Kafka 4's syntax, and prints a warning for each translated option.
pub(crate) fn apply(tool: &str, arguments: &[String]) -> Result<Vec<String>, NoBroker> {
    translate(tool, arguments, zookeeper::find_broker, super::warn)
}

fn translate(
    tool: &str,
    arguments: &[String],
    find_broker: impl Fn(&str, bool) -> Result<String, NoBroker>,
    mut warn: impl FnMut(&str),
) -> Result<Vec<String>, NoBroker> {
    let has_option = |name| arguments.iter().filter_map(|word| option(word)).any(|(given, _)| given == name);
    let is_destructive = DESTRUCTIVE_OPTIONS.into_iter().any(has_option);
    let mut translated = Vec::new();
    let mut words = arguments.iter().map(String::as_str);
    while let Some(word) = words.next() {
        let legacy =
            option(word).and_then(|(old, value)| Some((old, replacement(tool, old)?, value.or_else(|| words.next())?)));
        match legacy {
            None => translated.push(word.to_owned()),
            Some((old, new, _)) if has_option(new) => {
                warn(&format!("--{old} was removed from Kafka's tools. Ignoring it, because --{new} is given."));
            }
            Some((old, new, value)) => {
                let value = if old == "zookeeper" { find_broker(value, is_destructive)? } else { value.to_owned() };
                warn(&format!("--{old} was removed from Kafka's tools. Using --{new} {value} instead."));
                translated.extend([format!("--{new}"), value]);
            }
        }
    }
    Ok(translated)
}

/// Splits an option into its name and inline value. Kafka's parser also accepts a single dash.
fn option(word: &str) -> Option<(&str, Option<&str>)> {
    let text = word.strip_prefix("--").or_else(|| word.strip_prefix('-'))?;
    Some(text.split_once('=').map_or((text, None), |(name, value)| (name, Some(value))))
}

fn replacement(tool: &str, option: &str) -> Option<&'static str> {
    match (option, tool) {
        // In `kafka-log-dirs` and `kafka-reassign-partitions`, this option still exists and lists broker ids.
        ("broker-list", "kafka-get-offsets" | "kafka-consumer-perf-test") => Some(BOOTSTRAP_SERVER),
        ("broker-list", _) if tool.ends_with("-console-producer") => Some(BOOTSTRAP_SERVER),
        ("whitelist", _) if tool.ends_with("-console-consumer") => Some("include"),
        ("zookeeper", _) if ZOOKEEPER_TOOLS.contains(&tool) => Some(BOOTSTRAP_SERVER),
        _ => None,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn check(line: &str, expected: &str, warning_count: usize) {
        let words: Vec<String> = line.split(' ').map(str::to_owned).collect();
        let mut warnings = 0;
        let find = |_: &str, is_destructive| Ok(if is_destructive { "exact:1" } else { "found:1" }.to_owned());
        let translated = translate(&words[0], &words[1..], find, |_| warnings += 1).unwrap();
        assert_eq!((translated.join(" ").as_str(), warnings), (expected, warning_count), "{line}");
    }

    #[test]
    fn removed_options_are_translated_with_a_warning() {
        check("kafka-console-producer --broker-list a:1 -topic t", "--bootstrap-server a:1 -topic t", 1);
        check("kafka-avro-console-producer -broker-list a:1", "--bootstrap-server a:1", 1);
        check("kafka-topics --zookeeper z -delete", "--bootstrap-server exact:1 -delete", 1);
        check("kafka-get-offsets --broker-list=a:1 --time -1", "--bootstrap-server a:1 --time -1", 1);
        check("kafka-console-consumer --zookeeper z --whitelist a.*", "--bootstrap-server found:1 --include a.*", 2);
    }

    #[test]
    fn the_current_option_takes_precedence() {
        check("kafka-topics --zookeeper z --bootstrap-server=a:1", "--bootstrap-server=a:1", 1);
    }

    #[test]
    fn broker_ids_and_options_without_a_value_are_unchanged() {
        check("kafka-log-dirs --broker-list 1,2", "--broker-list 1,2", 0);
        check("kafka-reassign-partitions --broker-list 1", "--broker-list 1", 0);
        check("kafka-topics --topic zookeeper --zookeeper", "--topic zookeeper --zookeeper", 0);
    }
}
