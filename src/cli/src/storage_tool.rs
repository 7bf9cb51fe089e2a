//! The command line of `kafka-storage`, whose subcommands are also available as `ottla format`, `info`,
//! `version-mapping`, `feature-dependencies` and `random-uuid`. `ottla_controller::storage_tool` implements them.

use ottla_base::clock::{Clock, SystemClock};
use ottla_base::config::{BrokerConfig, VOLUME_VARIABLE, keys};
use ottla_base::ids::{random_uuid, uuid_to_text};
use ottla_base::rng::Rng;
use ottla_base::storage::{DiskStorage, SyncMode};
use ottla_broker::boot::Options;
use ottla_controller::storage_tool::voters::DynamicVoters;
use ottla_controller::storage_tool::{Formatter, Refused, features, info};
use ottla_metadata::MetadataVersion;
use ottla_tools::argparse::{self, Given, Stop};
use ottla_tools::failure::exit_code;
use ottla_tools::generated::STORAGE;
use std::io::Write;
use std::path::PathBuf;
use std::process::ExitCode;

/// Runs `kafka-storage …`, which reads its configuration only from the file.
pub fn run_as_script(arguments: &[String]) -> ExitCode {
    match argparse::parse_with_files(&STORAGE, arguments) {
        Ok(given) => execute_and_print(&given, crate::scripts::options()),
        Err(stop) => exit_code(Err(stop.report())),
    }
}

/// Runs `ottla COMMAND …`, which also reads `KAFKA_*` variables, as a node does.
pub fn run(command: &str, arguments: &[String]) -> ExitCode {
    let renamed = |text: &str| text.replacen(STORAGE.name, "ottla", 1);
    match argparse::parse_with_files(&STORAGE, &[&[command.to_owned()], arguments].concat()) {
        Ok(given) => {
            execute_and_print(&given, Options { environment: crate::environment::variables(), ..Options::default() })
        }
        Err(Stop::Help(syntax)) => {
            let help = with_own_note(syntax.help).unwrap_or_else(|| syntax.help.to_owned());
            // The reader may have closed the pipe.
            let _ = std::io::stdout().write_all(renamed(&help).as_bytes());
            ExitCode::SUCCESS
        }
        Err(Stop::Wrong(complaint)) => {
            eprintln!("{}ottla: error: {}", renamed(complaint.usage), complaint.sentence);
            ExitCode::FAILURE
        }
    }
}

/// Replaces the note in Kafka's help that no earlier release can use the formatted directory. That restriction does not
/// apply to a directory that Ottla formats.
fn with_own_note(help: &str) -> Option<String> {
    let (before, note) = help.split_once("default is")?;
    let (_, after) = note.split_once("regardless of this setting.")?;
    let (latest, indent) = (MetadataVersion::LATEST_PRODUCTION.version(), " ".repeat(25));
    let note = format!("With a release before 4.4, that\n{indent}release can start the directory.");
    Some(format!("{before}default is {latest}. {note}{after}"))
}

fn execute_and_print(given: &Given, options: Options) -> ExitCode {
    let (mut out, mut log) = (String::new(), String::new());
    let result = execute(given, options, &mut out, &mut log);
    // The reader may have closed the pipe.
    let _ = std::io::stdout().write_all(out.as_bytes());
    eprint!("{log}");
    match result {
        Ok(true) => ExitCode::SUCCESS,
        Ok(false) => ExitCode::FAILURE,
        Err(refused) => {
            eprintln!("{refused}");
            ExitCode::FAILURE
        }
    }
}

/// Returns false if the command found a problem and described it in `out`.
fn execute(given: &Given, options: Options, out: &mut String, log: &mut String) -> Result<bool, Refused> {
    match given.command() {
        "random-uuid" => {
            out.push_str(&uuid_to_text(random_uuid(&mut Rng::from_entropy())));
            out.push('\n');
        }
        "version-mapping" => out.push_str(&features::version_mapping(given.value("--release-version"))?),
        "feature-dependencies" => features::feature_dependencies(given.values("--feature"), out)?,
        "info" => {
            let config = configuration(given, options)?;
            return Ok(info(&DiskStorage::new(SyncMode::Durable), &directories(&config), out));
        }
        "format" => format(given, &configuration(given, options)?, out, log)?,
        other => return Err(Refused(format!("Unknown command {other}"))),
    }
    Ok(true)
}

fn configuration(given: &Given, options: Options) -> Result<BrokerConfig, Refused> {
    let options = Options { properties: given.value("--config").map(PathBuf::from), ..options };
    ottla_broker::boot::configuration(&options).map_err(|error| Refused(error.to_string()))
}

/// All of a node's directories.
fn directories(config: &BrokerConfig) -> Vec<PathBuf> {
    let mut all: Vec<PathBuf> = config.log_dirs.iter().chain([&config.metadata_log_dir]).map(PathBuf::from).collect();
    all.sort();
    all.dedup();
    all
}

/// Returns whether the node runs in the image and is its own only voter, as in the image's `config/server.properties`.
/// Scripts for Kafka 3 format with that file alone. Kafka 4's quick start adds `--standalone`, which describes the same
/// quorum.
fn is_sole_voter_in_image(config: &BrokerConfig) -> bool {
    std::env::var_os(VOLUME_VARIABLE).is_some_and(|volume| !volume.is_empty())
        && matches!(&config.quorum.voters[..], [only] if only.node_id == config.node_id)
}

fn format(given: &Given, config: &BrokerConfig, out: &mut String, log: &mut String) -> Result<(), Refused> {
    const VOTERS: &str = keys::CONTROLLER_QUORUM_VOTERS.name;
    let mut rng = Rng::from_entropy();
    let unstable = config.values.of(keys::UNSTABLE_FEATURE_VERSIONS_ENABLE);
    let release =
        given.value("--release-version").map(|text| features::from_version_string(text, unstable)).transpose()?;
    let levels =
        given.values("--feature").iter().map(|text| features::name_and_level(text)).collect::<Result<_, _>>()?;
    let (initial, standalone) = (given.value("--initial-controllers"), given.has("--standalone"));
    let dynamic_quorum = config.quorum.voters.is_empty() || (standalone && is_sole_voter_in_image(config));
    if !dynamic_quorum && (initial.is_some() || standalone) {
        return Err(Refused(format!(
            "You cannot specify {VOTERS} and format the node with --initial-controllers or --standalone. If you want to use \
             dynamic quorum, please remove {VOTERS} and specify controller.quorum.bootstrap.servers instead."
        )));
    }
    let mut initial_controllers = initial.map(DynamicVoters::parse).transpose()?;
    if standalone {
        if !config.roles.controller {
            return Err(Refused("You can only use --standalone on a controller.".to_owned()));
        }
        let Some(endpoint) = config.advertised_controller_listeners.first() else {
            return Err(Refused("No controller listeners found.".to_owned()));
        };
        let id = random_uuid(&mut rng);
        initial_controllers =
            Some(DynamicVoters::standalone(config.node_id, endpoint.host.as_deref(), endpoint.port, id));
    }
    if !given.has("--no-initial-controllers")
        && config.roles.controller
        && dynamic_quorum
        && initial_controllers.is_none()
    {
        return Err(Refused(format!(
            "Because {VOTERS} is not set on this controller, you must specify one of the following: --standalone, \
             --initial-controllers, or --no-initial-controllers."
        )));
    }
    let formatter = Formatter {
        node_id: config.node_id,
        is_controller: config.roles.controller,
        cluster_id: given.value("--cluster-id").unwrap_or_default().to_owned(),
        directories: directories(config),
        metadata_log_dir: PathBuf::from(&config.metadata_log_dir),
        release,
        levels,
        unstable_features: unstable,
        ignore_formatted: given.has("--ignore-formatted"),
        credentials: given.values("--add-scram").to_vec(),
        controller_listener: config.controller_listener_names.first().cloned().unwrap_or_default(),
        initial_controllers,
        dynamic_quorum,
    };
    formatter.run(&DiskStorage::new(SyncMode::Durable), SystemClock::new().now(), &mut rng, out, log)
}
