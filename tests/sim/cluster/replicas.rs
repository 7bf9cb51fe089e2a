//! Committed metadata is applied to a broker's replicas, in the order of `boot::publisher` and `replica::manager`.

use super::bugs::Bug;
use super::coordinators::OFFSETS;
use super::machine::{LOG_DIR, LOG_DIRS};
use super::network::{Ask, Key, Wish};
use super::replication::Replica;
use super::transactions::STATE;
use super::world::{Task, World};
use super::{Load, Run, Stop, TOPICS, damage};
use crate::node::{Place, settle_gone};
use ottla_base::errors::{ApiError, KafkaError};
use ottla_base::ids::{DIRECTORY_LOST, Uuid};
use ottla_disk::Storage;
use ottla_metadata::MetadataImage;
use ottla_metadata::changes::{Changes, LocalPartition, LocalReplicaChanges};
use ottla_metadata::requests::*;
use ottla_replication::partition::{Leadership, Partition};
use ottla_storage::log::{LogConfig, OpenParams, StorageError};
use ottla_storage::log_dirs::checkpoints::write_clean_shutdown;
use ottla_storage::log_dirs::names::{DirKind, log_dir_name, suffixed_dir_name};
use ottla_storage::log_manager::kept::expiry_of;
use ottla_storage::log_manager::{Checkpoint, FailedLog, KnownLog, put_away};
use std::collections::{BTreeMap, BTreeSet};
use std::path::Path;
use std::sync::Arc;

const MIN_INSYNC_REPLICAS: &str = "min.insync.replicas";

/// Returns a topic's effective `min.insync.replicas`.
pub(super) fn min_isr(image: &MetadataImage, topic: &str) -> usize {
    let of = |configs: Option<&ottla_metadata::Configs>| configs?.get(MIN_INSYNC_REPLICAS)?.parse().ok();
    of(image.topic_configs(topic)).or_else(|| of(image.cluster_configs())).unwrap_or(1)
}

impl World {
    /// Returns a topic's log configuration. Segments are small, so that each log has several.
    pub(super) fn log_config(&self, topic: &str) -> LogConfig {
        LogConfig {
            segment_bytes: match self.load {
                Load::Plain => 3_000,
                Load::Transactions | Load::Undelete => 900,
                Load::Damage | Load::Healthy => 600,
            },
            compact: self.is_compacted(topic),
            delete: !self.is_compacted(topic),
            delete_retention_ms: self.delete_retention_ms,
            index_interval_bytes: 300,
            segment_jitter_ms: 0,
            file_delete_delay_ms: 500,
            retention_ms: if self.load == Load::Damage { damage::RETENTION_MS } else { -1 },
            retention_bytes: -1,
            ..LogConfig::default()
        }
    }

    /// Queues committed metadata for the broker to apply, merged with any that is still pending.
    pub(super) fn notice(&mut self, id: i32, image: Arc<MetadataImage>, changes: Changes) -> Run {
        let is_slow = !self.is_calm && self.rng.one_in(40);
        if !self.machine(id).is_broker {
            return Ok(());
        }
        let process = self.process(id)?;
        match &mut process.committed {
            Some((known, before)) => {
                before.merge(changes);
                *known = image;
            }
            None => process.committed = Some((image, changes)),
        }
        if !std::mem::replace(&mut process.is_publishing, true) {
            self.due(id, 0, if is_slow { 400 } else { 5 }, Task::Publish);
        }
        Ok(())
    }

    pub(super) fn publish(&mut self, id: i32) -> Run {
        let bug = self.bug;
        let process = self.process(id)?;
        process.is_publishing = false;
        if process.is_leaving() && bug == Some(Bug::LeadsWhileLeaving) {
            return Ok(());
        }
        let Some((image, changes)) = process.committed.take() else { return Ok(()) };
        let is_registered = process.epoch >= 0 && image.broker(id).is_some_and(|broker| broker.epoch == process.epoch);
        if !is_registered && process.image.last_offset() < 0 && bug != Some(Bug::AppliesTooEarly) {
            // This metadata describes a previous incarnation of the broker.
            process.committed = Some((image, changes));
            return Ok(());
        }
        let is_first = process.image.last_offset() < 0;
        let (disk, epoch) = (self.machine(id).disk.clone(), self.process(id)?.epoch);
        if is_first {
            let errors = self.process(id)?.logs.enter(&disk);
            self.all_rejected(id, errors)?;
            self.keep_found(id, &image)?;
        }
        self.apply(id, &image, &changes)?;
        if is_first && bug == Some(Bug::CleanShutdownKept) {
            write_clean_shutdown(&disk, Path::new(LOG_DIR), epoch)?;
        }
        if is_first {
            self.remove_strays(id)?;
            // A checkpoint above the end of a log that lost its tail would wrongly cover newly appended records.
            self.checkpoint(id, &[Checkpoint::HighWatermark])?;
        }
        self.process(id)?.image = Arc::clone(&image);
        self.coordinator_learns(id, &changes)?;
        self.follow_level(id, &image)?;
        let has_recreated = !self.process(id)?.recreated.is_all_reported();
        self.with_life(id, |life, _| life.applied(&image, has_recreated))
    }

    fn apply(&mut self, id: i32, image: &Arc<MetadataImage>, changes: &Changes) -> Run {
        let local = changes.local_changes(id, image);
        if !changes.configs.is_empty() {
            // A deleted topic has lost its settings. The default `min.insync.replicas` would commit its leader's tail.
            let replicas = self.process(id)?.replicas.iter().filter(|(key, _)| image.deletion(key.0).is_none());
            let replicas: Vec<(Key, usize)> = replicas.map(|(key, r)| (*key, min_isr(image, &r.name.0))).collect();
            for (key, min_isr) in replicas {
                self.with(id, key, |partition, now| Ok((partition.set_min_insync_replicas(min_isr, now), ())))?;
            }
        }
        if !changes.brokers.is_empty() {
            let active = image.alive_brokers().filter(|broker| !broker.in_controlled_shutdown);
            self.process(id)?.peers.set_active(active.map(|broker| (broker.id, broker.epoch)).collect());
        }
        for (topic, name, index) in &local.deletes {
            let kind = if image.deletion(*topic).is_some() { DirKind::Delete } else { local.fate_of_deletes() };
            self.remove_replica(id, (*topic, *index), (name.to_string(), *index), kind, image)?;
        }
        self.take_roles(id, &local, image)
    }

    pub(super) fn take_roles(&mut self, id: i32, local: &LocalReplicaChanges, image: &MetadataImage) -> Run {
        for change in &local.leaders {
            if !self.ensure_replica(id, change, image)? {
                continue;
            }
            let leadership = Leadership {
                epoch: change.partition.leader_epoch,
                partition_epoch: change.partition.partition_epoch,
                isr: change.partition.isr.clone(),
                replicas: change.partition.replicas.clone(),
            };
            let key = (change.topic_id, change.index);
            self.note(id, || format!("leads {} in epoch {} with {:?}", change.topic, leadership.epoch, leadership.isr));
            self.with(id, key, |partition, now| {
                partition.on_registration(&change.partition);
                Ok((partition.lead(&leadership, now)?, ()))
            })?;
            self.check_leader(id, key)?;
            self.take_inheritance(id, key, image)?;
            self.check_nothing_revived(id, key)?;
            if local.elected_leaders.contains(&key) {
                match &*change.topic {
                    STATE => self.load_transactions(id, key, leadership.epoch, image)?,
                    name if name == OFFSETS.name => self.load_groups(id, key, image)?,
                    _ => {}
                }
            }
            self.maybe_crash_soon(id, 25);
        }
        for change in &local.followers {
            if !self.ensure_replica(id, change, image)? {
                continue;
            }
            let (leader, epoch) = (change.partition.leader, change.partition.leader_epoch);
            let key = (change.topic_id, change.index);
            self.unload_coordinator(id, key)?;
            self.note(id, || format!("follows {leader} in epoch {epoch} of {}", change.topic));
            self.with(id, key, |partition, _| {
                partition.on_registration(&change.partition);
                Ok((partition.follow(leader, epoch), ()))
            })?;
            self.follows_from_now_on(id, key, leader)?;
        }
        let disk = self.machine(id).disk.clone();
        self.process(id)?.recreated.write_truncated(&disk).or_else(|error| self.rejected(id, 0, error))
    }

    /// Opens or creates the log of a local partition. Returns false after a transient failure.
    fn ensure_replica(&mut self, id: i32, change: &LocalPartition, image: &MetadataImage) -> Run<bool> {
        let key = (change.topic_id, change.index);
        if self.process(id)?.replicas.contains_key(&key) {
            if change.partition.directory(id) == Some(DIRECTORY_LOST) {
                let directory = self.machine(id).directory_id;
                self.assign(id, key, directory)?;
            }
            return Ok(true);
        }
        self.adopt_kept(id, change, image)?;
        let now = self.clock(id);
        let mut rng = self.rng.fork();
        let (disk, directory) = (self.machine(id).disk.clone(), self.machine(id).directory_id);
        let name = (change.topic.to_string(), change.index);
        let config = self.log_config(&change.topic);
        let has_disk_fault = self.health.has_disk_fault;
        let bug = self.bug;
        let is_replicated = change.partition.replicas.len() > 1 && bug != Some(Bug::LossTakenForCompaction);
        let process = self.process(id)?;
        let is_first = process.image.last_offset() < 0;
        let params = |rng| OpenParams {
            // This exceeds any clock jump, so producers never expire.
            producer_id_expiration_ms: 30 * 86_400_000,
            cache: process.cache.clone(),
            is_replicated,
            rng,
            ..OpenParams::default()
        };
        let recreated = KnownLog { is_new: true, was_missing: is_first, ..KnownLog::default() };
        let had_failed = process.failed.get(&key).map(|failed| failed.known);
        let mut known = had_failed.or(process.found.remove(&name)).unwrap_or(recreated);
        let high_watermark = known.high_watermark;
        if bug == Some(Bug::RecoveryPointAhead) && known.clean {
            known.recovery_point += 1;
        }
        if bug == Some(Bug::CorruptCommitTruncated) {
            known.high_watermark = 0;
        }
        // After a disk fault, a compacted log without a recovery point is opened as uncompacted, so that the lost end
        // of a segment is detected. A real broker overlooks that loss (docs/dev/corruption.md).
        let is_replaced = !damage::files::paths(&disk, &name.0, ".swap").is_empty();
        let compact = config.compact && (known.recovery_point > 0 || is_replaced || !has_disk_fault);
        let mut place = Place {
            name: &name,
            topic_id: change.topic_id,
            config: LogConfig { compact, ..config.clone() },
            dir: Path::new(LOG_DIRS[known.directory]),
            known,
            recreated: Some(&mut process.recreated),
            keeps_names: false,
        };
        let opened = place.open(&mut process.logs, &disk, params, now, &mut rng);
        let (was_found, mut known) = (!known.is_new, place.known);
        if was_found && known.is_new {
            // The log was set aside, so the checks count it as lost.
            let machine = self.machine(id);
            machine.lost.insert(key, machine.life - 1);
        }
        let mut log = match opened {
            Ok(log) => log,
            Err(error) => {
                self.not_opened(id, change, FailedLog::unopened(Arc::clone(&change.topic), known, &error))?;
                match Stop::from(error) {
                    Stop::Disk(error) => self.rejected(id, known.directory, error)?,
                    stop => return Err(stop),
                }
                return Ok(false);
            }
        };
        log.set_config(config);
        self.check_opened_intact(id, key, &known, &log)?;
        self.check_adopted(id, key, &known, &log)?;
        self.note_recovered(id, key, log.log_end_offset(), high_watermark);
        if bug == Some(Bug::CorruptCommitTruncated) {
            log.set_high_watermark(high_watermark);
        }
        if bug == Some(Bug::LossForgotten) {
            log.forget_lost(0..i64::MAX);
        }
        let process = self.process(id)?;
        process.failed.remove(&key);
        if change.partition.replicas.len() > 1 && known.is_truncated(&log) && bug != Some(Bug::ShortLogUntold) {
            known.was_missing = true;
            process.recreated.found_truncated(name.clone());
        }
        if known.was_missing {
            process.recreated.must_report(key);
            self.machine(id).recreated.insert(key);
        }
        let process = self.process(id)?;
        let min_isr = min_isr(image, &name.0);
        let peers = process.peers.clone();
        let mut partition = Partition::new(change.topic_id, id, log, min_isr, peers);
        let may_be_unclean = TOPICS.iter().any(|topic| topic.name == name.0 && topic.may_be_unclean);
        partition.allow_unclean_election(may_be_unclean || bug == Some(Bug::FollowerGivesWay));
        process.replicas.insert(key, Replica::new(name, known.directory, partition));
        let at = change.partition.replicas.iter().position(|replica| *replica == id);
        let is_reported = at.and_then(|at| change.partition.directories.get(at)) == Some(&directory);
        if known.was_missing || had_failed.is_some() || !is_reported {
            self.assign(id, key, directory)?;
        }
        Ok(true)
    }

    fn not_opened(&mut self, id: i32, change: &LocalPartition, failed: FailedLog) -> Run {
        let key = (change.topic_id, change.index);
        let before = self.process(id)?.failed.insert(key, failed.clone());
        self.note(id, || format!("cannot open {}", change.topic));
        self.saw("log not opened");
        let is_believed_lost = change.partition.directory(id) == Some(DIRECTORY_LOST);
        if (failed.is_news(before.as_ref()) || !is_believed_lost) && change.partition.replicas.len() > 1 {
            self.process(id)?.recreated.not_opened(key, &failed.known);
            self.assign(id, key, DIRECTORY_LOST)?;
        }
        Ok(())
    }

    fn remove_replica(&mut self, id: i32, key: Key, name: (String, i32), kind: DirKind, image: &MetadataImage) -> Run {
        let away = suffixed_dir_name(&name.0, name.1, kind, &mut self.rng);
        let kept_until = expiry_of(image, key, id);
        if kept_until.is_none() {
            self.machine(id).histories.remove(&key);
        }
        self.note_removed(key);
        self.unload_coordinator(id, key)?;
        let disk = self.machine(id).disk.clone();
        self.process(id)?.places.remove(&key);
        self.process(id)?.life.log_is(key, None);
        if let Some(FailedLog { known, .. }) = self.process(id)?.failed.remove(&key) {
            self.put_away(id, &name, known.directory, kind)?;
        }
        let Some(mut replica) = self.process(id)?.replicas.remove(&key) else { return Ok(()) };
        self.process(id)?.flushes.retain(|(of, _)| *of != key);
        let done = replica.partition.go_offline();
        if let Some(expires_ms) = kept_until {
            self.keep_open(id, key, replica, expires_ms)?;
            return self.respond_to_producers(id, key, done);
        }
        replica.partition.log_mut().remove_replica(key.0, &away)?;
        let (path, directory) = (replica.partition.log().dir(), replica.directory);
        drop(replica);
        let errors = settle_gone(&mut self.process(id)?.logs, &disk, directory, &name, false);
        self.all_rejected(id, errors)?;
        if kind == DirKind::Stray {
            self.note(id, || format!("sets its replica of {} aside", name.0));
            self.saw("stray replica set aside");
        } else {
            self.may_delete(id, key)?;
            // The next startup removes the remaining files.
            if let Err(error) = disk.remove_dir_all(&path) {
                self.rejected(id, directory, StorageError::new(path, error))?;
            }
            self.note(id, || format!("removes its replica of {}", name.0));
            self.saw("replica removed");
        }
        self.respond_to_producers(id, key, done)
    }

    /// Sets aside the logs that no longer belong to any topic.
    fn remove_strays(&mut self, id: i32) -> Run {
        for (name, known) in std::mem::take(&mut self.process(id)?.found) {
            self.put_away(id, &name, known.directory, DirKind::Stray)?;
            self.saw("stray replica set aside");
        }
        Ok(())
    }

    /// Renames a log that is not open, if it is there.
    pub(super) fn put_away(&mut self, id: i32, name: &(String, i32), directory: usize, kind: DirKind) -> Run {
        let (disk, dir) = (self.machine(id).disk.clone(), Path::new(LOG_DIRS[directory]));
        if !disk.exists(&dir.join(log_dir_name(&name.0, name.1))) {
            return Ok(());
        }
        put_away(&disk, dir, (&name.0, name.1), kind, &mut self.rng)?;
        let errors = settle_gone(&mut self.process(id)?.logs, &disk, directory, name, false);
        self.all_rejected(id, errors)
    }

    // ---- where replicas are (KIP-858) ----

    /// Sends what could not be reported below a certain `metadata.version` (`boot::registration`,
    /// `boot::housekeeping`).
    fn follow_level(&mut self, id: i32, image: &MetadataImage) -> Run {
        if !image.metadata_version().is_some_and(|version| version.is_directory_assignment_supported()) {
            // The controller does not track directories, and so does not track their replicas.
            return self.knows_of_logs(id);
        }
        if image.broker(id).is_some_and(|broker| broker.directories.is_empty()) {
            let (request, until) = (self.registration(id)?, self.now + 1_000);
            let ask = Ask { wish: Wish::Administer("directories registered"), request, until };
            self.due(id, 0, 3, Task::Ask(Box::new(ask)));
        }
        let unreported = std::mem::take(&mut self.process(id)?.unreported);
        if unreported.is_empty() { Ok(()) } else { self.report_directories(id, unreported) }
    }

    fn assign(&mut self, id: i32, key: Key, directory: Uuid) -> Run {
        self.process(id)?.places.insert(key, directory);
        self.report_directories(id, BTreeMap::from([(key, directory)]))
    }

    fn report_directories(&mut self, id: i32, unreported: BTreeMap<Key, Uuid>) -> Run {
        let mut directories: BTreeMap<Uuid, BTreeMap<Uuid, Vec<i32>>> = BTreeMap::new();
        for ((topic, index), directory) in &unreported {
            directories.entry(*directory).or_default().entry(*topic).or_default().push(*index);
        }
        let process = self.process(id)?;
        let recreated = process.recreated.unreported().iter().filter(|key| unreported.contains_key(key));
        let recreated: BTreeSet<Key> = recreated.copied().collect();
        let request = Request::AssignReplicasToDirs(AssignReplicasToDirs {
            broker_id: id,
            broker_epoch: process.epoch,
            directories: directories.into_iter().map(|(id, topics)| (id, topics.into_iter().collect())).collect(),
            made_anew: Some(recreated.clone()),
        });
        let ask = Ask { wish: Wish::Directories(unreported, recreated), request, until: self.now + 1_000 };
        self.due(id, 1, 5, Task::Ask(Box::new(ask)));
        Ok(())
    }

    /// Marks all recreated logs as reported, because the controller needs no reports.
    fn knows_of_logs(&mut self, id: i32) -> Run {
        let all = self.process(id)?.recreated.unreported().clone();
        self.recreated_logs_reported(id, &all).map(|_| ())
    }

    /// Records that the controller knows of these recreated logs. Returns false if the report must be sent again.
    fn recreated_logs_reported(&mut self, id: i32, reported: &BTreeSet<Key>) -> Run<bool> {
        let (disk, process) = (self.machine(id).disk.clone(), self.process(id)?);
        match process.recreated.reported(&disk, reported, &process.failed) {
            Ok(()) => Ok(true),
            Err(error) => self.rejected(id, 0, error).map(|()| false),
        }
    }

    pub(super) fn on_directories_reported(
        &mut self,
        id: i32,
        mut unreported: BTreeMap<Key, Uuid>,
        recreated: &BTreeSet<Key>,
        result: Result<Response, ApiError>,
    ) -> Run {
        // Assignments that have changed since the request was sent must be reported again.
        let places = &self.process(id)?.places;
        let changed = |(key, reported): (&Key, &Uuid)| {
            places.get(key).filter(|place| *place != reported).map(|place| (*key, *place))
        };
        let changed: BTreeMap<Key, Uuid> = unreported.iter().filter_map(changed).collect();
        unreported.extend(&changed);
        match result.map_err(|error| error.error) {
            Err(KafkaError::UnsupportedVersion) => {
                self.process(id)?.unreported.extend(unreported);
                return Ok(());
            }
            Err(_) => return self.report_directories(id, unreported),
            Ok(_) => {}
        }
        self.saw("directories told");
        self.process(id)?.recreated.assignments_reported(unreported.keys());
        if !self.recreated_logs_reported(id, recreated)? {
            return self.report_directories(id, unreported);
        }
        if self.process(id)?.recreated.is_all_reported() {
            self.with_life(id, |life, _| life.recreated_logs_reported())?;
        }
        if changed.is_empty() { Ok(()) } else { self.report_directories(id, changed) }
    }
}

impl From<ottla_replication::partition::FollowError> for Stop {
    fn from(error: ottla_replication::partition::FollowError) -> Stop {
        match error.storage() {
            Some(storage) => storage.duplicate().into(),
            None => Stop::Violation(format!("a follower cannot go on: {error}")),
        }
    }
}
