//! Copies, reads and deletes the three objects of a segment.
//!
//! Invariant: a copy has succeeded only when the store reports the expected size for all three.

mod origin;
mod presence;

pub use presence::Presence;

use crate::backend::{Backend, servers};
use crate::http::RESPONSE_BYTES_MAX;
use crate::manifest::{Index, Manifest};
use crate::object_keys::{INDEXES, LOG, MANIFEST, ObjectKeys, locating_metadata};
use crate::probe::{self, Fault};
use crate::settings::Settings;
use crate::timeouts::{CallKind, Timeouts};
use crate::upload::{PART_BYTES, Uploads};
use crate::{Error, Result, directory};
use bytes::Bytes;
use object_store::path::Path;
use object_store::{
    Attribute, Attributes, GetOptions, GetResult, GetResultPayload, ObjectStore, ObjectStoreExt, PutPayload,
};
use ottla_config::{BrokerConfig, ConfigError, keys};
use ottla_os::file::OPENS_DIRECTORIES;
use ottla_os::path::RESERVES_NAMES;
use ottla_record::batch::{BatchHeader, COMPRESSION_CODEC_MASK, RECORD_BATCH_OVERHEAD};
use ottla_security::http::Client;
use ottla_storage::log::SegmentData;
use ottla_storage::remote_log::RemoteSegment;
use std::io::{Read, Seek, SeekFrom};
use std::ops::Range;
use std::path::PathBuf;
use std::sync::Arc;

const CHUNK_BYTES: u64 = 4 << 20;

#[derive(Debug)]
pub struct Store {
    objects: Arc<dyn ObjectStore>,
    directory: Option<PathBuf>,
    secured: Option<Arc<Client>>,
    name: String,
    /// The hash of the store's location. Segment ids contain it, so its input must never change.
    location_hash: u32,
    names: ObjectKeys,
    attributes: Attributes,
    chunk_size: u64,
    compresses: bool,
    /// Whether compression is skipped for a segment whose first batch is already compressed.
    skips_compressed: bool,
    uploads: Uploads,
    custom_metadata_bytes_max: usize,
    timeouts: Timeouts,
}

impl std::fmt::Display for Store {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str(&self.name)
    }
}

impl Store {
    /// Configures the store, without a request. Returns `None` unless the node is a broker with tiered storage.
    pub fn of(
        config: &BrokerConfig,
        environment: &[(String, String)],
    ) -> std::result::Result<Option<Store>, ConfigError> {
        if !config.roles.broker || !config.values.of(keys::REMOTE_LOG_STORAGE_SYSTEM_ENABLE) {
            return Ok(None);
        }
        let settings = Settings::of(config)?;
        let timeouts = Timeouts::new(&settings)?;
        let Backend { objects, directory, secured, prefix, name } = Backend::of(&settings, environment, timeouts)?;
        let root = directory.as_deref().map(directory::key_prefix).transpose()?;
        let class = settings.get("storage.s3.storage.class").filter(|class| *class != "STANDARD" && root.is_none());
        let upload_rate = settings.number("upload.rate.limit.bytes.per.second", 1..=u64::MAX)?;
        let key_prefix = settings.get("key.prefix").unwrap_or_default();
        let server = servers(&settings, environment, &name);
        let place = format!("{server} {}/{prefix}{key_prefix}", name.trim_end_matches('/'));
        let custom_metadata_bytes_max = config.values.of(keys::REMOTE_LOG_METADATA_CUSTOM_METADATA_MAX_BYTES);
        Ok(Some(Store {
            location_hash: crc32c::crc32c(place.as_bytes()),
            objects,
            directory,
            secured,
            name,
            names: ObjectKeys::new(&settings, root.unwrap_or_default(), &prefix)?,
            attributes: class.map(|class| (Attribute::StorageClass, class.to_owned())).into_iter().collect(),
            chunk_size: settings.number("chunk.size", 1..=i32::MAX as u64 / 2)?.unwrap_or(CHUNK_BYTES),
            compresses: settings.flag("compression.enabled")?.unwrap_or(false),
            skips_compressed: settings.flag("compression.heuristic.enabled")?.unwrap_or(false),
            uploads: Uploads::new(timeouts, upload_rate),
            custom_metadata_bytes_max: custom_metadata_bytes_max.try_into().unwrap_or(0),
            timeouts,
        }))
    }

    async fn with_timeout<T>(&self, call: impl Future<Output = object_store::Result<T>>) -> Result<T> {
        self.timeouts.watch(CallKind::Read, call).await
    }

    /// Reads the key store and the trust store, and asks the store for an object. It writes nothing.
    pub async fn probe(&self) -> std::result::Result<(), Fault> {
        if let Some(root) = self.directory.clone() {
            let checked = tokio::task::spawn_blocking(move || directory::check_writable(&root)).await;
            return checked.unwrap_or_else(|error| Err(error.into())).map_err(|error| Fault::Possible(error.into()));
        }
        if let Some(client) = &self.secured {
            client.load_tls().map_err(|error| Fault::Certain(Error(error.0)))?;
        }
        let path = self.names.under_prefix(probe::OBJECT).map_err(Fault::Certain)?;
        let response = self.with_timeout(async { Ok(self.objects.get(&path).await) }).await.map_err(Fault::Possible)?;
        response.map(drop).or_else(probe::classify)
    }

    /// Aborts the open multipart uploads, whose parts the store would otherwise keep, and rejects new ones.
    pub async fn abort_uploads(&self) {
        self.uploads.stop().await;
    }

    /// Uploads a segment, and returns its custom metadata. It is idempotent: the same objects get the same bytes.
    pub async fn copy(&self, segment: &RemoteSegment, data: &SegmentData) -> Result<Option<Bytes>> {
        let custom = self.names.custom_metadata(segment, u32::MAX.into())?.map_or(0, |custom| custom.len());
        if custom > self.custom_metadata_bytes_max {
            let key = keys::REMOTE_LOG_METADATA_CUSTOM_METADATA_MAX_BYTES.name;
            let max = self.custom_metadata_bytes_max;
            return Err(Error(format!("its custom metadata has {custom} bytes, and {key} is {max}")));
        }
        if RESERVES_NAMES && self.directory.is_some() {
            let file = directory::file_of(&self.names.of(segment, LOG)?);
            let create = tokio::task::spawn_blocking(move || directory::create_folders(&file));
            self.with_timeout(async { Ok(create.await?) }).await??;
        }
        let (log_size, compressed) = self.copy_log(segment, data).await?;
        let parts =
            [&data.offset_index, &data.time_index, &data.producer_snapshot, &data.leader_epochs, &data.txn_index];
        let mut end = 0;
        let checksums = Some(parts.map(|part| crc32c::crc32c(part)));
        let indexes = parts.map(|part| {
            let start = end;
            end += part.len() as u64;
            start..end
        });
        let manifest = Manifest { chunk_size: self.chunk_size, compressed, indexes, checksums }.encode(segment)?;
        // A manifest with too many chunks could not be read back.
        Manifest::decode(&manifest, segment)
            .map_err(|_| Error(format!("chunk.size is {}, which is too small for this segment", self.chunk_size)))?;
        let sizes = [(LOG, log_size), (INDEXES, end), (MANIFEST, manifest.len() as u64)];
        self.put(&self.names.of(segment, INDEXES)?, parts.into_iter().cloned().collect(), CallKind::Upload).await?;
        self.put(&self.names.of(segment, MANIFEST)?, manifest.into(), CallKind::Upload).await?;
        if !OPENS_DIRECTORIES && let Some(root) = self.directory.clone() {
            let file = directory::file_of(&self.names.of(segment, LOG)?);
            let sync = tokio::task::spawn_blocking(move || directory::sync_folders(&root, &file));
            self.with_timeout(async { Ok(sync.await?) }).await??;
        }
        for (suffix, size) in sizes {
            let path = self.names.of(segment, suffix)?;
            let shown = self.timeouts.watch(CallKind::Upload, self.objects.head(&path)).await?.size;
            if shown != size {
                return Err(Error(format!("{path} has {shown} bytes of the {size} that were uploaded")));
            }
        }
        self.names.custom_metadata(segment, sizes.iter().map(|(_, size)| size).sum())
    }

    /// Returns the custom metadata with which a segment of another topic refers to the objects of `segment`.
    pub fn locate(segment: &RemoteSegment) -> Result<Bytes> {
        locating_metadata(segment)
    }

    async fn put(&self, path: &Path, payload: PutPayload, kind: CallKind) -> Result<()> {
        let put = self.objects.put_opts(path, payload, self.attributes.clone().into());
        self.timeouts.watch(kind, put).await.map(drop)
    }

    /// Uploads the records. Returns the object's size, and the bounds of its chunks if they are compressed.
    async fn copy_log(&self, segment: &RemoteSegment, data: &SegmentData) -> Result<(u64, Option<Vec<u64>>)> {
        let path = self.names.of(segment, LOG)?;
        let size = segment.size;
        let mut compresses = self.compresses && size > 0;
        if compresses && self.skips_compressed {
            let header = read_local(data, 0..size.min(RECORD_BATCH_OVERHEAD as u64), false).await?;
            compresses = BatchHeader::parse_stored(&header).is_ok_and(|it| it.attributes & COMPRESSION_CODEC_MASK == 0);
        }
        let step = if compresses { self.chunk_size } else { PART_BYTES };
        let mut bounds = vec![0];
        let mut piece = async |from: u64| {
            let bytes = read_local(data, from..size.min(from + step), compresses).await?;
            let end = bounds.last().unwrap_or(&0) + bytes.len() as u64;
            bounds.push(end);
            self.uploads.pace(bytes.len() as u64).await;
            Result::Ok(bytes)
        };
        if size <= PART_BYTES {
            let mut pieces = Vec::new();
            for from in (0..size).step_by(step as usize) {
                pieces.push(piece(from).await?);
            }
            self.put(&path, pieces.into_iter().collect(), CallKind::FirstWrite).await?;
        } else {
            let create = self.objects.put_multipart_opts(&path, self.attributes.clone().into());
            let mut parts = self.uploads.begin(create).await?;
            let write = async {
                for from in (0..size).step_by(step as usize) {
                    parts.write(piece(from).await?).await?;
                }
                Ok(())
            };
            let written = self.uploads.unless_stopped(write).await;
            parts.finish(written).await?;
        }
        Ok((*bounds.last().unwrap_or(&0), compresses.then_some(bounds)))
    }

    pub async fn manifest(&self, segment: &RemoteSegment) -> Result<Manifest> {
        let found = self.with_timeout(self.objects.get(&self.names.of(segment, MANIFEST)?)).await?;
        if found.meta.size > RESPONSE_BYTES_MAX as u64 {
            return Err(Error(format!("its manifest has {} bytes", found.meta.size)));
        }
        Manifest::decode(&self.with_timeout(content(found)).await?, segment)
    }

    async fn range(&self, segment: &RemoteSegment, suffix: &str, range: Range<u64>) -> Result<Bytes> {
        if range.is_empty() {
            return Ok(Bytes::new());
        }
        let path = self.names.of(segment, suffix)?;
        let found =
            self.with_timeout(self.objects.get_opts(&path, GetOptions::new().with_range(Some(range.clone())))).await?;
        let bytes = self.with_timeout(content(found)).await?;
        match bytes.len() as u64 {
            len if len == range.end - range.start => Ok(bytes),
            len => Err(Error(format!("{path} returned {len} bytes for the range {range:?}"))),
        }
    }

    /// Reads an index. It is empty if the segment has none.
    pub async fn index(&self, segment: &RemoteSegment, manifest: &Manifest, index: Index) -> Result<Bytes> {
        let bytes = self.range(segment, INDEXES, manifest.indexes[index as usize].clone()).await?;
        if manifest.checksums.is_some_and(|checksums| checksums[index as usize] != crc32c::crc32c(&bytes)) {
            return Err(Error(format!("its index {index:?} is corrupt")));
        }
        // Indexes are cached, and a small one is a slice of the connection's read buffer.
        Ok(Bytes::copy_from_slice(&bytes))
    }

    /// Reads `range`, up to the segment's end. A read of a compressed segment extends to the end of a chunk.
    pub async fn read(&self, segment: &RemoteSegment, manifest: &Manifest, range: Range<u64>) -> Result<Bytes> {
        let range = range.start..range.end.min(segment.size);
        let Some(bounds) = manifest.compressed.as_ref().filter(|_| !range.is_empty()) else {
            return self.range(segment, LOG, range).await;
        };
        let chunk = manifest.chunk_size;
        let first = range.start / chunk;
        let end = range.end.div_ceil(chunk);
        let frames = self.range(segment, LOG, bounds[first as usize]..bounds[end as usize]).await?;
        let size = (segment.size.min(end * chunk) - first * chunk) as usize;
        let bytes = tokio::task::spawn_blocking(move || zstd::bulk::decompress(&frames, size)).await??;
        if bytes.len() != size {
            return Err(Error(format!("its chunks from {first} on have {} bytes, and not {size}", bytes.len())));
        }
        Ok(Bytes::from(bytes).slice((range.start - first * chunk) as usize..))
    }

    /// Deletes a segment. A missing object counts as deleted, unless the whole bucket or directory is missing.
    pub async fn delete(&self, segment: &RemoteSegment) -> Result<()> {
        let mut files = Vec::new();
        for suffix in [MANIFEST, INDEXES, LOG] {
            let path = self.names.of(segment, suffix)?;
            self.with_timeout(async {
                match self.objects.delete(&path).await {
                    Err(error @ object_store::Error::NotFound { .. }) if !probe::is_bucket_missing(&error) => Ok(()),
                    deleted => deleted,
                }
            })
            .await?;
            files.push(directory::file_of(&path));
        }
        let Some(root) = self.directory.clone() else { return Ok(()) };
        let finish = tokio::task::spawn_blocking(move || directory::finish_deletion(&root, &files));
        Ok(self.with_timeout(async { Ok(finish.await?) }).await??)
    }
}

/// Reads a body. `GetResult::bytes` would zero its buffer before it reads a file, which takes a third of the time.
async fn content(found: GetResult) -> object_store::Result<Bytes> {
    let GetResultPayload::File(mut file, _) = found.payload else { return found.bytes().await };
    let Range { start, end } = found.range;
    let read = tokio::task::spawn_blocking(move || {
        let mut bytes = Vec::with_capacity((end - start) as usize);
        file.seek(SeekFrom::Start(start))?;
        file.take(end - start).read_to_end(&mut bytes).map(|_| bytes.into())
    });
    read.await?.map_err(|error| object_store::Error::Generic { store: "directory", source: error.into() })
}

async fn read_local(data: &SegmentData, range: Range<u64>, compresses: bool) -> Result<Bytes> {
    let file = Arc::clone(&data.log);
    let read = tokio::task::spawn_blocking(move || {
        let mut bytes = vec![0; (range.end - range.start) as usize];
        file.read_exact_at(&mut bytes, range.start)?;
        if compresses { zstd::bulk::compress(&bytes, 0) } else { Ok(bytes) }
    });
    read.await?.map(Bytes::from).map_err(|error| Error(format!("the local segment cannot be read: {error}")))
}
