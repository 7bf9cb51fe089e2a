//! Where the hosts of other nodes are.
//!
//! A name server that is silent is passed over after seconds, and nobody here waits as long for a connection. So a look-up goes on when
//! whoever wanted it has given up, and the next one has its result.
//!
//! Runs on the blocking pool. What was found is kept for the whole process: these are the hosts of one cluster.

use ottla_net::time;
use parking_lot::Mutex;
use std::collections::BTreeMap;
use std::io;
use std::net::{IpAddr, SocketAddr, ToSocketAddrs};
use std::time::Duration;
use tokio::sync::watch;

/// While a look-up takes longer, what the one before has found will do.
const PATIENCE: Duration = Duration::from_millis(100);

static NAMES: Mutex<BTreeMap<String, Name>> = Mutex::new(BTreeMap::new());

#[derive(Debug, Default)]
struct Name {
    /// What was found last.
    addresses: Vec<SocketAddr>,
    /// Why nothing was found, if that came after it.
    failure: Option<String>,
    /// Ends with the look-up that is under way.
    looking: Option<watch::Receiver<()>>,
}

/// The addresses of a host, its port left open, within `limit`.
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
    let (is_known, mut looking) = {
        let mut names = NAMES.lock();
        let name = names.entry(host.to_owned()).or_default();
        let running = name.looking.take().filter(|looking| looking.has_changed().is_ok());
        let looking = running.unwrap_or_else(|| begin(host.to_owned(), look_up));
        name.looking = Some(looking.clone());
        (!name.addresses.is_empty(), looking)
    };
    let limit = if is_known { limit.min(PATIENCE) } else { limit };
    // Nothing is ever sent: it ends.
    let is_over = time::timeout(limit, looking.changed()).await.is_ok();
    let names = NAMES.lock();
    match names.get(host) {
        Some(name) if !name.addresses.is_empty() => Ok(name.addresses.clone()),
        Some(Name { failure: Some(failure), .. }) if is_over => Err(io::Error::other(failure.clone())),
        _ => Err(io::Error::new(io::ErrorKind::TimedOut, format!("the address of {host} is still looked up"))),
    }
}

fn begin(
    host: String,
    look_up: impl FnOnce(&str) -> io::Result<Vec<SocketAddr>> + Send + 'static,
) -> watch::Receiver<()> {
    let (end, looking) = watch::channel(());
    tokio::task::spawn_blocking(move || {
        let found = look_up(&host);
        if let Some(name) = NAMES.lock().get_mut(&host) {
            name.failure = found.as_ref().err().map(io::Error::to_string);
            // Where names cannot be looked up for a while, hosts are still where they were.
            name.addresses =
                found.ok().filter(|found| !found.is_empty()).unwrap_or(std::mem::take(&mut name.addresses));
        }
        drop(end);
    });
    looking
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
    async fn a_look_up_that_takes_longer_than_anybody_waits_is_there_for_the_next_one() {
        let (answer, answered) = channel();
        let short = Duration::from_millis(1);
        let first = find("slow.test", short, move |_| answered.recv().unwrap()).await;
        assert_eq!(first.unwrap_err().kind(), io::ErrorKind::TimedOut);
        assert_eq!(find("slow.test", short, fail).await.unwrap_err().kind(), io::ErrorKind::TimedOut, "one at a time");
        answer.send(Ok(at("192.0.2.1:0"))).unwrap();
        assert_eq!(find("slow.test", LONG, fail).await.unwrap(), at("192.0.2.1:0"));
    }

    #[tokio::test]
    async fn a_host_is_where_it_was_until_another_address_is_found() {
        let (old, new) = (at("192.0.2.1:0"), at("192.0.2.2:0"));
        let found = old.clone();
        assert_eq!(find("moved.test", LONG, |_| Ok(found)).await.unwrap(), old);
        let (answer, answered) = channel();
        assert_eq!(find("moved.test", LONG, move |_| answered.recv().unwrap()).await.unwrap(), old);
        answer.send(Ok(new.clone())).unwrap();
        while find("moved.test", LONG, fail).await.unwrap() != new {}
    }

    #[tokio::test]
    async fn a_host_that_nobody_knows_is_an_error_and_is_looked_up_again() {
        assert_eq!(find("new.test", LONG, fail).await.unwrap_err().to_string(), "no name server");
        assert_eq!(find("new.test", LONG, |_| Ok(at("192.0.2.1:0"))).await.unwrap(), at("192.0.2.1:0"));
        assert_eq!(addresses("192.0.2.7", LONG).await.unwrap(), at("192.0.2.7:0"));
    }
}
