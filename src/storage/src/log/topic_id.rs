//! The topic id of a log, in `partition.metadata`.

use super::Log;
use super::error::{LogError, StorageError};
use super::files::PARTITION_METADATA;
use ottla_base::ids::{Uuid, uuid_from_text, uuid_to_text};
use ottla_disk::Storage;
use ottla_metadata::notes::inheritance::InheritedEnd;
use std::io;
use std::path::Path;

/// The text before the id in `partition.metadata`.
const BEFORE_ID: &str = "version: 0\ntopic_id: ";
/// The number of characters, out of 22, that must match for a stored id to count as a corrupt copy. Unrelated ids match
/// this well once in ten million pairs.
const MATCHING_CHARS_MIN: usize = 8;

impl Log {
    /// Notes that the records below `offset` were written under another topic id, before the topic was undeleted.
    pub fn set_inherited_end(&mut self, offset: i64) {
        self.producers.inherited_end = offset;
    }

    /// Returns the offset from which this log has other records than the one that ended at `inherited`.
    pub fn inherited_end(&self, inherited: InheritedEnd) -> i64 {
        let is_later = |epoch: i32| inherited.leader_epoch.is_some_and(|last| epoch > last);
        let diverging = self.epochs.entries().iter().find(|entry| is_later(entry.epoch));
        diverging.map_or(inherited.offset, |entry| entry.start_offset.min(inherited.offset))
    }

    pub(super) fn load_topic_id(&mut self, wanted: Option<Uuid>, has_file: bool) -> Result<(), LogError> {
        if has_file {
            let path = self.files.path(PARTITION_METADATA);
            let bytes = self.files.storage.read(&path).map_err(|e| StorageError::new(&path, e))?;
            // A power cut may have left the file empty, which counts as missing.
            self.topic_id = parse_partition_metadata(&bytes);
        }
        match (self.topic_id, wanted) {
            (None, Some(id)) => self.assign_topic_id(id),
            (Some(found), Some(wanted)) if found != wanted => Err(LogError::InconsistentTopicId {
                dir: self.label.clone(),
                wanted: uuid_to_text(wanted),
                found: uuid_to_text(found),
            }),
            _ => Ok(()),
        }
    }

    /// Sets the topic id and writes `partition.metadata`. Fails if the log has a different id.
    pub(crate) fn assign_topic_id(&mut self, id: Uuid) -> Result<(), LogError> {
        match self.topic_id {
            Some(found) if found == id => Ok(()),
            Some(found) => Err(LogError::InconsistentTopicId {
                dir: self.label.clone(),
                wanted: uuid_to_text(id),
                found: uuid_to_text(found),
            }),
            None => {
                let text = format!("{BEFORE_ID}{}", uuid_to_text(id));
                self.durability.unsynced.replace_file(&self.files, PARTITION_METADATA, text.as_bytes())?;
                self.topic_id = Some(id);
                Ok(())
            }
        }
    }

    /// Leaves `partition.metadata` out of the next flush, for a log whose directory name has the topic id.
    pub(crate) fn skip_topic_id_sync(&mut self) {
        self.durability.unsynced.forget_file(PARTITION_METADATA);
    }

    /// As [`Self::assign_topic_id`], for a log that was found under a topic's name. A log with records but no id is
    /// rejected, because an earlier topic of that name may have left it. Kafka treats it as stray too. A power cut
    /// causes this only if nothing was flushed, since the first flush covers `partition.metadata`. If the id is corrupt
    /// but still resembles this topic's, the log is accepted.
    pub fn claim(&mut self, id: Uuid) -> Result<(), LogError> {
        if self.topic_id == Some(id) {
            return Ok(());
        }
        let is_new = self.topic_id.is_none() && self.log_end_offset == 0;
        if !is_new && !self.stored_id_resembles(id)? {
            let found = self.topic_id.map_or_else(|| "none".to_owned(), uuid_to_text);
            return Err(LogError::InconsistentTopicId { dir: self.label.clone(), wanted: uuid_to_text(id), found });
        }
        self.topic_id = None;
        self.assign_topic_id(id)
    }

    /// Whether enough characters in `partition.metadata` match `id` to show that it is a corrupt copy of that id.
    fn stored_id_resembles(&self, id: Uuid) -> Result<bool, StorageError> {
        let path = self.files.path(PARTITION_METADATA);
        let found = match self.files.storage.read(&path) {
            Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(false),
            found => found.map_err(|error| StorageError::new(&path, error))?,
        };
        let wanted = uuid_to_text(id);
        let same = found.iter().skip(BEFORE_ID.len()).zip(wanted.as_bytes()).filter(|(found, wanted)| found == wanted);
        Ok(same.count() >= MATCHING_CHARS_MIN)
    }
}

/// Replaces the topic id of a log that is not open, and syncs it.
pub(crate) fn write_topic_id(storage: &dyn Storage, dir: &Path, id: Uuid) -> Result<(), StorageError> {
    let (path, text) = (dir.join(PARTITION_METADATA), format!("{BEFORE_ID}{}", uuid_to_text(id)));
    storage.write_atomically(&path, text.as_bytes()).map_err(|error| StorageError::new(path, error))
}

/// Returns the topic id in a partition's directory; `None` when there is none that can be read.
pub fn read_topic_id(storage: &dyn Storage, dir: &Path) -> Option<Uuid> {
    try_read_topic_id(storage, dir).ok().flatten()
}

/// As [`read_topic_id`], but fails if the file exists and a later attempt may read it. Use this before a directory is
/// renamed or removed because of its id.
pub fn try_read_topic_id(storage: &dyn Storage, dir: &Path) -> Result<Option<Uuid>, StorageError> {
    let path = dir.join(PARTITION_METADATA);
    match storage.read(&path).map_err(|error| StorageError::new(&path, error)) {
        Ok(bytes) => Ok(parse_partition_metadata(&bytes)),
        Err(error) if error.passes() && storage.exists(&path) => Err(error),
        Err(_) => Ok(None),
    }
}

/// Returns the topic id of a `partition.metadata`; `None` when it is malformed.
pub fn parse_partition_metadata(bytes: &[u8]) -> Option<Uuid> {
    let text = std::str::from_utf8(bytes).ok()?;
    let mut lines = text.lines();
    let version = lines.next()?.split_once(':').filter(|(key, _)| key.trim() == "version")?.1;
    if version.trim().parse::<i32>().ok()? != 0 {
        return None;
    }
    let id = lines.next()?.split_once(':').filter(|(key, _)| key.trim() == "topic_id")?.1;
    uuid_from_text(id.trim()).filter(|id| !id.is_nil())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_id_that_cannot_be_read_now_is_not_missing() {
        let (disk, dir) = (ottla_disk::SimStorage::new(), Path::new("/t-0"));
        disk.create_dir_all(dir).unwrap();
        disk.write_atomically(&dir.join(PARTITION_METADATA), b"").unwrap();
        assert_eq!(try_read_topic_id(&disk, dir).unwrap(), None);
        disk.set_descriptors(Some(0));
        assert!(try_read_topic_id(&disk, dir).unwrap_err().passes());
        assert_eq!(try_read_topic_id(&disk, Path::new("/u-0")).unwrap(), None);
    }
}
