//! Warns about JVM monitoring and logging options, which have no effect in Ottla: agents, JMX and log4j's files.
//!
//! Security options are reported by `Security::new`, which reads them.
//!
//! Invariant: an agent's arguments and the values of JMX options are never logged, because they may hold passwords.

use crate::boot::options::Options;
use ottla_security::JavaOptions;
use std::path::Path;

/// Kafka's scripts read the first, and its images the second.
const JMX_PORTS: [&str; 2] = ["JMX_PORT", "KAFKA_JMX_PORT"];
const JMX_OPTIONS: &str = "-Dcom.sun.management.jmxremote";
const LOG4J_OPTIONS: [&str; 3] = ["-Dlog4j.configuration", "-Dlog4j.configurationFile", "-Dlog4j2.configurationFile"];
/// The names under which Kafka's scripts look for log4j's file in their `config` directory.
const LOG4J_FILES: [&str; 3] = ["log4j.properties", "log4j2.yaml", "log4j2.properties"];
const FOR_METRICS: &str = "Use --admin-listener HOST:PORT, which serves Prometheus metrics at /metrics.";
const FOR_LOGS: &str =
    "Ottla logs only to standard output, so no log files are written. Set the levels with OTTLA_LOG.";

/// One warning for each option that has no effect.
pub(super) fn warnings(options: &Options) -> Vec<String> {
    // A broker for tests inherits variables that are meant for the JVM of the tests, such as a coverage agent.
    if options.ephemeral || options.test_controls {
        return Vec::new();
    }
    let mut warnings = Vec::new();
    let mut of_jmx: Vec<&str> = JMX_PORTS.into_iter().filter(|name| options.variable(name).is_some()).collect();
    for (variable, option) in JavaOptions::command_line(|name| options.variable(name).map(str::to_owned)) {
        let (name, value) = option.split_once('=').unwrap_or((&option, ""));
        if let Some(jar) = name.strip_prefix("-javaagent:") {
            warnings.push(format!("{name} in {variable} has no effect: Ottla has no JVM. {}", agent(jar, value)));
        } else if LOG4J_OPTIONS.contains(&name) {
            warnings.push(format!("{name} in {variable} has no effect: log4j's file is not read. {FOR_LOGS}"));
        } else if name.starts_with(JMX_OPTIONS) && (name, value) != (JMX_OPTIONS, "false") {
            let source = if variable == "KAFKA_JMX_OPTS" { variable } else { JMX_OPTIONS };
            if !of_jmx.contains(&source) {
                of_jmx.push(source);
            }
        }
    }
    if !of_jmx.is_empty() {
        let (sources, have) = (of_jmx.join(" and "), if of_jmx.len() == 1 { "has" } else { "have" });
        warnings.push(format!(
            "{sources} {have} no effect: Ottla has no JMX, so JMX clients cannot connect. {FOR_METRICS}"
        ));
    }
    warnings
}

/// Returns a warning if there is a log4j file next to `properties`, which Kafka reads by default. Only `ottla check`
/// shows the warning, because operators keep the file for a rollback to Kafka.
pub(in crate::boot) fn log4j_file_beside(properties: &Path) -> Option<String> {
    let file = LOG4J_FILES.into_iter().map(|name| properties.with_file_name(name)).find(|file| file.is_file())?;
    Some(format!("{} is not read. {FOR_LOGS}", file.display()))
}

/// Describes the consequence of not loading the Java agent `jar`, and what to use instead.
fn agent(jar: &str, arguments: &str) -> String {
    let jar = jar.to_lowercase();
    if jar.contains("jolokia") {
        format!("Jolokia's port stays closed. {FOR_METRICS}")
    } else if jar.contains("jmx") && (jar.contains("prometheus") || jar.contains("exporter")) {
        let address = exporter_address(arguments).unwrap_or_else(|| "HOST:PORT".to_owned());
        format!("The JMX exporter does not run. Replace it with --admin-listener {address}, which serves /metrics.")
    } else {
        "The agent is not loaded. Remove the option, and use --admin-listener HOST:PORT if you need metrics.".to_owned()
    }
}

/// Reads the exporter's `[HOST:]PORT:RULES`. Without a host it listens on every interface.
fn exporter_address(arguments: &str) -> Option<String> {
    let (address, _rules) = arguments.rsplit_once(':')?;
    let (host, port) = ottla_config::address::port_with_optional_host(address)?;
    Some(ottla_config::host_and_port(host.as_deref().unwrap_or("0.0.0.0"), port))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn options(variables: &[(&str, &str)]) -> Options {
        let environment = variables.iter().map(|(name, value)| ((*name).to_owned(), (*value).to_owned())).collect();
        Options { environment, ..Options::default() }
    }

    #[test]
    fn each_option_is_named_with_its_replacement_and_without_secrets() {
        for (variable, value, named, advice) in [
            (
                "KAFKA_OPTS",
                "-javaagent:/jmx_prometheus_javaagent.jar=7071:r.yml",
                "JMX exporter",
                "listener 0.0.0.0:7071,",
            ),
            ("EXTRA_ARGS", "-javaagent:/jmx-exporter/a.jar=[::1]:7071:r.yml", "JMX exporter", "listener [::1]:7071,"),
            ("KAFKA_OPTS", "-javaagent:/jmx_prometheus_javaagent.jar=r.yml", "JMX exporter", "listener HOST:PORT,"),
            ("KAFKA_OPTS", "-javaagent:/jolokia.jar=password=hunter2", "Jolokia", "--admin-listener"),
            (
                "JAVA_TOOL_OPTIONS",
                "-javaagent:/a.jar=hunter2",
                "-javaagent:/a.jar in JAVA_TOOL_OPTIONS",
                "--admin-listener",
            ),
            ("JMX_PORT", "9999", "JMX_PORT has", "--admin-listener"),
            ("KAFKA_JMX_PORT", "9999", "KAFKA_JMX_PORT has", "--admin-listener"),
            (
                "KAFKA_JMX_OPTS",
                "-Dcom.sun.management.jmxremote -Dcom.sun.management.jmxremote.ssl=false",
                "KAFKA_JMX_OPTS has",
                "--admin-listener",
            ),
            ("KAFKA_OPTS", "-Dcom.sun.management.jmxremote.port=1", "jmxremote has", "--admin-listener"),
            ("KAFKA_LOG4J_OPTS", "-Dlog4j.configuration=file:/a", "-Dlog4j.configuration in", "OTTLA_LOG"),
            ("KAFKA_LOG4J_OPTS", "-Dlog4j2.configurationFile=/a", "-Dlog4j2.configurationFile in", "OTTLA_LOG"),
        ] {
            let all = warnings(&options(&[(variable, value)]));
            let [warning] = &all[..] else { panic!("{value}: {all:?}") };
            assert!(warning.contains(named) && warning.contains(advice) && !warning.contains("hunter2"), "{warning}");
        }
    }

    #[test]
    fn variables_of_strimzi_and_the_image_get_no_warning() {
        let variables = [
            ("KAFKA_JMX_EXPORTER_ENABLED", "true"),
            ("KAFKA_HEAP_OPTS", "-Xms128M"),
            ("KAFKA_OPTS", " -Djava.security.auth.login.config=/jaas.conf"),
            ("KAFKA_LOG4J_ROOT_LOGLEVEL", "WARN"),
            ("KAFKA_JMX_OPTS", "-Dcom.sun.management.jmxremote=false"),
            ("JMX_PORT", ""),
        ];
        assert_eq!(warnings(&options(&variables)), [""; 0]);
    }

    #[test]
    fn a_broker_for_tests_ignores_the_agent_of_the_tests() {
        let options = Options { ephemeral: true, ..options(&[("JAVA_TOOL_OPTIONS", "-javaagent:/jacocoagent.jar")]) };
        assert_eq!(warnings(&options), [""; 0]);
    }
}
