//! Reads properties from files (`--command-config`) and from `key=value` arguments.

use std::collections::BTreeMap;
use std::fs::File;
use std::io::{self, Read};

use crate::failure::Exception;
use crate::text_file;

pub type Properties = BTreeMap<String, String>;

/// Bounds the read, because a device such as `/dev/zero` never ends.
const FILE_BYTES_MAX: u64 = 64 << 20;

/// Loads a properties file like Kafka's `Utils.loadProps`.
pub(crate) fn load(path: &str) -> Result<Properties, Exception> {
    let properties = ottla_config::properties::parse_text(&text_of(path)?).map_err(Exception::illegal_argument)?;
    Ok(properties.into_iter().map(|property| (property.key, property.value)).collect())
}

/// Returns the text of a properties file.
pub fn text_of(path: &str) -> Result<String, Exception> {
    ottla_base::text::decode_or_latin1(&read(path)?).map_err(|error| text_file::not_text(path, error))
}

/// Loads the file if a path is given, and otherwise returns no properties.
pub fn load_if(path: Option<&str>) -> Result<Properties, Exception> {
    path.map_or_else(|| Ok(Properties::new()), load)
}

/// Parses pairs like Kafka's `CommandLineUtils.parseKeyValueArgs`. A key without `=` gets an empty value.
pub fn of_pairs(pairs: &[&str]) -> Properties {
    let split = pairs.iter().map(|pair| pair.split_once('=').unwrap_or((pair, "")));
    split.map(|(key, value)| (key.to_owned(), value.to_owned())).collect()
}

/// Reads an entire file, and fails if it exceeds the size limit.
pub(crate) fn read(path: &str) -> Result<Vec<u8>, Exception> {
    let mut bytes = Vec::new();
    let error = match File::open(path).and_then(|file| file.take(FILE_BYTES_MAX + 1).read_to_end(&mut bytes)) {
        Ok(size) if size as u64 <= FILE_BYTES_MAX => return Ok(bytes),
        Ok(_) => io::Error::other(format!("larger than {FILE_BYTES_MAX} bytes")),
        Err(error) => error,
    };
    Err(Exception::of_file(path, &error))
}
