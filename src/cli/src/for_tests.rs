//! The options for tests, which a node, `ottla cluster` and `ottla run` share.

use crate::chaos::{self, ChaosArguments};
use crate::help;
use clap::Args;
use ottla_base::config::layers::parse_switch;
use ottla_base::strict;
use ottla_broker::node::as_version::{self, Release};
use ottla_chaos::Settings;

const CONTROLS_VARIABLE: &str = "OTTLA_TEST_CONTROLS";
const UI_VARIABLE: &str = "OTTLA_UI";
const UI_WRITE_VARIABLE: &str = "OTTLA_UI_WRITE";
const DIAGNOSES_VARIABLE: &str = "OTTLA_DIAGNOSES";
const AS_VERSION_VARIABLE: &str = "OTTLA_AS_VERSION";

#[derive(Clone, Debug, Default, Args)]
pub struct ForTests {
    /// Respond as strictly as Kafka does.
    ///
    /// By default, Ottla spares clients some of Kafka's errors, which can hide a bug in an application. Use this option
    /// to test an application that will run on Kafka. Variable: OTTLA_STRICT=1.
    #[arg(long, help_heading = help::TESTING)]
    strict: bool,

    /// Enable faults, clock control and resets.
    ///
    /// They are served at /control/ on the admin listener. Never use this in production. Variable:
    /// OTTLA_TEST_CONTROLS=1.
    #[arg(long, help_heading = help::TESTING)]
    test_controls: bool,

    #[command(flatten)]
    pub chaos: ChaosArguments,

    /// Serve the web UI.
    ///
    /// It shows topics, records and groups on the admin listener. Variable: OTTLA_UI=1.
    #[arg(long, help_heading = help::HTTP)]
    ui: bool,

    /// Serve the web UI, and let it make changes.
    ///
    /// It can change topics, records, groups and schemas. Variable: OTTLA_UI_WRITE=1.
    #[arg(long, help_heading = help::HTTP)]
    ui_write: bool,

    /// Report common client mistakes.
    ///
    /// They are served at /diagnoses on the admin listener. --ui and --test-controls imply this option. Variable:
    /// OTTLA_DIAGNOSES=1.
    #[arg(long, help_heading = help::HTTP)]
    diagnoses: bool,

    /// Offer clients the APIs of an older Kafka release.
    ///
    /// The oldest is 2.8. Variable: OTTLA_AS_VERSION.
    #[arg(long, value_name = "RELEASE", help_heading = help::TESTING)]
    as_version: Option<String>,
}

/// The effective settings, combined from options and environment variables.
#[derive(Clone, Copy, Debug, Default)]
pub struct Chosen {
    pub strict: bool,
    pub test_controls: bool,
    pub chaos: Option<Settings>,
    pub ui: bool,
    pub ui_write: bool,
    pub diagnoses: bool,
    pub as_version: Option<&'static Release>,
}

impl ForTests {
    /// Combines the options with their environment variables. The error is a message for the user.
    /// A random chaos seed differs from call to call.
    pub fn chosen(&self) -> Result<Chosen, String> {
        let named = self.as_version.clone().or_else(|| variable(AS_VERSION_VARIABLE));
        let as_version = named.map_or(Ok(None), |text| {
            as_version::parse(&text)
                .map_err(|allowed| format!("--as-version ({AS_VERSION_VARIABLE}) is {text:?}: {allowed}"))
        });
        let (test_controls, ui) = (self.test_controls || is_on(CONTROLS_VARIABLE)?, self.ui || is_on(UI_VARIABLE)?);
        let ui_write = self.ui_write || is_on(UI_WRITE_VARIABLE)?;
        let diagnoses = self.diagnoses || is_on(DIAGNOSES_VARIABLE)?;
        let strict = self.strict || is_on(strict::VARIABLE)?;
        let chaos = self.chaos.settings(strict, variable).map_err(|error| error.to_string())?;
        let test_controls = test_controls || chaos.is_some();
        Ok(Chosen { strict, test_controls, chaos, ui: ui || ui_write, ui_write, diagnoses, as_version: as_version? })
    }

    /// Returns the options for a child process with these chaos settings. The child inherits the variables.
    pub fn arguments(&self, settings: Option<Settings>) -> Vec<String> {
        let flags = [(self.test_controls, "--test-controls"), (self.ui, "--ui"), (self.ui_write, "--ui-write")];
        let flags = flags
            .into_iter()
            .chain([(self.diagnoses, "--diagnoses"), (self.strict, "--strict")])
            .filter(|(is_set, _)| *is_set)
            .map(|(_, flag)| flag.to_owned());
        let strict = self.chosen().is_ok_and(|chosen| chosen.strict);
        let flags = flags.chain(settings.into_iter().flat_map(|settings| chaos::arguments(settings, strict)));
        flags.chain(self.as_version.iter().map(|release| format!("--as-version={release}"))).collect()
    }
}

impl Chosen {
    pub fn needs_admin_listener(&self) -> bool {
        self.test_controls || self.ui || self.diagnoses
    }
}

fn variable(name: &str) -> Option<String> {
    std::env::var_os(name).map(|value| value.to_string_lossy().trim().to_owned()).filter(|value| !value.is_empty())
}

/// Reads a boolean environment variable. The error is a message for the user.
pub fn is_on(name: &str) -> Result<bool, String> {
    parse_switch(name, &variable(name).unwrap_or_default()).map_err(|error| error.0)
}
