//! The producer's background task. It refreshes metadata, obtains a producer id, starts senders, and expires old
//! batches.

use super::queue::ProducerIdAndEpoch;
use super::{Shared, sender};
use crate::call::MissingTopics;
use crate::layout::{Leader, MetadataRefresher};
use crate::{Error, Result, To};
use ottla_net::time;
use ottla_protocol::messages::{InitProducerIdRequest, InitProducerIdResponse};
use std::sync::Arc;
use std::time::Duration;
use tokio::task::JoinSet;

const EXPIRY_INTERVAL: Duration = Duration::from_millis(100);

pub(super) async fn run(shared: Arc<Shared>) {
    let mut senders = JoinSet::new();
    tokio::select! {
        () = follow_leaders(&shared, &mut senders) => {}
        () = expire(&shared) => {}
        () = shared.until(&|state| state.is_closed) => {}
    }
    while senders.join_next().await.is_some() {}
}

async fn follow_leaders(shared: &Arc<Shared>, senders: &mut JoinSet<()>) {
    let (mut refresher, mut served) =
        (MetadataRefresher::new(shared.client.clone(), MissingTopics::Create), Vec::new());
    shared.until(&|state| state.needs_metadata).await;
    loop {
        shared.state.lock().needs_metadata = false;
        match look_up(shared, &mut refresher).await {
            Ok(leaders) => {
                shared.change(|state| state.set_leaders(&leaders));
                for leader in leaders.iter().flatten() {
                    if !served.contains(&leader.id) {
                        served.push(leader.id);
                        senders.spawn(sender::run(Arc::clone(shared), leader.id));
                    }
                }
            }
            Err(error) => fail(shared, error),
        }
        // Refresh when the metadata is too old or a refresh is requested.
        let _ = time::timeout(shared.config.client.metadata_max_age, shared.until(&|state| state.needs_metadata)).await;
    }
}

async fn look_up(shared: &Shared, refresher: &mut MetadataRefresher) -> Result<Vec<Option<Leader>>> {
    let leaders = refresher.next(Some(vec![shared.topic.clone()])).await?.leaders(&shared.topic)?.to_vec();
    if shared.config.is_idempotent && shared.config.transactional_id.is_none() && shared.state.lock().producer.is_none()
    {
        let request =
            |_| InitProducerIdRequest::default().with_transactional_id(None).with_transaction_timeout_ms(i32::MAX);
        let call = shared.client.call("initProducerId", To::Any);
        let response = call.send_with(&request, &|response: &InitProducerIdResponse| response.error_code).await?;
        Error::check(response.error_code, None)?;
        shared.state.lock().producer =
            Some(ProducerIdAndEpoch { id: response.producer_id.0, epoch: response.producer_epoch });
    }
    Ok(leaders)
}

fn fail(shared: &Shared, error: Error) {
    let lost = shared.change(|state| {
        state.needs_metadata |= error.is_retriable();
        state.failure = Some(error.clone());
        state.abandon(&|_| !error.is_retriable())
    });
    for (_, receipts) in lost {
        shared.deliver(&receipts, Some(&error));
    }
}

async fn expire(shared: &Shared) {
    loop {
        shared.until(&|state| state.memory > 0).await;
        time::sleep(EXPIRY_INTERVAL).await;
        shared.expire();
    }
}

impl Shared {
    pub(super) fn expire(&self) {
        let expired = self.state.lock().abandon(&|created| created.elapsed() >= self.config.delivery_timeout);
        for (partition, receipts) in expired {
            let (count, topic, age) = (receipts.len(), &self.topic, receipts[0].sent.elapsed().as_millis());
            let message =
                format!("Expiring {count} record(s) for {topic}-{partition}:{age} ms has passed since batch creation");
            self.deliver(&receipts, Some(&Error::timeout(message)));
        }
    }
}
