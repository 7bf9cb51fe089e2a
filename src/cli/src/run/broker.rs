//! The broker of `ottla run`: its process, its logs, and the findings in them.
//!
//! The broker is a child process detached from the terminal. Ctrl-C therefore reaches only the command, which can
//! still use the broker to clean up. The broker does not share the command's standard streams.

use super::arguments::RunArguments;
use super::diagnoses::{Collected, Collector};
use super::report::{self, Findings};
use crate::cluster::node;
use ottla_broker::boot::ephemeral;
use ottla_broker::seed;
use ottla_chaos::Settings;
use ottla_os::child::detach;
use ottla_os::signal::Signal;
use ottla_server::testing::state::observer;
use std::collections::BTreeMap;
use std::fs::File;
use std::io::{self, Seek, Write};
use std::path::PathBuf;
use std::process::Stdio;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;
use tokio::io::AsyncReadExt;
use tokio::process::{Child, Command};
use tokio::sync::oneshot;
use tokio::task::JoinHandle;

const READY_POLL: Duration = Duration::from_millis(1);
/// How long the broker may take to stop before it is killed. A cluster's timeout for its nodes is shorter.
const STOP_TIMEOUT: Duration = Duration::from_secs(60);
/// How long to wait for a stopped broker's last log lines. `--log` may be a pipe that is no longer read.
const LAST_LINES_TIMEOUT: Duration = Duration::from_secs(5);

/// The process of the single node, or of `ottla cluster`.
pub(super) struct Broker {
    child: Child,
    pub nodes: u16,
    pub dir: PathBuf,
    log: Option<File>,
    /// The log files are kept open, because the cluster deletes them when it fails or stops.
    node_logs: BTreeMap<u16, File>,
    /// The task that collects the process's standard error. It is `None` once the result has been read.
    errors: Option<JoinHandle<String>>,
    /// The findings from the process's standard output, which is the log of a single node.
    output: Arc<Mutex<Findings>>,
    output_end: oneshot::Receiver<()>,
    observations: Collector,
    pub has_failed: bool,
    pub has_chaos_report: bool,
    /// The time of the command's failure. It is cleared when the failure is reported.
    failed_at: Option<String>,
    /// The timeout of `--ui-on-failure`.
    pub ui_time: Option<Duration>,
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
            lock(&own).note(line);
            log.iter_mut().for_each(|log| drop(log.write_all(line)));
        });
        let _ = ended.send(());
    })?;
    Ok((findings, end))
}

impl Broker {
    pub(super) fn start(arguments: &RunArguments, chaos: Option<Settings>) -> io::Result<Broker> {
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
        let options = arguments.node.options();
        let ui_time = arguments.ui_on_failure.time().map_err(io::Error::other)?;
        let needs_admin_listener = options.needs_admin_listener() || ui_time.is_some();
        let admin_listener = arguments.admin_listener.as_deref().or(needs_admin_listener.then_some("0"));
        command.args((ui_time.is_some() && !options.ui).then_some("--ui"));
        if let Some(address) = admin_listener {
            command.arg(format!("--admin-listener={address}")).arg("--admin-file").arg(dir.join("admin"));
        }
        command.args(options.schema_registry.as_ref().map(|address| format!("--schema-registry={address}")));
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
            .args(arguments.node.arguments(chaos))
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
    pub(super) async fn bootstrap(&mut self) -> io::Result<String> {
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

    /// Waits for the process to exit. Returns the reason, or `None` after a clean shutdown such as `ottla cluster
    /// stop`.
    pub(super) async fn ended(&mut self) -> Option<String> {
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

    pub(super) fn note_failure(&mut self) {
        self.has_failed = true;
        self.failed_at = Some(report::now());
        lock(&self.output).until.clone_from(&self.failed_at);
    }

    /// Prints the findings up to the command's failure, unless they were already printed.
    pub(super) fn report_failure(&mut self) {
        let Some(until) = self.failed_at.take() else { return };
        let _ = io::stderr().write_all(self.findings(&until, self.has_chaos_report).as_bytes());
    }

    /// Returns the warnings and failed requests up to this time.
    pub(super) fn findings(&mut self, until: &str, has_chaos_report: bool) -> String {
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

    /// Stops the broker, and returns the diagnoses if they are requested.
    pub(super) async fn stop(mut self, wants_diagnoses: bool) -> Option<Collected> {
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
        if let Some(log) = &mut self.log {
            for of_node in self.node_logs.values_mut() {
                let _ = of_node.rewind().and_then(|()| io::copy(of_node, log));
            }
        }
        is_requested.then(|| self.observations.collect())
    }
}
