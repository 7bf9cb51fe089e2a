//! Segments and partitions that somebody has moved to another disk, with a symbolic link in their place.

use crate::harness::fixture::*;
use std::fs;
use std::os::unix::fs::symlink;

#[test]
fn symlinked_data_is_kept_after_a_crash_and_while_it_is_unreachable() {
    for linked in ["t-0/00000000000000000000.log", "t-0"] {
        let first = tempfile::tempdir().unwrap();
        let broker = Broker::on(first.path(), &[]);
        let mut client = broker.connect();
        for topic in ["t", "other"] {
            create(&mut client, topic, 1, &[]);
            produce(&mut client, topic, batch(&["a", "b"]));
        }
        let written = read(&mut client, "t", 0);
        assert_eq!(written.len(), 2);
        let copy = crashed_copy(first.path());
        let dir = copy.path();
        let (mounted, away) = (dir.join("mounted"), dir.join("away"));
        fs::rename(data(dir, linked), &mounted).unwrap();
        symlink(&mounted, data(dir, linked)).unwrap();
        symlink(first.path(), data(dir, "backup")).unwrap();
        assert_eq!(read(&mut Broker::on(dir, &[]).connect(), "t", 0), written, "{linked}");

        fs::rename(&mounted, &away).unwrap();
        let broker = Broker::on(dir, &[]);
        let mut client = broker.connect();
        assert_ne!(produce(&mut client, "t", batch(&["c"])).error_code, 0, "{linked}");
        assert_eq!(read(&mut client, "other", 0), written, "{linked}");
        broker.stop();

        fs::rename(&away, &mounted).unwrap();
        assert_eq!(read(&mut Broker::on(dir, &[]).connect(), "t", 0), written, "{linked}");
    }
}
