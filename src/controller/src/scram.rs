//! AlterUserScramCredentials (`ScramControlManager`) and DescribeUserScramCredentials (`ScramImage.describe`).
//!
//! These are pure functions of the metadata image. Clients send a salted password hash. The controller stores only the
//! keys that verify a client's proof, from which the password cannot be recovered. Authentication itself happens
//! elsewhere.

use crate::decision::{Context, Decision};
use ottla_base::errors::{ApiError, KafkaError};
use ottla_base::scram::ScramMechanism as Mechanism;
use ottla_metadata::VersionedRecord;
use ottla_metadata::requests::{AlterUserScramCredentials, Response, ScramUpsertion};
use ottla_record::generated::metadata::{MetadataRecord, RemoveUserScramCredentialRecord, UserScramCredentialRecord};
use std::collections::BTreeMap;

/// Alters each user's credentials independently. A user who is named twice is not altered at all.
pub(crate) fn alter_credentials(ctx: &Context<'_>, request: &AlterUserScramCredentials) -> Result<Decision, ApiError> {
    let mut deletions = UserMap::default();
    let mut upsertions = UserMap::default();
    let mut errors: UserMap<'_, ApiError> = UserMap::default();
    let twice = || {
        let text = "A user credential cannot be altered twice in the same request";
        ApiError::new(KafkaError::DuplicateResource, text)
    };
    for (user, mechanism) in &request.deletions {
        if errors.has(user) {
            continue;
        }
        if deletions.take(user).is_some() {
            errors.put(user, twice());
            continue;
        }
        match check_deletion(ctx, user, *mechanism) {
            Ok(()) => deletions.put(user, *mechanism),
            Err(error) => errors.put(user, error),
        }
    }
    for upsertion in &request.upsertions {
        let user = upsertion.user.as_str();
        if errors.has(user) {
            continue;
        }
        if deletions.take(user).is_some() || upsertions.take(user).is_some() {
            errors.put(user, twice());
            continue;
        }
        match check_upsertion(ctx, upsertion) {
            Ok(mechanism) => upsertions.put(user, (mechanism, upsertion)),
            Err(error) => errors.put(user, error),
        }
    }
    let mut records = Vec::new();
    let mut results = Vec::new();
    for (user, mechanism) in deletions.in_order() {
        let record = RemoveUserScramCredentialRecord { name: user.to_owned(), mechanism };
        records.push(VersionedRecord::new(MetadataRecord::RemoveUserScramCredential(record), 0));
        results.push((user.to_owned(), ApiError::NONE));
    }
    for (user, (mechanism, upsertion)) in upsertions.in_order() {
        match upsertion.keys.clone().or_else(|| mechanism.keys(&upsertion.salted_password)) {
            Some((stored_key, server_key)) => {
                let record = UserScramCredentialRecord {
                    name: user.to_owned(),
                    mechanism: upsertion.mechanism,
                    salt: upsertion.salt.clone(),
                    stored_key,
                    server_key,
                    iterations: upsertion.iterations,
                };
                records.push(VersionedRecord::new(MetadataRecord::UserScramCredential(record), 0));
                results.push((user.to_owned(), ApiError::NONE));
            }
            None => errors.put(user, ApiError::bare(KafkaError::UnknownServerError)),
        }
    }
    results.extend(errors.in_order().into_iter().map(|(user, error)| (user.to_owned(), error)));
    Ok(Decision::atomic(records, Response::AlterUserScramCredentials(results)))
}

/// A map with one value per user, which iterates in the order of a Java `HashMap`.
#[derive(Debug)]
struct UserMap<'a, T> {
    next: usize,
    of: BTreeMap<&'a str, (usize, T)>,
}

impl<T> Default for UserMap<'_, T> {
    fn default() -> Self {
        UserMap { next: 0, of: BTreeMap::new() }
    }
}

impl<'a, T> UserMap<'a, T> {
    fn has(&self, user: &str) -> bool {
        self.of.contains_key(user)
    }

    fn put(&mut self, user: &'a str, what: T) {
        self.next += 1;
        self.of.insert(user, (self.next, what));
    }

    fn take(&mut self, user: &str) -> Option<T> {
        self.of.remove(user).map(|(_, what)| what)
    }

    fn in_order(self) -> Vec<(&'a str, T)> {
        let mut put: Vec<_> = self.of.into_iter().collect();
        put.sort_by_key(|(_, (at, _))| *at);
        ottla_java::hash_order_by_name(put.into_iter().map(|(user, (_, what))| (user, what)).collect())
    }
}

fn check_supported(ctx: &Context<'_>) -> Result<(), ApiError> {
    if ctx.version.is_scram_supported() {
        return Ok(());
    }
    Err(ApiError::new(KafkaError::UnsupportedVersion, "The current metadata.version does not support SCRAM"))
}

/// Validates the user name, and returns the mechanism (`validateScramUsernameAndMechanism`).
fn check_names(user: &str, mechanism: i8) -> Result<Mechanism, ApiError> {
    if user.is_empty() {
        return Err(ApiError::new(KafkaError::UnacceptableCredential, "Username must not be empty"));
    }
    Mechanism::from_type(mechanism)
        .ok_or_else(|| ApiError::new(KafkaError::UnsupportedSaslMechanism, "Unknown SCRAM mechanism"))
}

fn check_deletion(ctx: &Context<'_>, user: &str, mechanism: i8) -> Result<(), ApiError> {
    check_supported(ctx)?;
    check_names(user, mechanism)?;
    if ctx.image.scram_credential(mechanism, user).is_none() {
        let text = "Attempt to delete a user credential that does not exist";
        return Err(ApiError::new(KafkaError::ResourceNotFound, text));
    }
    Ok(())
}

fn check_upsertion(ctx: &Context<'_>, upsertion: &ScramUpsertion) -> Result<Mechanism, ApiError> {
    check_supported(ctx)?;
    let mechanism = check_names(&upsertion.user, upsertion.mechanism)?;
    let unacceptable = |text: &str| Err(ApiError::new(KafkaError::UnacceptableCredential, text));
    if upsertion.iterations < Mechanism::MIN_ITERATIONS {
        unacceptable("Too few iterations")
    } else if upsertion.iterations > Mechanism::MAX_ITERATIONS {
        unacceptable("Too many iterations")
    } else {
        Ok(mechanism)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use bytes::Bytes;

    fn bytes(hex: &str) -> Vec<u8> {
        (0..hex.len()).step_by(2).map(|at| u8::from_str_radix(&hex[at..at + 2], 16).unwrap()).collect()
    }

    /// The password of RFC 7677's example, with its salt and iterations; the keys were computed with Python.
    #[test]
    fn keys_are_those_of_the_rfc() {
        let examples = [
            (
                Mechanism::Sha256,
                "c4a49510323ab4f952cac1fa99441939e78ea74d6be81ddf7096e87513dc615d",
                "586e5df283e6dceb5c3e791d8b8528ec191e664045ce971792e2e6b5bb13e2a6",
                "c1f3cbc1c13a9d35a14c0990eed97629ea225863e566a4314ab99f3f00e5d9d5",
            ),
            (
                Mechanism::Sha512,
                "f16efe1be67f1d09502ebd5ed9262fddffba5a377ab4f0b687e5ed5ba0f50686b8a4ae166476da8ab3b951d2fa9238b63998f45461bc33a464814949cec9631d",
                "e8002e6f7d3ae446119b216933644dc2a2be7869eb918b8459b5e7d7d2ec12606aceef106825cd735170a675fd3611f684affad1dce3f43a0ee43bd590e1dbbe",
                "8d91db6230b5687874fe129bc7206e1858c3ae08e02934f57ac03b6b05a229c459d28ff46f5c9611e6c179256490215ec1ff759cb0df285db89af0f99e613aac",
            ),
        ];
        for (mechanism, salted_password, stored, server) in examples {
            let keys = mechanism.keys(&bytes(salted_password)).unwrap();
            assert_eq!((&keys.0[..], &keys.1[..]), (&bytes(stored)[..], &bytes(server)[..]), "{mechanism:?}");
        }
        assert_eq!(Mechanism::Sha256.keys(b""), None);
    }

    #[test]
    fn secrets_are_not_shown() {
        let secret = Bytes::from_static(b"hunter2");
        let upsertion = ScramUpsertion {
            user: "ann".to_owned(),
            mechanism: 1,
            iterations: 4096,
            salt: secret.clone(),
            salted_password: secret.clone(),
            keys: None,
        };
        let record = UserScramCredentialRecord {
            name: "ann".to_owned(),
            mechanism: 1,
            salt: secret.clone(),
            stored_key: secret.clone(),
            server_key: secret,
            iterations: 4096,
        };
        let asked = AlterUserScramCredentials { deletions: Vec::new(), upsertions: vec![upsertion] };
        let request = ottla_metadata::requests::Request::AlterUserScramCredentials(asked);
        for shown in [format!("{request:?}"), format!("{:?}", MetadataRecord::UserScramCredential(record))] {
            assert!(shown.contains("ann") && !shown.contains("hunter2"), "{shown}");
        }
    }
}
