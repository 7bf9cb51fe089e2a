//! Checks that the files of the listed folders have no dependency cycles.
//!
//! The test reads paths in the source: `crate::x` and `crate::folder::x`, also where `x` is an item that the folder's
//! `mod.rs` re-exports. A folder within a folder counts as one file, unless it is in [`GROUPS`]. Tests are left out.

use std::collections::{BTreeMap, BTreeSet};
use std::path::Path;

/// The crate, and the folder in its `src/`. A folder that has become free of cycles is added here. An empty name stands
/// for `src/` itself.
const FOLDERS: &[(&str, &str)] = &[
    ("broker", "boot"),
    ("broker", "http"),
    ("broker", "http/controls"),
    ("broker", "http/controls/snapshots"),
    ("broker", "http/metrics"),
    ("broker", "http/schema_registry"),
    ("broker", "http/ui"),
    ("broker", "seed"),
    ("cli", ""),
    ("cli", "cluster"),
    ("cli", "image"),
    ("cli", "image/rpk"),
    ("cli", "run"),
    ("cli", "scripts"),
    ("client", "admin"),
    ("client", "consumer"),
    ("commands", "restore"),
    ("config", ""),
    ("controller", ""),
    ("controller", "storage_tool"),
    ("coordinator", "share_state"),
    ("coordinator", "transaction"),
    ("diagnostics", "activity"),
    ("java", ""),
    ("java", "pattern"),
    ("metadata", "acl"),
    ("metadata", "quota"),
    ("server", "peers"),
    ("server", "quorum"),
    ("server", "limits"),
    ("server", "node"),
    ("server", "remote"),
    ("server", "replica"),
    ("server", "access"),
    ("server", "dispatch"),
    ("server", "network"),
    ("server", "request"),
    ("server", "testing"),
    ("server", "testing/state"),
    ("server", "handlers"),
    ("server", "handlers/support"),
    ("server", "share"),
    ("server", "telemetry"),
    ("storage", "log"),
    ("storage", "log_dirs"),
    ("storage", "log_manager"),
];

/// Folders that only group the files of their parent by subject. Such folders may use each other, so each of their
/// files is checked as a file of the parent.
const GROUPS: &[&str] = &["storage/src/log/integrity", "storage/src/log/recovery", "storage/src/log/repair"];

/// For each file, the files that it uses.
type Uses = BTreeMap<String, BTreeSet<String>>;

fn is_of_name(c: char) -> bool {
    c.is_alphanumeric() || c == '_'
}

/// The text of a file without its comments and its tests. The names of `groups` are removed from its paths.
fn code_of(path: &Path, groups: &[&str]) -> String {
    let text = std::fs::read_to_string(path).unwrap();
    let product = text.split("#[cfg(test)]\nmod tests {").next().unwrap();
    let code = product.lines().map(|line| line.split("//").next().unwrap()).collect::<Vec<_>>().join("\n");
    let parts = code.split_inclusive("::").map(|part| {
        let before = groups.iter().find_map(|group| part.strip_suffix("::")?.strip_suffix(group));
        before.filter(|before| !before.ends_with(is_of_name)).unwrap_or(part)
    });
    parts.collect()
}

/// The first name of each path that `text` begins with: `a` of `a::b`, and `a` and `c` of `{a::{b}, c}`.
fn first_names(text: &str) -> Vec<&str> {
    let mut starts = vec![0];
    if text.starts_with('{') {
        let mut depth = 0;
        for (at, c) in text.char_indices() {
            depth += i32::from(c == '{') - i32::from(c == '}');
            match (depth, c) {
                (0, _) => break,
                (1, '{' | ',') => starts.push(at + 1),
                _ => {}
            }
        }
    }
    let names = starts.into_iter().filter_map(|at| text[at..].trim_start().split(|c| !is_of_name(c)).next());
    names.filter(|name| !name.is_empty()).collect()
}

/// The names that follow `prefix` in the paths that begin with it.
fn names_after<'a>(code: &'a str, prefix: &str) -> Vec<&'a str> {
    let begins_path = |at: usize| !code[..at].ends_with(|c| is_of_name(c) || c == ':');
    let places = code.match_indices(prefix).filter(|(at, _)| begins_path(*at));
    places.flat_map(|(at, _)| first_names(&code[at + prefix.len()..])).collect()
}

/// The names of the folder that are used by the file or folder at `path`, which is `depth` modules below it.
fn names_used(path: &Path, depth: usize, absolute_prefix: &str, groups: &[&str]) -> Vec<String> {
    let stem = path.file_stem().unwrap().to_str().unwrap();
    if stem.ends_with("tests") {
        return Vec::new();
    }
    if path.is_dir() {
        let entries = std::fs::read_dir(path).unwrap();
        return entries
            .flat_map(|entry| names_used(&entry.unwrap().path(), depth + 1, absolute_prefix, groups))
            .collect();
    }
    if path.extension().is_none_or(|extension| extension != "rs") {
        return Vec::new();
    }
    let code = code_of(path, groups);
    let relative_prefix = "super::".repeat(depth - usize::from(stem == "mod"));
    let names = [names_after(&code, &relative_prefix), names_after(&code, absolute_prefix)];
    names.concat().into_iter().map(str::to_owned).collect()
}

fn uses_in(krate: &str, folder: &str) -> Uses {
    let dir = Path::new(env!("CARGO_MANIFEST_DIR")).join(format!("../src/{krate}/src/{folder}"));
    let (root_file, absolute_prefix) = match folder {
        "" => (if dir.join("lib.rs").exists() { "lib" } else { "main" }, "crate::".to_owned()),
        _ => ("mod", format!("crate::{}::", folder.replace('/', "::"))),
    };
    let mut names = Uses::new();
    let parent = format!("{krate}/src/{folder}/");
    let groups: Vec<&str> = GROUPS.iter().filter_map(|group| group.strip_prefix(&parent)).collect();
    let dirs = groups.iter().map(|group| dir.join(group)).chain([dir.clone()]);
    let mut root = String::new();
    for entry in dirs.flat_map(|dir| std::fs::read_dir(dir).unwrap()) {
        let path = entry.unwrap().path();
        let file = path.file_stem().unwrap().to_str().unwrap();
        if file == root_file {
            root.push_str(&code_of(&path, &groups));
        } else if !groups.contains(&file) {
            names.entry(file.to_owned()).or_default().extend(names_used(&path, 1, &absolute_prefix, &groups));
        }
    }
    let mut file_of: BTreeMap<&str, &String> = BTreeMap::new();
    for file in names.keys() {
        file_of.extend(names_after(&root, &format!("use {file}::")).into_iter().map(|item| (item, file)));
    }
    file_of.extend(names.keys().map(|file| (file.as_str(), file)));
    let others = |file: &String, used: &BTreeSet<String>| -> BTreeSet<String> {
        let files = used.iter().filter_map(|name| file_of.get(name.as_str()).copied());
        files.filter(|other| *other != file).cloned().collect()
    };
    names.iter().map(|(file, used)| (file.clone(), others(file, used))).collect()
}

/// Returns the files that are in a dependency cycle, or on a path between two cycles.
fn cycles(mut uses: Uses) -> Uses {
    loop {
        let before = uses.clone();
        uses.values_mut().for_each(|used| used.retain(|other| before.contains_key(other)));
        uses.retain(|file, used| !used.is_empty() && before.values().any(|others| others.contains(file)));
        if uses == before {
            return uses;
        }
    }
}

#[test]
fn the_files_of_a_folder_use_each_other_in_one_direction() {
    let found = FOLDERS.iter().map(|(krate, folder)| (format!("{krate}/{folder}"), cycles(uses_in(krate, folder))));
    let found: Vec<_> = found.filter(|(_, cycles)| !cycles.is_empty()).collect();
    assert!(found.is_empty(), "these files use each other in a cycle: {found:#?}");
}

#[test]
fn paths_are_read_in_all_their_forms() {
    let code = "use super::{a::{b, c}, d};\nuse super::super::e;\nlet f = super::g::h(not_super::i);";
    assert_eq!(names_after(code, "super::"), ["a", "d", "super", "g"]);
    let controller = uses_in("server", "quorum");
    assert!(controller["failure_detection"].contains("handle"), "through a re-export");
    assert!(controller["event_loop"].contains("inbox"));
    assert!(uses_in("controller", "")["topics"].contains("decision"), "in the root of a crate");
    assert!(uses_in("cli", "")["run"].contains("cluster"), "in the root of a binary");
    let log = uses_in("storage", "log");
    assert!(log["load"].contains("log_recovery"), "within a group");
    assert!(log["load"].contains("startup_check"), "between groups");
    assert!(log["segment"].contains("walk") && log["walk"].contains("reader"), "between a group and its parent");
}

#[test]
fn a_cycle_that_is_planted_is_found() {
    let mut boot = uses_in("broker", "boot");
    boot.get_mut("ready_file").unwrap().insert("start".to_owned());
    assert_eq!(cycles(boot).into_keys().collect::<Vec<_>>(), ["ready_file", "running", "start"]);
}
