//! Logins with correct credentials, but a malformed message or claim. Each has the outcome that it has on Kafka 4.4.0.

use super::*;
use base64::engine::general_purpose::STANDARD;
use ottla_config::strict::Strictness;

fn begin(keys: &Keys, mechanism: &str, strictness: Strictness) -> Exchange {
    Server::new(&keys.clone().with_strictness(strictness)).unwrap().begin(mechanism).unwrap()
}

/// Logs in with a correct proof. `first` follows `r=` in the first message, and `{}` in `last` is the server's nonce.
fn is_scram_accepted(strictness: Strictness, first: &str, last: &str) -> bool {
    let hash = ScramMechanism::Sha256;
    let mut exchange = begin(&listener(SCRAM, &[]), SCRAM, strictness);
    let bare = scram::first_bare("a,l=ice", first, false);
    let Ok(Step::Challenge(challenge)) = exchange.step(format!("n,,{bare}").as_bytes(), &Known, NOW_MS) else {
        return false;
    };
    let challenge = String::from_utf8(challenge).unwrap();
    let head = last.replace("{}", &challenge["r=".len()..challenge.find(',').unwrap()]);
    let signature = hash.hmac(&SECRET.stored_key, &[format!("{bare},{challenge},{head}").as_bytes()]);
    let key = hash.hmac(&hash.salted_password("secret", &SECRET.salt, SECRET.iterations), &[b"Client Key"]);
    let proof: Vec<u8> = key.iter().zip(signature).map(|(key, signature)| key ^ signature).collect();
    exchange.step(format!("{head},p={}", STANDARD.encode(proof)).as_bytes(), &Known, NOW_MS).is_ok()
}

#[test]
fn scram_messages_must_have_kafkas_syntax() {
    for (first, last, is_valid) in [
        ("own,a=b", "c=biws,r={}", true),
        ("own", "c=biws,r=own{}", false),
        ("o n", "c=biws,r={}", false),
        ("own,a_1=b", "c=biws,r={}", false),
        ("own", "c=n!,r={}", false),
        ("own", "c=biws,r={},a=b", false),
    ] {
        assert_eq!(is_scram_accepted(Strictness::default(), first, last), is_valid, "{first} {last}");
    }
}

#[test]
fn old_librdkafka_can_use_scram_before_kafka_4() {
    let is_accepted = |release| is_scram_accepted(Strictness::of_release(Some(release)), "own", "c=biws,r=own{}");
    assert_eq!(["3.9", "4.0"].map(is_accepted), [true, false]);
}

fn assert_oauth(keys: &Keys, credentials: &str, is_valid: bool) {
    let message = format!("n,,\x01auth=Bearer {credentials}\x01\x01");
    let step = begin(keys, "OAUTHBEARER", Strictness::default()).step(message.as_bytes(), &Known, NOW_MS);
    assert_eq!(matches!(step, Ok(Step::Done(..))), is_valid, "{credentials:?}");
}

/// Returns the header and the claims of a token that is valid except for `claim`.
fn token(algorithm: &str, claim: &str, value: Value) -> String {
    let now_s = NOW_MS / 1000;
    let mut claims = json!({"sub": "carol", "aud": "kafka", "iss": "idp", "iat": now_s, "exp": now_s + 9});
    claims[claim] = value;
    [json!({"alg": algorithm}), claims].map(|part| URL_SAFE_NO_PAD.encode(part.to_string())).join(".")
}

#[test]
fn oauthbearer_messages_must_have_kafkas_syntax() {
    let keys = listener("OAUTHBEARER", &[]);
    let valid = token("none", "scope", json!("")) + ".";
    assert_oauth(&keys, &format!("{valid}\x01traceId=a b"), true);
    for suffix in ["\x01trace_id=b", "\x01a=", "\x01a=é", "\x01", "\x01auth=x", "="] {
        assert_oauth(&keys, &format!("{valid}{suffix}"), false);
    }
    assert_oauth(&keys, &valid.replacen('.', "=.", 1), false);
}

#[test]
fn unsecured_tokens_must_have_valid_claims() {
    for (claim, value) in [("exp", json!(NOW_MS)), ("scope", json!(1)), ("iat", Value::Null)] {
        assert_oauth(&listener("OAUTHBEARER", &[]), &(token("none", claim, value) + "."), false);
    }
}

#[test]
fn a_distant_expiry_is_valid_if_the_listener_limits_sessions() {
    let keys = listener("OAUTHBEARER", &[("connections.max.reauth.ms", "3600000")]);
    assert_oauth(&keys, &(token("none", "exp", json!(NOW_MS)) + "."), true);
}

#[test]
fn signed_tokens_must_have_valid_claims() {
    let encode = |bytes: &[u8]| URL_SAFE_NO_PAD.encode(bytes);
    let key = EcdsaKeyPair::generate(&ECDSA_P256_SHA256_FIXED_SIGNING).unwrap();
    let (x, y) = key.public_key().as_ref()[1..].split_at(32);
    let file = tempfile::NamedTempFile::new().unwrap();
    std::fs::write(&file, json!({"keys": [{"kty": "EC", "x": encode(x), "y": encode(y)}]}).to_string()).unwrap();
    let url = format!("file://{}", file.path().display());
    let handler = "org.apache.kafka.common.security.oauthbearer.OAuthBearerValidatorCallbackHandler";
    let settings = [
        ("sasl.oauthbearer.jwks.endpoint.url", &*url),
        ("sasl.server.callback.handler.class", handler),
        ("sasl.oauthbearer.expected.audience", "kafka"),
        ("sasl.oauthbearer.expected.issuer", "idp"),
    ];
    let mut keys = listener("OAUTHBEARER", &settings);
    keys.java = JavaOptions::of(|_| Some(format!("-Dorg.apache.kafka.sasl.oauthbearer.allowed.urls={url}")));
    for (claim, value, is_valid) in [
        ("scope", json!("a a"), true),
        ("scope", json!([]), true),
        ("scope", json!(""), false),
        ("scope", json!(["a", " a"]), false),
        ("iat", json!(NOW_MS), false),
        ("jti", json!(1), false),
        ("aud", json!(["kafka", 1]), false),
    ] {
        let signed = token("ES256", claim, value);
        let signature = key.sign(&aws_lc_rs::rand::SystemRandom::new(), signed.as_bytes()).unwrap();
        assert_oauth(&keys, &format!("{signed}.{}", encode(signature.as_ref())), is_valid);
    }
}
