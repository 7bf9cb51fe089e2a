//! Rejects a change that a browser has sent twice.
//!
//! If a connection that was open before closes without a response, a browser sends the request again, even a POST, and
//! the page does not learn of it. So the web UI gives each change a random id. The first response is not kept.

use super::{HttpResult, Rejection};
use hyper::{HeaderMap, StatusCode};
use ottla_base::sync::lock;
use std::collections::VecDeque;
use std::sync::Mutex;

const HEADER: &str = "ottla-change-id";
/// A repeat follows within moments, and changes are made by hand.
const IDS_MAX: usize = 1000;

/// The ids of the latest changes.
#[derive(Debug, Default)]
pub(super) struct Changes(Mutex<VecDeque<u64>>);

impl Changes {
    /// Admits a request that has no id, or a new one.
    pub(super) fn admit(&self, headers: &HeaderMap) -> HttpResult<()> {
        let Some(id) = headers.get(HEADER) else { return Ok(()) };
        let id = id.to_str().ok().and_then(|id| id.parse().ok());
        let id = id.ok_or_else(|| Rejection::bad(format!("the header {HEADER} must be an unsigned 64-bit integer")))?;
        let mut ids = lock(&self.0);
        if ids.contains(&id) {
            let text = "The outcome is unknown, because the response was lost. The change may have been made, so check \
                        before you repeat it.";
            return Err(Rejection::new(StatusCode::GATEWAY_TIMEOUT, text));
        }
        ids.truncate(IDS_MAX - 1);
        ids.push_front(id);
        Ok(())
    }
}
