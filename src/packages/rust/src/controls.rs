//! The test controls that a broker and a cluster have in common, and the choice of the node that takes them.

use crate::chaos::Chaos;
use crate::fault::{FaultBuilder, Handles};
use crate::starts::{Starts, UNKNOWN};
use crate::{Error, NewRecord, PATIENCE, Produced, Record, RecordQuery, Result, Until, http, lock};
use serde_json::{Value, json};
use std::collections::BTreeSet;
use std::fmt;
use std::sync::Mutex;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

/// The longest timeout that the broker accepts for [`Controls::wait`] and [`Controls::records`].
const WAIT_MAX: Duration = Duration::from_secs(600);

/// The test controls of a [`Broker`](crate::Broker) or [`Cluster`](crate::Cluster). The error of a rejected control is
/// the broker's message.
pub struct Controls {
    /// The admin listeners of the nodes 1, 2, …
    urls: Vec<String>,
    /// Nodes that are down or paused are not tried: another test's broker may have their port.
    silent: Mutex<BTreeSet<u16>>,
    /// A paused node would delay every test by seconds, so no start is taken while there is one.
    paused: Mutex<BTreeSet<u16>>,
    /// The broker limits the number of controls in progress, and writes one record at a time anyway.
    producing: Mutex<()>,
    /// `user:password`.
    login: Mutex<Option<String>>,
    pub(crate) handles: Mutex<Handles>,
    pub(crate) starts: Mutex<Starts>,
    pub(crate) chaos: Option<Chaos>,
    /// False once a node was killed, paused or restarted, because its count of faults is then lost or out of reach.
    is_fault_count_complete: AtomicBool,
}

impl Controls {
    pub(crate) fn new(urls: Vec<String>, chaos: Option<Chaos>) -> Controls {
        Controls {
            urls,
            silent: Mutex::default(),
            paused: Mutex::default(),
            producing: Mutex::default(),
            login: Mutex::default(),
            handles: Mutex::default(),
            starts: Mutex::default(),
            chaos,
            is_fault_count_complete: AtomicBool::new(true),
        }
    }

    /// Sets the PLAIN or SCRAM user of later controls, for a broker that requires authentication.
    pub fn login(&self, user: &str, password: &str) {
        *lock(&self.login) = Some(format!("{user}:{password}"));
        self.complete_starts();
    }

    /// Writes a record, and creates a missing topic where a producer would.
    pub fn produce(&self, topic: &str, record: NewRecord) -> Result<Produced> {
        let _turn = lock(&self.producing);
        let response = self.call("POST", "produce", Some(record.into_body(topic)))?;
        Produced::parse(&response).ok_or_else(|| Error(format!("the response has no offset: {response}")))
    }

    /// Returns a topic's committed records, oldest first. After the timeout, the error says what was found instead.
    ///
    /// The result omits records from before the last reset, and from before the test called `report_on_panic`.
    pub fn records(&self, topic: &str, query: RecordQuery) -> Result<Vec<Record>> {
        let start = lock(&self.starts).current();
        let response = self.call("POST", "records", Some(query.into_body(topic, start)))?;
        if let Some(reason) = response["truncated"].as_str() {
            return Err(Error(reason.to_owned()));
        }
        let records = response["records"].as_array();
        let records = records.and_then(|all| all.iter().map(|record| Record::parse(topic, record)).collect());
        records.ok_or_else(|| Error(format!("the response is not a list of records: {response}")))
    }

    /// Begins a fault for requests of an API, by Kafka's name, such as `"Produce"`. Choosing an effect activates it.
    pub fn fault(&self, api: &str) -> FaultBuilder<'_> {
        FaultBuilder::new(self, api)
    }

    /// Removes all faults.
    pub fn clear_faults(&self) -> Result {
        self.call("DELETE", "faults", None).map(drop)
    }

    /// Makes a consumer group rebalance, and returns when that has begun.
    pub fn rebalance(&self, group: &str) -> Result {
        self.post("rebalance", json!({"group": group}))
    }

    /// Removes every member from a group, so that uncommitted records are delivered again. Returns their ids.
    pub fn evict(&self, group: &str) -> Result<Vec<String>> {
        self.evict_matching(json!({"group": group}))
    }

    /// As [`Controls::evict`], for the members with a given member id, `group.instance.id` or client id.
    pub fn evict_member(&self, group: &str, member: &str) -> Result<Vec<String>> {
        self.evict_matching(json!({"group": group, "member": member}))
    }

    /// Blocks until a group is stable or has caught up. After the timeout, the error says what is still missing.
    pub fn wait(&self, group: &str, until: Until) -> Result {
        self.post("wait", until.into_body(group))
    }

    /// Fences a producer as a second one with its id would, and aborts its open transaction.
    pub fn fence(&self, transactional_id: &str) -> Result {
        self.post("fence", json!({"transactional_id": transactional_id}))
    }

    /// Moves the broker's clock forward. What became due, such as retention, has happened when this returns.
    pub fn advance(&self, by: Duration) -> Result {
        self.post("clock", json!({"advance_ms": milliseconds(by)}))
    }

    /// Deletes all topics, groups, transactions and faults, and sets the clock back. Declared topics and the seed
    /// come back, and snapshots stay.
    pub fn reset(&self) -> Result {
        self.reset_with(json!({}))
    }

    /// As [`Controls::reset`], but the topics stay, without their records.
    pub fn reset_keeping_topics(&self) -> Result {
        self.reset_with(json!({"keep_topics": true}))
    }

    /// Saves topics, records and committed offsets for [`Controls::restore`].
    pub fn snapshot(&self, name: &str) -> Result {
        self.post("snapshots", json!({"name": name}))
    }

    /// Resets, and then brings back what a snapshot has.
    pub fn restore(&self, name: &str) -> Result {
        self.reset_with(json!({"snapshot": name}))
    }

    /// As [`Controls::restore`], but topics that are not in the snapshot stay, without their records.
    pub fn restore_keeping_topics(&self, name: &str) -> Result {
        self.reset_with(json!({"snapshot": name, "keep_topics": true}))
    }

    /// Returns the broker's mark for this moment, with which a later report leaves out earlier records.
    pub(crate) fn mark(&self) -> Option<u64> {
        // A paused node would delay every test by seconds.
        if !lock(&self.silent).is_empty() {
            return None;
        }
        self.call("POST", "mark", Some(json!({}))).ok()?["mark"].as_u64()
    }

    /// Returns the broker's start for this moment, with which `records` leaves out earlier records.
    pub(crate) fn ask_start(&self) -> String {
        self.try_start(json!({})).unwrap_or_else(|| UNKNOWN.to_owned())
    }

    /// Takes what is unknown of each start. Call this when a node has returned, or after a login.
    fn complete_starts(&self) {
        lock(&self.starts).complete(|start| self.try_start(json!({"complete": start})));
    }

    /// The test must run even if a login is missing.
    fn try_start(&self, body: Value) -> Option<String> {
        if !lock(&self.paused).is_empty() {
            return None;
        }
        start_in(&self.call("POST", "start", Some(body)).ok()?)
    }

    /// Makes `records` leave out what the seed has written.
    pub(crate) fn skip_seed(&self) {
        let start = self.ask_start();
        lock(&self.starts).replace_all(Some(start));
    }

    /// The broker's warning, if chaos is on and is known to have injected no fault since startup.
    pub(crate) fn no_fault_warning(&self) -> Option<String> {
        if self.chaos.is_none() || !self.is_fault_count_complete.load(Ordering::Relaxed) {
            return None;
        }
        let response = self.call("GET", "chaos", None).ok().filter(|response| response["count"] == 0)?;
        response["text"].as_str().map(str::to_owned)
    }

    pub(crate) fn set_silent(&self, node: u16) {
        self.is_fault_count_complete.store(false, Ordering::Relaxed);
        lock(&self.silent).insert(node);
        lock(&self.paused).remove(&node);
    }

    pub(crate) fn set_paused(&self, node: u16) {
        self.set_silent(node);
        lock(&self.paused).insert(node);
    }

    pub(crate) fn set_running(&self, node: u16) {
        self.is_fault_count_complete.store(false, Ordering::Relaxed);
        lock(&self.silent).remove(&node);
        lock(&self.paused).remove(&node);
        self.complete_starts();
    }

    pub(crate) fn running_url(&self) -> Option<&str> {
        let silent = lock(&self.silent);
        self.urls.iter().zip(1..).find(|(_, node)| !silent.contains(node)).map(|(url, _)| url.as_str())
    }

    pub(crate) fn call(&self, method: &str, control: &str, body: Option<Value>) -> Result<Value> {
        let url = self.running_url().ok_or_else(|| Error("no broker runs that could take a test control".into()))?;
        let login = lock(&self.login).clone();
        let timeout = 2 * PATIENCE + if ["wait", "records"].contains(&control) { WAIT_MAX } else { Duration::ZERO };
        let (status, answer) = http::call(&format!("{url}/control/{control}"), method, login.as_deref(), body, timeout)
            .map_err(|error| Error(format!("{url} did not answer a test control: {error}")))?;
        match status {
            200 => Ok(answer),
            _ => Err(Error(answer["error"].as_str().map_or_else(|| answer.to_string(), str::to_owned))),
        }
    }

    fn evict_matching(&self, body: Value) -> Result<Vec<String>> {
        let response = self.call("POST", "evict", Some(body))?;
        serde_json::from_value(response["evicted"].clone())
            .map_err(|_| Error(format!("the response lists no members: {response}")))
    }

    fn reset_with(&self, body: Value) -> Result {
        let response = self.call("POST", "reset", Some(body))?;
        lock(&self.starts).replace_all(start_in(&response));
        Ok(())
    }

    fn post(&self, control: &str, body: Value) -> Result {
        self.call("POST", control, Some(body)).map(drop)
    }
}

/// Leaves out the password.
impl fmt::Debug for Controls {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        formatter.debug_struct("Controls").field("urls", &self.urls).finish_non_exhaustive()
    }
}

fn start_in(response: &Value) -> Option<String> {
    response["start"].as_str().map(str::to_owned)
}

/// Rounds up, so that a short time does not become zero.
pub(crate) fn milliseconds(duration: Duration) -> u64 {
    duration.as_nanos().div_ceil(1_000_000).try_into().unwrap_or(u64::MAX)
}
