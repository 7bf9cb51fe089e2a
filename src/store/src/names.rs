//! Where the objects of a segment are: `<prefix><topic>-<topic id>/<partition>/<start offset>-<segment id>.<suffix>`, unless its custom
//! metadata says otherwise.

use crate::Result;
use crate::settings::Settings;
use bytes::{Bytes, BytesMut};
use object_store::path::Path;
use ottla_base::config::ConfigError;
use ottla_base::ids::uuid_to_text;
use ottla_base::wire::{FLEXIBLE, Reader, Sink, Source, Tags};
use ottla_storage::remote_log::RemoteSegment;

pub(crate) const LOG: &str = "log";
pub(crate) const INDEXES: &str = "indexes";
pub(crate) const MANIFEST: &str = "rsm-manifest";

/// The fields of custom metadata, by their tags.
const FIELDS: [&str; 3] = ["REMOTE_SIZE", "OBJECT_PREFIX", "OBJECT_KEY"];

#[derive(Debug)]
pub(crate) struct Names {
    /// A store's directory, with a slash at its end.
    root: String,
    prefix: String,
    /// Which of [`FIELDS`] are written.
    noted: [bool; 3],
}

impl Names {
    pub fn new(settings: &Settings, root: String, of_url: &str) -> std::result::Result<Names, ConfigError> {
        const NOTED: &str = "custom.metadata.fields.include";
        let prefix = format!("{of_url}{}", settings.get("key.prefix").unwrap_or_default());
        if prefix.starts_with('/') || Path::parse(format!("{root}{prefix}x")).is_err() {
            return Err(ConfigError(format!(
                "names of remote segments cannot begin with {root}{prefix}: no part between slashes may be empty, . or .."
            )));
        }
        let listed: Vec<&str> =
            settings.get(NOTED).into_iter().flat_map(|list| list.split(',')).map(str::trim).collect();
        if !listed.iter().all(|name| FIELDS.contains(name)) {
            return Err(settings.invalid(NOTED, format!("allowed are {}", FIELDS.join(", "))));
        }
        Ok(Names { root, prefix, noted: FIELDS.map(|field| listed.contains(&field)) })
    }

    pub fn of(&self, segment: &RemoteSegment, suffix: &str) -> Result<Path> {
        let (mut prefix, mut main) = (self.prefix.clone(), main_part(segment));
        if let Some(noted) = segment.custom_metadata.as_deref().filter(|noted| !noted.is_empty()) {
            Reader::new(noted).get_tags(|tag, field| {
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

    /// The path of an object that belongs to no segment.
    pub fn behind_prefix(&self, name: &str) -> Result<Path> {
        Ok(Path::parse(format!("{}{}{name}", self.root, self.prefix))?)
    }

    /// For a segment whose objects have `size` bytes together.
    pub fn custom_metadata(&self, segment: &RemoteSegment, size: u64) -> Result<Option<Bytes>> {
        let mut tags = Tags::default();
        for (tag, is_noted) in (0u32..).zip(self.noted) {
            tags.put(tag, is_noted, |out| {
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
        Ok(self.noted.contains(&true).then(|| out.freeze()))
    }
}

fn main_part(segment: &RemoteSegment) -> String {
    let key = &segment.key;
    let (topic_id, id) = (uuid_to_text(key.topic_id), uuid_to_text(key.id));
    format!("{}-{topic_id}/{}/{:020}-{id}", key.topic, key.partition, segment.offsets.start)
}
