//! Reads the groups of a seed. Each offset is stored with its topic, because it is committed when that topic is created.

use ottla_config::BrokerConfig;
use ottla_seed_files::error::{FieldError, LoadError};
use ottla_seed_files::fields::{OF_GROUP, OF_GROUP_OFFSET};
use ottla_seed_files::yaml::{Value, hint};
use ottla_server::testing::state::seeds::{CommittedOffset, Topic};

/// The limit of a string in the records of the offsets topic.
const NAME_BYTES_MAX: usize = i16::MAX as usize;

pub(super) fn add(value: &Value, topics: &mut [Topic], config: &BrokerConfig) -> Result<(), LoadError> {
    let fields = value.fields("a group", &OF_GROUP)?;
    let name = fields.required("name")?;
    let group = name.text("name")?;
    if !(1..=NAME_BYTES_MAX).contains(&group.len()) {
        return Err(name.invalid("name", format_args!("text of 1 to {NAME_BYTES_MAX} bytes")));
    }
    fields.items("offsets")?.iter().try_for_each(|offset| add_offset(group, offset, topics, config))
}

fn add_offset(group: &str, value: &Value, topics: &mut [Topic], config: &BrokerConfig) -> Result<(), LoadError> {
    let fields = value.fields("a group's offset", &OF_GROUP_OFFSET)?;
    let named = fields.required("topic")?;
    let name = named.text("topic")?;
    let Some(topic) = topics.iter_mut().find(|topic| topic.name == name) else {
        let hint = hint(name, topics.iter().map(|topic| &*topic.name));
        return Err(named.invalid("topic", format_args!("a topic of this seed{hint}")));
    };
    let partitions = topic.partitions.unwrap_or(config.topics.num_partitions);
    let partition = fields.required("partition")?.number("partition", 0, partitions - 1)?;
    let offset = fields.required("offset")?.number("offset", 0, i64::MAX)?;
    let bytes_max = usize::try_from(config.groups.offset_metadata_bytes_max).unwrap_or(0);
    let metadata = match fields.get("metadata") {
        Some(given) if given.text("metadata")?.len() > bytes_max => {
            return Err(given.invalid("metadata", format_args!("text within offset.metadata.max.bytes={bytes_max}")));
        }
        Some(given) => given.text("metadata")?.to_owned(),
        None => String::new(),
    };
    let offsets = topic.groups.entry(group.to_owned()).or_default();
    if offsets.insert(partition, CommittedOffset { offset, metadata }).is_some() {
        let name = format!("the offset of the group {group:?} in {name}-{partition}");
        return Err(fields.place.error(FieldError::Duplicate { name }));
    }
    Ok(())
}
