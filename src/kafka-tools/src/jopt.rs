//! Parses command lines like jopt-simple, and provides the checks of Kafka's `CommandLineUtils`.
//!
//! As in jopt-simple, a value is converted on access, not during parsing. That determines which error is reported.

use std::str::FromStr;

use crate::failure::{Exception, Failure, Outcome};
use crate::jdk;
use crate::syntax::{Spec, Syntax, Takes};

/// The Kafka release that these tools are compatible with.
pub const KAFKA_VERSION: &str = "4.4.0";

#[derive(Debug)]
pub struct Options {
    syntax: &'static Syntax,
    /// The options and their values, in command-line order.
    pub given: Vec<(&'static str, Option<String>)>,
    /// The arguments that belong to no option.
    pub rest: Vec<String>,
}

impl Options {
    pub fn parse(syntax: &'static Syntax, args: &[String]) -> Result<Self, Exception> {
        let mut options = Self { syntax, given: Vec::new(), rest: Vec::new() };
        let mut words = args.iter().cloned().peekable();
        while let Some(word) = words.next().filter(|word| word != "--") {
            if !looks_like_option(&word) {
                options.rest.push(word);
                continue;
            }
            let (spec, attached) = syntax.recognize(&word)?;
            let value = match (spec.takes, attached) {
                (Takes::Nothing, _) => None,
                (_, Some(value)) => Some(value.to_owned()),
                (Takes::Value, None) => Some(words.next().ok_or_else(|| {
                    fault("OptionMissingRequiredArgument", format!("Option {} requires an argument", spec.name))
                })?),
                (Takes::MaybeText, None) => words.next_if(|next| !looks_like_option(next)),
                (Takes::MaybeNumber, None) => words.next_if(|next| next.parse::<i64>().is_ok()),
            };
            options.given.push((spec.name, value));
        }
        options.rest.extend(words);
        options.check_available()?;
        Ok(options)
    }

    /// Like [`Self::parse`], but prints the usage if the command line is invalid.
    pub(crate) fn parse_or_usage(syntax: &'static Syntax, args: &[String]) -> Outcome<Self> {
        Self::parse(syntax, args).map_err(|exception| syntax.usage(&exception.message))
    }

    fn check_available(&self) -> Result<(), Exception> {
        let alone = |spec: &&Spec| !spec.available_if.is_empty() && self.count(spec.available_if) == 0;
        let mut names: Vec<_> = self.syntax.options.iter().filter(alone).map(|spec| spec.name).collect();
        names.retain(|name| self.has(name));
        if names.is_empty() || self.has("help") {
            return Ok(());
        }
        jdk::hash_order(&mut names, |name| jdk::string_hash(name).wrapping_add(31));
        let message = format!("Option(s) {} are unavailable given other options on the command line", jdk::list(names));
        Err(fault("UnavailableOption", message))
    }

    /// Prints the help or the version and exits, if either is requested. An empty command line also prints the help.
    pub(crate) fn help_or_version(&self) -> Outcome {
        if (self.given.is_empty() && self.rest.is_empty()) || self.has("help") {
            return Err(self.usage(self.syntax.about));
        }
        if self.has("version") {
            outln!("{KAFKA_VERSION}");
            return Err(Failure::Exit(0));
        }
        Ok(())
    }

    pub(crate) fn has(&self, name: &str) -> bool {
        debug_assert!(self.syntax.spec(name).is_some(), "the tool has no option {name}");
        self.given.iter().any(|(given, _)| *given == name)
    }

    /// Returns how many of these options are given.
    pub(crate) fn count(&self, names: &[&str]) -> usize {
        names.iter().filter(|name| self.has(name)).count()
    }

    /// Returns the option's values, or its default if it has none.
    pub fn values(&self, name: &str) -> Vec<&str> {
        debug_assert!(self.syntax.spec(name).is_some(), "the tool has no option {name}");
        let given = self.given.iter().filter(|(given, _)| *given == name);
        let mut values: Vec<_> = given.filter_map(|(_, value)| value.as_deref()).collect();
        if values.is_empty() {
            values.extend(self.syntax.spec(name).and_then(|spec| spec.default));
        }
        values
    }

    /// Returns the option's value, and fails if it has several.
    pub(crate) fn value(&self, name: &str) -> Result<Option<&str>, Exception> {
        let mut values = self.values(name);
        if values.len() > 1 {
            let message = format!("Found multiple arguments for option {name}, but you asked for only one");
            return Err(fault("MultipleArgumentsForOption", message));
        }
        Ok(values.pop())
    }

    /// Like [`Self::value`], but returns an empty string if there is no value.
    pub(crate) fn text(&self, name: &str) -> Result<&str, Exception> {
        Ok(self.value(name)?.unwrap_or_default())
    }

    pub(crate) fn number<T: FromStr>(&self, name: &str) -> Result<Option<T>, Exception> {
        let Some(text) = self.value(name)? else { return Ok(None) };
        let reject =
            |cause: Exception| unparsable(name, text, cause.wrapped_in("joptsimple.internal.ReflectionException"));
        jdk::number(text).map(Some).map_err(reject)
    }

    pub(crate) fn require(&self, names: &[&str]) -> Outcome {
        match names.iter().find(|name| !self.has(name)) {
            Some(name) => Err(self.usage(format!("Missing required argument \"[{name}]\""))),
            None => Ok(()),
        }
    }

    pub(crate) fn require_one_of(&self, names: &[&str]) -> Outcome {
        if self.count(names) == 1 {
            return Ok(());
        }
        Err(self.usage(format!("Exactly one of the following arguments is required: [{}]", names.join("], ["))))
    }

    /// Fails if `used` is combined with another option from `others`.
    pub(crate) fn exclude(&self, used: &str, others: &[&str]) -> Outcome {
        match others.iter().find(|other| **other != used && self.has(used) && self.has(other)) {
            Some(other) => Err(self.usage(format!("Option \"[{used}]\" can't be used with option \"[{other}]\""))),
            None => Ok(()),
        }
    }

    /// See [`Syntax::usage`].
    pub(crate) fn usage(&self, message: impl AsRef<str>) -> Failure {
        self.syntax.usage(message.as_ref())
    }
}

impl Syntax {
    /// Prints `message` and the table of options to standard error; the exit code is 1.
    pub fn usage(&self, message: &str) -> Failure {
        let lines = self.table.split('\n').map(|line| format!("{line:0$}", self.width));
        Failure::said(format!("{message}\n{}", jdk::join(lines, "\n")))
    }

    fn spec(&self, name: &str) -> Option<&'static Spec> {
        self.options.iter().find(|spec| spec.name == name)
    }

    /// Parses `--name`, `-name` or `--name=value` into the option and its attached value.
    fn recognize<'a>(&self, word: &'a str) -> Result<(&'static Spec, Option<&'a str>), Exception> {
        let long = word.strip_prefix("--");
        let body = long.unwrap_or(&word[1..]);
        let (name, value) = body.split_once('=').map_or((body, None), |(name, value)| (name, Some(value)));
        let mut begun = self.options.iter().filter(|spec| self.abbreviations && spec.name.starts_with(name));
        let spec = self.spec(name).or_else(|| begun.next().filter(|_| begun.next().is_none()));
        spec.map(|spec| (spec, value)).ok_or_else(|| {
            // After a single dash, an unknown name is treated as combined one-letter options.
            let unknown = if long.is_some() { name.to_owned() } else { body.chars().take(1).collect() };
            fault("UnrecognizedOption", format!("{unknown} is not a recognized option"))
        })
    }
}

/// Creates the exception for an invalid value `text` of the option `name`.
pub(crate) fn unparsable(name: &str, text: &str, cause: Exception) -> Exception {
    fault("OptionArgumentConversion", format!("Cannot parse argument '{text}' of option {name}")).caused_by(cause)
}

fn looks_like_option(word: &str) -> bool {
    word.starts_with('-') && word != "-" && word != "--"
}

fn fault(kind: &str, message: String) -> Exception {
    Exception::new(&format!("joptsimple.{kind}Exception"), message)
}
