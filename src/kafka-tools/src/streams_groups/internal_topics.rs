//! The repartition and changelog topics of a streams group.
//!
//! Invariant: a topic counts as internal only if the topology declares it so, no subtopology has it as an input, and
//! its name follows the conventions of Kafka Streams. A table may use the user's input topic as its changelog.

use ottla_client::{Client, Error};
use ottla_protocol::messages::streams_group_describe_response::Subtopology;

use super::offsets::input_topics;
use crate::groups::print_error;
use crate::jdk;

/// Returns the group's internal topics, and prints an error for each that is excluded because of its name.
pub(super) fn of_group(group: &str, subtopologies: &[Subtopology]) -> Vec<String> {
    let inputs = Vec::from_iter(subtopologies.iter().flat_map(input_topics));
    let declared =
        subtopologies.iter().flat_map(|it| it.repartition_source_topics.iter().chain(&it.state_changelog_topics));
    let mut topics = Vec::new();
    for topic in declared.map(|it| it.name.as_str()).filter(|topic| !inputs.contains(topic)) {
        if has_internal_name(topic, group) {
            topics.push(topic.to_owned());
        } else {
            print_error(format_args!(
                "The internal topic '{topic}' is not inferred as internal and thus will not be deleted with the group \
                 '{group}'."
            ));
        }
    }
    topics
}

/// Deletes the topics, and returns the failures.
pub(crate) async fn delete(client: &Client, topics: Vec<String>) -> Vec<(String, Error)> {
    let mut failures = Vec::new();
    for topic in jdk::hash_set(topics) {
        if let Err(error) = client.delete_topics(std::slice::from_ref(&topic)).await {
            failures.push((topic, error));
        }
    }
    failures
}

pub(crate) fn has_internal_name(topic: &str, group: &str) -> bool {
    const ENDS: [&str; 4] =
        ["-changelog", "-repartition", "-subscription-registration-topic", "-subscription-response-topic"];
    const OF_JOINS: [&str; 2] = ["-KTABLE-FK-JOIN-SUBSCRIPTION-REGISTRATION", "-KTABLE-FK-JOIN-SUBSCRIPTION-RESPONSE"];
    let numbered = topic.strip_suffix("-topic").and_then(|rest| rest.rsplit_once('-'));
    let is_of_join = numbered.is_some_and(|(name, number)| {
        !number.is_empty()
            && number.bytes().all(|byte| byte.is_ascii_digit())
            && OF_JOINS.iter().any(|end| name.ends_with(end))
    });
    topic.starts_with(&format!("{group}-")) && (is_of_join || ENDS.iter().any(|end| topic.ends_with(end)))
}

#[cfg(test)]
mod tests {
    use ottla_client::text;
    use ottla_protocol::messages::streams_group_describe_response::TopicInfo;

    use super::*;

    #[test]
    fn input_topics_and_topics_with_foreign_names_are_not_internal() {
        let topics =
            |names: &[&str]| Vec::from_iter(names.iter().map(|name| TopicInfo::default().with_name(text(name).into())));
        let of_join = "app-KTABLE-FK-JOIN-SUBSCRIPTION-RESPONSE-0000000014-topic";
        let subtopologies = [
            Subtopology::default().with_source_topics(vec![text("app-input-changelog").into()]),
            Subtopology::default()
                .with_repartition_source_topics(topics(&["app-key-repartition", of_join, "app-14-topic"]))
                .with_state_changelog_topics(topics(&[
                    "app-input-changelog",
                    "apple-changelog",
                    "app-store-changelog",
                ])),
        ];
        assert_eq!(of_group("app", &subtopologies), ["app-key-repartition", of_join, "app-store-changelog"]);
    }
}
