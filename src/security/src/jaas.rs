//! JAAS: the value of `sasl.jaas.config`, or a section of the file that `java.security.auth.login.config` names.

use crate::sasl::aws;
use crate::{JavaOptions, Keys, Result};
use ottla_config::ConfigError;
use std::collections::BTreeMap;

const KEY: &str = "sasl.jaas.config";
const FILE_OPTION: &str = "java.security.auth.login.config";
pub(crate) const KERBEROS: &str = "com.sun.security.auth.module.Krb5LoginModule";
pub(crate) const IBM_KERBEROS: &str = "com.ibm.security.auth.module.Krb5LoginModule";
const MODULES: [&str; 5] = [
    "org.apache.kafka.common.security.plain.PlainLoginModule",
    "org.apache.kafka.common.security.scram.ScramLoginModule",
    "org.apache.kafka.common.security.oauthbearer.OAuthBearerLoginModule",
    KERBEROS,
    IBM_KERBEROS,
];

/// One login module with its options.
#[derive(Clone, Default)]
pub struct Module {
    pub class: String,
    pub options: BTreeMap<String, String>,
}

opaque!(Module);

impl Module {
    pub fn get(&self, option: &str) -> Option<&str> {
        self.options.get(option).map(String::as_str)
    }
}

/// The modules of a client, or of a listener's mechanism (`JaasContext`). There is at least one.
pub fn modules(keys: &Keys) -> Result<Vec<Module>> {
    let (place, modules) = match keys.own(KEY) {
        Some(text) => (keys.own_name(KEY), of_property(text)),
        None => {
            let own = keys.listener().map(|listener| format!("{listener}.KafkaServer"));
            let shared = if own.is_some() { "KafkaServer" } else { "KafkaClient" };
            let missing = |file: &str| {
                let other = own.as_ref().map(|own| format!(" or '{own}'")).unwrap_or_default();
                ConfigError(format!(
                    "Could not find a '{shared}'{other} entry in the JAAS configuration. System property '{FILE_OPTION}' is {file}, \
                     and {} is not set",
                    keys.own_name(KEY)
                ))
            };
            // A second `=` in the system property tells Java to read only this file.
            let path = keys.java.get(FILE_OPTION).ok_or_else(|| missing("not set"))?.trim_start_matches('=');
            let place = format!("The JAAS file {path}");
            let text = crate::read_text(path.strip_prefix("file:").map_or(path, ottla_os::path::from_url_path));
            let text = text.map_err(|error| ConfigError(format!("{place} cannot be read: {error}")))?;
            let found = of_file(&text).map(|mut sections| {
                own.iter()
                    .map(String::as_str)
                    .chain([shared])
                    .find_map(|name| sections.remove(name).filter(|all| !all.is_empty()))
            });
            let expanded = |mut modules: Vec<Module>| {
                let mut values = modules.iter_mut().flat_map(|module| module.options.values_mut());
                values.try_for_each(|value| expand(value, keys))?;
                Ok(modules)
            };
            (place, found.transpose().ok_or_else(|| missing(path))?.and_then(expanded))
        }
    };
    let modules = modules.map_err(|why| ConfigError(format!("{place} is not a JAAS configuration: {why}")))?;
    modules.iter().try_for_each(|module| check_allowed(&module.class, &keys.java))?;
    let is_built_in = |class: &str| MODULES.contains(&class) || class == aws::LOGIN_MODULE && keys.listener().is_none();
    match modules.iter().find(|module| !is_built_in(&module.class)) {
        None => Ok(modules),
        Some(other) => Err(ConfigError(format!(
            "{place} names the login module {}. Ottla cannot load Java classes, and has these built in: {}",
            other.class,
            MODULES.join(", ")
        ))),
    }
}

/// `JaasContext.throwIfLoginModuleIsNotAllowed`.
fn check_allowed(class: &str, java: &JavaOptions) -> Result<()> {
    const ALLOWED: &str = "org.apache.kafka.allowed.login.modules";
    const DISALLOWED: &str = "org.apache.kafka.disallowed.login.modules";
    let names_it = |option| java.get(option).map(|list| list.split(',').any(|name| name.trim() == class));
    if names_it(ALLOWED).unwrap_or_else(|| names_it(DISALLOWED) != Some(true)) {
        return Ok(());
    }
    Err(ConfigError(format!("{class} is not allowed. Update System property '{ALLOWED}' to allow {class}")))
}

/// No variant contains the value of an option, which may be a password.
#[derive(Debug, thiserror::Error)]
enum ParseError {
    #[error("it has more than one login module, or a ';' too early")]
    TrailingText,
    #[error("it has the section {0} twice")]
    DuplicateSection(String),
    #[error("a value has a ${{name}} that no -Dname= in KAFKA_OPTS sets")]
    UnsetProperty,
    #[error("'{0}' is missing")]
    MissingSign(char),
    #[error("{expected} is missing in line {line}")]
    Missing { expected: &'static str, line: usize },
}

type Parsed<T> = std::result::Result<T, ParseError>;

fn of_property(text: &str) -> Parsed<Vec<Module>> {
    let mut words = Words::new(text);
    let module = words.module()?;
    match words.next()? {
        None => Ok(vec![module]),
        Some(_) => Err(ParseError::TrailingText),
    }
}

fn of_file(text: &str) -> Parsed<BTreeMap<String, Vec<Module>>> {
    let (mut words, mut sections) = (Words::new(text), BTreeMap::new());
    while words.clone().next()?.is_some() {
        let name = words.text("the name of a section")?;
        words.sign('{')?;
        let mut modules = Vec::new();
        while words.clone().sign('}').is_err() {
            modules.push(words.module()?);
        }
        words.sign('}').and_then(|()| words.sign(';'))?;
        if sections.insert(name.clone(), modules).is_some() {
            return Err(ParseError::DuplicateSection(name));
        }
    }
    Ok(sections)
}

/// Replaces each `${name}` with that Java system property.
fn expand(value: &mut String, keys: &Keys) -> Parsed<()> {
    let mut from = 0;
    while let Some((start, end)) =
        value[from..].find("${").and_then(|at| Some((from + at, from + at + value[from + at..].find('}')?)))
    {
        let option = keys.java.property(&value[start + 2..end]);
        let option = option.ok_or(ParseError::UnsetProperty)?;
        value.replace_range(start..=end, &option);
        from = start + option.len();
    }
    Ok(())
}

enum Word {
    Text(String),
    Sign(char),
}

/// Tokenizes like Java's `StreamTokenizer`. Errors give the position but never the text, which may be a password.
#[derive(Clone)]
struct Words<'a> {
    text: &'a str,
    rest: &'a str,
}

impl<'a> Words<'a> {
    fn new(text: &'a str) -> Words<'a> {
        Words { text, rest: text }
    }

    fn module(&mut self) -> Parsed<Module> {
        let mut module = Module { class: self.text("the class of a login module")?, ..Module::default() };
        let flag = self.text("required")?.to_lowercase();
        if !["required", "requisite", "sufficient", "optional"].contains(&flag.as_str()) {
            return Err(self.expected("required, requisite, sufficient or optional"));
        }
        while self.clone().sign(';').is_err() {
            let name = self.text("an option or ';'")?;
            self.sign('=')?;
            module.options.insert(name, self.text("a value")?);
        }
        self.sign(';').map(|()| module)
    }

    fn text(&mut self, what: &'static str) -> Parsed<String> {
        match self.next()? {
            Some(Word::Text(text)) => Ok(text),
            _ => Err(self.expected(what)),
        }
    }

    fn sign(&mut self, wanted: char) -> Parsed<()> {
        match self.next()? {
            Some(Word::Sign(sign)) if sign == wanted => Ok(()),
            _ => Err(ParseError::MissingSign(wanted)),
        }
    }

    fn expected(&self, what: &'static str) -> ParseError {
        let line = 1 + self.text[..self.text.len() - self.rest.len()].matches('\n').count();
        ParseError::Missing { expected: what, line }
    }

    fn next(&mut self) -> Parsed<Option<Word>> {
        loop {
            self.rest = self.rest.trim_start();
            let end = match self.rest.get(..2) {
                Some("/*") => "*/",
                Some("//") => "\n",
                _ => break,
            };
            self.rest = self.rest[2..].split_once(end).map_or("", |(_, rest)| rest);
        }
        let mut letters = self.rest.chars();
        let is_of_word = |letter: char| letter.is_alphanumeric() || "._-$*".contains(letter);
        let word = match letters.next() {
            None => return Ok(None),
            Some(quote @ ('"' | '\'')) => {
                Word::Text(quoted(&mut letters, quote).ok_or_else(|| self.expected("a closing quote"))?)
            }
            Some(first) if is_of_word(first) => {
                let (word, rest) =
                    self.rest.split_at(self.rest.find(|letter| !is_of_word(letter)).unwrap_or(self.rest.len()));
                letters = rest.chars();
                Word::Text(word.to_owned())
            }
            Some(sign) => Word::Sign(sign),
        };
        self.rest = letters.as_str();
        Ok(Some(word))
    }
}

fn quoted(letters: &mut std::str::Chars<'_>, quote: char) -> Option<String> {
    let mut text = String::new();
    loop {
        text.push(match letters.next()? {
            end if end == quote => return Some(text),
            '\n' | '\r' => return None,
            '\\' => match letters.next()? {
                first @ '0'..='7' => {
                    let more = if first <= '3' { 2 } else { 1 };
                    let count = letters.clone().take(more).take_while(|digit| digit.is_digit(8)).count();
                    let digits: String = std::iter::once(first).chain(letters.take(count)).collect();
                    u8::from_str_radix(&digits, 8).ok()?.into()
                }
                other => "abfnrtv".find(other).map_or(other, |at| b"\x07\x08\x0c\n\r\t\x0b"[at].into()),
            },
            other => other,
        });
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::keys::keys;

    #[test]
    fn a_file_has_sections_comments_and_escapes() {
        let text =
            "/* all */ KafkaServer {\r\n a.B required // ours\r\n user_x-y=\"a\\\"b;\\101\" k=v; c.D OPTIONAL; };";
        let sections = of_file(text).unwrap();
        let [first, second] = &sections["KafkaServer"][..] else { panic!() };
        assert_eq!((first.get("user_x-y"), first.get("k"), &*second.class), (Some("a\"b;A"), Some("v"), "c.D"));
    }

    #[test]
    fn syntax_errors_do_not_contain_the_password() {
        for (options, why) in [
            ("required password=\"hunter2\"", "an option or ';' is missing in line 1"),
            ("required password=\"hunter2;", "a closing quote is missing"),
            ("password=\"hunter2\";", "required, requisite"),
            ("required password=hunter2!;", "an option or ';'"),
            ("required; password=\"hunter2\";", "too early"),
        ] {
            let error = modules(&keys(&[(KEY, &format!("{} {options}", MODULES[0]))])).unwrap_err().0;
            assert!(error.contains(why) && !error.contains("hunter2"), "{error}");
        }
        let foreign = modules(&keys(&[(KEY, "com.sun.security.auth.module.JndiLoginModule required;")]));
        assert!(foreign.unwrap_err().0.contains("cannot load Java classes"));
    }
}
