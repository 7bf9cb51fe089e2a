//! `kafka-reassign-partitions`: moves partitions between brokers, and replicas between log directories.
//!
//! `plan` reads the JSON file, `current` reads the current assignment, and `generate` proposes a new one. `actions`
//! executes, verifies or cancels a plan, using `moves` for log directories and `throttles` for rate limits. As in
//! Kafka, errors go to standard output.

mod actions;
mod current;
mod generate;
mod moves;
mod plan;
mod throttles;

use crate::failure::{Failure, Outcome, catch};
use crate::generated::REASSIGN_PARTITIONS;
use crate::jopt::Options;
use crate::{connect, properties};
use plan::Plan;

const PLAN_FILE: &str = "reassignment-json-file";

/// Each action with its required options, and the options that it allows in addition to [`FOR_ALL`].
const ACTIONS: [(&str, &[&str], &[&str]); 5] = [
    ("generate", &["topics-to-move-json-file", "broker-list"], &["disable-rack-aware"]),
    (
        "execute",
        &[PLAN_FILE],
        &["additional", "throttle", "replica-alter-log-dirs-throttle", "timeout", "disallow-replication-factor-change"],
    ),
    ("verify", &[PLAN_FILE], &["preserve-throttles"]),
    ("cancel", &[PLAN_FILE], &["bootstrap-controller", "preserve-throttles", "timeout"]),
    ("list", &[], &["bootstrap-controller"]),
];
const FOR_ALL: &[&str] = &["bootstrap-server", "command-config"];

pub(crate) async fn main(args: Vec<String>) -> Outcome {
    let options = Options::parse(&REASSIGN_PARTITIONS, &args)?;
    options.help_or_version()?;
    let outcome = run(action(&options)?, &options).await;
    catch(outcome, |exception| outln!("Error: {}\n{}", exception.message, exception.trace()))
}

fn action(options: &Options) -> Outcome<&'static str> {
    let chosen: Vec<_> = ACTIONS.into_iter().filter(|(name, ..)| options.has(name)).collect();
    let [(action, needed, allowed)] = chosen[..] else {
        let names = ACTIONS.map(|(name, ..)| name).join(", --");
        return Err(options.usage(format!("Command must include exactly one action: --{names}")));
    };
    match options.count(&["bootstrap-server", "bootstrap-controller"]) {
        0 => return Err(options.usage("Please specify either --bootstrap-server or --bootstrap-controller")),
        1 => options.require(needed)?,
        _ => return Err(options.usage("Please don't specify both --bootstrap-server and --bootstrap-controller")),
    }
    let fitting = [&[action], needed, allowed, FOR_ALL].concat();
    match options.given.iter().find(|(name, _)| !fitting.contains(name)) {
        Some((name, _)) => Err(options.usage(format!("Option \"[{name}]\" can't be used with action \"[{action}]\""))),
        None => Ok(action),
    }
}

async fn run(action: &str, options: &Options) -> Outcome {
    let mut properties = properties::load_if(options.value("command-config")?)?;
    connect::bootstrap(&mut properties, options.value("bootstrap-server")?, options.value("bootstrap-controller")?)?;
    properties.entry("client.id".into()).or_insert_with(|| "reassign-partitions-tool".into());
    let client = connect::admin(properties).await?;
    let plan = || Plan::read(options.text(PLAN_FILE)?);
    match action {
        "generate" => generate::run(&client, options).await,
        "execute" => actions::execute(&client, options, &plan()?).await,
        "verify" => actions::verify(&client, options, &plan()?).await,
        "cancel" => actions::cancel(&client, options, &plan()?).await,
        _ => actions::list(&client).await,
    }
}

/// Prints a message without an exception trace, and returns exit code 1 as a failure.
fn terse(message: &str) -> Failure {
    outln!("{message}");
    Failure::Exit(1)
}

fn plural(count: usize) -> &'static str {
    if count == 1 { "" } else { "s" }
}
