//! Where a node without a properties file keeps its data, and which nodes format their empty directories.

use crate::harness::fixture::*;
use ottla_broker::boot::{Options, start};
use ottla_config::VOLUME_VARIABLE;
use std::os::unix::fs::PermissionsExt;
use std::path::{Path, PathBuf};

fn plain(overrides: &[&str]) -> Options {
    let overrides = ["listeners=PLAINTEXT://127.0.0.1:0"].iter().chain(overrides).map(|text| (*text).to_owned());
    Options { overrides: overrides.collect(), ..Options::default() }
}

/// Starts and stops a node, and returns its cluster id.
fn run(options: Options) -> String {
    let broker = Broker::of(options);
    broker.node().unwrap().node().cluster_id.to_string()
}

fn in_dir(dir: &Path) -> Options {
    plain(&[&format!("log.dirs={}", dir.display())])
}

/// Returns the default directory of earlier releases, and today's.
fn places() -> [PathBuf; 2] {
    [std::env::temp_dir(), ottla_os::locations::state_dir().unwrap()].map(|dir| dir.join("ottla-logs"))
}

#[test]
fn data_moves_from_the_temporary_directory_to_a_private_one() {
    in_own_process("node::default_dir::data_moves_from_the_temporary_directory_to_a_private_one", || {
        let [temporary, lasting] = places();
        let running = Broker::of(in_dir(&temporary));
        let message = start(plain(&[])).unwrap_err().message;
        assert!(message.contains("a running node uses"), "{message}");
        running.stop();

        let id = run(in_dir(&temporary));
        std::fs::set_permissions(&temporary, std::fs::Permissions::from_mode(0o775)).unwrap();
        assert_eq!(run(plain(&[])), id);
        assert_eq!(lasting.metadata().unwrap().permissions().mode() & 0o777, 0o700);
        assert!(!temporary.exists());
        assert_eq!(run(plain(&[])), id);
    });
}

#[test]
fn data_in_both_places_prevents_startup() {
    in_own_process("node::default_dir::data_in_both_places_prevents_startup", || {
        let ids = places().map(|dir| run(in_dir(&dir)));
        let message = start(plain(&[])).unwrap_err().message;
        assert!(places().iter().all(|dir| message.contains(&*dir.to_string_lossy())), "{message}");
        assert_eq!(places().map(|dir| run(in_dir(&dir))), ids);
    });
}

#[test]
fn the_image_uses_its_volume_unless_the_data_is_in_the_temporary_directory() {
    in_own_process(
        "node::default_dir::the_image_uses_its_volume_unless_the_data_is_in_the_temporary_directory",
        || {
            let ([temporary, _], volume) = (places(), std::env::temp_dir().join("volume"));
            let in_image = || {
                let environment = vec![(VOLUME_VARIABLE.to_owned(), volume.display().to_string())];
                Options { environment, ..plain(&[]) }
            };
            std::fs::create_dir(&temporary).unwrap();
            assert_eq!(run(in_image()), run(in_dir(&volume)));

            let earlier = run(in_dir(&temporary));
            assert!(start(in_image()).unwrap_err().message.starts_with("Both "));
            std::fs::remove_dir_all(&volume).unwrap();
            std::fs::set_permissions(&temporary, std::fs::Permissions::from_mode(0o775)).unwrap();
            assert_eq!(run(in_image()), earlier);
            assert_eq!(temporary.metadata().unwrap().permissions().mode() & 0o777, 0o775);
        },
    );
}

#[test]
fn a_node_with_a_file_writes_nothing_to_the_mount_point_of_a_missing_volume() {
    let dir = tempfile::tempdir().unwrap();
    let (data, away) = (dir.path().join("data"), dir.path().join("away"));
    let id = run(Broker::options(dir.path(), &[]));
    let options = Broker::options(dir.path(), &[]);
    assert_eq!(options.environment, []);

    std::fs::rename(&data, &away).unwrap();
    std::fs::create_dir(&data).unwrap();
    let message = start(options.clone()).unwrap_err().message;
    assert!(message.contains("mount its volume") && message.contains("`ottla format -c "), "{message}");
    // This fails unless the directory is still empty.
    std::fs::rename(&away, &data).unwrap();
    assert_eq!(run(options), id);
}
