//! The operations of Java's `Admin` as methods of [`Client`], with one file for each area.

pub mod acls;
pub mod cluster;
pub mod configs;
pub mod credentials;
pub(crate) mod delete_records;
pub mod elections;
pub mod features;
pub mod groups;
pub mod log_dirs;
pub mod member_description;
mod members;
pub mod producers;
pub mod quorum;
pub mod quotas;
pub mod reassignments;
pub mod share_groups;
pub mod streams_groups;
pub mod tokens;
pub mod topics;
pub mod transactions;

use crate::{Call, Client, Error, Result, StrBytes, To};
use ottla_base::errors::codes;

impl Client {
    /// Prepares a call that only brokers support. Fails if the client is connected to controllers.
    fn broker_call<'a>(&'a self, name: &'a str, to: To<'a>) -> Result<Call<'a>> {
        if self.config().to_controllers {
            let message = "This Admin API is not yet supported when communicating directly with the controller quorum.";
            return Err(Error::with(codes::UNSUPPORTED_ENDPOINT_TYPE, message));
        }
        Ok(self.call(name, to))
    }
}

/// Returns the first error in a response's results. Fewer than `expected` results are an error too.
fn check_all<'a>(expected: usize, results: impl Iterator<Item = (i16, &'a Option<StrBytes>)>) -> Result<()> {
    let checked = results.map(|(code, message)| Error::check(code, message.as_deref())).collect::<Result<Vec<()>>>()?;
    if checked.len() < expected { Err(missing_result()) } else { Ok(()) }
}

fn missing_result() -> Error {
    Error::kafka("The response did not contain a result for everything in the request.")
}
