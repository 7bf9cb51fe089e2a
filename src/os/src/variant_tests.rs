//! The same tests for each variant that this system can run. Those of `portable` need `ps` and `lsof`.

use crate::lock::{LOCK_FILE, try_record_lock};
use rustix::event::{PollFd, PollFlags, Timespec, poll};
use rustix::io::retry_on_intr;
use std::fs::{self, File, TryLockError};
use std::io::{self, BufRead, BufReader, Read, Write};
use std::net::{TcpListener, TcpStream};
use std::os::fd::AsFd;
use std::path::Path;
use std::process::{Command, Stdio};
use std::time::Duration;

/// The environment variable that tells a child process which role it plays in a test.
const ROLE: &str = "OTTLA_TEST_ROLE";

/// Returns a command that reruns only the calling test in a child process, with `role` in its environment.
fn copy_of_test(role: impl AsRef<std::ffi::OsStr>) -> Command {
    let mut command = Command::new(std::env::current_exe().unwrap());
    command.args(["--exact", std::thread::current().name().unwrap(), "--nocapture"]).env(ROLE, role);
    command.stdout(Stdio::piped());
    command
}

/// Reads up to a line that ends in `word`. False if the output ends without one.
fn says(output: &mut impl BufRead, word: &str) -> bool {
    output.lines().any(|line| line.unwrap().ends_with(word))
}

fn open_lock_file(dir: &Path) -> File {
    File::options().write(true).create(true).truncate(false).open(dir.join(LOCK_FILE)).unwrap()
}

fn connected() -> (TcpStream, TcpStream) {
    let listener = TcpListener::bind("127.0.0.1:0").unwrap();
    (TcpStream::connect(listener.local_addr().unwrap()).unwrap(), listener.accept().unwrap().0)
}

macro_rules! tests_of {
    ($variant:ident) => {
        mod $variant {
            use super::*;
            use crate::$variant as variant;

            #[test]
            fn the_clock_of_a_thread_does_not_count_the_work_of_its_reader() {
                let current = || variant::thread_clock().map(crate::usage::ThreadClock);
                let Some(waiter) = current() else { return assert_eq!(stringify!($variant), "portable") };
                let work = Duration::from_millis(40);
                let reader = std::thread::spawn(move || {
                    let before = waiter.cpu_time().unwrap();
                    while current().unwrap().cpu_time().unwrap() < work {}
                    waiter.cpu_time().unwrap() - before
                });
                assert!(reader.join().unwrap() < work / 2);
            }

            #[test]
            fn what_was_just_written_is_read_from_the_cache_or_left_to_a_read_that_may_wait() {
                let mut file = tempfile::tempfile().unwrap();
                file.write_all(b"abcdef").unwrap();
                let mut buf = [0; 4];
                let read = variant::read_cached_at(&file, &mut buf, 1).unwrap();
                assert_eq!(read.map(|len| &buf[..len]), variant::READS_CACHED.then_some(&b"bcde"[..]));
            }

            #[test]
            fn caching_stops_at_the_end_of_the_file_or_is_unsupported() {
                let mut file = tempfile::tempfile().unwrap();
                file.write_all(b"abcdef").unwrap();
                let expected = if variant::READS_CACHED { Ok(()) } else { Err(io::ErrorKind::Unsupported) };
                assert_eq!(variant::cache(&file, 1, 100).map_err(|error| error.kind()), expected);
            }

            #[test]
            fn a_file_syncs_and_a_pipe_does_not() {
                let file = tempfile::tempfile().unwrap();
                assert!(variant::sync_data(&file).is_ok() && variant::sync_all(&file).is_ok());
                let pipe = File::from(std::os::fd::OwnedFd::from(io::pipe().unwrap().1));
                assert!(variant::sync_data(&pipe).is_err() && variant::sync_all(&pipe).is_err());
            }

            #[test]
            fn an_allocated_range_has_its_blocks() {
                use std::os::unix::fs::MetadataExt;
                // Avoid the temporary directory, because the suite `portable` has that on ZFS, which reserves no
                // blocks.
                let file = tempfile::tempfile_in(std::env::current_exe().unwrap().parent().unwrap()).unwrap();
                variant::allocate(&file, 0, 300_000).unwrap();
                variant::allocate(&file, 300_000, 5).unwrap();
                let metadata = file.metadata().unwrap();
                assert_eq!(metadata.len(), 300_005);
                assert!(metadata.blocks() * 512 >= 300_005, "{} blocks", metadata.blocks());
            }

            #[test]
            fn a_lock_keeps_a_node_and_kafka_out_also_after_a_sync_of_its_directory() {
                if let Some(dir) = std::env::var_os(ROLE) {
                    let as_kafka = try_record_lock(&open_lock_file(dir.as_ref()));
                    let as_node = variant::try_lock(&open_lock_file(dir.as_ref()));
                    match (as_kafka, as_node) {
                        (Err(TryLockError::WouldBlock), Err(TryLockError::WouldBlock)) => println!("is held"),
                        (Ok(()), Ok(())) => println!("is free"),
                        other => panic!("{other:?}"),
                    }
                    return;
                }
                let dir = tempfile::tempdir().unwrap();
                let other_says = |word| says(&mut &copy_of_test(dir.path()).output().unwrap().stdout[..], word);
                assert!(other_says("is free"));
                let file = open_lock_file(dir.path());
                variant::try_lock(&file).unwrap();
                fs::create_dir(dir.path().join("t-0")).unwrap();
                fs::write(dir.path().join("t-0/0.log"), "a").unwrap();
                crate::file::symlink(dir.path(), &dir.path().join("circle")).unwrap();
                crate::file::symlink(Path::new("missing"), &dir.path().join("broken")).unwrap();
                variant::sync_tree(dir.path()).unwrap();
                assert!(other_says("is held"));
                variant::unlock(file);
                assert!(other_says("is free"));
                assert!(variant::sync_tree(&dir.path().join("missing")).is_err());
            }

            #[test]
            fn a_file_follows_its_head_or_nothing_is_sent() {
                let (near, mut far) = connected();
                let mut file = tempfile::tempfile().unwrap();
                file.write_all(b"abcdef").unwrap();
                let mut position = 1;
                let head = variant::send_before_file(near.as_fd(), b"head").map_err(|error| error.kind());
                let body = variant::send_file(near.as_fd(), &file, &mut position, 4).map_err(|error| error.kind());
                // A copy of the socket in another test's child must not keep the connection open.
                near.shutdown(std::net::Shutdown::Write).unwrap();
                let mut received = String::new();
                far.read_to_string(&mut received).unwrap();
                let rejected = Err(io::ErrorKind::Unsupported);
                let expected =
                    if variant::SENDS_FILES { (Ok(4), Ok(4), 5, "headbcde") } else { (rejected, rejected, 1, "") };
                assert_eq!((head, body, position, &*received), expected);
            }

            #[test]
            fn a_socket_takes_a_limit_for_silence() {
                let (near, _far) = connected();
                let (socket, limit) = (socket2::SockRef::from(&near), Duration::from_secs(1));
                variant::limit_unacknowledged(&socket, limit).unwrap();
                #[cfg(target_os = "linux")]
                if socket.tcp_user_timeout().unwrap() == Some(limit) {
                    return;
                }
                assert_eq!((socket.keepalive().unwrap(), socket.tcp_keepalive_time().unwrap()), (true, limit));
            }

            #[test]
            fn a_byte_that_came_below_the_low_water_mark_is_reported_when_that_is_lowered() {
                let (mut near, far) = connected();
                variant::limit_unsent(&socket2::SockRef::from(&near), 1 << 16);
                variant::set_low_water(far.as_fd(), 1 << 16).unwrap();
                near.write_all(b"a").unwrap();
                variant::set_low_water(far.as_fd(), 1).unwrap();
                let mut polled = [PollFd::new(&far, PollFlags::IN)];
                let long = Timespec { tv_sec: 120, tv_nsec: 0 };
                assert_eq!(retry_on_intr(|| poll(&mut polled, Some(&long))), Ok(1));
            }

            #[test]
            fn clients_get_no_port_below_the_lowest_ephemeral_one() {
                let port = connected().0.local_addr().unwrap().port();
                assert!(variant::ephemeral_port_min().is_none_or(|lowest| lowest <= port), "{port}");
            }

            #[test]
            fn a_missing_directory_is_no_mount() {
                assert!(!variant::is_lasting_mount("/no/such/mount"));
                assert!(!variant::is_in_memory(Path::new("/no/such/mount")));
            }

            #[test]
            fn the_writer_of_a_pipe_knows_what_was_not_read() {
                let (mut reader, mut writer) = io::pipe().unwrap();
                writer.write_all(b"abcdef").unwrap();
                reader.read_exact(&mut [0; 2]).unwrap();
                assert_eq!(variant::unread_bytes(writer.as_fd()), 4);
            }

            #[test]
            fn a_low_limit_of_open_files_is_raised() {
                use rustix::process::{Resource, Rlimit, getrlimit, setrlimit};
                if std::env::var_os(ROLE).is_none() {
                    return assert!(says(&mut &copy_of_test("limited").output().unwrap().stdout[..], "is raised"));
                }
                setrlimit(Resource::Nofile, Rlimit { current: Some(64), ..getrlimit(Resource::Nofile) }).unwrap();
                assert_eq!(variant::open_files_max(), Some(64));
                variant::raise_open_files_max().unwrap();
                assert!(variant::open_files_max().unwrap() > 64);
                println!("is raised");
            }

            #[test]
            fn the_process_knows_its_files_and_its_memory() {
                let _open: Vec<File> = (0..50).map(|_| tempfile::tempfile().unwrap()).collect();
                let usage = variant::usage();
                assert!(usage.open_files.unwrap() >= 50, "{usage:?}");
                assert!((100 << 10..1 << 30).contains(&usage.resident_bytes.unwrap()), "{usage:?}");
            }

            #[test]
            fn another_process_is_found_with_its_arguments_its_program_and_its_directory() {
                if std::env::var_os(ROLE).is_some() {
                    println!("runs");
                    return drop(io::stdin().read_to_end(&mut Vec::new()));
                }
                let dir = tempfile::tempdir().unwrap();
                fs::write(dir.path().join("file"), "content").unwrap();
                let mut child = copy_of_test("waits").current_dir(&dir).stdin(Stdio::piped()).spawn().unwrap();
                let (id, mut output) = (child.id(), BufReader::new(child.stdout.take().unwrap()));
                assert!(says(&mut output, "runs"));
                let found = variant::processes().unwrap().into_iter().find(|process| process.id == id).unwrap();
                assert_eq!(found.command_line.last().unwrap(), "--nocapture");
                assert_eq!(variant::program_of(id).unwrap(), std::env::current_exe().unwrap().canonicalize().unwrap());
                for path in [Path::new("file"), &dir.path().join("file")] {
                    assert_eq!(fs::read(variant::resolve_for(id, path).unwrap()).unwrap(), b"content");
                }
                assert!(child.wait().unwrap().success());
            }

            #[test]
            fn a_process_ends_with_its_parent() {
                match std::env::var(ROLE).as_deref() {
                    Ok("child") => {
                        variant::terminate_at_end_of_parent().unwrap();
                        println!("watches");
                        std::thread::sleep(Duration::from_secs(120));
                        println!("has survived");
                    }
                    Ok(_) => {
                        let mut child = copy_of_test("child").stdout(Stdio::inherit()).spawn().unwrap();
                        child.wait().unwrap();
                    }
                    Err(_) => {
                        let mut parent = copy_of_test("parent").spawn().unwrap();
                        let mut output = BufReader::new(parent.stdout.take().unwrap());
                        assert!(says(&mut output, "watches"));
                        parent.kill().unwrap();
                        parent.wait().unwrap();
                        assert!(!says(&mut output, "has survived"));
                    }
                }
            }
        }
    };
}

#[cfg(target_os = "linux")]
tests_of!(linux);
tests_of!(portable);
