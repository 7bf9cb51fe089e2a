//! Checks that the values which `--mask` replaced are not readable elsewhere in the copy.
//!
//! `originals` remembers them during the copy, by their `kind`. A value may be readable before it is first masked, so
//! the finished files are read again: on all cores, `scan` walks their fields and `search` finds the values. `evidence`
//! rules out chance, and `report` words the result.
//!
//! Invariants
//! - Only hashes of the values are kept, and only in memory.
//! - No message contains a masked value, not even one that is used as a name.
//! - A check that is partial says so, and one without findings says nothing: it cannot prove that nothing is readable.
//!
//! The search covers keys, values, headers and field names. It ignores letter case, undoes the escapes of JSON, URLs
//! and SQL, and decodes a field that is entirely base64.

mod evidence;
mod kind;
mod originals;
mod report;
mod scan;
mod search;
#[cfg(test)]
mod tests;

pub(super) use originals::Originals;
pub(super) use report::Problem;

use super::catalog::{Version, VersionKey};
use super::directory::Directory;
use super::error::{CopyError, Result};
use super::groups::Groups;
use super::pool;
use super::progress::note;
use super::schemas::Resolved;
use super::withheld::Content;
use evidence::{Finding, TopicEvidence};
use report::{Leak, Report};
use scan::is_certain;
use std::io::{self, BufRead, BufReader, Read};

/// The size of one job of the pool, before it is extended to the end of a line.
const BLOCK_BYTES: u64 = 128 << 10;

pub(super) struct TopicFiles {
    pub topic: String,
    pub files: Vec<String>,
    pub schemas: Resolved,
}

/// A copy that is complete except for `seed.yaml`.
pub(super) struct Contents<'a> {
    pub dir: &'a Directory,
    pub topics: &'a [TopicFiles],
    pub groups: &'a Groups,
    pub versions: &'a [(&'a VersionKey, &'a Version)],
}

/// Returns the lines to print, and why the copy must fail. `allowed` are the values of `--allow-readable`.
pub(super) async fn check(
    originals: &Originals,
    contents: Contents<'_>,
    allowed: &[String],
) -> Result<(Vec<String>, Option<Problem>)> {
    let mut report = Report::new(allowed);
    if !originals.is_empty() {
        note("Searching the copy for the masked values.");
        for topic in contents.topics {
            for finding in search_topic(originals, contents.dir, topic).await? {
                report.add(Leak::in_records(&topic.topic, &finding));
            }
        }
        let reveals = |text: &str| is_certain(originals, |search| search.value(text));
        let groups = contents.groups.iter();
        let groups = groups.filter(|(name, offsets)| reveals(name) || offsets.values().any(|it| reveals(&it.metadata)));
        let schemas = contents.versions.iter().filter(|(_, it)| reveals(&it.entry.to_string())).map(|(_, it)| it.id);
        let leaks = [Leak::in_groups(groups.count()), Leak::in_schemas(&Vec::from_iter(schemas))];
        leaks.into_iter().flatten().for_each(|leak| report.add(leak));
    }
    let problem = report.problem(originals);
    Ok((report.lines(originals), problem))
}

async fn search_topic(originals: &Originals, dir: &Directory, topic: &TopicFiles) -> Result<Vec<Finding>> {
    let (mut evidence, mut threads) = (TopicEvidence::default(), vec![(); pool::threads()]);
    for file in &topic.files {
        let failed = |cause| CopyError::Check { path: dir.root().join(file), cause };
        let mut reader = BufReader::new(dir.content(file));
        while !reader.fill_buf().map_err(failed)?.is_empty() {
            let scan = |_: &mut (), block: Vec<u8>| scan::lines(originals, &topic.schemas, &block);
            let blocks = read_blocks(&mut reader, pool::step_bytes(threads.len())).map_err(failed)?;
            pool::map(&mut threads, blocks, scan, |clues| {
                evidence.add(clues.map_err(failed)?);
                Ok(())
            })?;
            tokio::task::yield_now().await;
        }
    }
    Ok(evidence.findings(originals))
}

/// Each block consists of complete lines.
fn read_blocks(reader: &mut BufReader<Content>, step_bytes: usize) -> io::Result<Vec<Vec<u8>>> {
    let (mut blocks, mut bytes) = (Vec::new(), 0);
    while bytes < step_bytes && !reader.fill_buf()?.is_empty() {
        let mut block = Vec::with_capacity(BLOCK_BYTES as usize + reader.capacity());
        reader.by_ref().take(BLOCK_BYTES).read_to_end(&mut block)?;
        reader.read_until(b'\n', &mut block)?;
        bytes += block.len();
        blocks.push(block);
    }
    Ok(blocks)
}
