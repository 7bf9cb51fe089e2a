//! Java's system properties: the `-Dname=value` that Kafka's scripts would hand to the JVM.

use ottla_config::properties;
use ottla_os::environment::{HOME, USER};
use std::collections::BTreeMap;

/// The variables with JVM options, in the order in which `kafka-run-class.sh` passes them. A later value wins.
const VARIABLES: [(&str, Reader); 10] = [
    ("JAVA_TOOL_OPTIONS", Reader::Java),
    ("JDK_JAVA_OPTIONS", Reader::Java),
    ("KAFKA_HEAP_OPTS", Reader::Shell),
    ("KAFKA_JVM_PERFORMANCE_OPTS", Reader::Shell),
    ("KAFKA_GC_LOG_OPTS", Reader::Shell),
    ("KAFKA_JMX_OPTS", Reader::Shell),
    ("KAFKA_LOG4J_OPTS", Reader::Shell),
    ("KAFKA_OPTS", Reader::Shell),
    (SERVER_ONLY_VARIABLE, Reader::Shell),
    ("_JAVA_OPTIONS", Reader::Java),
];
/// The variable that only `kafka-server-start.sh` passes to the JVM.
const SERVER_ONLY_VARIABLE: &str = "EXTRA_ARGS";

/// The environment variables that Kerberos reads, or from which built-in system properties are derived.
const RETAINED_VARIABLES: [&str; 5] = [HOME, "KRB5CCNAME", "KRB5_CONFIG", "LOGNAME", USER];

/// Prefixes of the system properties that affect Java's TLS, authentication and connections to identity providers.
const SECURITY_PREFIXES: [&str; 9] = [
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
/// The security properties that Ottla supports, or that make no difference.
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
/// The system properties with which Java limits what a TLS handshake of Kafka may agree on.
const TLS_LIMITS: [&str; 5] = [
    "jdk.tls.client.SignatureSchemes",
    "jdk.tls.client.cipherSuites",
    "jdk.tls.namedGroups",
    "jdk.tls.server.SignatureSchemes",
    "jdk.tls.server.cipherSuites",
];
/// The system property that names a file of Java's security properties.
const SECURITY_FILE: &str = "java.security.properties";
/// Prefixes of the properties in that file that affect TLS. Such files often set only the lifetime of DNS entries.
const TLS_PREFIXES: [&str; 6] = ["include", "jdk.certpath.", "jdk.tls.", "ocsp.", "security.provider.", "ssl."];

/// The program that splits a variable into arguments.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Reader {
    /// The JVM treats quoted text as one argument.
    Java,
    Shell,
}

/// The system properties, by their names.
#[derive(Clone, Default)]
pub struct JavaOptions {
    values: BTreeMap<String, String>,
    /// Arguments that name a file with more options.
    files: Vec<String>,
    variables: BTreeMap<&'static str, String>,
    /// The environment variables that set Strimzi's OAuth options, keyed by option name.
    oauth_variables: BTreeMap<&'static str, String>,
}

opaque!(JavaOptions);

impl JavaOptions {
    /// Reads a node's options. `variable` looks up an environment variable.
    pub fn of(variable: impl Fn(&str) -> Option<String>) -> JavaOptions {
        let variables = RETAINED_VARIABLES.into_iter().filter_map(|name| Some((name, variable(name)?))).collect();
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

    /// Every option that a node's JVM would get, in order, paired with the name of its variable. They may hold secrets.
    pub fn command_line(variable: impl Fn(&str) -> Option<String>) -> Vec<(&'static str, String)> {
        let of_variable = |(name, reader): (&'static str, Reader)| {
            words(&variable(name).unwrap_or_default(), reader).into_iter().map(move |word| (name, word))
        };
        VARIABLES.into_iter().flat_map(of_variable).filter(|(_, word)| !word.is_empty()).collect()
    }

    /// Reads a command-line tool's options.
    pub fn of_tool(variable: impl Fn(&str) -> Option<String>) -> JavaOptions {
        JavaOptions::of(|name| variable(name).filter(|_| name != SERVER_ONLY_VARIABLE))
    }

    pub fn get(&self, name: &str) -> Option<&str> {
        self.values.get(name).map(String::as_str)
    }

    /// Like [`JavaOptions::get`], but includes the JVM's built-in properties that are used in paths.
    pub(crate) fn property(&self, name: &str) -> Option<String> {
        let own = match name {
            _ if self.values.contains_key(name) => self.get(name),
            "/" | "file.separator" => Some(std::path::MAIN_SEPARATOR_STR),
            "user.home" => self.variable(HOME),
            "user.name" => self.variable(USER).or(self.variable("LOGNAME")),
            "user.dir" => return Some(std::env::current_dir().ok()?.display().to_string()),
            _ => None,
        };
        own.map(str::to_owned)
    }

    /// One of the variables in `RETAINED_VARIABLES`, unless it is empty.
    pub(crate) fn variable(&self, name: &str) -> Option<&str> {
        self.variables.get(name).map(String::as_str).filter(|value| !value.is_empty())
    }

    pub(crate) fn names(&self) -> impl Iterator<Item = &str> {
        self.values.keys().map(String::as_str)
    }

    /// Returns the environment's value for Strimzi's option `oauth.<name>`.
    pub(crate) fn oauth_variable(&self, name: &str) -> Option<&str> {
        self.oauth_variables.get(name).map(String::as_str)
    }

    /// Returns an option that may make Java's TLS stricter, and that Ottla cannot apply.
    pub(crate) fn unapplied_tls_limit(&self) -> Option<String> {
        let limits_tls = |path: &str| {
            // A second `=` tells Java to read only this file.
            let path = path.trim_start_matches('=');
            let bytes = crate::read_file(path.strip_prefix("file:").map_or(path, ottla_os::path::from_url_path));
            let set = bytes.ok().and_then(|bytes| properties::parse(&bytes).ok());
            set.is_none_or(|set| set.iter().any(|it| TLS_PREFIXES.iter().any(|start| it.key.starts_with(start))))
        };
        let value = |name: &str| self.get(name).filter(|value| !value.is_empty());
        let limit = TLS_LIMITS.into_iter().find(|name| value(name).is_some());
        let name = limit.or_else(|| value(SECURITY_FILE).is_some_and(limits_tls).then_some(SECURITY_FILE));
        name.map(|name| format!("-D{name}")).or_else(|| self.files.first().cloned())
    }

    /// Returns the names of security options that affect Kafka but are ignored here. Values are omitted, as they may be
    /// secrets.
    pub fn passed_over(&self) -> Vec<String> {
        let is_of_security = |name: &str| SECURITY_PREFIXES.iter().any(|start| name.starts_with(start));
        let names = self.values.keys().filter(|name| is_of_security(name) && !HONOURED.contains(&name.as_str()));
        names.map(|name| format!("-D{name}")).chain(self.files.iter().cloned()).collect()
    }
}

/// Splits a variable into JVM options. Compose files leave literal quotes around a value, or around all options
/// together. Quotes are therefore always removed, and never join two options.
fn words(text: &str, reader: Reader) -> Vec<String> {
    let (mut words, mut word, mut quote) = (Vec::new(), String::new(), None);
    for (at, letter) in text.char_indices() {
        match (letter, quote) {
            (_, Some(open)) if letter == open => quote = None,
            (' ', Some(_)) if text[at..].starts_with(" -") => words.push(std::mem::take(&mut word)),
            (_, Some(_)) => word.push(letter),
            // Kafka's batch files keep a path in double quotes together.
            ('"', None) if ottla_os::locations::HAS_DRIVES => quote = Some(letter),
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
    fn every_variable_is_read_and_a_later_one_wins() {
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
    fn only_options_that_may_limit_tls_are_unapplied_limits() {
        let limit = |text: &str| of(&[("KAFKA_OPTS", text)]).unapplied_tls_limit();
        assert_eq!(limit("-Djdk.tls.client.protocols=TLSv1.2 -Djdk.tls.ephemeralDHKeySize=2048 -Xmx1g"), None);
        assert_eq!(limit("-Djdk.tls.namedGroups=secp384r1").unwrap(), "-Djdk.tls.namedGroups");
        assert_eq!(limit("@more").unwrap(), "@more");
        let file = tempfile::NamedTempFile::new().unwrap();
        let values = [(SECURITY_FILE.to_owned(), file.path().display().to_string())].into();
        let options = JavaOptions { values, ..JavaOptions::default() };
        for (text, is_limit) in [("networkaddress.cache.ttl=30", false), ("jdk.tls.disabledAlgorithms=TLSv1.2", true)] {
            std::fs::write(file.path(), text).unwrap();
            assert_eq!(options.unapplied_tls_limit().is_some(), is_limit, "{text}");
        }
    }

    #[test]
    fn ignored_security_options_are_listed() {
        let text = "-Djdk.tls.namedGroups=x25519 -Djavax.net.ssl.trustStore=a -Djavax.net.ssl.keyStorePassword=secret \
                    -Djava.security.properties=b -Dlog4j.debug=true @more";
        assert_eq!(
            of(&[("KAFKA_OPTS", text)]).passed_over(),
            ["-Djava.security.properties", "-Djavax.net.ssl.keyStorePassword", "-Djdk.tls.namedGroups", "@more"]
        );
    }
}
