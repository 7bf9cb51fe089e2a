//! Chooses strict mode, and prints the broker's notice that recommends it.

use crate::failure::{switch, tell_user, variable};
use crate::{Error, Result};
use std::sync::Once;

/// `OTTLA_STRICT` decides if the option is `None`.
pub(crate) fn is_on(option: Option<bool>) -> Result<bool> {
    let value = variable("OTTLA_STRICT");
    option.or(switch(&value)).ok_or_else(|| Error(format!("OTTLA_STRICT is {value:?}: expected true, false, 1 or 0")))
}

/// Prints the first notice that a client received a response which is more lenient than Kafka's.
pub(crate) fn show_notice(log: &str) {
    static SHOWN: Once = Once::new();
    if let Some(text) = log.lines().find_map(notice_in) {
        SHOWN.call_once(|| tell_user(&format!("ottla: {text}\n")));
    }
}

fn notice_in(line: &str) -> Option<&str> {
    let (_time, message) = line.strip_prefix('[')?.split_once("] ")?;
    message.strip_prefix("INFO ")?.strip_suffix(" (ottla.strict)")
}
