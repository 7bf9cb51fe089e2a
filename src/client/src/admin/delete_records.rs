//! Deletes records by advancing the log start offset (KIP-107).

use crate::settings::millis;
use crate::{Client, Error, Result, TopicPartition, by_topic};
use ottla_protocol::messages::delete_records_request::{DeleteRecordsPartition, DeleteRecordsTopic};
use ottla_protocol::messages::{DeleteRecordsRequest, DeleteRecordsResponse};
use std::collections::BTreeMap;

impl Client {
    /// Deletes the records before these offsets, where -1 means the high watermark. Returns each partition's low
    /// watermark.
    pub async fn delete_records(
        &self,
        before: &BTreeMap<TopicPartition, i64>,
    ) -> BTreeMap<TopicPartition, Result<i64>> {
        let mut results = BTreeMap::new();
        let mut leaders = self.leaders("deleteRecords(api=METADATA)", before.keys().cloned().collect());
        while let Some((call, partitions)) = leaders.next().await {
            let request = request(&partitions, before).with_timeout_ms(millis(self.config().api_timeout));
            let response = call.send(&request).await;
            for partition in partitions {
                match response.as_ref().map_err(Error::clone).and_then(|response| low_watermark(response, &partition)) {
                    Ok(offset) => drop(results.insert(partition, Ok(offset))),
                    Err(error) => leaders.failed(partition, error),
                }
            }
        }
        results.extend(leaders.failures().into_iter().map(|(partition, error)| (partition, Err(error))));
        results
    }
}

fn request(partitions: &[TopicPartition], before: &BTreeMap<TopicPartition, i64>) -> DeleteRecordsRequest {
    let entry = |it: &TopicPartition| {
        DeleteRecordsPartition::default().with_partition_index(it.partition).with_offset(before[it])
    };
    let topics = by_topic(partitions.iter().map(|it| (it, entry(it))))
        .map(|(name, partitions)| DeleteRecordsTopic::default().with_name(name.into()).with_partitions(partitions));
    DeleteRecordsRequest::default().with_topics(topics.collect())
}

fn low_watermark(response: &DeleteRecordsResponse, partition: &TopicPartition) -> Result<i64> {
    let topic = response.topics.iter().find(|topic| topic.name.as_str() == partition.topic);
    let result = topic.and_then(|topic| topic.partitions.iter().find(|it| it.partition_index == partition.partition));
    let result =
        result.ok_or_else(|| Error::malformed("DeleteRecords", &format!("the response is missing {partition}")))?;
    Error::check(result.error_code, None).map(|()| result.low_watermark)
}
