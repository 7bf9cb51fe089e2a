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
        let Fields { prefix, main, .. } = Fields::of(segment)?;
        let (prefix, main) = (prefix.as_ref().unwrap_or(&self.prefix), main.unwrap_or_else(|| main_part(segment)));
        Ok(Path::parse(format!("{}{prefix}{main}.{suffix}", self.root))?)
    }

    /// Returns the path of an object that belongs to no segment.
    pub(crate) fn under_prefix(&self, name: &str) -> Result<Path> {
        Ok(Path::parse(format!("{}{}{name}", self.root, self.prefix))?)
    }

    /// Returns the custom metadata of a segment whose objects have `size` bytes together.
    pub(crate) fn custom_metadata(&self, segment: &RemoteSegment, size: u64) -> Result<Option<Bytes>> {
        let [has_size, has_prefix, has_main] = self.included;
        let fields = Fields {
            size: has_size.then_some(size.cast_signed()),
            prefix: has_prefix.then(|| self.prefix.clone()),
            main: has_main.then(|| main_part(segment)),
        };
        self.included.contains(&true).then(|| fields.encode()).transpose()
    }
}

/// Returns custom metadata that names the objects of `segment`, whichever topic's record has it.
pub(crate) fn locating_metadata(segment: &RemoteSegment) -> Result<Bytes> {
    let mut fields = Fields::of(segment)?;
    fields.main.get_or_insert_with(|| main_part(segment));
    fields.encode()
}

/// The values of [`FIELDS`].
#[derive(Default)]
struct Fields {
    size: Option<i64>,
    prefix: Option<String>,
    main: Option<String>,
}

impl Fields {
    fn of(segment: &RemoteSegment) -> Result<Fields> {
        let mut fields = Fields::default();
        if let Some(custom) = segment.custom_metadata.as_deref().filter(|custom| !custom.is_empty()) {
            Reader::new(custom).get_tags(|tag, field| {
                match tag {
                    0 => fields.size = Some(field.get_varlong()?),
                    1 => fields.prefix = Some(field.get_text(FLEXIBLE)?),
                    2 => fields.main = Some(field.get_text(FLEXIBLE)?),
                    _ => return Ok(false),
                }
                Ok(true)
            })?;
        }
        Ok(fields)
    }

    fn encode(&self) -> Result<Bytes> {
        let mut tags = Tags::default();
        tags.put(0, self.size.is_some(), |out| {
            out.put_varlong(self.size.unwrap_or_default());
            Ok(())
        })?;
        for (tag, text) in [(1, &self.prefix), (2, &self.main)] {
            tags.put(tag, text.is_some(), |out| out.put_text(FLEXIBLE, text.as_deref().unwrap_or_default()))?;
        }
        let mut out = BytesMut::new();
        tags.write(&mut out);
        Ok(out.freeze())
    }
}

fn main_part(segment: &RemoteSegment) -> String {
    let key = &segment.key;
    let topic_id = uuid_to_text(key.topic_id);
    let id = uuid_to_text(key.id);
    format!("{}-{topic_id}/{}/{:020}-{id}", key.topic, key.partition, segment.offsets.start)
}
