//! The options and variables of chaos, which a node, `ottla cluster` and `ottla run` share.

use crate::help;
use clap::Args;
use ottla_base::rng::Rng;
use ottla_chaos::{Kinds, Settings};

const SEED_VARIABLE: &str = "OTTLA_CHAOS";
const KINDS_VARIABLE: &str = "OTTLA_CHAOS_ONLY";
pub(crate) const REPORT_PATH: &str = "/control/chaos";
/// Random seeds are short, because people type them.
const RANDOM_SEED_MAX: u64 = 999_999;

#[derive(Clone, Debug, Default, Args)]
pub(crate) struct ChaosArguments {
    /// Inject faults that clients should survive.
    ///
    /// SEED is a number that selects the faults, and is random by default. With --strict, they include Kafka's races.
    /// Implies --test-controls. Variable: OTTLA_CHAOS.
    #[arg(long, value_name = "SEED", num_args = 0..=1, require_equals = true, value_parser = parse_seed)]
    #[arg(help_heading = help::TESTING)]
    chaos: Option<Option<u32>>,

    /// Inject only these kinds of faults.
    ///
    /// Separate them with commas: evict, lost-response, disconnect, error, delay, small-fetch, share-lock, leader,
    /// coordinator, fence, or default (all of these except fence). With --strict, there are also late-topic,
    /// late-partition, late-config, late-acl, late-deletion, loading-coordinator, late-markers, or races (all seven).
    /// A minus excludes a kind, as in default,-evict. Implies --chaos. Variable: OTTLA_CHAOS_ONLY.
    #[arg(long, value_name = "KINDS", allow_hyphen_values = true, help_heading = help::TESTING)]
    chaos_only: Option<String>,
}

#[derive(Debug, thiserror::Error)]
pub(crate) enum Error {
    #[error("a seed is a number from 1 to 4294967295")]
    Seed,
    #[error("OTTLA_CHAOS is {0:?}: expected true, false, or a seed from 1 to 4294967295")]
    Variable(String),
    #[error("--chaos-only (OTTLA_CHAOS_ONLY) is {0:?}: {1}")]
    Kinds(String, ottla_chaos::UnknownKind),
    #[error("--chaos-only (OTTLA_CHAOS_ONLY) is \"{0}\", which needs several nodes: use --nodes 3, or add other kinds")]
    SingleNode(Kinds),
    #[error(
        "--chaos-only (OTTLA_CHAOS_ONLY) is {0:?}, but races need strict mode: add --strict, or set OTTLA_STRICT=1"
    )]
    NotStrict(String),
    #[error("--chaos-only (OTTLA_CHAOS_ONLY) is {0:?}, which leaves no kind of fault: remove an exclusion")]
    NoKinds(String),
}

impl ChaosArguments {
    /// Acts as if `--chaos` had been given.
    pub(crate) fn enable(&mut self) {
        self.chaos = Some(self.chaos.flatten());
    }

    /// Combines the options with their variables. If neither has a seed, each call picks another one.
    pub(crate) fn settings(
        &self,
        strict: bool,
        variable: impl Fn(&str) -> Option<String>,
    ) -> Result<Option<Settings>, Error> {
        let (switch, inherited_seed) = match variable(SEED_VARIABLE) {
            None => (None, None),
            Some(text) => match &*text.to_lowercase() {
                "true" | "yes" | "on" => (Some(true), None),
                "0" | "false" | "no" | "off" => (Some(false), None),
                number => (Some(true), Some(parse_seed(number).map_err(|_| Error::Variable(text.clone()))?)),
            },
        };
        let kinds = self.chaos_only.clone().or_else(|| variable(KINDS_VARIABLE));
        let is_on = self.chaos.is_some() || self.chaos_only.is_some() || switch.unwrap_or(kinds.is_some());
        if !is_on {
            return Ok(None);
        }
        let kinds = kinds.map_or(Ok(implied_kinds(strict)), |text| parse_kinds(text, strict))?;
        let random = || 1 + Rng::from_entropy().below(RANDOM_SEED_MAX) as u32;
        let seed = self.chaos.flatten().or(inherited_seed).unwrap_or_else(random);
        Ok(Some(Settings { seed, kinds }))
    }
}

/// Returns the kinds that apply without `--chaos-only`.
fn implied_kinds(strict: bool) -> Kinds {
    if strict { Kinds::default().with_races() } else { Kinds::default() }
}

fn parse_kinds(text: String, strict: bool) -> Result<Kinds, Error> {
    match Kinds::parse_list(&text, implied_kinds(strict)) {
        Ok(kinds) if kinds.names().is_empty() => Err(Error::NoKinds(text)),
        Ok(kinds) if !strict && kinds.races().next().is_some() => Err(Error::NotStrict(text)),
        parsed => parsed.map_err(|error| Error::Kinds(text, error)),
    }
}

fn parse_seed(text: &str) -> Result<u32, Error> {
    text.parse::<u32>().ok().filter(|seed| *seed != 0).ok_or(Error::Seed)
}

/// Rejects settings under which no fault could happen.
pub(crate) fn check_nodes(settings: Option<Settings>, nodes: u16) -> Result<(), Error> {
    match settings {
        Some(Settings { kinds, .. }) if nodes == 1 && kinds.needs_cluster() => Err(Error::SingleNode(kinds)),
        _ => Ok(()),
    }
}

/// Returns the options that give the same settings to a process that inherits this one's variables.
pub(crate) fn arguments(Settings { seed, kinds }: Settings, strict: bool) -> Vec<String> {
    let needs_kinds = kinds != implied_kinds(strict) || std::env::var_os(KINDS_VARIABLE).is_some();
    std::iter::once(format!("--chaos={seed}")).chain(needs_kinds.then(|| format!("--chaos-only={kinds}"))).collect()
}

pub(crate) fn variables(Settings { seed, kinds }: Settings) -> [(&'static str, String); 2] {
    // Implied races are not named, because a test's own broker that turns strict mode off would reject them.
    let excluded = implied_kinds(true).without(kinds).names();
    let is_mostly_implied =
        kinds.without(implied_kinds(true)).names().is_empty() && excluded.len() < kinds.names().len();
    let kinds = match is_mostly_implied && kinds.races().next().is_some() {
        true => Vec::from_iter(excluded.iter().map(|name| format!("-{name}"))).join(","),
        false => kinds.to_string(),
    };
    [(SEED_VARIABLE, seed.to_string()), (KINDS_VARIABLE, kinds)]
}

/// Returns the 7 of `--chaos 7`, which would otherwise be taken for a file or a command.
pub(crate) fn detached_seed(words: &[String]) -> Option<u64> {
    let options = words.windows(2).take_while(|pair| pair[0] != "--");
    options.filter(|pair| pair[0] == "--chaos").find_map(|pair| pair[1].parse().ok())
}

/// Logs how to use a node's chaos. Unusable kinds are no error here, because a test's own node may have inherited them
/// from `ottla run --nodes 3`.
pub(crate) fn log_usage(Settings { seed, kinds }: Settings, has_peers: bool) {
    tracing::info!(
        target: "kafka.Kafka$",
        "The chaos report is at {REPORT_PATH} on the admin listener. To use this seed again, pass --chaos={seed} or set {SEED_VARIABLE}={seed}"
    );
    if kinds.needs_cluster() && !has_peers {
        tracing::warn!(
            target: "kafka.Kafka$",
            "Chaos is limited to {kinds}, so a single node gets no fault. Use `ottla cluster`, or add other kinds to --chaos-only"
        );
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn seed(chaos: Option<Option<u32>>, variables: &[(&str, &str)]) -> Option<u32> {
        let variable = |name: &str| variables.iter().find(|it| it.0 == name).map(|it| it.1.to_owned());
        ChaosArguments { chaos, chaos_only: None }.settings(false, variable).unwrap().map(|settings| settings.seed)
    }

    #[test]
    fn an_option_takes_precedence_over_the_variable() {
        assert_eq!(seed(None, &[]), None);
        assert_eq!(seed(None, &[(SEED_VARIABLE, "1")]), Some(1));
        assert_eq!(seed(Some(None), &[(SEED_VARIABLE, "5")]), Some(5));
        assert_eq!(seed(Some(Some(7)), &[(SEED_VARIABLE, "5")]), Some(7));
        assert!(seed(Some(None), &[(SEED_VARIABLE, "off")]).is_some());
    }

    #[test]
    fn strict_mode_adds_races_unless_kinds_are_named() {
        let settings = |strict, only: Option<&str>| {
            let arguments = ChaosArguments { chaos: Some(Some(1)), chaos_only: only.map(str::to_owned) };
            arguments.settings(strict, |_| None).map(Option::unwrap)
        };
        assert_eq!(settings(false, None).unwrap().kinds, Kinds::default());
        assert_eq!(settings(true, None).unwrap().kinds, "default,races".parse().unwrap());
        let without_races = settings(true, Some("default")).unwrap();
        assert_eq!(arguments(without_races, true)[1], format!("--chaos-only={}", Kinds::default()));
        assert!(settings(false, Some("delay,late-acl")).unwrap_err().to_string().contains("add --strict"));
    }

    #[test]
    fn exclusions_apply_to_the_named_kinds_or_else_to_the_implied_ones() {
        let parse = |list: &str, strict| parse_kinds(list.to_owned(), strict).map_err(|error| error.to_string());
        assert_eq!(parse("-evict, delay,evict", false).unwrap().to_string(), "delay");
        assert_eq!(parse("-evict,-late-acl", false).unwrap(), parse("default,-evict", true).unwrap());
        assert_eq!(parse("-evict", true).unwrap(), parse("default,races,-evict", true).unwrap());
        assert!(parse("-default", false).unwrap_err().contains("leaves no kind"));
        assert!(parse("default,-evcit", false).unwrap_err().contains("\"-evcit\" is not a kind"));
        for list in ["-evict,-late-acl", "delay,late-acl"] {
            assert_eq!(variables(Settings { seed: 1, kinds: parse(list, true).unwrap() })[1].1, list);
        }
    }

    #[test]
    fn inherited_kinds_enable_chaos_unless_it_is_turned_off() {
        assert!(seed(None, &[(KINDS_VARIABLE, "evict")]).is_some());
        assert_eq!(seed(None, &[(KINDS_VARIABLE, "evict"), (SEED_VARIABLE, "Off")]), None);
    }
}
