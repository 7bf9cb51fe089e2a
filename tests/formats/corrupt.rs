//! The directory of a node whose partitions have manifests: one is intact, one has lost a segment, and one has records
//! that a recovery has set aside.
//!
//! Segments are removed together with their indexes, so the manifest is the only evidence of a loss.

use super::{KEPT, Released, TIME, all};
use crate::harness::client::Client;
use crate::harness::fixture::*;
use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};

pub(super) const MANIFEST: &str = ".ottla-manifest.deleted";
const CORRUPT_MESSAGE: i16 = 2;
const RECORDS: i64 = 5;
/// The offset of the record that is lost or corrupt.
const VICTIM: i64 = 2;
const ASIDE: &str = "aside-0/aside-00000000000000000002.0";
/// Two files next to the log directory: a copy of [`ASIDE`], and the segment that the topic `lost` has lost.
const ASIDE_COPY: &str = "aside-copy";
const LOST_SEGMENT: &str = "lost-segment";

fn segment(home: &Path, topic: &str, base_offset: i64) -> PathBuf {
    data(home, &format!("{topic}-0/{base_offset:020}.log"))
}

/// Removes the victim's segment and its indexes, and returns the bytes of the segment.
fn remove_segment(home: &Path, topic: &str) -> Vec<u8> {
    let log = segment(home, topic, VICTIM);
    let bytes = std::fs::read(&log).unwrap();
    for suffix in ["log", "index", "timeindex"] {
        std::fs::remove_file(log.with_extension(suffix)).unwrap();
    }
    bytes
}

fn append(client: &mut Client, topic: &str, offset: i64) {
    let appended = produce(client, topic, batch_at(TIME, &[&offset.to_string()]));
    assert_eq!((appended.error_code, appended.base_offset), (0, offset));
}

fn records(offsets: impl IntoIterator<Item = i64>) -> Vec<(i64, String)> {
    offsets.into_iter().map(|offset| (offset, offset.to_string())).collect()
}

/// Stores everything that the checks look for. It takes three starts, and returns the node of the last one.
pub(super) fn fill(home: &Path, start: impl Fn() -> Released) -> Released {
    let node = start();
    let client = &mut Client::connect(node.address);
    for topic in ["intact", "lost"] {
        // Each batch gets its own segment.
        create(client, topic, 1, &[KEPT, ("internal.segment.bytes", "100")]);
        (0..RECORDS).for_each(|offset| append(client, topic, offset));
    }
    node.end("-TERM");
    std::fs::write(home.join(LOST_SEGMENT), remove_segment(home, "lost")).unwrap();

    let node = start();
    let client = &mut Client::connect(node.address);
    create(client, "aside", 1, &[KEPT]);
    (0..RECORDS).for_each(|offset| append(client, "aside", offset));
    node.end("-KILL");
    let mut bytes = std::fs::read(segment(home, "aside", 0)).unwrap();
    let batch_bytes = bytes.len() / RECORDS as usize;
    bytes[(VICTIM as usize + 1) * batch_bytes - 2] ^= 1;
    std::fs::write(segment(home, "aside", 0), &bytes).unwrap();

    let node = start();
    assert_only_the_victim_is_lost(&mut Client::connect(node.address), "lost");
    let aside = std::fs::read(data(home, ASIDE)).unwrap();
    assert_eq!(aside, bytes[VICTIM as usize * batch_bytes..]);
    std::fs::write(home.join(ASIDE_COPY), aside).unwrap();
    node
}

/// Checks that everything of [`fill`] is there, and that the logs take records. `round` counts the earlier calls.
fn check(home: &Path, client: &mut Client, round: i32) {
    let round = i64::from(round);
    assert_eq!(all(client, "intact"), records(0..RECORDS + round));
    assert_only_the_victim_is_lost(client, "lost");
    assert_eq!(all(client, "aside"), records(0..VICTIM + round));
    for (topic, end) in [("intact", RECORDS), ("lost", RECORDS), ("aside", VICTIM)] {
        append(client, topic, end + round);
    }
    assert_eq!(std::fs::read(data(home, ASIDE)).unwrap(), std::fs::read(home.join(ASIDE_COPY)).unwrap());
}

fn assert_only_the_victim_is_lost(client: &mut Client, topic: &str) {
    assert_eq!(fetch(client, topic, VICTIM).error_code, CORRUPT_MESSAGE, "{topic}");
    for offset in (0..RECORDS).filter(|offset| *offset != VICTIM) {
        assert_eq!(read(client, topic, offset)[..1], records([offset]), "{topic}");
    }
}

/// Runs `check` for each directory of [`fill`] that no other build has opened yet.
fn for_each_home(check: impl Fn(&Path)) {
    for dir in super::unpack_all(super::has_format_4) {
        ["damaged-stopped", "damaged-killed"].iter().for_each(|name| check(&dir.path().join(name)));
    }
}

fn start(home: &Path) -> Broker {
    Broker::of(super::options(home, &[]))
}

#[test]
fn lost_offsets_stay_lost_and_records_that_were_set_aside_stay() {
    for_each_home(|home| {
        let options = || super::options(home, &[]);
        super::start_three_times(home, options, |broker, round| check(home, &mut broker.connect(), round));
    });
}

#[test]
fn the_manifest_of_a_release_shows_that_a_segment_is_missing_and_that_one_is_back() {
    for_each_home(|home| {
        remove_segment(home, "intact");
        std::fs::copy(home.join(LOST_SEGMENT), segment(home, "lost", VICTIM)).unwrap();
        let broker = start(home);
        assert_only_the_victim_is_lost(&mut broker.connect(), "intact");
        assert_eq!(all(&mut broker.connect(), "lost"), records(0..RECORDS));
    });
}

/// Shows that the two tests above depend on the release's manifests, and on no other file.
#[test]
fn without_the_manifest_of_a_release_a_missing_segment_is_only_a_gap() {
    for_each_home(|home| {
        remove_segment(home, "intact");
        let topics = ["intact", "lost"];
        for topic in topics {
            std::fs::remove_file(data(home, &format!("{topic}-0/{MANIFEST}"))).unwrap();
        }
        let broker = start(home);
        for topic in topics {
            assert_eq!(read(&mut broker.connect(), topic, VICTIM)[..1], records([VICTIM + 1]), "{topic}");
        }
    });
}

#[test]
fn consumers_skip_a_loss_that_a_release_has_accepted() {
    for dir in super::unpack_all(super::has_format_5) {
        for name in ["accepted-stopped", "accepted-killed"] {
            let home = &dir.path().join(name);
            let check = |broker: &Broker, round| {
                let (client, end) = (&mut broker.connect(), RECORDS + i64::from(round));
                assert_eq!(all(client, "lost"), records((0..end).filter(|offset| *offset != VICTIM)));
                append(client, "lost", end);
            };
            super::start_three_times(home, || super::options(home, &[]), check);
        }
    }
}

/// A start on a full disk depends on finding the release's reserve by its name.
#[test]
fn startup_frees_the_reserve_of_a_release() {
    for_each_home(|home| {
        let (reserve, link) = (data(home, "ottla-reserve"), home.join("reserve-link"));
        std::fs::hard_link(&reserve, &link).unwrap();
        start(home).stop();
        assert_eq!(link.metadata().unwrap().nlink(), 1);
    });
}
