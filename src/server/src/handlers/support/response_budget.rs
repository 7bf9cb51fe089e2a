//! Bounds the memory of a response. A request can name many large things in a few bytes each, and its sender need not
//! read the response.

use crate::limits::budget::Budget;
use crate::request::context::RequestContext;
use ottla_base::errors::{ApiError, KafkaError};
use ottla_net::time::{self, Instant};
use std::sync::Arc;
use std::time::Duration;

/// The text, with INVALID_REQUEST, for the parts of a response that exceed its [`ResponseBudget`].
pub(crate) const RESPONSE_TOO_LARGE: &str =
    "The response would be larger than the memory that this node has for it; ask for less at a time.";

/// The size that a response may always reach, regardless of the memory that other responses use.
pub(crate) const RESPONSE_BYTES_MIN: usize = 1 << 20;

/// How long a response waits in all for other responses to be sent.
pub(crate) const BUDGET_WAIT: Duration = Duration::from_secs(3);

/// The pause between two checks of what the other responses take.
pub(crate) const BUDGET_CHECK_INTERVAL: Duration = Duration::from_millis(10);

/// The memory that one response may take: half of what other responses leave of the node's budget, but at least
/// [`RESPONSE_BYTES_MIN`].
pub(crate) struct ResponseBudget {
    budget: Arc<Budget>,
    /// The bytes of the response so far. They count against the budget already.
    used: usize,
    /// The end of the wait for other responses, set when the first wait begins.
    deadline: Option<Instant>,
}

impl ResponseBudget {
    pub(crate) fn new(context: &RequestContext) -> ResponseBudget {
        ResponseBudget { budget: Arc::clone(&context.node().budget), used: 0, deadline: None }
    }

    /// Counts `bytes` that were added to the response.
    pub(crate) fn use_up(&mut self, bytes: usize) {
        self.budget.add_outgoing(bytes);
        self.used += bytes;
    }

    /// Whether the response may grow, perhaps after a wait. If not, the rest of the request is to be rejected.
    pub(crate) async fn is_left(&mut self) -> bool {
        let half_without = |others: usize| (self.budget.ceiling().saturating_sub(others) / 2).max(RESPONSE_BYTES_MIN);
        loop {
            let others = self.budget.outgoing().saturating_sub(self.used);
            let fits = self.used < half_without(others);
            // A budget that the memory limit has lowered delays a large response, but does not reject it.
            if fits && (self.used < RESPONSE_BYTES_MIN || others <= self.budget.limit()) {
                return true;
            }
            let deadline = *self.deadline.get_or_insert_with(|| Instant::now() + BUDGET_WAIT);
            // Waiting cannot help a response that is too large on its own.
            if self.used >= half_without(0) || Instant::now() >= deadline {
                return fits;
            }
            time::sleep(BUDGET_CHECK_INTERVAL).await;
        }
    }

    /// Checks that a group has an id, and then that the response may grow.
    pub(crate) async fn admit_group(&mut self, id: &str) -> Result<(), ApiError> {
        if id.is_empty() {
            return Err(ApiError::bare(KafkaError::InvalidGroupId));
        }
        self.is_left().await.then_some(()).ok_or_else(|| ApiError::new(KafkaError::InvalidRequest, RESPONSE_TOO_LARGE))
    }
}

impl Drop for ResponseBudget {
    fn drop(&mut self) {
        self.budget.sub_outgoing(self.used);
    }
}
