//! `ottla run -- COMMAND` runs an ephemeral broker or cluster for the duration of one command.
//!
//! The broker is a child process detached from the terminal. Ctrl-C therefore reaches only the command, which can
//! still use the broker to clean up. The broker does not share the command's standard streams.

mod chaos_report;
mod diagnoses;
mod interim;
mod replay;
mod report;
mod seeds;
mod signals;
mod ui_on_failure;
mod variables;

use self::chaos_report::ChaosReport;
use self::diagnoses::{Collected, Collector, FailOn};
use self::report::Findings;
use self::seeds::Seeds;
use self::signals::Signals;
use self::ui_on_failure::UiOnFailure;
use crate::chaos;
use crate::cluster::{self, node};
use crate::declared::Declared;
use crate::for_tests::ForTests;
use crate::help;
use crate::schema_registry::WithRegistry;
use clap::Args;
use ottla_broker::boot::{Options, ephemeral, explain_config};
use ottla_broker::node::observer;
use ottla_broker::seed;
use ottla_chaos::Settings;
use ottla_os::child::{Terminal, detach, spawn_in_job};
use ottla_os::shell;
use ottla_os::signal::Signal;
use std::collections::BTreeMap;
use std::ffi::OsString;
use std::fs::File;
use std::io::{self, Seek, Write};
use std::path::PathBuf;
use std::process::{ExitCode, ExitStatus, Stdio};
use std::sync::{Arc, Mutex, MutexGuard, Once, PoisonError};
use std::time::Duration;
use tokio::io::AsyncReadExt;
use tokio::process::{Child, Command};
use tokio::sync::oneshot;
use tokio::task::JoinHandle;
use tokio::time::Instant;

const ADMIN_URL_VARIABLE: &str = "OTTLA_ADMIN_URL";
/// These are the exit codes of `env` and `timeout`, which other commands rarely use.
const DIAGNOSED: i32 = 124;
const NO_BROKER: i32 = 125;
const NOT_EXECUTABLE: i32 = 126;
const NOT_FOUND: i32 = 127;
const READY_POLL: Duration = Duration::from_millis(1);
/// How long the broker may take to stop before it is killed. A cluster's timeout for its nodes is shorter.
const STOP_TIMEOUT: Duration = Duration::from_secs(60);
/// How long to wait for a stopped broker's last log lines. `--log` may be a pipe that is no longer read.
const LAST_LINES_TIMEOUT: Duration = Duration::from_secs(5);

const AFTER_HELP: &str = "\
Examples:
  ottla run -- make test
  ottla run --nodes 3 --override num.partitions=6 -- pytest
  ottla run --chaos --repeat 10 -- make test
  ottla run -- sh -c 'echo \"$KAFKA_BOOTSTRAP_SERVERS\"'

The command's environment:
  KAFKA_BOOTSTRAP_SERVERS  Always set
  SCHEMA_REGISTRY_URL      Set with a schema registry
  OTTLA_ADMIN_URL          Set with an admin listener
  OTTLA_CLUSTER_DIR        Set with several nodes, for `ottla cluster kill 2`

The variables of Spring Boot and Quarkus are set too. The command inherits your KAFKA_* variables. The broker ignores \
them, except for KAFKA_CREATE_TOPICS.

If the command fails, the broker's warnings, failed requests and diagnoses are printed.

The exit code is the command's, except in these cases:
  124    A diagnosis matched --fail-on
  125    The broker did not start
  126    The command could not be executed
  127    The command was not found
  128+N  Signal N ended the command, or interrupted --repeat";

#[derive(Debug, Args)]
#[command(after_long_help = AFTER_HELP, override_usage = "ottla run [OPTIONS] -- <COMMAND>...")]
pub struct RunArguments {
    /// Run this many nodes.
    ///
    /// Each is both a broker and a controller. The maximum is 9.
    #[arg(long, value_name = "N", default_value_t = 1, help_heading = help::CONFIGURATION)]
    #[arg(value_parser = clap::value_parser!(u16).range(1..=i64::from(cluster::NODES_MAX)))]
    nodes: u16,

    /// Set a property on every node.
    ///
    /// Can be repeated.
    #[arg(long = "override", value_name = "KEY=VALUE", help_heading = help::CONFIGURATION)]
    overrides: Vec<String>,

    /// Set the first node's client port.
    ///
    /// The other nodes use consecutive ports. By default, all use free ports.
    #[arg(long, value_name = "N", help_heading = help::CONFIGURATION)]
    port: Option<u16>,

    /// Serve /health, /ready and /metrics.
    ///
    /// This is the first node's address, and the other nodes use consecutive ports.
    #[arg(long, value_name = "[HOST:]PORT", help_heading = help::HTTP)]
    admin_listener: Option<String>,

    #[command(flatten)]
    declared: Declared,

    #[command(flatten)]
    for_tests: ForTests,

    #[command(flatten)]
    registry: WithRegistry,

    #[command(flatten)]
    ui_on_failure: UiOnFailure,

    /// Fail the run on these diagnoses.
    ///
    /// This applies even if the command succeeds. Give comma-separated ids, such as unsafe-producer, or `all`. A minus
    /// excludes an id, as in all,-unsafe-producer.
    #[arg(long, value_name = "ID", value_delimiter = ',', value_parser = FailOn::parse, help_heading = help::FAILURES)]
    #[arg(allow_hyphen_values = true)]
    fail_on: Vec<FailOn>,

    /// Run with N consecutive chaos seeds.
    ///
    /// Each seed gets a new broker, and the first failure stops the run. Implies --chaos.
    #[arg(long, value_name = "N", value_parser = clap::value_parser!(u32).range(1..), help_heading = help::TESTING)]
    repeat: Option<u32>,

    /// Save the broker's log to this file.
    ///
    /// With several nodes, their logs are appended after the command exits.
    #[arg(long, value_name = "FILE", help_heading = help::FAILURES)]
    log: Option<PathBuf>,

    /// The command and its arguments.
    #[arg(required = true, trailing_var_arg = true, value_name = "COMMAND")]
    command: Vec<OsString>,
}

impl RunArguments {
    /// Returns the number of arguments that follow the command's name.
    pub fn command_arguments(&self) -> usize {
        self.command.len().saturating_sub(1)
    }

    fn chooses_broker_port(&self) -> bool {
        let sets_listeners =
            self.overrides.iter().any(|text| text.split('=').next().map(str::trim) == Some("listeners"));
        self.port.is_some_and(|port| port != 0) || sets_listeners
    }

    /// Returns whether the first entry of `listeners` has a deliberately chosen port. 9092 does not count: people write
    /// it out of habit, and concurrent runs must not collide on it.
    fn listeners_have_port(&self) -> bool {
        let listeners =
            self.overrides.iter().filter_map(|text| text.split_once('=')).rfind(|(key, _)| key.trim() == "listeners");
        let port = listeners.and_then(|(_, all)| all.split(',').next()?.rsplit(':').next()?.trim().parse::<u16>().ok());
        port.is_some_and(|port| ![0, 9092].contains(&port))
    }

    fn chooses_registry_port(&self) -> bool {
        self.registry.address().is_some_and(|address| address.rsplit(':').next() != Some("0"))
    }
}

pub fn run(mut arguments: RunArguments) -> ExitCode {
    if arguments.repeat.is_some() {
        arguments.for_tests.chaos.enable();
    }
    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build();
    let code = runtime.and_then(|runtime| runtime.block_on(execute(&arguments))).unwrap_or_else(|error| {
        eprintln!("ottla: {error}");
        NO_BROKER
    });
    // `ExitCode` has 8 bits, but exit codes on Windows have 32.
    u8::try_from(code).map_or_else(|_| std::process::exit(code), ExitCode::from)
}

/// Runs the command once, or once for each seed of `--repeat`.
async fn execute(arguments: &RunArguments) -> io::Result<i32> {
    let mut signals = Signals::listen()?;
    let chosen = arguments.for_tests.chosen().map_err(io::Error::other)?;
    chaos::check_nodes(chosen.chaos, arguments.nodes).map_err(io::Error::other)?;
    let Some(first) = chosen.chaos else { return with_broker(arguments, None, &mut signals).await };
    let mut seeds = Seeds::new(first, chosen.strict, arguments.repeat, arguments.command.len());
    while !seeds.have_all_passed() {
        let code = with_broker(arguments, Some(&mut seeds), &mut signals).await;
        let interruption = signals.interruption();
        let code = match (code, interruption) {
            // A command may exit with 0 at a signal, but 0 from `--repeat` means that all seeds have passed.
            (Ok(0), Some(signal)) if arguments.repeat.is_some() => Ok(killed_by(signal.number())),
            (code, _) => code,
        };
        if !matches!(code, Ok(0)) {
            seeds.stop(interruption.is_some());
            return code;
        }
        seeds.pass();
    }
    Ok(0)
}

async fn with_broker(arguments: &RunArguments, seeds: Option<&mut Seeds>, signals: &mut Signals) -> io::Result<i32> {
    let mut broker = Broker::start(arguments, seeds.as_ref().map(|seeds| seeds.current))?;
    let code = tokio::select! {
        Some(signal) = signals.recv() => Ok(killed_by(signal.number())),
        bootstrap = broker.bootstrap() => match bootstrap {
            Ok(bootstrap) => {
                if seeds.as_deref().is_none_or(Seeds::is_first) {
                    warn_about_overrides(&arguments.overrides);
                }
                broker.show_urgent_lines();
                run_command(arguments, &bootstrap, &mut broker, seeds, signals).await
            }
            Err(error) => Err(error),
        },
    };
    let has_failed = broker.has_failed;
    let is_enforced = !arguments.fail_on.is_empty() && matches!(code, Ok(0));
    match broker.stop(has_failed || is_enforced).await {
        Some(collected) if has_failed => {
            let text = diagnoses::report(&collected.diagnoses) + &diagnoses::activity_report(&collected.activity);
            let _ = io::stderr().write_all(text.as_bytes());
        }
        collected if is_enforced => return enforce(arguments, collected),
        _ => {}
    }
    code
}

/// Returns the exit code of `--fail-on` after a command that has succeeded.
fn enforce(arguments: &RunArguments, collected: Option<Collected>) -> io::Result<i32> {
    let Some(Collected { mut diagnoses, nodes, .. }) = collected.filter(|collected| collected.nodes > 0) else {
        return Err(io::Error::other("--fail-on cannot be checked, because no broker has saved its observations"));
    };
    let mut out = io::stderr();
    if nodes < arguments.nodes.into() {
        let _ =
            writeln!(out, "ottla: --fail-on checked only the {nodes} of {} nodes that were running", arguments.nodes);
    }
    diagnoses.retain(|diagnosis| FailOn::selects(&arguments.fail_on, diagnosis.id));
    if diagnoses.is_empty() {
        return Ok(0);
    }
    let _ = writeln!(
        out,
        "{}ottla: the command succeeded, but a diagnosis matched --fail-on",
        diagnoses::report(&diagnoses)
    );
    Ok(DIAGNOSED)
}

/// Returns the command's exit code.
async fn run_command(
    arguments: &RunArguments,
    bootstrap: &str,
    broker: &mut Broker,
    mut seeds: Option<&mut Seeds>,
    signals: &mut Signals,
) -> io::Result<i32> {
    let (program, rest) = arguments.command.split_first().ok_or(io::ErrorKind::InvalidInput)?;
    let mut command = Command::new(shell::find_program(program));
    command.env_remove(crate::environment::STOP_WITH_STDIN_VARIABLE);
    command.args(rest).envs(variables::BROKER.set_to(bootstrap, arguments.chooses_broker_port()));
    if broker.nodes > 1 {
        command.env(cluster::DIR_VARIABLE, &broker.dir);
    }
    // The first node applies test controls to the entire cluster.
    let admin = std::fs::read_to_string(broker.dir.join("admin")).unwrap_or_default();
    let admin_url = admin.trim().split(',').next().filter(|url| !url.is_empty());
    if let Some(url) = admin_url {
        command.env(ADMIN_URL_VARIABLE, url);
        if arguments.for_tests.chosen().is_ok_and(|chosen| chosen.ui) {
            eprintln!("ottla: the web UI is at {url}/");
        }
    }
    if let Ok(urls) = std::fs::read_to_string(broker.dir.join("schema-registry")) {
        command.envs(variables::REGISTRY.set_to(urls.trim(), arguments.chooses_registry_port()));
    }
    if arguments.for_tests.chosen().is_ok_and(|chosen| chosen.strict) {
        command.env(ottla_base::strict::VARIABLE, "1");
    }
    if let Some(seeds) = &seeds {
        // Brokers that the command's test packages start are then under chaos too.
        command.envs(chaos::variables(seeds.current));
        seeds.announce();
    }
    let (mut child, _job) = match spawn_in_job(&mut command, Terminal::Shared) {
        Ok(spawned) => spawned,
        Err(error) => {
            eprintln!("ottla: {} cannot be run: {error}", program.display());
            return Ok(if error.kind() == io::ErrorKind::NotFound { NOT_FOUND } else { NOT_EXECUTABLE });
        }
    };
    let mut broker_runs = true;
    let mut is_interrupted = false;
    let mut interim_report_at = None;
    let code = loop {
        tokio::select! {
            biased;
            reason = broker.ended(), if broker_runs => {
                broker_runs = false;
                if let Some(reason) = reason {
                    eprintln!("ottla: the broker exited while the command was running: {reason}");
                }
            }
            status = child.wait() => break exit_code(status?),
            () = tokio::time::sleep_until(interim_report_at.unwrap_or_else(Instant::now)), if interim_report_at.is_some() => {
                interim_report_at = None;
                let heading = interim::heading(child.id().unwrap_or_default());
                let _ = write!(io::stderr(), "{heading}{}", broker.findings(&report::now(), seeds.is_some()));
                let fetched = interim::fetch(&admin).await;
                let _ = io::stderr().write_all(fetched.as_bytes());
            }
            Some(signal) = signals.recv() => {
                // SIGHUP often means "reload", and SIGQUIT makes a JVM print its threads.
                if [Signal::INT, Signal::TERM].contains(&signal) {
                    interim_report_at.get_or_insert_with(|| Instant::now() + interim::DELAY);
                }
                is_interrupted = true;
                // The terminal has already sent this signal to the command, and a second Ctrl-C often skips its
                // cleanup.
                if let Some(id) = child.id().filter(|_| !signal.is_from_terminal()) {
                    let _ = signal.send_to(id);
                }
            }
        }
    };
    if code != 0 {
        broker.note_failure();
    }
    if let Some(seeds) = &mut seeds {
        let report = ChaosReport::fetch(&admin, signals).await;
        is_interrupted |= signals.interruption().is_some();
        broker.has_chaos_report = report.is_ok();
        seeds.command_ended(report);
    }
    if let Some((time, url)) = broker.ui_time.zip(admin_url).filter(|_| code != 0 && broker_runs && !is_interrupted) {
        broker.report_failure();
        if let Some(seeds) = seeds {
            seeds.show_report();
        }
        keep_ui_open(broker, url, time, signals).await;
    }
    Ok(code)
}

async fn keep_ui_open(broker: &mut Broker, url: &str, time: Duration, signals: &mut Signals) {
    let until = format!("until Enter or Ctrl-C, for at most {} s", time.as_secs());
    let _ = writeln!(io::stderr(), "ottla: the command failed; the web UI stays at {url}/ {until}");
    tokio::select! {
        () = ui_on_failure::enter() => {}
        () = tokio::time::sleep(time) => {}
        () = signals.dismissal() => {}
        _ = broker.ended() => {}
    }
}

/// Converts a status to an exit code as a shell does.
fn exit_code(status: ExitStatus) -> i32 {
    match Signal::that_ended(status) {
        Some(number) => killed_by(number),
        None => status.code().unwrap_or(255),
    }
}

fn killed_by(signal: i32) -> i32 {
    128 + signal
}

/// Prints warnings about the overrides. The broker's log is hidden, so a mistyped property would go unnoticed.
fn warn_about_overrides(overrides: &[String]) {
    if overrides.is_empty() {
        return;
    }
    let notices = |overrides| explain_config(&Options { overrides, ..Options::default() }).map(|(_, notices)| notices);
    let usual = notices(Vec::new()).unwrap_or_default();
    for notice in notices(overrides.to_vec()).unwrap_or_default().iter().filter(|notice| !usual.contains(notice)) {
        eprintln!("ottla: {notice}");
    }
}

/// The process of the single node, or of `ottla cluster`.
struct Broker {
    child: Child,
    nodes: u16,
    dir: PathBuf,
    log: Option<File>,
    /// The log files are kept open, because the cluster deletes them when it fails or stops.
    node_logs: BTreeMap<u16, File>,
    /// The task that collects the process's standard error. It is `None` once the result has been read.
    errors: Option<JoinHandle<String>>,
    /// The findings from the process's standard output, which is the log of a single node.
    output: Arc<Mutex<Findings>>,
    output_end: oneshot::Receiver<()>,
    observations: Collector,
    has_failed: bool,
    has_chaos_report: bool,
    /// The time of the command's failure. It is cleared when the failure is reported.
    failed_at: Option<String>,
    /// The timeout of `--ui-on-failure`.
    ui_time: Option<Duration>,
}

fn lock(findings: &Mutex<Findings>) -> MutexGuard<'_, Findings> {
    findings.lock().unwrap_or_else(PoisonError::into_inner)
}

/// Reads the process's standard output on a thread, and copies it to `log`. The receiver completes at end of file.
fn follow(pipe: io::PipeReader, mut log: Option<File>) -> io::Result<(Arc<Mutex<Findings>>, oneshot::Receiver<()>)> {
    let findings = Arc::<Mutex<Findings>>::default();
    let own = Arc::clone(&findings);
    let (ended, end) = oneshot::channel();
    std::thread::Builder::new().spawn(move || {
        report::read_lines(pipe, |line| {
            report::show_if_urgent(line);
            lock(&own).note(line);
            log.iter_mut().for_each(|log| drop(log.write_all(line)));
        });
        let _ = ended.send(());
    })?;
    Ok((findings, end))
}

impl Broker {
    fn start(arguments: &RunArguments, chaos: Option<Settings>) -> io::Result<Broker> {
        let id = ephemeral::random_id();
        let dir = std::path::absolute(ephemeral::dir(&id))?;
        let create = |path: &PathBuf| {
            File::create(path).map_err(|e| io::Error::other(format!("--log {} cannot be written: {e}", path.display())))
        };
        let log = arguments.log.as_ref().map(create).transpose()?;
        let mut command = Command::new(std::env::current_exe()?);
        let port = if arguments.nodes > 1 {
            command.args(["cluster", "--nodes", &arguments.nodes.to_string()]);
            arguments.port.filter(|port| *port != 0)
        } else {
            arguments.port.or((!arguments.listeners_have_port()).then_some(0))
        };
        let kafka_variables =
            crate::environment::variables().into_iter().map(|(name, _)| name).filter(|name| name.starts_with("KAFKA_"));
        let kafka_variables =
            kafka_variables.filter(|name| name != seed::TOPICS_VARIABLE && name != seed::SEPARATOR_VARIABLE);
        for name in kafka_variables.chain(node::per_node_variables()) {
            command.env_remove(name);
        }
        let chosen = arguments.for_tests.chosen().map_err(io::Error::other)?;
        let ui_time = arguments.ui_on_failure.time().map_err(io::Error::other)?;
        let needs_admin_listener = chosen.needs_admin_listener() || ui_time.is_some();
        let admin_listener = arguments.admin_listener.as_deref().or(needs_admin_listener.then_some("0"));
        command.args((ui_time.is_some() && !chosen.ui).then_some("--ui"));
        if let Some(address) = admin_listener {
            command.arg(format!("--admin-listener={address}")).arg("--admin-file").arg(dir.join("admin"));
        }
        command.args(arguments.registry.address().map(|address| format!("--schema-registry={address}")));
        // The seed can enable the registry too. Without a registry, the file is not written.
        command.arg("--schema-registry-file").arg(dir.join("schema-registry"));
        let observations = Collector::new(arguments.nodes)?;
        let (reader, writer) = io::pipe()?;
        let (output, output_end) = follow(reader, log.as_ref().map(File::try_clone).transpose()?)?;
        // The broker is in no job: if this process is killed, it stops by itself and removes its directory.
        detach(command.as_std_mut());
        let mut child = command
            .args(["--ephemeral", "--ephemeral-id", &id, "--stop-with-parent", "--ready-file"])
            .arg(dir.join("ready"))
            .args(port.map(|port| format!("--port={port}")))
            .args(arguments.declared.arguments())
            .args(arguments.for_tests.arguments(chaos))
            .args(arguments.overrides.iter().map(|text| format!("--override={text}")))
            .stdin(Stdio::null())
            .env(report::LOG_VARIABLE, report::log_levels())
            .env(observer::DIR_VARIABLE, &observations.dir)
            .stdout(writer)
            .stderr(Stdio::piped())
            .spawn()?;
        let errors = child.stderr.take().map(|mut pipe| {
            tokio::spawn(async move {
                let mut text = Vec::new();
                let _ = pipe.read_to_end(&mut text).await;
                String::from_utf8_lossy(&text).into_owned()
            })
        });
        let node_logs = BTreeMap::new();
        Ok(Broker {
            child,
            nodes: arguments.nodes,
            dir,
            log,
            node_logs,
            errors,
            output,
            output_end,
            observations,
            has_failed: false,
            has_chaos_report: false,
            failed_at: None,
            ui_time,
        })
    }

    /// Waits until the broker is ready, and returns its address. The broker enforces its own startup timeout.
    async fn bootstrap(&mut self) -> io::Result<String> {
        let ready_file = self.dir.join("ready");
        loop {
            let ready = std::fs::read_to_string(&ready_file);
            self.open_node_logs();
            if let Ok(bootstrap) = ready {
                return Ok(bootstrap.trim().to_owned());
            }
            if self.child.try_wait()?.is_some() {
                let reason = self.ended().await.unwrap_or_else(|| "it was stopped".to_owned());
                return Err(io::Error::other(format!("the broker did not start: {reason}")));
            }
            tokio::time::sleep(READY_POLL).await;
        }
    }

    /// Opens the log files that exist by now. A single node has none, because it writes to standard output.
    fn open_node_logs(&mut self) {
        if self.nodes == 1 {
            return;
        }
        for id in 1..=self.nodes {
            if let Ok(file) = File::open(node::log_of(&node::dir_of(&self.dir, id))) {
                self.node_logs.insert(id, file);
            }
        }
    }

    /// Shows the urgent warnings of a cluster, whose nodes all log the same ones before they are ready. A single node's
    /// warnings are shown as they arrive.
    fn show_urgent_lines(&mut self) {
        self.node_logs.values_mut().take(1).for_each(|log| report::read_lines(log, report::show_if_urgent));
    }

    /// Waits for the process to exit. Returns the reason, or `None` after a clean shutdown such as `ottla cluster
    /// stop`.
    async fn ended(&mut self) -> Option<String> {
        let status = self.child.wait().await.ok().filter(|status| !status.success())?;
        let stderr = match &mut self.errors {
            Some(errors) => errors.await.unwrap_or_default(),
            None => String::new(),
        };
        self.errors = None;
        Some(match stderr.rsplit_once("ottla: ").map_or(&*stderr, |(_, last)| last).trim() {
            reason if reason.is_empty() || status.code().is_none() => status.to_string(),
            reason => reason.to_owned(),
        })
    }

    fn note_failure(&mut self) {
        self.has_failed = true;
        self.failed_at = Some(report::now());
        lock(&self.output).until.clone_from(&self.failed_at);
    }

    /// Prints the findings up to the command's failure, unless they were already printed.
    fn report_failure(&mut self) {
        let Some(until) = self.failed_at.take() else { return };
        let _ = io::stderr().write_all(self.findings(&until, self.has_chaos_report).as_bytes());
    }

    /// Returns the warnings and failed requests up to this time.
    fn findings(&mut self, until: &str, has_chaos_report: bool) -> String {
        let of_node = |(id, file): (&u16, &mut File)| {
            let mut findings = Findings::of_node(*id);
            findings.until = Some(until.to_owned());
            let _ = file.rewind();
            report::read_lines(file, |line| findings.note(line));
            findings
        };
        let of_nodes: Vec<_> = self.node_logs.iter_mut().map(of_node).collect();
        report::report(&Vec::from_iter(of_nodes.iter().chain([&*lock(&self.output)])), has_chaos_report)
    }

    /// Prints the first notice that suggests `--strict`, once for all seeds of `--repeat`.
    fn show_strict_notice(&mut self) {
        static SHOWN: Once = Once::new();
        let mut notice = lock(&self.output).strict_notice.take();
        for log in self.node_logs.values_mut() {
            let _ = log.rewind();
            report::read_lines(log, |line| notice = notice.take().or_else(|| report::strict_notice_in(line)));
        }
        if let Some(notice) = notice {
            SHOWN.call_once(|| _ = writeln!(io::stderr(), "ottla: {notice}"));
        }
    }

    /// Stops the broker, and returns the diagnoses if they are requested.
    async fn stop(mut self, wants_diagnoses: bool) -> Option<Collected> {
        let is_requested = wants_diagnoses && self.observations.request().is_ok();
        if let Some(id) = self.child.id() {
            let _ = Signal::CONT.send_to(id).and_then(|()| Signal::TERM.send_to(id));
        }
        if tokio::time::timeout(STOP_TIMEOUT, self.child.wait()).await.is_err() {
            let _ = self.child.kill().await;
        }
        // A killed broker leaves its directory behind.
        ephemeral::remove(&self.dir);
        // The log is complete only after the broker has stopped.
        let _ = tokio::time::timeout(LAST_LINES_TIMEOUT, &mut self.output_end).await;
        self.report_failure();
        self.show_strict_notice();
        if let Some(log) = &mut self.log {
            for of_node in self.node_logs.values_mut() {
                let _ = of_node.rewind().and_then(|()| io::copy(of_node, log));
            }
        }
        is_requested.then(|| self.observations.collect())
    }
}
