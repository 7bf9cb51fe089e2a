//! Topics are deleted and undeleted under load and faults. These runs have seeds of their own.
//!
//! In reading order: this file (the administrator), [`logs`] (what brokers do with kept logs), [`stale`] (the schedule
//! of two seeds in eight), and `truth::deleted` (the model of deleted topics).
//!
//! Odd seeds have transactions, and undelete every topic completely. Even seeds have a group. They also purge topics,
//! let them expire or yield, reuse their names, and accept partial undeletes.
//!
//! Invariants, besides those of every cluster and of transactions
//! - A restored partition continues the committed records of the deleted one, so the usual checks apply to all of them.
//! - No leader has a record that a restore has given up, or an open transaction from before the restore.
//! - A group's offset is lowered to the end of a partition that may have lost records in its restore.
//! - A log that is reported as intact ends no earlier than it did when it left service.
//! - An adopted log starts no earlier than it did when it was sealed.
//! - A topic is erased only by a purge or at its expiry. It never returns, and no other topic has its records.
//! - An undelete does not report a missing log while every replica that it needs has responded with one.
//! - When the faults stop, every deleted topic is restored or erased, and no kept log stays on a disk.

mod logs;
mod stale;

pub(super) use logs::Kept;
pub(super) use stale::Step;

use super::bugs::Bug;
use super::machine::LOG_DIR;
use super::network::{Call, Key, Purpose, Reply, Wish};
use super::transactions::OF_CLIENTS;
use super::world::{CLIENTS, HEALING_MS, World};
use super::{Load, Run, TOPICS, ensure};
use ottla_base::errors::{ApiError, KafkaError};
use ottla_base::ids::Uuid;
use ottla_disk::Storage;
use ottla_metadata::notes::deletions::Deletion;
use ottla_metadata::requests::undelete::{Missing, UndeleteResponse, UndeleteTopic};
use ottla_metadata::requests::{DeleteTopics, Request, Response};
use ottla_storage::log_dirs::names::kept_topic_id;
use std::collections::{BTreeMap, BTreeSet};
use std::path::Path;

/// How long faults are injected.
const CHAOS_MS: u64 = 7_000;
const REPORT_TIMEOUT_MS: u64 = 100;
/// The values of `deleted.topic.retention.ms`: one that elapses during a run, and one that does not.
const SHORT_RETENTION_MS: i64 = 1_500;
const LONG_RETENTION_MS: i64 = 86_400_000;

/// The counted events of this workload. A full run fails if one of them never happens.
pub(super) const EVERYTHING: &[&str] = &[
    "deleted topic expired",
    "deleted topic purged",
    "deletion asked for",
    "given-up records removed",
    "inherited transaction ended",
    "kept log adopted",
    "kept log removed",
    "kept log yields",
    "log kept",
    "log kept at startup",
    "log reported as not intact",
    "name of a kept topic reused",
    "offset lowered",
    "outcome stored",
    "purge asked for",
    "restored topic deleted again",
    "stopped while adopting",
    "topic restored",
    "topic restored from a stale replica",
    "topic restored partially",
    "topic restored without a broker",
    "transactions checked after an undelete",
    "undelete misses a log",
    "undelete of an erased topic rejected",
    "undelete waits for a transaction",
];

/// What the administrator and the checks remember. Ids are those of deleted topics.
#[derive(Debug, Default)]
pub(super) struct Undelete {
    /// `deleted.topic.retention.ms`. It is 0 in the other workloads.
    pub retention_ms: i64,
    pub step: Step,
    /// Whether a check has failed that no lost record excuses.
    pub has_revived: bool,
    /// The request whose reports are being collected, and the number of brokers that have yet to respond.
    collecting: Option<(UndeleteTopic, usize)>,
    /// The topics for which a partial undelete has been sent.
    pub partial: BTreeSet<Uuid>,
    /// The topics for which a purge has been sent.
    pub purged: BTreeSet<Uuid>,
    /// The topics that cannot be restored completely, although all brokers respond.
    incomplete: BTreeSet<Uuid>,
    /// The log start offset of each broker's sealed logs, and of its adopted ones until they are opened.
    starts: BTreeMap<(i32, Key), i64>,
    /// The end offset of each broker's logs when they left service.
    ends: BTreeMap<(i32, Key), i64>,
}

impl Undelete {
    pub(super) fn of(load: Load, seed: u64) -> Undelete {
        let retention_ms = match load {
            Load::Undelete if seed % 4 == 2 => SHORT_RETENTION_MS,
            Load::Undelete => LONG_RETENTION_MS,
            _ => 0,
        };
        let step = if load == Load::Undelete && matches!(seed % 8, 4 | 5) { Step::Begin } else { Step::Done };
        Undelete { retention_ms, step, ..Undelete::default() }
    }
}

impl World {
    /// Runs one seed of this workload. Transactions cannot be checked once an unclean election has lost records, or a
    /// partial undelete has aborted them.
    pub(super) fn run_undelete(&mut self) -> Run {
        let result = self.undelete_and_heal();
        let has_lost = self.truth.has_lost() || !self.undelete.partial.is_empty();
        if self.has_transactions && has_lost && !self.undelete.has_revived {
            self.saw("records lost uncleanly");
            return Ok(());
        }
        if self.has_transactions && self.seen().contains_key("topic restored") {
            self.saw("transactions checked after an undelete");
        }
        result
    }

    fn undelete_and_heal(&mut self) -> Run {
        if self.has_transactions {
            self.begin_transactions()?;
        }
        let chaos_ms = if self.undelete.step == Step::Done { CHAOS_MS } else { CHAOS_MS / 3 };
        self.run_stale_schedule()?;
        self.run_for(chaos_ms, 1)?;
        self.end_faults();
        self.await_recovery(HEALING_MS)?;
        self.truth.check_lineages()?;
        if self.has_transactions { self.read_all_transactions() } else { Ok(()) }
    }

    /// Reports what has not yet recovered after the faults ended.
    pub(super) fn what_is_kept(&self) -> Option<String> {
        if let Some(deletion) = self.truth.image().kept_topics().next() {
            return Some(format!("{} cannot be undeleted", deletion.name));
        }
        self.machines.iter().filter(|_| self.load == Load::Undelete).find_map(|machine| {
            let mut names = machine.disk.read_dir(Path::new(LOG_DIR)).ok()?.into_iter().map(|entry| entry.name);
            let name = names.find(|name| kept_topic_id(Path::new(name)).is_some())?;
            Some(format!("{} still keeps {name}", machine.id))
        })
    }

    // ---- the administrator ----

    /// Takes the administrator's next step. Returns whether missing topics are to be created.
    pub(super) fn administer_deletions(&mut self) -> bool {
        if self.undelete.step != Step::Done {
            self.advance_stale_schedule();
            return false;
        }
        let kept = Vec::from_iter(self.truth.image().kept_topics().cloned());
        if !self.is_calm && kept.len() < 2 && self.rng.one_in(4) {
            self.delete_any_topic();
        }
        if kept.is_empty() {
            return true;
        }
        let deletion = &kept[self.rng.below(kept.len() as u64) as usize];
        let is_reused = self.truth.image().topic(&deletion.name).is_some();
        let has_accidents = !self.is_calm && !self.has_transactions;
        match self.rng.below(16) {
            _ if self.is_calm && is_reused => self.purge(deletion),
            _ if self.is_calm => self.undelete(deletion, self.undelete.incomplete.contains(&deletion.id)),
            0 if has_accidents => {
                // The two race, so that reports of complete logs can arrive after the purge.
                self.undelete(deletion, false);
                self.purge(deletion);
            }
            1 if has_accidents => return true,
            2 | 3 if has_accidents => self.run_low_on_space(),
            4 | 5 if has_accidents => self.undelete(deletion, true),
            6..=11 if is_reused => self.delete(&deletion.name),
            6..=11 => self.undelete(deletion, false),
            _ => {}
        }
        false
    }

    fn names_of_clients(&self) -> [&'static str; 3] {
        if self.has_transactions { OF_CLIENTS } else { TOPICS.map(|topic| topic.name) }
    }

    /// Deletes a topic, possibly while a broker is down.
    fn delete_any_topic(&mut self) {
        let names = self.names_of_clients();
        let name = names[self.rng.below(names.len() as u64) as usize];
        self.maybe_crash_any();
        self.delete(name);
    }

    fn maybe_crash_any(&mut self) {
        let id = self.any();
        if !self.is_calm && self.rng.one_in(8) && self.machine(id).process.is_some() {
            self.die(id);
        }
    }

    fn delete(&mut self, name: &str) {
        let request =
            DeleteTopics { deleted_by: None, readable: Vec::new(), topics: vec![(Some(name.into()), Uuid::nil())] };
        self.administrate("deletion asked for", Request::DeleteTopics(request));
    }

    fn purge(&mut self, deletion: &Deletion) {
        self.undelete.purged.insert(deletion.id);
        self.administrate("purge asked for", Request::PurgeTopics(vec![deletion.id]));
    }

    /// Asks all brokers for their logs (`handlers::undelete`), unless that is under way.
    fn undelete(&mut self, deletion: &Deletion, allows_partial: bool) {
        let brokers = Vec::from_iter(self.truth.image().alive_brokers().map(|broker| broker.id));
        if self.undelete.collecting.is_some() || brokers.is_empty() {
            return;
        }
        self.maybe_crash_any();
        let request =
            UndeleteTopic { id: deletion.id, name: deletion.name.clone(), allows_partial, ..Default::default() };
        self.undelete.collecting = Some((request, brokers.len()));
        for id in brokers {
            self.call(CLIENTS, id, Call::KeptLogs(deletion.id), Purpose::KeptLogs(id), REPORT_TIMEOUT_MS);
        }
    }

    pub(super) fn on_kept_logs(&mut self, id: i32, reply: Reply) {
        let Some((request, awaited)) = &mut self.undelete.collecting else { return };
        if let Reply::KeptLogs(logs) = reply {
            request.brokers.insert(id, logs);
        }
        *awaited -= 1;
        let Some((mut request, _)) = self.undelete.collecting.take_if(|(_, awaited)| *awaited == 0) else { return };
        self.note(CLIENTS, || format!("{request:?}"));
        self.undelete.partial.extend(request.allows_partial.then_some(request.id));
        request.allows_partial |= self.bug == Some(Bug::PartialUndeleteUnasked);
        self.ask_through_broker(Wish::Undelete(request.id), Request::UndeleteTopic(request));
    }

    pub(super) fn on_undelete_response(&mut self, topic_id: Uuid, result: Result<Response, ApiError>) -> Run {
        self.note(CLIENTS, || format!("undelete of {topic_id:?}: {result:?}"));
        if result.as_ref().is_err_and(|error| error.error == KafkaError::UnknownTopicId) {
            self.saw("undelete of an erased topic rejected");
        }
        let Ok(Response::Undeleted(UndeleteResponse::Incomplete(missing))) = result else { return Ok(()) };
        for missing in missing {
            let Missing::Log { down, without_log, .. } = missing else {
                ensure!(matches!(missing, Missing::Transaction { .. }), "an undelete is rejected: {missing}");
                self.saw("undelete waits for a transaction");
                continue;
            };
            self.saw("undelete misses a log");
            if down.is_empty() {
                let holder = self.holder_of_all((topic_id, 0)).filter(|_| without_log.is_empty());
                ensure!(holder.is_none(), "an undelete misses a log, although {holder:?} has a complete one");
                self.undelete.incomplete.insert(topic_id);
            }
        }
        Ok(())
    }
}
