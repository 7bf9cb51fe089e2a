//! Reads the directory that `ottla copy` wrote, with the reader of seeds. Its functions block on the disk.

use super::error::Result;
use crate::copy::MASKING_FILE;
use crate::copy::registry_settings::{Config, LEVEL};
use ottla_base::ids::Uuid;
use ottla_client::{Committed, Properties};
use ottla_config::TopicSettings;
use ottla_record::batch::NO_TIMESTAMP;
use ottla_seed_files::entry::Entry;
use ottla_seed_files::error::{FieldError, LoadError};
use ottla_seed_files::offsets::KeptOffsets;
use ottla_seed_files::records::Records;
use ottla_seed_files::truncation::{self, COPY_FILE};
use ottla_seed_files::yaml::{Fields, Value};
use ottla_seed_files::{fields, json, text};
use std::collections::BTreeMap;
use std::io;
use std::ops::Range;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use xxhash_rust::xxh3::xxh3_64_with_seed;

type Loaded<T> = std::result::Result<T, LoadError>;

/// An earlier release has listed these under `partial`, although they leave out no record.
const COMPLETE_DESPITE: [&str; 3] = ["--allow-missing groups", "--allow-missing schemas", "--allow-missing keys"];

pub(super) struct Backup {
    pub topics: Vec<Arc<Topic>>,
    pub schemas: Vec<Schema>,
    /// The settings of the source's registry, by subject or context.
    pub registry: BTreeMap<String, Config>,
    pub has_all_groups: bool,
}

#[derive(Clone, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Group {
    pub name: String,
    pub is_share: bool,
}

pub(super) struct Topic {
    pub name: String,
    /// The file and line of its declaration.
    pub place: String,
    pub partitions: usize,
    /// The settings under which a seeded broker keeps every record.
    pub seed_config: Properties,
    pub source: Source,
    pub files: Vec<PathBuf>,
    pub record_count: Option<usize>,
    /// The offsets of the source, by group and partition.
    pub groups: BTreeMap<Group, BTreeMap<usize, Committed>>,
    offsets: KeptOffsets,
}

/// What the copy says about the original topic. A copy of an earlier release says nothing.
#[derive(Default)]
pub(super) struct Source {
    pub replicas: Option<i16>,
    /// The topic's own settings, if the copy has them.
    pub config: Option<Properties>,
    /// Whether the copy's user could not read them, so that even the seed's `cleanup.policy` is assumed.
    pub is_assumed: bool,
    /// The brokers' defaults for the settings that decide which records stay.
    pub inherited: Properties,
    /// The names of the settings that Ottla does not know.
    pub omitted: Vec<String>,
    pub is_masked: bool,
    /// The options that may have left out records.
    pub partial: Vec<String>,
    /// Whether the copy's user has accepted the ids in its records that the source's registry did not have.
    pub has_accepted_ids: bool,
}

#[derive(Default)]
pub(super) struct Schema {
    pub subject: String,
    pub version: i32,
    pub id: i32,
    pub guid: Option<Uuid>,
    pub schema_type: String,
    pub text: String,
    /// Each has a name, and the index of an earlier schema.
    pub references: Vec<(String, usize)>,
    pub is_deleted: bool,
    pub metadata: Option<serde_json::Value>,
    pub rule_set: Option<serde_json::Value>,
}

/// A record of the copy.
pub(super) struct Record<'a> {
    /// An index into [`Topic::files`].
    pub file: usize,
    pub partition: usize,
    /// Its offset in the source.
    pub offset: i64,
    pub timestamp: i64,
    pub entry: &'a Entry<'a>,
}

impl Record<'_> {
    /// The key and the value.
    pub(super) fn payloads(&self) -> [Option<&[u8]>; 2] {
        [&self.entry.key, &self.entry.value].map(|field| field.as_ref().map(|it| &*it.bytes))
    }

    /// Continues the hash of its partition's earlier records.
    pub(super) fn hash(&self, earlier: u64, buffer: &mut Vec<u8>) -> u64 {
        buffer.clear();
        self.entry.encode(buffer);
        xxh3_64_with_seed(buffer, earlier)
    }

    pub(super) fn is_before(&self, until_ms: Option<i64>) -> bool {
        until_ms.is_none_or(|until_ms| self.timestamp < until_ms)
    }
}

impl Backup {
    /// `path` is the directory, or the seed in it. The records files are not opened yet.
    pub(super) fn read(path: &Path) -> Loaded<Backup> {
        let seed = if path.is_file() { path.to_owned() } else { path.join(COPY_FILE) };
        if path.is_dir() && seed.try_exists().is_ok_and(|exists| !exists) {
            return Err(LoadError::NotInDirectory { dir: path.to_owned() });
        }
        let file = text::read(&seed, None)?;
        truncation::check(&seed, &file)?;
        let (root, dir) = (json::parse_or_yaml(&file)?, seed.parent().unwrap_or(path));
        let root = root.fields("a seed", &fields::OF_SEED)?;
        root.required("topics")?;
        let mut topics = root.items("topics")?.iter().map(|it| topic(it, dir)).collect::<Loaded<Vec<_>>>()?;
        let names = ["has_all_groups", "groups", "share_groups", "registry"];
        let source = root.get("source").map(|it| it.fields("source", &names)).transpose()?;
        let indexes = BTreeMap::from_iter(topics.iter().enumerate().map(|(index, it)| (it.name.clone(), index)));
        let lists = [(Some(root), "groups", false), (source, "groups", false), (source, "share_groups", true)];
        for (parent, name, is_share) in lists {
            let groups = parent.map_or(Ok(&[][..]), |it| it.items(name))?;
            groups.iter().try_for_each(|group| add_group(group, is_share, &indexes, &mut topics))?;
        }
        let mut schemas = Vec::new();
        for value in root.items("schemas")? {
            schemas.push(schema(value, dir, &schemas)?);
        }
        Ok(Backup {
            topics: topics.into_iter().map(Arc::new).collect(),
            schemas,
            registry: registry(root, source)?,
            has_all_groups: source.map_or(Ok(false), |it| it.flag("has_all_groups"))?,
        })
    }
}

impl Topic {
    pub(super) fn all_files(&self) -> Range<usize> {
        0..self.files.len()
    }

    /// Validates the records of some files, and passes them on. Those of one partition ascend.
    pub(super) fn read(&self, files: Range<usize>, mut visit: impl FnMut(Record<'_>) -> io::Result<()>) -> Result<()> {
        // The reader applies the seed's size limit, which is above that of every record that was copied.
        let settings = TopicSettings { max_message_bytes: i32::MAX, segment_bytes: i32::MAX, ..Default::default() };
        let mut kept_offsets = Some(self.offsets.clone());
        for file in files {
            let mut records = Records {
                settings: &settings,
                partitions: self.partitions as i32,
                kept_offsets,
                key_schema: None,
                value_schema: None,
                now_ms: 0,
                bytes: &mut 0,
                sink: &mut |entry| {
                    let (partition, offset) = entry.partition.zip(entry.offset).unwrap_or_default();
                    let timestamp = entry.timestamp_ms.unwrap_or(NO_TIMESTAMP);
                    visit(Record { file, partition: partition as usize, offset, timestamp, entry })
                },
                has_decoded: false,
            };
            records.add_file(text::Reader::open(&self.files[file], None)?)?;
            kept_offsets = records.kept_offsets;
        }
        Ok(())
    }
}

fn topic(value: &Value<'_>, dir: &Path) -> Loaded<Topic> {
    let topic = value.fields("a topic", &fields::OF_TOPIC)?;
    let partitions = topic.required("partitions")?.number("partitions", 1, fields::PARTITIONS_MAX)?;
    let is_copied = topic.flag("raw")? && topic.get("records").is_none();
    let Some(offsets) = KeptOffsets::of(topic, partitions)?.filter(|_| is_copied) else {
        let needed = "a topic as `ottla copy` writes it: with raw, keep_offsets, and all records in records_file";
        return Err(topic.place.error(FieldError::Needs { name: "ottla restore", needed }));
    };
    let files = fields::records_files(topic).iter().map(|path| Ok(dir.join(path.text("records_file")?)));
    Ok(Topic {
        name: required_text(topic, "name")?,
        place: topic.place.to_string(),
        partitions: partitions as usize,
        seed_config: settings(topic, "config")?.unwrap_or_default(),
        source: topic.get("source").map_or_else(|| Ok(unknown_source(dir)), source)?,
        files: files.collect::<Loaded<_>>()?,
        record_count: topic.get("record_count").map(|it| it.number("record_count", 0, usize::MAX)).transpose()?,
        groups: BTreeMap::new(),
        offsets,
    })
}

/// Such a copy does not say which of its topics are masked, so any of them may be.
fn unknown_source(dir: &Path) -> Source {
    Source { is_masked: dir.join(MASKING_FILE).exists(), ..Source::default() }
}

fn source(value: &Value<'_>) -> Loaded<Source> {
    let names = ["replicas", "config", "inherited", "omitted", "masked", "partial", "has_accepted_ids"];
    let source = value.fields("source", &names)?;
    let texts = |name| source.items(name)?.iter().map(|it| Ok(it.text(name)?.to_owned())).collect::<Loaded<Vec<_>>>();
    Ok(Source {
        replicas: source.get("replicas").map(|it| it.number("replicas", 1, i16::MAX)).transpose()?,
        config: settings(source, "config")?,
        is_assumed: source.get("config").is_none(),
        inherited: settings(source, "inherited")?.unwrap_or_default(),
        omitted: texts("omitted")?,
        is_masked: source.flag("masked")?,
        partial: texts("partial")?.into_iter().filter(|it| !COMPLETE_DESPITE.contains(&it.as_str())).collect(),
        has_accepted_ids: source.flag("has_accepted_ids")?,
    })
}

fn settings(parent: Fields<'_>, name: &str) -> Loaded<Option<Properties>> {
    let Some(value) = parent.get(name) else { return Ok(None) };
    let entries = value.entries(name)?.iter().map(|it| Ok((it.key.to_string(), it.value.text(&it.key)?.to_owned())));
    entries.collect::<Loaded<_>>().map(Some)
}

/// `indexes` has the position of each name in `topics`.
fn add_group(value: &Value<'_>, is_share: bool, indexes: &BTreeMap<String, usize>, topics: &mut [Topic]) -> Loaded<()> {
    let group = value.fields("a group", &fields::OF_GROUP)?;
    for value in group.items("offsets")? {
        let entry = value.fields("a group's offset", &fields::OF_GROUP_OFFSET)?;
        // The user may have removed a topic from the copy.
        let Some(topic) = indexes.get(&required_text(entry, "topic")?).map(|at| &mut topics[*at]) else { continue };
        let partition = entry.required("partition")?.number("partition", 0, topic.partitions - 1)?;
        let committed = Committed {
            offset: entry.required("offset")?.number("offset", 0, i64::MAX)?,
            leader_epoch: -1,
            metadata: entry.get("metadata").map_or(Ok(""), |it| it.text("metadata"))?.to_owned(),
        };
        topic
            .groups
            .entry(Group { name: required_text(group, "name")?, is_share })
            .or_default()
            .insert(partition, committed);
    }
    Ok(())
}

fn schema(value: &Value<'_>, dir: &Path, earlier: &[Schema]) -> Loaded<Schema> {
    let schema = value.fields("a schema", &fields::OF_SCHEMA)?;
    let mut references = Vec::new();
    for value in schema.items("references")? {
        let reference = value.fields("a reference", &fields::OF_REFERENCE)?;
        let (subject, version) = (required_text(reference, "subject")?, positive(reference, "version")?);
        let index = earlier.iter().position(|it| it.subject == subject && it.version == version);
        let index = index.ok_or_else(|| value.invalid("the reference", "that to an earlier schema of this seed"))?;
        references.push((required_text(reference, "name")?, index));
    }
    let guid = |value: &Value<'_>| value.text("guid")?.parse().map_err(|_| value.invalid("guid", "a UUID"));
    Ok(Schema {
        subject: required_text(schema, "subject")?,
        version: positive(schema, "version")?,
        id: positive(schema, "id")?,
        guid: schema.get("guid").map(guid).transpose()?,
        schema_type: required_text(schema, "type")?,
        text: text::read(&dir.join(required_text(schema, "file")?), Some(schema.place))?.text,
        references,
        is_deleted: schema.flag("deleted")?,
        metadata: schema.object("metadata")?.map(Into::into),
        rule_set: schema.object("rule_set")?.map(Into::into),
    })
}

/// Without `source`, the copy has only the levels of its subjects.
fn registry(root: Fields<'_>, source: Option<Fields<'_>>) -> Loaded<BTreeMap<String, Config>> {
    let mut all = BTreeMap::new();
    if let Some(source) = source {
        for value in source.items("registry")? {
            let entry = value.fields("the settings of a registry", &["scope", "config"])?;
            all.insert(required_text(entry, "scope")?, entry.object("config")?.unwrap_or_default());
        }
        return Ok(all);
    }
    for value in root.items("schemas")? {
        let schema = value.fields("a schema", &fields::OF_SCHEMA)?;
        if let Some(level) = schema.get("compatibility") {
            let config = Config::from_iter([(LEVEL.to_owned(), level.text("compatibility")?.into())]);
            all.insert(required_text(schema, "subject")?, config);
        }
    }
    Ok(all)
}

fn required_text(parent: Fields<'_>, name: &str) -> Loaded<String> {
    Ok(parent.required(name)?.text(name)?.to_owned())
}

fn positive(parent: Fields<'_>, name: &str) -> Loaded<i32> {
    parent.required(name)?.number(name, 1, i32::MAX)
}
