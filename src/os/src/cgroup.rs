//! Finds the memory limit of this process's control group, under cgroup v1 and v2. Other systems have no such files,
//! and therefore no limit.

use std::path::{Component, Path, PathBuf};

/// cgroup v1 reports a missing limit as a number near 2^63 or 2^64 that depends on the page size.
const UNLIMITED_MIN: u64 = 1 << 60;

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct MemoryLimit {
    pub bytes: u64,
    pub file: PathBuf,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Version {
    V1,
    V2,
}

/// Returns the lowest limit of this process's group and of the groups above it. `root` is `/`, except in tests.
pub fn memory_limit(root: &Path) -> Option<MemoryLimit> {
    let groups = read(&root.join("proc/self/cgroup"))?;
    // A hybrid system has both hierarchies, and the memory controller is in v2 only if it is not in v1.
    let (version, group) = [Version::V1, Version::V2].into_iter().find_map(|it| Some((it, group_in(&groups, it)?)))?;
    let mounts = read(&root.join("proc/self/mountinfo"))?;
    let mut limits = Vec::new();
    for (mounted_group, point) in mounts.lines().filter_map(|line| mount(line, version)) {
        let point = root.join(point.trim_start_matches('/'));
        for dir in path_in_mount(group, &mounted_group).into_iter().flat_map(Path::ancestors) {
            limits.extend(limits_in(&point.join(dir), version));
        }
    }
    limits.into_iter().min_by_key(|limit| limit.bytes)
}

/// Finds the process's group in lines of the form `id:controllers:group`.
fn group_in(groups: &str, version: Version) -> Option<&str> {
    groups.lines().find_map(|line| {
        let (controllers, group) = line.split_once(':')?.1.split_once(':')?;
        match version {
            Version::V1 => has_memory(controllers).then_some(group),
            Version::V2 => controllers.is_empty().then_some(group),
        }
    })
}

fn has_memory(list: &str) -> bool {
    list.split(',').any(|name| name == "memory")
}

/// Returns the mounted group and the mount point, if this line of `mountinfo` is for the memory hierarchy.
fn mount(line: &str, version: Version) -> Option<(String, String)> {
    let (place, file_system) = line.split_once(" - ")?;
    let is_wanted = match version {
        Version::V1 => file_system.starts_with("cgroup ") && file_system.split(' ').nth(2).is_some_and(has_memory),
        Version::V2 => file_system.starts_with("cgroup2 "),
    };
    let mut paths = place.split(' ').skip(3).map(|path| path.replace(r"\040", " ").replace(r"\134", r"\"));
    if is_wanted { paths.next().zip(paths.next()) } else { None }
}

/// Returns the path of `group` relative to a mount of `mounted_group`, unless it lies outside that mount.
fn path_in_mount<'a>(group: &'a str, mounted_group: &str) -> Option<&'a Path> {
    // Some runtimes report the container's group as the root, but its mount under the host's name.
    let path = if group == "/" { Path::new("") } else { Path::new(group).strip_prefix(mounted_group).ok()? };
    path.components().all(|part| part != Component::ParentDir).then_some(path)
}

fn limits_in(dir: &Path, version: Version) -> impl Iterator<Item = MemoryLimit> {
    let sources = match version {
        // The statistics include the limits of parents that the container cannot see.
        Version::V1 => [("memory.limit_in_bytes", ""), ("memory.stat", "hierarchical_memory_limit ")],
        // Above `memory.high` the kernel does not kill the process, but slows it almost to a halt.
        Version::V2 => [("memory.max", ""), ("memory.high", "")],
    };
    sources.into_iter().filter_map(move |(name, prefix)| {
        let file = dir.join(name);
        let bytes = read(&file)?.lines().find_map(|line| line.strip_prefix(prefix))?.trim().parse().ok()?;
        (1..UNLIMITED_MIN).contains(&bytes).then_some(MemoryLimit { bytes, file })
    })
}

/// Tolerates invalid UTF-8, which the name of any mount may contain.
fn read(file: &Path) -> Option<String> {
    std::fs::read(file).ok().map(|bytes| String::from_utf8_lossy(&bytes).into_owned())
}

#[cfg(all(test, unix))]
mod tests {
    use super::*;

    const V1: &str = "3 1 0:3 / /c/cpu rw - cgroup cgroup rw,cpu\n4 1 0:4 / /c rw - cgroup cgroup rw,memory\n\
                      5 1 0:5 / /unified rw - cgroup2 cgroup2 rw\n";
    const V2: &str = "1 0 8:1 / / rw - ext4 /dev/a rw\n2 1 0:2 / /c rw shared:9 - cgroup2 cgroup2 rw,nsdelegate\n";

    #[track_caller]
    fn check(groups: &str, mounts: &str, files: &[(&str, &str)], expected: Option<(u64, &str)>) {
        let root = tempfile::tempdir().unwrap();
        for (path, text) in [("proc/self/cgroup", groups), ("proc/self/mountinfo", mounts)].iter().chain(files) {
            let path = root.path().join(path);
            std::fs::create_dir_all(path.parent().unwrap()).unwrap();
            std::fs::write(path, format!("{text}\n")).unwrap();
        }
        let expected = expected.map(|(bytes, file)| MemoryLimit { bytes, file: root.path().join(file) });
        assert_eq!(memory_limit(root.path()), expected);
    }

    #[test]
    fn the_lowest_v2_limit_of_a_group_and_its_parents_counts() {
        check("0::/", V2, &[("c/memory.max", "500"), ("c/memory.high", "max")], Some((500, "c/memory.max")));
        check("0::/", V2, &[("c/memory.max", "500"), ("c/memory.high", "400")], Some((400, "c/memory.high")));
        let nested = [("c/pod/a:b/memory.max", "900"), ("c/pod/memory.max", "700"), ("c/other/memory.max", "1")];
        check("0::/pod/a:b", V2, &nested, Some((700, "c/pod/memory.max")));
    }

    #[test]
    fn v1_limits_are_found_on_a_hybrid_host_and_in_a_container() {
        let own = "c/a/memory.limit_in_bytes";
        check("3:cpu:/b\n2:memory:/a\n0::/", V1, &[(own, "500"), ("unified/memory.max", "1")], Some((500, own)));
        let mount = r"4 1 0:4 /docker/a\134x2db /c\040d ro - cgroup cgroup rw,cpu,memory";
        let files = [("c d/memory.limit_in_bytes", "900"), ("c d/memory.stat", "rss 1\nhierarchical_memory_limit 600")];
        check(r"2:cpu,memory:/docker/a\x2db", mount, &files[..1], Some((900, files[0].0)));
        check("2:cpu,memory:/", mount, &files, Some((600, files[1].0)));
        check("2:cpu,memory:/docker/other", mount, &files, None);
    }

    #[test]
    fn unlimited_malformed_and_foreign_groups_give_no_limit() {
        for value in ["max", "9223372036854771712", "18446744073709551615", "-1", "0", "", "1G"] {
            check("0::/", V2, &[("c/memory.max", value)], None);
            check("2:memory:/", V1, &[("c/memory.limit_in_bytes", value)], None);
        }
        for (groups, mounts) in [("0::/../other", V2), ("nonsense", V2), ("0::/", "2 1 - cgroup2 none rw")] {
            check(groups, mounts, &[("c/memory.max", "500")], None);
        }
        assert_eq!(memory_limit(tempfile::tempdir().unwrap().path()), None);
    }
}
