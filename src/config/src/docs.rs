//! Renders docs/reference/keys.md from the table and checks that the committed page equals it.
//!
//! `OTTLA_UPDATE=1 cargo test -p ottla-config configuration_page` (scripts/configuration-page) writes it.

use super::def::{Default, DynamicMode};
use super::layers::{GROUP_WAITS, SAMPLE, WITHOUT_FILE};
use super::*;
use std::collections::BTreeMap;
use std::fmt::Write as _;

const HEAD: &str = "\
# Settings

<!-- Written by scripts/configuration-page from the table in src/config/src. Do not edit. -->

This page lists every setting of Apache Kafka 4.4.0, and five `confluent.*` topic settings for
[schema validation](../run/schema-registry.md#validation-at-the-broker), which Kafka does not have. The others in the tables work as in Kafka,
and those at the end have [no effect](#settings-without-effect). [Configuration](configuration.md) shows how to set them, and lists Ottla's own.
";
const INHERITED: &str = "These can be changed at any time. Where a default names a broker setting, that setting's value applies if it is set.";

/// A heading, the sentence under it, and the settings.
type Section = (&'static str, &'static str, Vec<&'static ConfigDef>);

fn render() -> String {
    let sections = sections();
    let all = Vec::from_iter(sections.iter().flat_map(|(_, _, keys)| keys.iter().copied()));
    let mut page = HEAD.to_owned();
    page.extend(sections.iter().filter_map(table_of_effective));
    page += &list_by_reason("Settings without effect", &all, |effect| match effect {
        Effect::NoMeaning(reason) => Some(reason),
        _ => None,
    });
    page += &list_by_reason("Settings that are not implemented yet", &all, |effect| match effect {
        Effect::NoEffectYet(reason) => Some(reason),
        _ => None,
    });
    page += &list_by_reason("Settings that prevent startup", &all, |effect| match effect {
        Effect::Rejected(_) => Some(super::effect::REJECTION),
        _ => None,
    });
    page
}

fn sections() -> [Section; 7] {
    let broker = |mode: DynamicMode| Vec::from_iter(table::all(Scope::Broker).iter().filter(|def| def.dynamic == mode));
    let topic = table::all(Scope::Topic).iter().chain(&schema_validation::KEYS);
    [
        ("Read-only broker settings", "A change requires a restart.", broker(DynamicMode::ReadOnly)),
        ("Per-broker settings", "These can be changed on a running broker.", broker(DynamicMode::PerBroker)),
        (
            "Cluster-wide settings",
            "These can be changed on a running broker, or for all brokers at once.",
            broker(DynamicMode::ClusterWide),
        ),
        (
            "Replication throttles",
            "These can be set only on running brokers.",
            Vec::from_iter(generated::BROKER_DYNAMIC_ONLY),
        ),
        ("Topic settings", INHERITED, Vec::from_iter(topic)),
        ("Group settings", INHERITED, Vec::from_iter(table::all(Scope::Group))),
        (
            "Client metrics settings",
            "These can be changed at any time.",
            Vec::from_iter(table::all(Scope::ClientMetrics)),
        ),
    ]
}

/// Returns `None` if no setting of the section has an effect.
fn table_of_effective((heading, sentence, keys): &Section) -> Option<String> {
    let rows =
        String::from_iter(keys.iter().filter(|def| matches!(def.effect(), Effect::Effective)).map(|def| row(def)));
    let head = "| setting | default | values |\n|---|---|---|";
    (!rows.is_empty()).then(|| format!("\n## {heading}\n\n{sentence}\n\n{head}\n{rows}"))
}

fn row(def: &ConfigDef) -> String {
    let internal = if def.internal && schema_validation::find(def.name).is_none() { " (internal)" } else { "" };
    let values = format!("{} {}", def.ty.kafka_name().to_lowercase(), def.valid_values.replace('|', "\\|"));
    format!("| `{}`{internal} | {} | {} |\n", def.name, default(def), values.trim_end())
}

/// Lists the settings for which `reason_of` has a reason, with one line for each reason.
fn list_by_reason(heading: &str, keys: &[&ConfigDef], reason_of: fn(Effect) -> Option<&'static str>) -> String {
    let mut by_reason: BTreeMap<&str, Vec<String>> = BTreeMap::new();
    for def in keys {
        if let Some(reason) = reason_of(def.effect()) {
            by_reason.entry(reason).or_default().push(format!("`{}`", def.name));
        }
    }
    let mut lines =
        Vec::from_iter(by_reason.iter().map(|(reason, names)| format!("- {}: {reason}.\n", names.join(", "))));
    lines.sort();
    format!("\n## {heading}\n\n{}", lines.concat())
}

/// Formats the "default" column: Kafka's default, and the built-in value or the broker settings that replace it.
fn default(def: &ConfigDef) -> String {
    let mut text = match def.default {
        Default::Required => "(required)".to_owned(),
        Default::Null => "(none)".to_owned(),
        Default::Text("") => "(empty)".to_owned(),
        Default::Text("9223372036854775807") => "2^63 − 1".to_owned(),
        Default::Text("2147483647") => "2^31 − 1".to_owned(),
        Default::Text(text) => format!("`{text}`"),
    };
    if def.scope == Scope::Broker {
        let development = [SAMPLE, GROUP_WAITS].concat();
        for (values, case) in [(WITHOUT_FILE, "without a file"), (&development[..], "on a development node")] {
            let own = values.iter().find(|(key, _)| *key == def.name).map(|(_, value)| format!("`{value}`"));
            if let Some(value) = own.filter(|value| *value != text) {
                let _ = write!(text, "; {case} {value}");
            }
        }
    } else if !def.synonyms.is_empty() {
        let names: Vec<String> = def.synonyms.iter().map(|synonym| format!("`{}`", synonym.name)).collect();
        // Without the owner, a broker setting of the same name would read as a reference to this row.
        let owner = if def.synonyms[0].name == def.name { "the broker's " } else { "" };
        let _ = write!(text, ", or {owner}{}", names.join(", "));
    }
    text
}

#[test]
fn configuration_page_equals_the_table() {
    let path = concat!(env!("CARGO_MANIFEST_DIR"), "/../../docs/reference/keys.md");
    let page = render();
    if std::env::var_os("OTTLA_UPDATE").is_some() {
        std::fs::write(path, &page).unwrap();
    }
    let committed = std::fs::read_to_string(path).unwrap_or_default();
    assert!(committed == page, "docs/reference/keys.md is stale: run scripts/configuration-page");
}
