//! Resolves and caches host names.
//!
//! The system resolver takes seconds to skip an unresponsive name server, which is longer than callers wait for a
//! connection. A lookup therefore continues after its caller times out, and the next caller gets the result.
//!
//! Lookups run on the blocking pool. The process-wide cache never evicts, because it holds the hosts of one cluster.

use ottla_net::time;
use parking_lot::Mutex;
use std::collections::BTreeMap;
use std::io;
use std::net::{IpAddr, SocketAddr, ToSocketAddrs};
use std::time::Duration;
use tokio::sync::watch;

/// How long to wait for a lookup before the cached addresses are used.
const REFRESH_TIMEOUT: Duration = Duration::from_millis(100);

static NAMES: Mutex<BTreeMap<String, Name>> = Mutex::new(BTreeMap::new());

#[derive(Debug, Default)]
struct Name {
    /// The result of the last successful lookup.
    addresses: Vec<SocketAddr>,
    /// The error of the last lookup, if it failed.
    failure: Option<String>,
    /// This channel closes when the running lookup finishes.
    pending: Option<watch::Receiver<()>>,
}

/// Resolves a host within `limit`. The returned addresses have port 0.
pub async fn addresses(host: &str, limit: Duration) -> io::Result<Vec<SocketAddr>> {
    match host.parse::<IpAddr>() {
        Ok(address) => Ok(vec![SocketAddr::new(address, 0)]),
        Err(_) => find(host, limit, |host| Ok((host, 0).to_socket_addrs()?.collect())).await,
    }
}

async fn find(
    host: &str,
    limit: Duration,
    look_up: impl FnOnce(&str) -> io::Result<Vec<SocketAddr>> + Send + 'static,
) -> io::Result<Vec<SocketAddr>> {
    let (is_known, mut pending) = {
        let mut names = NAMES.lock();
        let name = names.entry(host.to_owned()).or_default();
        let running = name.pending.take().filter(|pending| pending.has_changed().is_ok());
        let pending = running.unwrap_or_else(|| begin(host.to_owned(), look_up));
        name.pending = Some(pending.clone());
        (!name.addresses.is_empty(), pending)
    };
    let limit = if is_known { limit.min(REFRESH_TIMEOUT) } else { limit };
    // No value is ever sent, so this waits for the channel to close.
    let is_over = time::timeout(limit, pending.changed()).await.is_ok();
    let names = NAMES.lock();
    match names.get(host) {
        Some(name) if !name.addresses.is_empty() => Ok(name.addresses.clone()),
        Some(Name { failure: Some(failure), .. }) if is_over => Err(io::Error::other(failure.clone())),
        _ => Err(io::Error::new(io::ErrorKind::TimedOut, format!("the address of {host} is still being resolved"))),
    }
}

fn begin(
    host: String,
    look_up: impl FnOnce(&str) -> io::Result<Vec<SocketAddr>> + Send + 'static,
) -> watch::Receiver<()> {
    let (end, pending) = watch::channel(());
    tokio::task::spawn_blocking(move || {
        let found = look_up(&host);
        if let Some(name) = NAMES.lock().get_mut(&host) {
            name.failure = found.as_ref().err().map(io::Error::to_string);
            // Keep the cached addresses during a DNS outage.
            name.addresses =
                found.ok().filter(|found| !found.is_empty()).unwrap_or(std::mem::take(&mut name.addresses));
        }
        drop(end);
    });
    pending
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::sync::mpsc::channel;

    const LONG: Duration = Duration::from_secs(60);

    fn at(address: &str) -> Vec<SocketAddr> {
        vec![address.parse().unwrap()]
    }

    fn fail(_: &str) -> io::Result<Vec<SocketAddr>> {
        Err(io::Error::other("no name server"))
    }

    #[tokio::test]
    async fn a_slow_lookup_is_cached_for_the_next_caller() {
        let (sender, receiver) = channel();
        let short = Duration::from_millis(1);
        let first = find("slow.test", short, move |_| receiver.recv().unwrap()).await;
        assert_eq!(first.unwrap_err().kind(), io::ErrorKind::TimedOut);
        assert_eq!(
            find("slow.test", short, fail).await.unwrap_err().kind(),
            io::ErrorKind::TimedOut,
            "a second lookup must not start while the first is running"
        );
        sender.send(Ok(at("192.0.2.1:0"))).unwrap();
        assert_eq!(find("slow.test", LONG, fail).await.unwrap(), at("192.0.2.1:0"));
    }

    #[tokio::test]
    async fn the_cached_address_is_used_until_a_lookup_succeeds() {
        let (old, new) = (at("192.0.2.1:0"), at("192.0.2.2:0"));
        let found = old.clone();
        assert_eq!(find("moved.test", LONG, |_| Ok(found)).await.unwrap(), old);
        let (sender, receiver) = channel();
        assert_eq!(find("moved.test", LONG, move |_| receiver.recv().unwrap()).await.unwrap(), old);
        sender.send(Ok(new.clone())).unwrap();
        while find("moved.test", LONG, fail).await.unwrap() != new {}
    }

    #[tokio::test]
    async fn a_failed_lookup_is_reported_and_retried() {
        assert_eq!(find("new.test", LONG, fail).await.unwrap_err().to_string(), "no name server");
        assert_eq!(find("new.test", LONG, |_| Ok(at("192.0.2.1:0"))).await.unwrap(), at("192.0.2.1:0"));
        assert_eq!(addresses("192.0.2.7", LONG).await.unwrap(), at("192.0.2.7:0"));
    }
}
