//! The SCRAM credentials of users.

use ottla_base::errors::codes;
use ottla_base::rng::Rng;
use ottla_base::scram::ScramMechanism;
use ottla_client::admin::credentials::{CredentialInfo, NewCredential};
use ottla_client::{Client, Error};

use super::changes::Changes;
use super::reject;
use crate::failure::{Outcome, executed};
use crate::jdk;

pub(super) fn is_mechanism(key: &str) -> bool {
    ScramMechanism::for_mechanism_name(key).is_some()
}

fn name_of(mechanism: ScramMechanism) -> String {
    mechanism.constant().replace('_', "-")
}

pub(super) async fn describe(client: &Client, users: &[&str]) -> Outcome {
    let name = |code| ScramMechanism::from_type(code).map_or("UNKNOWN".to_owned(), name_of);
    let text = |it: &CredentialInfo| format!("{}=iterations={}", name(it.mechanism), it.iterations);
    for (user, credentials) in client.describe_credentials(users).await.map_err(executed)? {
        let subject = format!("SCRAM credential configs for user-principal '{user}'");
        match credentials {
            Ok(credentials) => outln!("{subject} are {}", jdk::join(credentials.iter().map(text), ", ")),
            Err(error) => outln!("Error retrieving {subject}: ExecutionException: {error}"),
        }
    }
    Ok(())
}

pub(super) async fn alter(client: &Client, user: &str, changes: &Changes) -> Outcome {
    if user.is_empty() {
        return reject(
            "The use of --entity-default or --user-defaults is not allowed with User SCRAM Credentials using \
             --bootstrap-server.",
        );
    }
    let Some(mechanisms) = changes.keys().map(ScramMechanism::for_mechanism_name).collect::<Option<Vec<_>>>() else {
        return reject(
            "Cannot alter both quota and SCRAM credential configs simultaneously for 'users' using --bootstrap-server.",
        );
    };
    let (deleted, added) = mechanisms.split_at(changes.deleted.len());
    let added = added.iter().zip(&changes.added).map(|(mechanism, (_, text))| credential(*mechanism, text));
    let deleted: Vec<_> = deleted.iter().map(|mechanism| mechanism.type_id()).collect();
    Ok(client.alter_credentials(user, &deleted, &added.collect::<Outcome<Vec<_>>>()?).await.map_err(executed)?)
}

/// Parses `iterations=N,password=P` or `password=P`.
fn credential(mechanism: ScramMechanism, text: &str) -> Outcome<NewCredential> {
    let form = jdk::pattern("(?:iterations=(-?[0-9]*),)?password=(.*)")?;
    let Some(parts) = form.groups(text).map_err(crate::failure::Exception::from)? else {
        return reject(format!("Invalid credential property {}={text}", mechanism.constant()));
    };
    let (part, least) = (|index| parts.get(index), ScramMechanism::MIN_ITERATIONS);
    let iterations = part(1).filter(|number| *number != "-1").map_or(Ok(least), jdk::number)?;
    if iterations < least {
        let name = name_of(mechanism);
        return reject(format!("Iterations {iterations} is less than the minimum {least} required for {name}"));
    }
    let Some(password) = part(2).filter(|password| !password.is_empty()) else {
        return Err(executed(Error::with(codes::UNACCEPTABLE_CREDENTIAL, "Password must not be empty")).into());
    };
    // Use two generators, because each has only 64 bits of entropy.
    let salt = format!("{:016x}{:016x}", Rng::from_entropy().next_u64(), Rng::from_entropy().next_u64());
    let salted_password = mechanism.salted_password(password, salt.as_bytes(), iterations).into();
    Ok(NewCredential { mechanism: mechanism.type_id(), iterations, salt: salt.into(), salted_password })
}
