//! One run of the binary.
//!
//! Invariant: a thread of its own starts each process, and lives as long as that does. On Linux the parent that
//! `--stop-with-parent` watches is a thread, and a broker in a `static` must outlive the test that used it first.

use crate::options::flag;
use crate::{Error, Options, PATIENCE, Result, lock, system};
use std::ffi::{OsStr, OsString};
use std::hash::{BuildHasher, RandomState};
use std::io::{self, BufRead, BufReader, Read, Write};
use std::path::{Path, PathBuf};
use std::process::{Child, Command};
use std::sync::{Arc, Mutex, OnceLock, mpsc};
use std::thread::{self, JoinHandle};
use std::time::{Duration, Instant};
use std::{env, fmt, fs};

const POLL: Duration = Duration::from_millis(1);

/// What processes have written.
type Output = Arc<Mutex<String>>;

/// An `--ephemeral-id`, its directory, and the output of the processes that have served from it.
pub(crate) struct Home {
    id: String,
    pub directory: PathBuf,
    pub output: Output,
    warnings_at_stop: OnceLock<String>,
}

/// Leaves out the output, which has the settings.
impl fmt::Debug for Home {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        formatter.debug_tuple("Home").field(&self.directory).finish()
    }
}

impl Home {
    /// The id is short, because a cluster has a socket in the directory, whose path has a limit.
    pub fn new() -> Home {
        let id = format!("{:016x}", RandomState::new().hash_one(std::process::id()));
        let directory = env::temp_dir().join(format!("ottla-{id}"));
        Home { id, directory, output: Output::default(), warnings_at_stop: OnceLock::new() }
    }

    /// The command that serves from this directory. `words` come first.
    pub fn command(&self, words: &[&str], options: &Options, registry_port: &str) -> Command {
        let mut command = command(binary());
        command.args(words).args(options.flags());
        command.args(["--ephemeral", "--stop-with-parent"]);
        command.args([flag("ephemeral-id", &self.id), flag("ready-file", self.ready_file())]);
        // A registry that the seed has enabled keeps its port at a restart.
        if options.schema_registry || registry_port != "0" {
            command.arg(flag("schema-registry", registry_port));
        }
        command.env("OTTLA_TEST_CONTROLS", "1").env("OTTLA_ADMIN_FILE", self.directory.join("admin"));
        command.env("OTTLA_SCHEMA_REGISTRY_FILE", self.directory.join("schema-registry"));
        command.env("OTTLA_REPORT_DIR", &self.directory);
        command
    }

    /// The command that removes this directory at the end of its input, unless it reads the line `keep`.
    pub fn janitor_command(&self) -> Command {
        let mut command = command(binary());
        command.args(["janitor", &self.id]);
        command
    }

    /// The warnings and errors of all nodes.
    pub fn warnings(&self) -> String {
        self.warnings_at_stop.get().cloned().unwrap_or_else(|| self.read("warnings"))
    }

    /// Call this before the directory is removed.
    pub fn keep_warnings(&self) {
        self.warnings_at_stop.get_or_init(|| self.read("warnings"));
    }

    /// A missing file counts as empty.
    fn read(&self, name: &str) -> String {
        String::from_utf8_lossy(&fs::read(self.directory.join(name)).unwrap_or_default()).trim().to_owned()
    }

    fn ready_file(&self) -> PathBuf {
        self.directory.with_extension("ready")
    }
}

/// The addresses of a process. Those of disabled services are empty.
#[derive(Debug)]
pub(crate) struct Addresses {
    pub bootstrap_servers: String,
    pub admin_urls: Vec<String>,
    pub schema_registry_url: String,
}

/// Dropping it stops the process.
#[derive(Debug)]
pub(crate) struct Process {
    child: Child,
    parent: JoinHandle<()>,
}

impl Process {
    /// Runs a command of [`Home::command`], and returns when it serves.
    pub fn serve(command: Command, home: &Home) -> Result<(Process, Addresses)> {
        let program = Path::new(command.get_program()).display().to_string();
        let mut process = Process::spawn(command, Arc::clone(&home.output)).map_err(|error| {
            Error(format!("{program} cannot be run (OTTLA_BIN names the binary, or else it is on the PATH): {error}"))
        })?;
        let ready = process.wait_for(&home.ready_file());
        let bootstrap_servers = ready.map_err(|reason| Error(format!("{reason}:\n{}", lock(&home.output))))?;
        for line in home.read("startup-warnings").lines() {
            // The test harness would hide `eprintln!` of a test that passes.
            let _ = writeln!(io::stderr(), "ottla: {line}");
        }
        let admin_urls = home.read("admin").split_terminator(',').map(str::to_owned).collect();
        Ok((process, Addresses { bootstrap_servers, admin_urls, schema_registry_url: home.read("schema-registry") }))
    }

    /// Ends the process as a crash does, and returns when its output is read.
    pub fn kill(&mut self) {
        // Waiting would close the input, which asks a server that is still running to remove its data.
        let _input = self.child.stdin.take();
        // Both fail only for a process that has ended already.
        let _ = self.child.kill();
        let _ = self.child.wait();
        self.wait_for_end_of_output();
    }

    fn spawn(mut command: Command, output: Output) -> io::Result<Process> {
        let (reader, writer) = io::pipe()?;
        command.stdout(writer.try_clone()?).stderr(writer);
        system::allow_stop(&mut command);
        let (sender, spawned) = mpsc::channel();
        let parent = thread::Builder::new().name("ottla".to_owned()).spawn(move || {
            let _ = sender.send(command.spawn());
            // The command would keep the pipe open.
            drop(command);
            collect(reader, &output);
        })?;
        Ok(Process { child: spawned.recv().map_err(io::Error::other)??, parent })
    }

    fn wait_for(&mut self, ready_file: &Path) -> Result<String, String> {
        let deadline = Instant::now() + PATIENCE;
        while Instant::now() < deadline {
            // A killed broker would leave the file behind, and the next start would seem ready at once.
            // On Windows, the removal can fail while another process has the file open.
            let taken = fs::read_to_string(ready_file).and_then(|text| fs::remove_file(ready_file).map(|()| text));
            if let Ok(address) = taken {
                return Ok(address.trim().to_owned());
            }
            if let Ok(Some(status)) = self.child.try_wait() {
                self.wait_for_end_of_output();
                let how = status.code().map_or_else(|| status.to_string(), |code| format!("exit code {code}"));
                return Err(format!("ottla ended with {how}"));
            }
            thread::sleep(POLL);
        }
        Err(format!("ottla did not serve within {PATIENCE:?}"))
    }

    fn wait_for_end_of_output(&self) {
        let deadline = Instant::now() + PATIENCE;
        while !self.parent.is_finished() && Instant::now() < deadline {
            thread::sleep(POLL);
        }
    }
}

impl Drop for Process {
    fn drop(&mut self) {
        // The id of a process that was waited for may belong to another by now.
        if let Ok(None) = self.child.try_wait() {
            system::request_stop(&mut self.child);
            self.wait_for_end_of_output();
        }
        self.kill();
    }
}

pub(crate) fn binary() -> OsString {
    env::var_os("OTTLA_BIN").filter(|path| !path.is_empty()).unwrap_or_else(|| "ottla".into())
}

pub(crate) fn command(program: impl AsRef<OsStr>) -> Command {
    // KAFKA_* of the application under test would configure the broker.
    let mut command = system::command(program);
    command.envs(["OTTLA_LOG", "TZ"].into_iter().filter_map(|name| Some((name, env::var_os(name)?))));
    command
}

fn collect(reader: impl Read, output: &Output) {
    for line in BufReader::new(reader).split(b'\n').map_while(io::Result::ok) {
        let line = format!("{}\n", String::from_utf8_lossy(&line));
        lock(output).push_str(&line);
    }
}
