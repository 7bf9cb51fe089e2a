//! Detects librdkafka's property names, as used by kcat, confluent-kafka and many providers' examples.
//!
//! Java clients ignore unknown properties, so such a file fails later with an unrelated error. One file may serve both
//! kinds of client, so a property is reported only if its Java equivalent is missing.

use crate::failure::Exception;
use crate::properties::Properties;
use crate::{jdk, output};

/// Each entry has a substring of `security.protocol`, a librdkafka property for that protocol, and its Java
/// equivalents.
const KEYS: [(&str, &str, &[&str]); 7] = [
    ("SASL", "sasl.mechanisms", &["sasl.mechanism"]),
    ("SASL", "sasl.username", &["sasl.jaas.config"]),
    ("SASL", "sasl.password", &["sasl.jaas.config"]),
    ("SSL", "ssl.ca.location", &["ssl.truststore.location", "ssl.truststore.certificates"]),
    ("SSL", "ssl.ca.pem", &["ssl.truststore.certificates", "ssl.truststore.location"]),
    ("SSL", "ssl.certificate.location", &["ssl.keystore.location", "ssl.keystore.key"]),
    ("SSL", "ssl.key.location", &["ssl.keystore.location", "ssl.keystore.key"]),
];

/// Rejects the properties if authentication cannot succeed with them. Otherwise it only warns, because the JAAS
/// configuration and the trust store may come from `KAFKA_OPTS`.
pub(crate) fn check(properties: &Properties) -> Result<(), Exception> {
    let protocol = properties.get("security.protocol").map(|name| name.to_ascii_uppercase()).unwrap_or_default();
    let Some(advice) = advice(properties, &protocol) else { return Ok(()) };
    if protocol.contains("SASL") && !properties.contains_key("sasl.mechanism") {
        return Err(Exception::kafka("config.ConfigException", advice));
    }
    output::log("WARN", "org.apache.kafka.clients.CommonClientConfigs", &advice);
    Ok(())
}

fn advice(properties: &Properties, protocol: &str) -> Option<String> {
    let has = |key: &&str| properties.contains_key(*key);
    let misnamed = KEYS.iter().filter(|(part, key, java)| protocol.contains(part) && has(key) && !java.iter().any(has));
    let changes = jdk::join(misnamed.map(|(_, key, java)| format!("{} in place of {key}", java[0])), ", ");
    (!changes.is_empty()).then(|| {
        format!("The client properties have librdkafka settings, which Kafka's tools do not read. Set {changes}.")
    })
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::properties::of_pairs;

    #[test]
    fn librdkafka_sasl_properties_are_rejected_with_their_java_names_and_without_values() {
        let file =
            ["security.protocol=sasl_ssl", "sasl.mechanisms=PLAIN", "sasl.username=alice", "sasl.password=s3cret"];
        assert_eq!(
            check(&of_pairs(&file)).unwrap_err().message,
            "The client properties have librdkafka settings, which Kafka's tools do not read. Set sasl.mechanism in \
             place of sasl.mechanisms, sasl.jaas.config in place of sasl.username, sasl.jaas.config in place of \
             sasl.password."
        );
    }

    #[test]
    fn librdkafka_ca_properties_only_cause_a_warning() {
        let properties = of_pairs(&["security.protocol=SSL", "ssl.ca.location=ca.pem"]);
        assert!(advice(&properties, "SSL").unwrap().contains("ssl.truststore.location in place of ssl.ca.location"));
        assert_eq!(check(&properties), Ok(()));
    }

    #[test]
    fn file_for_both_kinds_of_client_and_keys_that_do_not_matter_get_no_advice() {
        let both =
            of_pairs(&["sasl.mechanisms=PLAIN", "sasl.mechanism=PLAIN", "sasl.username=a", "sasl.jaas.config=b"]);
        assert_eq!(advice(&both, "SASL_SSL"), None);
        assert_eq!(advice(&of_pairs(&["sasl.mechanisms=PLAIN", "ssl.ca.location=ca.pem"]), "PLAINTEXT"), None);
    }
}
