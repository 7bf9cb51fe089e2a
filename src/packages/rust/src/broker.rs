//! A single broker, which can be killed and started again on its data.

use crate::chaos::Chaos;
use crate::failure::{self, ReportOnPanic};
use crate::process::{Addresses, Home, Process};
use crate::{Controls, Error, Options, Result, lock, strict};
use std::fmt;
use std::io::Write;
use std::ops::Deref;
use std::process::{Child, Stdio};
use std::sync::Mutex;
use std::time::Duration;

/// A running broker, with the methods of [`Controls`]. It ends when it is dropped, and with this process at the latest.
#[must_use = "the broker ends when it is dropped"]
pub struct Broker {
    home: Home,
    options: Options,
    addresses: Addresses,
    controls: Controls,
    ui_on_failure: Option<Duration>,
    state: Mutex<State>,
}

enum State {
    Running(Process),
    Killed(Janitor),
    Stopped,
}

impl Broker {
    /// Starts an empty broker on a free port, and returns when it serves. Use [`Options`] to configure it.
    pub fn start() -> Result<Broker> {
        Options::new().start()
    }

    pub(crate) fn start_with(mut options: Options) -> Result<Broker> {
        let ui_on_failure = failure::read_variables(&mut options)?;
        let chaos = options.chaos.choose()?;
        options.strict = Some(strict::is_on(options.strict)?);
        options.settings.entry("listeners".to_owned()).or_insert_with(|| "PLAINTEXT://127.0.0.1:0".to_owned());
        let home = Home::new();
        let mut command = home.command(&[], &options, "0");
        command.env("OTTLA_ADMIN_LISTENER", "0");
        command.args(chaos.iter().flat_map(Chaos::flags));
        let (process, addresses) = Process::serve(command, &home)?;
        let controls = Controls::new(addresses.admin_urls.clone(), chaos);
        if options.seed.is_some() {
            controls.skip_seed();
        }
        failure::announce_ui(&controls);
        let state = Mutex::new(State::Running(process));
        Ok(Broker { home, options, addresses, controls, ui_on_failure, state })
    }

    /// `host:port`, for a client's `bootstrap.servers`.
    pub fn bootstrap_servers(&self) -> &str {
        &self.addresses.bootstrap_servers
    }

    /// `http://host:port` of the admin listener, which also serves the web UI.
    pub fn admin_url(&self) -> &str {
        self.addresses.admin_urls.first().map_or("", String::as_str)
    }

    /// Empty without [`Options::schema_registry`].
    pub fn schema_registry_url(&self) -> &str {
        &self.addresses.schema_registry_url
    }

    /// What the broker has logged so far, also before restarts.
    pub fn log(&self) -> String {
        lock(&self.home.output).clone()
    }

    /// Ends the broker as a crash does. Its data stay for [`Broker::restart`].
    pub fn kill(&self) -> Result {
        self.kill_in(&mut lock(&self.state))
    }

    /// Kills the broker if it runs, and returns when it serves again, with the same addresses and data.
    /// If it cannot start, it is stopped for good.
    pub fn restart(&self) -> Result {
        let mut state = lock(&self.state);
        self.kill_in(&mut state)?;
        let killed = std::mem::replace(&mut *state, State::Stopped);
        let mut command = self.home.command(&[], &self.options, port_of(self.schema_registry_url()));
        command.env("OTTLA_ADMIN_LISTENER", port_of(self.admin_url()));
        command.args(self.controls.chaos.iter().flat_map(Chaos::flags));
        if self.options.settings["listeners"].contains(":0") {
            command.args(["--port", port_of(self.bootstrap_servers())]);
        }
        *state = State::Running(Process::serve(command, &self.home)?.0);
        if let State::Killed(janitor) = killed {
            janitor.dismiss();
        }
        self.controls.set_running(1);
        Ok(())
    }

    /// Ends the broker and removes its data, as dropping it does. A second call does nothing.
    pub fn stop(&self) {
        failure::warn_if_no_fault(&self.controls);
        self.home.keep_warnings();
        let mut state = lock(&self.state);
        self.controls.set_silent(1);
        *state = State::Stopped;
    }

    /// The broker's diagnoses, record activity, last warnings and failed requests, as a panic prints them.
    pub fn failure_report(&self) -> String {
        self.report_since(None)
    }

    fn report_since(&self, mark: Option<u64>) -> String {
        failure::report(&self.controls, self.bootstrap_servers(), &self.home, mark)
    }

    /// For a broker that no test drops, such as one in a `static`: prints the report if a panic drops the result.
    /// The report and [`Controls::records`] leave out the records from before this call.
    pub fn report_on_panic(&self) -> ReportOnPanic<'_> {
        let mark = self.controls.mark();
        ReportOnPanic::new(&self.controls, self.ui_on_failure, move || self.report_since(mark)).beginning_test()
    }

    fn kill_in(&self, state: &mut State) -> Result {
        match state {
            State::Running(process) => {
                let janitor = Janitor::start(&self.home)?;
                self.controls.set_silent(1);
                process.kill();
                *state = State::Killed(janitor);
                Ok(())
            }
            State::Killed(_) => Ok(()),
            State::Stopped => Err(Error("the broker is stopped, and its data are removed".to_owned())),
        }
    }
}

impl Deref for Broker {
    type Target = Controls;

    fn deref(&self) -> &Controls {
        &self.controls
    }
}

impl Drop for Broker {
    fn drop(&mut self) {
        drop(ReportOnPanic::new(&self.controls, self.ui_on_failure, || self.failure_report()));
        self.stop();
    }
}

/// Leaves out the log, and the settings with their passwords.
impl fmt::Debug for Broker {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        formatter.debug_tuple("Broker").field(&self.addresses).finish()
    }
}

/// Any free port for an address that is empty.
fn port_of(address: &str) -> &str {
    address.rsplit_once(':').map_or("0", |(_, port)| port)
}

/// Removes the directory of a broker that is down: when it is dropped, or when this process ends in whatever way.
struct Janitor(Child);

impl Janitor {
    fn start(home: &Home) -> Result<Janitor> {
        let mut command = home.janitor_command();
        let child = command.stdin(Stdio::piped()).stdout(Stdio::null()).stderr(Stdio::null()).spawn();
        let program = command.get_program().to_string_lossy();
        child.map(Janitor).map_err(|error| Error(format!("{program} cannot be run: {error}")))
    }

    /// Leaves the directory as it is.
    fn dismiss(mut self) {
        if let Some(input) = &mut self.0.stdin {
            let _ = input.write_all(b"keep\n");
        }
    }
}

impl Drop for Janitor {
    fn drop(&mut self) {
        // Waiting closes the janitor's input first.
        let _ = self.0.wait();
    }
}
