//! A producer's batch is checked by the rules of its topic before it goes to its replica.

use super::Replica;
use crate::limits::long_computations_max;
use bytes::Bytes;
use ottla_base::clock::Now;
use ottla_base::work_memory::{self, Denied, Reservation};
use ottla_config::topic::{TopicCompression, TopicSettings};
use ottla_record::batch::validate::{
    ProduceError, ProduceErrorCode, ProduceRules, ValidatedBatch, validate_for_produce,
};
use ottla_record::batch::{BatchError, MAX_DECOMPRESSED_BYTES};
use ottla_record::compression::{Compression, CompressionType};
use ottla_storage::log::AppendOrigin;
use std::sync::{Arc, LazyLock};
use tokio::sync::Semaphore;

/// The largest decompressed batch that is validated on the connection's own worker, which takes a few milliseconds.
const INLINE_BYTES: usize = 4 << 20;

/// The same limit for a topic that recompresses batches, which takes far longer.
const INLINE_COMPRESSED_BYTES: usize = 256 << 10;

/// Limits the batches that are validated on the blocking pool at once.
static LONG_VALIDATIONS: LazyLock<Semaphore> = LazyLock::new(|| Semaphore::new(long_computations_max()));

/// The codec in a batch's attributes.
const CODEC_BITS: u8 = 0x07;

/// Validates a batch: inline, or on the blocking pool when it takes long. Other requests of the connection wait either
/// way, because its batches must be appended in order. `None` when the pool is gone.
pub(crate) async fn validate(
    replica: &Arc<Replica>,
    settings: &Arc<TopicSettings>,
    records: &Bytes,
    version: i16,
    now: Now,
) -> Option<Result<ValidatedBatch, ProduceError>> {
    if let Some(validated) = validate_at_once(replica, settings, records, version, now) {
        return Some(validated);
    }
    let replica = Arc::clone(replica);
    let settings = Arc::clone(settings);
    let records = records.clone();
    let work = move || {
        // Accept no batch that compaction could not rewrite. That needs the batch's decoder at the same time.
        let reserve_rewrite = |stored_bytes, codec| {
            Reservation::new(if settings.compact { rewrite_bytes(stored_bytes, codec) } else { 0 }).map_err(too_large)
        };
        let is_kept = settings.compression == TopicCompression::Producer;
        let _rewrite = is_kept.then(|| reserve_rewrite(records.len(), codec_id(&records))).transpose()?;
        let validated = validate_for_produce(&records, &rules(&replica, &settings, version, now), now.wall_ms)?;
        if !is_kept {
            reserve_rewrite(validated.size_in_bytes(), validated.header.compression()?.id())?;
        }
        Ok(validated)
    };
    Some(on_blocking_pool(work).await?.unwrap_or_else(|denied| Err(too_large(denied))))
}

/// Estimates what compaction needs for a batch beside its decoder: the stored bytes, an encoder, and the new bytes. If
/// those are compressed, their size is not known in advance, so their buffer is in memory twice while it grows.
fn rewrite_bytes(stored_bytes: usize, codec_id: u8) -> usize {
    match CompressionType::from_id(codec_id) {
        Some(CompressionType::None) => 2 * stored_bytes + stored_bytes / 8,
        Some(CompressionType::Zstd) => 3 * stored_bytes + (5 << 20),
        _ => 3 * stored_bytes + (1 << 20),
    }
}

fn too_large(denied: Denied) -> ProduceError {
    let message = format!("The batch cannot be validated: {denied}. Otherwise send smaller batches.");
    let error = ProduceError::invalid_batch(message);
    ProduceError { code: ProduceErrorCode::MessageTooLarge, with_log_start_offset: false, ..error }
}

/// Runs a walk over a batch's records where [`validate`] would. `walk` gets the most bytes that it may decompress.
pub(crate) async fn walk_records<T: Send + 'static>(
    walk: impl Fn(usize) -> Result<T, BatchError> + Send + 'static,
) -> Option<Result<T, BatchError>> {
    match work_memory::inline(|| walk(INLINE_BYTES)) {
        None | Some(Err(BatchError::TooLarge { .. })) => {}
        walked => return walked,
    }
    let walked = on_blocking_pool(move || walk(MAX_DECOMPRESSED_BYTES)).await?;
    Some(walked.unwrap_or_else(|denied| Err(BatchError::TooLarge { limit: denied.limit_bytes() })))
}

async fn on_blocking_pool<T: Send + 'static>(work: impl FnOnce() -> T + Send + 'static) -> Option<Result<T, Denied>> {
    let slot = LONG_VALIDATIONS.acquire().await.ok()?;
    let working = tokio::task::spawn_blocking(move || {
        // The slot stays taken until the work ends, even if the client disconnects.
        let _slot = slot;
        // The wait for memory has no timeout, because the producer's next batch could overtake one that has timed out.
        let result = work_memory::in_background(work);
        // The next batch may run on any other thread of the pool.
        ottla_record::compression::drop_spare_context();
        result
    });
    working.await.ok()
}

/// Validates a batch on this thread. Returns `None` if it is too large to validate inline.
fn validate_at_once(
    replica: &Replica,
    settings: &TopicSettings,
    records: &Bytes,
    version: i16,
    now: Now,
) -> Option<Result<ValidatedBatch, ProduceError>> {
    let is_compressed = codec_id(records) != CompressionType::None.id();
    let compresses = settings.compression != TopicCompression::Producer;
    let inline_max = if compresses { INLINE_COMPRESSED_BYTES } else { INLINE_BYTES };
    if records.len() > inline_max && (compresses || settings.compact) {
        return None;
    }
    let mut rules = rules(replica, settings, version, now);
    if !is_compressed && !compresses {
        return Some(validate_for_produce(records, &rules, now.wall_ms));
    }
    rules.max_decompressed_bytes = inline_max;
    match work_memory::inline(|| validate_for_produce(records, &rules, now.wall_ms))? {
        // The decompressed size is known only after decompression.
        Err(error) if is_compressed && error.code == ProduceErrorCode::MessageTooLarge => None,
        validated => Some(validated),
    }
}

fn codec_id(batch: &[u8]) -> u8 {
    batch.get(22).map_or(0, |attributes| attributes & CODEC_BITS)
}

fn rules<'a>(replica: &'a Replica, settings: &TopicSettings, api_version: i16, now: Now) -> ProduceRules<'a> {
    let size = |n: i32| usize::try_from(n).unwrap_or(0);
    ProduceRules {
        topic: &replica.topic,
        partition: replica.index,
        origin: AppendOrigin::Client,
        api_version,
        compacted: settings.compact,
        timestamp_type: settings.message_timestamp_type,
        // Clients keep using the system time when a test has advanced the node's clock.
        timestamp_before_max_ms: settings.message_timestamp_before_max_ms.saturating_add(now.ahead_ms),
        timestamp_after_max_ms: settings.message_timestamp_after_max_ms,
        max_message_bytes: size(settings.max_message_bytes),
        segment_bytes: size(settings.segment_bytes),
        compression: match settings.compression {
            TopicCompression::Producer => None,
            TopicCompression::Uncompressed => Some(Compression::None),
            TopicCompression::Gzip => Some(Compression::Gzip(settings.compression_gzip_level)),
            TopicCompression::Snappy => Some(Compression::Snappy),
            TopicCompression::Lz4 => Some(Compression::Lz4(settings.compression_lz4_level)),
            TopicCompression::Zstd => Some(Compression::Zstd(settings.compression_zstd_level)),
        },
        max_decompressed_bytes: MAX_DECOMPRESSED_BYTES,
        max_record_bytes: settings.max_decompressed_message_bytes,
    }
}
