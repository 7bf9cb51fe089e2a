//! Walks some records of one topic, and collects the clues in each field. Pure.

use super::super::mask::rewrite_encoded;
use super::super::record;
use super::super::schemas::Resolved;
use super::evidence::Clue;
use super::kind::WORD_BYTES_MIN;
use super::originals::Originals;
use super::search::Search;
use ottla_record::schema_id::Side;
use ottla_schema::json;
use ottla_schema::rewrite::{Rewriter, Unreadable};
use ottla_seed_files::simple::{Data, Parser, Simple};
use std::collections::BTreeMap;
use std::io;
use xxhash_rust::xxh3::xxh3_64_with_seed;

/// A field with a longer path counts as its key, value or headers as a whole.
const PATH_BYTES_MAX: usize = 500;
/// Deeper JSON inside strings is searched as text.
const EMBEDDED_MAX: usize = 4;
/// Stands for a name that may be data.
pub(crate) const HIDDEN: &str = "*";

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Part {
    Key,
    Value,
    /// The path begins with the header's name.
    Header,
}

#[derive(Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Field {
    pub part: Part,
    /// Names that are safe to print.
    pub path: Vec<String>,
}

/// What the search has seen in consecutive records.
#[derive(Default)]
pub(super) struct Clues {
    pub records: u64,
    pub fields: Vec<Field>,
    /// Each clue, after the position of its field in `fields` and the number of its record, which counts from 1.
    pub found: Vec<(usize, u64, Clue)>,
}

/// Searches complete lines of a records file, as a seed's loader reads them. `schemas` are those of its topic.
pub(super) fn lines(originals: &Originals, schemas: &Resolved, text: &[u8]) -> io::Result<Clues> {
    let unexpected = || io::Error::other("a line differs from what was written");
    let mut scan = Scan::new(originals);
    let mut parser = Parser::default();
    let mut rest = str::from_utf8(text).map_err(|_| unexpected())?;
    while !rest.is_empty() {
        let (line, length) = parser.record(rest).ok_or_else(unexpected)?;
        scan.record(schemas, line);
        rest = &rest[length..];
    }
    Ok(scan.clues)
}

struct Scan<'a> {
    originals: &'a Originals,
    clues: Clues,
    /// For the hash of each path with clues, the position of its field in `clues`.
    indexes: BTreeMap<u64, usize>,
    /// The part of the record that is being walked.
    part: Part,
    /// The names of the current path, without separators.
    names: String,
    /// Where each name begins in `names`.
    starts: Vec<usize>,
    /// The number of strings around the current value whose text is JSON.
    embedded: usize,
    /// Whether the schema has left bytes of the current key or value unexplained.
    has_skipped: bool,
}

impl Scan<'_> {
    fn new(originals: &Originals) -> Scan<'_> {
        Scan {
            originals,
            clues: Clues::default(),
            indexes: BTreeMap::new(),
            part: Part::Value,
            names: String::new(),
            starts: Vec::new(),
            embedded: 0,
            has_skipped: false,
        }
    }

    fn record(&mut self, schemas: &Resolved, line: Simple<'_>) {
        self.clues.records += 1;
        let headers = Vec::from_iter(line.headers.iter().map(|(name, value)| (name.as_bytes(), value.as_deref())));
        let payloads = [line.key.map(Data::into_bytes), line.value.map(Data::into_bytes)];
        for (side, part) in [(Side::Key, Part::Key), (Side::Value, Part::Value)] {
            let Some(bytes) = &payloads[side as usize] else { continue };
            self.part = part;
            self.has_skipped = false;
            let encoding = record::part(side, bytes, &headers, schemas).encoding;
            let is_decoded = encoding.is_some_and(|it| rewrite_encoded(bytes, it, self).is_ok());
            // A walk that fails does not leave its fields.
            self.names.clear();
            self.starts.clear();
            // A key from `LongSerializer` can fit a schema by chance.
            if !is_decoded || self.has_skipped || bytes.len() == size_of::<i64>() {
                self.any_bytes(bytes);
            }
        }
        self.part = Part::Header;
        for (name, value) in &line.headers {
            self.enter(&[name]);
            self.any_bytes(value.as_deref().unwrap_or_default());
            self.leave();
        }
    }

    fn any_bytes(&mut self, bytes: &[u8]) {
        let is_control = |byte: u8| byte < b' ' && !matches!(byte, b'\t' | b'\n' | b'\r') || byte == 127;
        // Without an early exit, the compiler checks many bytes at once.
        match str::from_utf8(bytes).ok().filter(|_| !bytes.iter().fold(false, |has, byte| has | is_control(*byte))) {
            Some(text) => self.text(text),
            None => self.search(|search| search.binary(bytes)),
        }
    }

    fn text(&mut self, text: &str) {
        if self.embedded <= EMBEDDED_MAX && text.trim_ascii_start().starts_with(['{', '[', '"']) {
            let depth = self.starts.len();
            let bytes = self.names.len();
            self.embedded += 1;
            let is_json = json::rewrite_connect(text.as_bytes(), self).is_ok();
            self.embedded -= 1;
            if is_json {
                return;
            }
            self.starts.truncate(depth);
            self.names.truncate(bytes);
        }
        self.search(|search| search.value(text));
    }

    /// Adds what `run` finds to the clues of the current field.
    fn search(&mut self, run: impl FnOnce(&mut Search<'_>)) {
        let originals = self.originals;
        let mut current = None;
        let found = &mut |clue| {
            let field = *current.get_or_insert_with(|| self.field_index());
            self.clues.found.push((field, self.clues.records, clue));
        };
        run(&mut Search { originals, found });
    }

    fn field_index(&mut self) -> usize {
        let is_short = self.names.len() + self.starts.len() <= PATH_BYTES_MAX;
        let starts = if is_short { &self.starts[..] } else { &[] };
        let ends = starts.iter().skip(1).copied().chain([self.names.len()]);
        let path = starts.iter().zip(ends).map(|(start, end)| &self.names[*start..end]);
        let hash = path.clone().fold(self.part as u64, |hash, name| xxh3_64_with_seed(name.as_bytes(), hash));
        *self.indexes.entry(hash).or_insert_with(|| {
            let path = path.map(|name| shown(self.originals, name).to_owned()).collect();
            self.clues.fields.push(Field { part: self.part, path });
            self.clues.fields.len() - 1
        })
    }
}

/// Returns `name`, unless it may be or contain a masked value.
fn shown<'a>(originals: &Originals, name: &'a str) -> &'a str {
    if originals.may_print(name) && !is_certain(originals, |search| search.text(name)) { name } else { HIDDEN }
}

/// Whether `run` finds a value of which one match is a leak.
pub(crate) fn is_certain(originals: &Originals, run: impl FnOnce(&mut Search<'_>)) -> bool {
    let mut is_found = false;
    run(&mut Search { originals, found: &mut |clue| is_found |= clue == Clue::Certain });
    is_found
}

impl Rewriter for Scan<'_> {
    fn enter(&mut self, names: &[&str]) {
        let name = names.last().copied().unwrap_or_default();
        self.starts.push(self.names.len());
        self.names += name;
        if name.len() >= WORD_BYTES_MIN || !name.is_ascii() {
            self.search(|search| search.name(name));
        }
    }

    fn leave(&mut self) {
        self.names.truncate(self.starts.pop().unwrap_or(0));
    }

    fn only_reads(&self) -> bool {
        true
    }

    fn is_exhaustive(&self) -> bool {
        true
    }

    fn removed(&mut self) {
        self.has_skipped = true;
    }

    fn is_selected(&self) -> bool {
        true
    }

    fn name(&mut self, _: &str) -> Option<String> {
        None
    }

    fn string(&mut self, value: &[u8]) -> Result<Option<Vec<u8>>, Unreadable> {
        match str::from_utf8(value) {
            Ok(text) => self.text(text),
            Err(_) => self.search(|search| search.binary(value)),
        }
        Ok(None)
    }

    fn utf8(&mut self, value: &str) -> Result<Option<Vec<u8>>, Unreadable> {
        self.text(value);
        Ok(None)
    }

    /// `enter` searches it.
    fn map_key(&mut self, _: &[u8]) -> Result<Option<Vec<u8>>, Unreadable> {
        Ok(None)
    }

    fn bytes(&mut self, value: &[u8]) -> Result<Option<Vec<u8>>, Unreadable> {
        self.any_bytes(value);
        Ok(None)
    }

    fn fixed(&mut self, value: &[u8]) -> Vec<u8> {
        self.search(|search| search.binary(value));
        value.to_vec()
    }

    fn number(&mut self, value: &str) -> String {
        self.read_number(value);
        value.to_owned()
    }

    fn read_number(&mut self, value: &str) {
        self.search(|search| search.text(value));
    }

    fn converted(&mut self, value: &str) {
        self.search(|search| search.text(value));
    }

    fn kept(&mut self, value: &str) {
        self.search(|search| search.text(value));
    }

    fn time(&mut self, _: i128) -> u32 {
        0
    }
}
