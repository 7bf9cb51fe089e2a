//! A ticket together with its session key and lifetime.

use crate::kerberos::asn1::Time;
use crate::kerberos::crypto::Key;
use crate::kerberos::messages::{Authenticator, Checksum, NT_PRINCIPAL, PrincipalName, Ticket};
use crate::kerberos::name::Principal;

const TICKET_GRANTING_SERVICE: &str = "krbtgt";

/// A ticket with its session key. Times are in ms since the epoch.
#[derive(Clone, Debug)]
pub(super) struct Credential {
    pub client: Principal,
    pub server: Principal,
    pub ticket: Ticket,
    /// The session key.
    pub key: Key,
    pub start_ms: i64,
    pub end_ms: i64,
    /// Whether a renewal would extend the ticket's lifetime.
    pub is_renewable: bool,
}

impl Credential {
    pub(super) fn is_valid(&self, wall_ms: i64) -> bool {
        wall_ms < self.end_ms
    }

    pub(crate) fn authenticator(&self, checksum: Checksum, micros: i64) -> Authenticator {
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

pub(super) fn name(name_type: i32, principal: &Principal) -> PrincipalName {
    PrincipalName { name_type, name_string: principal.components.clone() }
}

/// Returns `krbtgt/to@from`. The KDCs of `from` issue its tickets, and those of `to` accept them.
pub(crate) fn ticket_granting_service(to: &str, from: &str) -> Principal {
    Principal::new(&[TICKET_GRANTING_SERVICE, to], from)
}

/// Returns the realm that accepts tickets for `service`, if that is a ticket-granting service.
pub(crate) fn granting_realm(service: &Principal) -> Option<&str> {
    match &service.components[..] {
        [first, realm] if first == TICKET_GRANTING_SERVICE => Some(realm),
        _ => None,
    }
}
