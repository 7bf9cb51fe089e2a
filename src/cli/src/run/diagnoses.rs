//! The diagnoses and the record activity of `ottla run`. The nodes write their observations when they stop, and they
//! are evaluated here.
//!
//! This needs neither an admin listener nor authentication. The directory is created just before shutdown, and only if
//! diagnoses are requested, so killing `ottla run` leaves nothing behind.

use ottla_broker::boot::ephemeral;
use ottla_diagnostics::activity::{Facts, Scope, summarize};
use ottla_diagnostics::{Coverage, Diagnosis, Id, Observations, UnknownId, diagnose};
use ottla_server::telemetry::report::Section;
use ottla_server::testing::state::observer::ACTIVITY_EXTENSION;
use std::io;
use std::path::PathBuf;

pub(super) const SHOWN_MAX: usize = 20;

/// One value of `--fail-on`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum FailOn {
    All,
    Only(Id),
    Except(Id),
}

impl FailOn {
    pub(super) fn parse(text: &str) -> Result<FailOn, UnknownId> {
        match text.strip_prefix('-') {
            Some(id) => id.parse().map(FailOn::Except).map_err(|_| UnknownId(text.to_owned())),
            None if text == "all" => Ok(FailOn::All),
            None => text.parse().map(FailOn::Only),
        }
    }

    /// Whether `list` selects `id`. An exclusion applies wherever it stands, and exclusions alone imply `all`.
    pub(super) fn selects(list: &[FailOn], id: Id) -> bool {
        let has_only_exclusions = !list.is_empty() && list.iter().all(|it| matches!(it, FailOn::Except(_)));
        let is_included = has_only_exclusions || list.contains(&FailOn::All) || list.contains(&FailOn::Only(id));
        is_included && !list.contains(&FailOn::Except(id))
    }
}

#[derive(Debug)]
pub(super) struct Collector {
    pub dir: PathBuf,
    nodes: usize,
}

#[derive(Debug)]
pub(super) struct Collected {
    pub diagnoses: Vec<Diagnosis>,
    /// What happened to the records. It is empty if no node has reported.
    pub activity: String,
    /// The number of nodes that have written their observations.
    pub nodes: usize,
}

impl Collector {
    pub(super) fn new(nodes: u16) -> io::Result<Collector> {
        // The id differs from the broker's, which other users can read in its command line.
        Ok(Collector { dir: std::path::absolute(ephemeral::dir(&ephemeral::random_id()))?, nodes: nodes.into() })
    }

    /// Makes the nodes write their observations when they stop.
    pub(super) fn request(&self) -> io::Result<()> {
        ottla_os::file::create_private_dir(&self.dir)
    }

    /// Reads and removes the observations that the stopped nodes have written, and derives the diagnoses.
    pub(super) fn collect(&self) -> Collected {
        let nodes: Vec<Observations> = self.files("json").filter_map(|it| serde_json::from_slice(&it).ok()).collect();
        let facts: Vec<Facts> =
            self.files(ACTIVITY_EXTENSION).filter_map(|it| serde_json::from_slice(&it).ok()).collect();
        let _ = std::fs::remove_dir_all(&self.dir);
        let coverage = |count| if count == self.nodes { Coverage::AllBrokers } else { Coverage::SomeBrokers };
        let scope = Scope { since: 0, coverage: coverage(facts.len()) };
        let activity = if facts.is_empty() { String::new() } else { summarize(&facts, scope, &|_| true).text };
        Collected { diagnoses: diagnose(&nodes, coverage(nodes.len())), activity, nodes: nodes.len() }
    }

    /// Returns the contents of the files with this extension.
    fn files(&self, extension: &str) -> impl Iterator<Item = Vec<u8>> {
        let paths = std::fs::read_dir(&self.dir).into_iter().flatten().flatten().map(|file| file.path());
        paths
            .filter(move |path| path.extension().is_some_and(|it| it == extension))
            .filter_map(|path| std::fs::read(path).ok())
    }
}

/// Returns the lines to print for the text of the record activity.
pub(super) fn activity_report(text: &str) -> String {
    Section::Activity.render(text.lines())
}

/// Returns the lines to print. There are none without diagnoses.
pub(super) fn report(diagnoses: &[Diagnosis]) -> String {
    let rest = (diagnoses.len() > SHOWN_MAX).then(|| format!("and {} more", diagnoses.len() - SHOWN_MAX));
    Section::Diagnoses.render(diagnoses.iter().take(SHOWN_MAX).map(ToString::to_string).chain(rest))
}
