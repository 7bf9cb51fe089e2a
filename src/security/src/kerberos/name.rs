//! The name of a Kerberos principal, such as `kafka/broker1.example.com@EXAMPLE.COM`.
//!
//! Names are compared by their components and their realm, case-sensitively. The printed form is only for display:
//! `rules` derives the user name from the components.

use std::fmt::{self, Write};

/// A user or a service. The name type of the wire is only a hint (RFC 4120, 6.2), and is not kept.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub(crate) struct Principal {
    pub components: Vec<String>,
    pub realm: String,
}

impl Principal {
    pub(crate) fn new(components: &[&str], realm: &str) -> Principal {
        let components = components.iter().map(|component| (*component).to_owned()).collect();
        Principal { components, realm: realm.to_owned() }
    }

    /// Parses a name as Java's `PrincipalName` does: `\/` and `\@` are escapes, and any other backslash is literal. A
    /// name without a realm gets `default_realm`. Errors do not quote the input.
    pub(crate) fn parse(text: &str, default_realm: Option<&str>) -> Result<Principal, &'static str> {
        let (mut components, mut component, mut realm) = (Vec::new(), String::new(), None);
        let mut letters = text.chars();
        while let Some(letter) = letters.next() {
            match letter {
                '\\' if letters.as_str().starts_with(['/', '@']) => component.extend(letters.next()),
                '/' => components.push(std::mem::take(&mut component)),
                '@' => {
                    realm = Some(letters.as_str());
                    break;
                }
                other => component.push(other),
            }
        }
        components.push(component);
        if components.iter().any(String::is_empty) {
            return Err("a part of the name is empty");
        }
        match realm.or(default_realm) {
            None => Err("it has no realm, and there is no default realm"),
            Some("") => Err("its realm is empty"),
            Some(realm) if realm.contains(['/', '\0']) => Err("its realm has a character that no realm may have"),
            Some(realm) => Ok(Principal { components, realm: realm.to_owned() }),
        }
    }
}

/// Escapes the separators, and control characters too: a name from the network must not forge a line of the log.
impl fmt::Display for Principal {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        for (at, component) in self.components.iter().enumerate() {
            if at > 0 {
                f.write_char('/')?;
            }
            write_escaped(f, component)?;
        }
        f.write_char('@')?;
        write_escaped(f, &self.realm)
    }
}

fn write_escaped(f: &mut fmt::Formatter<'_>, text: &str) -> fmt::Result {
    text.chars().try_for_each(|letter| match letter {
        '/' | '@' => write!(f, "\\{letter}"),
        _ if letter.is_control() => write!(f, "{}", letter.escape_default()),
        _ => f.write_char(letter),
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_name_is_read_and_printed_with_its_escapes() {
        for (text, components) in [
            ("alice@R", &["alice"][..]),
            ("kafka/a.example.com@R", &["kafka", "a.example.com"]),
            (r"kafka\/a@R", &["kafka/a"]),
            (r"alice\@example.com@R", &["alice@example.com"]),
            (r"CORP\alice@R", &[r"CORP\alice"]),
        ] {
            let name = Principal::parse(text, Some("OTHER")).unwrap();
            assert_eq!(name, Principal::new(components, "R"));
            assert_eq!(name.to_string(), text);
        }
        assert_eq!(Principal::parse("alice", Some("R")), Ok(Principal::new(&["alice"], "R")));
        assert_eq!(Principal::new(&["a\nb"], "R").to_string(), r"a\nb@R");
    }

    #[test]
    fn a_name_has_a_realm_and_no_empty_part() {
        for wrong in ["", "alice", "alice@", "@R", "kafka/@R", "/a@R", "a@R/S"] {
            assert!(Principal::parse(wrong, None).is_err(), "{wrong}");
        }
    }
}
