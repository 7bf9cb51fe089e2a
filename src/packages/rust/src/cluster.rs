//! Several nodes, which `ottla cluster` runs, kills, pauses and restarts.

use crate::chaos::Chaos;
use crate::failure::{self, ReportOnPanic};
use crate::options::flag;
use crate::process::{self, Addresses, Home, Process};
use crate::{Controls, Error, Options, Result, lock, strict};
use serde_json::{Value, json};
use std::ops::Deref;
use std::sync::Mutex;
use std::time::Duration;

/// The nodes 1, 2, …, each of them broker and controller, with the methods of [`Controls`].
/// The nodes end when the cluster is dropped, and with this process at the latest.
#[derive(Debug)]
#[must_use = "the cluster ends when it is dropped"]
pub struct Cluster {
    home: Home,
    nodes: u16,
    addresses: Addresses,
    controls: Controls,
    ui_on_failure: Option<Duration>,
    process: Mutex<Option<Process>>,
}

impl Cluster {
    /// Starts an empty cluster of one to nine nodes, and returns when it serves. Use [`Options`] to configure it.
    pub fn start(nodes: u16) -> Result<Cluster> {
        Options::new().start_cluster(nodes)
    }

    pub(crate) fn start_with(mut options: Options, nodes: u16) -> Result<Cluster> {
        let ui_on_failure = failure::read_variables(&mut options)?;
        let chaos = options.chaos.choose()?;
        options.strict = Some(strict::is_on(options.strict)?);
        let home = Home::new();
        let mut command = home.command(&["cluster", &format!("--nodes={nodes}")], &options, "0");
        command.args(chaos.iter().flat_map(Chaos::flags));
        let (process, addresses) = Process::serve(command, &home)?;
        let controls = Controls::new(addresses.admin_urls.clone(), chaos);
        if options.seed.is_some() {
            controls.skip_seed();
        }
        failure::announce_ui(&controls);
        Ok(Cluster { home, nodes, addresses, controls, ui_on_failure, process: Mutex::new(Some(process)) })
    }

    /// `host:port` of each node in their order, joined by commas.
    pub fn bootstrap_servers(&self) -> &str {
        &self.addresses.bootstrap_servers
    }

    /// `http://host:port` of each node's admin listener, which also serves the web UI.
    pub fn admin_urls(&self) -> &[String] {
        &self.addresses.admin_urls
    }

    /// The URL of each node, joined by commas. Empty without [`Options::schema_registry`].
    pub fn schema_registry_url(&self) -> &str {
        &self.addresses.schema_registry_url
    }

    /// What a node has logged so far. [`Cluster::stop`] removes it.
    pub fn log(&self, node: u16) -> Result<String> {
        let log = std::fs::read(self.home.directory.join(format!("node-{node}/log")));
        let log = log.map_err(|error| Error(format!("the log of node {node} cannot be read: {error}")))?;
        Ok(String::from_utf8_lossy(&log).into_owned())
    }

    /// Ends a node as a crash does.
    pub fn kill(&self, node: u16) -> Result {
        self.ask("kill", node).map(|()| self.controls.set_silent(node))
    }

    /// Freezes a node: its connections stay open, and it sends no responses.
    pub fn pause(&self, node: u16) -> Result {
        self.ask("pause", node).map(|()| self.controls.set_paused(node))
    }

    /// Lets a paused node go on.
    pub fn resume(&self, node: u16) -> Result {
        self.ask("resume", node).map(|()| self.controls.set_running(node))
    }

    /// Stops a node cleanly if it runs, and starts it. Waits until it serves, unless a majority of the nodes is down.
    pub fn restart(&self, node: u16) -> Result {
        self.ask("restart", node).map(|()| self.controls.set_running(node))
    }

    /// Makes a node the leader of a partition, by default the next in-sync replica. Returns the new leader.
    pub fn move_leader(&self, topic: &str, partition: i32, to: Option<u16>) -> Result<u16> {
        self.move_to("leader", json!({"topic": topic, "partition": partition}), to)
    }

    /// As [`Cluster::move_leader`], for the coordinator of a group.
    pub fn move_group_coordinator(&self, group: &str, to: Option<u16>) -> Result<u16> {
        self.move_to("coordinator", json!({"group": group}), to)
    }

    /// As [`Cluster::move_leader`], for the coordinator of a transactional id.
    pub fn move_transaction_coordinator(&self, transactional_id: &str, to: Option<u16>) -> Result<u16> {
        self.move_to("coordinator", json!({"transactional_id": transactional_id}), to)
    }

    /// Ends all nodes and removes their data, as dropping the cluster does. A second call does nothing.
    pub fn stop(&self) {
        failure::warn_if_no_fault(&self.controls);
        self.home.keep_warnings();
        (1..=self.nodes).for_each(|node| self.controls.set_silent(node));
        *lock(&self.process) = None;
    }

    /// The nodes' diagnoses, record activity, last warnings and failed requests, as a panic prints them.
    pub fn failure_report(&self) -> String {
        self.report_since(None)
    }

    fn report_since(&self, mark: Option<u64>) -> String {
        failure::report(&self.controls, self.bootstrap_servers(), &self.home, mark)
    }

    /// For a cluster that no test drops, such as one in a `static`: prints the report if a panic drops the result.
    /// The report and [`Controls::records`] leave out the records from before this call.
    pub fn report_on_panic(&self) -> ReportOnPanic<'_> {
        let mark = self.controls.mark();
        ReportOnPanic::new(&self.controls, self.ui_on_failure, move || self.report_since(mark)).beginning_test()
    }

    fn ask(&self, action: &str, node: u16) -> Result {
        let mut command = process::command(process::binary());
        command.args(["cluster", action, &node.to_string()]).arg(flag("dir", &self.home.directory));
        match command.output() {
            Ok(done) if done.status.success() => Ok(()),
            Ok(done) => Err(Error(String::from_utf8_lossy(&done.stderr).trim().to_owned())),
            Err(error) => Err(Error(format!("ottla cluster {action} cannot be run: {error}"))),
        }
    }

    fn move_to(&self, control: &str, mut body: Value, to: Option<u16>) -> Result<u16> {
        if let Some(node) = to {
            body["to"] = node.into();
        }
        let answer = self.controls.call("POST", control, Some(body))?;
        let node = answer["to"].as_u64().and_then(|node| node.try_into().ok());
        node.ok_or_else(|| Error(format!("the answer names no node: {answer}")))
    }
}

impl Deref for Cluster {
    type Target = Controls;

    fn deref(&self) -> &Controls {
        &self.controls
    }
}

impl Drop for Cluster {
    fn drop(&mut self) {
        drop(ReportOnPanic::new(&self.controls, self.ui_on_failure, || self.failure_report()));
        self.stop();
    }
}
