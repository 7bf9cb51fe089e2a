//! A file in which the test controls keep state across restarts: the metadata, followed by further sections of bytes.
//!
//! It is a regular file in the metadata directory, because Kafka ignores unknown files but rejects unknown directories.
//! It contains [`MAGIC`], the sections with an eight-byte length prefix each, and a CRC-32C of all that. The first
//! section identifies the node, and the second holds the metadata records. These functions block on the disk.
//!
//! Invariants
//! - A file is read completely or not at all. It is renamed to its final name only when it is complete.
//! - Only its owner can read it: the metadata has the keys of SCRAM users, and passwords of the dynamic configuration.
//! - It never takes the space that the node keeps free for itself.

use bytes::{Buf, BufMut, Bytes};
use ottla_disk::OpenMode;
use ottla_metadata::{Changes, MetadataImage};
use ottla_record::generated::metadata::MetadataRecord;
use ottla_server::node::Node;
use ottla_storage::log_dirs::space::Volume;
use std::io;
use std::path::{Path, PathBuf};

const MAGIC: &[u8] = b"ottla-controls-1\n";
const LENGTH_BYTES: usize = size_of::<u64>();
const CRC_BYTES: usize = size_of::<u32>();

pub(super) fn path(node: &Node, name: &str) -> PathBuf {
    node.replicas.directories().metadata_dir().join(name)
}

fn owner(node: &Node) -> String {
    format!("node {} of the cluster {}", node.id, node.cluster_id)
}

/// Writes a temporary file for [`publish`] to rename. A failed write removes the file.
pub(super) fn write(node: &Node, staged: &Path, image: &MetadataImage, sections: &[&[u8]]) -> io::Result<()> {
    let storage = node.replicas.storage();
    let owner = owner(node);
    let records = encode(image)?;
    let sections = [&[owner.as_bytes(), &records[..]][..], sections].concat();
    // A killed process may have left a temporary file.
    let _ = storage.remove_file(staged);
    check_space(node, sections.iter().map(|section| (LENGTH_BYTES + section.len()) as u64).sum())?;
    storage.create_private(staged)?;
    let written = storage.open(staged, OpenMode::ReadWrite).and_then(|file| {
        let mut position = 0;
        let mut crc = 0;
        let mut append = |bytes: &[u8]| {
            file.write_all_at(bytes, position)?;
            position += bytes.len() as u64;
            crc = crc32c::crc32c_append(crc, bytes);
            io::Result::Ok(())
        };
        append(MAGIC)?;
        for section in sections {
            append(&(section.len() as u64).to_be_bytes())?;
            append(section)?;
        }
        file.write_all_at(&crc.to_be_bytes(), position)?;
        file.sync()
    });
    written.inspect_err(|_| drop(storage.remove_file(staged)))
}

fn check_space(node: &Node, bytes: u64) -> io::Result<()> {
    // If the free space is unknown, try anyway. The write itself fails on a full volume.
    let Ok(space) = node.replicas.storage().space(node.replicas.directories().metadata_dir()) else { return Ok(()) };
    let left = space.usable_bytes.saturating_sub(Volume::of(space, node.config.logs.margin_bytes).resume_bytes());
    if bytes <= left {
        return Ok(());
    }
    Err(io::Error::new(
        io::ErrorKind::StorageFull,
        format!("it needs {bytes} bytes of disk space, but only {left} are available"),
    ))
}

/// Renames the temporary file to `path`. After an error, the previous file is unchanged.
pub(crate) fn publish(node: &Node, staged: &Path, path: &Path) -> io::Result<()> {
    let storage = node.replicas.storage();
    storage.rename(staged, path)?;
    if let Err(error) = storage.sync_dir(node.replicas.directories().metadata_dir()) {
        tracing::warn!(
            "Cannot sync the directory of {}: {error}. The file is usable, but may not survive a power failure. Check \
             the disk.",
            path.display()
        );
    }
    Ok(())
}

/// Reads the metadata and the sections that [`write()`] has stored.
pub(super) fn read(node: &Node, path: &Path) -> io::Result<(MetadataImage, Vec<Bytes>)> {
    let bytes = Bytes::from(node.replicas.storage().read(path)?);
    let is_intact = |(body, crc): &(&[u8], &[u8; CRC_BYTES])| crc32c::crc32c(body) == u32::from_be_bytes(**crc);
    let (body, _) = bytes.split_last_chunk().filter(is_intact).ok_or_else(|| corrupt("it is incomplete or corrupt"))?;
    let body = body.strip_prefix(MAGIC).ok_or_else(|| corrupt("it has the format of another release"))?;
    let mut sections = split(bytes.slice(MAGIC.len()..MAGIC.len() + body.len()))?.into_iter();
    if sections.next().is_none_or(|named| named != owner(node).as_bytes()) {
        return Err(corrupt(format!("it was not written by {}", owner(node))));
    }
    Ok((decode(sections.next().unwrap_or_default())?, sections.collect()))
}

pub(super) fn corrupt(why: impl ToString) -> io::Error {
    io::Error::new(io::ErrorKind::InvalidData, why.to_string())
}

fn split(mut bytes: Bytes) -> io::Result<Vec<Bytes>> {
    let mut sections = Vec::new();
    while bytes.has_remaining() {
        let length = bytes.try_get_u64().ok().and_then(|length| usize::try_from(length).ok());
        let length = length.filter(|length| *length <= bytes.len()).ok_or_else(|| corrupt("a length is wrong"))?;
        sections.push(bytes.split_to(length));
    }
    Ok(sections)
}

fn encode(image: &MetadataImage) -> io::Result<Vec<u8>> {
    let mut bytes = Vec::new();
    for versioned in image.to_records() {
        let frame = versioned.record.encode_frame(versioned.version).map_err(corrupt)?;
        bytes.put_u64(frame.len() as u64);
        bytes.put_slice(&frame);
    }
    Ok(bytes)
}

fn decode(bytes: Bytes) -> io::Result<MetadataImage> {
    let mut image = MetadataImage::empty();
    let mut changes = Changes::default();
    for frame in split(bytes)? {
        let (record, _) = MetadataRecord::decode_frame(&frame).map_err(corrupt)?;
        image.apply(&record, 0, &mut changes).map_err(corrupt)?;
    }
    Ok(image)
}
