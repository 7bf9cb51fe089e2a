//! Maps a principal to a user name with `sasl.kerberos.principal.to.local.rules` (`KerberosShortNamer`).
//!
//! Invariant: if a rule fails, the mapping fails. Later rules are not tried, since they might yield a more privileged
//! user.
//!
//! Unlike in Kafka, a principal with a `/` inside a component is rejected. Java formats it like two components, and
//! would mistake it for another principal.

use super::name::Principal;
use crate::replace;
use ottla_java::pattern::{Pattern, PatternError, TooManySteps};

#[derive(Debug, thiserror::Error)]
#[error("Invalid rule: {rule}: {cause}")]
pub(crate) struct InvalidRule {
    rule: String,
    cause: ParseError,
}

#[derive(Debug, thiserror::Error)]
enum ParseError {
    #[error(
        "a rule must be DEFAULT or RULE:[components:format](pattern)s/from/to/g/L, where everything after ] is optional"
    )]
    Syntax,
    #[error("{pattern}: {cause}")]
    Pattern { pattern: String, cause: PatternError },
}

/// Why a principal has no user.
#[derive(Debug, thiserror::Error)]
pub(crate) enum MappingError {
    #[error("Malformed Kerberos name: {0}")]
    Malformed(Principal),
    #[error("The rule {rule} fails for {principal}: {cause}")]
    RuleFailed { rule: String, principal: Principal, cause: ApplyError },
    #[error("Non-simple name {name} after auth_to_local rule {rule}")]
    NotSimple { name: String, rule: String },
    #[error(
        "No rules apply to {principal}, rules [{}]. The default realm is {}",
        .rules.join(", "),
        .default_realm.as_deref().unwrap_or("not set")
    )]
    NoRule { principal: Principal, rules: Vec<String>, default_realm: Option<String> },
}

#[derive(Debug, thiserror::Error)]
pub(crate) enum ApplyError {
    #[error("a $ in its format names no component")]
    UnknownComponent,
    #[error("its replacement has a $ that names no group, or ends with a backslash")]
    InvalidReplacement,
    #[error(transparent)]
    TooManySteps(#[from] TooManySteps),
}

#[derive(Debug)]
pub(crate) struct Rules {
    /// Each rule with its source text.
    rules: Vec<(String, Rule)>,
    default_realm: Option<String>,
}

#[derive(Debug)]
enum Rule {
    Default,
    Format(Box<Format>),
}

#[derive(Debug)]
struct Format {
    components: usize,
    /// `$0` is the realm, and `$1` the first component.
    format: String,
    filter: Option<Pattern>,
    substitution: Option<Substitution>,
    case: fn(&str) -> String,
}

#[derive(Debug)]
struct Substitution {
    from: Pattern,
    to: String,
    count: usize,
}

impl Rules {
    pub(crate) fn parse(rules: &[String], default_realm: Option<&str>) -> Result<Rules, InvalidRule> {
        let parsed = |text: &String| match text.as_str() {
            "DEFAULT" => Ok((text.clone(), Rule::Default)),
            _ => Format::parse(text)
                .map(|format| (text.clone(), Rule::Format(Box::new(format))))
                .map_err(|cause| InvalidRule { rule: text.clone(), cause }),
        };
        let rules = rules.iter().map(parsed).collect::<Result<_, _>>()?;
        Ok(Rules { rules, default_realm: default_realm.map(str::to_owned) })
    }

    /// Whether every rule needs a default realm, and none is configured.
    pub(crate) fn is_default_realm_missing(&self) -> bool {
        self.default_realm.is_none() && self.rules.iter().all(|(_, rule)| matches!(rule, Rule::Default))
    }

    /// Applies the first matching rule.
    pub(crate) fn user_of(&self, principal: &Principal) -> Result<String, MappingError> {
        let Principal { components, realm } = principal;
        let is_simple = |text: &String| !text.contains(['/', '@']);
        let are_parts_valid = components.iter().chain([realm]).all(|part| !part.is_empty() && is_simple(part));
        if !matches!(components.len(), 1 | 2) || !are_parts_valid || realm.contains('\0') {
            return Err(MappingError::Malformed(principal.clone()));
        }
        for (text, rule) in &self.rules {
            let (name, case): (_, fn(&str) -> String) = match rule {
                Rule::Default if self.default_realm.as_ref() == Some(realm) => return Ok(components[0].clone()),
                Rule::Default => continue,
                Rule::Format(format) => (format.apply(principal), format.case),
            };
            let failed = |cause| MappingError::RuleFailed { rule: text.clone(), principal: principal.clone(), cause };
            match name.map_err(failed)? {
                Some(name) if is_simple(&name) => return Ok(case(&name)),
                Some(name) => return Err(MappingError::NotSimple { name, rule: text.clone() }),
                None => {}
            }
        }
        let rules = self.rules.iter().map(|(text, _)| text.clone()).collect();
        Err(MappingError::NoRule { principal: principal.clone(), rules, default_realm: self.default_realm.clone() })
    }
}

impl Format {
    fn parse(text: &str) -> Result<Format, ParseError> {
        use ParseError::Syntax;
        let compiled = |pattern: &str| {
            Pattern::new(pattern).map_err(|cause| ParseError::Pattern { pattern: pattern.to_owned(), cause })
        };
        let (components, rest) = text.strip_prefix("RULE:[").and_then(|rest| rest.split_once(':')).ok_or(Syntax)?;
        let (format, mut rest) = rest.split_once(']').ok_or(Syntax)?;
        let (mut filter, mut substitution) = (None, None);
        if let Some(inside) = rest.strip_prefix('(') {
            // As in Kafka, the first `)` ends the pattern, so it cannot contain groups.
            let (pattern, tail) = inside.split_once(')').ok_or(Syntax)?;
            filter = Some(compiled(pattern)?);
            rest = tail;
        }
        if let Some(inside) = rest.strip_prefix("s/") {
            let (from, tail) = inside.split_once('/').ok_or(Syntax)?;
            let (to, tail) = tail.split_once('/').ok_or(Syntax)?;
            let count = if tail.starts_with('g') { usize::MAX } else { 1 };
            substitution = Some(Substitution { from: compiled(from)?, to: to.to_owned(), count });
            rest = tail.strip_prefix('g').unwrap_or(tail);
        }
        let case: fn(&str) -> String = match rest.strip_prefix('/').unwrap_or(rest) {
            "" => str::to_owned,
            "L" => str::to_lowercase,
            "U" => str::to_uppercase,
            _ => return Err(Syntax),
        };
        Ok(Format { components: number(components).ok_or(Syntax)?, format: format.into(), filter, substitution, case })
    }

    /// Returns `None` if the rule does not match. An invalid `$` reference fails only here, because Kafka accepts it at
    /// startup.
    fn apply(&self, principal: &Principal) -> Result<Option<String>, ApplyError> {
        if principal.components.len() != self.components {
            return Ok(None);
        }
        let name = self.filled(principal).ok_or(ApplyError::UnknownComponent)?;
        if let Some(filter) = &self.filter
            && !filter.matches(&name)?
        {
            return Ok(None);
        }
        let Some(Substitution { from, to, count }) = &self.substitution else { return Ok(Some(name)) };
        if !replace::is_valid(from, to) && !from.find_all(&name)?.is_empty() {
            return Err(ApplyError::InvalidReplacement);
        }
        Ok(Some(replace::replace(from, &name, to, *count)?))
    }

    fn filled(&self, principal: &Principal) -> Option<String> {
        let mut pieces = self.format.split('$');
        let mut name = pieces.next()?.to_owned();
        for piece in pieces {
            let rest = piece.trim_start_matches(|letter: char| letter.is_ascii_digit());
            let at = number(&piece[..piece.len() - rest.len()])?;
            name.push_str(std::iter::once(&principal.realm).chain(&principal.components).nth(at)?);
            name.push_str(rest);
        }
        Some(name)
    }
}

/// Parses an unsigned decimal number that fits Java's `int`.
fn number(text: &str) -> Option<usize> {
    let number = text.parse::<i32>().ok().filter(|_| text.starts_with(|letter: char| letter.is_ascii_digit()))?;
    usize::try_from(number).ok()
}

#[cfg(test)]
mod tests {
    use super::*;

    fn rules(text: &str) -> Result<Rules, InvalidRule> {
        Rules::parse(&ottla_config::value::split_list(text), Some("R"))
    }

    #[test]
    fn users_are_those_of_kafka() {
        for line in include_str!("rules.tsv").lines().skip(1) {
            let [text, principal, expected] = line.split('\t').collect::<Vec<_>>()[..] else { panic!("{line}") };
            let found = match rules(text).map(|rules| rules.user_of(&Principal::parse(principal, None).unwrap())) {
                Ok(Ok(user)) => format!("User:{user}"),
                Ok(Err(_)) => "no user".to_owned(),
                Err(_) => "invalid".to_owned(),
            };
            assert_eq!(found, expected, "{line}");
        }
    }

    #[test]
    fn a_slash_inside_a_component_does_not_make_another_principal() {
        let rules = rules("RULE:[2:$1],DEFAULT").unwrap();
        assert_eq!(rules.user_of(&Principal::new(&["kafka", "a"], "R")).unwrap(), "kafka");
        assert!(rules.user_of(&Principal::new(&["kafka/a"], "R")).unwrap_err().to_string().starts_with("Malformed"));
    }

    #[test]
    fn a_name_that_java_does_not_read_has_no_user() {
        let rules = rules("RULE:[1:$1],RULE:[2:$1]").unwrap();
        for (components, realm) in [(&[""][..], "R"), (&["kafka", ""], "R"), (&["kafka"], ""), (&["kafka"], "R\0")] {
            assert!(
                rules.user_of(&Principal::new(components, realm)).unwrap_err().to_string().starts_with("Malformed")
            );
        }
    }

    #[test]
    fn exceeding_the_backtracking_limit_does_not_fall_through_to_the_next_rule() {
        let rules = rules(r"RULE:[1:$1]s/^(a|aa)+\1(?!a)b/guest/,DEFAULT").unwrap();
        let principal = Principal::new(&[&format!("{}cb", "a".repeat(60))], "R");
        assert!(rules.user_of(&principal).unwrap_err().to_string().contains("steps"));
    }
}
