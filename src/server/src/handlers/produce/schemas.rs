//! Schema validation of a batch that has passed Kafka's checks, on a topic with Confluent's settings.
//!
//! One walk collects the batch's distinct schema ids, and each is looked up once. Only a rejected batch is walked
//! again, to name its records. The request keeps its place on the connection meanwhile, so no later Produce overtakes
//! it.

use crate::node::Node;
use crate::node::schema_verdicts::{Question, Verdict};
use crate::replica::Replica;
use crate::replica::validation::walk_records;
use crate::schema_registry::lookup;
use crate::telemetry::metrics::TopicMeter;
use ottla_base::errors::KafkaError;
use ottla_config::schema_validation::SchemaValidation;
use ottla_net::time::Instant;
use ottla_record::batch::validate::MAX_RECORD_ERRORS;
use ottla_record::batch::{BatchError, ProduceError, ValidatedBatch};
use ottla_registry::TOPIC;
use ottla_registry::validation::{Field, SchemaId, for_each_id};
use smallvec::SmallVec;
use std::collections::BTreeMap;
use std::sync::Arc;

/// The most distinct schemas that the keys and values of one batch may have.
const SCHEMAS_MAX: usize = 1000;
/// After this many rejections, the batch's remaining ids are not looked up. Data without schemas can look like a
/// different id in every record.
const REJECTIONS_MAX: usize = 8;

/// Why a batch is not appended.
#[derive(Debug)]
pub(super) enum Failure {
    Invalid(ProduceError),
    /// The producer is to send the batch again.
    Retriable(KafkaError, String),
}

/// A field and its schema id, if it has one.
type Use = (Field, Option<SchemaId>);
/// The schema uses of a batch, sorted and without duplicates.
type Uses = SmallVec<Use, 4>;

/// Checks that the topic accepts every schema in the batch. `arrived` is an instant by which the request had arrived.
/// The wait for the registry counts from it.
pub(super) async fn validate(
    node: &Arc<Node>,
    replica: &Replica,
    validation: &Arc<SchemaValidation>,
    batch: &ValidatedBatch,
    arrived: Instant,
) -> Result<(), Failure> {
    if node.schema_verdicts.overtakes(replica, &batch.header) {
        let why = "An earlier batch of this producer has to be sent again first".to_owned();
        return Err(Failure::Retriable(KafkaError::OutOfOrderSequenceNumber, why));
    }
    let uses = walk(batch, validation, distinct_uses).await?;
    if uses.len() > SCHEMAS_MAX {
        replica.meters.mark(TopicMeter::SchemaRejectedBatches, 1);
        let why = format!("The batch has more than {SCHEMAS_MAX} different schema ids");
        return Err(Failure::Invalid(ProduceError::invalid_batch(why)));
    }
    let registry = node.metadata.image().topic(TOPIC).map(|topic| topic.id);
    let mut rejected = BTreeMap::<Use, Arc<str>>::new();
    for (field, schema) in uses {
        let verdict = match schema {
            None => Verdict::Rejected(without_id(field)),
            Some(_) if rejected.len() >= REJECTIONS_MAX => continue,
            Some(schema) => {
                let topic = Arc::clone(&replica.topic);
                let question = Question { registry, topic, validation: Arc::clone(validation), field, schema };
                lookup::verdict(node, &question, arrived).await
            }
        };
        match verdict {
            Verdict::Accepted => {}
            Verdict::Rejected(why) => _ = rejected.insert((field, schema), why),
            Verdict::Unavailable(why) if rejected.is_empty() => return Err(deferred(node, replica, batch, &why)),
            Verdict::Unavailable(_) => break,
        }
    }
    if rejected.is_empty() {
        return Ok(());
    }
    replica.meters.mark(TopicMeter::SchemaRejectedBatches, 1);
    let name_records = move |batch: &_, validation: &_, limit| record_errors(batch, validation, limit, &rejected);
    Err(Failure::Invalid(walk(batch, validation, name_records).await?))
}

async fn walk<T: Send + 'static>(
    batch: &ValidatedBatch,
    validation: &Arc<SchemaValidation>,
    work: impl Fn(&ValidatedBatch, &SchemaValidation, usize) -> Result<T, BatchError> + Send + 'static,
) -> Result<T, Failure> {
    let batch = batch.clone();
    let validation = Arc::clone(validation);
    match walk_records(move |limit| work(&batch, &validation, limit)).await {
        Some(walked) => walked.map_err(|error| Failure::Invalid(error.into())),
        None => Err(Failure::Retriable(KafkaError::NotLeaderOrFollower, "The broker is shutting down".to_owned())),
    }
}

/// Collects the batch's distinct schema uses. It keeps at most one more than [`SCHEMAS_MAX`], which shows that the
/// limit is exceeded.
fn distinct_uses(batch: &ValidatedBatch, validation: &SchemaValidation, limit: usize) -> Result<Uses, BatchError> {
    let mut uses = Uses::new();
    for_each_id(&batch.header, &batch.payload, validation, limit, |_, field, schema| {
        if let Err(at) = uses.binary_search(&(field, schema))
            && uses.len() <= SCHEMAS_MAX
        {
            uses.insert(at, (field, schema));
        }
    })?;
    Ok(uses)
}

/// Names each rejected record once: Java's producer keeps one error per record.
fn record_errors(
    batch: &ValidatedBatch,
    validation: &SchemaValidation,
    limit: usize,
    rejected: &BTreeMap<Use, Arc<str>>,
) -> Result<ProduceError, BatchError> {
    let mut errors = Vec::new();
    let mut count = 0;
    let mut last_index = None;
    for_each_id(&batch.header, &batch.payload, validation, limit, |index, field, schema| {
        if let Some(why) = rejected.get(&(field, schema))
            && last_index.replace(index) != Some(index)
        {
            count += 1;
            if errors.len() < MAX_RECORD_ERRORS {
                errors.push((index, why.to_string()));
            }
        }
    })?;
    Ok(ProduceError::invalid_records(errors, count))
}

fn without_id(field: Field) -> Arc<str> {
    let text = format!(
        "The {name} has no schema id in its first bytes or in the header {}, and the topic has \
         confluent.{name}.schema.validation=true",
        field.header(),
        name = field.name()
    );
    text.into()
}

/// Defers a batch because the registry is unavailable. All producers retry NOT_ENOUGH_REPLICAS, which says that nothing
/// was written.
fn deferred(node: &Node, replica: &Replica, batch: &ValidatedBatch, why: &str) -> Failure {
    node.schema_verdicts.defer(replica, &batch.header);
    replica.meters.mark(TopicMeter::SchemaDeferredBatches, 1);
    if node.schema_verdicts.should_warn(Instant::now()) {
        tracing::warn!(
            "Schemas cannot be validated for topic {}: {}. Producers get NOT_ENOUGH_REPLICAS and retry. Check that \
             _schemas has a leader.",
            replica.topic,
            why.trim_end_matches('.')
        );
    }
    Failure::Retriable(KafkaError::NotEnoughReplicas, format!("Unable to validate the schemas of the records: {why}"))
}
