//! Reads and validates the offsets of a topic with `keep_offsets`: those of its records, and each log's start and end.

use crate::error::{FieldError, LoadError};
use crate::yaml::Fields;
use ottla_storage::log::MAX_OFFSET;
use std::collections::BTreeMap;
use std::ops::Range;

/// The number of offsets from a log's start to its end. It is limited because every 2^31 of them need a segment.
const SPAN_MAX: i64 = 1 << 40;

#[derive(Clone, Debug, Default)]
pub struct KeptOffsets(BTreeMap<i32, Bounds>);

#[derive(Clone, Debug, Default)]
struct Bounds {
    /// The declared log start offset, or else the offset of the first record.
    start: Option<i64>,
    declared_end: Option<i64>,
    last_record: Option<i64>,
}

impl Bounds {
    /// The offsets that the next record may have.
    fn allowed(&self) -> Range<i64> {
        let start = self.start.or(self.declared_end.map(|end| end - SPAN_MAX)).unwrap_or(0).max(0);
        self.last_record.map_or(start, |last| last + 1)..self.declared_end.unwrap_or(end_max(self.start))
    }
}

impl KeptOffsets {
    /// Reads a topic's fields `keep_offsets` and `offsets`. Returns `None` if the topic does not keep its offsets.
    pub fn of(topic: Fields<'_>, partitions: i32) -> Result<Option<KeptOffsets>, LoadError> {
        if !topic.flag("keep_offsets")? {
            return topic.reject(&["offsets"], "`keep_offsets: true`").map(|()| None);
        }
        let mut kept = KeptOffsets::default();
        for value in topic.items("offsets")? {
            let fields = value.fields("an entry of offsets", &["partition", "start", "end"])?;
            let partition = fields.required("partition")?.number("partition", 0, partitions - 1)?;
            let start = fields.get("start").map(|it| it.number("start", 0, MAX_OFFSET)).transpose()?;
            let end = fields.get("end").map(|it| it.number("end", start.unwrap_or(0), end_max(start))).transpose()?;
            if kept.0.insert(partition, Bounds { start, declared_end: end, last_record: None }).is_some() {
                return Err(fields.place.error(FieldError::Duplicate { name: format!("partition {partition}") }));
            }
        }
        Ok(Some(kept))
    }

    /// Reads the offset of the next record.
    pub(crate) fn add(&mut self, record: Fields<'_>, partition: Option<i32>) -> Result<i64, LoadError> {
        let Some((partition, value)) = partition.zip(record.get("offset")) else {
            let needed = "the fields partition and offset in every record";
            return Err(record.place.error(FieldError::Needs { name: "keep_offsets", needed }));
        };
        let offset = value.scalar().and_then(|text| text.parse().ok());
        offset.and_then(|offset| self.accept(partition, offset)).ok_or_else(|| {
            let Range { start, end } = self.0.entry(partition).or_default().allowed();
            let rule = format!("offsets ascend from the start of partition {partition} to its end");
            value.invalid("offset", format_args!("a whole number of at least {start} and below {end}, because {rule}"))
        })
    }

    /// Records the offset of the next record, and returns it if it is allowed.
    pub(crate) fn accept(&mut self, partition: i32, offset: i64) -> Option<i64> {
        let bounds = self.0.entry(partition).or_default();
        let is_allowed = bounds.allowed().contains(&offset);
        if is_allowed {
            bounds.start.get_or_insert(offset);
            bounds.last_record = Some(offset);
        }
        is_allowed.then_some(offset)
    }

    /// Returns the log start and end offsets of the partitions that do not end at 0.
    pub fn into_ranges(self) -> BTreeMap<i32, Range<i64>> {
        let range = |(partition, bounds): (i32, Bounds)| {
            let end = bounds.declared_end.or(bounds.last_record.map(|last| last + 1)).or(bounds.start)?;
            (end > 0).then_some((partition, bounds.start.unwrap_or(end)..end))
        };
        self.0.into_iter().filter_map(range).collect()
    }
}

fn end_max(start: Option<i64>) -> i64 {
    start.map_or(MAX_OFFSET, |start| MAX_OFFSET.min(start.saturating_add(SPAN_MAX)))
}
