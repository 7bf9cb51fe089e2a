//! Chooses strict mode.

use crate::failure::{switch, variable};
use crate::{Error, Result};

/// `OTTLA_STRICT` decides if the option is `None`.
pub(crate) fn is_on(option: Option<bool>) -> Result<bool> {
    let value = variable("OTTLA_STRICT");
    option.or(switch(&value)).ok_or_else(|| Error(format!("OTTLA_STRICT is {value:?}: expected true, false, 1 or 0")))
}
