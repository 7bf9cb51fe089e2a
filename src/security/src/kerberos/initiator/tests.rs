//! The initiator's parts against a small KDC in memory, and its sockets against servers on loopback.

use super::credential::{Credential, granting_realm, name, ticket_granting_service};
use super::error::TicketError;
use super::exchanges::{Environment, hierarchy};
use super::handshake::{Handshake, HandshakeError};
use super::kdcs::{Kdcs, PREFERRED_MS, host_and_port};
use super::login::Login;
use super::renewal::Renewal;
use super::tickets::{HOSTS_MAX, Next, Tickets};
use super::{cache, dns, service_host};
use crate::kerberos::acceptor::{Acceptor, Service, Step};
use crate::kerberos::asn1::{Asn1, Flags, Time};
use crate::kerberos::config::Config;
use crate::kerberos::crypto::{EncryptionType, Key, Usage};
use crate::kerberos::errors::ErrorCode;
use crate::kerberos::keytab::{self, Keytab};
use crate::kerberos::messages::*;
use crate::kerberos::name::Principal;
use crate::kerberos::options::Options;
use crate::kerberos::replay::ReplayCache;
use ottla_base::clock::Now;
use ottla_base::rng::Rng;
use ottla_seed_runner::fuzz::{cases, mutate};
use std::collections::BTreeMap;
use std::io::{self, Read, Write};
use std::net::{IpAddr, SocketAddr, TcpListener, UdpSocket};
use std::sync::Arc;
use std::time::Duration;

const START: Now = Now { mono_ms: 1_000_000, wall_ms: 1_800_000_000_000, ahead_ms: 0 };
const LIFE_S: i64 = 1000;
const RENEWAL: Renewal = Renewal { window_factor: 0.8, jitter: 0.0, relogin_ms_min: 60_000 };
const TYPE: EncryptionType = EncryptionType::Aes128Sha256;

fn principal(text: &str) -> Principal {
    Principal::parse(text, Some("A")).unwrap()
}

fn key(version: u8) -> Key {
    Key::from_random(TYPE, [version; 32])
}

fn keytab_of(owner: &str, versions: &[u8]) -> Vec<u8> {
    let owner = principal(owner);
    let keys: Vec<_> = versions.iter().map(|version| (u32::from(*version), key(*version))).collect();
    keytab::file(&keys.iter().map(|(kvno, key)| (&owner, *kvno, TYPE.number(), key.bytes())).collect::<Vec<_>>())
}

/// A simulated environment with the KDCs of all realms and the client's files.
struct World {
    now: Now,
    rng: Rng,
    files: BTreeMap<&'static str, Vec<u8>>,
    /// The version of each principal's key.
    principals: BTreeMap<Principal, u8>,
    /// The realm to which each realm refers requests for unknown hosts.
    referrals: BTreeMap<&'static str, &'static str>,
    needs_timestamp: bool,
    is_down: bool,
    has_clock_skew: bool,
    corrupts_replies: bool,
    alter: fn(&mut EncKdcRepPart, &mut PrincipalName),
    requests: usize,
    wrong_timestamps: usize,
}

impl World {
    fn new() -> World {
        let principals = ["app", "krbtgt/A", "kafka/h"].map(|name| (principal(name), 1));
        World {
            now: START,
            rng: Rng::from_seed(1),
            files: [("keytab", keytab_of("app", &[1]))].into(),
            principals: principals.into(),
            referrals: BTreeMap::new(),
            needs_timestamp: true,
            is_down: false,
            has_clock_skew: false,
            corrupts_replies: false,
            alter: |_, _| {},
            requests: 0,
            wrong_timestamps: 0,
        }
    }

    fn add(&mut self, names: &[&str]) {
        self.principals.extend(names.iter().map(|name| (principal(name), 1)));
    }

    fn pass(&mut self, seconds: u64) {
        self.now = self.now.plus_ms(seconds * 1000);
    }

    fn key_of(&self, principal: &Principal, unknown: ErrorCode) -> Result<Key, ErrorCode> {
        self.principals.get(principal).map(|version| key(*version)).ok_or(unknown)
    }

    fn authenticate(&mut self, request: AsReq) -> Result<Vec<u8>, ErrorCode> {
        let body = &request.req_body;
        let client = Principal { components: body.cname.clone().unwrap().name_string, realm: body.realm.clone() };
        let key = self.key_of(&client, ErrorCode(6))?;
        if self.needs_timestamp {
            let sealed = EncryptedData::decode(&request.padata.ok_or(ErrorCode::PREAUTH_REQUIRED)?[0].padata_value);
            if sealed.unwrap().open::<PaEncTsEnc>(&key, Usage::AsReqTimestamp).is_none() {
                self.wrong_timestamps += 1;
                return Err(ErrorCode::PREAUTH_FAILED);
            }
            if self.has_clock_skew {
                return Err(ErrorCode::SKEW);
            }
        }
        let (cname, ticket, part) = self.issue(&client, body, None)?;
        let enc_part = EncryptedData::seal(&key, Usage::AsRep, self.random(), &part);
        Ok(AsRep { padata: None, crealm: client.realm, cname, ticket, enc_part }.encode())
    }

    fn grant(&mut self, request: TgsReq) -> Result<Vec<u8>, ErrorCode> {
        let body = &request.req_body;
        let proof = ApReq::decode(&request.padata.unwrap()[0].padata_value).unwrap();
        let own = self.key_of(&ticket_granting_service(&body.realm, &proof.ticket.realm), ErrorCode::NOT_US)?;
        let tgt: EncTicketPart = proof.ticket.enc_part.open(&own, Usage::Ticket).ok_or(ErrorCode::BAD_INTEGRITY)?;
        let key = tgt.key.key().unwrap();
        let authenticator: Authenticator = proof.authenticator.open(&key, Usage::TgsReqAuthenticator).unwrap();
        assert_eq!(authenticator.cksum.unwrap().checksum, key.checksum(Usage::TgsReqChecksum, &body.encode()));
        let client = Principal { components: tgt.cname.name_string, realm: tgt.crealm };
        let (cname, ticket, part) = self.issue(&client, body, (!body.kdc_options.has(RENEW)).then_some(tgt.endtime))?;
        let enc_part = EncryptedData::seal(&key, Usage::TgsRep, self.random(), &part);
        Ok(TgsRep { crealm: client.realm, cname, ticket, enc_part }.encode())
    }

    fn issue(
        &mut self,
        client: &Principal,
        body: &KdcReqBody,
        end: Option<Time>,
    ) -> Result<(PrincipalName, Ticket, EncKdcRepPart), ErrorCode> {
        let mut service = Principal { components: body.sname.clone().unwrap().name_string, realm: body.realm.clone() };
        let is_unknown_host = !self.principals.contains_key(&service) && granting_realm(&service).is_none();
        if let Some(next) = self.referrals.get(&*body.realm).filter(|_| is_unknown_host) {
            service = ticket_granting_service(next, &body.realm);
        }
        let own = self.key_of(&service, ErrorCode::S_PRINCIPAL_UNKNOWN)?;
        let authtime = Time(self.now.wall_ms / 1000);
        let mut cname = name(NT_PRINCIPAL, client);
        let inner = EncTicketPart {
            flags: RENEWABLE,
            key: (&key(self.random()[0])).into(),
            crealm: client.realm.clone(),
            cname: cname.clone(),
            authtime,
            starttime: None,
            endtime: end.unwrap_or(Time(authtime.0 + LIFE_S)),
        };
        let sealed = EncryptedData::seal(&own, Usage::Ticket, self.random(), &inner);
        let ticket = Ticket { realm: body.realm.clone(), sname: name(NT_SRV_INST, &service), enc_part: sealed };
        let mut part = EncKdcRepPart {
            key: inner.key,
            nonce: body.nonce,
            flags: inner.flags,
            authtime,
            starttime: Some(authtime),
            endtime: inner.endtime,
            renew_till: Some(Time(START.wall_ms / 1000 + 10 * LIFE_S)),
            srealm: body.realm.clone(),
            sname: ticket.sname.clone(),
        };
        (self.alter)(&mut part, &mut cname);
        Ok((cname, ticket, part))
    }

    /// Writes the file `cache`, with a configuration entry followed by the TGT.
    fn kinit(&mut self, version: u8, flags: Flags) {
        let exchanges = super::exchanges::Exchanges::new(Config::default()).unwrap();
        let tgt = exchanges.log_in(&principal("app"), &Keytab::parse(&keytab_of("app", &[1])).unwrap(), self).unwrap();
        let long = |number: i64| (number as u32).to_be_bytes().to_vec();
        let counted = |bytes: &[u8]| [&long(bytes.len() as i64), bytes].concat();
        let named = |name: &Principal| {
            let texts = [&name.realm].into_iter().chain(&name.components).flat_map(|text| counted(text.as_bytes()));
            [long(1), long(name.components.len() as i64), texts.collect()].concat()
        };
        let entry = |server: &Principal, ticket: &[u8]| {
            let etype = [0, TYPE as u8].repeat(if version == 3 { 2 } else { 1 });
            let times = [tgt.start_ms, 0, tgt.end_ms, 2 * tgt.end_ms].map(|ms| long(ms / 1000)).concat();
            let head = [named(&tgt.client), named(server), etype, counted(tgt.key.bytes()), times, vec![0]].concat();
            let addresses = [long(1), vec![0, 2], counted(&[127, 0, 0, 1])].concat();
            [head, long(flags.0.into()), addresses, long(0), counted(ticket), long(0)].concat()
        };
        let header = if version == 4 { vec![5, 4, 0, 4, 0, 9, 0, 0] } else { vec![5, 3] };
        let setting = entry(&Principal::new(&["krb5_ccache_conf_data", "pa_type"], "X-CACHECONF:"), b"2");
        let file = [header, named(&tgt.client), setting, entry(&tgt.server, &tgt.ticket.encode())].concat();
        self.files.insert("cache", file);
    }
}

fn error(error_code: ErrorCode) -> Vec<u8> {
    KrbError { stime: Time(1), susec: 0, error_code, e_data: None }.encode()
}

impl Environment for World {
    fn ask(&mut self, _: &str, request: &[u8]) -> Result<Vec<u8>, TicketError> {
        self.requests += 1;
        if self.is_down {
            return Err(TicketError::Unreachable { realm: "A".into(), failures: vec!["the KDC is down".into()] });
        }
        let reply = match AsReq::decode(request) {
            Some(request) => self.authenticate(request),
            None => self.grant(TgsReq::decode(request).unwrap()),
        };
        let mut reply = reply.unwrap_or_else(error);
        if self.corrupts_replies && self.rng.one_in(2) {
            mutate(&mut self.rng, &mut reply, request);
        }
        Ok(reply)
    }

    fn read(&self, path: &str) -> io::Result<Vec<u8>> {
        self.files.get(path).cloned().ok_or(io::ErrorKind::NotFound.into())
    }

    fn now(&self) -> Now {
        self.now
    }

    fn random(&mut self) -> [u8; 16] {
        std::array::from_fn(|_| self.rng.next_u64() as u8)
    }
}

fn options(krb5_conf: &str) -> Options {
    Options {
        principal: Some(principal("app")),
        is_unbound: false,
        keytab: Some("keytab".into()),
        stores_key: false,
        uses_ticket_cache: false,
        ticket_cache: None,
        renews_tgt: false,
        is_initiator: true,
        service_name: Some("kafka".into()),
        config: Config::parse(krb5_conf).unwrap(),
    }
}

fn of_cache(name: &str) -> Options {
    Options { principal: None, keytab: None, uses_ticket_cache: true, ticket_cache: Some(name.into()), ..options("") }
}

fn login(options: Options, world: &World) -> Login {
    Login::new(options, RENEWAL, 7, |path| world.read(path)).unwrap()
}

fn first_ticket(krb5_conf: &str, world: &mut World) -> Result<Credential, TicketError> {
    Ok(login(options(krb5_conf), world).service_ticket("h", world)?.0)
}

/// Gets a new ticket, and returns its expiry in seconds after `START`.
fn end_s(login: &mut Login, world: &mut World) -> Result<i64, TicketError> {
    Ok((login.service_ticket("h", world)?.0.end_ms - START.wall_ms) / 1000)
}

#[track_caller]
fn assert_fails<T: std::fmt::Debug>(result: Result<T, impl std::fmt::Display>, words: &str) {
    let why = result.unwrap_err().to_string();
    assert!(why.contains(words), "{why}");
}

/// Authenticates to the service. `corrupt` may modify each of its responses.
fn shake_hands(ticket: &Arc<Credential>, mut corrupt: impl FnMut(&mut Vec<u8>)) -> Result<(), HandshakeError> {
    let keytab = Keytab::parse(&keytab_of("kafka/h", &[1])).unwrap();
    let (skew, replays) = (Duration::from_secs(300), ReplayCache::new());
    let service = Service { name: &ticket.server, keytab: &keytab, skew, permitted: &[19], replays: &replays };
    let (mut handshake, mut acceptor) = (Handshake::new(Arc::clone(ticket)), Acceptor::default());
    let (mut response, mut client) = (Vec::new(), None);
    while let Some(token) = handshake.step(&response, START.wall_ms * 1000, crate::random)? {
        match acceptor.step(&token, &service, START.wall_ms, [0; 16]).unwrap() {
            Step::Challenge(challenge) => response = challenge,
            Step::Done(done) => client = Some(done),
        }
        corrupt(&mut response);
    }
    assert_eq!(client, Some(principal("app")));
    Ok(())
}

#[test]
fn a_keytab_gets_a_ticket_that_the_service_accepts() {
    for (needs_timestamp, requests) in [(true, 3), (false, 2)] {
        let mut world = World { needs_timestamp, ..World::new() };
        let ticket = Arc::new(first_ticket("", &mut world).unwrap());
        assert_eq!((shake_hands(&ticket, |_| {}), world.requests), (Ok(()), requests));
    }
}

#[test]
fn a_replayed_ap_rep_is_rejected() {
    let ticket = Arc::new(first_ticket("", &mut World::new()).unwrap());
    let mut responses = Vec::new();
    shake_hands(&ticket, |response| responses.push(response.clone())).unwrap();
    let mut later = Handshake::new(Arc::clone(&ticket));
    later.step(&[], START.wall_ms * 1000 + 1, crate::random).unwrap();
    assert_fails(later.step(&responses[0], 0, crate::random), "belongs to another login");
    assert_fails(later.step(&[], 0, crate::random), "has already ended");
    assert_fails(shake_hands(&ticket, Vec::clear), "has not proved that it is kafka/h@A");
}

#[test]
fn a_reply_that_does_not_match_the_request_is_rejected() {
    let faults: [(fn(&mut EncKdcRepPart, &mut PrincipalName), &str); 9] = [
        (|part, _| part.nonce += 1, "belongs to another request"),
        (|_, client| client.name_string[0] = "other".into(), "is for the client other@A"),
        (|part, _| part.srealm = "B".into(), "is for krbtgt/A@B, and not for krbtgt/A@A"),
        (|part, _| part.sname.name_string[1].make_ascii_uppercase(), "is for kafka/H@A, and not for kafka/h@A"),
        (|part, _| part.starttime = Some(Time(part.authtime.0 + 400)), "clock is 400 s ahead of this machine's"),
        (|part, _| part.endtime = part.authtime, "is not valid"),
        (|part, _| part.flags = INVALID, "is not valid"),
        (|part, _| part.endtime.0 += 1, "lasts longer"),
        (|part, _| part.key.keytype = 23, "arcfour-hmac"),
    ];
    for (alter, words) in faults {
        assert_fails(
            first_ticket("[libdefaults]\nticket_lifetime = 1000", &mut World { alter, ..World::new() }),
            words,
        );
    }
}

#[test]
fn kdc_errors_are_reported() {
    for (removed, words) in [("app", "Client not found in Kerberos database (6)"), ("kafka/h", "Server not found")] {
        let mut world = World::new();
        world.principals.remove(&principal(removed));
        assert_fails(first_ticket("", &mut world), words);
    }
    let other_type = "[libdefaults]\ndefault_tkt_enctypes = aes256-cts";
    assert_fails(first_ticket(other_type, &mut World::new()), "no key of app@A has a type that krb5.conf allows");
}

#[test]
fn an_outage_a_wrong_key_and_an_unknown_principal_are_distinct_errors() {
    let outage = first_ticket("", &mut World { is_down: true, ..World::new() }).unwrap_err();
    assert!(matches!(outage, TicketError::Unreachable { .. }) && !outage.is_wrong_key());
    for needs_timestamp in [true, false] {
        let mut world = World { needs_timestamp, ..World::new() };
        world.principals.insert(principal("app"), 2);
        assert!(first_ticket("", &mut world).unwrap_err().is_wrong_key());
        world.principals.clear();
        assert_eq!(first_ticket("", &mut world).unwrap_err().code(), Some(ErrorCode(6)));
    }
}

#[test]
fn acceptor_only_options_are_rejected_immediately() {
    let acceptor = Options { is_initiator: false, ..options("") };
    let rejected = Login::new(acceptor, RENEWAL, 7, |path| World::new().read(path));
    assert_fails(rejected.map(drop).map_err(|error| error.0), "isInitiator=false allows no login");
}

#[test]
fn keytab_entries_are_tried_newest_first_until_three_are_rejected() {
    // A case has each entry's version and key, whether the login succeeds, and the rejected keys. The KDC has key 1.
    let cases: [(&[(u32, u8)], bool, usize); 7] = [
        (&[(1, 9), (1, 1)], true, 0),
        (&[(1, 1), (1, 9)], true, 1),
        (&[(2, 2), (1, 1)], true, 1),
        (&[(1, 1), (2, 2), (3, 3)], true, 2),
        (&[(1, 1), (2, 9), (2, 9), (3, 9)], true, 1),
        (&[(5, 5), (6, 6), (7, 7), (8, 8), (1, 1)], true, 2),
        (&[(1, 1), (2, 2), (3, 3), (4, 4), (5, 5)], false, 3),
    ];
    let app = principal("app");
    for (entries, succeeds, rejected) in cases {
        let keys = Vec::from_iter(entries.iter().map(|(kvno, byte)| (*kvno, key(*byte))));
        let records = Vec::from_iter(keys.iter().map(|(kvno, key)| (&app, *kvno, TYPE.number(), key.bytes())));
        let mut world = World::new();
        world.files.insert("keytab", keytab::file(&records));
        let result = first_ticket("", &mut world);
        assert_eq!((result.is_ok(), world.wrong_timestamps), (succeeds, rejected), "{entries:?}");
        if !succeeds {
            assert_fails(result, "(key version 5)");
        }

        // Without pre-authentication, one AS exchange is enough to try every key.
        let mut world = World { needs_timestamp: false, requests: 0, ..world };
        assert_eq!((first_ticket("", &mut world).is_ok(), world.requests), (true, 2), "{entries:?}");
    }
}

#[test]
fn a_rejected_key_delays_the_retry_even_if_the_next_key_fails_for_another_reason() {
    let mut world = World { has_clock_skew: true, ..World::new() };
    world.files.insert("keytab", keytab_of("app", &[1, 2]));
    let mut login = login(options(""), &world);
    for _ in 0..3600 {
        assert_eq!(end_s(&mut login, &mut world).unwrap_err().code(), Some(ErrorCode::SKEW));
        world.pass(1);
    }
    assert_eq!(world.wrong_timestamps, 7);
}

#[test]
fn an_appended_key_is_tried_even_if_another_principal_follows_with_an_outdated_key() {
    let (app, alias) = (principal("app"), principal("alias"));
    let entries = [(&app, 5), (&app, 6), (&app, 7), (&app, 1), (&alias, 7)];
    let keys = entries.map(|(owner, version)| (owner, u32::from(version), key(version)));
    let records = keys.each_ref().map(|(owner, kvno, key)| (*owner, *kvno, TYPE.number(), key.bytes()));
    let mut world = World::new();
    world.files.insert("keytab", keytab::file(&records));
    assert_eq!((first_ticket("", &mut world).is_ok(), world.wrong_timestamps), (true, 2));
}

#[test]
fn keys_of_one_password_form_one_set_in_order_of_preference() {
    let app = principal("app");
    let keys = [(17, [1; 16]), (19, [2; 16]), (17, [3; 16]), (19, [4; 16]), (23, [5; 16])];
    let records = keys.each_ref().map(|(etype, key)| (&app, 1, *etype, &key[..]));
    let keytab = Keytab::parse(&keytab::file(&records)).unwrap();
    let sets = super::key_sets::key_sets(&keytab, &app, &[17, 19]);
    let first_bytes = sets.iter().map(|set| Vec::from_iter(set.keys.iter().map(|key| key.bytes()[0])));
    assert_eq!(Vec::from_iter(first_bytes), [[3, 4], [1, 2]]);
}

#[test]
fn a_wrong_key_is_retried_with_backoff_until_the_keytab_changes() {
    let mut world = World::new();
    world.principals.insert(principal("app"), 2);
    let mut login = login(options(""), &world);
    for _ in 0..3600 {
        assert_fails(end_s(&mut login, &mut world), "Pre-authentication information was invalid (24)");
        world.pass(1);
    }
    assert_eq!(world.wrong_timestamps, 7);
    world.files.insert("keytab", keytab_of("app", &[1, 2]));
    world.pass(10);
    assert_eq!(end_s(&mut login, &mut world), Ok(3610 + LIFE_S));
}

#[test]
fn a_tgt_is_refreshed_at_its_window_and_kept_while_refreshes_fail() {
    let mut world = World::new();
    let mut login = login(options(""), &world);
    assert_eq!(end_s(&mut login, &mut world), Ok(1000));
    world.pass(700);
    assert_eq!(login.service_ticket("h", &mut world).unwrap().1, START.wall_ms + 800_000);
    world.pass(100);
    assert_eq!(end_s(&mut login, &mut world), Ok(1800));
    world.files.clear();
    world.pass(900);
    assert_eq!(end_s(&mut login, &mut world), Ok(1800));
    world.pass(100);
    assert_fails(end_s(&mut login, &mut world), "the keytab keytab cannot be read");
}

#[test]
fn a_tgt_survives_a_kdc_outage_but_not_a_krbtgt_key_change() {
    let mut world = World::new();
    let mut login = login(options(""), &world);
    end_s(&mut login, &mut world).unwrap();
    world.pass(10);
    world.is_down = true;
    assert_fails(end_s(&mut login, &mut world), "is down");
    world.is_down = false;
    assert_eq!(end_s(&mut login, &mut world), Ok(1000));
    world.principals.insert(principal("krbtgt/A"), 2);
    assert_fails(end_s(&mut login, &mut world), "(31)");
    assert_eq!(end_s(&mut login, &mut world), Ok(1010));
}

#[test]
fn other_realms_are_reached_by_trusts_paths_and_referrals() {
    let mapped = "[domain_realm]\nh = C\n";
    let with_path = &format!("{mapped}[capaths]\nA = {{\nC = B\n}}");
    let cases: [(&str, &[&str], &[(&'static str, &'static str)], Result<(), &str>); 5] = [
        (mapped, &["krbtgt/C@A"], &[], Ok(())),
        (with_path, &["krbtgt/B@A", "krbtgt/C@B"], &[], Ok(())),
        (mapped, &["krbtgt/B@A", "krbtgt/C@B"], &[], Err("a ticket for krbtgt/C@A: Server not found")),
        ("", &["krbtgt/B@A", "krbtgt/C@B"], &[("A", "B"), ("B", "C")], Ok(())),
        ("", &["krbtgt/B@A", "krbtgt/A@B"], &[("A", "B"), ("B", "A")], Err("form a loop")),
    ];
    for (krb5_conf, trusts, referrals, expected) in cases {
        let mut world = World { referrals: referrals.iter().copied().collect(), ..World::new() };
        world.principals.remove(&principal("kafka/h"));
        world.add(&["kafka/h@C"]);
        world.add(trusts);
        let ticket = first_ticket(krb5_conf, &mut world);
        match expected {
            Ok(()) => assert_eq!(ticket.unwrap().server, principal("kafka/h@C")),
            Err(words) => assert_fails(ticket, words),
        }
    }
    assert_eq!(hierarchy("A.EU.CORP", "B.US.CORP"), ["EU.CORP", "CORP", "US.CORP"]);
    assert_eq!(hierarchy("CORP", "B.US.CORP"), ["US.CORP"]);
}

#[test]
fn a_cache_is_read_again_after_kinit() {
    for version in [3, 4] {
        let mut world = World::new();
        let mut login = login(of_cache("FILE:cache"), &world);
        assert_fails(end_s(&mut login, &mut world), "the ticket cache cache cannot be read");
        world.pass(1);
        world.kinit(version, Flags::default());
        assert_eq!(end_s(&mut login, &mut world), Ok(1001));
        world.pass(1000);
        assert_fails(end_s(&mut login, &mut world), "has expired (run kinit)");
        world.pass(1);
        world.kinit(version, Flags::default());
        assert_eq!(end_s(&mut login, &mut world), Ok(2002));
    }
}

#[test]
fn a_renewable_tgt_of_a_cache_is_renewed_in_memory() {
    let mut world = World::new();
    world.kinit(4, RENEWABLE);
    world.pass(600);
    let mut early = login(Options { renews_tgt: true, ..of_cache("cache") }, &world);
    assert_eq!(end_s(&mut early, &mut world), Ok(1600));
    let mut login = login(of_cache("cache"), &world);
    assert_eq!(end_s(&mut login, &mut world), Ok(1000));
    world.pass(200);
    assert_eq!(end_s(&mut login, &mut world), Ok(1800));
    world.pass(800);
    assert_eq!(end_s(&mut login, &mut world), Ok(2600));
}

#[test]
fn an_unusable_cache_falls_back_to_the_keytab_or_is_reported() {
    let mut world = World::new();
    world.kinit(4, Flags::default());
    let mut of_other = login(Options { principal: Some(principal("other")), ..of_cache("cache") }, &world);
    assert_fails(end_s(&mut of_other, &mut world), "belongs to app@A, not to other@A");
    let both = Options { uses_ticket_cache: true, ticket_cache: Some("KCM:".into()), ..options("") };
    assert_eq!(end_s(&mut login(both, &world), &mut world), Ok(1000));
    let rejected = Login::new(of_cache("KEYRING:persistent:7"), RENEWAL, 7, |path| world.read(path));
    assert_fails(
        rejected.map(drop).map_err(|error| error.0),
        "only FILE is supported. Set KRB5CCNAME=FILE:/tmp/krb5cc_7",
    );
    assert_eq!(cache::path("FILE:%{TEMP}/a:b_%{uid}", 7).unwrap(), "/tmp/a:b_7");
}

#[test]
fn a_ticket_is_replaced_at_its_window_but_not_sooner_than_the_minimum() {
    let ticket = first_ticket("", &mut World::new()).unwrap();
    for (renewal, now_s, expected_s) in [
        (RENEWAL, 0, 800),
        (Renewal { jitter: 0.1, ..RENEWAL }, 0, 850),
        (Renewal { window_factor: 0.0, ..RENEWAL }, 0, 60),
        (Renewal { window_factor: 7.0, ..RENEWAL }, 0, 1000),
        (Renewal { relogin_ms_min: i64::MAX, ..RENEWAL }, 0, 800),
        (RENEWAL, 900, 980),
    ] {
        let at_ms = renewal.refresh_at_ms(&ticket, START.wall_ms + now_s * 1000, 128);
        assert_eq!((at_ms - START.wall_ms + 500) / 1000, expected_s, "{renewal:?}");
    }
}

/// Simulates `seconds` of the background thread, and returns the number of fetches.
fn fetches(tickets: &mut Tickets, world: &mut World, seconds: u64, mut log_in: impl FnMut(&mut Tickets, Now)) -> usize {
    let mut login = login(options(""), world);
    let mut count = 0;
    for _ in 0..seconds {
        log_in(tickets, world.now);
        while let Next::Fetch(host) = tickets.next(world.now) {
            tickets.store(&host, login.service_ticket(&host, world), world.now);
            count += 1;
        }
        world.pass(1);
    }
    count
}

#[test]
fn logins_share_a_ticket_that_remains_usable_during_an_outage() {
    let (mut tickets, mut world) = (Tickets::default(), World::new());
    assert!((0..100).all(|_| tickets.ticket("h", START).is_none()));
    assert_fails(tickets.ticket("h", START.plus_ms(20_000)).unwrap(), "no KDC responded within 20 s");
    assert_eq!(fetches(&mut tickets, &mut world, 801, |_, _| {}), 2);
    world.is_down = true;
    let count =
        fetches(&mut tickets, &mut world, 999, |tickets, now| assert!(tickets.ticket("h", now).unwrap().is_ok()));
    assert!((20..30).contains(&count), "{count}");
    assert_fails(tickets.ticket("h", world.now).unwrap(), "is down");
    fetches(&mut tickets, &mut world, 60, |_, _| {});
    assert_eq!(tickets.next(world.now), Next::Wait(Duration::MAX));
}

#[test]
fn a_rejected_ticket_is_replaced_with_backoff() {
    let (mut tickets, mut world) = (Tickets::default(), World::new());
    tickets.ticket("h", START);
    fetches(&mut tickets, &mut world, 1, |_, _| {});
    tickets.accepted("h");
    let mut outdated = 0;
    let count = fetches(&mut tickets, &mut world, 100, |tickets, now| {
        let ticket = tickets.ticket("h", now).unwrap().unwrap();
        outdated += usize::from(tickets.rejected("h", &ticket));
    });
    assert!(outdated == 1 && (10..20).contains(&count), "{outdated} {count}");
}

#[test]
fn the_least_recently_used_host_is_evicted() {
    let mut tickets = Tickets::default();
    for number in 0..=HOSTS_MAX {
        tickets.ticket(&format!("{number:05}"), START.plus_ms(number as u64));
    }
    assert_eq!(tickets.next(START), Next::Fetch("00001".into()));
}

#[test]
fn host_names_are_canonicalized_as_in_java() {
    let address: IpAddr = [192, 0, 2, 1].into();
    for (host, canonicalizes, reverse, expected) in [
        ("Kafka1", true, "kafka1.Example.org", "kafka1.example.org"),
        ("kafka1", false, "kafka1.example.org", "kafka1"),
        ("alias.", true, "kafka1.example.org", "alias"),
        ("192.0.2.1", false, "kafka1.example.org", "kafka1.example.org"),
        ("192.0.2.2", true, "kafka1.example.org", "192.0.2.2"),
    ] {
        assert_eq!(service_host(host, canonicalizes, |_| Some(reverse.into()), |_| vec![address]), expected);
    }
    for (kdc, host, port) in [("k", "k", 88), ("tcp/k:1", "k", 1), ("[::1]:2", "::1", 2), ("[::1]", "::1", 88)] {
        assert_eq!(host_and_port(kdc), Some((host.into(), port)));
    }
    assert_eq!(host_and_port("fd00::1:2"), Some(("fd00::1:2".into(), 88)));
    assert_eq!([host_and_port("https://k:443/KdcProxy"), host_and_port("https://k")], [None, None]);
}

/// Starts a server that responds to one request over UDP, and then to one over TCP.
fn serve(over_udp: fn(&[u8]) -> Vec<u8>, prefix: usize, over_tcp: fn(&[u8]) -> Vec<u8>) -> SocketAddr {
    let bind = || {
        let tcp = TcpListener::bind("127.0.0.1:0").unwrap();
        Some((UdpSocket::bind(tcp.local_addr().unwrap()).ok()?, tcp))
    };
    let (udp, tcp) = (0..100).find_map(|_| bind()).unwrap();
    let address = tcp.local_addr().unwrap();
    std::thread::spawn(move || {
        let mut request = [0; 512];
        let (len, client) = udp.recv_from(&mut request).unwrap();
        udp.send_to(&over_udp(&request[..len]), client).unwrap();
        let mut stream = tcp.accept().unwrap().0;
        stream.read_exact(&mut request[..prefix + len]).unwrap();
        let reply = over_tcp(&request[prefix..prefix + len]);
        stream.write_all(&[&(reply.len() as u64).to_be_bytes()[8 - prefix..], &reply].concat()).unwrap();
    });
    address
}

/// KDC settings with which no request is sent twice, however slow the machine is.
const LONG_TIMEOUT: &str = "max_retries = 1\nkdc_timeout = 120s";

fn kdcs(settings: &str, addresses: &[SocketAddr]) -> Kdcs {
    let listed: String = addresses.iter().map(|address| format!("kdc = {address}\n")).collect();
    let text = format!("[libdefaults]\ndns_lookup_kdc = false\n{settings}\n[realms]\nA = {{\n{listed}}}");
    Kdcs::new(Config::parse(&text).unwrap()).unwrap()
}

#[test]
fn a_request_fails_over_to_the_next_kdc_and_to_tcp() {
    let unavailable = serve(|_| error(ErrorCode::SVC_UNAVAILABLE), 4, |_| error(ErrorCode::SVC_UNAVAILABLE));
    let echo = serve(|_| error(ErrorCode::RESPONSE_TOO_BIG), 4, <[u8]>::to_vec);
    let no_kdc = serve(|_| b"what?".to_vec(), 4, |_| Vec::new());
    let request = error(ErrorCode::SKEW);
    assert_eq!(kdcs(LONG_TIMEOUT, &[unavailable, no_kdc, echo]).ask("A", &request, || 0).unwrap(), request);

    let silent = TcpListener::bind("127.0.0.1:0").unwrap();
    let address = silent.local_addr().unwrap();
    let mut hasty = kdcs("kdc_timeout = 10\nudp_preference_limit = 1", &[address]);
    assert_fails(hasty.ask("A", b"request", || 0), &format!("no KDC of A can be reached ({address}: "));
    assert_fails(hasty.ask("B", b"request", || 0), "dns_lookup_kdc is off. Name one with kdc =");
}

#[test]
fn a_fallback_kdc_is_preferred_only_temporarily() {
    let responding = |codes: Vec<ErrorCode>| {
        let listener = TcpListener::bind("127.0.0.1:0").unwrap();
        let address = listener.local_addr().unwrap();
        std::thread::spawn(move || {
            for reply in codes.into_iter().map(error) {
                let mut stream = listener.accept().unwrap().0;
                stream.read_exact(&mut [0; 4 + 7]).unwrap();
                stream.write_all(&[&(reply.len() as u32).to_be_bytes()[..], &reply].concat()).unwrap();
            }
        });
        address
    };
    let (current, outdated) = (ErrorCode::PREAUTH_REQUIRED, ErrorCode::PREAUTH_FAILED);
    let addresses = [responding(vec![ErrorCode::SVC_UNAVAILABLE, current]), responding(vec![outdated; 3])];
    let mut kdcs = kdcs(&format!("{LONG_TIMEOUT}\nudp_preference_limit = 1"), &addresses);
    let replies = [0, PREFERRED_MS - 1, PREFERRED_MS].map(|mono_ms| kdcs.ask("A", b"request", || mono_ms).unwrap());
    assert_eq!(replies, [outdated, outdated, current].map(error));
}

/// Two SRV records, whose targets end with a pointer to the realm in the question.
fn srv_response(query: &[u8]) -> Vec<u8> {
    let record = |priority: u8, host: u8| {
        [0xc0, 12, 0, 33, 0, 1, 0, 0, 0, 9, 0, 10, 0, priority, 0, 0, 0, 88, 1, host, 0xc0, 27]
    };
    [&query[..2], &[0x81, 0x80, 0, 1, 0, 2, 0, 0, 0, 0], &query[12..], &record(1, b'b'), &record(0, b'a')].concat()
}

#[test]
fn kdcs_are_found_by_srv_records() {
    let server = serve(|query| [&query[..2], &[0x83, 0x80], &query[4..]].concat(), 2, srv_response);
    let found = dns::kdcs("A.TEST", &[server], Duration::from_secs(120));
    assert_eq!(found, [("a.A.TEST".into(), 88), ("b.A.TEST".into(), 88)]);
    assert!(dns::query("a..b").is_none());
}

#[test]
fn fuzz_dns_responses() {
    let mut query = dns::query("_kerberos._udp.A.TEST").unwrap();
    query.metadata.id = 258;
    cases("SRV records", 5_000, |rng| {
        let mut response = srv_response(&query.to_vec().unwrap());
        mutate(rng, &mut response, &[0xc0, 39, 0xc0, 12, 63]);
        let found = dns::targets(&query, &response).unwrap_or_default();
        // A name has up to 255 bytes, and an escaped byte takes four characters.
        assert!(found.iter().all(|(host, _)| (1..=4 * 255).contains(&host.len())));
    });
}

#[test]
fn fuzz_ticket_caches() {
    let files = [3, 4].map(|version| {
        let mut world = World::new();
        world.kinit(version, RENEWABLE);
        world.read("cache").unwrap()
    });
    cases("ticket caches", 5_000, |rng| {
        let mut file = files[usize::from(rng.one_in(2))].clone();
        mutate(rng, &mut file, &files[0]);
        if let Ok(tgt) = cache::tgt(&file) {
            assert!(RENEWAL.refresh_at_ms(&tgt, START.wall_ms, 0) > START.wall_ms);
        }
    });
}

#[test]
fn fuzz_replies_of_kdcs() {
    cases("replies of KDCs", 500, |rng| {
        let mut world = World { rng: rng.fork(), corrupts_replies: true, ..World::new() };
        if let Ok(ticket) = first_ticket("", &mut world) {
            assert_eq!((ticket.client, ticket.server), (principal("app"), principal("kafka/h")));
        }
        assert!(world.requests <= 4);
    });
}

#[test]
fn fuzz_service_responses() {
    let ticket = Arc::new(first_ticket("", &mut World::new()).unwrap());
    cases("answers of services", 500, |rng| {
        // The helper panics if the client completes a login that the service has not completed.
        let _ = shake_hands(&ticket, |response| {
            if rng.one_in(2) {
                mutate(rng, response, &[5, 4, 7, 0xff, 0x60, 0x7e]);
            }
        });
    });
}
