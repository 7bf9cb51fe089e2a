//! `ssl.principal.mapping.rules`: from the subject of a certificate to the name of a user (`SslPrincipalMapper`).

use crate::replace::replace;
use ottla_java::pattern::{Pattern, PatternError, TooManySteps};

#[derive(Debug)]
pub(crate) struct Rules(Vec<Rule>);

#[derive(Debug)]
enum Rule {
    Default,
    Replace { pattern: Pattern, replacement: String, case: fn(&str) -> String },
}

#[derive(Debug, thiserror::Error)]
pub(super) enum ParseError {
    #[error("a rule must be DEFAULT or RULE:pattern/replacement/, optionally followed by L or U")]
    Syntax,
    #[error("{pattern}: {cause}")]
    Pattern { pattern: String, cause: PatternError },
}

impl Rules {
    pub(crate) fn parse(text: &str) -> Result<Rules, ParseError> {
        let (mut rules, mut rest) = (Vec::new(), text.trim());
        while !rest.is_empty() {
            let parts = rest
                .strip_prefix("RULE:")
                .and_then(until_slash)
                .and_then(|(pattern, rest)| Some((pattern, until_slash(rest)?)));
            let tail = parts.map_or(rest, |(_, (_, tail))| tail);
            let (tail, next) = tail.split_once(',').unwrap_or((tail, ""));
            let case: fn(&str) -> String = match (parts, tail.trim()) {
                (None, "DEFAULT" | "") | (Some(_), "") => str::to_owned,
                (Some(_), "L") => str::to_lowercase,
                (Some(_), "U") => str::to_uppercase,
                _ => return Err(ParseError::Syntax),
            };
            if let Some((pattern, (replacement, _))) = parts {
                let invalid = |cause| ParseError::Pattern { pattern: pattern.to_owned(), cause };
                let pattern = Pattern::new(pattern).map_err(invalid)?;
                rules.push(Rule::Replace { pattern, replacement: replacement.to_owned(), case });
            } else if !tail.trim().is_empty() {
                rules.push(Rule::Default);
            }
            rest = next.trim_start();
        }
        Ok(Rules(rules))
    }

    /// Applies the first matching rule. If a pattern exceeds its backtracking limit, later rules are not tried.
    pub(crate) fn apply(&self, subject: &str) -> Result<Option<String>, TooManySteps> {
        for rule in &self.0 {
            match rule {
                Rule::Default => return Ok(Some(subject.to_owned())),
                Rule::Replace { pattern, replacement, case } if pattern.matches(subject)? => {
                    return Ok(Some(case(&replace(pattern, subject, replacement, usize::MAX)?)));
                }
                Rule::Replace { .. } => {}
            }
        }
        Ok(None)
    }
}

/// Splits the text at the first unescaped slash.
fn until_slash(text: &str) -> Option<(&str, &str)> {
    let mut is_escaped = false;
    text.split_once(|letter| {
        let ends = letter == '/' && !is_escaped;
        is_escaped = letter == '\\' && !is_escaped;
        ends
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_first_rule_that_applies_gives_the_name() {
        let rules = r"RULE:^CN=(.*?),OU=Services.*$/$1/ , RULE:^CN=([^,]*),OU=(.*?),.*$/$1@$2\/$7/L,RULE:^.*[Cc][Nn]=(x{1,2}).*$/$10/U";
        let rules = Rules::parse(rules).unwrap();
        for (subject, name) in [
            ("CN=Billing,OU=Services,O=Example", Some("Billing")),
            ("CN=Duke,OU=Java,O=Example", Some("duke@java/$7")),
            ("O=Example,cn=xx", Some("XX0")),
            ("CN=nobody", None),
        ] {
            assert_eq!(rules.apply(subject).unwrap().as_deref(), name);
        }
        assert_eq!(Rules::parse("RULE:.*/x/,DEFAULT").unwrap().apply("CN=a").unwrap().unwrap(), "xx");
        assert_eq!(Rules::parse("RULE:b/x/,\n DEFAULT").unwrap().apply("CN=ab").unwrap().unwrap(), "CN=ab");
        for wrong in ["default", "RULE:a/b", "RULE:a/b/X", "RULE:(a/b/"] {
            assert!(Rules::parse(wrong).is_err(), "{wrong}");
        }
    }

    #[test]
    fn patterns_are_javas() {
        let rules = Rules::parse(r"RULE:^CN=(?!admin)(?<user>[\w-.]+).*$/${user}/L,DEFAULT").unwrap();
        assert_eq!(rules.apply("CN=A-b.c,O=x").unwrap().unwrap(), "a-b.c");
        assert_eq!(rules.apply("CN=admin,O=x").unwrap().unwrap(), "CN=admin,O=x");
    }

    #[test]
    fn exceeding_the_backtracking_limit_does_not_fall_through_to_the_next_rule() {
        let rules = Rules::parse(r"RULE:CN=(a|aa)+\1(?!a)b/guest/,DEFAULT").unwrap();
        assert!(rules.apply(&format!("CN={}cb", "a".repeat(60))).is_err());
    }
}
