//! The manual's list of what strict mode changes.

use ottla_base::strict::Leniency;
use std::collections::BTreeSet;

/// Leniencies whose code asks `Strictness::is_strict` instead of naming a variant.
const WITHOUT_VARIANT: [&str; 1] = ["share-leader-hint"];

#[test]
fn the_manual_lists_exactly_the_leniencies() {
    let page = std::fs::read_to_string(concat!(env!("CARGO_MANIFEST_DIR"), "/../docs/reference/strict.md")).unwrap();
    let section = page.split("\n## ").find(|section| section.starts_with("What strict mode changes")).unwrap();
    let listed: BTreeSet<_> = section.lines().filter_map(|row| row.strip_prefix("| `")?.split('`').next()).collect();
    assert_eq!(listed, Leniency::ALL.iter().map(|leniency| leniency.name()).chain(WITHOUT_VARIANT).collect());
}
