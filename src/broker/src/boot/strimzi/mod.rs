//! A node in a pod of Strimzi's operator: what the start script and the Java agent do in Strimzi's own image.
//!
//! `takeover` rejects an unsafe migration from Apache Kafka. `volumes` tracks the pod's volumes and formats new ones,
//! and `metadata_move` moves the metadata log between volumes. `http::agent` responds to the operator.
//!
//! Invariants
//! - No key is added to the operator's file or changed. The operator compares the file with what the node describes, and
//!   would restart the node for a difference, again and again.
//! - All refusals come before the first change to the data.

mod metadata_move;
mod takeover;
mod volumes;

use self::volumes::Volumes;
use super::error::{StartError, failed};
use super::options::Options;
use crate::http::{self, admin, agent::Agent};
use ottla_base::clock::Now;
use ottla_base::rng::Rng;
use ottla_config::value::split_list;
use ottla_config::{keys, properties};
use ottla_disk::Storage;
use ottla_security::{JavaOptions, Keys, tls};
use ottla_server::access::Security;
use ottla_server::node::config::NodeConfig;
use std::collections::BTreeMap;
use std::path::PathBuf;
use std::sync::Arc;
use tokio::runtime::Handle;
use tracing::warn;

const LOGGER: &str = "kafka.server.KafkaRaftServer";
const METRICS_REPORTER: &str = "io.strimzi.kafka.metrics.prometheus.";

/// The Java plugins that a `Kafka` resource can enable. Each entry has the property, a predicate for unsupported
/// classes, and the advice to print.
const PLUGINS: [(&str, fn(&str) -> bool, &str); 3] = [
    (keys::METRIC_REPORTERS.name, |class| class.contains(".cruisecontrol."), "remove spec.cruiseControl"),
    (keys::CLIENT_QUOTA_CALLBACK_CLASS.name, |_| true, "give spec.kafka.quotas the type kafka"),
    (
        keys::AUTHORIZER_CLASS_NAME.name,
        |class| !class.ends_with(".StandardAuthorizer"),
        "give spec.kafka.authorization the type simple, with ACLs",
    ),
];

/// The files that the operator provides to a pod, and the addresses that it expects the pod to serve.
#[derive(Clone, Debug)]
pub struct Pod {
    /// The directory with `server.config`, `cluster.id` and `metadata.version`.
    pub config_dir: PathBuf,
    /// `HOST:PORT` of `/v1/broker-state`.
    pub agent_listener: String,
    /// `HOST:PORT` of the admin listener, if the resource asks for metrics.
    pub metrics_listener: String,
}

/// The parts of a starting node that [`Pod::prepare`] uses.
pub(super) struct Starting<'a> {
    pub options: &'a Options,
    pub config: &'a NodeConfig,
    pub security: &'a Security,
    pub storage: &'a dyn Storage,
    pub data: &'a Handle,
    pub now: Now,
}

impl Pod {
    /// Completes `options` from the operator's file and variables. Refuses the Java plugins that a resource can turn on.
    pub(super) fn options(&self, mut options: Options) -> Result<Options, StartError> {
        let path = self.config_dir.join("server.config");
        let unreadable = |why: String| failed(format!("{} cannot be read: {why}", path.display()));
        let content = std::fs::read(&path).map_err(|error| unreadable(error.to_string()))?;
        let set = properties::parse(&content).map_err(unreadable)?;
        let set: BTreeMap<String, String> = set.into_iter().map(|property| (property.key, property.value)).collect();
        let classes = |key: &str| set.get(key).map(|list| split_list(list)).unwrap_or_default();
        for (key, is_missing, advice) in PLUGINS {
            if let Some(class) = classes(key).iter().find(|class| !class.is_empty() && is_missing(class)) {
                return Err(failed(format!(
                    "{key} has {class}, a Java class that Ottla cannot load: in the Kafka resource, {advice}"
                )));
            }
        }
        let has_reporter = classes(keys::METRIC_REPORTERS.name).iter().any(|it| it.starts_with(METRICS_REPORTER));
        if has_reporter {
            warn!(
                target: LOGGER,
                "Strimzi's metrics reporter is a Java plugin, which Ottla cannot load. All metrics are served under \
                 the names of the JMX exporter instead, and the reporter's allowList has no effect. Use these names in \
                 dashboards and alerts."
            );
        }
        if options.variable("STRIMZI_JMX_ENABLED") == Some("true") {
            warn!(
                target: LOGGER,
                "spec.kafka.jmxOptions has no effect: Ottla has no JMX, so port 9999 stays closed. Remove the option, \
                 and set spec.kafka.metricsConfig to get Prometheus metrics."
            );
        }
        let wants_metrics = has_reporter || options.variable("KAFKA_JMX_EXPORTER_ENABLED") == Some("true");
        if wants_metrics && options.variable(admin::VARIABLE).is_none() {
            options.admin_listener.get_or_insert_with(|| self.metrics_listener.clone());
        }
        Ok(Options { properties: Some(path), ignores_variables: true, ..options })
    }

    /// Starts the agent, and checks and prepares the volumes for startup.
    pub(super) fn prepare(&self, node: &Starting<'_>, rng: &mut Rng) -> Result<Arc<Agent>, StartError> {
        if node.options.admin_listener.as_ref() == Some(&self.metrics_listener) {
            // `metricsConfig` asks for Kafka's exporter, which has no login, so Strimzi's PodMonitors send none.
            node.security.scrapers.admit_all_by_default();
        }
        let agent = self.open_agent(node)?;
        let volumes = Volumes::find(node.config, node.storage, self.read("cluster.id")?)?;
        takeover::check(node, &volumes)?;
        volumes.check()?;
        volumes.arrange(&self.read("metadata.version")?, node.now, rng)?;
        takeover::mark(node);
        Ok(agent)
    }

    /// Starts the agent with the TLS settings of the controller listener. The operator secures both in the same way:
    /// they use the pod's certificate, and accept client certificates signed by the cluster's CA.
    fn open_agent(&self, node: &Starting<'_>) -> Result<Arc<Agent>, StartError> {
        let config = node.config;
        let listener = config.controller_listener_names.first().map_or("", String::as_str);
        let set = config.settings.iter().map(|(key, setting)| (key.to_owned(), setting.value.clone()));
        let java = JavaOptions::of(|name| node.options.variable(name).map(str::to_owned));
        let keys = Keys::new(set.collect(), java).of_listener(listener);
        let protocol = config.protocol_map.iter().find(|(name, _)| name.eq_ignore_ascii_case(listener));
        let protocol = protocol.map(|(_, protocol)| *protocol).filter(|protocol| protocol.has_tls());
        let tls = protocol.map(|protocol| tls::Server::new(&keys, protocol)).transpose();
        let tls = tls.map_err(|error| failed(format!("Strimzi's agent, with the keys of {listener}: {error}")))?;
        let bound = http::bind(&self.agent_listener, "Strimzi's agent", "--agent-listener").map_err(failed)?;
        let _entered = node.data.enter();
        Agent::open(bound, tls, config.roles.broker).map_err(failed)
    }

    /// Returns the trimmed content of a file in the configuration directory. An empty file is an error.
    fn read(&self, name: &str) -> Result<String, StartError> {
        let path = self.config_dir.join(name);
        match std::fs::read_to_string(&path) {
            Ok(text) if text.trim().is_empty() => Err(failed(format!("{} is empty", path.display()))),
            Ok(text) => Ok(text.trim().to_owned()),
            Err(error) => Err(failed(format!("{} cannot be read: {error}", path.display()))),
        }
    }
}
