//! Requests to other brokers. Each has its own connection, so a slow one delays no other.
//!
//! Invariant: a request is cancelled when its broker is fenced, and is not sent afterwards.

use super::runtime::Host;
use bytes::Bytes;
use ottla_base::errors::KafkaError;
use ottla_base::sync::Mutex;
use ottla_client::connection::left_until;
use ottla_client::{Node, Request, Session};
use ottla_config::{BrokerConfig, keys};
use ottla_net::time::{self, Instant};
use std::collections::HashMap;
use std::ops::RangeInclusive;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;
use tokio::sync::Semaphore;

/// The maximum number of connections to one broker. More requests wait for their turn.
const CONNECTIONS_MAX: usize = 32;

/// A pool of connections to each broker.
#[derive(Debug)]
pub struct Brokers {
    host: Host,
    client_id: String,
    listener: String,
    /// `request.timeout.ms`.
    pub timeout: Duration,
    pools: Mutex<HashMap<i32, Arc<Pool>>>,
}

#[derive(Debug)]
struct Pool {
    /// The broker epoch that the connections belong to. A restarted broker may have another address and API versions.
    broker_epoch: i64,
    turns: Semaphore,
    idle: Mutex<Vec<Session>>,
}

impl Brokers {
    pub fn new(config: &BrokerConfig, host: &Host, client_id: String) -> Brokers {
        let timeout = Duration::from_millis(u64::try_from(config.values.of(keys::REQUEST_TIMEOUT_MS)).unwrap_or(0));
        let listener = config.inter_broker_listener.clone();
        Brokers { host: host.clone(), client_id, listener, timeout, pools: Mutex::default() }
    }

    /// Sends a request in the highest of `versions` that the broker supports. Every failure is NETWORK_EXCEPTION.
    pub async fn ask<R: Request>(
        &self,
        broker: i32,
        request: &R,
        versions: RangeInclusive<i16>,
    ) -> Result<R::Response, KafkaError> {
        let exchange =
            async |session: &mut Session, limit| session.ask(request, session.version(R::KEY, &versions)?, limit).await;
        self.exchange(broker, R::KEY, exchange).await.map_err(|_| KafkaError::NetworkException)
    }

    /// Like [`Brokers::ask`], but fails with MESSAGE_TOO_LARGE before it reads a response of more than `bytes_max`.
    pub async fn ask_within<R: Request>(
        &self,
        broker: i32,
        request: &R,
        version: i16,
        bytes_max: usize,
    ) -> Result<R::Response, KafkaError> {
        let is_too_large = AtomicBool::new(false);
        let exchange = async |session: &mut Session, limit| {
            let version = session.version(R::KEY, &(version..=version))?;
            let response = session.ask_within(request, version, bytes_max, limit).await;
            response
                .inspect_err(|it| is_too_large.store(it.code == KafkaError::MessageTooLarge.code(), Ordering::Relaxed))
        };
        self.exchange(broker, R::KEY, exchange).await.map_err(|_| {
            if is_too_large.load(Ordering::Relaxed) {
                KafkaError::MessageTooLarge
            } else {
                KafkaError::NetworkException
            }
        })
    }

    /// Sends an encoded request of Ottla's own API. BROKER_NOT_AVAILABLE says that it was not sent.
    pub async fn call(&self, broker: i32, api_key: i16, body: &[u8], bytes_max: usize) -> Result<Bytes, KafkaError> {
        let exchange = async |session: &mut Session, limit| {
            Ok(session.connection.call(api_key, 0, body, bytes_max, limit).await?)
        };
        self.exchange(broker, api_key, exchange).await
    }

    async fn exchange<T>(
        &self,
        broker: i32,
        api_key: i16,
        ask: impl AsyncFnOnce(&mut Session, Duration) -> ottla_client::Result<T>,
    ) -> Result<T, KafkaError> {
        let pool = self.pool(broker).ok_or(KafkaError::BrokerNotAvailable)?;
        let deadline = Instant::now() + self.timeout;
        let mut failure = KafkaError::BrokerNotAvailable;
        let exchange = async {
            let _turn = time::timeout_at(deadline, pool.turns.acquire()).await.map_err(std::io::Error::from)?;
            let idle =
                std::iter::from_fn(|| pool.idle.lock().pop()).find_map(|mut idle| idle.is_idle().then_some(idle));
            let mut session = match idle {
                Some(session) => session,
                None => self.connect(broker, deadline).await?,
            };
            failure = KafkaError::NetworkException;
            let response = ask(&mut session, left_until(deadline)).await?;
            pool.idle.lock().push(session);
            ottla_client::Result::Ok(response)
        };
        let result = tokio::select! {
            biased;
            () = self.is_gone(broker, pool.broker_epoch) => None,
            result = exchange => result.inspect_err(|error| tracing::debug!(broker, api = api_key, "no answer: {error}")).ok(),
        };
        result.ok_or(failure)
    }

    async fn connect(&self, broker: i32, deadline: Instant) -> ottla_client::Result<Session> {
        let endpoint = self.host.metadata.latest().alive_broker_endpoint(broker, &self.listener).cloned();
        let endpoint = endpoint.ok_or_else(|| std::io::Error::other("its address is not known"))?;
        let connection =
            self.host.dialer.open(&endpoint.host, endpoint.port, &self.client_id, left_until(deadline)).await?;
        Session::over(Node::new(broker, &endpoint.host, endpoint.port.into(), None), connection, deadline).await
    }

    fn epoch_if_alive(&self, broker: i32) -> Option<i64> {
        self.host.metadata.latest().broker(broker).filter(|broker| !broker.fenced).map(|broker| broker.epoch)
    }

    fn pool(&self, broker: i32) -> Option<Arc<Pool>> {
        let broker_epoch = self.epoch_if_alive(broker)?;
        let mut pools = self.pools.lock();
        if pools.get(&broker).is_none_or(|pool| pool.broker_epoch != broker_epoch) {
            pools.retain(|other, pool| self.epoch_if_alive(*other) == Some(pool.broker_epoch));
            let turns = Semaphore::new(CONNECTIONS_MAX);
            pools.insert(broker, Arc::new(Pool { broker_epoch, turns, idle: Mutex::default() }));
        }
        pools.get(&broker).cloned()
    }

    async fn is_gone(&self, broker: i32, epoch: i64) {
        let mut applied = self.host.metadata.subscribe();
        while self.epoch_if_alive(broker) == Some(epoch) && applied.changed().await.is_ok() {}
    }
}
