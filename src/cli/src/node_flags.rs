//! Combines a node's flags with their variables, and forwards them from `ottla run` and `ottla cluster` to their nodes.
//!
//! [`Options`] declares the flags. Only those whose text must be combined with a variable before it has a value are here.

use crate::chaos_flags::{self, ChaosArguments};
use crate::environment::{is_on, variable};
use crate::help;
use clap::parser::ValueSource;
use clap::{Arg, ArgMatches, Args, Command, FromArgMatches};
use ottla_broker::boot::Options;
use ottla_broker::http::schema_registry;
use ottla_chaos::Settings;
use ottla_server::testing::state::as_version;

const AS_VERSION_VARIABLE: &str = "OTTLA_AS_VERSION";

/// The flags that `ottla run` and `ottla cluster` choose for each node. They accept and forward all the others.
const PER_NODE: &[&str] =
    &["ready-file", "admin-listener", "admin-file", "admin-peer", "schema-registry-file", "ephemeral", "ephemeral-id"];

#[derive(Debug, Default, Args)]
pub(crate) struct NodeFlags {
    #[command(flatten)]
    pub options: Options,

    #[command(flatten)]
    pub chaos: ChaosArguments,

    /// Offer clients the APIs of an older Kafka release.
    ///
    /// The oldest is 2.8. Variable: OTTLA_AS_VERSION.
    #[arg(long, value_name = "RELEASE", help_heading = help::TESTING)]
    as_version: Option<String>,
}

impl From<Options> for NodeFlags {
    fn from(options: Options) -> NodeFlags {
        NodeFlags { options, ..NodeFlags::default() }
    }
}

impl NodeFlags {
    /// Completes `options` with the variables, and with what one flag implies for another. The error is a message for
    /// the user. Call this once, because it may pick a random chaos seed.
    pub(crate) fn resolve(&mut self) -> Result<(), String> {
        let options = &mut self.options;
        for (is_set, name) in options.switches() {
            *is_set = *is_set || is_on(name)?;
        }
        options.chaos = self.chaos.settings(options.strict, variable).map_err(|error| error.to_string())?;
        options.test_controls |= options.chaos.is_some();
        options.ui |= options.ui_write;
        if let Some(text) = self.as_version.clone().or_else(|| variable(AS_VERSION_VARIABLE)) {
            options.as_version = as_version::parse(&text)
                .map_err(|allowed| format!("--as-version ({AS_VERSION_VARIABLE}) is {text:?}: {allowed}"))?;
        }
        if options.schema_registry.is_none() {
            options.schema_registry = std::env::var(schema_registry::VARIABLE).ok().filter(|it| !it.is_empty());
        }
        Ok(())
    }
}

/// The flags that a command accepts on behalf of the nodes that it starts.
#[derive(Debug)]
pub(crate) struct Forwarded {
    pub flags: NodeFlags,
    /// The flags as they were given, each as one word: `--name` or `--name=value`.
    given: Vec<String>,
}

impl Forwarded {
    pub(crate) fn options(&self) -> &Options {
        &self.flags.options
    }

    /// Returns the flags for a child process with these chaos settings, which inherits the variables and the working
    /// directory. The caller adds the schema registry's address, because it differs from node to node.
    pub(crate) fn arguments(&self, settings: Option<Settings>) -> Vec<String> {
        let is_replaced =
            |word: &str| matches!(word.split('=').next(), Some("--chaos" | "--chaos-only" | "--schema-registry"));
        let chaos = settings.into_iter().flat_map(|settings| chaos_flags::arguments(settings, self.options().strict));
        self.given.iter().filter(|word| !is_replaced(word)).cloned().chain(chaos).collect()
    }
}

impl Args for Forwarded {
    fn augment_args(command: Command) -> Command {
        // Without its position in a node's help, a flag is listed where the command flattens this struct.
        command.args(forwarded_flags(&node_command()).map(|(_, flag)| flag.clone().display_order(None)))
    }

    fn augment_args_for_update(command: Command) -> Command {
        Forwarded::augment_args(command)
    }
}

impl FromArgMatches for Forwarded {
    fn from_arg_matches(matches: &ArgMatches) -> Result<Forwarded, clap::Error> {
        let node = node_command();
        let mut given = Vec::new();
        for (name, flag) in forwarded_flags(&node) {
            let id = flag.get_id().as_str();
            if matches.value_source(id) != Some(ValueSource::CommandLine) {
                continue;
            }
            match matches.get_raw(id).filter(|values| flag.get_action().takes_values() && values.len() > 0) {
                Some(values) => given.extend(values.map(|value| format!("--{name}={}", value.display()))),
                None => given.push(format!("--{name}")),
            }
        }
        let flags = NodeFlags::from_arg_matches(&node.try_get_matches_from(&given)?)?;
        Ok(Forwarded { flags, given })
    }

    fn update_from_arg_matches(&mut self, matches: &ArgMatches) -> Result<(), clap::Error> {
        Forwarded::from_arg_matches(matches).map(|parsed| *self = parsed)
    }
}

fn node_command() -> Command {
    NodeFlags::augment_args(Command::new("ottla").no_binary_name(true))
}

fn forwarded_flags(node: &Command) -> impl Iterator<Item = (&str, &Arg)> {
    node.get_arguments().filter_map(|flag| Some((flag.get_long()?, flag))).filter(|(name, _)| !PER_NODE.contains(name))
}

#[cfg(test)]
mod tests {
    use super::*;
    use ottla_chaos::Kinds;

    fn forwarded(line: &str) -> Result<Forwarded, clap::Error> {
        let matches = Forwarded::augment_args(Command::new("run")).try_get_matches_from(line.split(' '))?;
        Forwarded::from_arg_matches(&matches)
    }

    #[test]
    fn a_child_gets_the_given_flags_but_its_own_seed_and_registry() {
        let line =
            "run --ui-write --topic a:2 --chaos --topic=b --chaos-only -evict --schema-registry 0 --as-version 3.9";
        let parent = forwarded(line).unwrap();
        assert_eq!(parent.options().topics, ["a:2", "b"]);
        assert_eq!(parent.options().schema_registry.as_deref(), Some("0"));
        assert_eq!(parent.arguments(None), ["--topic=a:2", "--topic=b", "--ui-write", "--as-version=3.9"]);
        assert_eq!(parent.arguments(Some(Settings { seed: 7, kinds: Kinds::default() }))[4], "--chaos=7");
    }

    #[test]
    fn the_flags_that_differ_from_node_to_node_exist_and_are_not_forwarded() {
        for name in PER_NODE {
            assert!(node_command().get_arguments().any(|flag| flag.get_long() == Some(name)), "{name}");
            let error = forwarded(&format!("run --{name}")).unwrap_err();
            assert_eq!(error.kind(), clap::error::ErrorKind::UnknownArgument, "{name}");
        }
    }
}
