//! Released items that Ottla no longer uses. They keep their paths and signatures for other programs.

use crate::partition::{FetchPosition, FetchWait, Fetched, Follow, FollowError, Partition};
use ottla_base::clock::Now;

impl<P, F: FetchWait> Partition<P, F> {
    /// Applies the leader's response to a fetch from `asked`.
    #[deprecated(note = "use `on_fetched_with_report`")]
    #[doc(hidden)]
    pub fn on_fetched(&mut self, asked: &FetchPosition, fetched: &Fetched, now: Now) -> Result<Follow, FollowError> {
        self.on_fetched_with_report(asked, fetched, None, now)
    }
}
