//! Lists, describes and forcibly terminates transactions at their coordinators (KIP-664).

use super::missing_result;
use crate::error::name_of;
use crate::settings::millis;
use crate::{Client, Error, Result, To, TopicPartition, text};
use ottla_base::errors::codes;
use ottla_protocol::messages::{
    DescribeTransactionsRequest, DescribeTransactionsResponse, InitProducerIdRequest, ListTransactionsRequest,
};

/// Selects the transactions to list. The default filter matches every transaction.
#[derive(Clone, Debug, Default)]
pub struct TransactionFilter<'a> {
    pub producer_ids: Vec<i64>,
    pub longer_than_ms: Option<i64>,
    pub id_pattern: Option<&'a str>,
}

#[derive(Clone, Debug)]
pub struct TransactionListing {
    pub id: String,
    pub coordinator: i32,
    pub producer_id: i64,
    pub state: String,
}

#[derive(Clone, Debug)]
pub struct TransactionDescription {
    pub coordinator: i32,
    pub producer_id: i64,
    pub producer_epoch: i16,
    pub state: String,
    pub timeout_ms: i32,
    pub start_ms: Option<i64>,
    pub partitions: Vec<TopicPartition>,
}

impl Client {
    /// Lists the matching transactions of all brokers.
    pub async fn list_transactions(&self, filter: &TransactionFilter<'_>) -> Result<Vec<TransactionListing>> {
        let request = ListTransactionsRequest::default()
            .with_producer_id_filters(filter.producer_ids.iter().map(|id| (*id).into()).collect())
            .with_duration_filter(filter.longer_than_ms.unwrap_or(-1).max(-1))
            .with_transactional_id_pattern(filter.id_pattern.filter(|pattern| !pattern.is_empty()).map(text));
        let oldest =
            if request.transactional_id_pattern.is_some() { 2 } else { i16::from(request.duration_filter >= 0) };
        let mut listings = Vec::new();
        for broker in self.nodes("listTransactions(api=METADATA)").await? {
            let call =
                self.call("listTransactions(api=LIST_TRANSACTIONS)", To::Node(broker.id)).versions(oldest..=i16::MAX);
            let response = call.send_with(&|_| request.clone(), &|response| response.error_code).await?;
            if response.error_code != codes::NONE {
                return Err(self.listing_error(broker.id, response.error_code));
            }
            listings.extend(response.transaction_states.iter().map(|it| TransactionListing {
                id: it.transactional_id.to_string(),
                coordinator: broker.id,
                producer_id: it.producer_id.0,
                state: it.transaction_state.to_string(),
            }));
        }
        Ok(listings)
    }

    fn listing_error(&self, broker: i32, code: i16) -> Error {
        let failed = format!("request sent to broker {broker} failed");
        let line = format!("The `ListTransactions` {failed} because of an unexpected error {}", name_of(code));
        self.config().failure("admin.internals.ListTransactionsHandler", &line);
        Error::with(code, format!("ListTransactions {failed} with an unexpected exception"))
    }

    pub async fn describe_transaction(&self, id: &str) -> Result<TransactionDescription> {
        let request = |_| DescribeTransactionsRequest::default().with_transactional_ids(vec![text(id).into()]);
        let code = |response: &DescribeTransactionsResponse| {
            response.transaction_states.first().map_or(codes::NONE, |it| it.error_code)
        };
        let call = self.call("describeTransactions(api=FIND_COORDINATOR)", To::TransactionCoordinator(id));
        let response = call.clone().send_with(&request, &code).await?;
        let described = response.transaction_states.first().ok_or_else(missing_result)?;
        check("DescribeTransactions", id, described.error_code)?;
        let topics = described.topics.iter();
        let partitions = topics.flat_map(|it| it.partitions.iter().map(|index| TopicPartition::new(&it.topic, *index)));
        Ok(TransactionDescription {
            partitions: partitions.collect(),
            producer_id: described.producer_id.0,
            producer_epoch: described.producer_epoch,
            state: described.transaction_state.to_string(),
            timeout_ms: described.transaction_timeout_ms,
            start_ms: Some(described.transaction_start_time_ms).filter(|start| *start >= 0),
            coordinator: call.node().await?.id,
        })
    }

    /// Fences the producer by bumping its epoch, which aborts its open transaction.
    pub async fn fence_producer(&self, id: &str) -> Result<()> {
        let request = |_| {
            InitProducerIdRequest::default()
                .with_transactional_id(Some(text(id).into()))
                .with_transaction_timeout_ms(millis(self.config().request_timeout))
        };
        let call = self.call("fenceProducer(api=FIND_COORDINATOR)", To::TransactionCoordinator(id));
        check("InitProducerId", id, call.send_with(&request, &|response| response.error_code).await?.error_code)
    }
}

fn check(api: &str, id: &str, code: i16) -> Result<()> {
    let why = match code {
        codes::NONE => return Ok(()),
        codes::TRANSACTIONAL_ID_NOT_FOUND => "because the ID could not be found",
        codes::TRANSACTIONAL_ID_AUTHORIZATION_FAILED => "due to authorization failure",
        _ => "due to unexpected error",
    };
    Err(Error::with(code, format!("{api} request for transactionalId `{id}` failed {why}")))
}
