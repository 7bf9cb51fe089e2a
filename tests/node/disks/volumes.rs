//! Tests a node whose directories are renamed, emptied, replaced or made unwritable while it runs. The suite `volumes`
//! does the same with real mounts.

use super::*;
use kafka_protocol::messages::DeleteTopicsRequest;
use std::fs;

/// As [`World::new`], on a disk that holds directories open.
fn world_on_real_disk() -> World {
    let mut world = World { dir: tempfile::tempdir().unwrap(), disk: Faulty::new(), node: None };
    start_on_real_disk(&mut world);
    world
}

fn start_on_real_disk(world: &mut World) {
    let at = |name: &str| world.dir.path().join(name).display().to_string();
    let overrides = vec![
        "listeners=PLAINTEXT://127.0.0.1:0".to_owned(),
        "replica.high.watermark.checkpoint.interval.ms=200".to_owned(),
        format!("log.dirs={},{}", at("a"), at("b")),
        format!("metadata.log.dir={}", at("metadata")),
    ];
    world.node = Some(start_on(Options { overrides, ..Options::default() }, Arc::new(world.disk.disk)).unwrap());
}

fn move_contents(from: &Path, to: &Path) {
    fs::create_dir_all(to).unwrap();
    let names: Vec<_> = fs::read_dir(from).unwrap().map(|entry| entry.unwrap().file_name()).collect();
    // A checkpoint's temporary file may vanish meanwhile.
    names.iter().for_each(|name| _ = fs::rename(from.join(name), to.join(name)));
}

/// Lets `lose` take a directory away, creates a topic at once, and checks all records after `bring_back` and a restart.
fn loses_nothing(lose: impl Fn(&Path), bring_back: impl Fn(&Path)) {
    // Windows does not let a directory with open files be moved.
    if !ottla_os::file::RENAMES_OPEN_FILES {
        return;
    }
    let mut world = world_on_real_disk();
    let mut client = world.connect();
    let (old, new) = (unique("old"), unique("new"));
    let (lost, kept, dir) = spread(&world, &mut client, &old);
    assert_eq!(produce_code(&mut client, &old, lost), 0);
    lose(&dir);
    create(&mut client, &new, 4, &[]);
    for partition in 0..4 {
        assert_eq!(produce_code(&mut client, &new, partition), 0);
        assert_ne!(world.place(&new, partition).0, dir);
    }
    one_directory_is_offline(&world, &mut client, &old, lost, kept);
    drop(client);
    world.stop();
    bring_back(&dir);
    start_on_real_disk(&mut world);
    let mut client = world.connect();
    assert_eq!(values_of(&mut client, &old, lost, 0).len(), 1);
    assert!((0..4).all(|partition| values_of(&mut client, &new, partition, 0).len() == 1));
}

#[test]
fn nothing_is_written_to_an_empty_mount_point() {
    loses_nothing(
        |dir| fs::rename(dir, aside(dir)).and_then(|()| fs::create_dir(dir)).unwrap(),
        // This fails unless the directory is empty.
        |dir| fs::remove_dir(dir).and_then(|()| fs::rename(aside(dir), dir)).unwrap(),
    );
}

#[test]
fn a_renamed_log_directory_is_not_created_again() {
    loses_nothing(
        |dir| fs::rename(dir, aside(dir)).unwrap(),
        |dir| {
            assert!(!dir.exists());
            fs::rename(aside(dir), dir).unwrap();
        },
    );
}

#[test]
fn an_emptied_log_directory_gets_no_new_partition() {
    loses_nothing(|dir| move_contents(dir, &aside(dir)), |dir| move_contents(&aside(dir), dir));
}

#[test]
fn a_topic_that_was_recreated_while_a_directory_was_offline_is_served_after_its_return() {
    // Windows does not let a directory with open files be moved.
    if !ottla_os::file::RENAMES_OPEN_FILES {
        return;
    }
    for lost in [0, 1] {
        let mut world = world_on_real_disk();
        let mut client = world.connect();
        let topic = unique("recreated");
        spread(&world, &mut client, &topic);
        let dir = world.place(&topic, lost).0;
        assert_eq!(produce_to(&mut client, &topic, lost, batch(&["old"])).error_code, 0);
        fs::rename(&dir, aside(&dir)).unwrap();
        one_directory_is_offline(&world, &mut client, &topic, lost, 1 - lost);
        let delete = DeleteTopicsRequest::default().with_topic_names(vec![name(&topic)]).with_timeout_ms(60_000);
        assert_eq!(client.call(&delete, 5).responses[0].error_code, 0);
        create(&mut client, &topic, 2, &[]);
        assert_eq!(produce_to(&mut client, &topic, lost, batch(&["new"])).error_code, 0);
        drop(client);
        world.stop();
        fs::rename(aside(&dir), &dir).unwrap();
        for _ in 0..2 {
            start_on_real_disk(&mut world);
            assert_eq!(values_of(&mut world.connect(), &topic, lost, 0), [(0, "new".to_owned())]);
            let is_kept = dir.join(format!("{topic}-{lost}")).exists();
            assert!(!is_kept && moves::named(&dir, &topic, "-stray").is_empty(), "the deleted topic's log is removed");
            world.stop();
        }
    }
}

#[test]
fn a_replica_whose_active_segment_was_deleted_or_replaced_goes_offline_alone() {
    // Windows does not let an open file be deleted.
    if !ottla_os::file::RENAMES_OPEN_FILES {
        return;
    }
    let world = world_on_real_disk();
    let mut client = world.connect();
    let topic = unique("deleted");
    create(&mut client, &topic, 4, &[]);
    assert!((0..4).all(|partition| produce_code(&mut client, &topic, partition) == 0));
    fs::remove_dir_all(world.place(&topic, 0).1).unwrap();
    let segment = world.place(&topic, 1).1.join("00000000000000000000.log");
    fs::copy(&segment, aside(&segment)).and_then(|_| fs::rename(aside(&segment), &segment)).unwrap();
    for (lost, kept) in [(0, 2), (1, 3)] {
        wait_for("a rejected write", || produce_code(&mut client, &topic, lost) != 0);
        one_directory_is_offline(&world, &mut client, &topic, lost, kept);
    }
}

#[test]
fn an_idle_node_notices_a_lost_log_directory_and_a_lost_metadata_directory() {
    // Windows does not let a directory with open files be moved.
    if !ottla_os::file::RENAMES_OPEN_FILES {
        return;
    }
    let world = world_on_real_disk();
    let directories = world.node.as_ref().unwrap().node().replicas.directories();
    let lose = |name: &str| fs::rename(world.dir.path().join(name), aside(&world.dir.path().join(name))).unwrap();
    lose("b");
    wait_for("the log directory to go offline", || directories.is_offline(1));
    assert_eq!((directories.is_offline(0), directories.fatal()), (false, None));
    lose("metadata");
    wait_for("a fatal error", || directories.fatal().is_some());
    let reason = directories.fatal().unwrap();
    assert!(reason.starts_with("Shutdown broker because the metadata log dir "), "{reason}");
}

#[test]
fn an_unwritable_log_directory_goes_offline_and_its_new_partitions_go_elsewhere() {
    let world = World::new();
    let mut client = world.connect();
    let (old, new) = (unique("old"), unique("new"));
    let (lost, kept, dir) = spread(&world, &mut client, &old);
    world.disk.break_below(&dir, Fault::Unwritable);
    create(&mut client, &new, 4, &[]);
    assert!((0..4).all(|partition| produce_code(&mut client, &new, partition) == 0));
    one_directory_is_offline(&world, &mut client, &old, lost, kept);
}

#[test]
fn a_sole_replica_that_fails_alone_has_no_leader_until_a_restart() {
    let mut world = World::new();
    let mut client = world.connect();
    let topic = unique("alone");
    create(&mut client, &topic, 3, &[("segment.ms", "1")]);
    let (dir, log) = world.place(&topic, 0);
    assert_eq!(world.place(&topic, 2).0, dir);
    assert_eq!(produce_code(&mut client, &topic, 0), 0);
    world.disk.break_below(&log, Fault::Unwritable);
    let mut acknowledged = 1;
    wait_for("a roll to fail", || {
        let code = produce_code(&mut client, &topic, 0);
        acknowledged += usize::from(code == 0);
        code != 0
    });
    one_directory_is_offline(&world, &mut client, &topic, 0, 2);
    assert_eq!(world.node.as_ref().unwrap().node().replicas.directories().offline_ids().len(), 0);
    drop(client);
    world.stop();
    world.disk.repair();
    world.start(&[]);
    let mut client = world.connect();
    wait_for("a leader", || fetch_code(&mut client, &topic, 0) == 0);
    assert_eq!(end_offset(&mut client, &topic), acknowledged as i64);
}
