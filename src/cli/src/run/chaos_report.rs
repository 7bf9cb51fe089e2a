//! Fetches the chaos report from the broker's admin listeners, and formats it.

use super::signals::Signals;
use crate::chaos_flags::REPORT_PATH;
use ottla_security::http::{self, Method, Proxies, StatusCode, Url};
use ottla_security::{JavaOptions, Keys};
use serde_json::Value;
use std::collections::BTreeMap;
use std::pin::pin;
use std::time::Duration;

const RESPONSE_BYTES_MAX: usize = 16 << 20;
/// A node needs about ten seconds to give up on a paused peer.
const TIMEOUT: Duration = Duration::from_secs(30);
/// An interrupted run still gets the report of running nodes, but does not wait for paused ones.
pub(super) const TIMEOUT_AFTER_SIGNAL: Duration = Duration::from_secs(3);

#[derive(Debug)]
pub(super) struct ChaosReport {
    /// The number of injected faults.
    pub count: u64,
    /// The part of the text that names the groups which received no record twice. It is empty if there are none.
    pub spared: String,
    text: String,
    is_partial: bool,
}

#[derive(Debug, thiserror::Error)]
pub(super) enum Unavailable {
    #[error("no node responded ({0})")]
    Unreachable(String),
    #[error(
        "the test controls require an authorized user; the command can log in and read /control/chaos at OTTLA_ADMIN_URL"
    )]
    Denied,
    #[error("the response, with status {0}, is not a report")]
    Unexpected(u16),
    #[error("the run was interrupted before a node responded")]
    Interrupted,
}

impl ChaosReport {
    pub(super) async fn fetch(admin_urls: &str, signals: &mut Signals) -> Result<ChaosReport, Unavailable> {
        let mut fetching = pin!(ChaosReport::fetch_from_any(admin_urls));
        if signals.interruption().is_none() {
            tokio::select! {
                report = &mut fetching => return report,
                Some(_) = signals.recv() => {}
            }
        }
        tokio::time::timeout(TIMEOUT_AFTER_SIGNAL, fetching).await.unwrap_or(Err(Unavailable::Interrupted))
    }

    /// Tries the comma-separated URLs in turn, because the command may have killed or paused nodes.
    async fn fetch_from_any(admin_urls: &str) -> Result<ChaosReport, Unavailable> {
        let client = client();
        let mut urls = admin_urls.trim().split(',');
        let mut report = fetch_from(&client, urls.next().unwrap_or_default()).await;
        while report.is_err()
            && let Some(url) = urls.next()
        {
            report = fetch_from(&client, url).await;
        }
        report
    }

    /// Returns the full report, without a final line break.
    pub(super) fn text(&self) -> String {
        let (level, note) = match (self.count, self.is_partial) {
            (_, true) => ("", "\nottla: the faults of nodes that are down or paused are missing from this report"),
            (0, false) => ("warning: ", "\nottla: brokers that the command starts itself have their own reports"),
            (_, false) => ("", ""),
        };
        format!("{level}{}{note}", self.text.trim_end())
    }
}

fn client() -> http::Client {
    http::Client::new(Keys::new(BTreeMap::new(), JavaOptions::of_tool(|_| None)), Proxies::new(|_| None))
}

/// Returns the response of the first node that is running.
pub(super) async fn get_json(admin_urls: &str, path: &str) -> Option<Value> {
    for url in admin_urls.trim().split_terminator(',') {
        let request = http::request(Method::GET, Url::parse(&format!("{url}{path}")).ok()?).ok()?;
        if let Ok(response) = client().call(request, RESPONSE_BYTES_MAX, TIMEOUT).await {
            return serde_json::from_slice(&response.body).ok();
        }
    }
    None
}

async fn fetch_from(client: &http::Client, admin_url: &str) -> Result<ChaosReport, Unavailable> {
    let unreachable = |failure: http::Failure| Unavailable::Unreachable(failure.why);
    let url = Url::parse(&format!("{admin_url}{REPORT_PATH}")).map_err(|e| Unavailable::Unreachable(e.to_string()))?;
    let request = http::request(Method::GET, url).map_err(unreachable)?;
    let response = client.call(request, RESPONSE_BYTES_MAX, TIMEOUT).await.map_err(unreachable)?;
    if [StatusCode::UNAUTHORIZED, StatusCode::FORBIDDEN].contains(&response.status) {
        return Err(Unavailable::Denied);
    }
    let json = serde_json::from_slice::<Value>(&response.body).unwrap_or_default();
    let (count, text) =
        json["count"].as_u64().zip(json["text"].as_str()).ok_or(Unavailable::Unexpected(response.status.as_u16()))?;
    let is_partial = json["unreached"].as_array().is_some_and(|nodes| !nodes.is_empty());
    let spared = json["spared_text"].as_str().unwrap_or_default().to_owned();
    Ok(ChaosReport { count, spared, text: text.to_owned(), is_partial })
}
