//! Checks that the values which `--mask` replaced are not readable elsewhere in the copy.
//!
//! `originals` remembers them during the copy, by their `kind`. A value may be readable before it is first masked, so
//! the finished files are read again: `scan` walks their fields, `search` finds the values, `evidence` rules out chance,
//! and `report` words the result.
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

pub(super) use originals::{Masked, Originals};
pub(super) use report::Problem;

use super::catalog::{Version, VersionKey};
use super::error::{CopyError, Result};
use super::groups::Groups;
use super::progress::note;
use report::{Leak, Report};
use scan::{Scan, is_certain};
use std::fs::File;
use std::io::{self, BufRead, BufReader};
use std::path::Path;

/// Signals are handled after this many bytes.
const STEP_BYTES: usize = 256 << 10;

/// A copy that is complete except for `seed.yaml`.
pub(super) struct Contents<'a> {
    pub root: &'a Path,
    /// Each topic's name and files.
    pub topics: &'a [(String, Vec<String>)],
    pub groups: &'a Groups,
    pub versions: &'a [(&'a VersionKey, &'a Version)],
}

/// Returns the lines to print, and what the last line must warn about. `allowed` are the values of `--allow-readable`.
pub(super) async fn check(
    originals: &Originals,
    contents: Contents<'_>,
    allowed: &[String],
) -> Result<(Vec<String>, Option<Problem>)> {
    let mut report = Report::new(allowed);
    if !originals.is_empty() {
        note("Searching the copy for the masked values.");
        for (topic, files) in contents.topics {
            let mut scan = Scan::new(originals);
            for path in files.iter().map(|file| contents.root.join(file)) {
                read(&path, &mut scan).await.map_err(|cause| CopyError::Check { path, cause })?;
            }
            report.unparsed += scan.unparsed;
            scan.finish().for_each(|finding| report.add(Leak::in_records(topic, &finding)));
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

async fn read(path: &Path, scan: &mut Scan<'_>) -> io::Result<()> {
    let mut reader = BufReader::with_capacity(STEP_BYTES, File::open(path)?);
    let (mut line, mut bytes) = (String::new(), STEP_BYTES);
    while reader.read_line(&mut line)? > 0 {
        scan.line(&line);
        bytes += line.len();
        line.clear();
        if bytes >= STEP_BYTES {
            bytes = 0;
            tokio::task::yield_now().await;
        }
    }
    Ok(())
}
