//! Describes a tool's command-line syntax. Kafka's tools use two parsers, jopt-simple and argparse4j. The descriptions
//! themselves are in [`crate::generated`].

/// The options of a tool that uses jopt-simple.
#[derive(Debug)]
pub struct Syntax {
    /// What `--help` prints above the table.
    pub about: &'static str,
    /// Whether option names may be abbreviated.
    pub abbreviations: bool,
    pub options: &'static [Spec],
    /// Every line of the help table is padded with spaces to this width.
    pub width: usize,
    pub table: &'static str,
}

#[derive(Debug)]
pub struct Spec {
    /// The option's name without dashes.
    pub name: &'static str,
    pub takes: Takes,
    pub default: Option<&'static str>,
    /// If this is not empty, the option requires one of the listed options.
    pub available_if: &'static [&'static str],
}

/// Which argument an option takes as its value.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Takes {
    Nothing,
    /// The next argument, even if it looks like an option.
    Value,
    /// The next argument, unless it looks like an option.
    MaybeText,
    /// The next argument, if it is a number.
    MaybeNumber,
}

/// A tool that uses argparse4j, or one of its commands.
#[derive(Debug)]
pub struct Command {
    pub name: &'static str,
    pub arguments: &'static [Argument],
    /// The groups of which one argument must be given.
    pub required_groups: &'static [usize],
    pub commands: &'static [Command],
    pub usage: &'static str,
    pub help: &'static str,
}

#[derive(Debug)]
pub struct Argument {
    /// The option's names, including dashes. This is empty for a positional argument.
    pub flags: &'static [&'static str],
    /// The name under which the value is kept.
    pub dest: &'static str,
    pub action: Action,
    /// Whether the option takes several values.
    pub many: bool,
    /// The Java type of the value, without its package.
    pub kind: &'static str,
    pub required: bool,
    pub default: Option<&'static str>,
    pub choices: &'static [&'static str],
    /// The mutually exclusive group that the argument belongs to, if any.
    pub group: Option<usize>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Action {
    Store,
    StoreTrue,
    Append,
    Help,
    /// Stops parsing and skips the check for required options. The tool itself prints the version.
    PrintVersionAndExit,
}
