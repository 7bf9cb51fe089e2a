//! The Kerberos client, with which a tool or a node authenticates to a node.
//!
//! From the first login on, one thread gets the tickets and renews them. Only that thread waits for a KDC, a name
//! server or a file, and it is never joined. It drives these modules, which do no I/O themselves:
//!
//! - `tickets` keeps a service ticket for each host, and says which one is to be fetched next.
//! - `login` keeps the ticket-granting ticket (TGT), from a keytab or a `cache`. `renewal` schedules the refreshes.
//! - `exchanges` has the AS and TGS exchanges, whose result is a `credential` or an `error`. `key_sets` orders the keys
//!   to try.
//! - `handshake` authenticates to a listener.
//!
//! `kdcs`, `dns` and `sockets` carry the requests.
//!
//! Deliberately absent: passwords, FAST, PKINIT and delegation. No ticket is written, and `kinit` is never run.
//!
//! As in Java, the host in a service's name is in lower case. An IP address is resolved by reverse DNS, and a short
//! name is qualified unless `dns_canonicalize_hostname` is false. The realm comes from `[domain_realm]` or referrals.

mod cache;
mod credential;
mod dns;
mod error;
mod exchanges;
mod handshake;
mod kdcs;
mod key_sets;
mod login;
mod renewal;
mod sockets;
#[cfg(test)]
mod tests;
mod tickets;

use super::options::Options;
use crate::{Keys, Result};
use credential::Credential;
use error::TicketError;
use exchanges::Environment;
use handshake::{Handshake, HandshakeError};
use kdcs::Kdcs;
use login::{LOGGER, Login};
use ottla_base::clock::{Clock, Now, SystemClock};
use ottla_os::resolver::name_of;
use parking_lot::Mutex;
use renewal::Renewal;
use std::io;
use std::net::{IpAddr, ToSocketAddrs};
use std::sync::Arc;
use std::sync::atomic::{AtomicU32, Ordering};
use std::sync::mpsc::{Receiver, RecvTimeoutError, SyncSender, TrySendError, sync_channel};
use std::time::Duration;
use tickets::{Next, Tickets};

/// One principal's tickets.
pub(crate) struct Initiator {
    shared: Arc<Shared>,
    /// Wakes the thread, which ends when this is dropped.
    wake: SyncSender<()>,
    has_thread: Mutex<bool>,
}

struct Shared {
    clock: SystemClock,
    tickets: Mutex<Tickets>,
    /// The thread's initial state. If the thread cannot be spawned, the state stays here for the next login.
    unstarted: Mutex<Option<(Login, Kdcs, Receiver<()>)>>,
}

/// One authentication attempt to one host.
pub(crate) struct Attempt {
    initiator: Arc<Initiator>,
    host: String,
    /// The handshake, or the reason why there is no ticket for it.
    handshake: std::result::Result<Handshake, TicketError>,
}

impl Initiator {
    /// Reads the keytab, but does not contact a KDC.
    pub(crate) fn new(keys: &Keys, options: Options) -> Result<Initiator> {
        let kdcs = Kdcs::new(options.config.clone())?;
        let login = Login::new(options, Renewal::new(keys)?, ottla_os::process::user_id(), crate::read_file)?;
        let (wake, wakeups) = sync_channel(1);
        let unstarted = Mutex::new(Some((login, kdcs, wakeups)));
        let shared = Arc::new(Shared { clock: SystemClock::default(), tickets: Mutex::default(), unstarted });
        Ok(Initiator { shared, wake, has_thread: Mutex::new(false) })
    }

    /// Starts a login without blocking. Returns `None` while the host's ticket is being fetched.
    pub(crate) fn begin(self: &Arc<Self>, host: &str, wall_ms: i64) -> Option<Attempt> {
        let mut ticket = self.shared.tickets.lock().ticket(host, Now { wall_ms, ..self.shared.clock.now() });
        if !matches!(ticket, Some(Ok(_))) && !self.wake() {
            ticket = Some(Err(TicketError::NoThread));
        }
        let handshake = ticket?.map(Handshake::new);
        Some(Attempt { initiator: Arc::clone(self), host: host.to_owned(), handshake })
    }

    /// Wakes or spawns the background thread, and returns whether it is running.
    fn wake(&self) -> bool {
        let mut has_thread = self.has_thread.lock();
        if !*has_thread {
            let shared = Arc::clone(&self.shared);
            let thread = std::thread::Builder::new().name("kerberos".into());
            *has_thread = thread.spawn(move || shared.keep_fresh()).is_ok();
            return *has_thread;
        }
        !matches!(self.wake.try_send(()), Err(TrySendError::Disconnected(())))
    }
}

impl Attempt {
    /// Processes the server's last message, and returns the next one to send, or `None` if the login has succeeded.
    pub(crate) fn step(
        &mut self,
        response: &[u8],
        wall_ms: i64,
    ) -> std::result::Result<Option<Vec<u8>>, HandshakeError> {
        let host = &self.host;
        let handshake = self
            .handshake
            .as_mut()
            .map_err(|why| HandshakeError::NoTicket { host: host.clone(), cause: Box::new(why.clone()) })?;
        let message = handshake.step(response, unique_micros(wall_ms), crate::random)?;
        if message.is_none() {
            self.initiator.shared.tickets.lock().accepted(host);
        }
        Ok(message)
    }

    /// Records that the server has rejected the last message. Returns whether a new ticket is likely to be accepted.
    pub(crate) fn rejected(&self) -> bool {
        let Some(ticket) = self.handshake.as_ref().ok().and_then(Handshake::offered) else { return false };
        let is_outdated = self.initiator.shared.tickets.lock().rejected(&self.host, ticket);
        self.initiator.wake() && is_outdated
    }
}

/// Converts the time to microseconds and adds a counter, because a replay cache may compare only timestamps.
fn unique_micros(wall_ms: i64) -> i64 {
    static COUNT: AtomicU32 = AtomicU32::new(0);
    wall_ms.saturating_mul(1000).saturating_add((COUNT.fetch_add(1, Ordering::Relaxed) % 1000).into())
}

impl Shared {
    fn keep_fresh(&self) {
        let Some((mut login, kdcs, wakeups)) = self.unstarted.lock().take() else { return };
        let mut environment = SystemEnvironment { clock: &self.clock, kdcs };
        loop {
            let next = self.tickets.lock().next(self.clock.now());
            let pause = match next {
                Next::Fetch(host) => {
                    let name = service_host(&host, login.canonicalizes_hosts(), name_of, addresses_of);
                    let fetched = login.service_ticket(&name, &mut environment);
                    self.store(&host, fetched);
                    Duration::ZERO
                }
                Next::Wait(pause) => pause,
            };
            if wakeups.recv_timeout(pause) == Err(RecvTimeoutError::Disconnected) {
                return;
            }
        }
    }

    fn store(&self, host: &str, fetched: std::result::Result<(Credential, i64), TicketError>) {
        let failure = fetched.as_ref().err().cloned();
        if !self.tickets.lock().store(host, fetched, self.clock.now()) {
            return;
        }
        match failure {
            Some(why) => tracing::warn!(
                target: LOGGER,
                "Cannot get a new Kerberos ticket for {host}: {why}. Logins to that host fail without a valid ticket, \
                 so this is retried. Check the KDC and the host's service principal."
            ),
            None => tracing::info!(target: LOGGER, "Obtained a Kerberos ticket for {host} after earlier failures"),
        }
    }
}

struct SystemEnvironment<'a> {
    clock: &'a SystemClock,
    kdcs: Kdcs,
}

impl Environment for SystemEnvironment<'_> {
    fn ask(&mut self, realm: &str, request: &[u8]) -> std::result::Result<Vec<u8>, TicketError> {
        self.kdcs.ask(realm, request, || self.clock.now().mono_ms)
    }

    fn read(&self, path: &str) -> io::Result<Vec<u8>> {
        crate::read_file(path)
    }

    fn now(&self) -> Now {
        self.clock.now()
    }

    fn random(&mut self) -> [u8; 16] {
        crate::random()
    }
}

/// Returns the host part of a service principal, as Kafka's Java client derives it. An IP address is replaced by its
/// reverse DNS name. A host name is replaced only by its own fully qualified form, so that DNS cannot select another
/// service.
fn service_host(
    host: &str,
    canonicalizes: bool,
    name_of: impl Fn(IpAddr) -> Option<String>,
    addresses_of: impl Fn(&str) -> Vec<IpAddr>,
) -> String {
    let confirmed = |address| name_of(address).filter(|name| addresses_of(name).contains(&address));
    let is_longer = |name: &String| name.to_lowercase().starts_with(&format!("{}.", host.to_lowercase()));
    let found = match host.parse() {
        Ok(address) => confirmed(address),
        Err(_) if canonicalizes => addresses_of(host).first().copied().and_then(confirmed).filter(is_longer),
        Err(_) => None,
    };
    found.as_deref().unwrap_or(host).trim_end_matches('.').to_lowercase()
}

fn addresses_of(host: &str) -> Vec<IpAddr> {
    let mut addresses: Vec<IpAddr> = (host, 0).to_socket_addrs().into_iter().flatten().map(|at| at.ip()).collect();
    // Java prefers IPv4.
    addresses.sort_by_key(IpAddr::is_ipv6);
    addresses
}
