//! Tests of the acceptor with valid and invalid tickets, which are built without a KDC.

use super::*;
use crate::kerberos::asn1::{Asn1, Time, write_fields};
use crate::kerberos::keytab;
use crate::kerberos::messages::{Checksum, MUTUAL_REQUIRED};
use crate::kerberos::mint::Mint;
use ottla_seed_runner::fuzz::{cases, index, mutate};

const NOW: i64 = 1_800_000_000;
const NOW_MS: i64 = NOW * 1000;

fn mint() -> Mint {
    Mint::new("alice/laptop@R", "kafka/host@R", EncryptionType::Aes256Sha1, NOW_MS)
}

fn changed(change: impl FnOnce(&mut Mint)) -> Mint {
    let mut mint = mint();
    change(&mut mint);
    mint
}

fn alice() -> Principal {
    Principal::new(&["alice", "laptop"], "R")
}

struct Node {
    name: Principal,
    keytab: Keytab,
    permitted: Vec<i32>,
    replays: ReplayCache,
    now_ms: i64,
}

impl Node {
    fn new(mint: &Mint) -> Node {
        let keytab = Keytab::parse(&mint.keytab()).unwrap();
        let permitted = vec![17, 18, 19, 20];
        Node { name: mint.service.clone(), keytab, permitted, replays: ReplayCache::new(), now_ms: NOW_MS }
    }

    fn step(&self, acceptor: &mut Acceptor, token: &[u8]) -> Result<Step, Rejection> {
        let Node { name, keytab, permitted, replays, now_ms } = self;
        let service = Service { name, keytab, skew: Duration::from_secs(300), permitted, replays };
        acceptor.step(token, &service, *now_ms, [9; 16])
    }

    fn challenge(&self, acceptor: &mut Acceptor, token: &[u8]) -> Vec<u8> {
        match self.step(acceptor, token).unwrap() {
            Step::Challenge(challenge) => challenge,
            Step::Done(client) => panic!("{client:?} is let in early"),
        }
    }

    fn exchange(&self, tokens: &[&[u8]]) -> Result<Principal, Rejection> {
        let mut acceptor = Acceptor::default();
        for token in tokens {
            if let Step::Done(client) = self.step(&mut acceptor, token)? {
                return Ok(client);
            }
        }
        Err(Rejection::new("the client has stopped"))
    }

    fn login(&self, mint: &Mint) -> Result<Principal, Rejection> {
        self.exchange(&[&mint.first_token(), &mint.last_token()])
    }
}

#[track_caller]
fn assert_final(outcome: Result<Principal, Rejection>, why: &str) {
    let rejection = outcome.unwrap_err();
    assert!(rejection.why.contains(why) && !rejection.is_retriable, "{rejection:?}");
}

#[track_caller]
fn assert_retriable(outcome: Result<Principal, Rejection>, why: &str) {
    let rejection = outcome.unwrap_err();
    assert!(rejection.why.contains(why) && rejection.is_retriable, "{rejection:?}");
}

fn login(change: impl FnOnce(&mut Mint)) -> Result<Principal, Rejection> {
    Node::new(&mint()).login(&changed(change))
}

#[test]
fn each_type_logs_in_with_and_without_mutual_authentication_and_subkey() {
    for etype in EncryptionType::ALL {
        for (is_mutual, has_subkey) in [(false, false), (false, true), (true, false), (true, true)] {
            let mut mint = Mint::new("alice/laptop@R", "kafka/host@R", etype, NOW_MS + 123);
            mint.authenticator.cksum = Some(gss::checksum(if is_mutual { gss::MUTUAL } else { 0 } | gss::SEQUENCE));
            mint.authenticator.subkey.take_if(|_| !has_subkey);
            let (node, mut acceptor) = (Node::new(&mint), Acceptor::default());
            let mut challenge = node.challenge(&mut acceptor, &mint.first_token());
            if is_mutual {
                let reply: ApRep = gss::unframe(TokenId::ApRep, &challenge).unwrap();
                let part: EncApRepPart = reply.enc_part.open(&mint.session_key, Usage::ApRep).unwrap();
                assert_eq!((part.ctime, part.cusec), (Time(NOW), 123_000));
                assert_eq!(part.seq_number, mint.context().peer_sequence);
                challenge = node.challenge(&mut acceptor, &[]);
            }
            assert_eq!(mint.context().unwrap(&challenge).unwrap(), [1, 0, 0, 0]);
            let done = node.step(&mut acceptor, &mint.last_token());
            assert!(matches!(done, Ok(Step::Done(client)) if client == alice()));
            assert!(node.step(&mut acceptor, &mint.last_token()).is_err());
        }
    }
}

#[test]
fn times_may_be_off_by_the_skew_and_no_more() {
    assert!(login(|mint| mint.ticket.endtime = Time(NOW - 300)).is_ok());
    assert_final(
        login(|mint| mint.ticket.endtime = Time(NOW - 301)),
        "Ticket expired (32): the ticket of alice/laptop@R",
    );
    assert!(login(|mint| mint.ticket.starttime = Some(Time(NOW + 300))).is_ok());
    assert!(login(|mint| mint.ticket.starttime = None).is_ok());
    assert_final(login(|mint| mint.ticket.starttime = Some(Time(NOW + 301))), "Ticket not yet valid (33)");
    assert_final(login(|mint| mint.ticket.flags = INVALID), "Ticket not yet valid (33)");
    for sign in [-1, 1] {
        assert!(login(|mint| mint.authenticator.ctime = Time(NOW + sign * 300)).is_ok());
        assert_final(login(|mint| mint.authenticator.ctime = Time(NOW + sign * 301)), "Clock skew too great (37)");
    }
}

#[test]
fn a_ticket_for_another_service_or_realm_is_rejected_even_if_the_keytab_has_its_key() {
    for other in ["HTTP/host@R", "kafka/other@R", "kafka/host@S", "kafka@R", r"kafka\/host@R"] {
        let service_key = Key::from_random(EncryptionType::Aes256Sha1, [8; 32]);
        let mint = Mint { service: Principal::parse(other, None).unwrap(), service_key, ..mint() };
        let mut node = Node::new(&self::mint());
        node.keytab.entries.extend(Keytab::parse(&mint.keytab()).unwrap().entries);
        assert_final(node.login(&mint), &format!("it is for {other}, and this service is kafka/host@R"));
    }
    let mut long = Mint::new("alice@R", "kafka/host@R", EncryptionType::Aes128Sha1, NOW_MS);
    long.service.realm = "\n".repeat(100_000);
    let rejection = Node::new(&mint()).login(&long).unwrap_err();
    assert!(rejection.why.len() < 500 && !rejection.why.contains('\n'));
}

#[test]
fn a_ticket_for_an_alias_with_the_same_key_is_accepted() {
    for alias in ["kafka/HOST@R", "KAFKA/host@r", "kafka/balancer@R"] {
        assert_eq!(login(|mint| mint.service = Principal::parse(alias, None).unwrap()), Ok(alice()), "{alias}");
    }
}

#[test]
fn a_name_with_too_many_components_is_rejected() {
    assert_final(
        login(|mint| mint.service.components = vec![String::new(); 257]),
        "is not a GSS-framed Kerberos 5 AP-REQ",
    );
}

#[test]
fn a_ticket_encrypted_with_another_services_key_is_rejected() {
    let other = changed(|mint| mint.service_key = Key::from_random(EncryptionType::Aes256Sha1, [8; 32]));
    let mut node = Node::new(&mint());
    let http = Principal::new(&["HTTP", "host"], "R");
    node.keytab.entries.push(Entry { principal: http, kvno: 1, etype: 18, key: Some(other.service_key.clone()) });
    assert_final(node.login(&other), "Integrity check on decrypted field failed (31)");
}

#[test]
fn the_authenticator_names_the_tickets_client() {
    assert_final(login(|mint| mint.authenticator.cname.name_string[0] = "admin".into()), "don't match (36)");
    assert_final(login(|mint| mint.authenticator.crealm = "S".into()), "don't match (36)");
    assert_eq!(login(|mint| mint.authenticator.cname.name_type = 0), Ok(alice()));
    let stolen = login(|mint| mint.session_key = Key::from_random(EncryptionType::Aes256Sha1, [8; 32]));
    assert_final(stolen, "the authenticator does not match the ticket of alice/laptop@R");
}

#[test]
fn all_keys_of_the_tickets_version_and_a_bounded_number_of_others_are_tried() {
    let name = mint().service;
    let keys = Vec::from_iter((1..=20).map(|byte| [byte; 32]));
    let entries = Vec::from_iter(keys.iter().map(|key| (&name, 1, 18, &key[..])));
    let keytab = Keytab::parse(&keytab::file(&entries)).unwrap();
    let accepted = |kvno| {
        Vec::from_iter((1..=20).filter(|byte| {
            let service_key = Key::from_random(EncryptionType::Aes256Sha1, [*byte; 32]);
            Node { keytab: keytab.clone(), ..Node::new(&mint()) }.login(&Mint { kvno, service_key, ..mint() }).is_ok()
        }))
    };
    assert_eq!(accepted(1), Vec::from_iter(1..=20));
    assert_eq!(accepted(2), Vec::from_iter(5..=20));
}

#[test]
fn a_key_is_found_under_a_wrong_version_number() {
    let name = mint().service;
    let keytab = Keytab::parse(&keytab::file(&[(&name, 1, 18, &[1; 32]), (&name, 2, 18, &[6; 32])])).unwrap();
    let login = |kvno, key| {
        let service_key = Key::from_random(EncryptionType::Aes256Sha1, [key; 32]);
        Node { keytab: keytab.clone(), ..Node::new(&mint()) }.login(&Mint { kvno, service_key, ..mint() })
    };
    for (kvno, key) in [(1, 1), (2, 6), (0, 1), (0, 6), (0x8001_0002, 6), (2, 1), (3, 1)] {
        assert_eq!(login(kvno, key), Ok(alice()), "{kvno}");
    }
    assert_final(login(2, 7), "the KDC has another key of version 2");
    assert_final(login(3, 7), "the ticket needs version 3 for kafka/host@R; the keytab's newest is 2");
}

#[test]
fn errors_name_unsupported_missing_and_forbidden_encryption_types() {
    let mut request = mint().request();
    request.ticket.enc_part.etype = 23;
    let old = Node::new(&mint()).exchange(&[&gss::frame(TokenId::ApReq, &request)]);
    assert_final(old, "the ticket uses arcfour-hmac (RC4); only the types with AES are supported");
    assert_final(login(|mint| mint.ticket.key.keytype = 16), "the session key uses des3-cbc-sha1");
    let subkey = |keytype| Some(EncryptionKey { keytype, keyvalue: vec![0; 8] });
    assert_final(login(|mint| mint.authenticator.subkey = subkey(3)), "the subkey uses des-cbc-md5");
    assert_final(login(|mint| mint.authenticator.subkey = subkey(17)), "the subkey has the wrong length");
    let absent = login(|mint| mint.service_key = Key::from_random(EncryptionType::Aes128Sha256, [1; 32]));
    assert_final(absent, "the keytab has no key of aes128-cts-hmac-sha256-128");
    let forbidden = Node { permitted: vec![20], ..Node::new(&mint()) }.login(&mint());
    assert_final(forbidden, "aes256-cts-hmac-sha1-96, which is not in permitted_enctypes");
}

#[test]
fn the_gss_checksum_is_required_and_may_carry_bindings_and_delegation() {
    let with = |cksumtype, checksum: &[u8]| {
        login(|mint| mint.authenticator.cksum = Some(Checksum { cksumtype, checksum: checksum.to_vec() }))
    };
    let delegating = [&[16, 0, 0, 0][..], &[7; 16], &[1, 0, 0, 0], &[1, 0, 2, 0, 9, 9]].concat();
    assert_eq!(with(0x8003, &delegating), Ok(alice()));
    assert_final(with(0x8003, &delegating[..23]), "(50)");
    assert_final(with(16, &delegating), "(50)");
    assert_final(login(|mint| mint.authenticator.cksum = None), "(50)");
}

#[test]
fn a_replay_is_rejected_throughout_the_skew_window() {
    let early = changed(|mint| mint.authenticator.ctime = Time(NOW + 300));
    let mut node = Node { replays: ReplayCache::with_capacity(4), ..Node::new(&early) };
    assert_eq!(node.login(&early), Ok(alice()));
    let mut disguised = early.request();
    disguised.ap_options = MUTUAL_REQUIRED;
    disguised.ticket.sname.name_type = 3;
    disguised.ticket.enc_part.kvno = None;
    disguised.authenticator.kvno = Some(5);
    assert_final(node.exchange(&[&gss::frame(TokenId::ApReq, &disguised)]), "Request is a replay (34)");
    node.now_ms += 600_000;
    assert_final(node.login(&early), "Request is a replay (34)");
    node.now_ms += 1;
    assert_final(node.login(&early), "Clock skew too great (37)");

    // The next login evicts the first from the replay cache. Then the clock is set back.
    assert!(node.login(&changed(|mint| mint.authenticator.ctime = Time(NOW + 600))).is_ok());
    node.now_ms = NOW_MS;
    assert_retriable(node.login(&early), "too old to be checked against the replay cache");
}

#[test]
fn logins_in_the_same_microsecond_succeed_until_the_clients_cache_share_is_full() {
    let node = Node { replays: ReplayCache::with_capacity(4), ..Node::new(&mint()) };
    let nth = |sequence| changed(|mint| mint.authenticator.seq_number = Some(sequence));
    assert!(node.login(&nth(1)).is_ok() && node.login(&nth(2)).is_ok());
    assert_retriable(node.login(&nth(3)), "the replay cache is too full to accept more logins of alice/laptop@R");
    assert!(node.login(&Mint::new("bob@R", "kafka/host@R", EncryptionType::Aes256Sha1, NOW_MS)).is_ok());
}

#[test]
fn the_last_token_proves_the_key_and_chooses_no_security_layer() {
    let response = |mint: &Mint, token: Vec<u8>| Node::new(mint).exchange(&[&mint.first_token(), &token]);
    let (mint, context) = (mint(), mint().context());
    assert_eq!(response(&mint, context.wrap(b"\x01\x01\0\0admin@R")), Ok(alice()));
    for wrong in [&[2, 0, 0, 0][..], &[4, 1, 0, 0], &[1, 0, 0], &[]] {
        assert_final(response(&mint, context.wrap(wrong)), "only qop=auth is supported");
    }
    assert_final(response(&mint, Vec::new()), "not a Wrap token");
    let other_key = Context { key: mint.session_key.clone(), ..context.clone() };
    assert_final(response(&mint, other_key.wrap(&[1, 0, 0, 0])), "made with another key");

    let from_zero = Context { own_sequence: 0, ..context }.wrap(&[1, 0, 0, 0]);
    assert_final(response(&mint, from_zero.clone()), "out of sequence");
    let sarama = changed(|mint| mint.authenticator.cksum = Some(gss::checksum(gss::INTEGRITY)));
    assert_eq!(response(&sarama, from_zero), Ok(alice()));

    let mutual = changed(|mint| mint.authenticator.cksum = Some(gss::checksum(gss::MUTUAL)));
    assert_final(response(&mutual, mutual.last_token()), "the response to the AP-REP is not empty");
}

#[test]
fn a_ticket_with_a_large_pac_and_addresses_passes() {
    let mint = mint();
    let EncTicketPart { flags, key, crealm, cname, authtime, endtime, .. } = &mint.ticket;
    let pair =
        |number: i32, bytes: Vec<u8>| write_fields(&[], vec![(0, Some(number.encode())), (1, Some(bytes.encode()))]);
    let list = |item: Vec<u8>| crate::kerberos::asn1::write(der::Tag::Sequence, &item);
    let fields = [
        (0, flags.encode()),
        (1, key.encode()),
        (2, crealm.encode()),
        (3, cname.encode()),
        (4, pair(1, Vec::new())),
        (5, authtime.encode()),
        (7, endtime.encode()),
        (9, list(pair(2, vec![192, 0, 2, 1]))),
        (10, list(pair(1, list(pair(128, vec![7; 64 << 10]))))),
    ];
    let plain = write_fields(&[3], fields.map(|(tag, value)| (tag, Some(value))).to_vec());
    let mut request = mint.request();
    request.ticket.enc_part.cipher = mint.service_key.encrypt(Usage::Ticket, [4; 16], &plain);
    assert_eq!(Node::new(&mint).exchange(&[&gss::frame(TokenId::ApReq, &request), &mint.last_token()]), Ok(alice()));
}

#[test]
fn modified_ciphertext_is_rejected_and_modified_plaintext_does_not_hide_a_replay() {
    for etype in [EncryptionType::Aes128Sha1, EncryptionType::Aes256Sha384] {
        let mint = Mint::new("alice/laptop@R", "kafka/host@R", etype, NOW_MS);
        let (first, last, request) = (mint.first_token(), mint.last_token(), mint.request());
        let encrypted = [&request.ticket.enc_part.cipher, &request.authenticator.cipher].map(|cipher| {
            let start = first.windows(cipher.len()).position(|window| window == cipher).unwrap();
            start..start + cipher.len()
        });
        for at in 0..first.len() {
            let mut altered = first.clone();
            altered[at] ^= 1 << (at % 8);
            let node = Node::new(&mint);
            match node.exchange(&[&altered, &last]) {
                Ok(client) => {
                    assert!(client == alice() && !encrypted.iter().any(|range| range.contains(&at)), "{at}");
                    assert_final(node.login(&mint), "Request is a replay (34)");
                }
                Err(rejection) => assert!(!rejection.is_retriable && node.login(&mint).is_ok(), "{at}: {rejection:?}"),
            }
        }
    }
}

#[test]
fn fuzz_tokens_from_the_network() {
    let mint = changed(|mint| mint.authenticator.cksum = Some(gss::checksum(gss::MUTUAL | gss::SEQUENCE)));
    let good = [mint.first_token(), Vec::new(), mint.last_token()];
    cases("Kerberos tokens", 1_500, |rng| {
        let mut tokens = good.clone();
        let at = [0, 0, 0, 1, 2][index(rng, 5)];
        mutate(rng, &mut tokens[at], &good[0]);
        let outcome = Node::new(&mint).exchange(&tokens.each_ref().map(Vec::as_slice));
        assert!(outcome.ok().is_none_or(|client| client == alice()));
    });
}

/// A client has the session key, so it can put any bytes into its authenticator.
#[test]
fn fuzz_what_is_encrypted() {
    let mint = mint();
    let good = [mint.ticket.encode(), mint.authenticator.encode()];
    let (request, last) = (mint.request(), mint.last_token());
    cases("tickets and authenticators", 1_500, |rng| {
        let at = index(rng, 2);
        let (mut plain, mut request) = (good[at].clone(), request.clone());
        mutate(rng, &mut plain, &good[1 - at]);
        match at {
            0 => request.ticket.enc_part.cipher = mint.service_key.encrypt(Usage::Ticket, [4; 16], &plain),
            _ => request.authenticator.cipher = mint.session_key.encrypt(Usage::ApReqAuthenticator, [5; 16], &plain),
        }
        let outcome = Node::new(&mint).exchange(&[&gss::frame(TokenId::ApReq, &request), &last]);
        assert!(outcome.ok().is_none_or(|client| client == alice()));
    });
}
