//! Makes a [`BrokerConfig`] of [`Settings`]: parses and checks them as Kafka's `KafkaConfig` does, with Kafka's texts.

use super::broker_config::{
    BrokerConfig, DEFAULT_MEMORY_BUDGET_BYTES, DeletedTopicsConfig, FetchConfig, GroupCoordinatorConfig, KRaftConfig,
    LogManagerConfig, QuorumConfig, Roles, SocketConfig, TopicCreation,
};
use super::def::{ConfigDef, Scope};
use super::layers::{DELETED_FREE_DISK, DELETED_RETENTION, LOG_DIR_MARGIN, MEMORY_LIMIT, Settings, locate};
use super::listeners::{Endpoint, Ports, ProtocolMap, SecurityProtocol, parse_csv_map, parse_listeners};
use super::releases::TopicRules;
use super::topic::{TopicDefaults, TopicSettings};
use super::validate;
use super::value::{ConfigError, Voter, parse_bootstrap_servers, parse_voters};
use super::values::Values;
use std::collections::BTreeMap;

const DELETE_DELAY: &str = super::keys::LOG_SEGMENT_DELETE_DELAY_MS.name;
const DELETED_RETENTION_MS: i64 = 24 * 60 * 60 * 1000;
/// The alert OttlaDiskSpaceLow fires when less than this has been free for five minutes.
const DELETED_FREE_DISK_PERCENT: u8 = 15;

impl BrokerConfig {
    /// Parses and checks everything. The error is one sentence: key, value, what is allowed, where it was set.
    pub fn new(settings: Settings) -> Result<BrokerConfig, ConfigError> {
        let file_hint = settings.file_hint.clone();
        BrokerConfig::checked(settings).map_err(|ConfigError(text)| match file_hint {
            Some(file_hint) => ConfigError(format!("{text} ({file_hint})")),
            None => ConfigError(text),
        })
    }

    fn checked(settings: Settings) -> Result<BrokerConfig, ConfigError> {
        let mut config = BrokerConfig::parsed(settings)?;
        if let Some(first) = validate::broker(&config).into_iter().next() {
            return Err(first);
        }
        // Resolved after the validation, whose errors name the broker keys that were set. Errors from here name topic
        // keys.
        config.topic_settings = TopicSettings::resolve(&BTreeMap::new(), &config.topic_defaults)?;
        Ok(config)
    }

    /// Parses every value, but checks no rule over several settings, and leaves `topic_settings` at its default.
    pub(super) fn parsed(mut settings: Settings) -> Result<BrokerConfig, ConfigError> {
        let has_broker_id = settings.get("broker.id").is_some();
        populate_synonyms(&mut settings);
        let tiering = super::keys::REMOTE_LOG_STORAGE_SYSTEM_ENABLE.name;
        if let (Some(url), None) = (settings.get(super::broker_config::STORAGE_URL), settings.get(tiering))
            && !url.value.trim().is_empty()
        {
            settings.set(tiering, "true", url.origin.without_value());
        }
        // Kafka requires a controller listener, but a node without a properties file runs without one.
        let optional: &[&str] = if settings.has_file { &[] } else { &["controller.listener.names"] };
        let rules = TopicRules::of(settings.strictness());
        let values = Values::parse_with(
            Scope::Broker,
            |name| settings.get(name).map(|setting| setting.value.as_str()).or_else(|| rules.broker_default(name)),
            optional,
            |def, error| explain(def, error, &settings),
        )?;
        super::memory::limit_bytes(&settings).map_err(|error| locate(error, &settings, [MEMORY_LIMIT]))?;
        Ok(BrokerConfig { has_broker_id, ..BrokerConfig::build(values, settings)? })
    }

    fn build(values: Values, settings: Settings) -> Result<BrokerConfig, ConfigError> {
        let set = &settings;
        let at = |keys: &'static [&'static str]| move |error: ConfigError| locate(error, set, keys.iter().copied());
        let roles = parse_roles(values.list("process.roles")).map_err(at(&["process.roles"]))?;
        let controller_listener_names = values.list("controller.listener.names").to_vec();
        let protocol_map = protocol_map(&values, &settings, &controller_listener_names)
            .map_err(at(&["listener.security.protocol.map"]))?;
        let listeners = parse_listeners(values.list("listeners"), &protocol_map, Ports::Distinct)
            .map_err(at(&["listeners", "listener.security.protocol.map"]))?;
        let advertised = match values.opt_list("advertised.listeners") {
            Some(uris) => Some(
                parse_listeners(uris, &protocol_map, Ports::Any)
                    .map_err(at(&["advertised.listeners", "listener.security.protocol.map"]))?,
            ),
            None => None,
        };
        let voters =
            parse_voters(values.list("controller.quorum.voters")).map_err(at(&["controller.quorum.voters"]))?;
        let node_id = values.int("node.id");
        let is_controller = |e: &&Endpoint| controller_listener_names.contains(&e.listener);
        let advertised_listeners =
            advertised.as_ref().unwrap_or(&listeners).iter().filter(|e| !is_controller(e)).cloned().collect();
        let advertised_controller_listeners = advertised_controllers(
            &controller_listener_names,
            advertised.as_deref().unwrap_or_default(),
            &listeners,
            voters.iter().find(|v| v.node_id == node_id),
        );
        let (inter_broker_listener, inter_broker_protocol) = inter_broker(&values, &settings, &protocol_map)
            .map_err(at(&["inter.broker.listener.name", "security.inter.broker.protocol"]))?;
        let log_dirs = values.opt_list("log.dirs").unwrap_or_else(|| values.list("log.dir")).to_vec();
        let metadata_log_dir = values
            .opt_string("metadata.log.dir")
            .map_or_else(|| log_dirs.first().cloned().unwrap_or_default(), str::to_owned);
        let topic_defaults = TopicDefaults::of(&values).with_rules(TopicRules::of(settings.strictness()));
        Ok(BrokerConfig {
            node_id,
            has_broker_id: false,
            roles,
            rack: values.opt_string("broker.rack").map(str::to_owned),
            advertised_listeners,
            advertised_controller_listeners,
            listeners,
            protocol_map,
            inter_broker_listener,
            inter_broker_protocol,
            quorum: quorum_config(&values, &settings, voters).map_err(at(&["controller.quorum.bootstrap.servers"]))?,
            log_dirs,
            metadata_log_dir,
            sockets: socket_config(&values).map_err(at(&["max.connections.per.ip.overrides"]))?,
            topics: TopicCreation {
                num_partitions: values.int("num.partitions"),
                default_replication_factor: values.int("default.replication.factor"),
                auto_create: values.boolean("auto.create.topics.enable"),
            },
            topic_defaults,
            topic_settings: TopicSettings::default(),
            groups: group_coordinator_config(&values),
            fetch: FetchConfig {
                bytes_max: values.int("fetch.max.bytes"),
                session_slots: values.int("max.incremental.fetch.session.cache.slots"),
                request_partitions_max: values.int("max.request.partition.size.limit"),
            },
            logs: log_manager_config(&values, &settings).map_err(at(&[LOG_DIR_MARGIN]))?,
            deleted_topics: DeletedTopicsConfig {
                retention_ms: deleted_retention_ms(&settings, 0).map_err(at(&[DELETED_RETENTION]))?,
                earlier_ms_max: deleted_retention_ms(&settings, i64::MAX).map_err(at(&[DELETED_RETENTION]))?,
                explicit_delay_ms: settings.get(DELETE_DELAY).map(|_| values.long(DELETE_DELAY)),
                free_disk_percent: deleted_free_disk_percent(&settings).map_err(at(&[DELETED_FREE_DISK]))?,
            },
            controller: kraft_config(&values),
            controller_listener_names,
            values,
            settings,
        })
    }
}

fn quorum_config(values: &Values, settings: &Settings, voters: Vec<Voter>) -> Result<QuorumConfig, ConfigError> {
    let when_set = |key: &str| settings.get(key).map(|_| values.int(key));
    Ok(QuorumConfig {
        voters,
        bootstrap_servers: parse_bootstrap_servers(values.list("controller.quorum.bootstrap.servers"))?,
        election_timeout_ms: when_set("controller.quorum.election.timeout.ms"),
        election_backoff_ms_max: when_set("controller.quorum.election.backoff.max.ms"),
        request_timeout_ms: values.int("controller.quorum.request.timeout.ms"),
        auto_join: values.boolean("controller.quorum.auto.join.enable"),
        fetch_bytes_max: values.int("controller.quorum.fetch.max.bytes"),
        fetch_snapshot_bytes_max: values.int("controller.quorum.fetch.snapshot.max.bytes"),
    })
}

fn group_coordinator_config(values: &Values) -> GroupCoordinatorConfig {
    GroupCoordinatorConfig {
        session_timeout_ms_min: values.int("group.min.session.timeout.ms"),
        session_timeout_ms_max: values.int("group.max.session.timeout.ms"),
        initial_rebalance_delay_ms: values.int("group.initial.rebalance.delay.ms"),
        size_max: values.int("group.max.size"),
        offset_metadata_bytes_max: values.int("offset.metadata.max.bytes"),
        offsets_commit_timeout_ms: values.int("offsets.commit.timeout.ms"),
        offsets_load_buffer_bytes: values.int("offsets.load.buffer.size"),
        offsets_retention_ms: 60_000 * values.long("offsets.retention.minutes"),
        offsets_retention_check_interval_ms: values.long("offsets.retention.check.interval.ms"),
        offsets_topic_num_partitions: values.int("offsets.topic.num.partitions"),
        offsets_topic_replication_factor: values.short("offsets.topic.replication.factor"),
        offsets_topic_segment_bytes: values.int("offsets.topic.segment.bytes"),
        offsets_topic_compression_id: values.int("offsets.topic.compression.codec"),
    }
}

fn kraft_config(values: &Values) -> KRaftConfig {
    KRaftConfig {
        broker_heartbeat_interval_ms: values.int("broker.heartbeat.interval.ms"),
        broker_session_timeout_ms: values.int("broker.session.timeout.ms"),
        initial_registration_timeout_ms: values.int("initial.broker.registration.timeout.ms"),
        snapshot_record_bytes_max: values.long("metadata.log.max.record.bytes.between.snapshots"),
        snapshot_interval_ms_max: values.long("metadata.log.max.snapshot.interval.ms"),
        metadata_segment_bytes: values.int("metadata.log.segment.bytes"),
        metadata_segment_ms: values.long("metadata.log.segment.ms"),
        metadata_retention_bytes: values.long("metadata.max.retention.bytes"),
        metadata_retention_ms: values.long("metadata.max.retention.ms"),
    }
}

fn log_manager_config(values: &Values, settings: &Settings) -> Result<LogManagerConfig, ConfigError> {
    Ok(LogManagerConfig {
        retention_check_interval_ms: values.long("log.retention.check.interval.ms"),
        flush_scheduler_interval_ms: values.long("log.flush.scheduler.interval.ms"),
        recovery_point_checkpoint_interval_ms: values.long("log.flush.offset.checkpoint.interval.ms"),
        start_offset_checkpoint_interval_ms: values.long("log.flush.start.offset.checkpoint.interval.ms"),
        margin_bytes: margin_bytes(settings)?,
        high_watermark_checkpoint_interval_ms: values.long("replica.high.watermark.checkpoint.interval.ms"),
        initial_task_delay_ms: values.long("log.initial.task.delay.ms"),
        producer_id_expiration_ms: values.long("producer.id.expiration.ms"),
        producer_id_expiration_check_interval_ms: values.long("producer.id.expiration.check.interval.ms"),
    })
}

fn margin_bytes(settings: &Settings) -> Result<Option<u64>, ConfigError> {
    own_number(settings, LOG_DIR_MARGIN, 0..=u64::MAX, "a number of bytes, 0 or more")
}

fn deleted_retention_ms(settings: &Settings, development_ms: i64) -> Result<i64, ConfigError> {
    let default = if settings.is_development() { development_ms } else { DELETED_RETENTION_MS };
    let set = own_number(settings, DELETED_RETENTION, 0..=i64::MAX, "a number of milliseconds, 0 or more")?;
    Ok(set.unwrap_or(default))
}

fn deleted_free_disk_percent(settings: &Settings) -> Result<u8, ConfigError> {
    Ok(own_number(settings, DELETED_FREE_DISK, 0..=100, "a number from 0 to 100")?.unwrap_or(DELETED_FREE_DISK_PERCENT))
}

/// Parses a setting that Kafka's table does not have. `allowed` describes `range`.
fn own_number<T: std::str::FromStr + PartialOrd>(
    settings: &Settings,
    key: &str,
    range: std::ops::RangeInclusive<T>,
    allowed: &str,
) -> Result<Option<T>, ConfigError> {
    let Some(value) = settings.get(key).map(|setting| setting.value.trim()) else { return Ok(None) };
    let invalid = || {
        let value = super::secrets::shown(key, value);
        ConfigError(format!("Invalid value {value} for configuration {key}: it must be {allowed}"))
    };
    value.parse().ok().filter(|number| range.contains(number)).map(Some).ok_or_else(invalid)
}

/// `AbstractKafkaConfig.populateSynonyms`.
fn populate_synonyms(settings: &mut Settings) {
    for (from, to) in [("node.id", "broker.id"), ("broker.id", "node.id")] {
        if let (Some(setting), None) = (settings.get(from).cloned(), settings.get(to)) {
            settings.set(to, &setting.value, setting.origin);
            return;
        }
    }
}

/// Adds to Kafka's sentence what is allowed and where the value was set.
pub(super) fn explain(def: &'static ConfigDef, error: ConfigError, settings: &Settings) -> ConfigError {
    let Some(setting) = settings.get(def.name).filter(|_| settings.has_error_details()) else {
        return error;
    };
    let rule = if def.valid_values.is_empty() { String::new() } else { format!(", {}", def.valid_values) };
    let ConfigError(text) = error;
    let text = text.trim_end_matches('.');
    let has_secret = def.sensitive() || super::secrets::shown(def.name, &setting.value) != setting.value;
    let origin = if has_secret { setting.origin.without_value() } else { setting.origin.clone() };
    ConfigError(format!("{text} (allowed: {}{rule}; set {origin})", def.ty.kafka_name()))
}

fn parse_roles(roles: &[String]) -> Result<Roles, ConfigError> {
    let mut parsed = Roles { broker: false, controller: false };
    for role in roles {
        match role.as_str() {
            "broker" => parsed.broker = true,
            "controller" => parsed.controller = true,
            other => {
                return Err(ConfigError(format!(
                    "Unknown process role '{other}' (only 'broker' and 'controller' are allowed roles)"
                )));
            }
        }
    }
    Ok(parsed)
}

/// `AbstractKafkaConfig.effectiveListenerSecurityProtocolMap`.
fn protocol_map(values: &Values, settings: &Settings, controller_names: &[String]) -> Result<ProtocolMap, ConfigError> {
    const KEY: &str = "listener.security.protocol.map";
    let mut map = ProtocolMap::new();
    let text = values.string(KEY);
    let redacted = |error| match super::secrets::shown(KEY, text) {
        shown if shown == text => error,
        shown => {
            ConfigError(format!("Error parsing configuration property '{KEY}': {shown} is not a list of name:protocol"))
        }
    };
    for (name, protocol) in parse_csv_map(KEY, text).map_err(redacted)? {
        let protocol = SecurityProtocol::for_name(&protocol)
            .ok_or_else(|| redacted(ConfigError(format!("Invalid security protocol `{protocol}` defined in {KEY}"))))?;
        map.insert(name.to_uppercase(), protocol);
    }
    if settings.get(KEY).is_none() {
        if let Some(uri) = values.list("listeners").iter().find(|uri| !uri.contains(':')) {
            // The entry may be the part of a secret that follows a comma.
            let list = values.list("listeners").join(",");
            let shown = super::secrets::shown_address(&list);
            let quoted = if shown == list { super::secrets::shown_address(uri) } else { shown };
            return Err(ConfigError(format!("Unable to parse a listener name from {quoted}")));
        }
        let secure = |name: &str| {
            SecurityProtocol::for_name(name).is_some_and(|p| p != SecurityProtocol::Plaintext && p.name() == name)
        };
        let mut names = controller_names
            .iter()
            .cloned()
            .chain(values.list("listeners").iter().map(|uri| uri.split(':').next().unwrap_or_default().to_uppercase()));
        if !names.any(|name| secure(&name)) {
            for name in controller_names.iter().filter(|name| *name != "PLAINTEXT") {
                map.insert(name.clone(), SecurityProtocol::Plaintext);
            }
        }
    }
    Ok(map)
}

/// `AbstractKafkaConfig.interBrokerListenerNameAndSecurityProtocol`.
fn inter_broker(
    values: &Values,
    settings: &Settings,
    protocols: &ProtocolMap,
) -> Result<(String, SecurityProtocol), ConfigError> {
    match values.opt_string("inter.broker.listener.name") {
        Some(_) if settings.get("security.inter.broker.protocol").is_some() => Err(ConfigError(
            "Only one of inter.broker.listener.name and security.inter.broker.protocol should be set.".to_owned(),
        )),
        Some(name) => {
            let name = name.to_uppercase();
            match protocols.get(&name) {
                Some(protocol) => Ok((name, *protocol)),
                None => Err(ConfigError(format!(
                    "Listener with name {name} defined in inter.broker.listener.name not found in \
                     listener.security.protocol.map."
                ))),
            }
        }
        None => {
            let protocol = values.string("security.inter.broker.protocol");
            match SecurityProtocol::for_name(protocol) {
                Some(protocol) => Ok((protocol.name().to_owned(), protocol)),
                None => Err(ConfigError(format!(
                    "Invalid security protocol `{protocol}` defined in security.inter.broker.protocol"
                ))),
            }
        }
    }
}

/// `KafkaConfig.effectiveAdvertisedControllerListeners`.
fn advertised_controllers(
    names: &[String],
    advertised: &[Endpoint],
    listeners: &[Endpoint],
    own_voter: Option<&Voter>,
) -> Vec<Endpoint> {
    let mut result = Vec::new();
    for (i, name) in names.iter().enumerate() {
        let name = name.to_uppercase();
        if let Some(endpoint) = advertised.iter().find(|e| e.listener == name) {
            result.push(endpoint.clone());
            continue;
        }
        let Some(endpoint) = listeners.iter().find(|e| e.listener == name) else {
            continue;
        };
        let wildcard = endpoint.host.as_deref().is_none_or(|host| host == "0.0.0.0");
        result.push(match own_voter {
            Some(voter) if i == 0 && wildcard => {
                Endpoint { host: Some(voter.host.clone()), port: voter.port, ..endpoint.clone() }
            }
            _ if wildcard => Endpoint { host: None, ..endpoint.clone() },
            _ => endpoint.clone(),
        });
    }
    result
}

fn socket_config(values: &Values) -> Result<SocketConfig, ConfigError> {
    const OVERRIDES: &str = "max.connections.per.ip.overrides";
    let overrides: Result<Vec<(String, i32)>, ConfigError> = parse_csv_map(OVERRIDES, values.string(OVERRIDES))?
        .into_iter()
        .map(|(host, limit)| match limit.parse() {
            Ok(limit) => Ok((host, limit)),
            Err(_) => Err(ConfigError(format!("For input string: \"{limit}\""))),
        })
        .collect();
    let request_bytes_max = values.int("socket.request.max.bytes");
    // Kafka's own default, −1, means no bound: here everything is bounded.
    let budget = u64::try_from(values.long("queued.max.request.bytes")).ok().filter(|bytes| *bytes > 0);
    Ok(SocketConfig {
        request_bytes_max,
        send_buffer_bytes: values.int("socket.send.buffer.bytes"),
        receive_buffer_bytes: values.int("socket.receive.buffer.bytes"),
        listen_backlog: values.int("socket.listen.backlog.size"),
        connections_idle_ms_max: values.long("connections.max.idle.ms"),
        connections_max: values.int("max.connections"),
        connections_per_ip_max: values.int("max.connections.per.ip"),
        connections_per_ip_overrides: overrides?,
        memory_budget_bytes: budget.unwrap_or(DEFAULT_MEMORY_BUDGET_BYTES),
    })
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::layers::Origin;

    #[test]
    fn the_errors_of_parsers_hide_joined_secrets() {
        for (key, value) in [
            ("listeners", "A://h:1 ssl.key.password=x,private"),
            ("listener.security.protocol.map", "A:SSL ssl.key.password=private"),
            ("listener.security.protocol.map", "A:SSL ssl.key.password=x,private"),
            ("controller.quorum.voters", "1@h:1 ssl.key.password=private"),
            ("controller.quorum.voters", "1@h:1 ssl.key.password=x@y,private@h:2"),
            ("controller.quorum.bootstrap.servers", "h:1 ssl.key.password=private"),
            ("max.connections.per.ip.overrides", "h:1 ssl.key.password=private"),
            ("inter.broker.listener.name", "A ssl.key.password=private"),
        ] {
            let mut settings = Settings::default();
            for (key, value) in
                [("node.id", "1"), ("process.roles", "broker"), ("controller.listener.names", "C"), (key, value)]
            {
                settings.set(key, value, Origin::Dynamic);
            }
            let ConfigError(message) = BrokerConfig::new(settings).unwrap_err();
            assert!(message.contains("password=[hidden]") && !message.to_lowercase().contains("private"), "{message}");
        }
    }

    #[test]
    fn voters_with_schemes_are_not_taken_for_a_login() {
        let ConfigError(message) = parse_voters(&["1@C://a:1".into(), "2@C://b".into()]).unwrap_err();
        assert!(message.starts_with("Failed to parse host name from entry 2@C://b "), "{message}");
    }
}
