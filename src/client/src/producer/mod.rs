//! A producer for one topic.
//!
//! The caller appends records to the `accumulator`, which has a `queue` for each partition. The `background` task finds
//! the leaders and expires old batches, and one `sender` task per leader sends them. They share one lock and one change
//! notification. `transaction` has the requests to the transaction coordinator.
//!
//! Invariant: [`Delivery`] is called exactly once for every record, and the pending records fit into `buffer.memory`.

mod accumulator;
mod background;
mod config;
pub mod partitioner;
mod queue;
mod sender;
mod transaction;

pub use config::ProducerConfig;
pub use ottla_record::batch::Record;

use crate::{Client, Error, Result};
use accumulator::Accumulator;
use ottla_base::errors::codes;
use ottla_base::rng::Rng;
use ottla_net::time::{self, Instant};
use ottla_record::batch::RECORD_BATCH_OVERHEAD;
use parking_lot::Mutex;
use std::fmt;
use std::sync::Arc;
use tokio::sync::watch;
use tokio::task::JoinSet;

/// The bytes that Java's size check assumes for a record's length, attributes and deltas
/// (`DefaultRecord.MAX_RECORD_OVERHEAD`).
const RECORD_OVERHEAD_MAX: usize = 21;
/// The actual overhead of a record in a batch of typical size.
const RECORD_OVERHEAD: usize = 7;
/// `send` yields to the sender tasks at least once per this many records.
const RECORDS_PER_YIELD: u64 = 1024;

/// The details of a record that are passed to the delivery callback.
#[derive(Clone, Copy, Debug)]
pub struct Receipt {
    /// The number of records that the producer was given before this one.
    pub number: u64,
    /// When the record was passed to [`Producer::send`].
    pub sent: Instant,
    pub key_size: Option<u32>,
    pub value_size: Option<u32>,
    /// The record's approximate size in a batch.
    size: usize,
}

impl Receipt {
    fn memory(&self) -> usize {
        self.size + size_of::<Receipt>()
    }
}

/// The callback for records that have been acknowledged or have failed permanently.
pub type Delivery = Box<dyn Fn(&[Receipt], Option<&Error>) + Send + Sync>;

/// A producer for one topic. Dropping it loses the records that have not been [flushed](Producer::flush).
pub struct Producer {
    shared: Arc<Shared>,
    background: JoinSet<()>,
    count: u64,
}

struct Shared {
    client: Client,
    config: ProducerConfig,
    topic: String,
    delivery: Delivery,
    state: Mutex<Accumulator>,
    changed: watch::Sender<()>,
}

impl Producer {
    /// Creates a producer. It does not connect or auto-create the topic until the first record is sent.
    pub async fn new(config: ProducerConfig, topic: &str, delivery: Delivery) -> Result<Producer> {
        let client = Client::new(config.client.clone()).await.map_err(config::construction_error)?;
        let state = Mutex::new(Accumulator::new(Rng::from_entropy().below(1 << 31) as usize));
        let shared = Arc::new(Shared {
            client,
            config,
            topic: topic.to_owned(),
            delivery,
            state,
            changed: watch::Sender::new(()),
        });
        let mut background = JoinSet::new();
        background.spawn(background::run(Arc::clone(&shared)));
        Ok(Producer { shared, background, count: 0 })
    }

    /// Queues a record for sending. Returns when the record is in a batch or has failed, within `max.block.ms`. An
    /// error means that the transaction cannot accept the record, and the delivery callback is then not called.
    pub async fn send(&mut self, record: Record<'_>) -> Result<()> {
        let size_of = |field: Option<&[u8]>| field.map(|bytes| bytes.len().try_into().unwrap_or(u32::MAX));
        let (key_size, value_size) = (size_of(record.key), size_of(record.value));
        let size = RECORD_OVERHEAD + size_of_fields(&record);
        let receipt = Receipt { number: self.count, sent: Instant::now(), key_size, value_size, size };
        self.count += 1;
        let shared = &self.shared;
        if let Err(error) = shared.admit(&receipt).await {
            shared.report(&[receipt], Some(&error));
            return Ok(());
        }
        if shared.config.transactional_id.is_some() {
            shared.check_transaction(record.key)?;
        }
        if shared.state.lock().append(record, receipt, &shared.config) || self.count.is_multiple_of(RECORDS_PER_YIELD) {
            shared.changed.send_replace(());
            tokio::task::yield_now().await;
        }
        Ok(())
    }

    /// Waits until every record has been acknowledged or has failed.
    pub async fn flush(&mut self) {
        self.shared.change(Accumulator::close_batches);
        self.shared.until(&|state| state.memory == 0).await;
    }

    pub async fn close(mut self) {
        self.flush().await;
        self.shared.change(|state| state.is_closed = true);
        if self.shared.config.acks == 0 {
            // The senders wait for the brokers to process their requests. `acks=0` guarantees nothing, so a timeout is
            // ignored.
            let _ = time::timeout(self.shared.config.client.request_timeout, self.background.join_next()).await;
        }
    }
}

impl fmt::Debug for Producer {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Producer").field("topic", &self.shared.topic).finish_non_exhaustive()
    }
}

impl Shared {
    /// Waits for the topic's metadata and for buffer memory.
    async fn admit(&self, receipt: &Receipt) -> Result<()> {
        let ProducerConfig { buffer_memory, max_block, .. } = self.config;
        if self.state.lock().queues.is_empty() {
            Box::pin(self.find_topic(receipt.sent + max_block)).await?;
        }
        self.check_size(receipt.size - RECORD_OVERHEAD + RECORD_OVERHEAD_MAX + RECORD_BATCH_OVERHEAD)?;
        let record_fits = |state: &Accumulator| state.memory == 0 || state.memory + receipt.memory() <= buffer_memory;
        if record_fits(&self.state.lock()) {
            return Ok(());
        }
        self.change(Accumulator::close_batches);
        // Wait until a complete batch fits. Otherwise a full buffer would produce only tiny batches.
        let batch_fits = |state: &Accumulator| {
            record_fits(state) && state.memory <= buffer_memory.saturating_sub(self.config.batch_size)
        };
        time::timeout_at(receipt.sent + max_block, self.until(&batch_fits)).await.map_err(|_| {
            let (size, millis) = (receipt.size.max(self.config.batch_size), max_block.as_millis());
            let message = format!(
                "Failed to allocate {size} bytes within the configured max blocking time {millis} ms. Total memory: {buffer_memory} bytes."
            );
            Error::new("org.apache.kafka.clients.producer.BufferExhaustedException", message)
        })
    }

    async fn find_topic(&self, deadline: Instant) -> Result<()> {
        self.change(|state| (state.needs_metadata, state.failure) = (true, None));
        let is_decided = |state: &Accumulator| {
            !state.queues.is_empty() || state.failure.as_ref().is_some_and(|error| !error.is_retriable())
        };
        let waited = time::timeout_at(deadline, self.until(&is_decided)).await;
        let state = self.state.lock();
        match state.failure.clone() {
            _ if !state.queues.is_empty() => Ok(()),
            Some(rejection) if waited.is_ok() => Err(rejection),
            cause => {
                let message = format!(
                    "Topic {} not present in metadata after {} ms.",
                    self.topic,
                    self.config.max_block.as_millis()
                );
                Err(Error { cause: cause.map(Box::new), ..Error::timeout(message) })
            }
        }
    }

    fn check_size(&self, size: usize) -> Result<()> {
        let limit = if size > self.config.max_request_size {
            format!("{}, which is the value of the max.request.size", self.config.max_request_size)
        } else if size > self.config.buffer_memory {
            "the total memory buffer you have configured with the buffer.memory".to_owned()
        } else {
            return Ok(());
        };
        let message =
            format!("The message is {size} bytes when serialized which is larger than {limit} configuration.");
        Err(Error::with(codes::MESSAGE_TOO_LARGE, message))
    }

    fn change<T>(&self, change: impl FnOnce(&mut Accumulator) -> T) -> T {
        let result = change(&mut self.state.lock());
        self.changed.send_replace(());
        result
    }

    async fn until(&self, holds: &(dyn Fn(&Accumulator) -> bool + Sync)) {
        let mut changes = self.changed.subscribe();
        while !holds(&self.state.lock()) && changes.changed().await.is_ok() {}
    }

    fn report(&self, receipts: &[Receipt], failure: Option<&Error>) {
        if let Some(error) = failure {
            self.state.lock().transaction.failure.get_or_insert_with(|| error.clone());
        }
        (self.delivery)(receipts, failure);
    }

    /// Reports the outcome of batched records and releases their memory.
    fn deliver(&self, receipts: &[Receipt], failure: Option<&Error>) {
        self.report(receipts, failure);
        self.change(|state| state.memory -= receipts.iter().map(Receipt::memory).sum::<usize>());
    }
}

/// Returns the encoded size of the key, value and headers, including their length prefixes.
fn size_of_fields(record: &Record<'_>) -> usize {
    let varint = |value: usize| (value * 2 + 1).ilog2() as usize / 7 + 1;
    let field = |bytes: Option<&[u8]>| bytes.map_or(1, |bytes| varint(bytes.len()) + bytes.len());
    let headers = record.headers.iter().map(|(key, value)| field(Some(key.as_bytes())) + field(*value));
    field(record.key) + field(record.value) + varint(record.headers.len()) + headers.sum::<usize>()
}
