//! Kafka's console tools: their options, output and exit codes, against any broker that speaks Kafka's protocol.
//!
//! A tool is a module with `async fn main(args) -> Outcome`, and a line in `TOOLS`. It runs on the thread that calls [`run`].
//!
//! Invariant: a tool reads options and prints. Requests, routing and retries belong to `ottla-client`.

pub mod jdk;
#[macro_use]
pub mod output;

pub mod argparse;
pub mod connect;
pub mod failure;
pub mod generated;
pub mod jopt;
pub mod properties;
mod syntax;

mod acls;
mod application_reset;
mod broker_api_versions;
mod cluster;
mod configs;
pub mod console;
mod consumer_groups;
mod delegation_tokens;
mod delete_records;
mod dump_log;
mod features;
mod get_offsets;
mod groups;
mod json;
mod leader_election;
mod librdkafka;
mod log_dirs;
mod metadata_quorum;
mod operations;
mod perf;
mod reassign_partitions;
mod share_groups;
mod streams_groups;
mod text_file;
mod topics;
mod transactions;

use std::pin::Pin;
use std::process::ExitCode;

use console::schemas::{self, SchemaType};
use failure::{Failure, Outcome};

type Main = fn(Vec<String>) -> Pin<Box<dyn Future<Output = Outcome>>>;

/// Each tool's name and entry point, sorted by name.
const TOOLS: &[(&str, Main)] = &[
    ("kafka-acls", |args| Box::pin(acls::main(args))),
    ("kafka-avro-console-consumer", |args| Box::pin(schemas::consume(SchemaType::Avro, args))),
    ("kafka-avro-console-producer", |args| Box::pin(schemas::produce(SchemaType::Avro, args))),
    ("kafka-broker-api-versions", |args| Box::pin(broker_api_versions::main(args))),
    ("kafka-cluster", |args| Box::pin(cluster::main(args))),
    ("kafka-configs", |args| Box::pin(configs::main(args))),
    ("kafka-console-consumer", |args| Box::pin(console::consumer::main(args))),
    ("kafka-console-producer", |args| Box::pin(console::producer::main(args))),
    ("kafka-console-share-consumer", |args| Box::pin(console::share_consumer::main(args))),
    ("kafka-consumer-groups", |args| Box::pin(consumer_groups::main(args))),
    ("kafka-consumer-perf-test", |args| Box::pin(perf::consumer::main(args))),
    ("kafka-delegation-tokens", |args| Box::pin(delegation_tokens::main(args))),
    ("kafka-delete-records", |args| Box::pin(delete_records::main(args))),
    ("kafka-dump-log", |args| Box::pin(dump_log::main(args))),
    ("kafka-e2e-latency", |args| Box::pin(perf::end_to_end::main(args))),
    ("kafka-features", |args| Box::pin(features::main(args))),
    ("kafka-get-offsets", |args| Box::pin(get_offsets::main(args))),
    ("kafka-groups", |args| Box::pin(groups::all::main(args))),
    ("kafka-json-schema-console-consumer", |args| Box::pin(schemas::consume(SchemaType::Json, args))),
    ("kafka-json-schema-console-producer", |args| Box::pin(schemas::produce(SchemaType::Json, args))),
    ("kafka-leader-election", |args| Box::pin(leader_election::main(args))),
    ("kafka-log-dirs", |args| Box::pin(log_dirs::main(args))),
    ("kafka-metadata-quorum", |args| Box::pin(metadata_quorum::main(args))),
    ("kafka-producer-perf-test", |args| Box::pin(perf::producer::main(args))),
    ("kafka-protobuf-console-consumer", |args| Box::pin(schemas::consume(SchemaType::Protobuf, args))),
    ("kafka-protobuf-console-producer", |args| Box::pin(schemas::produce(SchemaType::Protobuf, args))),
    ("kafka-reassign-partitions", |args| Box::pin(reassign_partitions::main(args))),
    ("kafka-share-groups", |args| Box::pin(share_groups::main(args))),
    ("kafka-streams-application-reset", |args| Box::pin(application_reset::main(args))),
    ("kafka-streams-groups", |args| Box::pin(streams_groups::main(args))),
    ("kafka-topics", |args| Box::pin(topics::main(args))),
    ("kafka-transactions", |args| Box::pin(transactions::main(args))),
];

/// The tools' names, without `.sh`.
pub fn names() -> impl Iterator<Item = &'static str> {
    TOOLS.iter().map(|(name, _)| *name)
}

/// Runs the tool `name` to its end. Precondition: the caller is not inside a tokio runtime.
pub fn run(name: &str, args: Vec<String>) -> ExitCode {
    failure::exit_code(outcome(name, args))
}

fn outcome(name: &str, args: Vec<String>) -> Outcome {
    let Some((_, main)) = TOOLS.iter().find(|(known, _)| *known == name) else {
        return Err(Failure::said(format!("There is no tool {name}. The tools are: {}.", jdk::join(names(), ", "))));
    };
    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build();
    let runtime = runtime.map_err(|error| Failure::said(format!("{name} cannot start: {error}")))?;
    let outcome = runtime.block_on(main(args));
    // Do not wait for blocking tasks, because a read of standard input or a DNS lookup may never return.
    runtime.shutdown_background();
    outcome
}
