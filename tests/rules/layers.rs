//! Checks dependency rules: the layers of the broker's modules, and that only one crate calls the operating system.

use std::path::{Path, PathBuf};

/// The layers, highest first. A module may use only those listed after it.
const LAYERS: &[&str] = &[
    "boot",
    "http",
    "seed",
    "admin_client",
    "as_user",
    "apis",
    "network",
    "handlers",
    "dispatch",
    "testing",
    "request",
    "schema_registry",
    "share",
    "node",
    "remote",
    "access",
    "shards",
    "replica",
    "quorum",
    "limits",
    "peers",
    "telemetry",
    "errors",
];

/// The sources of the two crates that contain the layered modules.
fn roots() -> [PathBuf; 2] {
    ["broker", "server"].map(|name| Path::new(env!("CARGO_MANIFEST_DIR")).join(format!("../src/{name}/src")))
}

/// Modules of the crate that a line of code names.
fn used(line: &str) -> Vec<&str> {
    let is_of_name = |c: char| c.is_alphanumeric() || c == '_';
    let code = line.split("//").next().unwrap_or_default();
    let places = code.match_indices("crate::").filter(|(at, _)| !code[..*at].ends_with(is_of_name));
    places.filter_map(|(at, path)| code[at + path.len()..].split(|c| !is_of_name(c)).next()).collect()
}

fn check(path: &Path, layer: usize, seen: &mut usize, wrong: &mut Vec<String>) {
    if path.is_dir() {
        for entry in std::fs::read_dir(path).unwrap() {
            check(&entry.unwrap().path(), layer, seen, wrong);
        }
        return;
    }
    // The state of the test features is a field of the node, and so belongs to its layer.
    let is_state = path.to_string_lossy().contains("testing/state/");
    let layer = if is_state { LAYERS.iter().position(|name| *name == "node").unwrap() } else { layer };
    let text = std::fs::read_to_string(path).unwrap().replace("crate::testing::state", "crate::node");
    for (number, line) in text.lines().enumerate() {
        for module in used(line) {
            let at = LAYERS.iter().position(|name| *name == module);
            *seen += 1;
            if at.is_none_or(|at| at < layer) {
                wrong.push(format!("{}:{}: {} uses {module}", path.display(), number + 1, LAYERS[layer]));
            }
        }
    }
}

#[test]
fn no_module_of_the_broker_uses_one_above_it() {
    assert_eq!(used("use crate::node::Node; other_crate::server; // crate::boot"), ["node"]);
    let (mut seen, mut wrong) = (0, Vec::new());
    for entry in roots().iter().flat_map(|root| std::fs::read_dir(root).unwrap()) {
        let path = entry.unwrap().path();
        let name = path.file_stem().unwrap().to_str().unwrap();
        if name != "lib" {
            let layer = LAYERS.iter().position(|layer| *layer == name);
            check(&path, layer.unwrap_or_else(|| panic!("{name} has no layer")), &mut seen, &mut wrong);
        }
    }
    assert!(seen > 100, "only {seen} uses were found");
    assert!(wrong.is_empty(), "{wrong:#?}");
}

/// The names of the crates, and the root file of each.
fn crate_roots() -> Vec<(String, PathBuf)> {
    let folders = std::fs::read_dir(Path::new(env!("CARGO_MANIFEST_DIR")).join("../src")).unwrap();
    let roots = folders.map(|entry| entry.unwrap()).filter_map(|entry| {
        let root = ["src/lib.rs", "src/main.rs"].map(|file| entry.path().join(file)).into_iter().find(|it| it.exists());
        Some((entry.file_name().into_string().unwrap().replace('-', "_"), root?))
    });
    roots.collect()
}

#[test]
fn no_crate_has_another_crates_name_or_modules_at_its_top() {
    let roots = crate_roots();
    assert!(roots.len() > 20, "{roots:?}");
    let mut wrong = Vec::new();
    for (_, root) in &roots {
        for line in std::fs::read_to_string(root).unwrap().lines() {
            let has_name = roots.iter().any(|(name, _)| line.ends_with(&format!("mod {name};")));
            // The name of a module is in lower case.
            let last = line.strip_prefix("pub use ottla_").and_then(|path| path.rsplit("::").next());
            if has_name || last.is_some_and(|name| name.starts_with(|c: char| c.is_lowercase() || c == '*')) {
                wrong.push(format!("{}: {line}", root.display()));
            }
        }
    }
    assert!(wrong.is_empty(), "{wrong:#?}");
}

/// The words of a file's code, without its comments.
fn words(text: &str) -> impl Iterator<Item = &str> {
    let code = text.lines().map(|line| line.split("//").next().unwrap_or_default());
    code.flat_map(|line| line.split(|c: char| !c.is_alphanumeric() && c != '_'))
}

#[test]
fn no_kind_of_group_uses_the_dispatcher_and_the_frame_uses_no_kind() {
    const DISPATCHER: &[&str] = &["shard", "GroupCoordinator", "GroupShard"];
    const ALL_GROUPS: &[&str] = &["registry", "GroupRegistry", "OffsetStore", "OffsetMetadataManager"];
    const CONSUMER: &[&str] = &["ConsumerGroup", "ConsumerResult", "ConsumerConfig"];
    const SHARE: &[&str] = &["ShareGroup", "ShareResult", "ShareConfig"];
    const STREAMS: &[&str] = &["StreamsGroup", "StreamsResult", "StreamsConfig"];
    let folders: [(&str, &[&[&str]]); 6] = [
        ("offsets", &[DISPATCHER]),
        ("consumer", &[DISPATCHER, ALL_GROUPS, SHARE, STREAMS, &["streams"]]),
        ("share", &[DISPATCHER, ALL_GROUPS, CONSUMER, STREAMS, &["consumer", "streams"]]),
        ("streams", &[DISPATCHER, ALL_GROUPS, CONSUMER, SHARE, &["consumer"]]),
        ("modern", &[DISPATCHER, ALL_GROUPS, CONSUMER, SHARE, STREAMS, &["consumer", "share", "streams"]]),
        ("classic", &[DISPATCHER, ALL_GROUPS, CONSUMER, SHARE, STREAMS, &["modern"]]),
    ];
    assert!(words("use super::shard::X; // GroupShard").filter(|word| DISPATCHER.contains(word)).eq(["shard"]));
    let root = Path::new(env!("CARGO_MANIFEST_DIR")).join("../src/coordinator/src/group");
    let mut wrong = Vec::new();
    for (folder, forbidden) in folders {
        let (forbidden, mut paths) = (forbidden.concat(), vec![root.join(folder)]);
        while let Some(path) = paths.pop() {
            if path.is_dir() {
                paths.extend(std::fs::read_dir(path).unwrap().map(|entry| entry.unwrap().path()));
                continue;
            }
            let text = std::fs::read_to_string(&path).unwrap();
            let used = words(&text).filter(|word| forbidden.contains(word));
            wrong.extend(used.map(|word| format!("{} uses {word}", path.display())));
        }
    }
    assert!(wrong.is_empty(), "{wrong:#?}");
}

/// The names that only the crate `os` may use, in code and in manifests. The rule covers unit tests, but not this
/// directory.
const OF_THE_SYSTEM: [&str; 18] = [
    "rustix",
    "libc",
    "socket2",
    "windows_sys",
    "windows-sys",
    "std::os",
    "os::unix",
    "os::windows",
    "os::fd",
    "signal::unix",
    "signal::windows",
    "net::windows",
    "UnixListener",
    "UnixStream",
    "/proc",
    "target_os",
    "target_family",
    "unsafe_code",
];
/// The conditions that only the crate `os` may use in `cfg`. Elsewhere these are ordinary words.
const SYSTEM_CONDITIONS: [&str; 2] = ["unix", "windows"];
/// The one exception, as a file and a line: it enables AWS-LC's prebuilt assembly. Build scripts read `TARGET` instead.
const EXEMPT: (&str, &str) = ("security/Cargo.toml", "[target.'cfg(windows)'.dependencies]");

/// The first of [`OF_THE_SYSTEM`] and [`SYSTEM_CONDITIONS`] that a line has as a whole word, outside a comment.
fn named_of_the_system(line: &str) -> Option<&'static str> {
    let is_of_name = |c: char| c.is_alphanumeric() || c == '_';
    let is_whole = |(at, word): (usize, &str)| {
        !line[..at].ends_with(is_of_name) && !line[at + word.len()..].starts_with(is_of_name)
    };
    let is_comment = ["//", "# "].iter().any(|start| line.trim_start().starts_with(start));
    let has_condition = ["cfg(", "cfg!(", "cfg_attr("].iter().any(|start| line.contains(start));
    let conditions = SYSTEM_CONDITIONS.into_iter().filter(|_| has_condition);
    OF_THE_SYSTEM.into_iter().chain(conditions).find(|word| !is_comment && line.match_indices(word).any(is_whole))
}

/// The code and the manifests below `path`.
fn sources(path: &Path) -> Vec<PathBuf> {
    if path.is_dir() {
        return std::fs::read_dir(path).unwrap().flat_map(|entry| sources(&entry.unwrap().path())).collect();
    }
    let is_source = path.ends_with("Cargo.toml") || path.extension().is_some_and(|extension| extension == "rs");
    is_source.then(|| path.to_owned()).into_iter().collect()
}

#[test]
fn only_the_crate_os_names_the_operating_system() {
    assert_eq!(named_of_the_system(r#"read("/proc/self/io")"#), Some("/proc"));
    assert_eq!(named_of_the_system("#[cfg(not(windows))]"), Some("windows"));
    assert_eq!(named_of_the_system("offsets.windows(2)"), None);
    assert_eq!(named_of_the_system("use std::{fs, os::unix::fs::FileExt};"), Some("os::unix"));
    assert_eq!(named_of_the_system(r#"use ottla_os::file; glibc("/process");"#), None);
    let root = Path::new(env!("CARGO_MANIFEST_DIR")).join("../src");
    let (mut in_os, mut files, mut wrong) = (0, 0, Vec::new());
    let crates = std::fs::read_dir(&root).unwrap().map(|entry| entry.unwrap().path());
    for path in crates.filter(|dir| dir.join("Cargo.toml").exists()).flat_map(|dir| sources(&dir)) {
        files += 1;
        for (number, line) in std::fs::read_to_string(&path).unwrap().lines().enumerate() {
            match named_of_the_system(line) {
                Some(_) if path.starts_with(root.join("os")) => in_os += 1,
                Some(_) if path.ends_with(EXEMPT.0) && line == EXEMPT.1 => {}
                Some(word) => wrong.push(format!("{}:{}: {word} belongs in src/os", path.display(), number + 1)),
                None => {}
            }
        }
    }
    assert!(files > 300 && in_os > 20, "only {files} files were read, and {in_os} uses found in src/os");
    assert!(wrong.is_empty(), "{wrong:#?}");
}

/// The files of a log directory must be reached through the node's `Storage`, which verifies the directory. Calls that
/// go by the path would write into the mount point of a lost volume.
#[test]
fn only_files_outside_the_log_directories_are_written_by_their_path() {
    const WRITES: [&str; 11] = [
        "File::create",
        "File::options",
        "OpenOptions",
        "fs::write",
        "fs::create_dir",
        "fs::remove_",
        "fs::rename",
        "fs::copy",
        "file::create_private",
        "file::rename",
        "file::remove(",
    ];
    let mut writers = Vec::new();
    for root in roots() {
        for path in
            sources(&root).iter().filter(|path| !path.strip_prefix(&root).unwrap().to_string_lossy().contains("tests"))
        {
            let text = std::fs::read_to_string(path).unwrap();
            let code = text.split("#[cfg(test)]\nmod tests {").next().unwrap();
            if WRITES.iter().any(|call| code.contains(call)) {
                writers.push(path.strip_prefix(&root).unwrap().display().to_string());
            }
        }
    }
    writers.sort();
    // The default directory is written before the directories are opened, and an ephemeral directory is removed after
    // they are closed. A report directory is not a log directory.
    let expected = [
        "boot/default_dir.rs",
        "boot/ephemeral.rs",
        "boot/ready_file.rs",
        "boot/relocation.rs",
        "boot/running.rs",
        "telemetry/report.rs",
        "testing/state/observer.rs",
    ];
    assert_eq!(writers, expected);
}

#[test]
fn http_is_served_only_behind_the_guard_and_nodes_are_reached_only_by_the_dialer() {
    let files_with = |code: &str| {
        let has_it = |path: &PathBuf| std::fs::read_to_string(path).unwrap().contains(code);
        let mut names = Vec::new();
        for root in roots() {
            let found = sources(&root).into_iter().filter(has_it);
            names.extend(found.map(|path| path.strip_prefix(&root).unwrap().display().to_string()));
        }
        names.sort();
        names
    };
    assert_eq!(files_with("service_fn"), ["http/guard.rs"]);
    assert_eq!(files_with("serve_connection"), files_with("hosts.service("));
    // The diagnosis calls only controllers, and `ottla schema-registry` is a client like any other.
    let openers = ["http/schema_registry/front.rs", "peers/diagnosis.rs", "peers/dialer.rs"];
    assert_eq!(files_with("Connection::open("), openers);
}
