//! Creates the declared topics, schemas and records that the cluster is missing, at startup and after a reset.
//!
//! Every broker does this, and the controller lets only one of them create each topic. That broker writes the records,
//! and the others wait until it has removed its [`SeedingMarker`]. Brokers keep replicating while their clients wait,
//! so two brokers cannot deadlock.

use super::commit::commit;
use super::failure::Failure;
use super::notes::{self, TopicNote};
use super::register::register;
use super::restore::{Filled, restore};
use super::write::{Progress, Writer, progress};
use super::{differences, subjects};
use ottla_base::errors::{ApiError, KafkaError};
use ottla_base::ids::CONSUMER_OFFSETS_TOPIC;
use ottla_config::table::SEEDING;
use ottla_metadata::requests::{
    AlterConfigOp, CreatableTopic, CreateTopics, IncrementalAlterConfigs, OpType, Request, Response,
};
use ottla_metadata::{ConfigResource, MetadataImage, TopicImage};
use ottla_net::task::boxed;
use ottla_net::time::{self, Instant};
use ottla_server::node::Node;
use ottla_server::testing::state::seeds::{Seed, Topic};
use std::collections::BTreeSet;
use std::fmt;
use std::sync::Arc;
use std::time::Duration;
use tracing::{error, info, warn};

/// How long startup waits for other brokers.
const BROKER_TIMEOUT: Duration = Duration::from_secs(30);
/// The timeout if only `KAFKA_CREATE_TOPICS` declares topics. It is short because the next broker may not be started
/// until this one is ready.
const OPTIONAL_BROKER_TIMEOUT: Duration = Duration::from_secs(3);
/// How long startup waits for another broker to write a topic's records.
const WRITER_TIMEOUT: Duration = Duration::from_secs(120);
const RETRY_INTERVAL: Duration = Duration::from_millis(20);
const BACKGROUND_INTERVAL: Duration = Duration::from_secs(5);
const CONTROLLER_TIMEOUT: Duration = Duration::from_secs(10);
/// The controller writes at most 10,000 records for one request.
const RECORDS_PER_REQUEST: usize = 5000;

/// Seeds the cluster at startup, and returns when clients may be served. If required brokers are still missing, a
/// background task keeps retrying.
pub(crate) async fn at_startup(node: Arc<Node>, seed: Arc<Seed>, is_standalone: bool) -> Result<(), Failure> {
    let image = node.metadata.image_full();
    let mut run = Run::at_startup(&node, &seed);
    run.check_declarations()?;
    seed.declared.topics.iter().filter(|it| it.is_optional).for_each(|it| warn_of_differences(&node, &seed, it));
    run.topics.retain(|topic| !is_complete(&image, &seed, topic));
    let is_optional =
        seed.declared.schemas.is_empty() && run.topics.iter().chain(&run.unchecked).all(|topic| topic.is_optional);
    let timeout = if is_optional { OPTIONAL_BROKER_TIMEOUT } else { BROKER_TIMEOUT };
    let began = Instant::now();
    while !is_standalone && alive_brokers(&node) < run.expected_brokers() && began.elapsed() < timeout {
        time::sleep(RETRY_INTERVAL).await;
    }
    loop {
        match run.attempt().await {
            Ok(()) => return Ok(()),
            Err(Failure::Busy(_)) if began.elapsed() < WRITER_TIMEOUT => {}
            Err(Failure::Unavailable(_)) if began.elapsed() < timeout => {}
            Err(failure @ Failure::Rejected(_)) if !is_optional => return Err(failure),
            Err(failure) if is_standalone && !is_optional => return Err(failure),
            Err(failure) => {
                warn!(
                    "Cannot create all declared topics and schemas yet: {}. The node serves without them and keeps \
                     retrying. Check that the controller and enough brokers are running.",
                    clause(&failure)
                );
                tokio::spawn(boxed(in_background(Arc::clone(&node), Arc::clone(&seed))));
                return Ok(());
            }
        }
        time::sleep(RETRY_INTERVAL).await;
    }
}

async fn in_background(node: Arc<Node>, seed: Arc<Seed>) {
    let mut run = Run::at_startup(&node, &seed);
    loop {
        let brokers = alive_brokers(&node);
        match run.attempt().await {
            Ok(()) => return,
            Err(Failure::Rejected(why)) => {
                return error!(
                    "Cannot create all declared topics and schemas: {}. The node serves without them and does not \
                     retry. Fix the declaration, and restart the node.",
                    clause(&why)
                );
            }
            Err(Failure::TooFewBrokers(_)) => {
                let mut applied = node.metadata.subscribe();
                if applied.wait_for(|_| alive_brokers(&node) != brokers).await.is_err() {
                    return;
                }
            }
            Err(Failure::Unavailable(_) | Failure::Busy(_)) => time::sleep(BACKGROUND_INTERVAL).await,
        }
    }
}

/// Registers the declared schemas, creates the declared topics that are missing, and writes the records of all of them.
///
/// One node calls this for the cluster, while client requests are blocked. The declared topics must already be empty or
/// deleted on every node, and those with fixed offsets must be deleted.
pub(crate) async fn after_reset(node: &Arc<Node>) -> Result<(), Failure> {
    let Some(seed) = node.testing.seeding.kept() else { return Ok(()) };
    let declared = &seed.declared;
    let image = node.metadata.image_full();
    let mut run = Run::new(node, &seed);
    match run.attempt().await {
        Err(Failure::TooFewBrokers(why)) if run.topics.iter().all(|topic| topic.is_optional) => {
            warn!(
                "{}. The topic is missing after this reset. Start more brokers, or declare fewer replicas.",
                clause(&why)
            );
        }
        attempted => attempted?,
    }
    let kept = declared.topics.iter().filter(|topic| seed.record_count(topic) > 0 && is_complete(&image, &seed, topic));
    let kept = Vec::from_iter(kept.filter_map(|topic| Some((topic, image.topic(&topic.name)?))));
    if !kept.is_empty() {
        let writer = run.writer().await?;
        for (declared, topic) in kept {
            writer.write(declared, topic).await?;
        }
    }
    // The records follow the former end of a kept topic, where a comparison would not find them.
    run.save_declarations(&Vec::from_iter(declared.topics.iter().filter(|it| is_complete(&image, &seed, it)))).await
}

/// The value of the topic setting [`SEEDING`]. It identifies the writer, and is removed once all records are written.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
struct SeedingMarker {
    broker: i32,
    broker_epoch: i64,
    producer_id: i64,
    /// The checksum of the declaration that is being written.
    checksum: Option<i64>,
    /// The default timestamp in a topic with `keep_offsets`, where a resumed load must build the same batches.
    started_ms: Option<i64>,
}

impl SeedingMarker {
    fn of(image: &MetadataImage, topic: &str) -> Option<SeedingMarker> {
        let mut numbers = image.topic_configs(topic)?.get(SEEDING.name)?.split(':').map(str::parse::<i64>);
        let mut next = || numbers.next()?.ok();
        Some(SeedingMarker {
            broker: next()?.try_into().ok()?,
            broker_epoch: next()?,
            producer_id: next()?,
            checksum: next(),
            started_ms: next(),
        })
    }
}

impl fmt::Display for SeedingMarker {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}:{}:{}", self.broker, self.broker_epoch, self.producer_id)?;
        self.checksum.iter().chain(&self.started_ms).try_for_each(|number| write!(f, ":{number}"))
    }
}

/// Returns whether the topic exists and has its declared records. If this node declares no records, it does not wait
/// for those that another node is writing.
fn is_complete(image: &MetadataImage, seed: &Seed, topic: &Topic) -> bool {
    image.topic(&topic.name).is_some() && (!seed.has_content(topic) || SeedingMarker::of(image, &topic.name).is_none())
}

/// A failure's text without the period that the controller's messages end with.
fn clause(failure: &impl fmt::Display) -> String {
    failure.to_string().trim_end_matches('.').to_owned()
}

fn alive_brokers(node: &Node) -> usize {
    node.metadata.image().alive_brokers().count()
}

/// As in the `wurstmeister/kafka` image, an existing topic of `KAFKA_CREATE_TOPICS` is accepted as it is.
fn warn_of_differences(node: &Node, seed: &Seed, declared: &Topic) {
    let Topic { name, place, .. } = declared;
    let found = differences::of_settings(node, &node.metadata.image_full(), seed, declared, &TopicNote::default());
    if !found.is_empty() {
        warn!(
            "{place}: the existing topic {name} differs from its declaration: {}. It is left unchanged. Alter the \
             topic or its declaration, so that they match.",
            found.join(", ")
        );
    }
}

/// The seeding of one startup or reset. A failed attempt can be retried.
struct Run<'a> {
    node: &'a Arc<Node>,
    seed: &'a Seed,
    /// The topics that are still incomplete. A topic leaves this list once complete, so it is not recreated if a client
    /// deletes it.
    topics: Vec<&'a Topic>,
    /// The ids of the declared schemas. The list is empty until all are registered.
    schema_ids: Vec<i32>,
    schema_checksums: Vec<u32>,
    /// The topics that are not yet known to match their declarations.
    unchecked: Vec<&'a Topic>,
}

impl<'a> Run<'a> {
    fn new(node: &'a Arc<Node>, seed: &'a Seed) -> Run<'a> {
        let (topics, schema_checksums) = (Vec::from_iter(&seed.declared.topics), notes::schema_checksums(seed));
        Run { node, seed, topics, schema_ids: Vec::new(), schema_checksums, unchecked: Vec::new() }
    }

    fn at_startup(node: &'a Arc<Node>, seed: &'a Seed) -> Run<'a> {
        let run = Run::new(node, seed);
        let is_checked = |topic: &Topic| topic.is_optional || run.is_noted(topic);
        Run { unchecked: run.topics.iter().copied().filter(|topic| !is_checked(topic)).collect(), ..run }
    }

    fn note_of(&self, topic: &Topic) -> TopicNote {
        TopicNote::of(self.seed, topic, &self.schema_checksums)
    }

    fn is_noted(&self, topic: &Topic) -> bool {
        TopicNote::stored(&self.node.metadata.image(), &topic.name) == Some(self.note_of(topic))
    }

    /// Saves the declarations of these topics, which must have been applied.
    async fn save_declarations(&self, topics: &[&Topic]) -> Result<(), Failure> {
        let changed = topics.iter().filter(|topic| !topic.is_optional && !self.is_noted(topic));
        let image = self.node.metadata.image_full();
        let changed = Vec::from_iter(changed.filter_map(|it| Some(self.note_of(it).into_note(image.topic(&it.name)?))));
        notes::store(self.node, changed).await
    }

    /// Fails if the metadata shows that an existing topic differs from its declaration.
    fn check_declarations(&self) -> Result<(), Failure> {
        let image = self.node.metadata.image_full();
        for declared in self.unchecked.iter().filter(|topic| image.topic(&topic.name).is_some()) {
            let of_settings =
                |noted: &TopicNote| differences::of_settings(self.node, &image, self.seed, declared, noted);
            let found = match &TopicNote::stored(&image, &declared.name) {
                Some(noted) => [of_settings(noted), differences::of_contents(&self.note_of(declared), noted)].concat(),
                // The marker's checksum covers the settings.
                None if SeedingMarker::of(&image, &declared.name).is_some() => Vec::new(),
                None => {
                    // Clients may have added partitions. The records show whether the topic began with fewer.
                    let count = image.topic(&declared.name).map_or(0, |topic| topic.partition_count());
                    let partitions = declared.partitions.filter(|wanted| (*wanted as usize) < count);
                    of_settings(&TopicNote { partitions, ..TopicNote::default() })
                }
            };
            if !found.is_empty() {
                return Err(differences::rejection(declared, &found));
            }
        }
        Ok(())
    }

    /// Checks the complete topics, including the records of those without a note, and saves their declarations.
    async fn check_complete_topics(&mut self) -> Result<(), Failure> {
        let image = self.node.metadata.image_full();
        self.check_declarations()?;
        let mut checked = Vec::new();
        for declared in self.unchecked.iter().copied().filter(|it| SeedingMarker::of(&image, &it.name).is_none()) {
            let Some(topic) = image.topic(&declared.name) else { continue };
            if self.seed.has_content(declared) && TopicNote::stored(&image, &declared.name).is_none() {
                let writer = Writer { node: self.node, seed: self.seed, producer_id: -1, schema_ids: &self.schema_ids };
                if let Some(found) = Box::pin(differences::of_records(writer, declared, topic)).await? {
                    return Err(differences::rejection(declared, &[found]));
                }
            }
            checked.push(declared);
        }
        self.save_declarations(&checked).await?;
        let names = BTreeSet::from_iter(checked.iter().map(|topic| &topic.name));
        self.unchecked.retain(|topic| !names.contains(&topic.name));
        Ok(())
    }

    /// Returns how many brokers to wait for. There must be enough for the replicas. A combined broker and controller
    /// also waits for as many brokers as there are voters, so that the partitions are spread over all of them.
    fn expected_brokers(&self) -> usize {
        let config = &self.node.config;
        let default = config.topics.default_replication_factor;
        let replicas = self.topics.iter().map(|topic| topic.replicas.map_or(default, i32::from));
        let replicas = replicas.chain(self.topics.iter().filter_map(|topic| self.replicas_for_groups(topic)));
        let Some(replicas) = replicas.chain(self.replicas_for_schemas()).max() else { return 0 };
        let voters = config.quorum.voters.len().max(config.quorum.bootstrap_servers.len());
        usize::try_from(replicas).unwrap_or(0).max(if config.roles.controller { voters } else { 0 })
    }

    /// Returns the replication factor of the registry's topic, if that topic still has to be created.
    fn replicas_for_schemas(&self) -> Option<i32> {
        let is_missing = self.node.metadata.image().topic(ottla_registry::TOPIC).is_none();
        let replicas = self.node.config.groups.offsets_topic_replication_factor.into();
        (is_missing && !self.seed.declared.schemas.is_empty()).then_some(replicas)
    }

    /// Returns the replication factor of the offsets topic, if that still has to be created for the groups of `topic`.
    fn replicas_for_groups(&self, topic: &Topic) -> Option<i32> {
        let is_missing = self.node.metadata.image().topic(CONSUMER_OFFSETS_TOPIC).is_none();
        let replicas = self.node.config.groups.offsets_topic_replication_factor.into();
        (is_missing && !topic.groups.is_empty()).then_some(replicas)
    }

    /// Returns why a topic could not be filled if it were created now.
    fn filling_failure(&self, topic: &Topic) -> Option<Failure> {
        let Topic { name, place, .. } = topic;
        if topic.kept_offsets.is_some() && self.node.controller.is_kafka() {
            let why = format!("{place}: {name} cannot have keep_offsets while the controllers run Apache Kafka");
            return Some(Failure::Rejected(why));
        }
        let replicas = self.replicas_for_groups(topic).filter(|it| *it as usize > alive_brokers(self.node))?;
        let why = format!("the groups of {name} need {replicas} brokers, by offsets.topic.replication.factor");
        Some(Failure::TooFewBrokers(why))
    }

    async fn attempt(&mut self) -> Result<(), Failure> {
        self.check_declarations()?;
        let image = self.node.metadata.image_full();
        self.topics.retain(|topic| !is_complete(&image, self.seed, topic));
        let missing = Vec::from_iter(self.topics.iter().copied().filter(|topic| image.topic(&topic.name).is_none()));
        // The controller validates all topics before anything is changed, because it knows the existing ones.
        let mut creatable = Vec::new();
        let mut postponed = None;
        for (topic, error) in self.create(&missing, Creation::ValidateOnly).await? {
            match creation_failure(topic, &error).or_else(|| self.filling_failure(topic)) {
                None => creatable.push(topic),
                Some(Failure::Rejected(why)) if topic.is_optional => {
                    warn!("{}. The topic is skipped. Fix its entry in KAFKA_CREATE_TOPICS.", clause(&why));
                    self.topics.retain(|other| other.name != topic.name);
                }
                Some(failure @ Failure::TooFewBrokers(_)) => postponed = Some(failure),
                Some(failure) => return Err(failure),
            }
        }
        self.register_schemas().await?;
        self.resume_incomplete().await?;
        self.create_and_fill(&creatable).await?;
        let image = self.node.metadata.image_full();
        self.topics.retain(|topic| !is_complete(&image, self.seed, topic));
        self.check_complete_topics().await?;
        match (self.topics.iter().find(|topic| image.topic(&topic.name).is_some()), postponed, self.topics.first()) {
            (Some(topic), ..) => Err(Failure::Busy(format!("another broker writes the records of {}", topic.name))),
            (None, Some(failure), Some(_)) => Err(failure),
            (None, None, Some(topic)) => Err(Failure::Unavailable(format!("{} was deleted again", topic.name))),
            (None, _, None) => Ok(()),
        }
    }

    async fn register_schemas(&mut self) -> Result<(), Failure> {
        if self.schema_ids.len() == self.seed.declared.schemas.len() {
            return Ok(());
        }
        if let Some(replicas) = self.replicas_for_schemas().filter(|it| *it as usize > alive_brokers(self.node)) {
            let why = format!("schemas need {replicas} brokers, by offsets.topic.replication.factor");
            return Err(Failure::TooFewBrokers(why));
        }
        let schemas = &self.seed.declared.schemas;
        let ids = register(self.node, schemas, &self.seed.normalized).await?;
        Box::pin(subjects::update(self.node, schemas, &ids, &self.schema_checksums)).await?;
        self.schema_ids = ids;
        Ok(())
    }

    /// Resumes topics whose writer stopped partway. It reuses that writer's producer id, so each record is stored once
    /// even if two nodes do this concurrently. A topic that a client has written to is left unchanged.
    async fn resume_incomplete(&self) -> Result<(), Failure> {
        let image = self.node.metadata.image_full();
        for declared in self.topics.iter().copied().filter(|topic| !is_complete(&image, self.seed, topic)) {
            let Topic { name, place, .. } = declared;
            let Some((topic, mark)) = image.topic(name).zip(SeedingMarker::of(&image, name)) else { continue };
            let writer = image.broker(mark.broker).filter(|it| it.epoch == mark.broker_epoch && !it.fenced);
            if writer.is_some() && mark.broker != self.node.id {
                continue;
            }
            let what = format!("{place}: {name} has only some of its records");
            if mark.checksum.is_some_and(|first| Some(first) != self.seed.checksum(declared)) {
                let found = "it has some of the records of another declaration".to_owned();
                return Err(differences::rejection(declared, &[found]));
            }
            self.save_declarations(&[declared]).await?;
            let progress = match declared.kept_offsets {
                // The leaders skip the batches that they have.
                Some(_) => Some(Progress::Written(Vec::new())),
                None => progress(self.node, topic, mark.producer_id).await,
            };
            match progress {
                None => return Err(Failure::Unavailable(format!("{what}, and one of its leaders does not respond"))),
                Some(Progress::Unknown) => warn_of_clients(declared),
                Some(Progress::Written(counts)) => {
                    info!("{what}. Writing the rest");
                    let writer = Writer {
                        node: self.node,
                        seed: self.seed,
                        producer_id: mark.producer_id,
                        schema_ids: &self.schema_ids,
                    };
                    fill(writer, declared, topic, &counts, mark.started_ms).await?;
                }
            }
            self.remove_markers(&[topic]).await?;
        }
        Ok(())
    }

    async fn create_and_fill(&self, topics: &[&'a Topic]) -> Result<(), Failure> {
        if topics.is_empty() {
            return Ok(());
        }
        let has_content = topics.iter().any(|topic| self.seed.has_content(topic));
        let writer = if has_content { Some(self.writer().await?) } else { None };
        // Apache Kafka's controllers reject unknown topic settings.
        let mark = writer.filter(|_| !self.node.controller.is_kafka()).map(|writer| SeedingMarker {
            broker: self.node.id,
            broker_epoch: self.node.controller.broker_epoch(),
            producer_id: writer.producer_id,
            checksum: None,
            started_ms: Some(self.node.data_time().wall_ms),
        });
        let results = self.create(topics, Creation::Create(mark)).await?;
        self.catch_up().await?;
        let created = Vec::from_iter(results.iter().filter(|(_, error)| !error.is_failure()).map(|(topic, _)| *topic));
        self.save_declarations(&created).await?;
        let image = self.node.metadata.image_full();
        let mut filled = Vec::new();
        for (declared, error) in results {
            if let Some(failure) = creation_failure(declared, &error) {
                return Err(failure);
            }
            let Some(topic) = image.topic(&declared.name).filter(|_| !error.is_failure()) else { continue };
            if let Some(writer) = writer.filter(|_| self.seed.has_content(declared)) {
                // Another node may have filled the topic while this one was disconnected.
                if SeedingMarker::of(&image, &declared.name).map(|it| it.producer_id) != mark.map(|it| it.producer_id) {
                    continue;
                }
                fill(writer, declared, topic, &[], mark.and_then(|mark| mark.started_ms)).await?;
                filled.push(topic);
            }
            info!("Created the declared topic {} with {} records", declared.name, self.seed.record_count(declared));
        }
        if mark.is_some() { self.remove_markers(&filled).await } else { Ok(()) }
    }

    async fn writer(&self) -> Result<Writer<'_>, Failure> {
        let producer_id = self.node.transactions.new_producer_id().await;
        let producer_id =
            producer_id.map_err(|error| Failure::of("there is no producer id", &ApiError::bare(error)))?;
        Ok(Writer { node: self.node, seed: self.seed, producer_id, schema_ids: &self.schema_ids })
    }

    /// Returns the controller's result for each topic.
    async fn create(&self, topics: &[&'a Topic], creation: Creation) -> Result<Vec<(&'a Topic, ApiError)>, Failure> {
        let default = self.node.config.topics.num_partitions;
        let size = |topic: &Topic| 2 + topic.partitions.unwrap_or(default) as usize + topic.config.len();
        let mut outcomes = Vec::new();
        let mut left = topics;
        while !left.is_empty() {
            let mut records = 0;
            let fitting = left.iter().take_while(|topic| {
                records += size(topic);
                records <= RECORDS_PER_REQUEST
            });
            let (asked, rest) = left.split_at(fitting.count().max(1));
            left = rest;
            let topics = asked.iter().map(|topic| self.creatable(topic, creation)).collect();
            let request = CreateTopics { topics, validate_only: matches!(creation, Creation::ValidateOnly) };
            let response = self
                .send_to_controller("the declared topics cannot be created", Request::CreateTopics(request))
                .await?;
            let Response::CreateTopics(results) = response else { continue };
            for result in results {
                outcomes
                    .extend(asked.iter().find(|topic| topic.name == result.name).map(|topic| (*topic, result.error)));
            }
        }
        Ok(outcomes)
    }

    fn creatable(&self, declared: &Topic, creation: Creation) -> CreatableTopic {
        let mut topic = self.node.creatable_topic(&declared.name);
        topic.replication_factor = declared.replicas.unwrap_or(topic.replication_factor);
        topic.configs = self.seed.config_of(declared).into_iter().map(|(key, value)| (key, Some(value))).collect();
        if self.seed.has_content(declared) {
            // The records were checked against this broker's default, and the controller may have another.
            topic.num_partitions = self.node.config.topics.num_partitions;
            if let Creation::Create(Some(mark)) = creation {
                let mark = SeedingMarker { checksum: self.seed.checksum(declared), ..mark };
                topic.configs.push((SEEDING.name.to_owned(), Some(mark.to_string())));
            }
        }
        topic.num_partitions = declared.partitions.unwrap_or(topic.num_partitions);
        topic
    }

    async fn remove_markers(&self, topics: &[&Arc<TopicImage>]) -> Result<(), Failure> {
        const WHAT: &str = "the declared topics cannot be marked as complete";
        for topics in topics.chunks(RECORDS_PER_REQUEST) {
            let remove = AlterConfigOp { name: SEEDING.name.to_owned(), op: OpType::Delete, value: None };
            let resources = topics.iter().map(|it| (ConfigResource::topic(&*it.name), vec![remove.clone()])).collect();
            let request = Request::IncrementalAlterConfigs(IncrementalAlterConfigs { resources, ..Default::default() });
            if let Response::IncrementalAlterConfigs(results) = self.send_to_controller(WHAT, request).await?
                && let Some((_, error)) = results.iter().find(|(_, error)| error.is_failure())
            {
                return Err(Failure::of(WHAT, error));
            }
            self.catch_up().await?;
        }
        Ok(())
    }

    async fn send_to_controller(&self, what: &str, request: Request) -> Result<Response, Failure> {
        let response = self.node.controller.request(request, CONTROLLER_TIMEOUT.as_millis() as i32).await;
        response.map_err(|error| Failure::of(what, &error))
    }

    /// Waits until this node has applied the controller's latest metadata, which can be slow if many logs are opened.
    async fn catch_up(&self) -> Result<(), Failure> {
        let offset = self.node.controller.last_decided(CONTROLLER_TIMEOUT).await;
        let offset =
            offset.map_err(|error| Failure::Unavailable(format!("the controller does not respond: {error}")))?;
        match time::timeout(WRITER_TIMEOUT, self.node.metadata.wait_applied(offset)).await {
            Ok(true) => Ok(()),
            _ => Err(Failure::Unavailable("this node has not received the new metadata".to_owned())),
        }
    }
}

/// Writes a topic's records after the first `counts` of each partition, and then commits the offsets of its groups.
async fn fill(
    writer: Writer<'_>,
    declared: &Topic,
    topic: &TopicImage,
    counts: &[usize],
    started_ms: Option<i64>,
) -> Result<(), Failure> {
    let now_ms = started_ms.unwrap_or_else(|| writer.node.data_time().wall_ms);
    if declared.kept_offsets.is_none() {
        writer.write_after(declared, topic, counts).await?;
    } else if Box::pin(restore(writer, declared, topic, now_ms)).await? == Filled::Partly {
        warn_of_clients(declared);
        return Ok(());
    }
    Box::pin(commit(writer.node, declared)).await
}

fn warn_of_clients(Topic { name, place, .. }: &Topic) {
    warn!(
        "{place}: {name} has only some of its records. The rest is not written, because clients may have written to \
         the topic. To seed it again, delete the topic, which loses all its records, and restart the node."
    );
}

#[derive(Clone, Copy, Debug)]
enum Creation {
    ValidateOnly,
    /// Topics that have records are created with this marker.
    Create(Option<SeedingMarker>),
}

/// Converts the result of a topic creation. Returns `None` if the topic was created or already exists.
fn creation_failure(topic: &Topic, error: &ApiError) -> Option<Failure> {
    let is_rejected = error.is_failure() && error.error != KafkaError::TopicAlreadyExists;
    is_rejected.then(|| Failure::of(&format!("{}: {} cannot be created", topic.place, topic.name), error))
}
