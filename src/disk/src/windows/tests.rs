use super::claims::Claims;
use super::*;
use crate::real::SystemVolume;
use crate::{DiskStorage, Failure, SimStorage, SyncMode};
use ottla_base::rng::Rng;
use std::io::ErrorKind;

const MOMENT: Duration = Duration::from_millis(500);
const HOUR: Duration = Duration::from_secs(3600);

fn path(text: &str) -> &Path {
    Path::new(text)
}

fn create(disk: &dyn Storage, path: impl AsRef<Path>, content: &str) -> Arc<dyn File> {
    disk.create_dir_all(path.as_ref().parent().unwrap()).unwrap();
    let file = disk.open(path.as_ref(), OpenMode::CreateNew).unwrap();
    file.write_all_at(content.as_bytes(), 0).unwrap();
    file
}

fn content(file: &dyn File) -> Vec<u8> {
    let mut bytes = vec![0; file.len().unwrap() as usize];
    file.read_exact_at(&mut bytes, 0).unwrap();
    bytes
}

fn names(disk: &dyn Storage, dir: &Path) -> Vec<String> {
    disk.read_dir(dir).unwrap().into_iter().map(|entry| entry.name).collect()
}

fn simulated() -> (Arc<Strict>, Emulated) {
    let strict = Arc::new(Strict::new(SimStorage::new().volume()));
    (strict.clone(), Emulated::new(strict))
}

fn real() -> Arc<Strict> {
    Arc::new(Strict::new(Arc::new(SystemVolume::new(SyncMode::Ephemeral))))
}

#[test]
fn the_rules_reject_posix_behaviour_without_the_emulation() {
    let root = tempfile::tempdir().unwrap();
    let at = |name: &str| root.path().join(name);
    for disk in [simulated().0, real()] {
        let open = create(&*disk, at("d/open"), "old");
        create(&*disk, at("new"), "new");
        assert_eq!(disk.read_dir(&at("d")).unwrap()[0].len, 0);
        assert_eq!(disk.remove_dir_all(&at("d")).unwrap_err().kind(), ErrorKind::DirectoryNotEmpty);
        assert_eq!(disk.create_dir_all(&at("12:00")).unwrap_err().kind(), ErrorKind::InvalidFilename);
        let denied = |result: io::Result<()>| result.is_err_and(|error| error.kind() == ErrorKind::PermissionDenied);
        assert!(denied(disk.rename(&at("d"), &at("e"))));
        assert!(denied(disk.rename(&at("new"), &at("d/open"))));
        assert!(denied(disk.open(&at("new"), OpenMode::Read).unwrap().sync()));
        assert!(denied(disk.open(&at("new"), OpenMode::Read).unwrap().set_modified_ms(1)));
        disk.remove_file(&at("d/open")).unwrap();
        assert!(denied(disk.open(&at("d/open"), OpenMode::Create).map(drop)));
        assert!(denied(disk.rename(&at("d"), &at("e"))));
        drop(open);
        disk.rename(&at("d"), &at("e")).unwrap();
    }
}

#[test]
fn the_variable_applies_the_rules_to_both_disks() {
    let root = tempfile::tempdir().unwrap();
    let is_strict = |disk: &dyn Storage| {
        disk.create_dir_all(&root.path().join("a?")).is_err_and(|it| it.to_string().starts_with("Windows does not"))
    };
    assert_eq!([is_strict(&SimStorage::new()), is_strict(&DiskStorage::new(SyncMode::Durable))], [is_under_test(); 2]);
}

/// Runs random operations, and returns everything that they let a caller observe.
fn history(disk: &dyn Storage, root: &Path, dirs: [&str; 3], seed: u64) -> Vec<String> {
    const MODES: [OpenMode; 4] = [OpenMode::Read, OpenMode::ReadWrite, OpenMode::Create, OpenMode::CreateNew];
    let mut rng = Rng::from_seed(seed);
    let mut open: Vec<Arc<dyn File>> = Vec::new();
    let step = |step: u8| {
        let [dir, other_dir] = [(); 2].map(|()| root.join(dirs[rng.below(3) as usize]));
        let [file, other_file] = [&dir, &other_dir].map(|dir| dir.join(rng.below(2).to_string()));
        let index = rng.below(open.len().max(1) as u64) as usize;
        let result = match rng.below(16) {
            0..=4 => disk.open(&file, MODES[rng.below(4) as usize]).map(|file| open.push(file)),
            5 | 6 if file != other_file => disk.rename(&file, &other_file),
            7 | 8 if !disk.exists(&other_dir) => disk.rename(&dir, &other_dir),
            9 => disk.remove_file(&file),
            10 => disk.remove_dir_all(&dir),
            11 => disk.write_atomically(&file, &[step]),
            12 | 13 if !open.is_empty() => open[index].write_all_at(&[step], rng.below(4)),
            14 if !open.is_empty() => open.swap_remove(index).sync(),
            _ => disk.create_dir_all(&dir),
        };
        let describe = |entry: DirEntry| (entry.len, disk.read(&dir.join(&entry.name)).unwrap(), entry.name);
        let listed = Vec::from_iter(disk.read_dir(&dir).unwrap_or_default().into_iter().map(describe));
        let contents = Vec::from_iter(open.iter().map(|file| content(&**file)));
        format!("{step}: {:?} {:?} {listed:?} {contents:?}", result.map_err(|it| it.kind()), names(disk, root))
    };
    disk.create_dir_all(root).unwrap();
    (0..150).map(step).collect()
}

#[test]
fn the_emulation_behaves_like_posix_and_leaves_no_tombstone() {
    for seed in 0..100 {
        let root = tempfile::tempdir().unwrap();
        // Only the simulated disk is certain to be case-sensitive.
        let (strict, dirs) =
            if seed < 10 { (real(), ["t-1", "t-10", "u"]) } else { (simulated().0, ["t", "t-1", "T"]) };
        let expected = history(&*SimStorage::new().volume(), root.path(), dirs, seed);
        let found = history(&Emulated::new(strict.clone()), root.path(), dirs, seed);
        found.iter().zip(&expected).for_each(|(found, expected)| assert_eq!(found, expected, "seed {seed}"));
        for name in names(&*strict, root.path()) {
            assert!(!is_tombstone(&name), "seed {seed}");
            assert!(!names(&*strict, &root.path().join(name)).iter().any(is_tombstone), "seed {seed}");
        }
    }
}

#[test]
fn replacing_an_open_file_is_atomic_in_a_crash_and_leftovers_are_removed() {
    let mut leftovers = 0;
    for seed in 0..200 {
        let machine = SimStorage::new();
        let start = || Emulated::new(Arc::new(Strict::new(machine.volume())));
        let disk = start();
        let reader = create(&disk, "/d/f", "old");
        disk.sync_all(path("/")).unwrap();
        machine.stop_at(machine.ops() + seed % 8);
        let written = disk.write_atomically(path("/d/f"), b"new");
        machine.crash(&mut Rng::from_seed(seed));
        drop(reader);

        let disk = start();
        let found = disk.read(path("/d/f")).unwrap();
        assert!(found == b"new" || (found == b"old" && written.is_err()), "seed {seed}");
        assert!(!names(&disk, path("/d")).iter().any(is_tombstone));
        leftovers += names(&*machine.volume(), path("/d")).into_iter().filter(|name| is_tombstone(name)).count();
        disk.write_atomically(path("/checkpoint"), b"").unwrap();
        assert!(!names(&*machine.volume(), path("/d")).iter().any(is_tombstone), "seed {seed}");
    }
    assert!(leftovers > 20, "{leftovers}");
}

#[test]
fn a_short_scan_is_waited_for_and_a_long_one_is_a_retriable_failure() {
    let operations: [fn(&Emulated) -> io::Result<()>; 7] = [
        |disk| disk.open(path("/d/f"), OpenMode::ReadWrite).map(drop),
        |disk| disk.read(path("/d/f")).map(drop),
        |disk| disk.rename(path("/d/f"), path("/d/g")),
        |disk| disk.rename(path("/d"), path("/e")),
        |disk| disk.write_atomically(path("/d/f"), b"new"),
        |disk| disk.remove_file(path("/d/f")),
        |disk| disk.remove_dir_all(path("/d")),
    ];
    for (index, operation) in operations.into_iter().enumerate() {
        for is_open in [false, true] {
            let (strict, disk) = simulated();
            let reader = is_open.then_some(create(&disk, "/d/f", "old"));
            strict.scan(path("/d/f"), HOUR);
            assert_eq!(Failure::of(&operation(&disk).unwrap_err()), Failure::Process, "{index}");
            strict.pause(HOUR);
            assert_eq!(disk.read(path("/d/f")).unwrap(), b"old", "{index}");
            strict.scan(path("/d/f"), MOMENT);
            operation(&disk).unwrap();
            assert!(reader.is_none_or(|file| content(&*file) == b"old"), "{index}");
        }
    }
}

#[test]
fn a_handle_recovers_from_a_scan_that_prevents_reopening() {
    let (strict, disk) = simulated();
    let file = create(&disk, "/d/f", "old");
    strict.scan(path("/e/f"), HOUR);
    disk.rename(path("/d"), path("/e")).unwrap();
    assert_eq!(file.read_at_now(&mut [0], 0).unwrap(), None);
    assert!(Failure::of(&file.sync().unwrap_err()).passes());
    strict.pause(HOUR);
    strict.scan(path("/e/f"), MOMENT);
    assert_eq!(content(&*file), b"old");
}

#[test]
fn a_scanned_tombstone_is_removed_later() {
    let (strict, disk) = simulated();
    let file = create(&disk, "/d/f", "old");
    disk.remove_file(path("/d/f")).unwrap();
    strict.scan(&path("/d").join(&names(&*strict, path("/d"))[0]), HOUR);
    drop(file);
    strict.pause(HOUR);
    disk.write_atomically(path("/d/g"), b"").unwrap();
    assert_eq!(names(&*strict, path("/d")), ["g"]);
}

#[test]
fn a_removed_name_is_free_while_another_program_reads_the_file() {
    let (strict, disk) = simulated();
    let scanner = create(&*strict, "/d/f", "old");
    disk.remove_file(path("/d/f")).unwrap();
    assert!(!disk.exists(path("/d/f")));
    assert_eq!(disk.open(path("/d/f"), OpenMode::Read).unwrap_err().kind(), ErrorKind::NotFound);
    create(&disk, "/d/f", "new");
    assert_eq!(content(&*scanner), b"old");
    assert_eq!(names(&*strict, path("/d")), ["f"]);
}

#[test]
fn a_removal_on_a_full_disk_succeeds_and_frees_leftovers() {
    let machine = SimStorage::new();
    let volume = machine.volume();
    create(&*volume, "/d/ottla-open-7.deleted", "left by a crash");
    create(&*volume, "/d/f", "");
    let disk = Emulated::new(Arc::new(Strict::new(volume.clone())));
    assert_eq!(names(&disk, path("/d")), ["f"]);
    machine.fail_at(machine.ops(), ErrorKind::StorageFull);
    disk.remove_file(path("/d/f")).unwrap();
    assert_eq!(names(&*volume, path("/d")), [""; 0]);
}

#[test]
fn a_claim_does_not_block_other_directories() {
    let claims = Claims::default();
    let held = claims.exclusive(&[path("/logs/t-1")]);
    let order = parking_lot::Mutex::new(Vec::new());
    std::thread::scope(|scope| {
        scope.spawn(|| {
            let _claim = claims.shared(path("/logs/T-1/f"));
            order.lock().push("inside");
        });
        drop(claims.exclusive(&[path("/logs/t-10")]));
        drop(claims.shared(path("/logs")));
        order.lock().push("outside");
        drop(held);
    });
    assert_eq!(*order.lock(), ["outside", "inside"]);
}

#[test]
fn threads_use_their_files_while_the_directory_is_renamed_and_removed() {
    let root = tempfile::tempdir().unwrap();
    let dir = |round: u8| root.path().join(round.to_string());
    let strict = real();
    let disk = Emulated::new(strict.clone());
    let expected = Vec::from_iter(0..200u8);
    let round_start = std::sync::Barrier::new(4);
    // Errors are collected, because a panic would leave the other threads at the barrier.
    let rounds = |work: &dyn Fn(u8) -> io::Result<()>| {
        let results = expected.iter().map(|round| (round_start.wait(), work(*round)).1);
        assert_eq!(Vec::from_iter(results.filter_map(|it| Some(it.err()?.to_string()))), [""; 0]);
    };
    std::thread::scope(|scope| {
        for name in ["a", "b", "c"] {
            let view = disk.ephemeral();
            let file = create(&view, dir(0).join(name), "");
            let (rounds, dir, expected) = (&rounds, &dir, &expected);
            scope.spawn(move || {
                rounds(&|round| {
                    let _reader = view.open(&dir(round).join(name), OpenMode::Read);
                    file.write_all_at(&[round], round.into())?;
                    match view.write_atomically(&dir(round).join(name), b"other") {
                        Err(error) if error.kind() == ErrorKind::NotFound => Ok(()),
                        result => result,
                    }
                });
                assert_eq!(content(&*file), *expected);
            });
        }
        rounds(&|round| match round {
            199 => disk.remove_dir_all(&dir(round)),
            _ => disk.rename(&dir(round), &dir(round + 1)),
        });
    });
    assert_eq!(names(&*strict, root.path()), [""; 0]);
}
