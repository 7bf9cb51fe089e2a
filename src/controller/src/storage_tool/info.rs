//! The `info` command (`StorageTool.infoCommand`). It lists the log directories, their cluster and node ids, and any
//! problems.

use ottla_disk::Storage;
use ottla_storage::log_dirs::meta_properties::{META_PROPERTIES, MetaProperties};
use std::fmt::Write as _;
use std::path::PathBuf;

/// Appends the report to `out`. Returns false if it found problems.
pub fn info(storage: &dyn Storage, directories: &[PathBuf], out: &mut String) -> bool {
    let mut directories: Vec<&PathBuf> = directories.iter().collect();
    directories.sort();
    directories.dedup();
    let mut found = Vec::new();
    let mut problems = Vec::new();
    let mut first = None::<MetaProperties>;
    for dir in directories {
        let name = dir.display();
        if storage.read_dir(dir).is_err() {
            let what = if storage.exists(dir) { "is not a directory" } else { "does not exist" };
            problems.push(format!("{name} {what}"));
            continue;
        }
        found.push(name.to_string());
        let file = dir.join(META_PROPERTIES);
        if !storage.exists(&file) {
            problems.push(format!("{name} is not formatted."));
            continue;
        }
        let read = storage.read(&file).map_err(|error| error.to_string());
        match read.and_then(|bytes| MetaProperties::parse(&String::from_utf8_lossy(&bytes))) {
            Err(reason) => problems.push(format!("Error loading {}: {reason}", file.display())),
            Ok(properties) => match &first {
                None => first = Some(properties),
                Some(first) if first.cluster_id != properties.cluster_id => {
                    problems.push("Mismatched cluster IDs between storage directories.".to_owned());
                }
                Some(first) if first.node_id != properties.node_id => {
                    problems.push("Mismatched node IDs between storage directories.".to_owned());
                }
                Some(_) => {}
            },
        }
    }
    if first.as_ref().is_some_and(|properties| properties.version == 0) {
        problems.push(
            "The kafka configuration file appears to be for a cluster in KRaft mode, but the directories are formatted \
             for legacy mode."
                .to_owned(),
        );
    }
    let mut list = |heading: String, lines: &[String]| {
        let _ = writeln!(out, "{heading}");
        for line in lines {
            let _ = writeln!(out, "  {line}");
        }
        out.push('\n');
    };
    if !found.is_empty() {
        list(if found.len() == 1 { "Found log directory:" } else { "Found log directories:" }.to_owned(), &found);
    }
    if let Some(first) = first {
        let pairs: Vec<String> = first.to_properties().iter().map(|(key, value)| format!("{key}={value}")).collect();
        list(format!("Found metadata: {{{}}}", pairs.join(", ")), &[]);
    }
    if !problems.is_empty() {
        list(if problems.len() == 1 { "Found problem:" } else { "Found problems:" }.to_owned(), &problems);
    }
    problems.is_empty()
}
