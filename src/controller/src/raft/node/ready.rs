//! Carries out what raft-rs has decided: writes entries and votes, appends committed batches to the metadata log, and
//! replaces an entry log that has grown too large. `syncs` decides when the writes are durable.

use super::{Bug, CommittedBatch, Progress, RaftError, RaftNode, TERM_MAX};
use crate::raft::batches::BatchCodecError;
use crate::raft::entry_log::{Marker, Vote};
use crate::raft::quorum_state::{self, QuorumState};
use crate::raft::store::batch_of;
use ottla_base::clock::Now;
use ottla_base::ids::Uuid;
use ottla_disk::OpenMode;
use ottla_record::batch::BatchHeader;
use raft::eraftpb::{Entry, EntryType, Message};
use std::io;

/// The factor by which the entry log may exceed its size limit while a voter is receiving a snapshot.
const SNAPSHOT_HOLD_FACTOR: u64 = 32;

impl RaftNode {
    /// Whether `process` has something to do.
    pub(crate) fn has_work(&self) -> bool {
        !self.failed && self.raw.has_ready()
    }

    /// Performs the pending work: writes entries and votes, and appends committed batches to the metadata log. Call
    /// [`RaftNode::begin_sync`] next.
    pub(crate) fn process(&mut self, now: Now) -> Result<Progress, RaftError> {
        self.check()?;
        let mut progress = Progress { installed: self.inherited.take(), ..Progress::default() };
        let mut messages = Vec::new();
        let processed = self.process_ready(now, &mut progress, &mut messages);
        if let Err(error) = processed.and_then(|()| self.check_after_change()) {
            return Err(self.fail(error));
        }
        progress.messages = messages.into_iter().filter_map(|message| self.outgoing(message)).collect();
        Ok(progress)
    }

    fn process_ready(
        &mut self,
        now: Now,
        progress: &mut Progress,
        messages: &mut Vec<Message>,
    ) -> Result<(), RaftError> {
        // Check before the term is written, so that the directory stays unchanged.
        if self.term() > TERM_MAX {
            return Err(RaftError::TermOverflow);
        }
        loop {
            self.sync_if_sole_voter()?;
            self.unsynced.release(messages);
            // Committed batches must be returned before a snapshot is installed. The next call continues from here.
            if !self.raw.has_ready() || (self.raw.snap().is_some() && !progress.committed.is_empty()) {
                break;
            }
            let mut ready = self.raw.ready();
            messages.extend(ready.take_messages());
            let vote = ready.hs().map(|hard| Vote { term: hard.term, vote: hard.vote, commit: hard.commit });
            if let Some(vote) = vote {
                // Write the new commit index only after the entries or the snapshot that it covers. Otherwise a crash
                // in between would mark the old entries, which were about to be replaced, as committed.
                self.write_vote(Vote { commit: self.raw.store().vote().commit, ..vote })?;
            }
            let has_snapshot = !ready.snapshot().is_empty();
            if has_snapshot {
                progress.installed = Some(self.install(ready.snapshot(), now)?);
            }
            let committed = ready.take_committed_entries();
            let entries = ready.take_entries();
            if !entries.is_empty() {
                self.append_entries(&entries)?;
                self.raw.mut_store().append(entries);
            }
            if let Some(vote) = vote {
                self.write_vote(vote)?;
            }
            self.entry_log.write()?;
            if ready.must_sync() && !self.has(Bug::EntriesNotSynced) {
                self.unsynced.wrote(ready.number());
            }
            self.unsynced.hold(ready.take_persisted_messages(), messages);
            // Sync the state that was recovered at startup, because raft-rs assumes that it is durable and acknowledges
            // it to the leader.
            let is_found_unsynced = self.entry_log.is_found_unsynced() && !self.has(Bug::FoundNotSynced);
            if is_found_unsynced || (self.unsynced.is_any() && (has_snapshot || self.is_sole_voter())) {
                self.sync_now()?;
            }
            if self.unsynced.is_any() {
                self.raw.advance_append_async(ready);
                self.apply(committed, now, progress)?;
                self.raw.advance_apply();
                self.become_member()?;
                continue;
            }
            self.apply(committed, now, progress)?;
            let mut light = self.raw.advance(ready);
            if let Some(commit) = light.commit_index() {
                self.raw.mut_store().set_commit(commit);
            }
            messages.extend(light.take_messages());
            self.apply(light.take_committed_entries(), now, progress)?;
            self.raw.advance_apply();
            self.become_member()?;
        }
        self.settle_change();
        if !self.is_snapshot_needed() {
            self.raw.mut_store().drop_snapshot();
        }
        if !self.unsynced.is_any() {
            // After a power failure, `quorum-state` must not hold a later term than the entry log.
            self.write_quorum_state();
        }
        self.maybe_replace_entry_log(now)
    }

    /// Appends entries. Before a voter change it records the commit index, which covers the previous change: a voter
    /// that finds both at startup must not vote as if neither were committed.
    fn append_entries(&mut self, entries: &[Entry]) -> Result<(), RaftError> {
        let committed = self.raw.raft.raft_log.committed;
        for entry in entries {
            if entry.entry_type != EntryType::EntryNormal {
                let commit = committed.min(entry.index - 1);
                self.entry_log.vote(Vote { commit, ..self.raw.store().vote() })?;
            }
            self.entry_log.append(std::slice::from_ref(entry))?;
        }
        Ok(())
    }

    /// Syncs the commit of a voter change. A node that acknowledges it must remember it after a power failure: the old
    /// voters may be gone by then.
    fn sync_commit(&mut self, index: u64) -> Result<(), RaftError> {
        let vote = self.raw.store().vote();
        self.entry_log.vote(Vote { commit: vote.commit.max(index), ..vote })?;
        self.entry_log.write()?;
        if !self.has(Bug::ForgetsVoters) {
            self.entry_log.sync()?;
        }
        Ok(())
    }

    pub(super) fn write_vote(&mut self, vote: Vote) -> Result<(), RaftError> {
        if self.raw.store().vote() != vote {
            self.entry_log.vote(vote)?;
            self.raw.mut_store().set_vote(vote);
        }
        Ok(())
    }

    fn apply(&mut self, entries: Vec<Entry>, now: Now, progress: &mut Progress) -> Result<(), RaftError> {
        for entry in entries {
            if let Some(bytes) = batch_of(&entry) {
                let base_offset = BatchHeader::parse(bytes).map_err(BatchCodecError::from)?.base_offset;
                let end = self.log.end_offset();
                if base_offset != end {
                    return Err(RaftError::OutOfOrder { batch: base_offset, end });
                }
                self.log.append(bytes, now)?;
                let voters_offset = self.control.voters_offset;
                self.control.replay_batch(bytes)?;
                if self.control.voters_offset != voters_offset {
                    self.update_known_voters();
                    self.follow_voters(entry.index)?;
                    if entry.entry_type != EntryType::EntryNormal {
                        self.sync_commit(entry.index)?;
                    }
                }
                progress.committed.push(CommittedBatch { bytes: bytes.clone(), term: entry.term, base_offset });
            } else {
                self.follow_admission(&entry);
            }
            self.applied = entry.index;
        }
        Ok(())
    }

    /// Writes KRaft's `quorum-state`, in case Kafka takes the directory over. Raft's own state is already durable, and
    /// KRaft starts from its log if the file is missing or old, so only a clean shutdown syncs it.
    fn write_quorum_state(&mut self) {
        let state = self.quorum_state();
        if state.leader_epoch == 0 || self.written_state.as_ref() == Some(&state) {
            return;
        }
        let path = self.dir.join(quorum_state::FILE_NAME);
        let part = self.dir.join(format!("{}.tmp", quorum_state::FILE_NAME));
        let text = state.to_file(self.kraft_version().min(1));
        let write = || -> io::Result<()> {
            let file = self.storage.open(&part, OpenMode::Create)?;
            file.set_len(0)?;
            file.write_all_at(text.as_bytes(), 0)?;
            self.storage.rename(&part, &path)
        };
        match write() {
            Ok(()) => self.written_state = Some(state),
            Err(error) => tracing::warn!(
                "Cannot write {}: {error}. The controller continues, and retries the write. Check the disk's free \
                 space and permissions.",
                path.display()
            ),
        }
    }

    /// Builds `quorum-state` with the term that is in the entry log. With a later term, the next startup would conclude
    /// that Kafka had run on this directory.
    pub(super) fn quorum_state(&self) -> QuorumState {
        QuorumState {
            leader_id: self.leader_id().unwrap_or(-1),
            leader_epoch: i32::try_from(self.raw.store().vote().term).unwrap_or(i32::MAX),
            voted_id: -1,
            voted_directory_id: Uuid::nil(),
            current_voters: self.control.voters.iter().map(|v| v.id).collect(),
        }
    }

    fn maybe_replace_entry_log(&mut self, now: Now) -> Result<(), RaftError> {
        let bytes_max = self.params.entry_log_bytes_max;
        // While the log is inherited, keep the file, because its marker records that fact.
        if !self.entry_log.is_large(bytes_max) || self.is_inheriting() {
            return Ok(());
        }
        let store = self.raw.store();
        // Keep the entries after a snapshot that is being sent. Otherwise, under heavy writes, the voter would need one
        // snapshot after another.
        if store.is_snapshot_under_way() && !self.entry_log.is_large(SNAPSHOT_HOLD_FACTOR.saturating_mul(bytes_max)) {
            return Ok(());
        }
        let Some(marker) = store.marker_to_truncate_at(self.applied, bytes_max / 2) else { return Ok(()) };
        let marker = Marker { joining: self.joining, ..marker };
        if !self.has(Bug::LogNotFlushed) {
            self.log.flush(now)?;
        }
        let rest: Vec<Entry> = store.after(marker.index).cloned().collect();
        self.entry_log.replace(&marker, &rest)?;
        self.raw.mut_store().compact(marker);
        Ok(())
    }
}
