//! Checks that the tests and files named in `docs/` exist.

use std::collections::BTreeSet;
use std::path::{Path, PathBuf};

fn root() -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR")).join("..")
}

fn page(name: &str) -> String {
    std::fs::read_to_string(root().join("docs").join(name)).unwrap()
}

fn sources(dir: &Path, out: &mut Vec<PathBuf>) {
    for entry in std::fs::read_dir(dir).unwrap() {
        let path = entry.unwrap().path();
        if path.is_dir() {
            sources(&path, out);
        } else {
            out.push(path);
        }
    }
}

/// Returns the text of all code spans in a page.
fn quoted(page: &str) -> BTreeSet<&str> {
    page.split('`').skip(1).step_by(2).collect()
}

#[test]
fn every_test_that_shows_a_promise_exists() {
    let mut files = Vec::new();
    sources(&root().join("src"), &mut files);
    sources(&root().join("tests"), &mut files);
    let code: String = files.iter().filter_map(|path| std::fs::read_to_string(path).ok()).collect();
    let page = page("dev/testing.md");
    // Settings and file names have fewer underscores than test names. Code blocks have spaces, and variables have
    // capitals.
    let is_test =
        |name: &&str| name.matches('_').count() >= 4 && !name.contains(|c: char| c.is_whitespace() || c.is_uppercase());
    let tests: Vec<&str> = quoted(&page).into_iter().filter(is_test).collect();
    assert!(tests.len() > 8, "{tests:?}");
    let after_attributes = code.split("#[test]\n").filter_map(|rest| rest.trim_start().strip_prefix("fn "));
    let defined: BTreeSet<&str> = after_attributes.filter_map(|rest| rest.split('(').next()).collect();
    for name in tests {
        assert!(defined.contains(name), "{name}");
    }
}

#[test]
fn every_path_on_the_map_is_a_real_path() {
    let page = page("dev/architecture.md") + &page("dev/corruption.md");
    let is_path = |name: &&str| name.contains('/') && !name.contains([' ', '!']);
    let paths: Vec<&str> = quoted(&page).into_iter().filter(is_path).collect();
    assert!(paths.len() > 100, "{paths:?}");
    let missing: Vec<&str> = paths.into_iter().filter(|path| !root().join(path).exists()).collect();
    assert!(missing.is_empty(), "{missing:?}");
}

#[test]
fn every_file_in_the_guide_exists() {
    let mut files = Vec::new();
    sources(&root().join("src"), &mut files);
    sources(&root().join("tests"), &mut files);
    let files: Vec<String> = files.iter().map(|path| path.to_string_lossy().into_owned()).collect();
    let page = page("dev/how-to-add.md");
    for name in quoted(&page).into_iter().filter(|name| name.ends_with(".rs") && !name.contains('<')) {
        assert!(files.iter().any(|file| file.replace("/src/", "/").ends_with(&format!("/{name}"))), "{name}");
    }
    for name in quoted(&page).into_iter().filter(|name| name.ends_with('/') && !name.contains(' ')) {
        assert!(files.iter().any(|file| file.contains(&format!("/{name}"))) || root().join(name).is_dir(), "{name}");
    }
}
