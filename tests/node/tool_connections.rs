//! The connections of the command-line tools, against a socket that plays the broker.

use ottla_client::{Config, Properties, Session};
use ottla_net::time::Instant;
use std::io::Write;
use std::net::{Shutdown, TcpListener, TcpStream};
use std::time::Duration;

const LIMIT: Duration = Duration::from_secs(120);
/// The size, correlation id 1, no error, no APIs, no throttle time and no tagged fields.
const API_VERSIONS_RESPONSE: [u8; 16] = [0, 0, 0, 12, 0, 0, 0, 1, 0, 0, 1, 0, 0, 0, 0, 0];

#[tokio::test(flavor = "current_thread")]
async fn a_tool_notices_a_connection_that_was_closed_while_its_thread_was_blocked() {
    for is_closed in [false, true] {
        let listener = TcpListener::bind("127.0.0.1:0").unwrap();
        let address = listener.local_addr().unwrap();
        let socket = TcpStream::connect(address).unwrap();
        let (mut broker, _) = listener.accept().unwrap();
        broker.write_all(&API_VERSIONS_RESPONSE).unwrap();

        let config = Config::admin(&Properties::from([("bootstrap.servers".to_owned(), address.to_string())])).unwrap();
        let stream = socket.try_clone().unwrap();
        stream.set_nonblocking(true).unwrap();
        let stream = tokio::net::TcpStream::from_std(stream).unwrap();
        let mut session = Session::secure(stream, &config.bootstrap[0], &config, Instant::now() + LIMIT).await.unwrap();

        // Nothing is awaited from here on, so the runtime receives no event for the socket.
        if is_closed {
            broker.shutdown(Shutdown::Write).unwrap();
            socket.set_nonblocking(false).unwrap();
            socket.set_read_timeout(Some(LIMIT)).unwrap();
            assert_eq!(socket.peek(&mut [0]).unwrap(), 0, "the end of the stream has arrived");
        }
        assert_eq!(session.is_idle(), !is_closed);
    }
}
