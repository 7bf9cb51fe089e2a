//! `kafka-dump-log`: prints the files in a partition's directory. It is read-only and needs no broker.
//!
//! `segment` finds batches, `log` prints them, and `decoders` decodes their keys and values. `schema` converts Kafka's
//! internal records to JSON with the tables in `generated`. `indexes` verifies indexes against their log. `producers`
//! dumps producer snapshots and aborted transactions.
//!
//! Invariant: only one batch of a log is in memory at a time. Custom Java decoders and the decoder for tiered storage
//! are not supported, and are rejected.

mod decoders;
#[allow(unreachable_pub, reason = "generated")]
pub(crate) mod generated;
mod indexes;
mod log;
mod producers;
pub(crate) mod schema;
mod segment;

use crate::failure::{Exception, Outcome};
use crate::generated::DUMP_LOG;
use crate::jdk;
use crate::jopt::Options;
use std::collections::BTreeMap;
use std::path::{Component, MAIN_SEPARATOR_STR, Path, is_separator};

pub(crate) async fn main(args: Vec<String>) -> Outcome {
    let options = Options::parse(&DUMP_LOG, &args)?;
    options.help_or_version()?;
    options.require(&["files"])?;
    let mut findings = Findings::default();
    for path in jdk::split(options.text("files")?, ',').into_iter().map(normalize_path) {
        outln!("Dumping {path}");
        match file_name(&path).rsplit_once('.').unwrap_or_default().1 {
            "log" | "checkpoint" => log::dump(&path, &options, &mut findings)?,
            "index" => indexes::dump_offsets(&path, &options, &mut findings)?,
            "timeindex" => indexes::dump_times(&path, &options, &mut findings)?,
            "snapshot" => producers::dump_snapshot(&path)?,
            "txnindex" => producers::dump_aborted(&path)?,
            _ => errln!("Ignoring unknown file {path}"),
        }
    }
    findings.print();
    Ok(())
}

/// Normalises a path like `java.io.File`: removes repeated and trailing slashes, but keeps dots.
fn normalize_path(path: &str) -> String {
    // A network path on Windows begins with two separators.
    let has_prefix = matches!(Path::new(path).components().next(), Some(Component::Prefix(_)));
    let leading = path.chars().take_while(|c| is_separator(*c)).take(if has_prefix { 2 } else { 1 }).count();
    let parts = path.split(is_separator).filter(|part| !part.is_empty());
    MAIN_SEPARATOR_STR.repeat(leading) + &jdk::join(parts, MAIN_SEPARATOR_STR)
}

fn absolute(path: &str) -> String {
    std::env::current_dir().unwrap_or_default().join(path).display().to_string()
}

fn file_name(path: &str) -> &str {
    path.rsplit(is_separator).next().unwrap_or(path)
}

/// Returns the file name up to its first dot.
fn stem(path: &str) -> &str {
    file_name(path).split('.').next().unwrap_or_default()
}

fn base_offset(path: &str) -> Result<i64, Exception> {
    jdk::number(stem(path))
}

/// The kinds of inconsistency, in the order in which they are reported.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
enum Finding {
    OffsetMismatch,
    TimeMismatch,
    TimeOutOfOrder,
    OffsetNotFound,
    Gap,
}

impl Finding {
    /// Returns the text to print before the file name, before the first number of a pair, and before the second.
    fn texts(self) -> [&'static str; 3] {
        match self {
            Finding::OffsetMismatch => ["Mismatches in :", "  Index offset: ", ", log offset: "],
            Finding::TimeMismatch => ["Found timestamp mismatch in :", "  Index timestamp: ", ", log timestamp: "],
            Finding::TimeOutOfOrder => {
                ["Found out of order timestamp in :", "  Index timestamp: ", ", Previously indexed timestamp: "]
            }
            Finding::OffsetNotFound => {
                ["The following indexed offsets are not found in :", "Indexed offset: ", ", found log offset: "]
            }
            Finding::Gap => ["Non-consecutive offsets in ", "  ", " is followed by "],
        }
    }
}

/// The inconsistencies in each file. They are reported after the last file, and do not affect the exit code.
#[derive(Debug, Default)]
struct Findings(BTreeMap<Finding, Vec<(String, Vec<(i64, i64)>)>>);

impl Findings {
    fn add(&mut self, finding: Finding, path: &str, pair: (i64, i64)) {
        let files = self.0.entry(finding).or_default();
        match files.last_mut().filter(|(last, _)| last == path) {
            Some((_, pairs)) => pairs.push(pair),
            None => files.push((path.to_owned(), vec![pair])),
        }
    }

    fn print(self) {
        for (finding, mut files) in self.0 {
            let [title, first, second] = finding.texts();
            // Reverse the files to match Kafka's order: Java's `computeIfAbsent` puts a new key first in its bucket.
            files.reverse();
            jdk::hash_order(&mut files, |(path, _)| jdk::string_hash(&absolute(path)));
            for (path, pairs) in files {
                errln!("{title}{}", absolute(&path));
                let pairs = match finding {
                    Finding::Gap => BTreeMap::from_iter(pairs).into_iter().collect(),
                    Finding::OffsetMismatch => BTreeMap::from_iter(pairs).into_iter().rev().collect(),
                    _ => pairs,
                };
                pairs.iter().for_each(|(one, other)| errln!("{first}{one}{second}{other}"));
            }
        }
    }
}
