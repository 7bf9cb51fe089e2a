//! Connects `mask` to the copy: gives each topic its masks and the secret, masks its records on all cores, and
//! words the result. What depends on the order of the records is done by the calling thread.

use super::directory::Directory;
use super::error::{CopyError, Result};
use super::leaks::Originals;
use super::mask::{self, MaskAll, MaskError, Masked, Masker, Names, Report};
use super::options::{Options, TopicPattern};
use super::pool;
use super::progress::note;
use super::record::{MaskedRecord, Record, Run};
use super::schemas::is_plausible;
use super::secret::read_secret;
use crate::doctor::text::{option, printable, quoted};
use crate::words::counted;
use ottla_client::Error;
use ottla_record::schema_id::Side;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

pub(crate) const DETAILS_FILE: &str = "masking.txt";
const KEEP_NAMES: &str = "--keep-names";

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

/// What the command prints about its masks.
#[derive(Default)]
pub(super) struct Summary {
    /// What was masked, and what is still readable.
    pub lines: Vec<String>,
    /// What may need action. It comes last.
    pub warnings: Vec<String>,
}

pub(super) struct Masking {
    masks: Vec<Mask>,
    all: Option<MaskAll>,
    /// The state of `all` for each thread.
    threads: Vec<Option<MaskAll>>,
    /// The maskers of the topics get the secret and the accepted names from this one.
    template: Masker,
    has_registry: bool,
    topics: BTreeMap<String, Masker>,
    /// The values that `masks` have selected. Those that only `all` masks are not searched for.
    originals: Originals,
    /// The first error that masking the name of a field may have caused. It counts only if no names are proposed.
    deferred: Option<CopyError>,
}

impl Masking {
    pub(super) fn of(options: &Options) -> Result<Option<Masking>> {
        let global = options.masks.iter().cloned().map(|field| Mask { topics: None, field });
        let scoped = options.topic_masks.iter().cloned().map(|(topics, field)| Mask { topics: Some(topics), field });
        let masks = Vec::from_iter(global.chain(scoped));
        if masks.is_empty() && !options.mask_all {
            return Ok(None);
        }
        let secret = match &options.mask_key_file {
            Some(path) => read_secret(path).map_err(|cause| CopyError::MaskKey { path: path.clone(), cause })?,
            None => ottla_security::random::<32>().to_vec(),
        };
        // Mistakes in the options are reported before connecting.
        let mut template =
            Masker::new(&Vec::from_iter(masks.iter().map(|it| &it.field)), &secret).map_err(CopyError::Mask)?;
        template.names = Arc::new(Names::new(options.keep_names.as_deref()));
        let has_registry = options.schema_registry.is_some();
        let all = options.mask_all.then(|| MaskAll::new(&options.keep)).transpose().map_err(CopyError::Mask)?;
        let threads = Vec::from_iter((0..pool::threads()).map(|_| all.as_ref().map(MaskAll::fork)));
        let (topics, originals, deferred) = Default::default();
        Ok(Some(Masking { masks, all, threads, template, has_registry, topics, originals, deferred }))
    }

    /// Gives each topic its masks. Fails if a mask applies to none.
    pub(crate) fn plan<'a>(&mut self, topics: impl Iterator<Item = &'a str>) -> Result<()> {
        for topic in topics {
            let mut fields = Vec::new();
            for mask in &self.masks {
                fields.extend(mask.applies_to(topic)?.then_some(&mask.field));
            }
            self.topics.insert(topic.to_owned(), self.template.with_masks(&fields).map_err(CopyError::Mask)?);
        }
        match self.masks.iter().find(|mask| self.counts(mask).next().is_none()) {
            Some(mask) => Err(CopyError::Mask(MaskError::NoTopic(mask.option()))),
            None => Ok(()),
        }
    }

    /// Whether the finished copy is searched for masked values.
    pub(super) fn needs_search(&self) -> bool {
        !self.masks.is_empty()
    }

    pub(super) fn applies_to(&self, topic: &str) -> bool {
        self.all.is_some() || !self.topics[topic].tally.matches.is_empty()
    }

    pub(super) fn set_record_count(&mut self, topic: &str, records: usize) {
        self.topics.get_mut(topic).expect("only planned topics are written").tally.records = records as u64;
    }

    /// The size of the records that one call of `mask` should get.
    pub(super) fn step_bytes(&self) -> usize {
        pool::step_bytes(self.threads.len())
    }

    /// Masks the records, and passes each to `write` in order, after the index of its topic.
    pub(super) fn mask<'r>(
        &mut self,
        runs: Vec<Run<'r>>,
        mut write: impl FnMut(usize, &Record<'_>, &MaskedRecord<'_>) -> Result<()>,
    ) -> Result<()> {
        let jobs = Vec::from_iter(runs.into_iter().map(|run| (self.topics[&run.partition.topic].fork(), run)));
        let has_registry = self.has_registry;
        let work = |all: &mut Option<MaskAll>, (masker, run)| MaskedRun::of(masker, all.as_mut(), run, has_registry);
        pool::map(&mut self.threads, jobs, work, |outcome| {
            let MaskedRun { originals, masked, window_bytes, masker: fork, deferred } = outcome?;
            self.deferred = self.deferred.take().or(deferred);
            let topic = &originals.partition.topic;
            let masker = self.topics.get_mut(topic).expect("only planned topics are written");
            masker.tally.merge(fork.tally);
            fork.replaced.iter().for_each(|replaced| self.originals.add(replaced));
            let (mut headers, mut new_headers) = (Vec::new(), Vec::new());
            for (index, window_bytes) in window_bytes.into_iter().enumerate() {
                let (original, mut record) =
                    (originals.record(index, &mut headers), masked.record(index, &mut new_headers));
                let mut salted = None;
                if let Some(all) = &mut self.all
                    && let Some(key) = original.part(Side::Key)
                {
                    let outcome = all.separate_key(topic, masker, key, record.payloads[0], window_bytes);
                    salted = outcome.map_err(failed(&original, has_registry))?;
                }
                record.payloads[0] = salted.as_deref().or(record.payloads[0]);
                write(originals.topic, &original, &MaskedRecord { record, window_bytes })?;
            }
            Ok(())
        })
    }

    pub(crate) fn originals(&self) -> &Originals {
        &self.originals
    }

    /// Writes the details to the copy. Fails if the user has to choose the names that stay, or if a mask's field or
    /// header has occurred in no record, which suggests a typo.
    pub(super) fn finish(&mut self, dir: &mut Directory) -> Result<Summary> {
        let report = Report(self.topics.iter().map(|(topic, masker)| (topic.as_str(), &masker.tally)).collect());
        if let Some((topics, names)) = report.proposed_names() {
            note(&format!(
                "No registered schema or option declares the names below, which are frequent in {topics}. Remove those \
                 that are data, such as people, and add the option to the command. Its names stay readable, and the \
                 others are masked."
            ));
            note(&format!("  {}", keep_names_option(&names)));
            return Err(CopyError::Mask(MaskError::UndeclaredNames));
        }
        if let Some(error) = self.deferred.take() {
            return Err(error);
        }
        let is_unmatched = |it: &&Mask| it.field != mask::KEY && self.counts(it).all(|count| count == 0);
        let unmatched = Vec::from_iter(self.masks.iter().filter(is_unmatched));
        if !unmatched.is_empty() {
            report.warnings().iter().for_each(|warning| note(warning));
            let has_wildcards = unmatched.iter().any(|it| it.field.contains([',', '$', '*', '[']));
            let options = unmatched.into_iter().map(Mask::option).collect();
            return Err(CopyError::Mask(MaskError::Unmatched { options, has_wildcards }));
        }
        let (mut lines, details, mut warnings) = match &self.all {
            Some(all) => {
                (summary_of_all(&report), report.kept_by_topic(), all.unmatched().map(unmatched_keep).collect())
            }
            None => (summary_of_masks(&report), report.topics(), [report.misses(), self.long_keys(&report)].concat()),
        };
        warnings.extend(report.warnings());
        lines.extend(report.named(|tally| tally.has_masked_names).map(|topics| {
            format!(
                "In {topics}, names in JSON were masked too, because they may be data. If one is a field, \
                 add it to --keep-names."
            )
        }));
        dir.write(DETAILS_FILE, &String::from_iter(details.iter().map(|line| printable(line) + "\n")))?;
        Ok(Summary { lines, warnings })
    }

    fn long_keys(&self, report: &Report<'_>) -> Vec<String> {
        let is_settled = |tally: &mask::Tally| self.has_registry && tally.matches.contains_key(mask::KEY);
        let advice = if self.has_registry { "mask them with @key" } else { "use --schema-registry" };
        Vec::from_iter(report.named(|tally| tally.numeric_keys > 0 && !is_settled(tally)).map(|topics| {
            format!(
                "In {topics}, 8-byte keys that begin like a schema id were taken for numbers, and not searched for \
                 fields. If they do have a schema, {advice}."
            )
        }))
    }

    /// Returns the number of matching records in each topic of `mask`.
    fn counts(&self, mask: &Mask) -> impl Iterator<Item = u64> {
        let topics = self.topics.iter().filter(|(topic, _)| matches!(mask.applies_to(topic), Ok(true)));
        topics.filter_map(|(_, masker)| masker.tally.matches.get(&mask.field).copied())
    }
}

/// What a thread of the pool returns. It has few allocations, because another thread frees them, which is slow.
struct MaskedRun<'a> {
    originals: Run<'a>,
    masked: Run<'a>,
    window_bytes: Vec<usize>,
    /// The tally and the replaced values of this masker cover only this run.
    masker: Masker,
    deferred: Option<CopyError>,
}

impl<'a> MaskedRun<'a> {
    fn of(mut masker: Masker, mut all: Option<&mut MaskAll>, originals: Run<'a>, has_registry: bool) -> Result<Self> {
        let (mut masked, mut window_bytes) = (originals.like(), Vec::with_capacity(originals.len()));
        let (mut headers, mut deferred) = (Vec::new(), None);
        for index in 0..originals.len() {
            let record = originals.record(index, &mut headers);
            let new = match mask_record(&mut masker, all.as_deref_mut(), &record) {
                Err(cause @ (MaskError::Revealed(_) | MaskError::BreaksSchema { .. }))
                    if !masker.tally.candidates.is_empty() =>
                {
                    // The copy fails in any case. It continues without this record's contents, to find all names.
                    deferred.get_or_insert_with(|| failed(&record, has_registry)(cause));
                    Masked { key: None, window_bytes: 0, value: None, headers: vec![None; record.headers.len()] }
                }
                outcome => outcome.map_err(failed(&record, has_registry))?,
            };
            let headers = record.headers.iter().zip(&new.headers).map(|((name, _), it)| (*name, it.as_deref()));
            let payloads = [new.key.as_deref(), new.value.as_deref()];
            masked.push(&Record { payloads, headers: &Vec::from_iter(headers), ..record });
            window_bytes.push(new.window_bytes);
        }
        Ok(MaskedRun { originals, masked, window_bytes, masker, deferred })
    }
}

fn mask_record(
    masker: &mut Masker,
    all: Option<&mut MaskAll>,
    record: &Record<'_>,
) -> std::result::Result<Masked, MaskError> {
    if let Some(unknown) = record.unknown_schema(Side::Key).filter(is_plausible) {
        if record.payloads[0].is_some_and(|key| mask::may_be_long(key, unknown.prefix_bytes)) {
            masker.tally.numeric_keys += 1;
        } else if masker.searches_keys() && all.is_none() {
            // The masker would pass such a key on as plain bytes, with its fields in the clear.
            return Err(MaskError::UnknownKeySchema);
        }
    }
    let [key, value] = record.parts();
    match all {
        Some(all) => all.record(masker, [key, value], record.headers),
        None => masker.record(key, value, record.headers),
    }
}

fn failed(record: &Record<'_>, has_registry: bool) -> impl FnOnce(MaskError) -> CopyError {
    let Record { partition, offset, .. } = *record;
    move |cause| {
        let advice = cause.advice(&partition.topic, has_registry);
        CopyError::MaskRecord { partition: partition.clone(), offset, cause: Box::new(cause), advice }
    }
}

/// A name that begins with a dash needs an option of its own.
fn keep_names_option(names: &BTreeSet<&str>) -> String {
    let (dashed, others): (Vec<&str>, Vec<&str>) = names.iter().partition(|name| name.starts_with('-'));
    let others = String::from_iter(others.into_iter().map(|name| format!(" {}", quoted(name))));
    let dashed = String::from_iter(dashed.into_iter().map(|name| format!(" {}", option(KEEP_NAMES, name))));
    format!("{KEEP_NAMES}{others}{dashed}")
}

fn unmatched_keep(keep: &str) -> String {
    let advice = if keep.contains(',') {
        "Repeat the option for each field"
    } else {
        "Write the path from the root, as in customer.name or @key.id. Names are case-sensitive"
    };
    format!("{} matched nothing. {advice}.", option("--keep", keep))
}

/// Says what `--mask-all` has done with the records of a topic whose schemas are not known.
pub(crate) fn unknown_schemas(topic: &str, records: usize, has_registry: bool) -> String {
    let advice = if has_registry {
        "Check --schema-registry, because the registry does not return those ids"
    } else {
        "Add --schema-registry URL to mask them field by field"
    };
    format!(
        "Topic {topic} seems to have schema ids in {}. Unless kept, those keys or values were masked as a whole, so \
         deserializers cannot read them. {advice}.",
        counted(records, "record")
    )
}

fn summary_of_masks(report: &Report<'_>) -> Vec<String> {
    let mut lines = vec![format!("Masked (for each topic, see {DETAILS_FILE} in the copy):")];
    lines.extend(report.totals().iter().map(|line| format!("  {line}")));
    lines.extend(report.untouched().map(|topics| format!("  nothing in {topics}")));
    lines.push(
        "Every other field was copied unchanged. To hide all fields except those that you name, use --mask-all."
            .to_owned(),
    );
    lines
}

fn summary_of_all(report: &Report<'_>) -> Vec<String> {
    let mut lines = vec!["Masked all keys, values and headers, except as listed here.".to_owned()];
    lines.extend(report.totals().iter().map(|line| format!("  Masked even where kept: {line}")));
    let formless = report.named(|tally| tally.formless > 0);
    lines.extend(formless.map(|topics| format!("  Masked as a whole: the values without known fields in {topics}")));
    lines.push(match report.kept() {
        Some(kept) => format!("  Kept: {kept} (for each topic, see {DETAILS_FILE} in the copy)"),
        None => "  Kept: no field".to_owned(),
    });
    lines.extend(
        report.with_kept_values().map(|topics| format!("  Kept as a whole: the values without fields in {topics}")),
    );
    lines.push(
        "  Also readable: registered schemas, the records' timestamps, and the names of topics, groups, headers and \
         declared fields"
            .to_owned(),
    );
    lines
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_unmatched_list_gets_a_hint_to_repeat_the_option() {
        assert!(unmatched_keep("a,b").ends_with(" matched nothing. Repeat the option for each field."));
        assert!(unmatched_keep("a").starts_with("--keep a matched nothing. Write the path from the root"));
    }

    #[test]
    fn proposed_names_are_one_word_each() {
        // The kind of quotes depends on the system's shell.
        let option = keep_names_option(&BTreeSet::from(["id", "Ann Lee", "$(x)", "--to"])).replace('"', "'");
        assert_eq!(option, "--keep-names '$(x)' 'Ann Lee' id --keep-names=--to");
        // So does whether a comma needs quotes.
        assert_eq!(keep_names_option(&BTreeSet::from(["a,b"])).replace('"', ""), "--keep-names a,b");
    }

    #[test]
    fn records_of_unknown_schemas_are_said_to_be_masked() {
        let [without, with] = [false, true].map(|has_registry| unknown_schemas("t", 2, has_registry));
        assert!(without.contains("masked as a whole") && without.contains("Add --schema-registry"), "{without}");
        assert!(with.contains("masked as a whole") && with.ends_with("does not return those ids."), "{with}");
    }
}
