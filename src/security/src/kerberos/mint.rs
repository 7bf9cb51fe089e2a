//! Tickets and tokens for unit tests, made without a KDC.

use super::asn1::{Flags, Time};
use super::crypto::{EncryptionType, Key, Usage};
use super::gss::{self, Context, Side, TokenId};
use super::keytab;
use super::messages::{ApReq, Authenticator, EncTicketPart, EncryptedData, NT_PRINCIPAL, PrincipalName, Ticket};
use super::name::Principal;

/// A login as Java makes it: with a subkey, and without mutual authentication. Tests change its fields.
#[derive(Clone, Debug)]
pub(crate) struct Mint {
    pub service: Principal,
    pub service_key: Key,
    pub kvno: u32,
    pub session_key: Key,
    pub ticket: EncTicketPart,
    pub authenticator: Authenticator,
}

impl Mint {
    /// Both names must include a realm. The ticket is valid for an hour.
    pub(crate) fn new(client: &str, service: &str, etype: EncryptionType, now_ms: i64) -> Mint {
        let client = Principal::parse(client, None).unwrap();
        let cname = name(&client);
        let (now, cusec) = Time::from_micros(now_ms * 1000);
        let session_key = Key::from_random(etype, [2; 32]);
        Mint {
            service: Principal::parse(service, None).unwrap(),
            service_key: Key::from_random(etype, [1; 32]),
            kvno: 1,
            ticket: EncTicketPart {
                flags: Flags::default(),
                key: (&session_key).into(),
                crealm: client.realm.clone(),
                cname: cname.clone(),
                authtime: now,
                starttime: Some(now),
                endtime: Time(now.0 + 3600),
            },
            authenticator: Authenticator {
                crealm: client.realm,
                cname,
                cksum: Some(gss::checksum(gss::REPLAY | gss::SEQUENCE | gss::INTEGRITY)),
                cusec,
                ctime: now,
                subkey: Some((&Key::from_random(etype, [3; 32])).into()),
                seq_number: Some(0x8765_4321),
            },
            session_key,
        }
    }

    /// The bytes of a keytab with the service's key.
    pub(crate) fn keytab(&self) -> Vec<u8> {
        keytab::file(&[(&self.service, self.kvno, self.service_key.etype().number(), self.service_key.bytes())])
    }

    pub(crate) fn request(&self) -> ApReq {
        let sealed = EncryptedData::seal(&self.service_key, Usage::Ticket, [4; 16], &self.ticket);
        ApReq {
            ap_options: Flags::default(),
            ticket: Ticket {
                realm: self.service.realm.clone(),
                sname: name(&self.service),
                enc_part: EncryptedData { kvno: Some(self.kvno.cast_signed()), ..sealed },
            },
            authenticator: EncryptedData::seal(
                &self.session_key,
                Usage::ApReqAuthenticator,
                [5; 16],
                &self.authenticator,
            ),
        }
    }

    /// The client's first token. It is the same each time, so a second login with it is a replay.
    pub(crate) fn first_token(&self) -> Vec<u8> {
        gss::frame(TokenId::ApReq, &self.request())
    }

    /// The client's response to the offer of a security layer.
    pub(crate) fn last_token(&self) -> Vec<u8> {
        self.context().wrap(&gss::NO_SECURITY_LAYER)
    }

    pub(crate) fn context(&self) -> Context {
        let subkey = self.authenticator.subkey.as_ref().and_then(|subkey| subkey.key());
        let sequence = self.authenticator.seq_number.unwrap_or(0);
        Context {
            side: Side::Initiator,
            key: subkey.unwrap_or_else(|| self.session_key.clone()),
            is_acceptor_subkey: false,
            own_sequence: sequence,
            peer_sequence: Some(sequence),
        }
    }
}

fn name(principal: &Principal) -> PrincipalName {
    PrincipalName { name_type: NT_PRINCIPAL, name_string: principal.components.clone() }
}
