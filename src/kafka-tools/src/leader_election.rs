//! `kafka-leader-election`: a preferred or an unclean election, for one partition, those of a file, or all.

use crate::failure::{Exception, Failure, Outcome, executed};
use crate::generated::LEADER_ELECTION;
use crate::jdk::{Hashed, hash_set};
use crate::jopt::{Options, unparsable};
use crate::operations::{command_failed, duplicates, operation_failed, traced};
use crate::properties::{self, Properties};
use crate::{connect, jdk, json};
use ottla_base::errors::codes;
use ottla_client::admin::elections::ElectionType;
use ottla_client::{Error, TopicPartition};
use std::collections::BTreeSet;

pub(crate) async fn main(args: Vec<String>) -> Outcome {
    traced(execute(&args).await)
}

async fn execute(args: &[String]) -> Outcome {
    let options = Options::parse(&LEADER_ELECTION, args)?;
    options.help_or_version()?;
    check(&options)?;
    let type_name = options.text("election-type")?;
    let election_type = election_type(type_name)?;
    let partitions = partitions(&options)?;
    let client = connect::admin(client_properties(&options)?).await?;
    let results = client.elect_leaders(election_type, partitions.as_ref()).await.map_err(election_failed)?;
    print(&type_name.to_uppercase(), results)
}

fn check(options: &Options) -> Outcome {
    const CHOICES: [&str; 3] = ["topic", "all-topic-partitions", "path-to-json-file"];
    let missing = jdk::join(["bootstrap-server", "election-type"].into_iter().filter(|name| !options.has(name)), ", ");
    if !missing.is_empty() {
        return Err(command_failed(format!("Missing required option(s): {missing}")).into());
    }
    options.exclude("admin.config", &["command-config"])?;
    let rejection = match (options.has("topic"), options.has("partition")) {
        _ if options.count(&CHOICES) != 1 => {
            &format!("One and only one of the following options is required: {}", CHOICES.join(", "))
        }
        (true, false) => "Missing required option(s): partition",
        (false, true) => "Option partition is only allowed if topic is used",
        _ => return Ok(()),
    };
    Err(command_failed(rejection).into())
}

fn election_type(name: &str) -> Result<ElectionType, Exception> {
    match name.to_uppercase().as_str() {
        "PREFERRED" => Ok(ElectionType::Preferred),
        "UNCLEAN" => Ok(ElectionType::Unclean),
        _ => {
            let message = format!("Value [{name}] is not one of [[PREFERRED,UNCLEAN]]");
            Err(unparsable("election-type", name, Exception::new("joptsimple.ValueConversionException", message)))
        }
    }
}

/// Returns the selected partitions, or `None` for all partitions.
fn partitions(options: &Options) -> Result<Option<BTreeSet<TopicPartition>>, Exception> {
    let Some(path) = options.value("path-to-json-file")? else {
        let named = options.value("topic")?.zip(options.number("partition")?);
        return Ok(named.map(|(topic, partition)| [TopicPartition::new(topic, partition)].into()));
    };
    let wrapped = Exception::unchecked;
    let rejected = |why: &str| operation_failed(format!("Replica election data {why}"));
    let document = json::parse(&crate::text_file::read(path).map_err(wrapped)?).map_err(|_| rejected("is empty"))?;
    let entries = json::entries(&document, "partitions").map_err(wrapped)?;
    let entries = entries.ok_or_else(|| rejected("is missing \"partitions\" field"))?;
    let partitions: Vec<_> = entries.iter().map(json::partition).collect::<Result<_, _>>().map_err(wrapped)?;
    match duplicates(&partitions).as_slice() {
        [] => Ok(Some(partitions.into_iter().collect())),
        twice => Err(rejected(&format!("contains duplicate partitions: {}", jdk::list(twice)))),
    }
}

fn client_properties(options: &Options) -> Result<Properties, Exception> {
    if options.has("admin.config") {
        outln!(
            "Option --admin.config has been deprecated and will be removed in a future version. Use --command-config instead."
        );
    }
    let mut properties = properties::of_pairs(&["default.api.timeout.ms=30000", "request.timeout.ms=15000"]);
    properties.extend(properties::load_if(options.value("admin.config")?.or(options.value("command-config")?))?);
    properties.insert("bootstrap.servers".into(), options.text("bootstrap-server")?.into());
    Ok(properties)
}

fn election_failed(error: Error) -> Exception {
    let exception = match error.code {
        codes::REQUEST_TIMED_OUT => command_failed("Timeout waiting for election results").caused_by(error.into()),
        codes::CLUSTER_AUTHORIZATION_FAILED => command_failed("Not authorized to perform leader election"),
        _ => return executed(error).unchecked(),
    };
    outln!("{}", exception.message);
    exception
}

fn print(type_name: &str, mut results: Vec<(TopicPartition, Result<(), Error>)>) -> Outcome {
    jdk::hash_order(&mut results, |(partition, _)| partition.hash_code());
    let (mut elected, mut needless, mut failed) = (Vec::new(), Vec::new(), Vec::new());
    for (partition, result) in results {
        match result {
            Ok(()) => elected.push(partition),
            Err(error) if error.code == codes::ELECTION_NOT_NEEDED => needless.push(partition),
            Err(error) => failed.push((partition, error)),
        }
    }
    if !elected.is_empty() {
        outln!(
            "Successfully completed leader election ({type_name}) for partitions {}",
            jdk::join(hash_set(elected), ", ")
        );
    }
    if !needless.is_empty() {
        outln!("Valid replica already elected for partitions {}", jdk::join(hash_set(needless), ", "));
    }
    if failed.is_empty() {
        return Ok(());
    }
    jdk::hash_order(&mut failed, |(partition, _)| partition.hash_code());
    let exception = command_failed(format!("{} replica(s) could not be elected", failed.len()));
    let mut trace = exception.trace();
    for (partition, error) in failed {
        outln!("Error completing leader election ({type_name}) for partition: {partition}: {error}");
        trace += &format!("\tSuppressed: {error}\n");
    }
    Err(Failure::said(format!("{}\n{trace}", exception.message)))
}
