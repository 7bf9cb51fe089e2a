//! `--as-version`: the older release of Kafka to whose APIs and versions a node keeps toward clients.

use ottla_metadata::features::KAFKA_VERSION;
use ottla_protocol::generated::releases::RELEASES;
pub use ottla_protocol::generated::releases::Release;

/// The release of `3.6` or `3.6.2`. `None` for the one that Ottla is anyway.
pub fn parse(text: &str) -> Result<Option<&'static Release>, String> {
    let is_patch = |rest: &str| rest.strip_prefix('.').is_some_and(|patch| patch.parse::<u8>().is_ok());
    let is_named = |name: &str| text.trim().strip_prefix(name).is_some_and(|rest| rest.is_empty() || is_patch(rest));
    let own = KAFKA_VERSION.rsplit_once('.').map_or(KAFKA_VERSION, |(release, _)| release);
    match RELEASES.iter().find(|release| is_named(release.name)) {
        None if !is_named(own) => {
            let older: Vec<_> = RELEASES.iter().map(|release| release.name).collect();
            Err(format!("allowed are {} and {own}", older.join(", ")))
        }
        found => Ok(found),
    }
}

/// The lowest and the highest version of an API in that release.
pub fn versions(release: &Release, api_key: i16) -> Option<(i16, i16)> {
    release.apis.iter().find(|(key, ..)| *key == api_key).map(|(_, min, max)| (*min, *max))
}

/// The level of a feature in a new cluster of that release.
pub fn finalized(release: &Release, feature: &str) -> i16 {
    release.finalized.iter().find(|(name, _)| *name == feature).map_or(0, |(_, level)| *level)
}

/// Whether brokers of earlier releases call under this client id. They do not announce themselves, and their followers
/// fetch in a fixed version. The list is final, because later releases announce themselves.
pub fn is_of_earlier_broker(client_id: &str) -> bool {
    let is_number = |text: &str| text.parse::<i32>().is_ok();
    let task = client_id.strip_prefix("broker-").and_then(|rest| rest.split_once('-'));
    let tasks = ["fetcher-0", "txn-marker-sender", "versions", "end-offsets", "admin-listener"];
    task.is_some_and(|(id, task)| is_number(id) && tasks.contains(&task))
        || ["dlq-client-", "Persister-client-"].iter().any(|start| client_id.strip_prefix(start).is_some_and(is_number))
        || client_id == "ottla-add-partitions-to-txn"
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_application_is_no_earlier_broker_for_a_similar_name() {
        for id in ["broker-1-fetcher-0", "broker-12-admin-listener", "dlq-client-3", "Persister-client-1"] {
            assert!(is_of_earlier_broker(id), "{id}");
        }
        for id in ["", "broker-", "broker-1-orders", "broker-test-fetcher-0", "dlq-client-orders", "rdkafka"] {
            assert!(!is_of_earlier_broker(id), "{id}");
        }
    }

    #[test]
    fn a_release_is_named_with_or_without_its_patch() {
        let name = |text| parse(text).map(|found| found.map(|release| release.name));
        assert_eq!([name("3.6"), name("3.6.2"), name("4.4")], [Ok(Some("3.6")), Ok(Some("3.6")), Ok(None)]);
        for text in ["", "3", "3.10", "3.6.", "2.7", "3.6.x"] {
            assert!(name(text).is_err_and(|said| said.starts_with("allowed are 2.8, 3.0,")), "{text}");
        }
    }
}
