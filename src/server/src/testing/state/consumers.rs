//! What a reset of the test controls needs to know about running consumers: which members are connected, and what they
//! fetch. Handlers write it, and `http/controls/reset/members.rs` reads it.

use crate::limits::connection_limits::Activity;
use ottla_base::sync::Mutex;
use ottla_diagnostics::Table;
use ottla_net::time::Instant;
use std::collections::BTreeSet;
use std::sync::{Arc, Weak};
use std::time::Duration;
use tokio::task::JoinSet;

/// The maximum size of each list. If entries are left out, a reset waits until its timeout.
const ENTRIES_MAX: usize = 20_000;
const NAMES_BYTES_MAX: usize = 1000;

/// A client id, a topic, a partition, and the number of the connection.
pub type Fetched = (String, String, i32, usize);

/// The two stages in which clients' fetches get no records.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Pause {
    /// A partition that is missing or led elsewhere is no error. Members are to learn of the reset from their
    /// coordinator: after failed fetches KafkaJS joins once for each broker, and leaves members that never sync.
    HidingErrors,
    ShowingErrors,
}

#[derive(Debug, Default)]
pub struct Consumers {
    /// The connection on which a coordinator last answered each member, by group and member id.
    responded_to: Mutex<Table<(String, String), Weak<Activity>, ENTRIES_MAX>>,
    /// The pause, and when it ends at the latest.
    pause: Mutex<Option<(Pause, Instant)>>,
    fetched: Mutex<BTreeSet<Fetched>>,
    /// The tasks that look after members until the next pause.
    pub tasks: Mutex<JoinSet<()>>,
}

impl Consumers {
    pub(crate) fn on_responded(&self, group: &str, member_id: &str, connection: &Arc<Activity>) {
        if group.len() + member_id.len() <= NAMES_BYTES_MAX {
            self.responded_to.lock().insert((group.to_owned(), member_id.to_owned()), Arc::downgrade(connection));
        }
    }

    /// Returns the members that were answered since the last pause began, each with whether it is still connected.
    pub fn responded_to(&self) -> Vec<((String, String), bool)> {
        self.responded_to
            .lock()
            .iter()
            .map(|(member, connection)| (member.clone(), connection.strong_count() > 0))
            .collect()
    }

    /// Makes clients' fetches come back empty, for at most `limit` in case the pause is never ended.
    pub fn pause(&self, limit: Duration) {
        *self.responded_to.lock() = Table::default();
        *self.tasks.lock() = JoinSet::new();
        *self.pause.lock() = Some((Pause::HidingErrors, Instant::now() + limit));
    }

    pub fn show_errors(&self) {
        self.pause.lock().iter_mut().for_each(|(stage, _)| *stage = Pause::ShowingErrors);
        self.fetched.lock().clear();
    }

    pub fn resume(&self) {
        *self.pause.lock() = None;
        self.fetched.lock().clear();
    }

    pub fn paused(&self) -> Option<Pause> {
        let pause = *self.pause.lock();
        pause.filter(|(_, until)| Instant::now() < *until).map(|(stage, _)| stage)
    }

    pub(crate) fn on_paused_fetch(&self, client_id: &str, topic: &str, index: i32, connection: usize) {
        let mut fetched = self.fetched.lock();
        if fetched.len() < ENTRIES_MAX && client_id.len() + topic.len() <= NAMES_BYTES_MAX {
            fetched.insert((client_id.to_owned(), topic.to_owned(), index, connection));
        }
    }

    /// Returns what was fetched in this pause since the last call.
    pub fn take_fetched(&self) -> BTreeSet<Fetched> {
        std::mem::take(&mut self.fetched.lock())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn former_members_do_not_displace_a_recent_one() {
        let (consumers, connection) = (Consumers::default(), Activity::new());
        (1..ENTRIES_MAX).for_each(|number| consumers.on_responded("former", &number.to_string(), &connection));
        ["a", "b"].iter().for_each(|member| consumers.on_responded("live", member, &connection));
        let responded_to = consumers.responded_to();
        assert!(responded_to.len() < ENTRIES_MAX);
        assert_eq!(responded_to.iter().filter(|((group, _), _)| group == "live").count(), 2);
    }
}
