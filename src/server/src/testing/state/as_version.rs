//! `--as-version`: the older release of Kafka whose APIs and versions a node offers to clients.
//!
//! They are those of the release's last patch version in its default configuration. A request that is too new closes
//! the connection. Requests between brokers and controllers are not restricted.

use ottla_config::strict::Strictness;
use ottla_metadata::features::KAFKA_VERSION;
use ottla_protocol::generated::releases::RELEASES;
pub use ottla_protocol::generated::releases::Release;

/// Earlier releases ran with ZooKeeper in production.
pub(crate) const FIRST_WITH_KRAFT: (u32, u32) = (3, 3);

/// Whether the node acts as a release before this major and minor version.
pub(crate) fn is_before(release: Option<&Release>, (major, minor): (u32, u32)) -> bool {
    Strictness::of_release(release.map(|release| release.name)).is_before(major, minor)
}

/// Parses a Kafka release such as `3.6` or `3.6.2`. Returns `None` for the release that Ottla implements by default.
pub fn parse(text: &str) -> Result<Option<&'static Release>, String> {
    let is_patch = |rest: &str| rest.strip_prefix('.').is_some_and(|patch| patch.parse::<u8>().is_ok());
    let is_named = |name: &str| text.trim().strip_prefix(name).is_some_and(|rest| rest.is_empty() || is_patch(rest));
    let own = KAFKA_VERSION.rsplit_once('.').map_or(KAFKA_VERSION, |(release, _)| release);
    match RELEASES.iter().find(|release| is_named(release.name)) {
        None if !is_named(own) => {
            let older: Vec<_> = RELEASES.iter().map(|release| release.name).collect();
            Err(format!("it must be one of {} or {own}", older.join(", ")))
        }
        found => Ok(found),
    }
}

/// The lowest and the highest version of an API in that release.
pub(crate) fn versions(release: &Release, api_key: i16) -> Option<(i16, i16)> {
    release.apis.iter().find(|(key, ..)| *key == api_key).map(|(_, min, max)| (*min, *max))
}

/// The level of a feature in a new cluster of that release.
pub(crate) fn finalized(release: &Release, feature: &str) -> i16 {
    release.finalized.iter().find(|(name, _)| *name == feature).map_or(0, |(_, level)| *level)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_release_is_named_with_or_without_its_patch() {
        let name = |text| parse(text).map(|found| found.map(|release| release.name));
        assert_eq!([name("3.6"), name("3.6.2"), name("4.4")], [Ok(Some("3.6")), Ok(Some("3.6")), Ok(None)]);
        for text in ["", "3", "3.10", "3.6.", "2.7", "3.6.x"] {
            assert!(name(text).is_err_and(|said| said.starts_with("it must be one of 2.8, 3.0,")), "{text}");
        }
    }
}
