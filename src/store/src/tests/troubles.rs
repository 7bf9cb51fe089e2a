//! Tests with stores that are slow, overloaded, unresponsive, misconfigured or not mounted.

use super::server::{Reply, Server};
use super::{segment, store};
use crate::Fault;
use crate::timeouts::Timeouts;
use crate::upload::Uploads;
use ottla_config::ConfigError;
use ottla_net::time::{self, Instant, MovableClock};
use std::sync::Arc;
use std::time::Duration;
use tokio::sync::Notify;

const LONG_TIMEOUT: (&str, &str) = ("~storage.s3.api.call.timeout", "600000");

#[tokio::test]
async fn an_upload_that_makes_progress_may_take_longer_than_the_time_out() {
    let clock = Arc::new(MovableClock::default());
    time::thread_start(Some(Arc::clone(&clock)))();
    // At 8 KiB/s the segment takes 1,024 s.
    let link = move |bytes: usize| clock.advance(Duration::from_millis(bytes as u64 * 1_000 / 8_192));
    let server = Server::with_link(|_| Reply::Usual, link);
    let (segment, data, bytes) = segment(8 << 20);
    let began = Instant::now();
    assert_eq!(server.s3(&[LONG_TIMEOUT]).copy(&segment, &data).await, Ok(None));
    assert!(began.elapsed() > Duration::from_secs(600));
    assert!(server.seen(".log").iter().any(|seen| seen.body == bytes));
}

#[tokio::test]
async fn a_part_is_repeated_while_the_store_is_busy() {
    let mut rejections = 0..4;
    let server = Server::start(move |seen| match seen.line.contains("partNumber=2") && rejections.next().is_some() {
        true => Reply::With(503, "<Error><Code>SlowDown</Code></Error>"),
        false => Reply::Usual,
    });
    let (segment, data, _) = segment((8 << 20) + 1);
    let store = server.s3(&[LONG_TIMEOUT, ("~storage.aws.checksum.check.enabled", "true")]);
    assert_eq!(store.copy(&segment, &data).await, Ok(None));
    assert_eq!((server.seen("?uploads").len(), server.seen("partNumber=1").len()), (1, 1));
    assert!(server.seen("PUT").iter().all(|seen| !seen.header("x-amz-checksum-sha256").is_empty()));
}

#[tokio::test]
async fn a_retry_waits_for_retry_after() {
    let mut limited = 0..1;
    let server = Server::start(move |_| if limited.next().is_some() { Reply::RetryAfter(2) } else { Reply::Usual });
    let began = Instant::now();
    assert_eq!(server.s3(&[LONG_TIMEOUT]).probe().await, Ok(()));
    assert!(began.elapsed() >= Duration::from_secs(2));
}

#[tokio::test]
async fn a_call_fails_if_retry_after_exceeds_its_timeout() {
    let server = Server::start(|_| Reply::RetryAfter(3600));
    let timeouts = [("~storage.s3.api.call.timeout", "30000"), ("~storage.s3.api.call.attempt.timeout", "30000")];
    let store = server.s3(&timeouts);
    for _ in 0..2 {
        let fault = store.probe().await.unwrap_err();
        assert!(matches!(&fault, Fault::Possible(why) if why.0.contains("Retry-After")), "{fault}");
    }
    assert_eq!(server.seen("GET").len(), 1);
}

#[tokio::test]
async fn a_request_without_a_response_is_retried() {
    let mut lost = 0..1;
    let server = Server::start(move |_| if lost.next().is_some() { Reply::Never } else { Reply::Usual });
    assert_eq!(server.s3(&[LONG_TIMEOUT, ("~storage.s3.api.call.attempt.timeout", "50")]).probe().await, Ok(()));
    assert!(server.seen("GET").len() > 1);
}

#[tokio::test]
async fn shutdown_aborts_open_uploads_and_rejects_new_ones() {
    let has_part = Arc::new(Notify::new());
    let report = Arc::clone(&has_part);
    let server = Server::start(move |seen| {
        if !seen.line.contains("partNumber") {
            return Reply::Usual;
        }
        report.notify_one();
        Reply::Never
    });
    let store = server.s3(&[LONG_TIMEOUT]);
    let (segment, data, _) = segment((8 << 20) + 1);
    let stop = async {
        has_part.notified().await;
        store.abort_uploads().await;
        server.seen("DELETE")
    };
    let (copied, aborts) = tokio::join!(store.copy(&segment, &data), stop);
    assert!(copied.is_err() && aborts[0].line.ends_with("uploadId=1"));
    assert!(store.copy(&segment, &data).await.is_err());
    assert_eq!(server.seen("?uploads").len(), 1);
}

#[tokio::test]
async fn uploads_share_the_rate_limit() -> Result<(), ConfigError> {
    let settings = crate::settings::Settings::of(&super::config(&[]))?;
    let uploads = Uploads::new(Timeouts::new(&settings)?, Some(1_000));
    let began = Instant::now();
    tokio::join!(uploads.pace(40), uploads.pace(40), uploads.pace(40));
    assert!(began.elapsed() >= Duration::from_millis(120));
    Ok(())
}

#[tokio::test]
async fn the_probe_distinguishes_certain_from_possible_faults() {
    let cases = [
        (403, "<Code>InvalidAccessKeyId</Code>", "cannot be used"),
        (404, "<Code>NoSuchBucket</Code>", "cannot be used"),
        (301, "", "cannot be used"),
        (400, "<Code>AuthorizationHeaderMalformed</Code>", "cannot be used"),
        (403, "<Code>AccessDenied</Code>", "may not work: it denies access, or only s3:ListBucket"),
        (503, "", "may not work"),
    ];
    for (status, body, words) in cases {
        let server = Server::start(move |_| Reply::With(status, body));
        let fault = server.s3(&[LONG_TIMEOUT]).probe().await.unwrap_err().to_string();
        assert!(fault.starts_with(words) && fault.contains(body), "{fault}");
    }
    let server = Server::start(|_| Reply::Usual);
    let fault = server.s3(&[("~storage.ssl.truststore.location", "/missing.p12")]).probe().await;
    assert!(matches!(&fault, Err(Fault::Certain(why)) if why.0.contains("/missing.p12")), "{fault:?}");
}

#[tokio::test]
async fn nothing_counts_as_deleted_while_the_bucket_or_the_volume_is_missing() {
    let (segment, data, _) = segment(10);
    let server = Server::start(|_| Reply::With(404, "<Code>NoSuchBucket</Code>"));
    assert!(server.s3(&[LONG_TIMEOUT]).delete(&segment).await.is_err());

    let dir = tempfile::tempdir().unwrap();
    let (root, away) = (dir.path().join("store"), dir.path().join("away"));
    let store = store(&[("~storage.url", &format!("file://{}", root.display()))]).unwrap();
    assert_eq!(store.probe().await, Ok(()));
    store.copy(&segment, &data).await.unwrap();
    std::fs::rename(&root, &away).unwrap();
    assert!(store.delete(&segment).await.unwrap_err().0.contains("not mounted"));
    std::fs::create_dir(&root).unwrap();
    assert!(store.delete(&segment).await.is_err());
    std::fs::rename(&away, &root).unwrap();
    assert_eq!(store.delete(&segment).await, Ok(()));
    assert!(store.manifest(&segment).await.is_err());
}
