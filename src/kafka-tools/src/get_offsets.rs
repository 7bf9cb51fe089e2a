//! `kafka-get-offsets`: prints the earliest or latest offsets of partitions, or their offsets at a timestamp.

use std::collections::BTreeMap;
use std::ops::RangeInclusive;

use ottla_client::{Client, Isolation, TopicPartition};
use ottla_java::pattern::Pattern;

use crate::failure::{Exception, Failure, Outcome, catch, executed};
use crate::jopt::Options;
use crate::topics::include_list;
use crate::{connect, generated, jdk};

/// The names of the sentinel timestamps -1, -2 and so on.
const SENTINELS: [&str; 6] =
    ["latest", "earliest", "max-timestamp", "earliest-local", "latest-tiered", "earliest-pending-upload"];

/// Selects some partitions of some topics.
struct Rule {
    topics: Pattern,
    partitions: RangeInclusive<i32>,
}

pub(crate) async fn main(args: Vec<String>) -> Outcome {
    catch(run(&args).await, |thrown| errln!("Error occurred: {}\n{}", thrown.message, thrown.trace()))
}

async fn run(args: &[String]) -> Outcome {
    let options = Options::parse(&generated::GET_OFFSETS, args).map_err(|thrown| terse(&thrown.message))?;
    options.help_or_version()?;
    options.require(&["bootstrap-server"])?;
    connect::check_bootstrap_server(options.text("bootstrap-server")?)
        .map_err(|thrown| options.usage(thrown.message))?;
    if options.has("topic-partitions") && options.count(&["topic", "partitions"]) > 0 {
        return Err(terse("--topic-partitions cannot be used with --topic or --partitions"));
    }
    let (time, rules) = (time(options.text("time")?)?, rules(&options)?);
    let mut properties = connect::properties_of(&options)?;
    properties.insert("client.id".to_owned(), "GetOffsetShell".to_owned());
    let client = connect::admin(properties).await?;
    let partitions = select(&client, &options, &rules).await?;
    if partitions.is_empty() {
        return Err(terse("Could not match any topic-partitions with the specified filters"));
    }
    let times = partitions.into_iter().map(|partition| (partition, time)).collect();
    // Lines are sorted as strings, so partition 10 comes before 2.
    let mut lines = BTreeMap::new();
    for (at, listed) in client.list_offsets(&times, Isolation::ReadUncommitted).await {
        match listed.map(|listed| listed.offset) {
            Ok(-1) => {}
            Ok(offset) => drop(lines.insert(at.to_string(), format!("{}:{}:{offset}\n", at.topic, at.partition))),
            Err(error) => errln!("Skip getting offsets for topic-partition {at} due to error: {error}"),
        }
    }
    out!("{}", String::from_iter(lines.into_values()));
    Ok(())
}

fn time(text: &str) -> Outcome<i64> {
    let sentinels = SENTINELS.into_iter().zip(1..);
    let named = sentinels.clone().find(|(name, _)| *name == text).map(|(_, number): (_, i64)| -number);
    named.or(text.parse().ok()).ok_or_else(|| {
        let known = jdk::join(sentinels.map(|(name, number)| format!("-{number} or {name}")), " / ");
        terse(&format!("Malformed time argument {text}. Please use {known}, or a specified long format timestamp"))
    })
}

fn rules(options: &Options) -> Outcome<Vec<Rule>> {
    if let Some(list) = options.value("topic-partitions")? {
        return jdk::split(list, ',').into_iter().map(rule).collect();
    }
    let (topics, list) = (include_list(options.value("topic")?.unwrap_or(".*"))?, options.text("partitions")?);
    if list.trim_matches(',').is_empty() {
        return Ok(vec![Rule { topics, partitions: 0..=i32::MAX }]);
    }
    let rule = |number: &str| number.parse().map(|number| Rule { topics: topics.clone(), partitions: number..=number });
    jdk::split(list, ',').into_iter().map(rule).collect::<Result<_, _>>().map_err(|_| {
        terse(&format!("--partitions expects a comma separated list of numeric partition ids, but received: {list}"))
    })
}

/// Parses `TOPICS:PARTITION` or `TOPICS:FIRST-END`. Every part is optional.
fn rule(text: &str) -> Outcome<Rule> {
    let (topics, range) = text.split_once(':').unwrap_or((text, ""));
    if !range.replacen('-', "", 1).bytes().all(|byte| byte.is_ascii_digit()) {
        let invalid =
            Exception::new("org.apache.kafka.tools.TerseException", format!("Invalid rule specification: {text}"));
        return Err(invalid.unchecked().into());
    }
    let number = |digits: &str, default| if digits.is_empty() { Ok(default) } else { jdk::number::<i32>(digits) };
    let partitions = match range.split_once('-') {
        Some((first, end)) => RangeInclusive::new(number(first, 0)?, number(end, i32::MAX)? - 1),
        None => number(range, 0)?..=number(range, i32::MAX)?,
    };
    Ok(Rule { topics: include_list(if topics.is_empty() { ".*" } else { topics })?, partitions })
}

async fn select(client: &Client, options: &Options, rules: &[Rule]) -> Result<Vec<TopicPartition>, Exception> {
    let mut topics = client.list_topics().await.map_err(executed)?;
    topics.retain(|topic| !(topic.internal && options.has("exclude-internal-topics")));
    let mut rules_of = BTreeMap::new();
    for topic in topics {
        rules_of.insert(topic.name.clone(), jdk::select(Vec::from_iter(rules), |it| it.topics.matches(&topic.name))?);
    }
    rules_of.retain(|_, rules| !rules.is_empty());
    let mut selected = Vec::new();
    for (name, topic) in client.describe_topics(&Vec::from_iter(rules_of.keys().cloned())).await.map_err(executed)? {
        selected.extend(topic.map_err(executed)?.partitions.iter().map(|it| TopicPartition::new(&name, it.partition)));
    }
    selected.retain(|it| {
        rules_of.get(&it.topic).is_some_and(|rules| rules.iter().any(|rule| rule.partitions.contains(&it.partition)))
    });
    Ok(selected)
}

fn terse(message: &str) -> Failure {
    Failure::said(format!("Error occurred: {message}"))
}
