//! Writes the schema files and the text of `seed.yaml`. Equal data gives equal files.

use super::catalog::{Version, VersionKey};
use super::directory::Directory;
use super::error::Result;
use super::groups::{Found, Groups};
use super::omission::Missing;
use super::options::{Options, Slice};
use super::plan::{Partition, Topic};
use super::registry_settings::RegistrySettings;
use super::settings::{Original, Settings};
use crate::doctor::text::{printable, printable_json};
use ottla_seed_files::truncation::{FIRST_LINE, LAST_LINE, SIZE_PREFIX};
use serde_json::{Value, json};
use std::collections::BTreeMap;

pub(super) fn text(schema_entries: &str, topic_entries: &str, found: &Found, registry: &RegistrySettings) -> String {
    let usage = "# Start a broker with it: ottla --ephemeral --seed seed.yaml";
    let (seeded, source) = (groups("groups", &found.seeded), source_of_cluster(found, registry));
    format!("{FIRST_LINE}\n{usage}\n{schema_entries}{source}topics:\n{topic_entries}{seeded}{LAST_LINE}\n")
}

/// Formats what `ottla restore` needs to know about the original cluster.
fn source_of_cluster(found: &Found, registry: &RegistrySettings) -> String {
    let mut fields = format!("has_all_groups: {}\n", found.has_all);
    fields += &groups("groups", &found.others);
    fields += &groups("share_groups", &found.shared);
    if !registry.by_scope.is_empty() {
        fields += "registry:\n";
        for (scope, config) in &registry.by_scope {
            fields += &format!("  - {{scope: {}, config: {}}}\n", quoted(scope), yaml(&json!(config)));
        }
    }
    let indented = String::from_iter(fields.lines().map(|line| format!("  {line}\n")));
    format!("# Only `ottla restore` reads this.\nsource:\n{indented}")
}

pub(super) fn schemas(
    versions: &[(&VersionKey, &Version)],
    registry: &RegistrySettings,
    dir: &mut Directory,
) -> Result<String> {
    let mut out = String::from(if versions.is_empty() { "" } else { "schema_registry: true\nschemas:\n" });
    let mut files = BTreeMap::new();
    for ((subject, number), Version { id, entry, references, is_deleted }) in versions {
        let (text, schema_type) =
            (entry["schema"].as_str().unwrap_or_default(), entry["schemaType"].as_str().unwrap_or("AVRO"));
        let file: &mut String = files.entry((id, text)).or_default();
        if file.is_empty() {
            let extension = match schema_type {
                "PROTOBUF" => "proto",
                "JSON" => "json",
                _ => "avsc",
            };
            *file = format!("{}.{extension}", dir.stem("schemas", &id.to_string()));
            dir.write(file, text)?;
            // Unlike JSON, a truncated Protobuf file can be valid.
            if schema_type == "PROTOBUF" {
                out += &format!("  {SIZE_PREFIX}{file}: {}\n", text.bytes().filter(u8::is_ascii_graphic).count());
            }
        }
        out += &format!("  - subject: {}\n    id: {id}\n    version: {number}\n", quoted(subject));
        let fields = [
            ("type", schema_type.into()),
            ("file", file.as_str().into()),
            ("guid", entry["guid"].clone()),
            ("deleted", is_deleted.then_some(true).into()),
            ("compatibility", registry.seeded_level(subject).into()),
            ("metadata", entry["metadata"].clone()),
            ("rule_set", entry["ruleSet"].clone()),
        ];
        for (name, value) in fields.iter().filter(|(_, value): &&(_, Value)| !value.is_null()) {
            out += &format!("    {name}: {}\n", yaml(value));
        }
        out += &list(
            "references",
            references.iter().map(|(name, (subject, version))| {
                format!("{{name: {}, subject: {}, version: {version}}}", quoted(name), quoted(subject))
            }),
        );
    }
    Ok(out)
}

pub(super) fn topic(topic: &Topic, settings: &Settings, source: &str, files: &[String], records: usize) -> String {
    let mut out = format!("  - name: {}\n    partitions: {}\n", quoted(&topic.name), topic.partitions.len());
    out.extend(settings.dropped.iter().map(|it| format!("    # Dropped from the source: {}\n", printable(it))));
    if topic.settings.is_assumed {
        out += "    # These settings are assumed, because those of the source could not be read.\n";
    }
    out += "    config:\n";
    out.extend(settings.config.iter().map(|(key, value)| format!("      {key}: {}\n", quoted(value))));
    out += source;
    out += "    raw: true\n    keep_offsets: true\n";
    out += &list(
        "offsets",
        topic.partitions.iter().map(|it| {
            format!("{{partition: {}, start: {}, end: {}}}", it.name.partition, it.slice.start, it.slice.end)
        }),
    );
    out += &format!("    record_count: {records}\n");
    out + &list("records_file", files.iter().map(|it| quoted(it)))
}

/// Returns the options that have left out records of a topic. Precondition: its records have not been moved.
pub(super) fn partial(topic: &Topic, options: &Options) -> Vec<String> {
    let any = |applies: fn(&Partition) -> bool| topic.partitions.iter().any(applies);
    let start = match options.slice {
        Slice::Last(_) if !topic.settings.is_compacted() => "--last".to_owned(),
        Slice::Since(_) if !topic.settings.is_compacted() => "--since".to_owned(),
        _ => format!("--allow-missing {}", Missing::DeletedRecords),
    };
    let causes = [
        (start, any(|it| it.slice.start > it.log.start)),
        ("--until".to_owned(), any(|it| it.until.is_some())),
        ("--partition".to_owned(), any(|it| !it.is_selected)),
        (format!("--allow-missing {}", Missing::OpenTransactions), any(|it| it.has_open_transaction)),
    ];
    causes.into_iter().filter(|(_, applies)| *applies).map(|(name, _)| name).collect()
}

/// Formats what `ottla restore` needs to know about the original topic. `has_accepted_ids` says that the user has
/// named this topic's unknown schema ids in `--allow-missing`.
pub(super) fn source(topic: &Topic, partial: &[String], is_masked: bool, has_accepted_ids: bool) -> String {
    let Original { config, inherited, omitted } = &topic.settings.original;
    let fields = [
        ("replicas", json!(topic.replicas), topic.replicas > 0),
        ("config", json!(config), !topic.settings.is_assumed),
        ("inherited", json!(inherited), !inherited.is_empty()),
        ("omitted", json!(omitted), !omitted.is_empty()),
        ("masked", json!(true), is_masked),
        ("partial", json!(partial), !partial.is_empty()),
        ("has_accepted_ids", json!(true), has_accepted_ids),
    ];
    let lines = fields.iter().filter(|(.., is_needed)| *is_needed);
    format!(
        "    source:\n{}",
        String::from_iter(lines.map(|(name, value, _)| format!("      {name}: {}\n", yaml(value))))
    )
}

fn groups(field: &str, groups: &Groups) -> String {
    let mut out = if groups.is_empty() { String::new() } else { format!("{field}:\n") };
    for (name, offsets) in groups {
        out += &format!("  - name: {}\n", quoted(name));
        out += &list(
            "offsets",
            offsets.iter().map(|(name, it)| {
                let (topic, metadata) = (quoted(&name.topic), quoted(&it.metadata));
                format!(
                    "{{topic: {topic}, partition: {}, offset: {}, metadata: {metadata}}}",
                    name.partition, it.offset
                )
            }),
        );
    }
    out
}

/// Formats a field whose value is a list, or nothing if the list is empty.
fn list(name: &str, items: impl Iterator<Item = String>) -> String {
    let lines = String::from_iter(items.map(|item| format!("      - {item}\n")));
    if lines.is_empty() { lines } else { format!("    {name}:\n{lines}") }
}

fn quoted(text: &str) -> String {
    yaml(&text.into())
}

/// Formats a value as JSON that is also valid YAML, which forbids unprintable characters and surrogate escapes.
fn yaml(value: &Value) -> String {
    let escaped = |c: char| if c.len_utf16() == 1 { printable_json(&c.to_string()) } else { c.to_string() };
    value.to_string().chars().map(escaped).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn names_stay_text() {
        assert_eq!(["null", "a\"\n#b", "é\u{85}"].map(quoted), [r#""null""#, r#""a\"\n#b""#, r#""é\u0085""#]);
    }
}
