//! `kafka-topics`: lists, creates, describes and deletes topics, and adds partitions.

mod change;
mod describe;

use ottla_base::ids::is_internal_topic;
use ottla_client::{Client, Throttling};
use ottla_java::pattern::{Pattern, PatternError};

use crate::failure::{Exception, Outcome, catch};
use crate::jopt::Options;
use crate::{connect, generated, jdk, output};

const ACTIONS: [&str; 5] = ["list", "describe", "create", "alter", "delete"];

pub(crate) async fn main(args: Vec<String>) -> Outcome {
    let prepared = async {
        let options = read_options(&args)?;
        let mut config = connect::admin_config(&connect::properties_of(&options)?)?;
        // Of Kafka's tools, only this one turns off the retries after a quota violation.
        config.throttling = Throttling::Fail;
        Ok((connect::with_config(config).await?, options))
    };
    let (client, options) = catch(prepared.await, |thrown| errln!("{}\n{}", thrown.message, thrown.trace()))?;
    catch(act(&client, &options).await, |thrown| {
        outln!("Error while executing topic command : {}", thrown.message);
        output::log("ERROR", "org.apache.kafka.tools.TopicCommand", &thrown.trace());
    })
}

fn read_options(args: &[String]) -> Outcome<Options> {
    let options = Options::parse(&generated::TOPICS, args)?;
    if args.is_empty() {
        return Err(options.usage("Create, delete, describe, or change a topic."));
    }
    options.help_or_version()?;
    if options.count(&ACTIONS) != 1 {
        return Err(
            options.usage("Command must include exactly one action: --list, --describe, --create, --alter or --delete")
        );
    }
    if options.has("delete-config") {
        errln!(
            "delete-config option is no longer supported and deprecated since version 4.0. The config will be fully \
             removed in future releases."
        );
    }
    check_required(&options)?;
    check_combinations(&options)?;
    Ok(options)
}

fn check_required(options: &Options) -> Outcome {
    if !options.has("bootstrap-server") {
        return Err(Exception::illegal_argument("--bootstrap-server must be specified").into());
    }
    if options.has("describe") && options.has("if-exists") {
        match options.count(&["topic", "topic-id"]) {
            0 => return Err(options.usage("--topic or --topic-id is required to describe a topic")),
            1 => {}
            _ => outln!(
                "Only topic id will be used when both --topic and --topic-id are specified and topicId is not \
                 Uuid.ZERO_UUID"
            ),
        }
    }
    if options.count(&["list", "describe"]) == 0 {
        options.require(&["topic"])?;
    }
    if options.has("alter") {
        if options.has("config") {
            return Err(options.usage(
                "Option combination \"[[bootstrap-server], [config]]\" can't be used with option \"[alter]\" (To alter \
                 topic configurations, the kafka-configs tool can be used.)",
            ));
        }
        options.require(&["partitions"])?;
    }
    Ok(())
}

fn check_combinations(options: &Options) -> Outcome {
    let only_with = |option, actions: &[&str]| {
        options.exclude(option, &Vec::from_iter(ACTIONS.into_iter().filter(|action| !actions.contains(action))))
    };
    only_with("config", &["alter", "create"])?;
    only_with("partitions", &["alter", "create"])?;
    only_with("replication-factor", &["create"])?;
    only_with("replica-assignment", &["alter", "create"])?;
    if options.has("create") {
        options.exclude("replica-assignment", &["partitions", "replication-factor"])?;
    }
    for (report, _) in describe::REPORTS {
        only_with(report, &["describe"])?;
        options.exclude(report, &["topics-with-overrides"])?;
    }
    only_with("topics-with-overrides", &["describe"])?;
    only_with("if-exists", &["alter", "delete", "describe"])?;
    only_with("if-not-exists", &["create"])?;
    only_with("exclude-internal", &["list", "describe"])
}

async fn act(client: &Client, options: &Options) -> Outcome {
    if options.has("create") {
        change::create(client, options).await
    } else if options.has("alter") {
        change::alter(client, options).await
    } else if options.has("delete") {
        change::delete(client, options).await
    } else if options.has("describe") {
        describe::describe(client, options).await
    } else {
        outln!("{}", matching(client, options).await?.join("\n"));
        Ok(())
    }
}

/// Returns the sorted names of the topics that `--topic` matches.
async fn matching(client: &Client, options: &Options) -> Outcome<Vec<String>> {
    let filter = options.value("topic")?.map(include_list).transpose()?;
    let names = client.list_topics().await?.into_iter().map(|topic| topic.name).collect();
    let mut names = jdk::select::<String>(names, |name| filter.as_ref().map_or(Ok(true), |it| it.matches(name)))?;
    names.retain(|name| !(is_internal_topic(name) && options.has("exclude-internal")));
    names.sort();
    Ok(names)
}

/// Like [`matching`], but fails if no topic matches and `--if-exists` is not given.
async fn existing(client: &Client, options: &Options) -> Outcome<Vec<String>> {
    let (names, wanted) = (matching(client, options).await?, options.text("topic")?);
    if names.is_empty() && !wanted.is_empty() && !options.has("if-exists") {
        return Err(Exception::illegal_argument(format!("Topic '{wanted}' does not exist as expected")).into());
    }
    Ok(names)
}

/// Parses comma-separated regular expressions, like Kafka's `TopicFilter.IncludeList`.
pub(crate) fn include_list(list: &str) -> Result<Pattern, Exception> {
    let expression = list.trim().replace(',', "|").replace(' ', "");
    let expression = expression.trim_matches(['"', '\'']);
    Pattern::new(expression).map_err(|error| match error {
        PatternError::Syntax(_) => Exception::runtime(format!("{expression} is an invalid regex.")),
        PatternError::Unsupported(_) => jdk::no_pattern(expression, &error),
    })
}
