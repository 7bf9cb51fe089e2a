//! Periodic snapshots, which another thread writes while the controller continues.

use super::*;
use crate::raft::snapshot;
use crate::raft::wire::PeerSnapshot;
use crate::snapshot_job::SnapshotJob;

fn register(id: i32) -> Request {
    Request::RegisterController(RegisterController {
        controller_id: 100 + id,
        incarnation_id: Uuid::from_u128(1),
        listeners: Vec::new(),
        features: Vec::new(),
    })
}

fn open(disk: &SimStorage) -> ControllerCore {
    format_if_needed(disk, false).unwrap();
    let params = params(Arc::new(disk.clone()), &log_dir(), &schema(), DIRECTORY);
    ControllerCore::open(params, now(0), Rng::from_seed(1)).unwrap()
}

/// Commits `count` registrations, and returns the snapshot that becomes due.
fn commit(core: &mut ControllerCore, count: i32) -> Option<SnapshotJob> {
    (0..count).for_each(|id| core.request(0, &register(id), now(1)).unwrap());
    let outputs = core.drive(now(1)).unwrap();
    assert_eq!(outputs.completed.iter().filter(|done| done.result.is_ok()).count(), count as usize);
    outputs.snapshot
}

/// The bytes of all snapshots, complete or not.
fn snapshot_bytes(disk: &SimStorage) -> u64 {
    let files = disk.read_dir(&metadata_partition_dir(&log_dir())).unwrap();
    files.iter().filter(|file| file.name.contains(checkpoint::SUFFIX)).map(|file| file.len).sum()
}

#[test]
fn the_controller_thread_writes_no_byte_of_a_snapshot() {
    for count in [30, 300] {
        let disk = SimStorage::new();
        let mut core = open(&disk);
        let (bytes_before, id_before) = (snapshot_bytes(&disk), core.snapshot_id());
        let job = commit(&mut core, count).unwrap();
        let end_offset = core.image().last_offset() + 1;
        assert!(commit(&mut core, count).is_none(), "decisions continue, and no second job starts");
        assert_eq!(snapshot_bytes(&disk), bytes_before);

        let written = job.run();
        let bytes_after = snapshot_bytes(&disk);
        assert!(bytes_after > bytes_before + 20 * count as u64);
        assert_eq!(core.snapshot_id(), id_before);
        core.snapshot_encoded(written).unwrap();
        assert_eq!(snapshot_bytes(&disk), bytes_after);
        assert_eq!(core.snapshot_id().unwrap().end_offset, end_offset);
        assert!(commit(&mut core, 0).is_some(), "what was committed meanwhile counts towards the next snapshot");
    }
}

#[test]
fn startup_removes_a_snapshot_that_was_not_completed() {
    let disk = SimStorage::new();
    let mut core = open(&disk);
    let before = snapshot_bytes(&disk);
    commit(&mut core, 30).unwrap().run();
    drop(core);
    disk.kill();
    assert_eq!(open(&disk).image().controllers().count(), 30);
    assert_eq!(snapshot_bytes(&disk), before);
}

#[test]
fn a_snapshot_of_the_leader_supersedes_the_one_that_is_being_written() {
    let mut quorum = Quorum::new();
    let leader = quorum.elect();
    (0..20).for_each(|_| drop(quorum.step()));
    let follower = (leader + 1) % 3;
    // The test drives this follower itself, so that it can hold back the job.
    let mut core = quorum.cores[follower].take().unwrap();
    let mut last_message = PeerMessage::default();
    let job = (0..200).find_map(|id| {
        let time = now(quorum.at);
        for message in quorum.queue.iter().filter(|message| message.to == follower as i32 + 1) {
            core.step(message.clone(), time).unwrap();
            last_message = message.clone();
        }
        let outputs = core.drive(time).unwrap();
        if let Some(sync) = outputs.sync {
            sync.run().unwrap();
            core.synced(&sync, time).unwrap();
        }
        quorum.queue.extend(outputs.messages);
        quorum.cores[leader].as_mut().unwrap().request(1_000, &register(id), time).unwrap();
        quorum.step();
        outputs.snapshot
    });
    quorum.ask(&register(500));

    let image = quorum.cores[leader].as_ref().unwrap().image().clone();
    let newer = SnapshotJob { image, voters: None, wall_ms: 0, destination: None }.run();
    let data = snapshot::pack(newer.id, &newer.bytes.unwrap());
    let snapshot = Some(PeerSnapshot { index: 1_000, term: last_message.term, data });
    let message = PeerMessage { kind: MessageKind::Snapshot, snapshot, entries: Vec::new(), ..last_message };
    core.step(message, now(quorum.at)).unwrap();
    assert!(core.drive(now(quorum.at)).unwrap().is_replaced);

    let before = snapshot_bytes(&quorum.disks[follower]);
    core.snapshot_encoded(job.unwrap().run()).unwrap();
    assert_eq!(core.snapshot_id(), Some(newer.id));
    assert_eq!(snapshot_bytes(&quorum.disks[follower]), before);
}
