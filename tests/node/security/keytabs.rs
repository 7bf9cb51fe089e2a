//! A listener with GSSAPI, as far as it can be shown without a KDC. The suite `kerberos` has one.

use super::stored::alter;
use super::*;
use std::path::Path;

const JAAS: &str = "listener.name.login.gssapi.sasl.jaas.config";
const AES128: u8 = 17;
const RC4: u8 = 23;

/// The JAAS options of `kafka@R`, with a new keytab that has one key.
fn login(dir: &Path, name: &str, etype: u8) -> String {
    let entry = [b"\0\x01\0\x01R\0\x05kafka\0\0\0\x01\0\0\0\0\x01\0", &[etype, 0, 16][..], &[7; 16]].concat();
    let path = dir.join(format!("{name}-{etype}"));
    std::fs::write(&path, [&[5, 2, 0, 0, 0, entry.len() as u8], &entry[..]].concat()).unwrap();
    let options = format!("useKeyTab=true storeKey=true keyTab=\"{}\" principal=\"{name}@R\"", path.display());
    format!("com.sun.security.auth.module.Krb5LoginModule required {options};")
}

#[test]
fn a_client_learns_nothing_of_a_keytab() {
    let dir = tempfile::tempdir().unwrap();
    let config = dir.path().join("krb5.conf");
    std::fs::write(&config, "[libdefaults]\ndefault_realm = R\n").unwrap();
    let settings = [
        "listeners=PLAINTEXT://127.0.0.1:0,CONTROLLER://127.0.0.1:0,LOGIN://127.0.0.1:0",
        "listener.security.protocol.map=PLAINTEXT:PLAINTEXT,CONTROLLER:PLAINTEXT,LOGIN:SASL_PLAINTEXT",
        &format!("{JAAS}={}", login(dir.path(), "kafka", AES128)),
    ];
    let mut options = Broker::options(dir.path(), &settings);
    options.environment.push(("KRB5_CONFIG".into(), config.display().to_string()));
    let broker = Broker::of(options);

    for (name, etype) in [("kafka", RC4), ("other", AES128)] {
        let (_, message) = alter(&mut broker.connect(), &[(JAAS, &login(dir.path(), name, etype))]);
        assert!(message.contains(&format!("has no AES key for {name}@R for configuration")), "{message}");
    }

    let mut client = Client::connect(broker.node().unwrap().addresses_of("LOGIN")[0]);
    assert_eq!(handshake(&mut client, "GSSAPI", 1).mechanisms, [s("GSSAPI")]);
    assert_eq!(
        authenticate(&mut client, "no token").error_message.unwrap().as_str(),
        "Authentication failed during authentication due to invalid credentials with SASL mechanism GSSAPI"
    );
    assert!(client.is_closed());
}
