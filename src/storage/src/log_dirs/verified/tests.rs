use super::*;
use crate::log::Damage;
use crate::log_dirs::MetaProperties;
use ottla_base::clock::Now;
use ottla_base::storage::{SimStorage, copy_file};

const ID: Uuid = Uuid::from_u128(200);
const OTHER_ID: Uuid = Uuid::from_u128(300);
const SEGMENT: &str = "/data/t-0/0.log";

fn path(text: &str) -> &Path {
    Path::new(text)
}

fn format(disk: &SimStorage, dir: &str, id: Uuid) {
    disk.create_dir_all(&path(dir).join("t-0")).unwrap();
    disk.write_atomically(&path(dir).join("t-0/0.log"), dir.as_bytes()).unwrap();
    MetaProperties::new("cluster", 1, id).write(disk, path(dir), Now { mono_ms: 0, wall_ms: 0, ahead_ms: 0 }).unwrap();
}

/// A node that has opened a log in `/data`, beside another node's directory, a copy of its own and an empty one.
fn start() -> (SimStorage, VerifiedStorage) {
    let disk = SimStorage::new();
    for (dir, id) in [("/data", ID), ("/other", OTHER_ID), ("/copy", ID)] {
        format(&disk, dir, id);
    }
    disk.create_dir_all(path("/empty")).unwrap();
    let mut storage = VerifiedStorage::new(Arc::new(disk.clone()));
    storage.add(path("/data"), ID).unwrap();
    storage.open(path(SEGMENT), OpenMode::ReadWrite).unwrap();
    (disk, storage)
}

fn exchange_contents(disk: &SimStorage, with: &str) {
    for name in ["meta.properties", "t-0"] {
        disk.exchange(&path("/data").join(name), &path(with).join(name)).unwrap();
    }
}

fn holds_directories(disk: &SimStorage) -> bool {
    disk.open_dir(path("/")).is_ok()
}

/// Tries every call that changes something, and checks that each fails as a failed disk does, without an effect.
fn assert_lost(disk: &SimStorage, storage: &VerifiedStorage, reason: &str) {
    let ops = disk.ops();
    let results = [
        storage.create_dir_all(path("/data/new-0")),
        storage.create_dir_all(path("/data")),
        storage.open(path(SEGMENT), OpenMode::ReadWrite).map(drop),
        storage.open(path("/data/t-0/1.log"), OpenMode::Create).map(drop),
        storage.open(path("/data/new"), OpenMode::CreateNew).map(drop),
        storage.create_private(path("/data/private")),
        storage.write_atomically(path("/data/checkpoint"), b""),
        storage.rename(path("/data/t-0"), path("/data/t-0.1-delete")),
        storage.remove_file(path(SEGMENT)),
        storage.remove_dir_all(path("/data/t-0")),
        storage.sync_all(path("/data")),
    ];
    let errors = results.map(|result| StorageError::new(SEGMENT, result.unwrap_err()));
    for error in errors.into_iter().chain([storage.check(path("/data")).unwrap_err()]) {
        assert_eq!(error.damage(), Damage::Directory);
        assert!(error.to_string().contains(reason), "{error}");
    }
    assert_eq!(disk.ops(), ops);
}

#[test]
fn a_directory_whose_path_leads_elsewhere_is_lost_even_after_it_returns() {
    for with in ["/empty", "/missing", "/other", "/copy"] {
        let (disk, storage) = start();
        if with == "/copy" && !holds_directories(&disk) {
            // Windows does not let a directory with open files be replaced.
            continue;
        }
        let reason = if holds_directories(&disk) { "no longer leads to" } else { "its meta.properties" };
        for _ in 0..2 {
            disk.exchange(path("/data"), path(with)).unwrap();
            assert_lost(&disk, &storage, reason);
        }
    }
}

#[test]
fn a_directory_whose_contents_are_replaced_is_lost() {
    for (with, reason) in [("/empty", "is missing"), ("/other", "now has directory.id="), ("/copy", "by a copy")] {
        let (disk, storage) = start();
        if with == "/copy" && !holds_directories(&disk) {
            // Windows does not let a directory with open files be replaced.
            continue;
        }
        exchange_contents(&disk, with);
        assert_lost(&disk, &storage, reason);
    }
}

#[test]
fn a_directory_is_lost_if_another_id_is_written_into_its_file() {
    let (disk, storage) = start();
    let other = disk.read(path("/other/meta.properties")).unwrap();
    disk.open(path("/data/meta.properties"), OpenMode::ReadWrite).unwrap().write_all_at(&other, 0).unwrap();
    assert_lost(&disk, &storage, "now has directory.id=");
}

#[test]
fn reads_stay_in_the_verified_directory() {
    let (disk, storage) = start();
    disk.exchange(path("/data"), path("/other")).unwrap();
    let expected = if holds_directories(&disk) { "/data" } else { "/other" };
    assert_eq!(storage.read(path(SEGMENT)).unwrap(), expected.as_bytes());
}

#[test]
fn a_rewritten_or_corrupt_meta_properties_does_not_lose_the_directory() {
    let (disk, storage) = start();
    let (meta, temporary) = (path("/data/meta.properties"), path("/data/meta.new"));
    let rewrite = || copy_file(&disk, meta, temporary).and_then(|()| disk.rename(temporary, meta)).unwrap();
    rewrite();
    storage.check(path("/data")).unwrap();
    // The node's own deletion and creation of a partition are no sign of a copy.
    storage.rename(path("/data/t-0"), path("/data/t-0.1-delete")).unwrap();
    storage.create_dir_all(path("/data/t-0")).unwrap();
    storage.open(path(SEGMENT), OpenMode::Create).unwrap();
    rewrite();
    storage.check(path("/data")).unwrap();
    for content in ["", "version=one"] {
        disk.write_atomically(meta, content.as_bytes()).unwrap();
        storage.check(path("/data")).unwrap();
    }
}

#[test]
fn a_healthy_directory_is_checked_without_a_write_and_survives_a_lack_of_descriptors() {
    let (disk, storage) = start();
    let ops = disk.ops();
    storage.check(path("/data")).unwrap();
    assert_eq!(disk.ops(), ops);
    disk.write_atomically(path("/data/meta.properties"), &disk.read(path("/copy/meta.properties")).unwrap()).unwrap();
    disk.set_descriptors(Some(0));
    storage.check(path("/data")).unwrap();
    storage.remove_file(path(SEGMENT)).unwrap();
}

#[test]
fn an_unwritable_directory_fails_its_check() {
    let (disk, storage) = start();
    disk.set_writable(path("/data"), false).unwrap();
    // Without a held directory there are no permissions to look at, and the first write finds the fault.
    assert_eq!(storage.check(path("/data")).is_err(), holds_directories(&disk));
    assert!(probe_writable(&storage, path("/data")).is_err());
}

#[test]
fn only_a_directory_with_the_expected_id_is_added_and_written() {
    let (disk, mut storage) = start();
    for dir in ["/other", "/empty", "/missing"] {
        assert!(storage.add(path(dir), ID).is_err(), "{dir}");
        assert!(storage.create_dir_all(&path(dir).join("t-1")).is_err(), "{dir}");
    }
    assert!(!disk.exists(path("/missing")));
}

#[test]
fn a_directory_inside_another_is_verified_by_itself() {
    let (disk, mut storage) = start();
    format(&disk, "/data/inner", OTHER_ID);
    storage.add(path("/data/inner/"), OTHER_ID).unwrap();
    disk.exchange(path("/data/inner"), path("/empty")).unwrap();
    assert!(storage.create_dir_all(path("/data/inner/t-1")).is_err());
    storage.create_dir_all(path("/data/t-1")).unwrap();
}
