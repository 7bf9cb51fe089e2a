//! Tests that load stores and run handshakes in memory.
//!
//! OpenSSL has written the files in `stores/`. Each PKCS12 file has a test-only key, and its self-signed certificate.

use super::*;
use crate::keys::keys;
use crate::tls::der::Der;
use crate::tls::{Client, Server, explained, pem, server_name};
use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use ottla_config::SecurityProtocol;
use rustls::{ClientConnection, Connection, ServerConnection};
use tempfile::NamedTempFile;

const REQUIRED: (&str, &str) = ("ssl.client.auth", "required");
const REQUESTED: (&str, &str) = ("ssl.client.auth", "requested");
const ANY_HOST: (&str, &str) = ("ssl.endpoint.identification.algorithm", "");

struct Stores {
    keys: NamedTempFile,
    trust: NamedTempFile,
}

impl Stores {
    fn of_bytes(keys: &[u8], trust: &[u8]) -> Stores {
        let file = |bytes| {
            let file = NamedTempFile::new().unwrap();
            std::fs::write(&file, bytes).unwrap();
            file
        };
        Stores { keys: file(keys), trust: file(trust) }
    }

    /// Builds a key store and a trust store. Each pair in `own` is a key's certificate template and its issuer.
    fn new(own: &[(&Plan, &Plan)], trusted: &[CertificateDer<'static>]) -> Stores {
        let keys = own.iter().zip(1..).flat_map(|((plan, issuer), id)| {
            [bag("1", plan.key.clone(), id), certificate_bag(&plan.signed_by(issuer), id)].concat()
        });
        Stores::of_bytes(
            &pkcs12(keys.collect()),
            &pkcs12(trusted.iter().flat_map(|der| certificate_bag(der, 0)).collect()),
        )
    }

    fn keys(&self, more: &[(&str, &str)]) -> crate::Keys {
        let own = [("ssl.keystore.location", &self.keys), ("ssl.truststore.location", &self.trust)];
        keys(
            &[&own.map(|(key, file)| (key, file.path().to_str().unwrap()))[..], &[("ssl.keystore.password", "")], more]
                .concat(),
        )
    }

    fn server(&self, more: &[(&str, &str)]) -> Result<Server, String> {
        Server::new(&self.keys(more), SecurityProtocol::Ssl).map_err(|error| error.to_string())
    }

    fn client(&self, more: &[(&str, &str)]) -> Client {
        Client::new(&self.keys(more)).unwrap()
    }
}

/// Builds a PKCS #12 store without encryption or a MAC.
fn pkcs12(bags: Vec<u8>) -> Vec<u8> {
    let data =
        |content: Vec<u8>| sequence(&[oid("1.2.840.113549.1.7.1"), write(CONTEXT, &[&write(OCTETS, &[&content])])]);
    sequence(&[number(INTEGER, 3), data(sequence(&[data(sequence(&[bags]))]))])
}

fn bag(kind: &str, value: Vec<u8>, id: u8) -> Vec<u8> {
    let key_id = sequence(&[oid("1.2.840.113549.1.9.21"), write(SET, &[&number(OCTETS, id)])]);
    sequence(&[oid(&format!("1.2.840.113549.1.12.10.1.{kind}")), write(CONTEXT, &[&value]), write(SET, &[&key_id])])
}

fn certificate_bag(der: &[u8], id: u8) -> Vec<u8> {
    bag("3", sequence(&[oid("1.2.840.113549.1.9.22.1"), write(CONTEXT, &[&write(OCTETS, &[der])])]), id)
}

fn pass(from: &mut Connection, to: &mut Connection) -> Result<(), rustls::Error> {
    let mut bytes = Vec::new();
    while from.wants_write() {
        from.write_tls(&mut bytes).unwrap();
    }
    let mut rest = &bytes[..];
    while !rest.is_empty() {
        to.read_tls(&mut rest).unwrap();
        to.process_new_packets()?;
    }
    Ok(())
}

/// Runs a handshake, and returns the client's user name or the error of either side.
fn shake(server: &Server, client: &Client) -> String {
    let mut accepting: Connection = ServerConnection::new(server.config()).unwrap().into();
    let mut connecting: Connection =
        ClientConnection::new(client.config(), server_name("localhost").unwrap()).unwrap().into();
    let rounds = (0..3)
        .try_for_each(|_| pass(&mut connecting, &mut accepting).and_then(|()| pass(&mut accepting, &mut connecting)));
    match (rounds, accepting.peer_certificates()) {
        (Err(why), _) => why.to_string(),
        _ if accepting.is_handshaking() => "unfinished".into(),
        (_, Some([own, ..])) => server.user_of(own).unwrap(),
        _ => "ANONYMOUS".into(),
    }
}

#[test]
fn a_node_serves_with_one_key_and_connects_with_another() {
    let root = authority("CN=root");
    let (serving, connecting) = (leaf("CN=localhost").purpose(SERVER_AUTH), leaf("CN=node").purpose(CLIENT_AUTH));
    let expired = Plan { years: (2020, 2021), ..leaf("CN=old") };
    let unusable = Plan { stated_key: Some(rsa_key(1024)), ..leaf("CN=short") };
    for own in [[&unusable, &expired, &serving, &connecting], [&connecting, &expired, &serving, &unusable]] {
        let stores = Stores::new(&own.map(|plan| (plan, &root)), &[root.self_signed()]);
        let (server, client) = (stores.server(&[REQUIRED]).unwrap(), stores.client(&[]));
        server.check_meets(&client).unwrap();
        assert_eq!(shake(&server, &client), "CN=node");
    }
    let stores = Stores::new(&[(&serving, &root)], &[root.self_signed()]);
    let rejection = stores.server(&[REQUIRED]).unwrap().check_meets(&stores.client(&[])).unwrap_err();
    assert!(rejection.to_string().contains("is missing clientAuth"), "{rejection}");
    let rejection = Stores::new(&[(&unusable, &root)], &[]).server(&[]).unwrap_err();
    assert!(rejection.contains("RSA with 1024 bits"), "{rejection}");
}

#[test]
fn a_client_sends_the_key_whose_authority_is_named_or_none() {
    let (root, other, own, foreign) = (authority("CN=root"), authority("CN=other"), leaf("CN=own"), leaf("CN=foreign"));
    let trusted = [root.self_signed()];
    let node = Stores::new(&[(&leaf("CN=localhost"), &root)], &trusted);
    let both = Stores::new(&[(&foreign, &other), (&own, &root)], &trusted).client(&[]);
    assert_eq!(shake(&node.server(&[REQUIRED]).unwrap(), &both), "CN=own");
    let stranger = Stores::new(&[(&foreign, &other)], &trusted).client(&[]);
    assert_eq!(shake(&node.server(&[REQUESTED]).unwrap(), &stranger), "ANONYMOUS");
    assert_eq!(shake(&node.server(&[REQUIRED]).unwrap(), &stranger), "peer sent no certificates");
    assert!(node.server(&[REQUESTED]).unwrap().check_meets(&stranger).is_ok());
    assert!(node.server(&[REQUIRED]).unwrap().check_meets(&stranger).is_err());
}

#[test]
fn the_common_name_cannot_bypass_name_constraints() {
    let hosts = sequence(&[write(CONTEXT, &[&sequence(&[write(DNS_NAME, &[b"team.example"])])])]);
    let team = authority("CN=team").critical(NAME_CONSTRAINTS, hosts);
    let stores = Stores::new(&[(&leaf("CN=localhost"), &team)], &[team.self_signed()]);
    let server = stores.server(&[]).unwrap();
    assert!(
        shake(&server, &stores.client(&[])).contains("outside the name constraints of the certificate \"CN=team\"")
    );
    assert_eq!(shake(&server, &stores.client(&[ANY_HOST])), "ANONYMOUS");
}

#[test]
fn a_trust_store_may_have_more_subjects_than_a_handshake_can_name() {
    let root = authority("CN=root");
    let pinned = (0..80).map(|at| leaf(&format!("CN={at:01000}")).self_signed());
    let text: String = pinned.chain([root.self_signed()]).map(|der| section("CERTIFICATE", &der)).collect();
    let stores = Stores::new(&[(&leaf("CN=localhost"), &root)], &[]);
    let utf16 = format!("\u{feff}{text}").encode_utf16().flat_map(u16::to_le_bytes).collect();
    for file in [text.into_bytes(), utf16] {
        std::fs::write(&stores.trust, file).unwrap();
        let pem = ("ssl.truststore.type", "PEM");
        assert_eq!(shake(&stores.server(&[REQUIRED, pem]).unwrap(), &stores.client(&[pem])), "CN=localhost");
    }
}

fn section(label: &str, bytes: &[u8]) -> String {
    format!("-----BEGIN {label}-----\n{}\n-----END {label}-----\n", STANDARD.encode(bytes))
}

#[test]
fn a_trusted_certificate_is_used_unless_it_is_rejected_for_tls() {
    let [plain, trusted, rejected] = ["CN=a", "CN=b", "CN=c"].map(|subject| authority(subject).self_signed());
    let labelled = |der: &[u8], tag| {
        section("TRUSTED CERTIFICATE", &[der, &sequence(&[write(tag, &[&oid(CLIENT_AUTH)])])].concat())
    };
    let text = section("CERTIFICATE", &plain) + &labelled(&trusted, SEQUENCE) + &labelled(&rejected, CONTEXT);
    assert_eq!(pem::read(&text, None).unwrap().trusted, [plain, trusted]);
}

#[test]
fn stores_with_rare_keys_or_old_ciphers_or_the_empty_password_open() {
    for (bytes, password) in [
        (&include_bytes!("stores/empty-password.p12")[..], ""),
        (&include_bytes!("stores/null-password.p12")[..], ""),
        (&include_bytes!("stores/p-521.p12")[..], "secret"),
        (&include_bytes!("stores/rsa-2560-exponent-3-sha224.p12")[..], "secret"),
        (&include_bytes!("stores/rc4.p12")[..], "secret"),
        (&include_bytes!("stores/md5-des.p12")[..], "secret"),
    ] {
        let stores = Stores::of_bytes(bytes, bytes);
        let with = |password| [REQUIRED, ("ssl.keystore.password", password), ("ssl.truststore.password", password)];
        assert_eq!(shake(&stores.server(&with(password)).unwrap(), &stores.client(&with(password))), "CN=localhost");
        assert!(stores.server(&with("wrong")).unwrap_err().contains("the password of the store is wrong"));
        let wrong_for_key = stores.server(&[&with(password)[..], &[("ssl.key.password", "wrong")]].concat());
        assert!(wrong_for_key.unwrap_err().contains("the password of the key"));
    }
}

#[test]
fn an_ec_key_from_keytool_may_omit_its_public_point() {
    let (root, own) = (authority("CN=root"), leaf("CN=localhost"));
    let mut info = Der(&own.key).enter(SEQUENCE).unwrap();
    let head = [info.next().unwrap().raw, info.next().unwrap().raw].concat();
    let inner = info.enter(OCTETS).unwrap().enter(SEQUENCE).unwrap();
    let scalar = sequence(&inner.take(2).map(|field| field.raw.to_vec()).collect::<Vec<_>>());
    let key = sequence(&[head, write(OCTETS, &[&scalar])]);
    assert!(key.len() < own.key.len());
    let bags = [bag("1", key, 1), certificate_bag(&own.signed_by(&root), 1)].concat();
    let stores = Stores::of_bytes(&pkcs12(bags), &pkcs12(certificate_bag(&root.self_signed(), 0)));
    assert_eq!(shake(&stores.server(&[REQUIRED]).unwrap(), &stores.client(&[])), "CN=localhost");
}

#[test]
fn a_trust_store_may_be_empty_or_locked_where_no_certificate_is_asked_for() {
    let locked = include_bytes!("stores/rc4.p12");
    let password = ("ssl.keystore.password", "secret");
    for trust in [&locked[..], &pkcs12(Vec::new())] {
        let stores = Stores::of_bytes(locked, trust);
        stores.server(&[password]).unwrap();
        assert!(stores.server(&[password, REQUESTED]).unwrap_err().contains("it has no certificate"));
    }
    assert!(Stores::of_bytes(locked, b"garbage").server(&[password]).unwrap_err().contains("corrupt"));
}

#[test]
fn an_empty_setting_does_not_make_a_listener_trust_the_system_cas() {
    let root = authority("CN=root");
    let stores = Stores::new(&[(&leaf("CN=localhost"), &root)], &[root.self_signed()]);
    let (no_file, no_text) = (("ssl.truststore.location", ""), ("ssl.truststore.certificates", " \n"));
    assert!(stores.server(&[REQUESTED, no_file]).unwrap_err().contains("ssl.truststore.location is empty"));
    assert!(stores.server(&[REQUIRED, no_file, no_text]).unwrap_err().contains("ssl.truststore.certificates is empty"));
    stores.server(&[no_file, no_text]).unwrap();
    assert_eq!(shake(&stores.server(&[REQUIRED, no_text]).unwrap(), &stores.client(&[])), "CN=localhost");
}

#[test]
fn a_numeric_host_name_is_rejected_with_an_explanation() {
    assert!(server_name("kafka.1").unwrap_err().to_string().contains("only digits"));
    let root = authority("CN=root");
    let stores = Stores::new(&[(&leaf("CN=localhost"), &root)], &[root.self_signed()]);
    let mut hello = Vec::new();
    ClientConnection::new(stores.client(&[]).config(), server_name("kafka.x").unwrap())
        .unwrap()
        .write_tls(&mut hello)
        .unwrap();
    let at = hello.windows(7).position(|name| name == b"kafka.x").unwrap();
    hello[at + 6] = b'1';
    let mut accepting = ServerConnection::new(stores.server(&[]).unwrap().config()).unwrap();
    accepting.read_tls(&mut &hello[..]).unwrap();
    let rejection = std::io::Error::other(accepting.process_new_packets().unwrap_err());
    assert!(explained(rejection).to_string().contains("only digits"));
}

/// Returns a client that offers only P-521 for the key exchange.
fn p521_client(stores: &Stores, version: &'static rustls::SupportedProtocolVersion) -> Client {
    let client = stores.client(&[]);
    let mut provider = crate::tls::cryptography();
    provider.kx_groups.retain(|group| group.name() == rustls::NamedGroup::secp521r1);
    let builder = rustls::ClientConfig::builder_with_provider(provider.into()).with_protocol_versions(&[version]);
    let builder = builder.unwrap().dangerous().with_custom_certificate_verifier(client.servers.clone());
    Client { config: builder.with_no_client_auth().into(), ..client }
}

#[test]
fn a_client_may_offer_only_p521() {
    let root = authority("CN=root");
    let stores = Stores::new(&[(&leaf("CN=localhost"), &root)], &[root.self_signed()]);
    for version in rustls::ALL_VERSIONS {
        assert_eq!(shake(&stores.server(&[]).unwrap(), &p521_client(&stores, version)), "ANONYMOUS");
    }
}

#[test]
fn the_error_for_a_client_with_only_x448_lists_the_supported_groups() {
    let root = authority("CN=root");
    let stores = Stores::new(&[(&leaf("CN=localhost"), &root)], &[root.self_signed()]);
    let config = p521_client(&stores, &rustls::version::TLS13).config();
    let mut hello = Vec::new();
    ClientConnection::new(config, server_name("localhost").unwrap()).unwrap().write_tls(&mut hello).unwrap();
    // Replace secp521r1 (25) with x448 (30) in the supported_groups extension.
    let at = hello.windows(8).position(|extension| extension == [0, 10, 0, 4, 0, 2, 0, 25]).unwrap();
    hello[at + 7] = 30;
    let mut accepting = ServerConnection::new(stores.server(&[]).unwrap().config()).unwrap();
    accepting.read_tls(&mut &hello[..]).unwrap();
    let error = explained(std::io::Error::other(accepting.process_new_packets().unwrap_err())).to_string();
    assert!(error.contains("Enable x25519, secp256r1, secp384r1 or secp521r1"), "{error}");
}
