//! Tests of the client against the server, including inputs that other implementations have wrongly accepted.

mod malformed;

use super::jwt::Jwt;
use super::*;
use crate::JavaOptions;
use crate::keys::keys;
use aws_lc_rs::signature::{ECDSA_P256_SHA256_FIXED_SIGNING, EcdsaKeyPair, KeyPair};
use base64::Engine;
use base64::engine::general_purpose::URL_SAFE_NO_PAD;
use ottla_seed_runner::fuzz::{cases, index, mutate};
use serde_json::{Value, json};
use std::sync::LazyLock;

pub(super) const NOW_MS: i64 = 1_000_000_000_000;
const SCRAM: &str = "SCRAM-SHA-256";

/// The user `a,l=ice` and the token `t1`, both with the password `secret`.
pub(super) struct Known;

static SECRET: LazyLock<Credential> = LazyLock::new(|| Credential::of_password(ScramMechanism::Sha256, "secret"));

impl Accounts for Known {
    fn user(&self, _: ScramMechanism, name: &str) -> Option<Credential> {
        (name == "a,l=ice").then(|| SECRET.clone())
    }

    fn token(&self, _: ScramMechanism, id: &str) -> Option<Token> {
        (id == "t1").then(|| Token { credential: SECRET.clone(), owner: "bob".into(), expiry_ms: NOW_MS + 5 })
    }
}

fn module(mechanism: &str, options: &str) -> String {
    let class = match mechanism {
        "PLAIN" => "plain.Plain",
        SCRAM => "scram.Scram",
        _ => "oauthbearer.OAuthBearer",
    };
    format!("org.apache.kafka.common.security.{class}LoginModule required {options};")
}

fn listener(mechanism: &str, more: &[(&str, &str)]) -> Keys {
    let key = format!("listener.name.x.{}.sasl.jaas.config", mechanism.to_lowercase());
    let jaas = module(mechanism, "user_alice=secret");
    keys(&[&[("sasl.enabled.mechanisms", mechanism), (&key, &jaas)], more].concat()).of_listener("X")
}

fn exchange(mechanism: &str) -> Exchange {
    Server::new(&listener(mechanism, &[])).unwrap().begin(mechanism).unwrap()
}

/// Runs a login. `change` gets each client message with its index, and may modify it before the server sees it.
fn log_in(
    mechanism: &str,
    options: &str,
    mut change: impl FnMut(usize, String) -> String,
) -> std::result::Result<Identity, LoginFailure> {
    let client = keys(&[("sasl.mechanism", mechanism), ("sasl.jaas.config", &module(mechanism, options))]);
    let (mut attempt, mut exchange) = (Client::new(&client, "sasl.mechanism").unwrap().begin(), exchange(mechanism));
    let mut response = Vec::new();
    for number in 0..2 {
        let message = String::from_utf8(attempt.step(&response, NOW_MS).unwrap().unwrap()).unwrap();
        match exchange.step(change(number, message).as_bytes(), &Known, NOW_MS)? {
            Step::Challenge(challenge) => response = challenge,
            Step::Done(last, identity) => {
                assert_eq!(attempt.step(&last, NOW_MS), Ok(None));
                return Ok(identity);
            }
        }
    }
    panic!("the login did not finish within two messages");
}

const ALICE: &str = "username='a,l=ice' password=secret";

#[test]
fn only_the_correct_secret_authenticates_a_user() {
    for (mechanism, options, user) in [
        ("PLAIN", "username=alice password=secret", Some("alice")),
        ("PLAIN", "username=alice password=secre", None),
        ("PLAIN", "username=bob password=secret", None),
        (SCRAM, ALICE, Some("a,l=ice")),
        (SCRAM, "username='a,l=ice' password=other", None),
        (SCRAM, "username=nobody password=secret", None),
        (SCRAM, "username=t1 password=secret tokenauth=true", Some("bob")),
        (SCRAM, "username=t1 password=secret", None),
        (SCRAM, "username='a,l=ice' password=secret tokenauth=true", None),
        ("OAUTHBEARER", "unsecuredLoginStringClaim_sub=carol", Some("carol")),
        ("OAUTHBEARER", "unsecuredLoginStringClaim_sub=carol unsecuredLoginLifetimeSeconds=0", None),
    ] {
        let identity = log_in(mechanism, options, |_, message| message).ok();
        assert_eq!(identity.as_ref().map(|identity| &*identity.user), user, "{mechanism} {options}");
    }
}

/// The credential of the user `alice`, if she exists.
struct Alice(Option<Credential>);

impl Accounts for Alice {
    fn user(&self, _: ScramMechanism, name: &str) -> Option<Credential> {
        self.0.clone().filter(|_| name == "alice")
    }

    fn token(&self, _: ScramMechanism, _: &str) -> Option<Token> {
        None
    }
}

#[test]
fn only_a_password_that_has_matched_the_current_credential_is_recognized() {
    let server = Server::new(&listener(SCRAM, &[])).unwrap();
    let alice = Alice(Some(SECRET.clone()));
    assert!(!server.recognizes("alice", "secret", &alice));
    assert!(server.has_password("alice", "secret", &alice));
    assert!(server.recognizes("alice", "secret", &alice));

    let other_key = Credential { stored_key: vec![0; 32], ..SECRET.clone() };
    let other_salt = Credential { salt: vec![0; SECRET.salt.len()], ..SECRET.clone() };
    let other_iterations = Credential { iterations: 1, ..SECRET.clone() };
    for (case, user, password, credential) in [
        ("wrong password", "alice", "other", Some(SECRET.clone())),
        ("other user", "bob", "secret", Some(SECRET.clone())),
        ("deleted", "alice", "secret", None),
        ("other key", "alice", "secret", Some(other_key)),
        ("other salt", "alice", "secret", Some(other_salt)),
        ("other iterations", "alice", "secret", Some(other_iterations)),
    ] {
        let accounts = Alice(credential);
        assert!(!server.has_password(user, password, &accounts), "{case}");
        assert!(!server.recognizes(user, password, &accounts), "{case}");
    }
}

#[test]
fn an_authorization_id_of_another_user_is_rejected() {
    let returned = |result: std::result::Result<Identity, LoginFailure>| matches!(result, Err(LoginFailure::Reported(why)) if why.contains("authorization id"));
    assert!(returned(log_in("PLAIN", "username=alice password=secret", |_, message| format!("admin{message}"))));
    assert!(returned(log_in(SCRAM, ALICE, |_, message| message.replace("n,,", "n,a=admin,"))));
    assert!(returned(
        log_in("OAUTHBEARER", "unsecuredLoginStringClaim_sub=carol", |_, message| message.replace("n,,", "n,a=admin,"))
    ));
    assert!(log_in("PLAIN", "username=alice password=secret", |_, message| message + "\0").is_err());
}

#[test]
fn a_truncated_replayed_or_channel_bound_scram_exchange_fails() {
    let mut heard = Vec::new();
    let listen = |_, message: String| {
        heard.push(message.clone());
        message
    };
    log_in(SCRAM, ALICE, listen).unwrap();
    let mut replayed = exchange(SCRAM);
    assert!(replayed.step(heard[0].as_bytes(), &Known, NOW_MS).is_ok());
    assert!(replayed.step(heard[1].as_bytes(), &Known, NOW_MS).is_err());
    assert!(replayed.step(heard[0].as_bytes(), &Known, NOW_MS).is_err(), "there is no second try");
    assert!(exchange(SCRAM).step(heard[1].as_bytes(), &Known, NOW_MS).is_err());
    for cut in [1, 4, 44, 47] {
        assert!(log_in(SCRAM, ALICE, |number, message| message[..message.len() - number * cut].to_owned()).is_err());
    }
    for binding in ["y,,", "p=tls-unique,,"] {
        assert!(log_in(SCRAM, ALICE, |_, message| message.replace("n,,", binding)).is_err());
    }
}

#[test]
fn a_proof_that_is_right_for_another_nonce_fails() {
    let hash = ScramMechanism::Sha256;
    for (nonce, is_accepted) in
        [("own{}", true), ("ownown{}", false), ("ownx{}", false), ("own{}x", false), ("own", false)]
    {
        let (mut exchange, bare) = (exchange(SCRAM), scram::first_bare("a,l=ice", "own", false));
        let Ok(Step::Challenge(challenge)) = exchange.step(format!("n,,{bare}").as_bytes(), &Known, NOW_MS) else {
            panic!()
        };
        let challenge = String::from_utf8(challenge).unwrap();
        let head = format!("c=biws,r={}", nonce.replace("{}", &challenge["r=own".len()..challenge.find(',').unwrap()]));
        let signature = hash.hmac(&SECRET.stored_key, &[format!("{bare},{challenge},{head}").as_bytes()]);
        let key = hash.hmac(&hash.salted_password("secret", &SECRET.salt, SECRET.iterations), &[b"Client Key"]);
        let proof: Vec<u8> = key.iter().zip(signature).map(|(key, signature)| key ^ signature).collect();
        let last = format!("{head},p={}", base64::engine::general_purpose::STANDARD.encode(proof));
        assert_eq!(exchange.step(last.as_bytes(), &Known, NOW_MS).is_ok(), is_accepted, "{nonce}");
    }
}

#[test]
fn a_signed_token_needs_its_key_its_audience_its_issuer_and_its_time() {
    let (random, encode) = (aws_lc_rs::rand::SystemRandom::new(), |bytes: &[u8]| URL_SAFE_NO_PAD.encode(bytes));
    let [ours, foreign] = [(); 2].map(|()| {
        let key = EcdsaKeyPair::generate_pkcs8(&ECDSA_P256_SHA256_FIXED_SIGNING, &random).unwrap();
        EcdsaKeyPair::from_pkcs8(&ECDSA_P256_SHA256_FIXED_SIGNING, key.as_ref()).unwrap()
    });
    let (x, y) = ours.public_key().as_ref()[1..].split_at(32);
    let file = tempfile::NamedTempFile::new().unwrap();
    std::fs::write(&file, json!({"keys": [{"kty": "EC", "kid": "k", "x": encode(x), "y": encode(y)}]}).to_string())
        .unwrap();
    let url = format!("file://{}", file.path().display());
    let set = [
        ("sasl.oauthbearer.jwks.endpoint.url", &*url),
        (
            "sasl.server.callback.handler.class",
            "org.apache.kafka.common.security.oauthbearer.OAuthBearerValidatorCallbackHandler",
        ),
        ("sasl.oauthbearer.expected.audience", "other,kafka"),
        ("sasl.oauthbearer.expected.issuer", "idp"),
    ];
    for (count, why) in
        [(1, "no token would be checked"), (2, "expected.audience"), (3, "expected.issuer"), (4, "allowed.urls")]
    {
        assert!(Server::new(&listener("OAUTHBEARER", &set[..count])).unwrap_err().0.contains(why), "{why}");
    }
    let mut keys = listener("OAUTHBEARER", &set);
    keys.java = JavaOptions::of(|_| Some(format!("-Xmx1g -Dorg.apache.kafka.sasl.oauthbearer.allowed.urls=a,{url}")));
    let server = Server::new(&keys).unwrap();
    let is_accepted = |key: &EcdsaKeyPair, field: &str, value: Value| {
        let now_s = NOW_MS / 1000;
        let mut all = json!({"alg": "ES256", "kid": "k", "sub": "carol", "aud": ["kafka"], "iss": "idp", "iat": now_s - 60, "exp": now_s + 9});
        all[field] = value;
        let signed = format!("{0}.{0}", encode(all.to_string().as_bytes()));
        let signature = if all["alg"] == "none" {
            String::new()
        } else {
            encode(key.sign(&random, signed.as_bytes()).unwrap().as_ref())
        };
        let token = format!("{signed}.{signature}");
        assert!(Jwt::parse(&token).is_some());
        let step = server.begin("OAUTHBEARER").unwrap().step(
            format!("n,,\x01auth=Bearer {token}\x01\x01").as_bytes(),
            &Known,
            NOW_MS,
        );
        matches!(step, Ok(Step::Done(_, identity)) if identity.user == "carol")
    };
    assert!(is_accepted(&ours, "aud", json!("kafka")) && is_accepted(&ours, "exp", json!(NOW_MS / 1000 - 29)));
    assert!(!is_accepted(&foreign, "aud", json!("kafka")));
    for (field, value) in [
        ("alg", json!("none")),
        ("alg", json!("HS256")),
        ("kid", json!("another")),
        ("crit", json!(["b64"])),
        ("aud", json!("somebody")),
        ("aud", Value::Null),
        ("iss", json!("another")),
        ("iss", Value::Null),
        ("iat", Value::Null),
        ("exp", Value::Null),
        ("exp", json!(NOW_MS / 1000 - 30)),
        ("nbf", json!(NOW_MS / 1000 + 31)),
    ] {
        assert!(!is_accepted(&ours, field, value.clone()), "{field} {value}");
    }
}

#[test]
fn unsupported_settings_are_rejected() {
    for (key, value, why) in [
        ("sasl.enabled.mechanisms", "PLAIN,NTLM", "NTLM is not supported"),
        ("sasl.enabled.mechanisms", "PLAIN,GSSAPI", "listener.name.x.gssapi.sasl.jaas.config is not set"),
        ("sasl.enabled.mechanisms", "PLAIN,SCRAM-SHA-512", "listener.name.x.scram-sha-512.sasl.jaas.config is not set"),
        (
            "listener.name.x.plain.sasl.server.callback.handler.class",
            "com.example.PlainServerCallbackHandler",
            "cannot load",
        ),
        ("sasl.login.class", "com.example.Mine", "cannot load"),
    ] {
        let error = Server::new(&listener("PLAIN", &[(key, value)])).unwrap_err().0;
        assert!(error.contains(why), "{error}");
    }
}

/// Runs `test` with a JAAS file that contains `text`, and with additional JVM options.
fn with_file(text: &str, options: &str, test: impl FnOnce(Keys)) {
    let file = tempfile::NamedTempFile::new().unwrap();
    std::fs::write(&file, text).unwrap();
    let mut keys = keys(&[("sasl.enabled.mechanisms", "PLAIN"), ("sasl.mechanism", SCRAM)]).of_listener("X");
    keys.java =
        JavaOptions::of(|_| Some(format!("-Djava.security.auth.login.config={} {options}", file.path().display())));
    test(keys);
}

#[test]
fn all_modules_of_the_selected_jaas_section_apply_and_no_others() {
    let modules = [
        module("PLAIN", "username=node password=x user_a=first"),
        module("PLAIN", "user_a=second user_b=\"${secret}\""),
        module(SCRAM, ""),
    ];
    let text = format!("KafkaServer {{ {} }}; Client {{ a.B required name=\"${{user.name}}\"; }};", modules.join(" "));
    with_file(&text, "-Dsecret=y", |keys| {
        let server = Server::new(&keys).unwrap();
        let is_accepted =
            |message: &str| server.begin("PLAIN").unwrap().step(message.as_bytes(), &Known, NOW_MS).is_ok();
        assert_eq!(["\0a\0first", "\0a\0second", "\0b\0y"].map(is_accepted), [true, false, true]);
        let first = Client::new(&keys, "sasl.mechanism").unwrap().begin().step(&[], NOW_MS).unwrap().unwrap();
        assert!(first.starts_with(b"n,,n=node,"));
    });
}

#[test]
fn allowed_and_disallowed_login_modules_are_enforced() {
    const PLAIN: &str = "org.apache.kafka.common.security.plain.PlainLoginModule";
    for (options, is_allowed) in [
        (format!("-Dorg.apache.kafka.allowed.login.modules=a.B,{PLAIN}"), true),
        ("-Dorg.apache.kafka.allowed.login.modules=a.B".to_owned(), false),
        (format!("-Dorg.apache.kafka.disallowed.login.modules={PLAIN}"), false),
    ] {
        with_file(&format!("KafkaServer {{ {} }};", module("PLAIN", "")), &options, |keys| {
            assert_eq!(
                Server::new(&keys).map(drop).map_err(|why| why.0.contains("is not allowed")),
                is_allowed.then_some(()).ok_or(true)
            );
        });
    }
}

#[test]
fn keys_and_claims_are_read_as_leniently_as_kafka_reads_them() {
    let (random, encode) = (aws_lc_rs::rand::SystemRandom::new(), |bytes: &[u8]| URL_SAFE_NO_PAD.encode(bytes));
    let key = EcdsaKeyPair::generate_pkcs8(&ECDSA_P256_SHA256_FIXED_SIGNING, &random).unwrap();
    let key = EcdsaKeyPair::from_pkcs8(&ECDSA_P256_SHA256_FIXED_SIGNING, key.as_ref()).unwrap();
    let (x, y) = key.public_key().as_ref()[1..].split_at(32);
    let with_sign = base64::engine::general_purpose::STANDARD.encode([&[0, 0], x].concat());
    for (field, value, claims, is_accepted) in [
        ("x", json!(with_sign), r#""sub":"carol""#, true),
        ("alg", json!("EC"), r#""sub":"carol""#, true),
        ("key_ops", json!(["verify"]), r#""sub":"carol","name":"\ud83d \\ud83d \ud83d\ude00 \ude00""#, true),
        ("key_ops", json!(["verify"]), r#""sub":"carol\ud83d""#, false),
        ("key_ops", json!(["encrypt"]), r#""sub":"carol""#, false),
        ("use", json!("enc"), r#""sub":"carol""#, false),
    ] {
        let (file, mut public) =
            (tempfile::NamedTempFile::new().unwrap(), json!({"kty": "EC", "x": encode(x), "y": encode(y)}));
        public[field] = value;
        std::fs::write(&file, json!({"keys": [{"kty": "oct"}, public]}).to_string()).unwrap();
        let url = format!("file://{}", file.path().display());
        let handler = "org.apache.kafka.common.security.oauthbearer.OAuthBearerValidatorCallbackHandler";
        let mut keys = keys(&[
            ("sasl.oauthbearer.jwks.endpoint.url", &url),
            ("sasl.server.callback.handler.class", handler),
            ("sasl.oauthbearer.allow.unverified.audience", "true"),
            ("sasl.oauthbearer.allow.unverified.issuer", "true"),
        ]);
        keys.java = JavaOptions::of(|_| Some(format!("-Dorg.apache.kafka.sasl.oauthbearer.allowed.urls={url}")));
        let claims = format!(r#"{{"iat":0,"exp":{},{claims}}}"#, NOW_MS / 1000 + 9);
        let signed = format!("{}.{}", encode(br#"{"alg":"ES256"}"#), encode(claims.as_bytes()));
        let token = format!("{signed}.{}", encode(key.sign(&random, signed.as_bytes()).unwrap().as_ref()));
        let validator = jwt::Validator::new(&keys, &crate::jaas::Module::default()).unwrap();
        assert_eq!(validator.validate(&token, NOW_MS).is_ok(), is_accepted, "{field} {claims}");
    }
}

#[test]
fn fuzz_logins() {
    let logins = [
        ("PLAIN", "username=alice password=secret", Some("alice")),
        (SCRAM, ALICE, Some("a,l=ice")),
        (SCRAM, "username=t1 password=secret tokenauth=true", Some("bob")),
        // An unsecured token may name anybody.
        ("OAUTHBEARER", "unsecuredLoginStringClaim_sub=carol unsecuredLoginExtension_a=b", None),
    ];
    let logins = logins.map(|(mechanism, options, user)| {
        let client = keys(&[("sasl.mechanism", mechanism), ("sasl.jaas.config", &module(mechanism, options))]);
        let client = Client::new(&client, "sasl.mechanism").unwrap();
        (mechanism, client, Server::new(&listener(mechanism, &[])).unwrap(), user)
    });
    cases("logins", 3_000, |rng| {
        let (mechanism, client, server, user) = &logins[index(rng, logins.len())];
        let mut attempt = client.begin();
        let mut exchange = server.begin(mechanism).unwrap();
        let mut response = Vec::new();
        while let Ok(Some(mut message)) = attempt.step(&response, NOW_MS) {
            if rng.one_in(2) {
                mutate(rng, &mut message, b"n,a=admin,n=t1,r==2C,tokenauth=true,p=\0\x01auth=Bearer ");
            }
            match exchange.step(&message, &Known, NOW_MS) {
                // The challenge of a corrupted name has another salt, and hashing with it would take most of the time.
                Ok(Step::Challenge(challenge)) if !has_known_salt(&challenge) => return,
                Ok(Step::Challenge(challenge)) => response = challenge,
                Ok(Step::Done(_, identity)) => return assert!(user.is_none_or(|user| user == identity.user)),
                Err(_) => return,
            }
        }
    });
}

fn has_known_salt(challenge: &[u8]) -> bool {
    String::from_utf8_lossy(challenge).contains(&base64::engine::general_purpose::STANDARD.encode(&SECRET.salt))
}

#[test]
fn fuzz_tokens() {
    let server = Server::new(&listener("OAUTHBEARER", &[])).unwrap();
    let header = br#"{"alg":"none","kid":"k"}"#;
    let claims = br#"{"sub":"carol","name":"\ud83d \\ \ud83d\ude00","iat":1e3,"exp":2000000000.5,"scope":["a"]}"#;
    let user_of = |parts: &[Vec<u8>; 2]| {
        let [header, claims] = parts.each_ref().map(|part| URL_SAFE_NO_PAD.encode(part));
        server.user_of_token(&format!("{header}.{claims}."), NOW_MS, |_| ())
    };
    let good = [header.to_vec(), claims.to_vec()];
    assert_eq!(user_of(&good).as_deref(), Some("carol"));
    cases("tokens", 4_000, |rng| {
        let mut parts = good.clone();
        let at = index(rng, parts.len());
        mutate(rng, &mut parts[at], claims);
        assert!(user_of(&parts).is_none_or(|user| !user.is_empty() && !user.contains(char::REPLACEMENT_CHARACTER)));
    });
}
