//! The records of a declared topic, as blocks in a [`Spool`]. Memory holds only the list of blocks.
//!
//! Records are stored in their declared order, and get their partitions just before they are written. Only then are the
//! schema ids in their keys and the topic's number of partitions known.
//!
//! Sorting takes about 20 MiB of memory, and a second temporary file while the topic is written.

use super::spool::Spool;
use ottla_client::producer::partitioner::partition_of_key;
use ottla_record::compression::{self, Compression, CompressionType};
use ottla_seed_files::entry::Entry;
use std::io;
use std::ops::Range;
use std::sync::{Arc, mpsc};
use std::thread;

/// A block ends with the record that makes it reach this size.
const BLOCK_BYTES: usize = 128 << 10;
/// A larger block is written at once, because each copy of a large record costs memory.
const QUEUED_BLOCK_BYTES_MAX: usize = 4 * BLOCK_BYTES;
const QUEUED_BLOCKS_MAX: usize = 4;
/// Smaller blocks are not worth the setup of a compressor.
const COMPRESSED_BYTES_MIN: usize = 4 << 10;
/// The size of the records that are sorted at once. Each such window adds a block to every partition that occurs in it.
const WINDOW_BYTES: usize = 16 << 20;

/// In the spool, a block ends with a checksum, so that corrupt records are never written to a topic.
#[derive(Clone, Debug)]
struct Block {
    spool: Arc<Spool>,
    position: u64,
    length: u32,
    is_compressed: bool,
}

impl Block {
    /// Moves encoded records into the spool.
    fn write(spool: &Arc<Spool>, records: &mut Vec<u8>) -> io::Result<Block> {
        let mut compressed = Vec::new();
        let is_compressed = records.len() >= COMPRESSED_BYTES_MIN
            && spool.saves_space()
            && compression::compress(Compression::of(CompressionType::Lz4), records, &mut compressed).is_ok();
        let bytes = if is_compressed { &mut compressed } else { &mut *records };
        let sum = checksum(bytes);
        bytes.extend_from_slice(&sum);
        let (position, length) = (spool.append(bytes)?, bytes.len() as u32);
        records.clear();
        Ok(Block { spool: Arc::clone(spool), position, length, is_compressed })
    }

    fn read(&self) -> io::Result<Vec<u8>> {
        let mut bytes = self.spool.read(self.position, self.length as usize)?;
        let (content, _) =
            bytes.split_last_chunk::<4>().filter(|(bytes, sum)| checksum(bytes) == **sum).ok_or_else(corrupt)?;
        if !self.is_compressed {
            bytes.truncate(content.len());
            return Ok(bytes);
        }
        compression::decompress(CompressionType::Lz4, content, u32::MAX as usize).map_err(io::Error::other)
    }
}

fn checksum(bytes: &[u8]) -> [u8; 4] {
    let mut crc = flate2::Crc::new();
    crc.update(bytes);
    crc.sum().to_be_bytes()
}

/// Another thread writes the full blocks, so the error of a write may be returned for a later record, or by `finish`.
#[derive(Debug)]
pub struct BlockWriter {
    spool: Arc<Spool>,
    written: Blocks,
    pending: Vec<u8>,
    /// The partition that all pending records name, if there is one.
    partition: Option<i32>,
    /// Holds the blocks that follow those in `written`.
    queue: Option<Queue>,
}

impl BlockWriter {
    pub fn new(spool: Arc<Spool>) -> BlockWriter {
        BlockWriter { spool, written: Blocks::default(), pending: Vec::new(), partition: None, queue: None }
    }

    pub fn push(&mut self, record: &Entry<'_>) -> io::Result<()> {
        self.partition = record.partition.filter(|_| self.pending.is_empty() || self.partition == record.partition);
        self.written.partition_max = self.written.partition_max.max(record.partition.unwrap_or(0) as usize);
        self.written.records += 1;
        record.encode(&mut self.pending);
        match self.pending.len() {
            ..BLOCK_BYTES => Ok(()),
            BLOCK_BYTES..QUEUED_BLOCK_BYTES_MAX => self.enqueue(),
            _ => self.flush(),
        }
    }

    pub fn finish(mut self) -> io::Result<Blocks> {
        self.flush()?;
        Ok(self.written)
    }

    fn enqueue(&mut self) -> io::Result<()> {
        if self.queue.is_none() {
            self.queue = Queue::start(Arc::clone(&self.spool)).ok();
        }
        let Some(queue) = &self.queue else { return self.flush() };
        self.written.encoded_bytes += self.pending.len();
        let records = std::mem::replace(&mut self.pending, Vec::with_capacity(2 * BLOCK_BYTES));
        // Sending fails only after a write has failed, and `flush` returns that error.
        queue.sender.send((records, self.partition)).or_else(|_| self.flush())
    }

    /// Waits for the queued blocks, and writes the pending records.
    fn flush(&mut self) -> io::Result<()> {
        if let Some(queue) = self.queue.take() {
            self.written.blocks.extend(queue.finish()?);
        }
        if !self.pending.is_empty() {
            self.written.encoded_bytes += self.pending.len();
            self.written.blocks.push((Block::write(&self.spool, &mut self.pending)?, self.partition));
        }
        Ok(())
    }
}

/// A thread that writes blocks while the next records are parsed. It ends at the first error, or when this is dropped.
#[derive(Debug)]
struct Queue {
    sender: mpsc::SyncSender<(Vec<u8>, Option<i32>)>,
    thread: thread::JoinHandle<io::Result<Vec<(Block, Option<i32>)>>>,
}

impl Queue {
    fn start(spool: Arc<Spool>) -> io::Result<Queue> {
        let (sender, receiver) = mpsc::sync_channel(QUEUED_BLOCKS_MAX);
        let write = move |(mut records, partition)| Ok((Block::write(&spool, &mut records)?, partition));
        let thread = thread::Builder::new().name("spool".into()).spawn(|| receiver.into_iter().map(write).collect())?;
        Ok(Queue { sender, thread })
    }

    fn finish(self) -> io::Result<Vec<(Block, Option<i32>)>> {
        drop(self.sender);
        self.thread.join().unwrap_or_else(|panic| std::panic::resume_unwind(panic))
    }
}

#[derive(Debug, Default)]
pub struct Blocks {
    /// Each block has the partition that all its records name, if there is one. Such a block needs no sorting.
    blocks: Vec<(Block, Option<i32>)>,
    records: usize,
    encoded_bytes: usize,
    /// The highest partition that a record names.
    partition_max: usize,
}

impl Blocks {
    pub fn record_count(&self) -> usize {
        self.records
    }

    /// Returns all records in their declared order.
    pub fn all(&self) -> Cursor {
        Cursor::new(self.blocks.iter().map(|(block, _)| block.clone()).collect())
    }

    /// Returns the records of each of `count` partitions. This may read all records, and blocks on the disk.
    pub fn by_partition(&self, count: usize, schema_ids: &[i32]) -> io::Result<Vec<Cursor>> {
        self.sort(count, schema_ids, WINDOW_BYTES)
    }

    /// Returns the function that takes the records in their declared order, and gives each one of `count` partitions.
    pub(super) fn partitioner(&self, count: usize, schema_ids: &[i32]) -> io::Result<impl FnMut(&Entry<'_>) -> usize> {
        if self.partition_max >= count {
            return Err(io::Error::new(io::ErrorKind::InvalidInput, "it has too few partitions"));
        }
        let mut round_robin = (0..count).cycle();
        Ok(move |record: &Entry<'_>| match (record.partition, &record.key) {
            (Some(index), _) => index as usize,
            (None, Some(key)) => partition_of_key(&key.with_schema_id(schema_ids), count),
            (None, None) => round_robin.next().unwrap_or(0),
        })
    }

    fn sort(&self, count: usize, schema_ids: &[i32], window_bytes: usize) -> io::Result<Vec<Cursor>> {
        let mut partition_of = self.partitioner(count, schema_ids)?;
        if self.blocks.is_empty() || count == 1 {
            return Ok((0..count).map(|_| self.all()).collect());
        }
        let mut sorter = Sorter {
            spool: Spool::new(),
            window: Vec::with_capacity(window_bytes.min(self.encoded_bytes)),
            index: Vec::new(),
            partitions: vec![Vec::new(); count],
        };
        for (block, partition) in &self.blocks {
            if let Some(partition) = partition {
                sorter.flush()?;
                sorter.partitions[*partition as usize].push(block.clone());
                continue;
            }
            let bytes = block.read()?;
            if sorter.window.len() + bytes.len() > window_bytes {
                sorter.flush()?;
            }
            sorter.add(&bytes, &mut partition_of)?;
        }
        sorter.flush()?;
        Ok(sorter.partitions.into_iter().map(Cursor::new).collect())
    }
}

struct Sorter {
    spool: Arc<Spool>,
    window: Vec<u8>,
    /// The partition and the position of each record in `window`.
    index: Vec<(u32, Range<u32>)>,
    partitions: Vec<Vec<Block>>,
}

impl Sorter {
    fn add(&mut self, mut records: &[u8], mut partition_of: impl FnMut(&Entry<'_>) -> usize) -> io::Result<()> {
        self.window.extend_from_slice(records);
        while !records.is_empty() {
            let start = self.window.len() - records.len();
            let partition = partition_of(&decode(&mut records)?);
            self.index.push((partition as u32, start as u32..(self.window.len() - records.len()) as u32));
        }
        Ok(())
    }

    fn flush(&mut self) -> io::Result<()> {
        self.index.sort_unstable_by_key(|(partition, range)| (*partition, range.start));
        let mut pending = Vec::new();
        let mut records = self.index.drain(..).peekable();
        while let Some((partition, range)) = records.next() {
            pending.extend_from_slice(&self.window[range.start as usize..range.end as usize]);
            if pending.len() >= BLOCK_BYTES || records.peek().is_none_or(|(next, _)| *next != partition) {
                self.partitions[partition as usize].push(Block::write(&self.spool, &mut pending)?);
            }
        }
        self.window.clear();
        Ok(())
    }
}

/// Reads records in order, with one block in memory.
#[derive(Debug)]
pub struct Cursor {
    blocks: std::vec::IntoIter<Block>,
    bytes: Vec<u8>,
    position: usize,
}

impl Cursor {
    fn new(blocks: Vec<Block>) -> Cursor {
        Cursor { blocks: blocks.into_iter(), bytes: Vec::new(), position: 0 }
    }

    /// Passes records to `accept` until it returns false. That record is the first one of the next call.
    pub fn consume_while(&mut self, accept: &mut dyn FnMut(&Entry<'_>) -> bool) -> io::Result<()> {
        loop {
            if self.position == self.bytes.len() {
                let Some(block) = self.blocks.next() else { return Ok(()) };
                (self.bytes, self.position) = (block.read()?, 0);
            }
            let mut rest = &self.bytes[self.position..];
            if !accept(&decode(&mut rest)?) {
                return Ok(());
            }
            self.position = self.bytes.len() - rest.len();
        }
    }
}

fn decode<'a>(input: &mut &'a [u8]) -> io::Result<Entry<'a>> {
    Entry::decode(input).ok_or_else(corrupt)
}

fn corrupt() -> io::Error {
    io::Error::new(io::ErrorKind::InvalidData, "their temporary file is corrupt")
}

#[cfg(test)]
mod tests {
    use super::*;
    use ottla_seed_files::entry::Field;

    #[test]
    fn a_flipped_bit_in_any_byte_of_a_block_is_detected() {
        let spool = Spool::new();
        for size in [10, COMPRESSED_BYTES_MIN] {
            let block = Block::write(&spool, &mut vec![7; size]).unwrap();
            assert_eq!(block.read().unwrap(), vec![7; size]);
            for at in 0..block.length as usize {
                let mut bytes = spool.read(block.position, block.length as usize).unwrap();
                bytes[at] ^= 1;
                let changed = Block { position: spool.append(&bytes).unwrap(), ..block.clone() };
                assert_eq!(changed.read().unwrap_err().kind(), io::ErrorKind::InvalidData);
            }
        }
    }

    #[test]
    fn blocks_are_compressed_only_while_that_may_avoid_a_file() {
        let spool = Spool::new();
        let write = || Block::write(&spool, &mut vec![7; BLOCK_BYTES]).unwrap();
        let in_memory = write();
        spool.append(&vec![0; 2 << 20]).unwrap();
        let in_file = write();
        assert_eq!((in_memory.is_compressed, in_file.is_compressed), (true, false));
        assert!([in_memory, in_file].iter().all(|block| block.read().unwrap() == vec![7; BLOCK_BYTES]));
    }

    #[test]
    fn a_large_record_is_written_at_once_and_after_the_queued_ones() {
        let sizes = [BLOCK_BYTES, BLOCK_BYTES, 10, QUEUED_BLOCK_BYTES_MAX, BLOCK_BYTES + 1, 20];
        let mut writer = BlockWriter::new(Spool::new());
        let written = sizes.map(|size| {
            let value = Some(Field { schema: None, bytes: vec![0; size].into() });
            writer.push(&Entry { value, ..Entry::default() }).unwrap();
            writer.written.blocks.len()
        });
        assert_eq!(written, [0, 0, 0, 3, 3, 3]);
        let mut found = Vec::new();
        let mut collect = |record: &Entry<'_>| {
            found.push(record.value.as_ref().unwrap().bytes.len());
            true
        };
        writer.finish().unwrap().all().consume_while(&mut collect).unwrap();
        assert_eq!(found, sizes);
    }

    #[test]
    fn sorting_keeps_the_order_of_each_partition_across_windows() {
        let mut writer = BlockWriter::new(Spool::new());
        let (mut expected, mut round_robin) = (vec![Vec::new(); 5], (0..5).cycle());
        for number in 0..2000 {
            let value = Some(Field { schema: None, bytes: vec![0; 1000].into() });
            let mut record = Entry { value, timestamp_ms: Some(number), ..Entry::default() };
            // These records fill several blocks, which need no sorting.
            let partition = if (800..1300).contains(&number) {
                record.partition = Some(3);
                3
            } else if number % 2 == 0 {
                record.key = Some(Field { schema: Some(0), bytes: vec![number as u8].into() });
                partition_of_key(&[0, 0, 0, 0, 42, number as u8], 5)
            } else {
                round_robin.next().unwrap()
            };
            writer.push(&record).unwrap();
            expected[partition].push(number);
        }
        let blocks = writer.finish().unwrap();
        let mut found = vec![Vec::new(); 5];
        for (mut cursor, numbers) in blocks.sort(5, &[42], 3 * BLOCK_BYTES).unwrap().into_iter().zip(&mut found) {
            let mut collect = |record: &Entry<'_>| {
                numbers.push(record.timestamp_ms.unwrap());
                true
            };
            cursor.consume_while(&mut collect).unwrap();
        }
        assert_eq!(found, expected);
        assert_eq!(blocks.by_partition(3, &[42]).unwrap_err().to_string(), "it has too few partitions");
    }
}
