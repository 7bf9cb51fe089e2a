//! The AS and TGS exchanges with a KDC (RFC 4120, sections 3.1 and 3.3), including cross-realm authentication and
//! referrals (RFC 6806).
//!
//! Invariant: a reply is accepted only if the client's key decrypts it, and its nonce, names and times match the
//! request. A KDC's error is not authenticated, so it is only reported, or causes another request.

use super::credential::{Credential, granting_realm, name, ticket_granting_service};
use super::error::TicketError;
use super::key_sets::{KeySet, WRONG_KEYS_MAX, key_sets};
use crate::kerberos::asn1::{Asn1, Flags, Time};
use crate::kerberos::config::Config;
use crate::kerberos::crypto::{EncryptionType, Key, Usage};
use crate::kerberos::errors::ErrorCode;
use crate::kerberos::keytab::Keytab;
use crate::kerberos::messages::{
    ApReq, AsRep, AsReq, CANONICALIZE, Checksum, EncKdcRepPart, EncryptedData, EtypeInfo2Entry, INVALID, KdcReqBody,
    KrbError, NT_PRINCIPAL, NT_SRV_HST, NT_SRV_INST, PA_ENC_TIMESTAMP, PA_ETYPE_INFO2, PA_TGS_REQ, PaData, PaEncTsEnc,
    RENEW, RENEWABLE, TgsRep, TgsReq, Ticket,
};
use crate::kerberos::name::Principal;
use ottla_base::clock::Now;
use std::io;

/// The maximum number of realms on the path to a service. Java follows 5 referrals, and MIT 10.
const REALMS_MAX: usize = 10;
/// The most AS exchanges of one login, including those that fail because the KDC does not support an encryption type.
const AS_EXCHANGES_MAX: usize = 16;
/// The end time that lets the KDC choose the ticket's lifetime.
const UNLIMITED: Time = Time(0);

const BAD_OPTION: ErrorCode = ErrorCode(13);

/// The I/O, clock and randomness that a login needs.
pub(super) trait Environment {
    /// Sends a request to one of the realm's KDCs, and returns its reply.
    fn ask(&mut self, realm: &str, request: &[u8]) -> Result<Vec<u8>>;

    fn read(&self, path: &str) -> io::Result<Vec<u8>>;

    fn now(&self) -> Now;

    fn random(&mut self) -> [u8; 16];
}

type Result<T> = std::result::Result<T, TicketError>;

/// Runs the exchanges with the settings of `krb5.conf`.
pub(crate) struct Exchanges {
    config: Config,
    as_types: Vec<i32>,
    tgs_types: Vec<i32>,
    skew_ms: u64,
    lifetime_s: Option<i64>,
}

impl Exchanges {
    pub(crate) fn new(config: Config) -> crate::Result<Exchanges> {
        let lifetime = config.ticket_lifetime()?.filter(|lifetime| !lifetime.is_zero());
        Ok(Exchanges {
            as_types: config.as_types()?,
            tgs_types: config.tgs_types()?,
            skew_ms: config.clock_skew()?.as_millis() as u64,
            lifetime_s: lifetime.map(|lifetime| lifetime.as_secs() as i64),
            config,
        })
    }

    /// Gets a TGT by the AS exchange. Several keys are tried, because the KDC may not have the newest one yet during a
    /// rotation, and because a keytab's version numbers may be wrong.
    pub(crate) fn log_in(&self, client: &Principal, keytab: &Keytab, env: &mut impl Environment) -> Result<Credential> {
        let sets = key_sets(keytab, client, &self.as_types);
        let mut failures = Vec::new();
        for set in sets.iter().take(AS_EXCHANGES_MAX) {
            match self.log_in_with(client, &set.keys, &sets, env) {
                Err(error) if error.is_wrong_key() || error.code() == Some(ErrorCode::ETYPE_NOSUPP) => {
                    failures.push(TicketError::WithKeyVersion { kvno: set.kvno, cause: Box::new(error) });
                }
                Err(error) if failures.iter().any(TicketError::is_wrong_key) => {
                    return Err(TicketError::AfterWrongKey(Box::new(error)));
                }
                result => return result,
            }
            if failures.iter().filter(|failure| failure.is_wrong_key()).count() == WRONG_KEYS_MAX {
                break;
            }
        }
        let worst = failures.into_iter().min_by_key(|failure| !failure.is_wrong_key());
        let unused = || TicketError::NoPermittedKey { client: client.clone(), file: self.config.source().into() };
        Err(worst.unwrap_or_else(unused))
    }

    /// Runs one AS exchange, pre-authenticating with one of `keys`. All keys in `all` are tried on the reply, since
    /// local decryption cannot cause an account lockout.
    fn log_in_with(
        &self,
        client: &Principal,
        keys: &[&Key],
        all: &[KeySet],
        env: &mut impl Environment,
    ) -> Result<Credential> {
        let service = ticket_granting_service(&client.realm, &client.realm);
        let till = self.lifetime_s.map_or(UNLIMITED, |lifetime_s| Time(env.now().wall_ms / 1000 + lifetime_s));
        let etype = keys.iter().map(|key| key.etype().number()).collect();
        let cname = Some(name(NT_PRINCIPAL, client));
        let req_body = KdcReqBody { cname, till, etype, ..self.body(&service, Flags::default(), env) };
        let mut request = AsReq { padata: None, req_body };
        let mut reply = env.ask(&client.realm, &request.encode())?;
        if let Some(error) = KrbError::decode(&reply).filter(|error| error.error_code == ErrorCode::PREAUTH_REQUIRED) {
            request.padata = Some(vec![timestamp(preferred(keys, &error), env)]);
            request.req_body.nonce = nonce(env);
            reply = env.ask(&client.realm, &request.encode())?;
        }
        let reply: AsRep = decode(&reply, &client.realm, &format!("the login of {client}"), env.now())?;
        let mut all_keys = all.iter().flat_map(|set| &set.keys);
        let part = all_keys
            .find_map(|key| reply.enc_part.open(key, Usage::AsRep))
            .ok_or_else(|| TicketError::WrongKey(client.clone()))?;
        let named = Principal { components: reply.cname.name_string, realm: reply.crealm };
        let tgt = self.verify(&request.req_body, client, (named, reply.ticket, part), env.now())?;
        if tgt.server == service { Ok(tgt) } else { Err(other_service(&tgt.server, &service)) }
    }

    pub(crate) fn renew(&self, tgt: &Credential, env: &mut impl Environment) -> Result<Credential> {
        let renewed = self.ask_tgs(tgt, &tgt.server, RENEW | RENEWABLE, env)?;
        if renewed.server == tgt.server { Ok(renewed) } else { Err(other_service(&renewed.server, &tgt.server)) }
    }

    /// Gets a ticket for `service`, starting at its realm and following referrals.
    pub(crate) fn service_ticket(
        &self,
        tgt: &Credential,
        mut service: Principal,
        env: &mut impl Environment,
    ) -> Result<Credential> {
        let mut tgt = self.tgt_for(tgt, &service.realm, env)?;
        let mut asked = Vec::new();
        while asked.len() < REALMS_MAX && !asked.contains(&service.realm) {
            let issued = match self.ask_tgs(&tgt, &service, CANONICALIZE, env) {
                // Some KDCs do not support CANONICALIZE, and others use it to rename the service.
                Err(TicketError::Rejected { code: BAD_OPTION, .. } | TicketError::OtherService { .. }) => {
                    self.ask_tgs(&tgt, &service, Flags::default(), env)?
                }
                result => result?,
            };
            let Some(next) = granting_realm(&issued.server).filter(|_| issued.server != service) else {
                return Ok(issued);
            };
            asked.push(std::mem::replace(&mut service.realm, next.to_owned()));
            tgt = issued;
        }
        Err(TicketError::ReferralLoop { service, realms_max: REALMS_MAX })
    }

    /// Gets a TGT for the realm `target`. As in Java, each realm is asked for the target first, and then for the
    /// intermediate realms.
    fn tgt_for(&self, own: &Credential, target: &str, env: &mut impl Environment) -> Result<Credential> {
        let home = &own.client.realm;
        let between = self.config.realms_between(home, target).unwrap_or_else(|| hierarchy(home, target));
        let mut passed: Vec<String> = Vec::new();
        let mut tgt = own.clone();
        loop {
            let here = granting_realm(&tgt.server).unwrap_or(home).to_owned();
            if here == target {
                return Ok(tgt);
            }
            if passed.len() == REALMS_MAX || passed.contains(&here) {
                return Err(TicketError::TrustLoop { from: home.clone(), to: target.into(), realms_max: REALMS_MAX });
            }
            let ahead = between.iter().position(|realm| *realm == here).map_or(0, |at| at + 1);
            let mut issued = self.ask_tgs(&tgt, &ticket_granting_service(target, &here), Flags::default(), env);
            for realm in between[ahead..].iter().take(REALMS_MAX) {
                if !matches!(issued, Err(TicketError::Rejected { .. })) {
                    break;
                }
                issued = self.ask_tgs(&tgt, &ticket_granting_service(realm, &here), Flags::default(), env).or(issued);
            }
            tgt = issued?;
            passed.push(here);
        }
    }

    /// One TGS exchange with the realm of `service`. The result is for that service, or is a TGT for another realm.
    fn ask_tgs(
        &self,
        tgt: &Credential,
        service: &Principal,
        options: Flags,
        env: &mut impl Environment,
    ) -> Result<Credential> {
        let req_body = self.body(service, options, env);
        let checksum = Checksum::keyed(&tgt.key, Usage::TgsReqChecksum, &req_body.encode());
        let authenticator = tgt.authenticator(checksum, micros(env));
        let authenticator = EncryptedData::seal(&tgt.key, Usage::TgsReqAuthenticator, env.random(), &authenticator);
        let proof = ApReq { ap_options: Flags::default(), ticket: tgt.ticket.clone(), authenticator };
        let padata = Some(vec![PaData { padata_type: PA_TGS_REQ, padata_value: proof.encode() }]);
        let request = TgsReq { padata, req_body };
        let reply = env.ask(&service.realm, &request.encode())?;
        let what = format!("{} a ticket for {service}", tgt.client);
        let reply: TgsRep = decode(&reply, &service.realm, &what, env.now())?;
        let part = reply.enc_part.open(&tgt.key, Usage::TgsRep);
        let part = part.ok_or_else(|| TicketError::AlteredReply(service.clone()))?;
        let named = Principal { components: reply.cname.name_string, realm: reply.crealm };
        let issued = self.verify(&request.req_body, &tgt.client, (named, reply.ticket, part), env.now())?;
        let may_refer = options.has(CANONICALIZE) || granting_realm(service).is_some();
        let is_referral = granting_realm(&issued.server).is_some() && issued.server.realm == service.realm;
        if issued.server == *service || may_refer && is_referral {
            return Ok(issued);
        }
        Err(other_service(&issued.server, service))
    }

    fn body(&self, service: &Principal, kdc_options: Flags, env: &mut impl Environment) -> KdcReqBody {
        let name_type = if granting_realm(service).is_some() { NT_SRV_INST } else { NT_SRV_HST };
        KdcReqBody {
            kdc_options,
            cname: None,
            realm: service.realm.clone(),
            sname: Some(name(name_type, service)),
            till: UNLIMITED,
            rtime: None,
            nonce: nonce(env),
            etype: self.tgs_types.clone(),
        }
    }

    /// Validates a reply, except for its service name.
    fn verify(
        &self,
        request: &KdcReqBody,
        client: &Principal,
        (named, ticket, part): (Principal, Ticket, EncKdcRepPart),
        now: Now,
    ) -> Result<Credential> {
        let server = Principal { components: part.sname.name_string, realm: part.srealm };
        let start_ms = part.starttime.unwrap_or(part.authtime).ms();
        // A service ticket without `starttime` starts at `authtime`, which may be long ago.
        let is_new = request.cname.is_some() || part.starttime.is_some();
        let fault = if part.nonce != request.nonce {
            "belongs to another request".into()
        } else if named != *client {
            format!("is for the client {named}, and not for {client}")
        } else if is_new && start_ms.abs_diff(now.wall_ms) > self.skew_ms.saturating_add(1000) {
            format!("does not start now: {}. {}", ErrorCode::SKEW, clocks(start_ms, now))
        } else if part.endtime.ms() <= now.wall_ms || part.flags.has(INVALID) {
            "is not valid at this machine's time".into()
        } else if request.till != UNLIMITED && part.endtime > request.till {
            "lasts longer than was asked for".into()
        } else if let Some(key) = part.key.key().filter(|_| request.etype.contains(&part.key.keytype)) {
            let is_renewable = part.flags.has(RENEWABLE) && part.renew_till > Some(part.endtime);
            let end_ms = part.endtime.ms();
            return Ok(Credential { client: named, server, ticket, key, start_ms, end_ms, is_renewable });
        } else {
            format!("has a session key of {}, which was not asked for", EncryptionType::name_of(part.key.keytype))
        };
        Err(TicketError::InvalidTicket { server, fault })
    }
}

/// Decodes a reply, and converts a KRB-ERROR to an error. `what` completes "the KDC rejected …".
fn decode<T: Asn1>(reply: &[u8], realm: &str, what: &str, now: Now) -> Result<T> {
    let realm = realm.to_owned();
    let Some(error) = KrbError::decode(reply) else {
        return T::decode(reply).ok_or(TicketError::MalformedReply { realm });
    };
    let code = error.error_code;
    let hint = match code {
        ErrorCode::SKEW => format!(". {}", clocks(error.stime.ms(), now)),
        ErrorCode::S_PRINCIPAL_UNKNOWN => ". The host has to be named as in its service's principal".into(),
        ErrorCode::ETYPE_NOSUPP => ". Both principals need keys of an AES type that krb5.conf allows".into(),
        ErrorCode::PREAUTH_FAILED => ". The keytab does not have the KDC's key".into(),
        ErrorCode::PREAUTH_REQUIRED => ". Only a timestamp is supported: use kinit and useTicketCache=true".into(),
        _ => String::new(),
    };
    Err(TicketError::Rejected { realm, request: what.into(), code, hint })
}

fn clocks(kdc_ms: i64, now: Now) -> String {
    let side = if kdc_ms > now.wall_ms { "ahead of" } else { "behind" };
    format!("The KDC's clock is {} s {side} this machine's", kdc_ms.abs_diff(now.wall_ms) / 1000)
}

fn other_service(issued: &Principal, wanted: &Principal) -> TicketError {
    TicketError::OtherService { issued: issued.clone(), wanted: wanted.clone() }
}

/// The first key of a type that the KDC names in ETYPE-INFO2. Precondition: there is a key.
fn preferred<'a>(keys: &[&'a Key], error: &KrbError) -> &'a Key {
    let methods = error.e_data.as_deref().and_then(Vec::<PaData>::decode).unwrap_or_default();
    let infos = methods.iter().filter(|method| method.padata_type == PA_ETYPE_INFO2);
    let mut named = infos.filter_map(|info| Vec::<EtypeInfo2Entry>::decode(&info.padata_value)).flatten();
    let found = named.find_map(|entry| keys.iter().copied().find(|key| key.etype().number() == entry.etype));
    found.unwrap_or(keys[0])
}

fn timestamp(key: &Key, env: &mut impl Environment) -> PaData {
    let (patimestamp, micros) = Time::from_micros(micros(env));
    let time = PaEncTsEnc { patimestamp, pausec: Some(micros) };
    let sealed = EncryptedData::seal(key, Usage::AsReqTimestamp, env.random(), &time);
    PaData { padata_type: PA_ENC_TIMESTAMP, padata_value: sealed.encode() }
}

/// Returns a random nonce of 31 bits, because some KDCs read it as a signed integer.
fn nonce(env: &mut impl Environment) -> u32 {
    (u128::from_be_bytes(env.random()) >> 97) as u32
}

/// Returns the time with random microseconds, because a KDC may treat two equal timestamps as a replay.
fn micros(env: &mut impl Environment) -> i64 {
    env.now().wall_ms.saturating_mul(1000).saturating_add((nonce(env) % 1000).into())
}

/// Returns the intermediate realms in the name hierarchy (RFC 4120, section 1.2): up to the common parent, then down.
pub(crate) fn hierarchy(from: &str, to: &str) -> Vec<String> {
    fn domains(realm: &str) -> Vec<&str> {
        std::iter::once(realm).chain(realm.match_indices('.').map(|(at, _)| &realm[at + 1..])).collect()
    }
    let (up, down) = (domains(from), domains(to));
    let common = up.iter().find(|realm| down.contains(realm));
    let above_from = up.iter().filter(|realm| !down.contains(realm));
    let above_to = down.iter().filter(|realm| !up.contains(realm)).rev();
    let all = above_from.chain(common).chain(above_to);
    all.filter(|realm| ![from, to].contains(realm)).map(|realm| (*realm).to_owned()).collect()
}
