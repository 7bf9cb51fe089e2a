//! Connects `mask` to the copy: gives each topic its masks and the secret, passes on each record with its schemas, and
//! prints the result.

use super::directory::Directory;
use super::error::{CopyError, Result};
use super::leaks::{self, Originals};
use super::mask::{self, Encoding, MaskError, Masked, Masker, Part, Replaced, Report};
use super::options::{Extras, Options, TopicPattern};
use super::progress::{clear_line, note};
use super::schemas::{framing, is_plausible};
use crate::console::schemas::Schema;
use crate::doctor::text::printable;
use ottla_client::Error;
use ottla_client::consumer::ConsumerRecord;
use ottla_record::schema_id::{Framing, Side};
use std::collections::BTreeMap;
use std::fs::File;
use std::io::{self, Read};
use std::path::Path;

const SECRET_BYTES_MAX: u64 = 64 << 10;
/// With more topics, only totals are printed, and the counts for each topic go to [`COUNTS_FILE`].
const PRINTED_TOPICS_MAX: usize = 20;
const COUNTS_FILE: &str = "masking.txt";

/// One `--mask` or `--mask-in`.
struct Mask {
    topics: Option<TopicPattern>,
    field: String,
}

impl Mask {
    fn applies_to(&self, topic: &str) -> Result<bool> {
        let Some(topics) = &self.topics else { return Ok(true) };
        Ok(topics.pattern.matches(topic).map_err(|why| Error::kafka(why.to_string()))?)
    }

    fn option(&self) -> String {
        match &self.topics {
            Some(topics) => format!("--mask-in {} {}", topics.text, self.field),
            None => format!("--mask {}", self.field),
        }
    }
}

pub struct Masking {
    masks: Vec<Mask>,
    secret: Vec<u8>,
    has_registry: bool,
    topics: BTreeMap<String, Masker>,
    originals: Originals,
}

impl Masking {
    pub fn of(options: &Options, extras: &Extras) -> Result<Option<Masking>> {
        let global = options.masks.iter().cloned().map(|field| Mask { topics: None, field });
        let scoped = extras.topic_masks.iter().cloned().map(|(topics, field)| Mask { topics: Some(topics), field });
        let masks = Vec::from_iter(global.chain(scoped));
        if masks.is_empty() {
            return Ok(None);
        }
        let secret = match &options.mask_key_file {
            Some(path) => read_secret(path).map_err(|cause| CopyError::MaskKey { path: path.clone(), cause })?,
            None => ottla_security::random::<32>().to_vec(),
        };
        // Mistakes in the options are reported before connecting.
        Masker::new(&Vec::from_iter(masks.iter().map(|it| &it.field)), &secret).map_err(CopyError::Mask)?;
        let has_registry = options.schema_registry.is_some();
        Ok(Some(Masking { masks, secret, has_registry, topics: BTreeMap::new(), originals: Originals::default() }))
    }

    /// Gives each topic its masks. Fails if a mask applies to none.
    pub fn plan<'a>(&mut self, topics: impl Iterator<Item = &'a str>) -> Result<()> {
        for topic in topics {
            let mut fields = Vec::new();
            for mask in &self.masks {
                fields.extend(mask.applies_to(topic)?.then_some(&mask.field));
            }
            self.topics.insert(topic.to_owned(), Masker::new(&fields, &self.secret).map_err(CopyError::Mask)?);
        }
        match self.masks.iter().find(|mask| self.counts(mask).next().is_none()) {
            Some(mask) => Err(CopyError::Mask(MaskError::NoTopic(mask.option()))),
            None => Ok(()),
        }
    }

    /// Masks a record of a planned topic, given the schemas of its key and its value. Returns `None` if no mask applies
    /// to the topic.
    pub fn record(
        &mut self,
        record: &ConsumerRecord<'_>,
        [of_key, of_value]: [Option<(&Schema, Framing<'_>)>; 2],
        headers: &[(&[u8], Option<&[u8]>)],
    ) -> Result<Option<Masked>> {
        let ConsumerRecord { partition, offset, fields, .. } = *record;
        let masker = self.topics.get_mut(&partition.topic).expect("only planned topics are written");
        masker.tally.records += 1;
        if masker.tally.matches.is_empty() {
            return Ok(None);
        }
        let failed = |cause: MaskError| {
            let advice = cause.advice(&partition.topic, self.has_registry);
            CopyError::MaskRecord { partition: partition.clone(), offset, cause: Box::new(cause), advice }
        };
        if let Some(unknown) = framing(Side::Key, &fields).filter(|it| of_key.is_none() && is_plausible(it)) {
            if fields.key.is_some_and(|key| mask::may_be_long(key, unknown.prefix_bytes)) {
                masker.tally.numeric_keys += 1;
            } else if masker.searches_keys() {
                // The masker would pass such a key on as plain bytes, with its fields in the clear.
                return Err(failed(MaskError::UnknownKeySchema));
            }
        }
        let key = fields.key.map(|bytes| Part { bytes, encoding: of_key.map(encoding) });
        let value = fields.value.map(|bytes| Part { bytes, encoding: of_value.map(encoding) });
        let masked = masker.record(key, value, headers).map_err(failed)?;
        for Replaced { mask, field, original, replacement } in &masked.replaced {
            self.originals.add(leaks::Masked { mask, field, original, replacement });
        }
        Ok(Some(masked))
    }

    pub fn originals(&self) -> &Originals {
        &self.originals
    }

    /// Prints the counts and warnings. Fails if a field or header has occurred in no record, which suggests a typo.
    pub fn finish(&self, dir: &mut Directory) -> Result<()> {
        let report = Report(self.topics.iter().map(|(topic, masker)| (topic.as_str(), &masker.tally)).collect());
        let is_unmatched = |it: &&Mask| it.field != mask::KEY && self.counts(it).all(|count| count == 0);
        let unmatched = Vec::from_iter(self.masks.iter().filter(is_unmatched));
        if !unmatched.is_empty() {
            report.warnings().iter().for_each(|warning| note(warning));
            let has_wildcards = unmatched.iter().any(|it| it.field.contains([',', '$', '*', '[']));
            let options = unmatched.into_iter().map(Mask::option).collect();
            return Err(CopyError::Mask(MaskError::Unmatched { options, has_wildcards }));
        }
        print_counts(&report, dir)?;
        report.misses().iter().chain(&report.warnings()).for_each(|warning| note(warning));
        let is_settled = |tally: &mask::Tally| self.has_registry && tally.matches.contains_key(mask::KEY);
        if let Some(topics) = report.named(|tally| tally.numeric_keys > 0 && !is_settled(tally)) {
            let advice = if self.has_registry { "mask them with @key" } else { "use --schema-registry" };
            note(&format!(
                "In {topics}, 8-byte keys that begin like a schema id were taken for numbers, and not searched for \
                 fields. If they do have a schema, {advice}."
            ));
        }
        Ok(())
    }

    /// Returns the number of matching records in each topic of `mask`.
    fn counts(&self, mask: &Mask) -> impl Iterator<Item = u64> {
        let topics = self.topics.iter().filter(|(topic, _)| matches!(mask.applies_to(topic), Ok(true)));
        topics.filter_map(|(_, masker)| masker.tally.matches.get(&mask.field).copied())
    }
}

fn print_counts(report: &Report<'_>, dir: &mut Directory) -> Result<()> {
    let mut lines = report.topics();
    clear_line();
    if lines.len() > PRINTED_TOPICS_MAX {
        dir.write(COUNTS_FILE, &(lines.join("\n") + "\n"))?;
        lines = report.totals();
        outln!("Masked (for each topic, see {COUNTS_FILE} in the copy):");
    } else {
        outln!("Masked:");
    }
    for line in lines {
        outln!("  {}", printable(&line));
    }
    Ok(())
}

fn encoding<'a>((schema, framing): (&'a Schema, Framing<'a>)) -> Encoding<'a> {
    let schema = match schema {
        Schema::Avro(schema) => mask::Schema::Avro(schema),
        Schema::Protobuf(schema) => mask::Schema::Protobuf(schema),
        Schema::Json(schema) => mask::Schema::Json(schema),
    };
    Encoding { schema, prefix_bytes: framing.prefix_bytes, header_indexes: framing.indexes }
}

fn read_secret(path: &Path) -> io::Result<Vec<u8>> {
    let mut secret = Vec::new();
    if File::open(path)?.take(SECRET_BYTES_MAX + 1).read_to_end(&mut secret)? as u64 > SECRET_BYTES_MAX {
        return Err(io::Error::other(format!("it has more than {SECRET_BYTES_MAX} bytes")));
    }
    // An editor may add or convert the final line break, which must not change the pseudonyms.
    Ok(secret.trim_ascii_end().to_vec())
}
