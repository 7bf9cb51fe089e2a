//! Java's system properties: the `-Dname=value` that Kafka's scripts would hand to the JVM.

use std::collections::BTreeMap;

/// In the order in which the JVM gets them from `kafka-run-class.sh`. Of two values the later one counts.
const VARIABLES: [(&str, Reader); 10] = [
    ("JAVA_TOOL_OPTIONS", Reader::Java),
    ("JDK_JAVA_OPTIONS", Reader::Java),
    ("KAFKA_HEAP_OPTS", Reader::Shell),
    ("KAFKA_JVM_PERFORMANCE_OPTS", Reader::Shell),
    ("KAFKA_GC_LOG_OPTS", Reader::Shell),
    ("KAFKA_JMX_OPTS", Reader::Shell),
    ("KAFKA_LOG4J_OPTS", Reader::Shell),
    ("KAFKA_OPTS", Reader::Shell),
    (OF_NODES_ONLY, Reader::Shell),
    ("_JAVA_OPTIONS", Reader::Java),
];
/// Only `kafka-server-start.sh` passes it on.
const OF_NODES_ONLY: &str = "EXTRA_ARGS";

/// The variables that Kerberos reads, and those from which the JVM has properties of its own.
const KEPT: [&str; 5] = ["HOME", "KRB5CCNAME", "KRB5_CONFIG", "LOGNAME", "USER"];

/// How the names begin by which Java's TLS, logins and connections to an identity provider are changed.
const OF_SECURITY: [&str; 9] = [
    "com.sun.net.ssl.",
    "com.sun.security.",
    "http.proxyHost",
    "https.",
    "java.security.",
    "javax.net.ssl.",
    "jdk.certpath.",
    "jdk.tls.",
    "ocsp.",
];
/// Those of them that count here, or that make no difference.
const HONOURED: [&str; 9] = [
    REVOCATION,
    "java.security.auth.login.config",
    "java.security.egd",
    "java.security.krb5.conf",
    "java.security.krb5.kdc",
    "java.security.krb5.realm",
    "javax.net.ssl.trustStore",
    "javax.net.ssl.trustStorePassword",
    "javax.net.ssl.trustStoreType",
];
pub(crate) const REVOCATION: &str = "com.sun.net.ssl.checkRevocation";

/// Who cuts a variable into words.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Reader {
    /// Quotes keep a word together.
    Java,
    Shell,
}

/// The system properties, by their names.
#[derive(Clone, Default)]
pub struct JavaOptions {
    values: BTreeMap<String, String>,
    /// Words that name a file with more options.
    files: Vec<String>,
    variables: BTreeMap<&'static str, String>,
    /// The variables that set options of Strimzi's OAuth classes, by the names of these.
    oauth_variables: BTreeMap<&'static str, String>,
}

opaque!(JavaOptions);

impl JavaOptions {
    /// Those of a node, from the variables that `variable` finds.
    pub fn of(variable: impl Fn(&str) -> Option<String>) -> JavaOptions {
        let variables = KEPT.into_iter().filter_map(|name| Some((name, variable(name)?))).collect();
        let oauth_variables = crate::sasl::strimzi::variables(&variable).collect();
        let mut options = JavaOptions { variables, oauth_variables, ..JavaOptions::default() };
        for (_, word) in JavaOptions::command_line(&variable) {
            if let Some(option) = word.strip_prefix("-D") {
                let (name, value) = option.split_once('=').unwrap_or((option, ""));
                options.values.insert(name.to_owned(), value.to_owned());
            } else if word.starts_with('@') || word.starts_with("-XX:VMOptionsFile=") {
                options.files.push(word);
            }
        }
        options
    }

    /// Every option that a node's JVM would get, in order, after the name of its variable. They may hold secrets.
    pub fn command_line(variable: impl Fn(&str) -> Option<String>) -> Vec<(&'static str, String)> {
        let of_variable = |(name, reader): (&'static str, Reader)| {
            words(&variable(name).unwrap_or_default(), reader).into_iter().map(move |word| (name, word))
        };
        VARIABLES.into_iter().flat_map(of_variable).filter(|(_, word)| !word.is_empty()).collect()
    }

    /// Those of a tool.
    pub fn of_tool(variable: impl Fn(&str) -> Option<String>) -> JavaOptions {
        JavaOptions::of(|name| variable(name).filter(|_| name != OF_NODES_ONLY))
    }

    pub fn get(&self, name: &str) -> Option<&str> {
        self.values.get(name).map(String::as_str)
    }

    /// As [`JavaOptions::get`], with the properties that the JVM sets itself and that paths are made of.
    pub(crate) fn property(&self, name: &str) -> Option<String> {
        let own = match name {
            _ if self.values.contains_key(name) => self.get(name),
            "/" | "file.separator" => Some("/"),
            "user.home" => self.variable("HOME"),
            "user.name" => self.variable("USER").or(self.variable("LOGNAME")),
            "user.dir" => return Some(std::env::current_dir().ok()?.display().to_string()),
            _ => None,
        };
        own.map(str::to_owned)
    }

    /// One of the variables in `KEPT`, unless it is empty.
    pub(crate) fn variable(&self, name: &str) -> Option<&str> {
        self.variables.get(name).map(String::as_str).filter(|value| !value.is_empty())
    }

    pub(crate) fn names(&self) -> impl Iterator<Item = &str> {
        self.values.keys().map(String::as_str)
    }

    /// What the environment has for Strimzi's option `oauth.<name>`.
    pub(crate) fn oauth_variable(&self, name: &str) -> Option<&str> {
        self.oauth_variables.get(name).map(String::as_str)
    }

    /// The options that would bear on Kafka's security and have no effect here. Without their values, which may be secrets.
    pub fn passed_over(&self) -> Vec<String> {
        let is_of_security = |name: &str| OF_SECURITY.iter().any(|start| name.starts_with(start));
        let names = self.values.keys().filter(|name| is_of_security(name) && !HONOURED.contains(&name.as_str()));
        names.map(|name| format!("-D{name}")).chain(self.files.iter().cloned()).collect()
    }
}

/// Compose files keep the quotes around a value, or around all options together. So quotes are dropped for the shell
/// too, and never join two options.
fn words(text: &str, reader: Reader) -> Vec<String> {
    let (mut words, mut word, mut quote) = (Vec::new(), String::new(), None);
    for (at, letter) in text.char_indices() {
        match (letter, quote) {
            (_, Some(open)) if letter == open => quote = None,
            (' ', Some(_)) if text[at..].starts_with(" -") => words.push(std::mem::take(&mut word)),
            (_, Some(_)) => word.push(letter),
            ('"' | '\'', None) => quote = (reader == Reader::Java).then_some(letter),
            _ if letter.is_whitespace() => words.push(std::mem::take(&mut word)),
            _ => word.push(letter),
        }
    }
    words.push(word);
    words
}

#[cfg(test)]
mod tests {
    use super::*;

    fn of(set: &[(&str, &str)]) -> JavaOptions {
        JavaOptions::of(|name| set.iter().find(|(own, _)| *own == name).map(|(_, text)| (*text).to_owned()))
    }

    #[test]
    fn every_variable_counts_and_a_later_one_wins() {
        let order = "JAVA_TOOL_OPTIONS JDK_JAVA_OPTIONS KAFKA_HEAP_OPTS KAFKA_JVM_PERFORMANCE_OPTS KAFKA_GC_LOG_OPTS \
                     KAFKA_JMX_OPTS KAFKA_LOG4J_OPTS KAFKA_OPTS EXTRA_ARGS _JAVA_OPTIONS";
        let order: Vec<&str> = order.split(' ').collect();
        for (at, last) in order.iter().enumerate() {
            let variable = |name: &str| order[..=at].contains(&name).then(|| format!("-Xmx1g -Da={name}"));
            assert_eq!(JavaOptions::of(variable).get("a"), Some(*last));
            let of_tool = if *last == "EXTRA_ARGS" { "KAFKA_OPTS" } else { last };
            assert_eq!(JavaOptions::of_tool(variable).get("a"), Some(of_tool));
        }
    }

    #[test]
    fn quotes_keep_a_value_together_where_java_reads_them() {
        let options = of(&[
            ("JDK_JAVA_OPTIONS", "-Da=\"/my files/it's\" -Db"),
            ("KAFKA_OPTS", "\"-Dc=1 -Dd=2\""),
            ("JAVA_TOOL_OPTIONS", "\"-De=3 -Xmx1g -Df=4\""),
        ]);
        let values = ["a", "b", "c", "d", "e", "f"].map(|name| options.get(name).unwrap());
        assert_eq!(values, ["/my files/it's", "", "1", "2", "3", "4"]);
    }

    #[test]
    fn options_of_security_without_effect_are_named() {
        let text = "-Djdk.tls.namedGroups=x25519 -Djavax.net.ssl.trustStore=a -Djavax.net.ssl.keyStorePassword=secret \
                    -Djava.security.properties=b -Dlog4j.debug=true @more";
        assert_eq!(
            of(&[("KAFKA_OPTS", text)]).passed_over(),
            ["-Djava.security.properties", "-Djavax.net.ssl.keyStorePassword", "-Djdk.tls.namedGroups", "@more"]
        );
    }
}
