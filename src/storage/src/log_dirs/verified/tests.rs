use super::*;
use crate::log::Impact;
use crate::log_dirs::MetaProperties;
use crate::log_dirs::names::parse_dir_name;
use ottla_base::clock::Now;
use ottla_base::rng::Rng;
use ottla_disk::{SimStorage, copy_file};
use std::collections::BTreeSet;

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
        assert_eq!(error.impact(), Impact::Directory);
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
fn a_healthy_directory_is_checked_without_a_write_and_survives_a_shortage_of_descriptors() {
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

const STRAY: &str = "t-0.1-stray";
const FILES: [&str; 3] = ["0.log", "5.log", "nested/file"];

/// Returns a disk whose log in `/data/t-0` is part of an image. `None` under the rules of Windows, which has no
/// overlayfs.
fn image() -> Option<SimStorage> {
    let disk = SimStorage::new();
    format(&disk, "/data", ID);
    disk.create_dir_all(path("/data/t-0/nested")).unwrap();
    for name in FILES {
        disk.write_atomically(&path("/data/t-0").join(name), name.as_bytes()).unwrap();
    }
    disk.commit_layer();
    holds_directories(&disk).then_some(disk)
}

fn open(disk: &SimStorage) -> io::Result<VerifiedStorage> {
    let mut storage = VerifiedStorage::new(Arc::new(disk.clone()));
    storage.add(path("/data"), ID).map(|()| storage)
}

fn rename_to_stray(storage: &VerifiedStorage) -> io::Result<()> {
    storage.rename(path("/data/t-0"), &path("/data").join(STRAY))
}

fn directories(disk: &SimStorage) -> Vec<String> {
    disk.read_dir(path("/data")).unwrap().into_iter().filter(|entry| entry.is_dir).map(|entry| entry.name).collect()
}

/// Checks that the log directory has exactly one directory, with all files, and returns its name.
fn only_log(disk: &SimStorage) -> String {
    let [name] = <[String; 1]>::try_from(directories(disk)).unwrap();
    for file in FILES {
        assert_eq!(disk.read(&path("/data").join(&name).join(file)).unwrap(), file.as_bytes());
    }
    name
}

#[test]
fn a_directory_of_an_image_is_renamed_with_its_open_files_and_its_name_is_free() {
    let Some(disk) = image() else { return };
    let storage = open(&disk).unwrap();
    assert_eq!(disk.rename(path("/data/t-0"), path("/data/u-0")).unwrap_err().kind(), io::ErrorKind::CrossesDevices);
    let segment = storage.open(path(SEGMENT), OpenMode::ReadWrite).unwrap();
    rename_to_stray(&storage).unwrap();
    assert_eq!(only_log(&disk), STRAY);
    segment.write_all_at(b"+", 5).unwrap();
    assert_eq!(disk.read(&path("/data").join(STRAY).join("0.log")).unwrap(), b"0.log+");
    storage.create_dir_all(path("/data/t-0")).unwrap();
    disk.kill();
    open(&disk).unwrap();
    assert_eq!(directories(&disk), ["t-0", STRAY]);
}

#[test]
fn a_crash_anywhere_in_the_rename_of_an_image_directory_or_in_its_recovery_leaves_one_intact_log() {
    let Some(image) = image() else { return };
    let mut names = BTreeSet::new();
    for step in 0.. {
        let stopped = image.fork();
        let storage = open(&stopped).unwrap();
        stopped.stop_at(stopped.ops() + step);
        let is_done = rename_to_stray(&storage).is_ok();
        for seed in 0..60 {
            let (disk, mut rng) = (stopped.fork(), Rng::from_seed(seed));
            let mut end = || if rng.one_in(2) { disk.kill() } else { disk.crash(&mut rng) };
            end();
            disk.stop_at(disk.ops() + seed % 6);
            drop(open(&disk));
            end();
            if disk.exists(&path("/data").join(STRAY)) {
                // The simulated disk removes a directory at once, and a real one file by file.
                let _ = disk.remove_file(path(SEGMENT));
            }
            open(&disk).unwrap();
            let name = only_log(&disk);
            assert!(!is_done || name == STRAY, "step {step}, seed {seed}");
            names.insert(name);
        }
        if is_done {
            break;
        }
    }
    assert_eq!(Vec::from_iter(names), ["t-0", STRAY]);
}

#[test]
fn a_failed_rename_of_an_image_directory_can_be_retried_or_takes_the_log_directory_offline() {
    let Some(image) = image() else { return };
    let mut outcomes = BTreeSet::new();
    for step in 0.. {
        let disk = image.fork();
        let storage = open(&disk).unwrap();
        disk.fail_at(disk.ops() + step, io::ErrorKind::StorageFull);
        let Err(error) = rename_to_stray(&storage) else { break };
        let is_offline = storage.check(path("/data")).is_err();
        if is_offline {
            assert_eq!(StorageError::new("/data/t-0", error).impact(), Impact::Directory);
            assert!(storage.create_dir_all(path("/data/t-0")).is_err());
            disk.kill();
            open(&disk).unwrap();
        } else {
            assert_eq!(only_log(&disk), "t-0");
            rename_to_stray(&storage).unwrap();
        }
        assert_eq!(only_log(&disk), STRAY, "step {step}");
        outcomes.insert(is_offline);
    }
    assert_eq!(outcomes.len(), 2);
}

#[test]
fn a_directory_of_an_image_is_not_removed_for_another_log_or_a_corrupt_note() {
    let Some(disk) = image() else { return };
    disk.create_dir_all(&path("/data").join(STRAY)).unwrap();
    assert_eq!(rename_to_stray(&open(&disk).unwrap()).unwrap_err().kind(), io::ErrorKind::AlreadyExists);
    disk.remove_dir_all(&path("/data").join(STRAY)).unwrap();
    let work_dir = path("/data").join(relink::WORK_DIR);
    disk.create_dir_all(&work_dir).unwrap();
    for note in ["", "t-0\n", "t-0\n\n", "t-0\nt-0\n", "t-0\n./t-0\n", ".\nt-0\n"] {
        disk.write_atomically(&work_dir.join("names"), note.as_bytes()).unwrap();
        assert!(open(&disk).unwrap_err().to_string().ends_with("is corrupt"), "{note:?}");
    }
    assert!(parse_dir_name(relink::WORK_DIR).is_none(), "an earlier release must not start");
    disk.remove_dir_all(&work_dir).unwrap();
    assert_eq!(only_log(&disk), "t-0");
}
