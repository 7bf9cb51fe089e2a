//! The layout of the help. `-h` fits on a screen of 80 by 24, and `--help` shows everything, grouped by purpose.
//!
//! The texts are the doc comments of the commands and options. `-h` shows only their first paragraph, which has about
//! 40 columns beside an option. Kafka's tools and the commands of `kafka-storage` print Kafka's help instead.

use clap::{Arg, Command};

/// The exit code for a wrong command line.
pub(crate) const USAGE_ERROR: u8 = 2;

// The headings that several commands share.
pub(crate) use ottla_broker::boot::headings::{DATA, HTTP, LIFECYCLE, TESTING};
pub(crate) const CONFIGURATION: &str = "Configuration";
pub(crate) const CONNECTION: &str = "Connection";
pub(crate) const FAILURES: &str = "Failures";

const COLUMNS_MAX: usize = 100;

/// A title, and the names that belong to it.
type Group = (&'static str, &'static [&'static str]);

const COMMAND_GROUPS: &[Group] = &[
    ("Configuration commands", &["config", "check"]),
    ("Development commands", &["run", "cluster", "copy", "schema-registry"]),
    ("Operations commands", &["doctor", "can-stop", "balance", "undelete", "restore", "accept-loss", "recover-quorum"]),
    ("Shell commands", &["tools", "completions"]),
    (
        "Storage commands, as in kafka-storage",
        &["format", "info", "version-mapping", "feature-dependencies", "random-uuid"],
    ),
];
const COMMON_COMMANDS: &[Group] = &[("Common commands", &["run", "cluster", "doctor", "config", "tools"])];

/// The options that `-h` shows, for the commands that have too many for one screen.
const COMMON_OPTIONS: &[Group] = &[
    ("ottla", &["override", "port", "ephemeral", "topic", "schema-registry", "ui"]),
    (
        "copy",
        &[
            "bootstrap-server",
            "command-config",
            "schema-registry",
            "topic",
            "last",
            "since",
            "until",
            "partition",
            "group",
            "rate",
            "mask-all",
            "keep",
            "mask",
            "repartition",
            "to",
        ],
    ),
    (
        "restore",
        &["bootstrap-server", "command-config", "schema-registry", "topic", "until", "no-groups", "as", "config"],
    ),
    (
        "run",
        &[
            "nodes",
            "override",
            "port",
            "topic",
            "seed",
            "schema-registry",
            "ui",
            "strict",
            "chaos",
            "repeat",
            "fail-on",
            "ui-on-failure",
            "log",
        ],
    ),
    ("cluster", &["nodes", "override", "port", "dir", "ephemeral"]),
    (
        "balance",
        &[
            "bootstrap-server",
            "command-config",
            "drain",
            "rebalance",
            "allow-fewer-racks",
            "execute",
            "throttle",
            "no-throttle",
        ],
    ),
];

#[derive(Clone, Copy, Debug)]
pub(crate) enum Layout {
    Short,
    Long,
}

impl Layout {
    /// A `-h` that is not Ottla's, as in `ottla run -- df -h`, is harmless: the layout does not affect parsing.
    pub(crate) fn requested_by(words: &[String]) -> Layout {
        match words.iter().map(String::as_str).find(|word| ["-h", "--help"].contains(word)) {
            Some("-h") => Layout::Short,
            _ => Layout::Long,
        }
    }
}

/// Returns the tree of commands with its help in this layout.
pub(crate) fn lay_out(root: Command, layout: Layout) -> Command {
    let root = root.max_term_width(COLUMNS_MAX);
    let (root, groups) = match layout {
        Layout::Short => (
            shorten(root, "ottla").after_help("Use `ottla --help` for all commands and options, and examples."),
            COMMON_COMMANDS,
        ),
        Layout::Long => (join_paragraphs(root), COMMAND_GROUPS),
    };
    // Clap cannot group commands, so its list is hidden and ours takes its place.
    let list = list_commands(&root, groups);
    root.mut_subcommands(|command| command.hide(true))
        .before_help(list)
        .help_template("{about-with-newline}\n{usage-heading} {usage}\n\n{before-help}{all-args}{after-help}")
}

/// Lists only the common options, without headings. `path` is how the user calls the command.
fn shorten(command: Command, path: &str) -> Command {
    let common = COMMON_OPTIONS.iter().find(|(name, _)| *name == command.get_name()).map(|(_, options)| *options);
    let more = if common.is_some() { "all options" } else { "more details" };
    command
        .after_help(format!("Use `{path} --help` for {more}."))
        .mut_args(|option| {
            let is_shown = common.is_none_or(|names| option.get_long().is_some_and(|name| names.contains(&name)));
            option.help_heading(None).hide_short_help(!is_shown)
        })
        .mut_subcommands(|command| {
            let path = format!("{path} {}", command.get_name());
            shorten(command, &path)
        })
}

/// Shows each option's summary and details as one paragraph, so that blank lines separate only the options.
fn join_paragraphs(command: Command) -> Command {
    let join = |option: Arg| {
        let Some(text) = option.get_long_help().or(option.get_help()) else { return option };
        let text = format!("{}.", text.to_string().replace("\n\n", " ").trim_end_matches('.'));
        option.long_help(text)
    };
    command.mut_args(join).mut_subcommands(join_paragraphs)
}

fn list_commands(root: &Command, groups: &[Group]) -> String {
    let (header, literal) = (root.get_styles().get_header(), root.get_styles().get_literal());
    let width = groups.iter().flat_map(|(_, names)| *names).map(|name| name.len()).max().unwrap_or(0);
    let row = |name: &&str| {
        let about = root.find_subcommand(name)?.get_about()?;
        Some(format!("\n  {literal}{name:width$}{literal:#}  {about}"))
    };
    let section = |(title, names): &Group| {
        format!("{header}{title}:{header:#}{}", String::from_iter(names.iter().filter_map(row)))
    };
    Vec::from_iter(groups.iter().map(section)).join("\n\n")
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::arguments::Arguments;
    use clap::CommandFactory;

    fn command(layout: Layout) -> Command {
        lay_out(Arguments::command(), layout)
    }

    /// Returns every visible command whose help is ours, with the words that call it.
    fn all_commands() -> Vec<(String, Command)> {
        let (mut pending, mut all) = (vec![("ottla".to_owned(), Arguments::command())], Vec::new());
        while let Some((path, command)) = pending.pop() {
            let ours = command.get_subcommands().filter(|it| !it.is_hide_set() && !it.is_disable_help_flag_set());
            pending.extend(ours.map(|it| (format!("{path} {}", it.get_name()), it.clone())));
            all.push((path, command));
        }
        all
    }

    /// Returns the help on a terminal of 80 columns, and checks that it fits that width.
    fn screen(path: &str, flag: &str) -> String {
        let line: Vec<String> = path.split(' ').chain([flag]).map(str::to_owned).collect();
        let text =
            command(Layout::requested_by(&line)).term_width(80).try_get_matches_from(line).unwrap_err().to_string();
        assert!(text.lines().all(|line| line.chars().count() <= 80), "{text}");
        text
    }

    #[test]
    fn the_command_line_is_consistent() {
        command(Layout::Short).debug_assert();
        command(Layout::Long).debug_assert();
    }

    #[test]
    fn short_help_fits_on_a_screen_and_points_to_the_long_help() {
        for (path, _) in all_commands() {
            let text = screen(&path, "-h");
            assert!(text.lines().count() <= 24 && text.contains(&format!("`{path} --help`")), "{text}");
        }
    }

    #[test]
    fn long_help_lists_each_visible_command_and_option_once() {
        for (path, command) in all_commands() {
            let text = screen(&path, "--help");
            let rows = |start: String| {
                text.lines().filter(|line| format!("{line} ").replace('[', " ").starts_with(&start)).count()
            };
            for it in command.get_subcommands() {
                assert_eq!(rows(format!("  {}  ", it.get_name())), usize::from(!it.is_hide_set()), "{it} in {text}");
            }
            for (name, it) in command.get_arguments().filter_map(|it| Some((it.get_long()?, it))) {
                assert_eq!(rows(format!("      --{name} ")), usize::from(!it.is_hide_set()), "{name} in {text}");
            }
        }
    }

    #[test]
    fn options_are_described_and_more_than_three_are_grouped() {
        for (path, command) in all_commands() {
            let options = Vec::from_iter(command.get_arguments().filter(|it| !it.is_hide_set() && !it.is_positional()));
            for option in &options {
                assert!(option.get_help().is_some(), "{path}: {}", option.get_id());
                assert!(options.len() <= 3 || option.get_help_heading().is_some(), "{path}: {}", option.get_id());
            }
        }
    }

    #[test]
    fn the_tables_name_only_commands_and_options_that_exist() {
        let (root, all) = (Arguments::command(), all_commands());
        for name in COMMAND_GROUPS.iter().chain(COMMON_COMMANDS).flat_map(|(_, names)| *names) {
            assert!(root.find_subcommand(name).is_some(), "{name}");
        }
        for (name, options) in COMMON_OPTIONS {
            let (_, command) = all.iter().find(|(_, it)| it.get_name() == *name).unwrap();
            for option in *options {
                assert!(command.get_arguments().any(|it| it.get_long() == Some(option)), "{name} --{option}");
            }
        }
    }
}
