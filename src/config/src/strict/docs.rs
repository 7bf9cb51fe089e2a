//! Renders the table of `docs/reference/strict.md` from the comments of [`Leniency`], and fails if the page differs.
//!
//! `scripts/configuration-page` writes it.

use super::Leniency;
use std::collections::BTreeMap;
use std::fmt::Write;

const BEGIN: &str = "<!-- generated from src/config/src/strict.rs -->\n";
const END: &str = "<!-- /generated -->\n";

#[test]
fn strict_page_equals_the_table() {
    let path = concat!(env!("CARGO_MANIFEST_DIR"), "/../../docs/reference/strict.md");
    let committed = std::fs::read_to_string(path).unwrap();
    let (before, rest) = committed.split_once(BEGIN).expect("strict.md has the opening marker");
    let (_, after) = rest.split_once(END).expect("strict.md has the closing marker");
    let page = format!("{before}{BEGIN}{}{END}{after}", render());
    if std::env::var_os("OTTLA_UPDATE").is_some() {
        std::fs::write(path, &page).unwrap();
    }
    assert!(
        std::fs::read_to_string(path).unwrap() == page,
        "docs/reference/strict.md is stale: run scripts/configuration-page"
    );
}

/// Sorts the rules by name, because readers look up the name that a report has printed.
fn render() -> String {
    let rules: BTreeMap<_, _> = Leniency::ALL.iter().map(|&it| (it.name(), strict_behaviour(it))).collect();
    let mut table = "\n| Rule | With `--strict` |\n|---|---|\n".to_owned();
    for (name, text) in rules {
        // Writing to a String cannot fail.
        let _ = writeln!(table, "| `{name}` | {text} |");
    }
    table + "\n"
}

/// Returns the second paragraph of the variant's comment, as one line.
fn strict_behaviour(leniency: Leniency) -> String {
    let lines: Vec<_> = leniency.doc_lines().iter().map(|line| line.trim()).collect();
    let paragraphs: Vec<_> = lines.split(|line| line.is_empty()).collect();
    assert_eq!(paragraphs.len(), 2, "the comment of {leniency:?} needs two paragraphs");
    paragraphs[1].join(" ")
}
