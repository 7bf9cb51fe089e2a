//! `meta.properties` of each log directory: which cluster and node it belongs to, and its own id. The error messages
//! are Kafka's (`MetaPropertiesEnsemble`, `KafkaRaftServer.initializeLogDirs`).

use ottla_base::clock::Now;
use ottla_base::ids::{CLUSTER_METADATA_TOPIC, Uuid, random_uuid, uuid_from_text, uuid_to_text};
use ottla_base::rng::Rng;
use ottla_config::properties;
use ottla_disk::Storage;
use ottla_os::lock::LOCK_FILE;
use std::collections::BTreeMap;
use std::io;
use std::path::{Path, PathBuf};
use thiserror::Error;

pub const META_PROPERTIES: &str = "meta.properties";

/// Directory ids below this are reserved.
pub const RESERVED_IDS: u128 = 100;

/// The contents of `meta.properties`.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct MetaProperties {
    /// 0 (ZooKeeper mode) or 1.
    pub version: u8,
    /// `cluster.id`.
    pub cluster_id: Option<String>,
    /// `node.id` (in version 0 `broker.id`).
    pub node_id: Option<i32>,
    /// `directory.id`.
    pub directory_id: Option<Uuid>,
}

impl MetaProperties {
    pub fn new(cluster_id: &str, node_id: i32, directory_id: Uuid) -> MetaProperties {
        MetaProperties {
            version: 1,
            cluster_id: Some(cluster_id.to_owned()),
            node_id: Some(node_id),
            directory_id: Some(directory_id),
        }
    }

    /// Parses the file. The error says what is wrong with it.
    pub fn parse(text: &str) -> Result<MetaProperties, String> {
        let properties = properties::parse_text(text)?;
        let get = |key: &str| properties.iter().rfind(|it| it.key == key).map(|it| it.value.as_str());
        let version = match get("version").unwrap_or("0").trim() {
            "0" => 0,
            "1" => 1,
            other => return Err(format!("Invalid version number string {other}")),
        };
        let number = |key: &str, value: &str| {
            value.trim().parse::<i32>().map_err(|_| format!("Unable to read {key} as a base-10 number."))
        };
        let node_key = if version == 0 { "broker.id" } else { "node.id" };
        let node_id = get(node_key).map(|v| number(node_key, v)).transpose()?;
        if version > 0 && node_id.is_none() {
            return Err("Failed to find node.id".to_owned());
        }
        let directory_id = match get("directory.id") {
            None => None,
            Some(v) => {
                Some(uuid_from_text(v.trim()).ok_or_else(|| format!("Unable to read directory.id as a Uuid: {v}"))?)
            }
        };
        let cluster_id = get("cluster.id").map(str::to_owned);
        if version > 0 && cluster_id.is_none() {
            return Err("cluster.id was not found.".to_owned());
        }
        Ok(MetaProperties { version, cluster_id, node_id, directory_id })
    }

    pub fn to_properties(&self) -> BTreeMap<&'static str, String> {
        let mut out = BTreeMap::from([("version", self.version.to_string())]);
        if let Some(id) = &self.cluster_id {
            out.insert("cluster.id", id.clone());
        }
        if let Some(id) = self.directory_id {
            out.insert("directory.id", uuid_to_text(id));
        }
        if let Some(id) = self.node_id {
            out.insert(if self.version == 0 { "broker.id" } else { "node.id" }, id.to_string());
        }
        out
    }

    /// Returns the file's content, as `Properties.store` writes it at `now`.
    pub(crate) fn encode(&self, now: Now) -> String {
        let mut lines: Vec<_> = self.to_properties().into_iter().collect();
        lines.sort_by_key(|(key, _)| ottla_java::hash_bucket(key, 16));
        let mut out = format!("#\n#{}\n", ottla_java::date_text(now.wall_ms));
        for (key, value) in lines {
            out.push_str(&format!("{key}={}\n", escaped(&value)));
        }
        out
    }

    /// Atomically and durably writes the file into `dir`.
    pub fn write(&self, storage: &dyn Storage, dir: &Path, now: Now) -> io::Result<()> {
        storage.write_atomically(&dir.join(META_PROPERTIES), self.encode(now).as_bytes())
    }
}

/// Escapes a value as Java's `Properties.store` does.
fn escaped(value: &str) -> String {
    let mut out = String::new();
    for (at, c) in value.chars().enumerate() {
        match c {
            ' ' if at == 0 => out.push_str("\\ "),
            '\t' => out.push_str("\\t"),
            '\n' => out.push_str("\\n"),
            '\r' => out.push_str("\\r"),
            '\x0c' => out.push_str("\\f"),
            '\\' | '=' | ':' | '#' | '!' => out.extend(['\\', c]),
            _ => out.push(c),
        }
    }
    out
}

/// The result of reading a log directory's `meta.properties`.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum MetaState {
    /// The file does not exist, so the directory is not formatted.
    Empty,
    /// The file could not be read; the directory is broken.
    Error(String),
    Formatted(MetaProperties),
}

/// Why a node does not start on these directories.
#[derive(Clone, Debug, PartialEq, Eq, Error)]
pub enum MetaPropertiesError {
    /// No directory is formatted.
    #[error("No readable meta.properties files found.")]
    NoneReadable,
    #[error("Invalid cluster.id in: {path}. Expected {expected}, but read {found}")]
    ClusterId {
        path: String,
        /// The configured id, or that of the other directories.
        expected: String,
        found: String,
    },
    #[error(
        "Stored node id {found} doesn't match previous node id {expected} in {path}. If you moved your data, make sure your \
         configured node id matches. If you intend to create a new node, you should remove all data in your data directories."
    )]
    NodeId { path: String, expected: i32, found: i32 },
    /// A directory id is in the reserved range.
    #[error("Invalid reserved directory ID {id} found in {dir}")]
    ReservedId { id: String, dir: String },
    /// Two directories have the same id, usually because one is a copy of the other.
    #[error("Duplicate directory ID Optional[{id}] found. It was the ID of {first}, but also of {second}")]
    DuplicateId { id: String, first: String, second: String },
    /// The metadata directory cannot be read.
    #[error("Encountered I/O error in metadata log directory {dir}. Cannot continue.")]
    MetadataDir { dir: String },
    /// This directory is not formatted, although others are.
    #[error("No `meta.properties` found in {dir} (have you run `ottla format` to format the directory?)")]
    NotFormatted { dir: String },
    /// A file of version 0 without the ids.
    #[error("Error: {what} not found in {dir}")]
    Missing {
        /// "node ID" or "cluster ID".
        what: &'static str,
        dir: String,
    },
    /// The metadata log lies in a directory that is not the metadata directory.
    #[error(
        "Found unexpected metadata location in data directory `{found}` (the configured metadata directory is {configured})."
    )]
    UnexpectedMetadata { found: String, configured: String },
    /// An id could not be written.
    #[error("Error while writing meta.properties to {dir}: {reason}")]
    Write { dir: String, reason: String },
    /// A directory is listed twice.
    #[error("Duplicate log directory found: {dirs}")]
    DuplicateDir {
        /// All configured log directories.
        dirs: String,
    },
}

/// The `meta.properties` of all log directories of a node.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct MetaPropertiesEnsemble {
    pub dirs: BTreeMap<PathBuf, MetaState>,
    pub metadata_dir: PathBuf,
}

impl MetaPropertiesEnsemble {
    /// Reads the file of every directory.
    pub fn load(storage: &dyn Storage, log_dirs: &[PathBuf], metadata_dir: &Path) -> MetaPropertiesEnsemble {
        let mut dirs = BTreeMap::new();
        for dir in log_dirs.iter().map(PathBuf::as_path).chain([metadata_dir]) {
            let state = match storage.read(&dir.join(META_PROPERTIES)) {
                Ok(bytes) => match MetaProperties::parse(&String::from_utf8_lossy(&bytes)) {
                    Ok(properties) => MetaState::Formatted(properties),
                    Err(reason) => MetaState::Error(reason),
                },
                Err(e) if e.kind() == io::ErrorKind::NotFound => MetaState::Empty,
                Err(e) => MetaState::Error(e.to_string()),
            };
            if let MetaState::Error(reason) = &state {
                tracing::error!(
                    "Error while reading meta.properties file {}: {}. The directory cannot be used. Check its disk and \
                     permissions, or restore the file from a backup of this directory.",
                    dir.join(META_PROPERTIES).display(),
                    reason.trim_end_matches('.')
                );
            }
            dirs.insert(dir.to_path_buf(), state);
        }
        MetaPropertiesEnsemble { dirs, metadata_dir: metadata_dir.to_path_buf() }
    }

    /// Whether nothing is formatted yet.
    pub fn is_empty(&self) -> bool {
        self.dirs.values().all(|state| *state == MetaState::Empty)
    }

    /// Returns the cluster id if the node's first startup was interrupted while it formatted its directories. In that
    /// case the metadata directory, which is formatted last, has no `meta.properties`, and the others hold nothing
    /// else. An interrupted `ottla format` does not match: it writes more files, and has options that startup does not
    /// know.
    pub fn interrupted(&self, storage: &dyn Storage) -> Option<String> {
        let is_bare = |dir: &Path| {
            let of_formatting = |name: &str| name == LOCK_FILE || name.starts_with(META_PROPERTIES);
            storage.read_dir(dir).is_ok_and(|entries| entries.iter().all(|entry| of_formatting(&entry.name)))
        };
        let is_new = self.dirs.get(&self.metadata_dir) == Some(&MetaState::Empty);
        self.cluster_id().filter(|_| is_new && self.formatted().all(|(dir, _)| is_bare(dir))).map(str::to_owned)
    }

    /// Returns the formatted directories and their properties.
    pub fn formatted(&self) -> impl Iterator<Item = (&Path, &MetaProperties)> {
        self.dirs.iter().filter_map(|(dir, state)| match state {
            MetaState::Formatted(properties) => Some((dir.as_path(), properties)),
            _ => None,
        })
    }

    pub fn cluster_id(&self) -> Option<&str> {
        self.formatted().find_map(|(_, properties)| properties.cluster_id.as_deref())
    }

    pub fn directory_id(&self, dir: &Path) -> Option<Uuid> {
        match self.dirs.get(dir)? {
            MetaState::Formatted(properties) => properties.directory_id,
            _ => None,
        }
    }

    /// Checks that the directories belong together and to this node.
    pub fn verify(&self, cluster_id: Option<&str>, node_id: i32) -> Result<(), MetaPropertiesError> {
        if self.formatted().next().is_none() {
            return Err(MetaPropertiesError::NoneReadable);
        }
        self.verify_formatted(cluster_id, node_id)?;
        if let Some(MetaState::Error(_)) = self.dirs.get(&self.metadata_dir) {
            return Err(MetaPropertiesError::MetadataDir { dir: self.metadata_dir.display().to_string() });
        }
        Ok(())
    }

    /// As [`MetaPropertiesEnsemble::verify`], but checks only the formatted directories, and accepts that there are
    /// none.
    pub fn verify_formatted(&self, cluster_id: Option<&str>, node_id: i32) -> Result<(), MetaPropertiesError> {
        let mut expected_cluster = cluster_id.map(str::to_owned);
        let mut seen: BTreeMap<Uuid, &Path> = BTreeMap::new();
        for (dir, properties) in self.formatted() {
            let path = dir.join(META_PROPERTIES).display().to_string();
            if let Some(found) = &properties.cluster_id {
                let expected = expected_cluster.get_or_insert_with(|| found.clone());
                if expected != found {
                    let expected = expected.clone();
                    let found = found.clone();
                    return Err(MetaPropertiesError::ClusterId { path, expected, found });
                }
            }
            if let Some(found) = properties.node_id.filter(|found| *found != node_id) {
                return Err(MetaPropertiesError::NodeId { path, expected: node_id, found });
            }
            if let Some(id) = properties.directory_id {
                let text = uuid_to_text(id);
                if id.as_u128() < RESERVED_IDS {
                    return Err(MetaPropertiesError::ReservedId { id: text, dir: dir.display().to_string() });
                }
                if let Some(first) = seen.insert(id, dir) {
                    let first = first.display().to_string();
                    let second = dir.display().to_string();
                    return Err(MetaPropertiesError::DuplicateId { id: text, first, second });
                }
            }
        }
        Ok(())
    }

    /// Checks that a node can start on these directories. Changes nothing.
    pub fn check(&self, storage: &dyn Storage, node_id: i32) -> Result<(), MetaPropertiesError> {
        self.verify(None, node_id)?;
        let metadata_log = format!("{CLUSTER_METADATA_TOPIC}-0");
        for dir in self.dirs.keys().filter(|dir| **dir != self.metadata_dir) {
            let found = dir.join(&metadata_log);
            if storage.exists(&found) {
                return Err(MetaPropertiesError::UnexpectedMetadata {
                    found: found.display().to_string(),
                    configured: self.metadata_dir.display().to_string(),
                });
            }
        }
        for (dir, state) in &self.dirs {
            let dir = dir.display().to_string();
            match state {
                MetaState::Empty => return Err(MetaPropertiesError::NotFormatted { dir }),
                MetaState::Formatted(MetaProperties { node_id: None, .. }) => {
                    return Err(MetaPropertiesError::Missing { what: "node ID", dir });
                }
                MetaState::Formatted(MetaProperties { cluster_id: None, .. }) => {
                    return Err(MetaPropertiesError::Missing { what: "cluster ID", dir });
                }
                MetaState::Formatted(_) | MetaState::Error(_) => {}
            }
        }
        Ok(())
    }

    /// Checks the directories, and gives an id to those without one. A node calls this before it opens its logs.
    pub fn initialize(
        &mut self,
        storage: &dyn Storage,
        node_id: i32,
        now: Now,
        rng: &mut Rng,
    ) -> Result<(), MetaPropertiesError> {
        self.check(storage, node_id)?;
        for (dir, state) in &mut self.dirs {
            if let MetaState::Formatted(properties) = state
                && properties.directory_id.is_none()
            {
                properties.directory_id = Some(random_uuid(rng));
                properties.write(storage, dir, now).map_err(|e| MetaPropertiesError::Write {
                    dir: dir.display().to_string(),
                    reason: e.to_string(),
                })?;
            }
        }
        Ok(())
    }

    /// Formats every unformatted directory with a new directory id. The metadata directory gets the given id, by which
    /// a dynamic quorum identifies the voter. It is formatted last, because a node without it counts as new
    /// ([`MetaPropertiesEnsemble::interrupted`]).
    pub fn format(
        &mut self,
        storage: &dyn Storage,
        cluster_id: &str,
        node_id: i32,
        metadata_dir_id: Option<Uuid>,
        now: Now,
        rng: &mut Rng,
    ) -> Result<(), MetaPropertiesError> {
        let metadata_dir = &self.metadata_dir;
        let mut empty: Vec<_> = self.dirs.iter_mut().filter(|(_, state)| **state == MetaState::Empty).collect();
        empty.sort_by_key(|(dir, _)| *dir == metadata_dir);
        for (dir, state) in empty {
            let id = metadata_dir_id.filter(|_| dir == metadata_dir).unwrap_or_else(|| random_uuid(rng));
            let properties = MetaProperties::new(cluster_id, node_id, id);
            let write = || storage.create_dir_all(dir).and_then(|()| properties.write(storage, dir, now));
            write()
                .map_err(|e| MetaPropertiesError::Write { dir: dir.display().to_string(), reason: e.to_string() })?;
            *state = MetaState::Formatted(properties);
        }
        Ok(())
    }
}

/// Rejects a directory that is listed twice.
pub fn check_duplicates(log_dirs: &[PathBuf]) -> Result<(), MetaPropertiesError> {
    let unique: std::collections::BTreeSet<&PathBuf> = log_dirs.iter().collect();
    if unique.len() == log_dirs.len() {
        return Ok(());
    }
    let dirs: Vec<String> = log_dirs.iter().map(|d| d.display().to_string()).collect();
    Err(MetaPropertiesError::DuplicateDir { dirs: dirs.join(", ") })
}

#[cfg(test)]
mod tests {
    use super::*;
    use ottla_disk::{DiskStorage, SyncMode};

    fn setup(dirs: usize) -> (tempfile::TempDir, Vec<PathBuf>, DiskStorage) {
        let root = tempfile::tempdir().unwrap();
        let dirs: Vec<PathBuf> = (0..dirs).map(|i| root.path().join(format!("d{i}"))).collect();
        dirs.iter().for_each(|d| std::fs::create_dir(d).unwrap());
        (root, dirs, DiskStorage::new(SyncMode::Ephemeral))
    }

    #[test]
    fn reads_what_kafka_writes() {
        let text = "#\n#Fri Nov 20 12:00:00 UTC 2026\nnode.id=1\ndirectory.id=7n0Ti2lLS2KEjuHRmYWnHg\nversion=1\ncluster.id=MkU3OEVBNTcwNTJENDM2Qg\n";
        let properties = MetaProperties::parse(text).unwrap();
        assert_eq!(properties.node_id, Some(1));
        assert_eq!(properties.cluster_id.as_deref(), Some("MkU3OEVBNTcwNTJENDM2Qg"));
        assert_eq!(uuid_to_text(properties.directory_id.unwrap()), "7n0Ti2lLS2KEjuHRmYWnHg");
        assert_eq!(MetaProperties::parse(&properties.encode(Now::default())), Ok(properties));
        let old = MetaProperties::parse("broker.id : 3\ncluster.id=a\\=b").unwrap();
        assert_eq!((old.version, old.node_id, old.cluster_id.as_deref()), (0, Some(3), Some("a=b")));
        assert_eq!(
            MetaProperties::parse("version=1\nnode.id=x").unwrap_err(),
            "Unable to read node.id as a base-10 number."
        );
        assert_eq!(MetaProperties::parse("version=1").unwrap_err(), "Failed to find node.id");
    }

    #[test]
    fn writes_what_kafka_writes() {
        let id = uuid_from_text("Y8UFCRPw3RaOlJeEwxPKsA").unwrap();
        let now = Now { wall_ms: 1_795_253_825_671, ..Now::default() };
        assert_eq!(
            MetaProperties::new("a=b", 1, id).encode(now),
            "#\n#Sat Nov 21 09:37:05 UTC 2026\nnode.id=1\ndirectory.id=Y8UFCRPw3RaOlJeEwxPKsA\nversion=1\ncluster.id=a\\=b\n"
        );
    }

    #[test]
    fn any_cluster_id_is_read_back_as_it_was_written() {
        for cluster_id in ["", " a\t:\\", "a\r\nb ", "#!=\x0c", r"\u12", r#""C:\data""#, "gr\u{f6}\u{df}e \u{1f600}"] {
            let written = MetaProperties::new(cluster_id, 1, Uuid::from_u128(1 << 70));
            let text = written.encode(Now::default());
            assert_eq!(MetaProperties::parse(&text.replace('\n', "\r\n")).as_ref(), Ok(&written));
            assert_eq!(MetaProperties::parse(&text), Ok(written));
        }
    }

    #[test]
    fn corrupt_files_are_rejected() {
        for (text, error) in [
            ("node.id=1\nversion=1\nclust", "cluster.id was not found."),
            ("node.id=1\nversion=\0\0\0", "Invalid version number string \0\0\0"),
            ("node.id=1\ndirectory.id=7n0T", "Unable to read directory.id as a Uuid: 7n0T"),
            ("version=1\nnode.id=1\\\ncluster.id=a", "Unable to read node.id as a base-10 number."),
            ("version=1\nnode.id=1\ncluster.id=\\u12", "Malformed \\uxxxx encoding in line 3"),
        ] {
            assert_eq!(MetaProperties::parse(text).unwrap_err(), error);
        }
    }

    #[test]
    fn fresh_directories_are_formatted_and_accepted() {
        let (_root, dirs, disk) = setup(2);
        let mut rng = Rng::from_seed(1);
        let mut ensemble = MetaPropertiesEnsemble::load(&disk, &dirs, &dirs[0]);
        assert!(ensemble.is_empty());
        assert_eq!(ensemble.verify(None, 1), Err(MetaPropertiesError::NoneReadable));
        ensemble.format(&disk, "cluster", 1, None, Now::default(), &mut rng).unwrap();
        let mut again = MetaPropertiesEnsemble::load(&disk, &dirs, &dirs[0]);
        assert_eq!(again, ensemble);
        again.initialize(&disk, 1, Now::default(), &mut rng).unwrap();
        assert_eq!(again.cluster_id(), Some("cluster"));
        assert_ne!(again.directory_id(&dirs[0]), again.directory_id(&dirs[1]));
    }

    #[test]
    fn interrupted_formatting_is_distinguished_from_a_lost_directory() {
        let (_root, dirs, disk) = setup(3);
        let load = || MetaPropertiesEnsemble::load(&disk, &dirs, &dirs[0]);
        assert_eq!(load().interrupted(&disk), None);
        MetaProperties::new("c", 1, Uuid::from_u128(1 << 70)).write(&disk, &dirs[1], Now::default()).unwrap();
        std::fs::write(dirs[1].join(LOCK_FILE), "").unwrap();
        std::fs::write(dirs[1].join("meta.properties.tmp"), "").unwrap();
        assert_eq!(load().interrupted(&disk).as_deref(), Some("c"));
        let log = dirs[1].join("t-0");
        std::fs::create_dir(&log).unwrap();
        assert_eq!(load().interrupted(&disk), None, "there are records");
        std::fs::remove_dir(&log).unwrap();
        MetaProperties::new("c", 1, Uuid::from_u128(2 << 70)).write(&disk, &dirs[0], Now::default()).unwrap();
        assert_eq!(load().interrupted(&disk), None, "the metadata directory is formatted");
    }

    #[test]
    fn error_messages_match_kafkas() {
        let (_root, dirs, disk) = setup(2);
        let mut rng = Rng::from_seed(1);
        let id = |n: u128| Uuid::from_u128(n << 64);
        let write = |i: usize, cluster: &str, node, directory| {
            MetaProperties::new(cluster, node, directory).write(&disk, &dirs[i], Now::default()).unwrap();
        };
        let mut message = || {
            let mut ensemble = MetaPropertiesEnsemble::load(&disk, &dirs, &dirs[0]);
            ensemble.initialize(&disk, 1, Now::default(), &mut rng).unwrap_err().to_string()
        };
        let path = |i: usize| dirs[i].join(META_PROPERTIES).display().to_string();
        write(0, "a", 1, id(1));
        assert_eq!(
            message(),
            format!(
                "No `meta.properties` found in {} (have you run `ottla format` to format the directory?)",
                dirs[1].display()
            )
        );
        write(1, "b", 1, id(2));
        assert_eq!(message(), format!("Invalid cluster.id in: {}. Expected a, but read b", path(1)));
        write(1, "a", 2, id(2));
        assert!(message().starts_with("Stored node id 2 doesn't match previous node id 1 in "));
        write(1, "a", 1, id(1));
        assert!(message().starts_with("Duplicate directory ID Optional["));
        write(1, "a", 1, Uuid::from_u128(2));
        assert!(message().starts_with("Invalid reserved directory ID AAAAAAAAAAAAAAAAAAAAAg found in "));
        write(1, "a", 1, id(2));
        std::fs::create_dir(dirs[1].join("__cluster_metadata-0")).unwrap();
        assert!(message().starts_with("Found unexpected metadata location in data directory `"));
        assert!(check_duplicates(&[dirs[0].clone(), dirs[0].clone()]).is_err());
    }
}
