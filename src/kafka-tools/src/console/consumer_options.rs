//! The options of `kafka-console-consumer`, validated in the same order as in Kafka. The share consumer uses a subset.

use std::time::Duration;

use ottla_client::Properties;
use ottla_client::consumer::Start;

use super::formatter::Formatter;
use super::{merge, name_in_use, not_together, random_group};
use crate::failure::{Failure, Outcome};
use crate::jopt::Options;
use crate::{generated, jdk, properties};

pub(super) struct Settings {
    pub options: Options,
    pub properties: Properties,
    pub partition: Option<i32>,
    /// Where to start reading `partition`.
    pub start: Start,
    pub timeout: Option<Duration>,
    pub formatter: Formatter,
}

impl Settings {
    pub(super) fn new(args: &[String]) -> Outcome<Settings> {
        let options = Options::parse_or_usage(&generated::CONSOLE_CONSUMER, args)?;
        options.help_or_version()?;
        options.require_one_of(&["topic", "include"])?;
        let partition = partition(&options)?;
        options.require(&["bootstrap-server"])?;
        Ok(Settings {
            properties: consumer_properties(&options)?,
            partition,
            start: start(&options)?,
            timeout: timeout(&options)?,
            formatter: formatter(&options)?,
            options,
        })
    }
}

fn partition(options: &Options) -> Outcome<Option<i32>> {
    Err(options.usage(match options.number("partition")? {
        Some(_) if !options.has("topic") => "The topic is required when partition is specified.",
        Some(_) if options.has("from-beginning") && options.has("offset") => {
            "Options from-beginning and offset cannot be specified together."
        }
        None if options.has("offset") => "The partition is required when offset is specified.",
        partition => return Ok(partition),
    }))
}

fn consumer_properties(options: &Options) -> Outcome<Properties> {
    let (mut all, group) = client_properties(options, "consumer.config")?;
    if group.is_some() && options.has("partition") {
        return Err(options.usage("Options group and partition cannot be specified together."));
    }
    if options.has("from-beginning") {
        let reset = all.entry("auto.offset.reset".into()).or_insert_with(|| "earliest".into());
        if reset != "earliest" {
            let both = format!("--from-beginning and 'auto.offset.reset={reset}'");
            return Err(Failure::said(format!("Can't simultaneously specify {both}, please remove one option")));
        }
    }
    all.entry("client.id".into()).or_insert_with(|| "console-consumer".into());
    merge(&mut all, "isolation.level", options, "isolation-level")?;
    all.entry("enable.auto.commit".into()).or_insert_with(|| group.is_some().to_string());
    all.insert("group.id".into(), group.unwrap_or_else(|| random_group("console-consumer")));
    Ok(all)
}

/// Returns the properties from the file and the command line, and the group id from them or `--group`. `old_config` is
/// the tool's deprecated name for `--command-config`.
pub(super) fn client_properties(options: &Options, old_config: &str) -> Outcome<(Properties, Option<String>)> {
    let renamed = [("consumer-property", "command-property"), (old_config, "command-config")];
    renamed.iter().try_for_each(|(old, new)| not_together(options, old, new))?;
    let [property, config] = renamed.map(|(old, new)| name_in_use(options, "Option", old, new));
    let (mut all, extra) =
        (properties::load_if(options.value(config)?)?, properties::of_pairs(&options.values(property)));
    let group = group(options, [&all, &extra], old_config)?;
    all.extend(extra);
    all.insert("bootstrap.servers".into(), options.text("bootstrap-server")?.into());
    Ok((all, group))
}

fn group(options: &Options, properties: [&Properties; 2], old_config: &str) -> Outcome<Option<String>> {
    let mut groups = Vec::from_iter(options.value("group")?);
    for group in properties.iter().filter_map(|properties| properties.get("group.id")) {
        if !groups.contains(&group.as_str()) {
            groups.push(group);
        }
    }
    jdk::hash_order(&mut groups, |group| jdk::string_hash(group));
    match groups[..] {
        [] => Ok(None),
        [group] => Ok(Some(group.to_owned())),
        _ => Err(options.usage(format!(
            "The group ids provided in different places (directly using '--group', via '--consumer-property', or via \
             '--{old_config}') do not match. Detected group ids: '{}'",
            groups.join("', '")
        ))),
    }
}

fn start(options: &Options) -> Outcome<Start> {
    let text = if options.has("from-beginning") { "earliest" } else { options.text("offset")? };
    match text.parse() {
        Ok(offset @ 0..) => Ok(Start::Offset(offset)),
        _ if text.eq_ignore_ascii_case("earliest") => Ok(Start::Earliest),
        _ if text.eq_ignore_ascii_case("latest") => Ok(Start::Latest),
        _ => Err(options.usage(format!(
            "The provided offset value '{text}' is incorrect. Valid values are 'earliest', 'latest', or a non-negative long."
        ))),
    }
}

pub(super) fn timeout(options: &Options) -> Outcome<Option<Duration>> {
    Ok(options.number::<i64>("timeout-ms")?.and_then(|millis| millis.try_into().ok()).map(Duration::from_millis))
}

pub(super) fn formatter(options: &Options) -> Outcome<Formatter> {
    make_formatter(options).map_err(|failure| match failure {
        Failure::Thrown(thrown) => options.usage(thrown.message),
        Failure::Exit(_) => failure,
    })
}

fn make_formatter(options: &Options) -> Outcome<Formatter> {
    not_together(options, "property", "formatter-property")?;
    let property = name_in_use(options, "Option", "property", "formatter-property");
    let mut all = properties::load_if(options.value("formatter-config")?)?;
    for name in ["key-deserializer", "value-deserializer"] {
        all.extend(
            options
                .value(name)?
                .filter(|class| !class.is_empty())
                .map(|class| (name.replace('-', "."), class.to_owned())),
        );
    }
    all.extend(properties::of_pairs(&options.values(property)));
    Ok(Formatter::new(options.text("formatter")?, &all)?)
}
