//! The released functions that Ottla no longer uses. They remain for programs that were written for an earlier release.
//!
//! Each one keeps its released path, and has a test in `tests/rust_api/`.

#![allow(deprecated)]

use crate::boot::{Options, Pod, StartError, run_command, validate_declared};
use crate::http::Bound;
use crate::http::schema_registry::front;
use crate::node::Node;
use crate::node::declared::{Declared, Seed};
use crate::seed::error::LoadError;
use crate::seed::{Failure, Loaded, Sources, at_startup, load_spooled, seed_of};
use ottla_base::strict::Strictness;
use ottla_registry::settings::CompatibilityLevel;
use std::path::Path;
use std::sync::Arc;

/// Runs a node until a signal arrives, with the files of Strimzi's operator.
#[doc(hidden)]
#[deprecated(note = "run `ottla strimzi`")]
pub fn run_in_pod(options: Options, pod: &Pod) -> Result<(), StartError> {
    run_command(options.into(), Some(pod), &|| ())
}

/// Validates the declarations for a cluster with this number of brokers, and returns the warnings.
#[doc(hidden)]
#[deprecated(note = "a node validates its declarations at startup")]
pub fn check_declared(options: &Options, brokers: i16) -> Result<Vec<String>, StartError> {
    validate_declared(&options.clone().into(), brokers)
}

/// Starts a schema registry that forwards its calls, and returns once a broker responds.
#[doc(hidden)]
#[deprecated(note = "run `ottla schema-registry`")]
pub async fn open(bound: Bound, config: ottla_client::Config) -> std::io::Result<()> {
    front::open_with(bound, config, Strictness::default()).await
}

/// Seeds the cluster from declarations that have their records in memory.
#[doc(hidden)]
#[deprecated(note = "set `boot::Options::seed`")]
pub async fn at_start(node: Arc<Node>, declared: Arc<Declared>, is_standalone: bool) -> Result<(), Failure> {
    let seed = seed_of(&node, declared);
    at_startup(node, seed, is_standalone).await
}

/// Reads and validates all declarations, and returns them with all records in memory.
#[doc(hidden)]
#[deprecated(note = "set `boot::Options::seed`")]
pub fn load(sources: &Sources<'_>) -> Result<Loaded, LoadError> {
    load_with_level(sources, sources.registry.unwrap_or_default())
}

/// As [`load`]. `level` is the default compatibility level, also of a registry that only the seed enables.
#[doc(hidden)]
#[deprecated(note = "set `boot::Options::seed`")]
pub fn load_with_level(sources: &Sources<'_>, level: CompatibilityLevel) -> Result<Loaded, LoadError> {
    let (Seed { declared, contents, .. }, warnings) = load_spooled(sources, level)?;
    let mut declared = Arc::into_inner(declared).expect("a new seed is not shared");
    for topic in &mut declared.topics {
        let Some(content) = contents.get(&topic.name) else { continue };
        let copied = content.records.all().consume_while(&mut |record| {
            topic.records.push(record.to_record());
            true
        });
        copied.map_err(|source| LoadError::Unreadable {
            path: sources.seed.map(Path::to_owned).unwrap_or_default(),
            source,
        })?;
    }
    Ok(Loaded { declared, warnings })
}
