//! A ticket with what its holder knows of it.

use crate::kerberos::asn1::Time;
use crate::kerberos::crypto::Key;
use crate::kerberos::messages::{Authenticator, Checksum, NT_PRINCIPAL, PrincipalName, Ticket};
use crate::kerberos::name::Principal;

const TICKET_GRANTING_SERVICE: &str = "krbtgt";

/// Times are in ms since the epoch.
#[derive(Clone, Debug)]
pub struct Credential {
    pub client: Principal,
    pub server: Principal,
    pub ticket: Ticket,
    /// The session key.
    pub key: Key,
    pub start_ms: i64,
    pub end_ms: i64,
    /// Whether a renewal would give it a later end.
    pub is_renewable: bool,
}

impl Credential {
    pub fn is_valid(&self, wall_ms: i64) -> bool {
        wall_ms < self.end_ms
    }

    pub fn authenticator(&self, checksum: Checksum, micros: i64) -> Authenticator {
        let (ctime, cusec) = Time::from_micros(micros);
        Authenticator {
            crealm: self.client.realm.clone(),
            cname: name(NT_PRINCIPAL, &self.client),
            cksum: Some(checksum),
            cusec,
            ctime,
            subkey: None,
            seq_number: None,
        }
    }
}

pub fn name(name_type: i32, principal: &Principal) -> PrincipalName {
    PrincipalName { name_type, name_string: principal.components.clone() }
}

/// The service whose tickets the KDCs of `from` issue, and those of `to` take.
pub fn ticket_granting_service(to: &str, from: &str) -> Principal {
    Principal::new(&[TICKET_GRANTING_SERVICE, to], from)
}

/// The realm whose KDCs take tickets for this service, if it is a ticket-granting one.
pub fn granting_realm(service: &Principal) -> Option<&str> {
    match &service.components[..] {
        [first, realm] if first == TICKET_GRANTING_SERVICE => Some(realm),
        _ => None,
    }
}
