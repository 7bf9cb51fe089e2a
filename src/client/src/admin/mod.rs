//! What Java's `Admin` does, as methods of [`Client`]: one file for each subject.

pub mod acls;
pub mod cluster;
pub mod configs;
pub mod credentials;
pub mod delete_records;
pub mod elections;
pub mod features;
pub mod groups;
pub mod log_dirs;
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

use crate::{Call, Client, Error, Result, StrBytes, To, codes};

impl Client {
    /// A call that controllers do not serve.
    fn broker_call<'a>(&'a self, name: &'a str, to: To<'a>) -> Result<Call<'a>> {
        if self.config().to_controllers {
            let message = "This Admin API is not yet supported when communicating directly with the controller quorum.";
            return Err(Error::with(codes::UNSUPPORTED_ENDPOINT_TYPE, message));
        }
        Ok(self.call(name, to))
    }
}

/// The first error among the results of an answer, which should have `asked` of them.
fn check_all<'a>(asked: usize, results: impl Iterator<Item = (i16, &'a Option<StrBytes>)>) -> Result<()> {
    let checked = results.map(|(code, message)| Error::check(code, message.as_deref())).collect::<Result<Vec<()>>>()?;
    if checked.len() < asked { Err(unanswered()) } else { Ok(()) }
}

fn unanswered() -> Error {
    Error::kafka("The response did not contain a result for everything in the request.")
}
