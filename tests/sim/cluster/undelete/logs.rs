//! What a broker does with the logs of deleted topics, in the order of `replica::manager::{deletion, kept, adoption}`.
//! A crash is likely during each step.

use super::super::bugs::Bug;
use super::super::machine::LOG_DIR;
use super::super::network::{Key, Reply};
use super::super::replication::{Replica, Token};
use super::super::world::{CLIENTS, Task, World};
use super::super::{Load, Run, ensure};
use crate::node::{dir_of, settle_gone};
use ottla_base::ids::Uuid;
use ottla_disk::Storage;
use ottla_metadata::MetadataImage;
use ottla_metadata::changes::LocalPartition;
use ottla_metadata::notes::deletions::DeletionState;
use ottla_metadata::notes::inheritance::InheritedEnd;
use ottla_metadata::requests::undelete::KeptLogs;
use ottla_storage::log::topic_id::read_topic_id;
use ottla_storage::log::{Log, OpenParams};
use ottla_storage::log_dirs::names::DirKind;
use ottla_storage::log_manager::kept::{Closed, KeptLog, Opening, Outlook, Purpose, Trimmed, expiry_of, lineage};
use ottla_storage::log_manager::removed::RemovedLogs;
use ottla_storage::log_manager::{Checkpoint, KnownLog};
use ottla_storage::remote_log::RemoteSegments;
use std::path::Path;
use std::sync::Arc;

/// A kept log of a running broker.
#[derive(Debug)]
pub(crate) struct Kept {
    log: KeptLog,
    /// The replica whose log this was, until the log is sealed.
    unsealed: Option<Replica>,
    /// Whether it has been reported. It then does not yield for longer than a run has faults.
    is_held: bool,
}

impl Kept {
    pub(crate) fn closed(log: KeptLog) -> (Key, Kept) {
        ((log.topic_id, log.index), Kept { log, unsealed: None, is_held: false })
    }
}

impl World {
    // ---- keeping ----

    /// Keeps the log of a replica that has just left service.
    pub(crate) fn keep_open(&mut self, id: i32, key: Key, mut replica: Replica, expires_ms: i64) -> Run {
        self.maybe_crash_soon(id, 10);
        let (disk, name) = (self.machine(id).disk.clone(), replica.name.clone());
        let closed = self.doubt_if_recreated(id, &name, Closed::of_open(replica.partition.log(), 0, expires_ms))?;
        let log = KeptLog::of_open(&disk, replica.partition.log_mut(), (&name.0, name.1), key.0, 0, closed)?;
        self.note(id, || format!("keeps {}: {closed:?}", log.path.display()));
        self.undelete.ends.insert((id, key), replica.partition.log().log_end_offset());
        self.process(id)?.kept.insert(key, Kept { log, unsealed: Some(replica), is_held: false });
        self.saw("log kept");
        let errors = settle_gone(&mut self.process(id)?.logs, &disk, 0, &name, false);
        self.all_rejected(id, errors)
    }

    /// Keeps or removes the logs that startup has found of deleted topics.
    pub(crate) fn keep_found(&mut self, id: i32, image: &MetadataImage) -> Run {
        let (disk, removed) = (self.machine(id).disk.clone(), RemovedLogs::new(id, &[], image));
        for (name, known) in self.process(id)?.found.clone() {
            if !removed.may_contain(&name.0) || !removed.contains(&disk, &dir_of(&name), name.1) {
                continue;
            }
            self.maybe_crash_soon(id, 10);
            self.process(id)?.found.remove(&name);
            let topic_id = read_topic_id(&disk, &dir_of(&name));
            let Some((topic_id, expires_ms)) = topic_id.and_then(|it| Some((it, expiry_of(image, (it, name.1), id)?)))
            else {
                self.put_away(id, &name, 0, DirKind::Delete)?;
                continue;
            };
            let closed = self.doubt_if_recreated(id, &name, Closed::of_known(&known, 0, expires_ms))?;
            let log = KeptLog::of_closed(&disk, Path::new(LOG_DIR), (&name.0, name.1), topic_id, 0, closed)?;
            self.note(id, || format!("keeps {}: {closed:?}", log.path.display()));
            self.process(id)?.kept.extend([Kept::closed(log)]);
            self.saw("log kept at startup");
            let errors = settle_gone(&mut self.process(id)?.logs, &disk, 0, &name, false);
            self.all_rejected(id, errors)?;
        }
        Ok(())
    }

    fn doubt_if_recreated(&mut self, id: i32, name: &(String, i32), closed: Closed) -> Run<Closed> {
        let was_lost = self.process(id)?.recreated.contains(name);
        Ok(Closed { end_offset: closed.end_offset.filter(|_| !was_lost), ..closed })
    }

    fn seal(&mut self, id: i32, key: Key) -> Run {
        let (disk, now) = (self.machine(id).disk.clone(), self.clock(id));
        let Some(kept) = self.process(id)?.kept.get_mut(&key) else { return Ok(()) };
        let (log, Some(mut replica)) = (kept.log.clone(), kept.unsealed.take()) else { return Ok(()) };
        self.maybe_crash_soon(id, 15);
        let start = replica.partition.log().log_start_offset();
        log.seal(&disk, replica.partition.log_mut(), now)?;
        self.undelete.starts.insert((id, key), start);
        Ok(())
    }

    // ---- removing ----

    /// Seals the kept logs, and removes the needless ones (`boot::kept_logs`).
    pub(crate) fn review_kept_logs(&mut self, id: i32) -> Run {
        for key in Vec::from_iter(self.process(id)?.kept.keys().copied()) {
            self.seal(id, key)?;
            if self.purpose_of(id, key, |purpose| purpose == Purpose::None)? {
                let state = self.truth.image().deletion(key.0).map(|deletion| deletion.state);
                if state == Some(DeletionState::Erased) && self.bug == Some(Bug::ErasedLogKept) {
                    continue;
                }
                ensure!(state != Some(DeletionState::Kept), "{id} removes its log of the kept {key:?}");
                self.discard(id, key)?;
                self.saw("kept log removed");
            }
        }
        Ok(())
    }

    /// Makes the kept logs of a random broker yield.
    pub(super) fn run_low_on_space(&mut self) {
        let id = self.any();
        self.due(id, 0, 100, Task::Yield);
    }

    pub(crate) fn yield_kept_logs(&mut self, id: i32) -> Run {
        let process = self.process(id)?;
        let may_yield = process.kept.iter().filter(|(_, kept)| process.serves() && !kept.is_held);
        for key in Vec::from_iter(may_yield.map(|(key, _)| *key)) {
            if self.purpose_of(id, key, |purpose| matches!(purpose, Purpose::Undelete(_)))? {
                self.health.has_disk_fault = true;
                self.machine(id).histories.remove(&key);
                self.discard(id, key)?;
                self.saw("kept log yields");
            }
        }
        Ok(())
    }

    fn purpose_of(&mut self, id: i32, key: Key, is_wanted: impl Fn(Purpose<'_>) -> bool) -> Run<bool> {
        let process = self.process(id)?;
        let is_open = |topic_id| process.replicas.contains_key(&(topic_id, key.1));
        Ok(process.kept.get(&key).is_some_and(|kept| is_wanted(kept.log.purpose(&process.image, id, is_open))))
    }

    fn discard(&mut self, id: i32, key: Key) -> Run {
        let Some(Kept { log, .. }) = self.process(id)?.kept.remove(&key) else { return Ok(()) };
        self.note(id, || format!("gives up {}", log.path.display()));
        self.maybe_crash_soon(id, 10);
        let disk = self.machine(id).disk.clone();
        let path = log.give_up(&disk, &mut self.rng)?;
        disk.sync_dir(Path::new(LOG_DIR))?;
        Ok(disk.remove_dir_all(&path)?)
    }

    // ---- reporting ----

    /// Returns the sealed log that has the latest records of a partition, which may be a predecessor's.
    fn kept_log_of(&mut self, id: i32, key: Key, image: &MetadataImage) -> Run<Option<KeptLog>> {
        let disk = self.machine(id).disk.clone();
        let kept = &self.process(id)?.kept;
        let found = lineage(image, key.0).filter_map(|it| kept.get(&(it, key.1))).find(|kept| kept.log.exists(&disk));
        let Some(log) = found.map(|kept| kept.log.clone()) else { return Ok(None) };
        self.seal(id, (log.topic_id, log.index))?;
        Ok(Some(log))
    }

    /// As [`Self::kept_log_of`], without the records that a restore has given up. The partition has `replicas` brokers.
    fn trimmed_log_of(
        &mut self,
        id: i32,
        key: Key,
        (topic, replicas): (&str, usize),
        image: &MetadataImage,
    ) -> Run<Option<KeptLog>> {
        let Some(log) = self.kept_log_of(id, key, image)? else { return Ok(None) };
        let inherited = image.inherited_end(log.topic_id, key.0, key.1);
        let is_spared = |end: &InheritedEnd| self.bug == Some(Bug::GivenUpLogAdopted) && end.offset > 0;
        let Some(inherited) = inherited.filter(|end| !is_spared(end)) else { return Ok(Some(log)) };
        self.maybe_crash_soon(id, 8);
        let storage: Arc<dyn Storage> = Arc::new(self.machine(id).disk.clone());
        let trimmed = log.trim(inherited, &self.opening(id, &storage, topic, replicas))?;
        if let Trimmed::From(offset) = trimmed {
            self.note(id, || format!("truncates {} to {offset}", log.path.display()));
            self.saw("given-up records removed");
        }
        Ok((trimmed != Trimmed::Unusable).then_some(log))
    }

    fn opening<'a>(&mut self, id: i32, storage: &'a Arc<dyn Storage>, topic: &str, replicas: usize) -> Opening<'a> {
        let params = OpenParams { is_replicated: replicas > 1, ..OpenParams::default() };
        Opening { storage, config: self.log_config(topic), params, now: self.clock(id) }
    }

    /// Responds with the report of this broker's log of a deleted topic (`handlers::kept_logs`).
    pub(crate) fn report_kept(&mut self, id: i32, token: u64, topic_id: Uuid) -> Run {
        let process = self.process(id)?;
        let image = Arc::clone(&process.image);
        let mut logs = KeptLogs { broker_epoch: process.epoch, ..KeptLogs::default() };
        let Some((deletion, partitions)) = image.deletion(topic_id).zip(image.deleted_partitions(topic_id)) else {
            // The request times out while the broker waits for the metadata.
            return Ok(());
        };
        let replicas = partitions[0].replicas.len();
        if let Some(log) = self.trimmed_log_of(id, (topic_id, 0), (&deletion.name, replicas), &image)? {
            self.maybe_crash_soon(id, 25);
            let storage: Arc<dyn Storage> = Arc::new(self.machine(id).disk.clone());
            let opening = self.opening(id, &storage, &deletion.name, replicas);
            let outlook =
                Outlook { config: &opening.config, given: &[], remote: &RemoteSegments::default(), ahead_ms: 0 };
            let mut report = log.report(topic_id, &opening, &outlook)?;
            if !report.is_intact {
                self.saw("log reported as not intact");
            }
            report.is_intact |= self.bug == Some(Bug::ShortKeptLogTrusted);
            let had = self.undelete.ends.get(&(id, (topic_id, 0)));
            let is_short = had.is_some_and(|end| report.end.offset < *end);
            ensure!(!report.is_intact || !is_short, "{id} had a log up to {had:?}, and reports {report:?}");
            self.process(id)?.kept.entry((log.topic_id, 0)).and_modify(|kept| kept.is_held = true);
            logs.reports.insert(0, report);
        }
        self.reply(id, CLIENTS, token, Reply::KeptLogs(logs));
        Ok(())
    }

    // ---- adopting ----

    /// Gives a kept log to a new replica of a restored topic, which then opens it like one that startup has found.
    pub(crate) fn adopt_kept(&mut self, id: i32, change: &LocalPartition, image: &MetadataImage) -> Run {
        let (key, name) = ((change.topic_id, change.index), (change.topic.to_string(), change.index));
        let disk = self.machine(id).disk.clone();
        if self.load != Load::Undelete || self.process(id)?.found.contains_key(&name) {
            return Ok(());
        }
        let is_namesake = |old: &&Key| image.deletion(old.0).is_some_and(|it| it.name == name.0);
        let namesake = self.process(id)?.kept.keys().find(is_namesake).copied();
        let log = match (self.bug, namesake) {
            (Some(Bug::KeptLogIgnored), _) => None,
            (Some(Bug::NamesakeAdopted), Some(old)) if image.deletion_before(key.0).is_none() => {
                self.kept_log_of(id, old, image)?
            }
            _ => self.trimmed_log_of(id, key, (&name.0, change.partition.replicas.len()), image)?,
        };
        let Some(log) = log else { return Ok(()) };
        let old = (log.topic_id, log.index);
        self.note(id, || format!("adopts {}", log.path.display()));
        let histories = &mut self.machine(id).histories;
        histories.extend(histories.get(&old).map(|history| (key, *history)));
        let starts = &mut self.undelete.starts;
        starts.extend(starts.get(&(id, old)).map(|start| ((id, key), *start)));
        self.maybe_crash_soon(id, 6);
        let adopted = self.claim_and_adopt(id, &log, name, key.0);
        self.saw(if disk.is_stopped() { "stopped while adopting" } else { "kept log adopted" });
        adopted
    }

    fn claim_and_adopt(&mut self, id: i32, log: &KeptLog, name: (String, i32), topic_id: Uuid) -> Run {
        let disk = self.machine(id).disk.clone();
        let known = log.closed(&disk)?.known(0);
        self.process(id)?.found.insert(name.clone(), known);
        self.checkpoint(id, &Checkpoint::ALL)?;
        log.adopt(&disk, &name.0, topic_id)?;
        self.process(id)?.kept.remove(&(log.topic_id, log.index));
        Ok(())
    }

    /// Checks that a log that has just been opened shows no records that were deleted before it was kept.
    pub(crate) fn check_adopted(&mut self, id: i32, key: Key, known: &KnownLog, log: &Log) -> Run {
        let (sealed, start) = (self.undelete.starts.remove(&(id, key)), log.log_start_offset());
        ensure!(known.is_new || sealed <= Some(start), "{id} has adopted {key:?} from {start}, not from {sealed:?}");
        Ok(())
    }

    /// Lets a new leader of a restored partition do what the deletion has left undone.
    pub(crate) fn take_inheritance(&mut self, id: i32, key: Key, image: &MetadataImage) -> Run {
        let Some(mut inheritance) = image.inheritance(key.0, key.1) else { return Ok(()) };
        match self.bug {
            Some(Bug::InheritedTransactionsOpen) => {
                inheritance.endings.clear();
                inheritance.end.leader_epoch = None;
            }
            Some(Bug::InheritedTransactionsCommitted) => {
                inheritance.endings.values_mut().for_each(|outcome| outcome.is_commit = true);
            }
            _ => {}
        }
        let has_appended = self.with(id, key, |partition, now| {
            if !partition.is_leader() {
                return Ok((Vec::new(), false));
            }
            let end = partition.log().log_end_offset();
            let (done, result) = partition.take_inheritance(&inheritance, || Token::COORDINATOR, now);
            result?;
            Ok((done, partition.log().log_end_offset() > end))
        })?;
        if has_appended {
            self.saw("inherited transaction ended");
        }
        Ok(())
    }
}
