//! The runtime, client setup and error format of Ottla's own commands, which have no counterpart in Kafka.

use crate::address::{AddressFault, Unreached, address_of, reach};
use crate::doctor::text::printable;
use ottla_client::{Client, Config, Error, Properties, Result, Session, Throttling};
use ottla_kafka_tools::failure::Exception;
use ottla_kafka_tools::{connect, errln, properties};
use ottla_net::time::Instant;
use parking_lot::Mutex;
use std::collections::BTreeSet;
use std::process::ExitCode;

/// Runs `ottla NAME` to completion. An error is printed and gives exit code 1. Precondition: the caller is not inside a
/// tokio runtime.
pub(crate) fn run(name: &str, main: impl Future<Output = Result<u8>>) -> ExitCode {
    run_on(&mut tokio::runtime::Builder::new_current_thread(), name, main)
}

/// Like [`run`], with the caller's kind of runtime.
pub(crate) fn run_on(
    builder: &mut tokio::runtime::Builder,
    name: &str,
    main: impl Future<Output = Result<u8>>,
) -> ExitCode {
    let runtime = builder.enable_all().build();
    let outcome = runtime.map_err(Error::from).and_then(|runtime| {
        let outcome = runtime.block_on(main);
        // Do not wait for blocking tasks, because a DNS lookup may never return.
        runtime.shutdown_background();
        outcome
    });
    ExitCode::from(outcome.unwrap_or_else(|error| {
        errln!("ottla {name}: {}", with_causes(&error));
        1
    }))
}

/// Joins the messages of an error and its causes.
pub(crate) fn with_causes(error: &Error) -> String {
    let causes = std::iter::successors(Some(error), |error| error.cause.as_deref());
    Vec::from_iter(causes.map(|error| error.message.trim_end().trim_end_matches('.'))).join(": ")
}

/// Creates an admin client that passes its warnings to `warn`.
pub(crate) async fn connect(
    name: &str,
    servers: &str,
    command_config: Option<&str>,
    warn: fn(&str, &str),
) -> Result<Client> {
    let (_, mut config) = settings(name, servers, command_config)?;
    config.warn = warn;
    connect_with(config).await
}

/// Creates a client with a connection to the first bootstrap address that works.
///
/// Kafka's tools retry until their timeout and then omit the cause. A first failure is usually a wrong address or
/// protocol, so each address gets one attempt here. The client retries all later failures.
pub(crate) async fn connect_with(config: Config) -> Result<Client> {
    let client = Client::new(config).await?;
    let config = client.config();
    // Connect concurrently, so that addresses behind a firewall time out together. Only one login is needed.
    let timeout = config.connection_setup_timeout;
    let nodes = config.bootstrap.iter().cloned();
    let streams = Vec::from_iter(nodes.map(|node| tokio::spawn(async move { reach(&node, timeout).await })));
    let mut unreached = Unreached::default();
    for (node, stream) in config.bootstrap.iter().zip(streams) {
        let mut stream = stream.await.map_err(std::io::Error::other)?;
        if stream.is_ok() && !unreached.0.is_empty() {
            // A load balancer may have closed this connection while it waited for the earlier addresses.
            drop(stream);
            stream = reach(node, timeout).await;
        }
        let fault = match stream {
            Err(fault) => fault,
            Ok(stream) => {
                let deadline = Instant::now() + config.request_timeout;
                match Session::secure(stream, node, config, deadline).await.map(|session| client.adopt(session)) {
                    Err(error) if !error.is_transient_login_failure() => {
                        AddressFault::of_handshake(&error, config.request_timeout, deadline)
                    }
                    _ => return Ok(client),
                }
            }
        };
        let is_rejected = matches!(fault, AddressFault::Rejected(_));
        unreached.0.push((address_of(node), fault));
        // Like Kafka's clients, do not offer rejected credentials to the other brokers.
        if is_rejected {
            break;
        }
    }
    Err(Error::kafka(printable(&format!("Cannot connect to the cluster: {unreached}"))))
}

/// Reads the client's properties, and checks them. Nothing is connected yet.
pub(crate) fn settings(name: &str, servers: &str, command_config: Option<&str>) -> Result<(Properties, Config)> {
    connect::check_bootstrap_server(servers).map_err(without_java_classes)?;
    let mut properties = properties::load_if(command_config).map_err(without_java_classes)?;
    connect::bootstrap(&mut properties, Some(servers), None).map_err(without_java_classes)?;
    properties.entry("client.id".into()).or_insert_with(|| format!("ottla-{name}"));
    let mut config = connect::admin_config(&properties).map_err(without_java_classes)?;
    config.throttling = Throttling::Wait;
    Ok((properties, config))
}

/// Prints each distinct warning once. Otherwise retries against a dead broker would drown out the progress lines.
pub(crate) fn warn_once(name: &str, text: &str) {
    const REMEMBERED_MAX: usize = 1000;
    static REPORTED: Mutex<BTreeSet<String>> = Mutex::new(BTreeSet::new());
    let mut reported = REPORTED.lock();
    if reported.len() >= REMEMBERED_MAX {
        reported.clear();
    }
    if reported.insert(text.to_owned()) {
        errln!("ottla {name}: {}", text.split_once("] ").map_or(text, |(_, sentence)| sentence));
    }
}

/// Removes the Java class names, which these commands do not print.
fn without_java_classes(exception: Exception) -> Error {
    let message = match exception.class.as_str() {
        "java.nio.file.NoSuchFileException" => format!("there is no file {}", exception.message),
        "java.nio.file.AccessDeniedException" => format!("{} may not be read", exception.message),
        _ => exception.message,
    };
    Error { cause: exception.cause.map(|cause| Box::new(without_java_classes(*cause))), ..Error::kafka(message) }
}

#[cfg(test)]
mod tests {
    use super::*;
    use tokio::io::{AsyncReadExt, AsyncWriteExt};
    use tokio::net::{TcpListener, TcpSocket};

    /// The size, correlation id 1, no error, no APIs, no throttle time and no tagged fields.
    const API_VERSIONS_RESPONSE: [u8; 16] = [0, 0, 0, 12, 0, 0, 0, 1, 0, 0, 1, 0, 0, 0, 0, 0];

    /// Returns an address that refuses connections while the socket exists.
    fn refusing() -> (TcpSocket, String) {
        let socket = TcpSocket::new_v4().unwrap();
        socket.bind(([127, 0, 0, 1], 0).into()).unwrap();
        let address = socket.local_addr().unwrap().to_string();
        (socket, address)
    }

    /// Returns an address that closes its first `dropped` connections at once. It gives the first request of each later
    /// one this response, and then closes it.
    async fn responding(dropped: usize, response: &'static [u8]) -> String {
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let address = listener.local_addr().unwrap().to_string();
        tokio::spawn(async move {
            for _ in 0..dropped {
                drop(listener.accept().await.unwrap());
            }
            loop {
                let mut stream = listener.accept().await.unwrap().0;
                let Ok(size) = stream.read_u32().await else { continue };
                stream.read_exact(&mut vec![0; size as usize]).await.unwrap();
                stream.write_all(response).await.unwrap();
            }
        });
        address
    }

    #[tokio::test]
    async fn a_failed_first_connection_has_the_cause_for_each_address() {
        let ((_socket, rejected), closing) = (refusing(), responding(0, &[]).await);
        let message = connect("test", &format!("{rejected},{closing}"), None, |_, _| ()).await.unwrap_err().message;
        let causes =
            [format!("{rejected} cannot be reached from here ("), format!("{closing} accepts connections but")];
        assert!(causes.iter().all(|it| message.contains(it)) && message.contains("security.protocol"), "{message}");
    }

    #[tokio::test]
    async fn an_address_is_not_judged_by_a_connection_that_had_to_wait() {
        let servers = format!("{},{}", responding(0, &[]).await, responding(1, &API_VERSIONS_RESPONSE).await);
        assert_eq!(connect("test", &servers, None, |_, _| ()).await.err().map(|error| error.message), None);
    }

    #[tokio::test]
    async fn one_working_bootstrap_address_is_enough() {
        let ((_socket, rejected), closing) = (refusing(), responding(0, &[]).await);
        let servers = format!("{rejected},{closing},{}", responding(0, &API_VERSIONS_RESPONSE).await);
        assert_eq!(connect("test", &servers, None, |_, _| ()).await.err().map(|error| error.message), None);
    }
}
