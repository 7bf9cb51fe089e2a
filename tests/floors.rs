//! The broker's floors: each module uses those below it, never one above.

use std::path::Path;

/// From the top.
const FLOORS: [&str; 13] = [
    "boot",
    "server",
    "share",
    "node",
    "security",
    "coordinator",
    "replica",
    "controller",
    "limits",
    "client",
    "telemetry",
    "errors",
    "time",
];

/// Modules of the crate that a line of code names.
fn used(line: &str) -> Vec<&str> {
    let is_of_name = |c: char| c.is_alphanumeric() || c == '_';
    let code = line.split("//").next().unwrap_or_default();
    let places = code.match_indices("crate::").filter(|(at, _)| !code[..*at].ends_with(is_of_name));
    places.filter_map(|(at, path)| code[at + path.len()..].split(|c| !is_of_name(c)).next()).collect()
}

fn check(path: &Path, floor: usize, seen: &mut usize, wrong: &mut Vec<String>) {
    if path.is_dir() {
        for entry in std::fs::read_dir(path).unwrap() {
            check(&entry.unwrap().path(), floor, seen, wrong);
        }
        return;
    }
    let text = std::fs::read_to_string(path).unwrap();
    for (number, line) in text.lines().enumerate() {
        for module in used(line) {
            let at = FLOORS.iter().position(|name| *name == module);
            *seen += 1;
            if at.is_none_or(|at| at < floor) {
                wrong.push(format!("{}:{}: {} uses {module}", path.display(), number + 1, FLOORS[floor]));
            }
        }
    }
}

#[test]
fn no_module_of_the_broker_uses_one_above_it() {
    assert_eq!(used("use crate::node::Node; other_crate::server; // crate::boot"), ["node"]);
    let root = Path::new(env!("CARGO_MANIFEST_DIR")).join("../src/broker/src");
    let (mut seen, mut wrong) = (0, Vec::new());
    for entry in std::fs::read_dir(&root).unwrap() {
        let path = entry.unwrap().path();
        let name = path.file_stem().unwrap().to_str().unwrap();
        if name != "lib" {
            let floor = FLOORS.iter().position(|floor| *floor == name);
            check(&path, floor.unwrap_or_else(|| panic!("{name} has no floor")), &mut seen, &mut wrong);
        }
    }
    assert!(seen > 100, "only {seen} uses were found");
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
    let root = Path::new(env!("CARGO_MANIFEST_DIR")).join("../src/core/src/coordinator/group");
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
