//! `kafka-streams-application-reset`: moves the offsets of a Streams application (`offsets`), and deletes its internal
//! topics.
//!
//! Invariant: a topic is deleted only if it has the name of a Kafka Streams internal topic, and the command line does
//! not list it as an input.

mod offsets;

use ottla_base::errors::codes;
use ottla_client::admin::member_description::MemberDescription;
use ottla_client::{Client, TopicPartition};

use crate::failure::{Exception, Failure, Outcome, catch, executed};
use crate::jopt::Options;
use crate::streams_groups::internal_topics;
use crate::{connect, generated, jdk, properties};

pub(crate) async fn main(args: Vec<String>) -> Outcome {
    catch(run(&args).await, |thrown| err!("ERROR: {thrown}\n{}", thrown.trace()))
}

async fn run(args: &[String]) -> Outcome {
    let options = read(args)?;
    let group = options.text("application-id")?;
    let mut config = "command-config";
    if options.has("config-file") {
        config = "config-file";
        outln!(
            "Option --config-file has been deprecated and will be removed in a future version. Use --command-config \
             instead."
        );
    }
    let mut properties = properties::load_if(options.value(config)?)?;
    let servers = options.value("bootstrap-server")?.unwrap_or("localhost:9092");
    properties.insert("bootstrap.servers".into(), servers.into());
    let client = connect::admin(properties.clone()).await?;
    ensure_inactive(&client, &options, group).await?;

    let listed = client.list_topics().await.map_err(executed)?;
    let topics = jdk::hash_set(listed.into_iter().filter(|topic| !topic.internal).map(|topic| topic.name).collect());
    if options.has("dry-run") {
        outln!("----Dry run displays the actions which will be performed when running Streams Reset Tool----");
    }
    let reset = offsets::OffsetResetter { client: &client, options: &options, group, properties: &properties };
    let missing = reset.run(&topics).await?;
    delete_internal_topics(&client, &options, group, topics).await?;
    if missing > 0 { Err(Failure::Exit(1)) } else { Ok(()) }
}

fn read(args: &[String]) -> Outcome<Options> {
    let options = Options::parse_or_usage(&generated::STREAMS_APPLICATION_RESET, args)?;
    if options.count(&["application-id", "help", "version"]) == 0 {
        return Err(options.usage("Missing required option(s) [application-id]"));
    }
    options.help_or_version()?;
    offsets::SCENARIOS.iter().try_for_each(|name| options.exclude(name, &offsets::SCENARIOS))?;
    options.exclude("config-file", &["command-config"])?;
    Ok(options)
}

/// Returns the topics in the comma-separated values of `option`.
fn named(options: &Options, option: &str) -> Vec<String> {
    let topics = options.values(option).into_iter().flat_map(|list| list.split(','));
    topics.filter(|topic| !topic.is_empty()).map(str::to_owned).collect()
}

async fn ensure_inactive(client: &Client, options: &Options, group: &str) -> Outcome {
    let members = match client.describe_consumer_group(group).await {
        Err(error) if error.code == codes::GROUP_ID_NOT_FOUND => Vec::new(),
        described => described.map_err(executed)?.members,
    };
    if members.is_empty() {
        return Ok(());
    }
    if options.has("force") {
        outln!("Force deleting all active members in the group: {group}");
        return Ok(client.remove_members(group, &members).await.map_err(executed)?);
    }
    let message = format!(
        "Consumer group '{group}' is still active and has following members: {}. Make sure to stop all running \
         application instances before running the reset tool. You can use option '--force' to remove active members \
         from the group.",
        jdk::list(members.iter().map(described))
    );
    Err(Exception::illegal_state(message).into())
}

/// Formats a member like Java's `MemberDescription.toString`.
fn described(member: &MemberDescription) -> String {
    let assigned = |partitions: &[TopicPartition]| {
        format!("(topicPartitions={})", jdk::join(jdk::hash_set(partitions.to_vec()), ","))
    };
    let target = match member.epoch {
        Some(_) => format!("Optional[{}]", assigned(&member.target_assignment.partitions())),
        None => "Optional.empty".to_owned(),
    };
    format!(
        "(memberId={}, groupInstanceId={}, rackId=null, clientId={}, host={}, assignment={}, \
         targetAssignment={target}, memberEpoch={}, upgraded={})",
        member.id,
        if member.instance_id.is_empty() { "null" } else { &member.instance_id },
        member.client_id,
        member.host,
        assigned(&member.assignment.partitions()),
        member.epoch.map_or("null".to_owned(), |epoch| epoch.to_string()),
        member.upgraded.map_or("null".to_owned(), |upgraded| upgraded.to_string()),
    )
}

async fn delete_internal_topics(client: &Client, options: &Options, group: &str, mut topics: Vec<String>) -> Outcome {
    let inputs = [named(options, "input-topics"), named(options, "intermediate-topics")].concat();
    topics.retain(|topic| !inputs.contains(topic) && internal_topics::has_internal_name(topic, group));
    let specified = named(options, "internal-topics");
    if !specified.iter().all(|topic| topics.contains(topic)) {
        let message = "Invalid topic specified in the --internal-topics option. Ensure that the topics specified are \
                       all internal topics. Do a dry run without the --internal-topics option to see the list of all \
                       internal topics that can be deleted.";
        return Err(Exception::illegal_argument(message).into());
    }
    let (how, topics) = if specified.is_empty() { ("inferred", topics) } else { ("specified", specified) };
    outln!("Deleting {how} internal topics {}", jdk::list(&topics));
    let failures = if options.has("dry-run") { Vec::new() } else { internal_topics::delete(client, topics).await };
    for (topic, error) in &failures {
        err!("ERROR: deleting topic {topic}\n{}", executed(error.clone()).trace());
    }
    if !failures.is_empty() {
        return Err(Exception::runtime("Encountered an error deleting one or more topics").into());
    }
    outln!("Done.");
    Ok(())
}
