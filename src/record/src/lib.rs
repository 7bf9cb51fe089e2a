//! Record batches as they are on the wire and on disk, their compression, and the records that Kafka keeps in its own
//! topics.
//!
//! Modules: [`batch`] (magic 2 batches: read, walk, build, patch, validate), [`compression`] (the four codecs, bounded),
//! [`control`] (control records), [`codec`] and [`generated`] (schemas of the internal topics, of the metadata log, of
//! control records and of the consumer protocol), [`kept_offset`] (Ottla's own record in `__consumer_offsets`),
//! `schema_id` (how a record names its schema in a registry).
//! Everything here is a plain function of its input and runs on whatever thread calls it. A thread keeps its
//! decoders and their buffers for the next batch (`scratch`).
//!
//! Invariant: no byte from the network or the disk can make this crate panic or allocate more than a stated bound.
//! Decoders and the builders that stream reserve their memory from `ottla_base::work_memory`, which may block the thread.

pub mod batch;
// Before `generated`, which uses its macros.
#[macro_use]
pub mod codec;
pub mod compression;
pub mod control;
pub mod generated;
pub mod kept_offset;
pub mod schema_id;
mod scratch;
