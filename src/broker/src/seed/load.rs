//! Reads and validates the declarations in `--topic`, the seed file and `KAFKA_CREATE_TOPICS`. It changes nothing.

use super::schemas::Schemas;
use super::{groups, topics};
use ottla_config::{BrokerConfig, TopicSettings};
use ottla_registry::settings::CompatibilityLevel;
use ottla_seed_files::error::{LoadError, RecordError, SchemaError, TopicError};
use ottla_seed_files::offsets::KeptOffsets;
use ottla_seed_files::records::Records;
use ottla_seed_files::truncation::{self, COPY_FILE};
use ottla_seed_files::yaml::Value;
use ottla_seed_files::{fields, json, text};
use ottla_server::testing::state::seeds::content::Collector;
use ottla_server::testing::state::seeds::spool::Spool;
use ottla_server::testing::state::seeds::{Content, Declared, Seed, Topic};
use std::collections::{BTreeMap, BTreeSet};
use std::path::Path;
use std::sync::Arc;

pub const VARIABLE: &str = "OTTLA_SEED_FILE";
pub const TOPICS_VARIABLE: &str = "KAFKA_CREATE_TOPICS";
pub const SEPARATOR_VARIABLE: &str = "KAFKA_CREATE_TOPICS_SEPARATOR";
/// To detect an edit of those fields, every record would have to be decoded exactly as the earlier release did.
const DECODED_WARNING: &str = "The seed's records have key_decoded or value_decoded, which are ignored. A value that \
    was edited there is still served unchanged, from key_base64 or value_base64. Remove the decoded fields, or make \
    the copy again, with --mask to hide a value.";

#[derive(Debug)]
pub struct Sources<'a> {
    /// The values of `--topic`.
    pub topics: &'a [String],
    pub seed: Option<&'a Path>,
    /// The values of [`TOPICS_VARIABLE`] and [`SEPARATOR_VARIABLE`].
    pub variable: Option<&'a str>,
    pub separators: Option<&'a str>,
    pub config: &'a BrokerConfig,
    /// The number of brokers, if no more are expected to join.
    pub brokers: Option<i16>,
    /// The default compatibility level of the schema registry, if the node's options enable a registry.
    pub registry: Option<CompatibilityLevel>,
    pub now_ms: i64,
}

#[derive(Debug, Default)]
struct Loaded {
    pub declared: Declared,
    pub warnings: Vec<String>,
}

/// Reads and validates all declarations, and returns them with the warnings. The records stay in a temporary file.
/// `level` is the default compatibility level, also of a registry that only the seed enables.
pub fn load(sources: &Sources<'_>, level: CompatibilityLevel) -> Result<(Seed, Vec<String>), LoadError> {
    let Loader { loaded, contents, normalized, .. } = read(sources, level)?;
    Ok((Seed { declared: Arc::new(loaded.declared), contents, normalized }, loaded.warnings))
}

fn read<'a>(sources: &'a Sources<'a>, level: CompatibilityLevel) -> Result<Loader<'a>, LoadError> {
    let mut option_topics: Vec<Topic> = Vec::new();
    for text in sources.topics {
        let topic = topics::from_option(text, format!("--topic {text}"))?;
        match option_topics.iter_mut().find(|earlier| earlier.name == topic.name) {
            Some(earlier) => topics::merge(earlier, topic)?,
            None => option_topics.push(topic),
        }
    }
    let mut loader = Loader {
        sources,
        loaded: Loaded::default(),
        contents: BTreeMap::new(),
        normalized: BTreeSet::new(),
        option_topics,
        names: BTreeMap::new(),
        bytes: 0,
    };
    if let Some(path) = sources.seed {
        loader.seed(path, level)?;
    }
    for topic in std::mem::take(&mut loader.option_topics) {
        loader.check(&topic)?;
        loader.loaded.declared.topics.push(topic);
    }
    for entry in topics::split_variable(sources.variable.unwrap_or_default(), sources.separators) {
        if let Err(why) = loader.add_variable_entry(&entry) {
            loader
                .loaded
                .warnings
                .push(format!("{why}. The topic is not created. Fix the entry, and restart the node."));
        }
    }
    Ok(loader)
}

/// Returns whether a seed has `schema_registry: true`, without reading its other files. Startup reports errors.
pub fn enables_registry(path: &Path) -> bool {
    let read = || {
        let file = text::read(path, None).ok().filter(|file| file.text.contains("schema_registry"))?;
        json::parse_or_yaml(&file).ok()?.fields("a seed", &fields::OF_SEED).ok()?.flag("schema_registry").ok()
    };
    read().unwrap_or(false)
}

/// Returns the port of a schema registry that only the seed enables: Confluent's default, or any free port.
pub fn registry_port(uses_free_ports: bool) -> String {
    if uses_free_ports { "0" } else { "8081" }.to_owned()
}

/// Explains the usual mistakes with the directory of a copy.
fn check_path(path: &Path) -> Result<(), LoadError> {
    let file = path.join(COPY_FILE);
    let is_missing = path.ends_with(COPY_FILE) && path.try_exists().is_ok_and(|exists| !exists);
    let dir = if is_missing { path.parent().unwrap_or(path) } else { path };
    if !dir.is_dir() {
        Ok(())
    } else if file.try_exists().unwrap_or(true) {
        Err(LoadError::Directory { path: path.to_owned(), file })
    } else {
        Err(LoadError::NotInDirectory { dir: dir.to_owned() })
    }
}

struct Loader<'a> {
    sources: &'a Sources<'a>,
    loaded: Loaded,
    contents: BTreeMap<String, Content>,
    /// See [`Seed::normalized`].
    normalized: BTreeSet<usize>,
    /// The topics of `--topic` that the seed has not named so far.
    option_topics: Vec<Topic>,
    /// The name of each topic and where it is declared. The key has `_` for `.`, because such names collide in Kafka.
    names: BTreeMap<String, (String, String)>,
    /// The size of all records.
    bytes: usize,
}

impl Loader<'_> {
    fn seed(&mut self, path: &Path, level: CompatibilityLevel) -> Result<(), LoadError> {
        check_path(path)?;
        let file = text::read(path, None)?;
        truncation::check(path, &file)?;
        let root = json::parse_or_yaml(&file)?;
        if root.is_null() {
            self.loaded.warnings.push(format!(
                "The seed {} is empty, so it creates nothing. Add topics or schemas to it.",
                path.display()
            ));
            return Ok(());
        }
        let fields = root.fields("a seed", &fields::OF_SEED)?;
        self.loaded.declared.enables_registry = fields.flag("schema_registry")?;
        let dir = path.parent().unwrap_or(Path::new(""));
        let mut schemas = Schemas::new(level);
        for schema in fields.items("schemas")? {
            if self.sources.registry.is_none() && !self.loaded.declared.enables_registry {
                return Err(schema.place.error(SchemaError::NoRegistry));
            }
            schemas.add(schema, dir)?;
        }
        let spool = Spool::new();
        for topic in fields.items("topics")? {
            self.add_seed_topic(topic, &mut schemas, dir, &spool)?;
        }
        for group in fields.items("groups")? {
            groups::add(group, &mut self.loaded.declared.topics, self.sources.config)?;
        }
        self.loaded.declared.schemas = schemas.declared;
        self.normalized = schemas.normalized;
        Ok(())
    }

    fn add_seed_topic(
        &mut self,
        value: &Value,
        schemas: &mut Schemas,
        dir: &Path,
        spool: &Arc<Spool>,
    ) -> Result<(), LoadError> {
        let fields = value.fields("a topic", &fields::OF_TOPIC)?;
        let mut topic = topics::from_seed(fields, self.sources.config.topic_defaults.rules())?;
        if let Some(at) = self.option_topics.iter().position(|other| other.name == topic.name) {
            topics::merge(&mut topic, self.option_topics.remove(at))?;
        }
        let settings = self.check(&topic)?;
        let partitions = topic.partitions.unwrap_or(self.sources.config.topics.num_partitions);
        let mut collector = Collector::new(spool);
        let mut records = Records {
            settings: &settings,
            partitions,
            kept_offsets: KeptOffsets::of(fields, partitions)?,
            key_schema: schemas.encoder(&topic.name, fields, "key")?,
            value_schema: schemas.encoder(&topic.name, fields, "value")?,
            now_ms: self.sources.now_ms,
            bytes: &mut self.bytes,
            sink: &mut |record| collector.push(record),
            has_decoded: false,
        };
        fields.items("records")?.iter().try_for_each(|record| records.add(record))?;
        for path in fields::records_files(fields) {
            records.add_file(text::Reader::open(&dir.join(path.text("records_file")?), Some(&path.place))?)?;
        }
        if records.has_decoded && !self.loaded.warnings.iter().any(|it| it == DECODED_WARNING) {
            self.loaded.warnings.push(DECODED_WARNING.to_owned());
        }
        topic.kept_offsets = records.kept_offsets.map(KeptOffsets::into_ranges);
        let content = collector.finish(&topic).map_err(|error| fields.place.error(RecordError::Spool(error)))?;
        fields::check_record_count(fields, &topic.name, content.records.record_count())?;
        self.contents.insert(topic.name.clone(), content);
        self.loaded.declared.topics.push(topic);
        Ok(())
    }

    fn add_variable_entry(&mut self, entry: &str) -> Result<(), LoadError> {
        let mut topic = topics::from_option(entry, format!("{entry:?} in {TOPICS_VARIABLE}"))?;
        if self.names.get(&topic.name.replace('.', "_")).is_some_and(|(name, _)| *name == topic.name) {
            return Ok(());
        }
        topic.is_optional = true;
        if let Some(brokers) = self.too_few_brokers(&topic) {
            topic.replicas = Some(brokers);
            self.loaded.warnings.push(format!(
                "{} asks for more replicas than there are brokers. The topic gets a replication factor of {brokers}. \
                 Lower the number, or add brokers.",
                topic.place
            ));
        }
        self.check(&topic)?;
        self.loaded.declared.topics.push(topic);
        Ok(())
    }

    /// Validates a topic, checks it for collisions with earlier topics, and reserves its name.
    fn check(&mut self, topic: &Topic) -> Result<TopicSettings, LoadError> {
        let Topic { name, place, .. } = topic;
        let settings = topics::check(topic, self.sources.config)?;
        if let Some(brokers) = self.too_few_brokers(topic) {
            return Err(LoadError::at(place, TopicError::TooFewBrokers { name: name.clone(), brokers }));
        }
        let colliding = name.replace('.', "_");
        let name = name.clone();
        if let Some((other, other_place)) = self.names.get(&colliding).cloned() {
            let cause = if other == name {
                TopicError::Duplicate { name, other_place }
            } else {
                TopicError::NameCollision { name, other, other_place }
            };
            return Err(LoadError::at(place, cause));
        }
        self.names.insert(colliding, (name, place.clone()));
        Ok(settings)
    }

    /// Returns the number of brokers, if the topic has more replicas.
    fn too_few_brokers(&self, topic: &Topic) -> Option<i16> {
        let replicas = topic.replicas.map_or(self.sources.config.topics.default_replication_factor, i32::from);
        self.sources.brokers.filter(|brokers| i32::from(*brokers) < replicas)
    }
}
