//! The broker names requests and responses through `ottla_protocol::messages` only.
//!
//! When kafka-protocol is missing a version of an API, that module replaces its types by generated ones of the same
//! names. So a handler that imported them directly would keep the old versions.

use std::path::Path;

/// The Produce and Fetch handlers are exempt, because their own encoders change with each new version anyway.
const EXEMPT: [&str; 4] = ["handlers/produce.rs", "handlers/produce", "handlers/fetch.rs", "handlers/fetch"];

/// The files below `path` whose code, without its tests, has `text`.
fn files_with(text: &str, path: &Path) -> Vec<String> {
    if EXEMPT.iter().any(|exempt| path.ends_with(exempt)) || path.ends_with("tests.rs") {
        return Vec::new();
    }
    if path.is_dir() {
        return std::fs::read_dir(path).unwrap().flat_map(|entry| files_with(text, &entry.unwrap().path())).collect();
    }
    let code = std::fs::read_to_string(path).unwrap();
    let product = code.split("#[cfg(test)]\nmod tests {").next().unwrap();
    product.contains(text).then(|| path.display().to_string()).into_iter().collect()
}

#[test]
fn the_broker_takes_its_messages_from_one_place() {
    let root = Path::new(env!("CARGO_MANIFEST_DIR")).join("../src");
    let in_broker = |text| ["broker/src", "server/src"].map(|folder| files_with(text, &root.join(folder))).concat();
    assert!(in_broker("ottla_protocol::messages").len() > 50);
    let wrong = in_broker("kafka_protocol::messages");
    assert!(wrong.is_empty(), "import from ottla_protocol::messages instead: {wrong:#?}");
}
