//! The command line of `kafka-storage`, whose subcommands are also available as `ottla format`, `info`,
//! `version-mapping`, `feature-dependencies` and `random-uuid`. `ottla_controller::storage_tool` implements them.

use ottla_base::clock::{Clock, SystemClock};
use ottla_base::ids::{random_uuid, uuid_to_text};
use ottla_base::rng::Rng;
use ottla_broker::boot::Options;
use ottla_config::{BrokerConfig, VOLUME_VARIABLE, keys};
use ottla_controller::storage_tool::voters::DynamicVoters;
use ottla_controller::storage_tool::{Formatter, Rejected, features, info};
use ottla_disk::{DiskStorage, SyncMode};
use ottla_kafka_tools::argparse::{self, Given, Stop};
use ottla_kafka_tools::failure::exit_code;
use ottla_kafka_tools::generated::STORAGE;
use ottla_metadata::MetadataVersion;
use ottla_storage::log_dirs::MetaPropertiesEnsemble;
use std::io::Write;
use std::path::{Path, PathBuf};
use std::process::ExitCode;

const OWN_FORMAT_HELP: &str = "\
\x20 --override KEY=VALUE   Sets a property, as when starting the node. Can be
                         repeated, and makes --config optional.

With --standalone, --cluster-id is optional. The default is the id of directories
that are formatted already, or else CLUSTER_ID, or else a new one.
";

/// Runs `kafka-storage …`, which reads its configuration only from the file.
pub(crate) fn run_as_script(arguments: &[String]) -> ExitCode {
    match argparse::parse_with_files(&STORAGE, arguments) {
        Ok(given) => execute_and_print(&given, crate::configuration::script_options()),
        Err(stop) => exit_code(Err(stop.report())),
    }
}

/// Runs `ottla COMMAND …`, which also reads `KAFKA_*` variables, as a node does.
pub(crate) fn run(command: &str, arguments: &[String]) -> ExitCode {
    let renamed = |text: &str| text.replacen(STORAGE.name, "ottla", 1);
    let (words, overrides) = with_own_options(command, arguments);
    match argparse::parse_with_files(&STORAGE, &words) {
        Ok(given) => execute_and_print(
            &given,
            Options { environment: crate::environment::variables(), overrides, ..Options::default() },
        ),
        Err(Stop::Help(syntax)) => {
            let help = with_own_note(syntax.help).map_or_else(|| syntax.help.to_owned(), |help| help + OWN_FORMAT_HELP);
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

/// Returns the words for Kafka's parser, and the values of `--override`, which only `ottla format` has.
///
/// Kafka's parser requires the file and the cluster id. Where `ottla format` does not, an empty value stands for a
/// missing option, and a given one follows it and so takes precedence.
fn with_own_options(command: &str, arguments: &[String]) -> (Vec<String>, Vec<String>) {
    let (mut words, mut overrides) = (vec![command.to_owned()], Vec::new());
    if command != "format" {
        return ([&words, arguments].concat(), overrides);
    }
    let mut rest = arguments.iter();
    while let Some(word) = rest.next() {
        let value =
            if word == "--override" { rest.next().map(String::as_str) } else { word.strip_prefix("--override=") };
        match value {
            Some(value) => overrides.push(value.to_owned()),
            None => words.push(word.clone()),
        }
    }
    let is_standalone = words.iter().any(|word| word == "--standalone" || word == "-s");
    for (flag, is_optional) in [("--cluster-id", is_standalone), ("--config", !overrides.is_empty())] {
        if is_optional {
            words.splice(1..1, [flag.to_owned(), String::new()]);
        }
    }
    (words, overrides)
}

/// Formats a node's directories, and prints nothing. `arguments` are those of `ottla format`.
pub(crate) fn format_quietly(arguments: &[&str], options: &Options) -> Result<(), Rejected> {
    let words = Vec::from_iter(["format", "--config", ""].iter().chain(arguments).map(|word| (*word).to_owned()));
    let given = argparse::parse(&STORAGE, &words).map_err(|_| Rejected(format!("invalid arguments: {words:?}")))?;
    execute(&given, options.clone(), &mut String::new(), &mut String::new()).map(drop)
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
        Err(rejected) => {
            eprintln!("{rejected}");
            ExitCode::FAILURE
        }
    }
}

/// Returns false if the command found a problem and described it in `out`.
fn execute(given: &Given, options: Options, out: &mut String, log: &mut String) -> Result<bool, Rejected> {
    match given.command() {
        "random-uuid" => {
            out.push_str(&new_id());
            out.push('\n');
        }
        "version-mapping" => out.push_str(&features::version_mapping(given.value("--release-version"))?),
        "feature-dependencies" => features::feature_dependencies(given.values("--feature"), out)?,
        "info" => {
            let config = configuration(given, options)?;
            return Ok(info(&DiskStorage::new(SyncMode::Durable), &directories(&config), out));
        }
        "format" => {
            let of_variable = options.environment.iter().find(|(name, id)| name == "CLUSTER_ID" && !id.is_empty());
            let of_variable = of_variable.map(|(_, id)| id.clone());
            let is_script = options.ignores_variables;
            let config = configuration(given, options)?;
            let cluster_id = match given.value("--cluster-id").unwrap_or_default() {
                "" if given.has("--standalone") && !is_script => {
                    formatted_cluster_id(&config).or(of_variable).unwrap_or_else(new_id)
                }
                id => id.to_owned(),
            };
            format(given, &config, cluster_id, out, log)?;
        }
        other => return Err(Rejected(format!("Unknown command {other}"))),
    }
    Ok(true)
}

fn configuration(given: &Given, options: Options) -> Result<BrokerConfig, Rejected> {
    let file = given.value("--config").filter(|path| !path.is_empty() || options.ignores_variables);
    let options = Options { properties: file.map(PathBuf::from).or(options.properties), ..options };
    ottla_broker::boot::configuration(&options).map_err(|error| Rejected(error.to_string()))
}

pub(crate) fn new_id() -> String {
    uuid_to_text(random_uuid(&mut Rng::from_entropy()))
}

fn formatted_cluster_id(config: &BrokerConfig) -> Option<String> {
    let (storage, metadata_dir) = (DiskStorage::new(SyncMode::Durable), Path::new(&config.metadata_log_dir));
    MetaPropertiesEnsemble::load(&storage, &directories(config), metadata_dir).cluster_id().map(str::to_owned)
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

fn format(
    given: &Given,
    config: &BrokerConfig,
    cluster_id: String,
    out: &mut String,
    log: &mut String,
) -> Result<(), Rejected> {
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
        return Err(Rejected(format!(
            "You cannot specify {VOTERS} and format the node with --initial-controllers or --standalone. If you want to use \
             dynamic quorum, please remove {VOTERS} and specify controller.quorum.bootstrap.servers instead."
        )));
    }
    let mut initial_controllers = initial.map(DynamicVoters::parse).transpose()?;
    if standalone {
        if !config.roles.controller {
            return Err(Rejected("You can only use --standalone on a controller.".to_owned()));
        }
        let Some(endpoint) = config.advertised_controller_listeners.first() else {
            return Err(Rejected("No controller listeners found.".to_owned()));
        };
        let id = random_uuid(&mut rng);
        initial_controllers =
            Some(DynamicVoters::standalone(config.node_id, endpoint.host.as_deref(), endpoint.port, id));
    }
    let is_joining = given.has("--no-initial-controllers");
    if !is_joining && config.roles.controller && dynamic_quorum && initial_controllers.is_none() {
        return Err(Rejected(format!(
            "Because {VOTERS} is not set on this controller, you must specify one of the following: --standalone, \
             --initial-controllers, or --no-initial-controllers."
        )));
    }
    let formatter = Formatter {
        node_id: config.node_id,
        is_controller: config.roles.controller,
        cluster_id,
        directories: directories(config),
        metadata_log_dir: PathBuf::from(&config.metadata_log_dir),
        release,
        levels,
        unstable_features: unstable,
        ignore_formatted: given.has("--ignore-formatted"),
        credentials: given.values("--add-scram").to_vec(),
        controller_listener: config.controller_listener_names.first().cloned().unwrap_or_default(),
        initial_controllers,
        is_joining,
        dynamic_quorum,
    };
    formatter.run(&DiskStorage::new(SyncMode::Durable), SystemClock::new().now(), &mut rng, out, log)
}
