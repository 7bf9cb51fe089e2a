//! Keeps two brokers that name one ZooKeeper from forming two clusters.
//!
//! A broker that expects ZooKeeper is its own controller, and a container cannot see the other services of its file. So
//! the broker holds an ephemeral node in that ZooKeeper while it runs, and stops if another broker holds it. The node
//! of a killed broker expires with its session, so a restart only waits for that.
//!
//! The manual allows removing the ZooKeeper service of a single broker. Without one, the broker starts, and claims a
//! ZooKeeper that appears later. One that exists but cannot be used gives no evidence, so the user has to decide.

mod session;

use self::session::{Failure, Session};
use super::{warn, zookeeper};
use std::convert::Infallible;
use std::io::{self, Write};
use std::time::Duration;
use tokio::sync::oneshot;
use tokio::time::{Instant, sleep};

/// How long a ZooKeeper may take to start. It usually starts together with the broker.
const STARTUP_TIMEOUT: Duration = Duration::from_secs(60);
const STARTUP_BACKOFF: Duration = Duration::from_millis(100);
const RUNNING_BACKOFF_MIN: Duration = Duration::from_millis(500);
const RUNNING_BACKOFF_MAX: Duration = Duration::from_secs(30);
const CHOICES: &str = "For one cluster of several brokers, set KAFKA_PROCESS_ROLES and KAFKA_CONTROLLER_QUORUM_VOTERS.";

#[derive(Debug, thiserror::Error)]
pub(super) enum Error {
    #[error(
        "Another broker uses the ZooKeeper at {0}. Ottla keeps no metadata there, so each broker would form a separate \
         cluster. {CHOICES} If separate clusters are intended, set OTTLA_SINGLE_BROKER=true."
    )]
    Taken(String),
    #[error(
        "Cannot ask the ZooKeeper at {connect} whether other brokers use it: {cause}. Each of them would form a \
         separate cluster. If this is the only broker, set OTTLA_SINGLE_BROKER=true. {CHOICES}"
    )]
    Unknown { connect: String, cause: Failure },
    #[error("Cannot check for other brokers: {0}")]
    Process(#[from] io::Error),
}

/// Prints a line when the broker may start, and holds the claim until standard input ends. An error means that the
/// broker must not run.
pub(super) fn hold(connect: &str) -> Result<(), Error> {
    let (ended, end) = oneshot::channel::<()>();
    std::thread::Builder::new().spawn(move || {
        let _ = io::copy(&mut io::stdin(), &mut io::sink());
        drop(ended);
    })?;
    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build()?;
    let result = runtime.block_on(async {
        let mut claim = Claim { connect, session: None };
        let result = tokio::select! {
            result = claim.keep() => result.map(|never| match never {}),
            _ = end => Ok(()),
        };
        // This removes the ephemeral node at once, so that the next startup does not wait for it to expire.
        if let Some(session) = claim.session {
            session.close().await;
        }
        result
    });
    // A name lookup may never return.
    runtime.shutdown_background();
    result
}

struct Claim<'a> {
    connect: &'a str,
    session: Option<Session>,
}

impl Claim<'_> {
    async fn keep(&mut self) -> Result<Infallible, Error> {
        let mut is_held = self.take_at_startup().await?;
        writeln!(io::stdout(), "start")?;
        let mut backoff = RUNNING_BACKOFF_MIN;
        loop {
            if let Some(session) = self.session.as_mut().filter(|_| is_held) {
                session.keep_alive().await;
                backoff = RUNNING_BACKOFF_MIN;
            }
            sleep(backoff).await;
            backoff = RUNNING_BACKOFF_MAX.min(2 * backoff);
            // A running broker does not depend on ZooKeeper, so only another broker stops it.
            is_held = match self.take().await {
                Err(Failure::Taken) => return Err(Error::Taken(self.connect.to_owned())),
                result => result.is_ok(),
            };
        }
    }

    /// Returns false if there is no ZooKeeper.
    async fn take_at_startup(&mut self) -> Result<bool, Error> {
        let (connect, deadline) = (self.connect.to_owned(), Instant::now() + STARTUP_TIMEOUT);
        let mut has_waited = false;
        loop {
            match self.take().await {
                Ok(()) => return Ok(true),
                Err(Failure::Taken) => return Err(Error::Taken(connect)),
                Err(Failure::Absent) => {
                    warn(&format!(
                        "There is no ZooKeeper at {connect}, so this broker cannot find others, and forms its own \
                         cluster. {CHOICES} If this is the only broker, OTTLA_SINGLE_BROKER=true removes this warning."
                    ));
                    return Ok(false);
                }
                Err(Failure::Connection(_)) if Instant::now() < deadline => {}
                Err(cause) => return Err(Error::Unknown { connect, cause }),
            }
            if !std::mem::replace(&mut has_waited, true) {
                eprintln!("Waiting for the ZooKeeper at {connect}, which shows whether there are other brokers.");
            }
            sleep(STARTUP_BACKOFF).await;
        }
    }

    /// Creates the ephemeral node in a new session.
    async fn take(&mut self) -> Result<(), Failure> {
        self.session = None;
        let session = self.session.insert(Session::open(zookeeper::servers(self.connect).flatten()).await?);
        let chroot = zookeeper::chroot(self.connect);
        // The node is at the root, because the chroot may not exist.
        let own = format!("/ottla-broker{}", if chroot.is_empty() { "" } else { "-" }) + &chroot.replace('/', "%2F");
        let of_kafka = format!("/{chroot}/brokers/ids").replace("//", "/");
        let start = Instant::now();
        loop {
            let waited = start.elapsed();
            let has_kafka = session.has_children(&of_kafka).await?;
            if !has_kafka && session.create_ephemeral(&own).await? {
                return Ok(());
            }
            // The holder may have been killed. Its session ends up to a tick late, which is half of the shortest
            // timeout, and Kafka's may have the longest, which is ten times that.
            if waited > session.timeout * if has_kafka { 11 } else { 2 } {
                return Err(Failure::Taken);
            }
            sleep(STARTUP_BACKOFF).await;
        }
    }
}
