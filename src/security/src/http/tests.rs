//! The choice of a proxy, and requests to a server on loopback.

use super::mock::Mock;
use super::*;
use crate::JavaOptions;
use std::io::{BufRead, BufReader, Write};
use std::net::TcpListener;
use std::thread::JoinHandle;

fn proxies(variables: &[(&str, &str)]) -> Proxies {
    Proxies::new(|name| variables.iter().find(|(own, _)| *own == name).map(|(_, value)| (*value).to_owned()))
}

/// Serves one request. Returns its own address, and a thread that returns the head of the request.
fn server(response: &'static str) -> (String, JoinHandle<String>) {
    let listener = TcpListener::bind("127.0.0.1:0").unwrap();
    let address = listener.local_addr().unwrap().to_string();
    let serve = move || {
        let mut stream = BufReader::new(listener.accept().unwrap().0);
        let mut head = String::new();
        while !head.ends_with("\r\n\r\n") {
            assert!(stream.read_line(&mut head).unwrap() > 0);
        }
        stream.get_mut().write_all(response.as_bytes()).unwrap();
        head
    };
    (address, std::thread::spawn(serve))
}

async fn get(url: &str, variables: &[(&str, &str)]) -> Result<CompleteResponse, Failure> {
    let client = Client::new(Keys::new(Default::default(), JavaOptions::default()), proxies(variables));
    client.call(Request::new(Method::GET, url.parse().unwrap()), 4, Duration::from_secs(600)).await
}

#[test]
fn a_proxy_never_sees_a_containers_credentials() {
    for name in ["AWS_CONTAINER_CREDENTIALS_FULL_URI", "IDENTITY_ENDPOINT"] {
        let is_direct = |service: &str, url: &str| {
            proxies(&[("all_proxy", "proxy:1"), (name, service)]).of(&url.parse().unwrap()) == Ok(None)
        };
        assert!(is_direct("http://agent.test:8081/token", "http://agent.test:8081/"), "{name}");
        assert!(!is_direct("http://agent.test:8081/token", "http://agent.test:9000/"), "{name}");
        assert!(!is_direct("https://agent.test/token", "https://agent.test/token"), "{name}");
    }
}

#[test]
fn the_variables_choose_a_proxy_except_for_loopback_and_instance_metadata() {
    let choose = |variables: &[(&str, &str)], url: &str| {
        proxies(variables).of(&url.parse().unwrap()).map(|proxy| proxy.map(|proxy| proxy.authority().to_owned()))
    };
    let set = [
        ("https_proxy", "lower:1"),
        ("HTTPS_PROXY", "http://upper:1"),
        ("http_proxy", ""),
        ("ALL_PROXY", "socks5h://all:1"),
        ("NO_PROXY", "*.a.test, .b.test,10.0.0.0/8"),
    ];
    assert_eq!(choose(&set, "https://store.test"), Ok(Some("lower:1".to_owned())));
    assert_eq!(choose(&set, "http://not-a.test"), Ok(Some("all:1".to_owned())));
    let direct = "x.a.test b.test 10.1.2.3 localhost:9000 127.0.0.2 [::1] 169.254.169.254 169.254.170.2 \
                  [fd00:ec2::254] metadata.google.internal";
    for host in direct.split(' ') {
        assert_eq!(choose(&set, &format!("http://{host}/")), Ok(None), "{host}");
    }
    assert_eq!(choose(&[("ALL_PROXY", "all:1"), ("no_proxy", "*")], "http://192.0.2.1"), Ok(None));
    let rejection = choose(&[("HTTP_PROXY", "ftp://user:secret@host")], "http://store.test").unwrap_err();
    assert!(
        rejection.starts_with("HTTP_PROXY is not a valid proxy URL") && !rejection.contains("secret"),
        "{rejection}"
    );
}

#[tokio::test]
async fn a_request_goes_through_the_proxy_with_its_login() {
    let (address, proxy) = server("HTTP/1.1 200 OK\r\ncontent-length: 2\r\n\r\nok");
    let response = get("http://store.invalid/a", &[("HTTP_PROXY", &format!("http://a:b@{address}"))]).await;
    assert_eq!(response.unwrap().body, b"ok");
    let head = proxy.join().unwrap();
    assert!(head.starts_with("GET http://store.invalid/a ") && head.contains("authorization: Basic YTpi"), "{head}");

    let (address, proxy) = server("HTTP/1.1 403 Forbidden\r\n\r\n");
    let failure = get("https://store.invalid/?sig=secret", &[("HTTPS_PROXY", &address)]).await.unwrap_err();
    assert!(failure.why.starts_with("cannot connect") && !failure.why.contains("secret"), "{failure}");
    assert!(proxy.join().unwrap().starts_with("CONNECT store.invalid:443 "));
}

#[tokio::test]
async fn an_oversized_or_truncated_response_is_a_failure() {
    let (address, _) = server("HTTP/1.1 200 OK\r\n\r\n12345");
    assert_eq!(get(&format!("http://{address}"), &[]).await.unwrap_err().why, "its response is larger than 4 bytes");
    let (address, _) = server("HTTP/1.1 200 OK\r\ncontent-length: 4\r\n\r\n12");
    assert!(!get(&format!("http://{address}"), &[]).await.unwrap_err().is_final);
}

/// Starts a server that gives its first request the status and headers in `first`, and the others 200.
fn limited_server(first: &'static str) -> (Mock, impl Fn(Method) -> Request) {
    let mut first = Some(first);
    let mock =
        Mock::new([127, 0, 0, 1].into(), None, move |_| (first.take().unwrap_or("200 OK"), String::new())).unwrap();
    let url: Url = format!("http://{}", mock.address).parse().unwrap();
    (mock, move |method| Request::new(method, url.clone()))
}

#[tokio::test]
async fn a_limited_request_is_not_repeated_and_the_next_ones_wait() {
    let client = Client::new(Keys::new(Default::default(), JavaOptions::default()), proxies(&[]));
    let (mock, request) = limited_server("429 Too Many Requests\r\nretry-after: 1");
    let (begun, time_max) = (Instant::now(), Duration::from_secs(600));
    assert_eq!(client.call(request(Method::POST), 4, time_max).await.unwrap().status, 429);
    assert_eq!(mock.requests().len(), 1);
    let called = async { (client.call(request(Method::GET), 4, time_max).await.unwrap().status, begun.elapsed()) };
    let sent = async { (client.send(request(Method::GET)).await.unwrap().status(), begun.elapsed()) };
    for (status, elapsed) in <[_; 2]>::from(tokio::join!(called, sent)) {
        assert!(status == 200 && elapsed >= Duration::from_secs(1), "{status} after {elapsed:?}");
    }
}

#[tokio::test]
async fn a_request_that_cannot_outwait_the_pause_fails_without_being_sent() {
    let client = Client::new(Keys::new(Default::default(), JavaOptions::default()), proxies(&[]));
    let (mock, request) = limited_server("503 Service Unavailable\r\nretry-after: 86400");
    assert_eq!(client.send(request(Method::GET)).await.unwrap().status(), 503);
    let failure = client.call(request(Method::GET), 4, Duration::from_secs(1)).await.unwrap_err();
    assert!(failure.why.contains("Retry-After") && !failure.is_final, "{failure}");
    assert_eq!(mock.requests().len(), 1);
}
