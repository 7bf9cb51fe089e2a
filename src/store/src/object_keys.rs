//! The keys of a segment's objects: `<prefix><topic>-<topic id>/<partition>/<start offset>-<segment id>.<suffix>`. A
//! segment's custom metadata may override the prefix and the main part.

use crate::Result;
use crate::settings::Settings;
use bytes::{Bytes, BytesMut};
use object_store::path::Path;
use ottla_base::ids::uuid_to_text;
use ottla_base::wire::{FLEXIBLE, Reader, Sink, Source, Tags};
use ottla_config::ConfigError;
use ottla_storage::remote_log::RemoteSegment;

pub(crate) const LOG: &str = "log";
pub(crate) const INDEXES: &str = "indexes";
pub(crate) const MANIFEST: &str = "rsm-manifest";

/// The fields of custom metadata, by their tags.
const FIELDS: [&str; 3] = ["REMOTE_SIZE", "OBJECT_PREFIX", "OBJECT_KEY"];

#[derive(Debug)]
pub(crate) struct ObjectKeys {
    /// The root of a directory store, ending with a slash.
    root: String,
    prefix: String,
    /// Which of [`FIELDS`] are written.
    included: [bool; 3],
}

impl ObjectKeys {
    pub(crate) fn new(
        settings: &Settings,
        root: String,
        url_prefix: &str,
    ) -> std::result::Result<ObjectKeys, ConfigError> {
        const FIELDS_KEY: &str = "custom.metadata.fields.include";
        let prefix = format!("{url_prefix}{}", settings.get("key.prefix").unwrap_or_default());
        if prefix.starts_with('/') || Path::parse(format!("{root}{prefix}x")).is_err() {
            return Err(ConfigError(format!(
                "names of remote segments cannot begin with {root}{prefix}: no part between slashes may be empty, \
                 . or .."
            )));
        }
        let listed: Vec<&str> =
            settings.get(FIELDS_KEY).into_iter().flat_map(|list| list.split(',')).map(str::trim).collect();
        if !listed.iter().all(|name| FIELDS.contains(name)) {
            return Err(settings.invalid(FIELDS_KEY, format!("it must be one of {}", FIELDS.join(", "))));
        }
        Ok(ObjectKeys { root, prefix, included: FIELDS.map(|field| listed.contains(&field)) })
    }

    pub(crate) fn of(&self, segment: &RemoteSegment, suffix: &str) -> Result<Path> {
        let mut prefix = self.prefix.clone();
        let mut main = main_part(segment);
        if let Some(custom) = segment.custom_metadata.as_deref().filter(|custom| !custom.is_empty()) {
            Reader::new(custom).get_tags(|tag, field| {
                match tag {
                    1 => prefix = field.get_text(FLEXIBLE)?,
                    2 => main = field.get_text(FLEXIBLE)?,
                    _ => return Ok(false),
                }
                Ok(true)
            })?;
        }
        Ok(Path::parse(format!("{}{prefix}{main}.{suffix}", self.root))?)
    }

    /// Returns the path of an object that belongs to no segment.
    pub(crate) fn under_prefix(&self, name: &str) -> Result<Path> {
        Ok(Path::parse(format!("{}{}{name}", self.root, self.prefix))?)
    }

    /// Returns the custom metadata of a segment whose objects have `size` bytes together.
    pub(crate) fn custom_metadata(&self, segment: &RemoteSegment, size: u64) -> Result<Option<Bytes>> {
        let mut tags = Tags::default();
        for (tag, is_included) in (0u32..).zip(self.included) {
            tags.put(tag, is_included, |out| {
                match tag {
                    0 => out.put_varlong(size.cast_signed()),
                    1 => out.put_text(FLEXIBLE, &self.prefix)?,
                    _ => out.put_text(FLEXIBLE, &main_part(segment))?,
                }
                Ok(())
            })?;
        }
        let mut out = BytesMut::new();
        tags.write(&mut out);
        Ok(self.included.contains(&true).then(|| out.freeze()))
    }
}

fn main_part(segment: &RemoteSegment) -> String {
    let key = &segment.key;
    let topic_id = uuid_to_text(key.topic_id);
    let id = uuid_to_text(key.id);
    format!("{}-{topic_id}/{}/{:020}-{id}", key.topic, key.partition, segment.offsets.start)
}
