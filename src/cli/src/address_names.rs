//! Finds a cluster's address in a `--command-config` file under a name that no command reads.
//!
//! Such a file was written for another program: a framework, a shell, or a client that reads YAML or JSON. Its address
//! is never used, because a wrong guess would choose a cluster. It only keeps a command from using a different one.
//!
//! Names are compared by their letters alone, so `bootstrap-servers`, `BOOTSTRAP_SERVERS` and `BootstrapServers[0]` are
//! the same.

use crate::environment::BOOTSTRAP_SERVERS_VARIABLE;

/// A word with one of these endings is a name wherever it stands in a line, such as in code, XML or a JVM's options.
const UNMISTAKABLE_ENDINGS: [&str; 3] = ["bootstrapservers", "bootstrapserver", "brokerlist"];
/// A name with one of these parts or endings has a cluster's address, whatever its value looks like.
const CERTAIN_PARTS: [&str; 3] = ["bootstrapserver", "bootstrapbroker", "bootstrapcontroller"];
const CERTAIN_ENDINGS: [&str; 6] =
    ["bootstrap", "brokerlist", "brokers", "zookeeperconnect", "advertisedlisteners", "quorumvoters"];
/// Plugins that send their metrics to a cluster of their own.
const MONITORING: [&str; 2] = ["interceptor", "reporter"];
/// A name has an address if it combines one of the subjects with one of the endings, as `KAFKA_URL` does.
const SUBJECTS: [&str; 5] = ["kafka", "broker", "bootstrap", "redpanda", "eventhub"];
const ADDRESS_ENDINGS: [&str; 12] = [
    "url",
    "uri",
    "host",
    "hostname",
    "hostport",
    "server",
    "address",
    "addr",
    "endpoint",
    "broker",
    "seed",
    "connectionstring",
];
/// In YAML or JSON, the subject of these names is on an earlier line.
const NESTED_NAMES: [&str; 5] = ["server", "servers", "hosts", "addresses", "seeds"];
/// Parts of names whose values are the addresses of other services, or free text.
const OTHER_SUBJECTS: [&str; 17] = [
    "registry",
    "schema",
    "oauth",
    "token",
    "proxy",
    "jmx",
    "kerberos",
    "kafkaconnect",
    "mqtt",
    "password",
    "secret",
    "jaas",
    "userinfo",
    "clientid",
    "groupid",
    "instanceid",
    "transactionalid",
];
const KAFKA_SCHEMES: [&str; 6] = ["plaintext", "ssl", "sasl", "kafka", "tls", "sb"];
/// What can precede a name in a script, a Dockerfile, a list or a command line.
const PREFIXES: [&str; 7] = ["export ", "declare -x ", "set ", "setx ", "env ", "$env:", "-e "];
const PUNCTUATION: [char; 11] = [' ', '\t', '"', '\'', '[', ']', '{', '}', ',', ';', '\\'];

/// Where a file names a cluster. The value is left out, because it may be a secret.
#[derive(Debug, PartialEq, Eq)]
pub(crate) struct Mention {
    /// Counted from 1.
    pub line: usize,
    pub setting: String,
}

/// Returns the first setting that has a cluster's addresses, but none of the `chosen` ones. `variable` is the value of
/// `KAFKA_BOOTSTRAP_SERVERS`.
pub(crate) fn find(text: &str, chosen: &str, variable: Option<&str>) -> Option<Mention> {
    let text = with_variable(text, variable).replace("\r\n", "\n");
    let lines = text.split(['\n', '\r']).map(str::trim).zip(1..);
    let is_comment = |line: &str| line.starts_with(['#', '!', ';']) || line.starts_with("//");
    let lines = Vec::from_iter(lines.filter(|(line, _)| !line.is_empty() && !is_comment(line)));
    let chosen = Vec::from_iter(words(chosen).map(without_scheme));
    lines.iter().enumerate().find_map(|(at, &(line, number))| {
        // The value can be on the following lines: as a list, a continued line, or an address alone.
        let following = lines[at + 1..].iter().map(|(next, _)| *next);
        let following = following.enumerate().take_while(|(count, next)| {
            next.starts_with(['-', '"', '\'']) && !next.contains("\": ")
                || lines[at + count].0.ends_with('\\')
                || !next.trim_start_matches("value: ").contains(['=', ' ']) && words(next).any(|it| port(it).is_some())
        });
        let (name, _) = entries(line).into_iter().map(name_and_value).find(|(name, value)| {
            let mut values = Vec::from_iter(words(value));
            if values.is_empty() {
                values.extend(following.clone().flat_map(|(_, next)| words(next.trim_start_matches('-'))));
            }
            values.retain(|value| is_address(name, value));
            !values.is_empty() && !values.into_iter().any(|value| chosen.contains(&without_scheme(value)))
        })?;
        Some(Mention { line: number, setting: name.escape_debug().collect() })
    })
}

/// Resolves `${KAFKA_BOOTSTRAP_SERVERS}` and `${KAFKA_BOOTSTRAP_SERVERS:DEFAULT}`, as Spring, Quarkus and shells do.
fn with_variable(text: &str, variable: Option<&str>) -> String {
    let start = format!("${{{BOOTSTRAP_SERVERS_VARIABLE}");
    let resolved = |part: &str| {
        let (inside, rest) = part.split_once('}').filter(|(it, _)| it.is_empty() || it.starts_with(':'))?;
        Some([variable.or(inside.strip_prefix(":-")).or(inside.strip_prefix(':'))?, rest].concat())
    };
    let mut parts = text.split(&start);
    let first = parts.next().unwrap_or_default().to_owned();
    parts.fold(first, |text, part| text + &resolved(part).unwrap_or_else(|| format!("{start}{part}")))
}

/// Returns the parts of a line that begin with a name: the line or its members, and what follows an unmistakable name.
fn entries(line: &str) -> Vec<&str> {
    let has_members = line.match_indices('{').any(|(at, _)| !line[..at].ends_with('$'));
    let mut entries = if has_members { line.split(['{', ',']).collect() } else { vec![line] };
    let mut rest = line;
    for word in line.split_inclusive(|it: char| !it.is_alphanumeric() && !"._-".contains(it)) {
        let name = letters(word);
        entries.extend(UNMISTAKABLE_ENDINGS.iter().any(|ending| name.ends_with(ending)).then_some(rest));
        rest = &rest[word.len()..];
    }
    entries
}

fn letters(name: &str) -> String {
    String::from_iter(name.chars().filter(char::is_ascii_alphabetic)).to_ascii_lowercase()
}

fn port(address: &str) -> Option<u16> {
    address.rsplit_once(':')?.1.parse().ok()
}

fn name_and_value(entry: &str) -> (&str, &str) {
    let has = |prefix: &&str| entry.get(..prefix.len()).is_some_and(|start| start.eq_ignore_ascii_case(prefix));
    let entry = PREFIXES.into_iter().find(has).map_or(entry, |prefix| &entry[prefix.len()..]);
    let entry = entry.trim_start_matches(['-', ' ', '\t', '"', '\'']);
    let (name, value) = entry.split_once(['=', ':', ' ', '\t', '"', '\'']).unwrap_or((entry, ""));
    (name, value.trim_start_matches(['=', ':', ' ', '\t']))
}

/// Returns the items of a value, without quotes and without a comment at its end.
fn words(value: &str) -> impl Iterator<Item = &str> {
    value.split(PUNCTUATION).filter(|word| !word.is_empty()).take_while(|word| !word.starts_with('#'))
}

fn without_scheme(address: &str) -> &str {
    address.split_once("://").map_or(address, |(_, rest)| rest)
}

fn is_address(name: &str, value: &str) -> bool {
    let name = letters(name);
    let value = value.to_ascii_lowercase();
    let has_any = |parts: &[&str]| parts.iter().any(|part| name.contains(part));
    if value.parse::<i64>().is_ok() || ["true", "false", "null"].contains(&value.as_str()) || has_any(&MONITORING) {
        return false;
    }
    if has_any(&CERTAIN_PARTS) || CERTAIN_ENDINGS.iter().any(|ending| name.ends_with(ending)) {
        return true;
    }
    let is_foreign = value.split_once("://").is_some_and(|(it, _)| !KAFKA_SCHEMES.iter().any(|own| it.contains(own)));
    // `listeners` has the addresses that a server binds.
    if is_foreign || has_any(&OTHER_SUBJECTS) || name.ends_with("listeners") {
        return false;
    }
    let mut singulars = ["", "s", "es"].into_iter().filter_map(|plural| name.strip_suffix(plural));
    if has_any(&SUBJECTS) && singulars.any(|it| ADDRESS_ENDINGS.iter().any(|ending| it.ends_with(ending))) {
        return true;
    }
    // Kafka's usual ports are also used with a digit in front.
    port(&value).is_some_and(|port| NESTED_NAMES.contains(&name.as_str()) || (9092..=9098).contains(&(port % 10_000)))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_address_is_found_under_the_names_and_in_the_formats_of_other_programs() {
        for (text, line, setting) in [
            ("bootstrap.server=a:1", 1, "bootstrap.server"),
            ("bootstrap.controllers=a:1", 1, "bootstrap.controllers"),
            ("acks=all\r\n\r\nspring.kafka.bootstrap-servers = a:1\r\n", 3, "spring.kafka.bootstrap-servers"),
            ("acks=all\rproducer.bootstrap.servers a:1", 2, "producer.bootstrap.servers"),
            ("%prod.kafka.bootstrap.servers=${BROKERS}", 1, "%prod.kafka.bootstrap.servers"),
            ("spring.cloud.stream.kafka.binder.brokers=a", 1, "spring.cloud.stream.kafka.binder.brokers"),
            ("kafka.brokers=\\\n  a:1", 1, "kafka.brokers"),
            ("zookeeper.connect=a:2181", 1, "zookeeper.connect"),
            ("export A=b\nexport KAFKA_BOOTSTRAP_SERVERS=\"a:1\"\nexport C=d", 2, "KAFKA_BOOTSTRAP_SERVERS"),
            ("export bootstrap.servers=a:1", 1, "bootstrap.servers"),
            ("SET \"KAFKA_BROKER=a:1\"", 1, "KAFKA_BROKER"),
            ("$env:KAFKA_HOST = 'a'", 1, "KAFKA_HOST"),
            ("KAFKA_URL=kafka+ssl://a:1", 1, "KAFKA_URL"),
            ("KAFKA_ADDRESSES=a:1", 1, "KAFKA_ADDRESSES"),
            ("--bootstrap-server a:1", 1, "bootstrap-server"),
            ("{\"acks\":\"all\",\"bootstrap.servers\":\"a:1\"}", 1, "bootstrap.servers"),
            ("{\n  \"Kafka\": {\n    \"BootstrapServers\": \"a:1\"\n  }\n}", 3, "BootstrapServers"),
            ("{\n  \"brokers\": [\n    \"a:1\"\n  ]\n}", 2, "brokers"),
            ("kafka:\n  bootstrap:\n    servers: a:1", 3, "servers"),
            ("kafka_api:\n  brokers:\n    - a:1", 2, "brokers"),
            ("cluster=a:29092", 1, "cluster"),
            ("KAFKA_BROKERS=${OTHER_BROKERS:chosen:9092}", 1, "KAFKA_BROKERS"),
            ("-X bootstrap.servers=a:1", 1, "bootstrap.servers"),
            ("KAFKA_OPTS=-Dbootstrap.servers=a:1", 1, "Dbootstrap.servers"),
            ("conf = {'bootstrap.servers': 'a:1'}", 1, "bootstrap.servers"),
            ("<entry key=\"bootstrap.servers\">a:1</entry>", 1, "bootstrap.servers"),
            ("kafka: {brokers: [a:1]}", 1, "brokers"),
            ("kafka:\n  bootstrap-servers:\n    a:1", 2, "bootstrap-servers"),
            ("brokers = [\n  a:1,\n]", 1, "brokers"),
            ("- name: KAFKA_BOOTSTRAP_SERVERS\n  value: a:1", 1, "KAFKA_BOOTSTRAP_SERVERS"),
        ] {
            assert_eq!(find(text, "chosen:9092", None), Some(Mention { line, setting: setting.into() }), "{text}");
        }
    }

    #[test]
    fn other_settings_and_the_chosen_address_stop_nothing() {
        for text in [
            "# bootstrap.server=a:9092\n! KAFKA_BROKERS=a:9092",
            "bootstrap.servers=\nsecurity.protocol=SSL",
            "bootstrap.resolve.timeout.ms=1000",
            "metadata.recovery.strategy=rebootstrap",
            "client.dns.lookup=resolve_canonical_bootstrap_servers_only",
            "broker.address.family=v4\nbroker.version.fallback=0.10.0\nbroker.id=1\nnum.brokers=3",
            "spring.cloud.bootstrap.enabled=true",
            "schema.registry.url=a:8081\nspring.kafka.properties.schema.registry.url=https://a:9093",
            "sasl.oauthbearer.token.endpoint.url=https://a/token\nssl.endpoint.identification.algorithm=https",
            "sasl.kerberos.service.name=kafka\nssl.truststore.location=/etc/kafka/brokers",
            "sasl.jaas.config=Module required \\\n  username=\"brokers\" \\\n  password=\"a:9092\";",
            "client.id=a:9092\nbasic.auth.user.info=user:9092",
            "CELERY_BROKER_URL=redis://a:6379\nhost=database:5432\nkafka.namespace=shop\nrandom.seed=x",
            "confluent.monitoring.interceptor.bootstrap.servers=a:9092",
            "export KAFKA_BROKERS=\"PLAINTEXT://chosen:9092\" # the test cluster",
            "brokers:\n  - chosen:9092",
            "KAFKA_BROKERS=a:1,chosen:9092",
            "bootstrap.servers=\nschema.registry.url=a:8081",
        ] {
            assert_eq!(find(text, "chosen:9092,other:9092", None), None, "{text}");
        }
    }

    #[test]
    fn a_placeholder_for_the_variable_has_its_value_or_the_default() {
        let is_found = |placeholder: &str, variable| {
            find(&format!("kafka.brokers=${{{placeholder}}}\nacks=all"), "chosen:9092", variable).is_some()
        };
        assert!(!is_found("KAFKA_BOOTSTRAP_SERVERS", Some("chosen:9092")));
        assert!(!is_found("KAFKA_BOOTSTRAP_SERVERS:a:1", Some("chosen:9092")));
        assert!(!is_found("KAFKA_BOOTSTRAP_SERVERS:-chosen:9092", None));
        assert!(is_found("KAFKA_BOOTSTRAP_SERVERS:a:1", None));
        assert!(is_found("KAFKA_BOOTSTRAP_SERVERS", None));
        assert!(is_found("KAFKA_BOOTSTRAP_SERVERS_PROD", Some("chosen:9092")));
    }
}
