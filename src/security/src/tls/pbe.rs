//! Password-based encryption in PKCS #12 and in PEM: the schemes that keytool and OpenSSL write.

use super::der::{Der, OCTETS, SEQUENCE};
use super::stores::Unreadable;
use aws_lc_rs::{digest, hmac, pbkdf2};
use cbc::cipher::block_padding::Pkcs7;
use cbc::cipher::{BlockCipherDecrypt, BlockModeDecrypt, KeyInit, KeyIvInit, StreamCipher};
use md5::{Digest, Md5};
use std::num::NonZeroU32;

/// The maximum iteration count of a key derivation, as in Java.
const ITERATIONS_MAX: u32 = 5_000_000;

/// Represents an empty password that is hashed without a NUL terminator, as some tools do. Java also tries both forms.
pub(crate) const NULL_PASSWORD: &str = "\0";

/// The purpose of the bytes that are derived from a password (RFC 7292, B.3).
#[derive(Clone, Copy)]
enum Purpose {
    Key = 1,
    Vector = 2,
    Mac = 3,
}

/// Decrypts an `EncryptedPrivateKeyInfo`.
pub(crate) fn private_key(bytes: &[u8], password: &str) -> Result<Vec<u8>, Unreadable> {
    let mut info = Der(bytes).enter(SEQUENCE).ok_or(Unreadable::Malformed)?;
    let (scheme, secret) = info.enter(SEQUENCE).zip(info.octets()).ok_or(Unreadable::Malformed)?;
    decrypt(scheme, secret, password)
        .map_err(|why| if why == Unreadable::StorePassword { Unreadable::KeyPassword } else { why })
}

pub(crate) fn decrypt(mut scheme: Der<'_>, secret: Vec<u8>, password: &str) -> Result<Vec<u8>, Unreadable> {
    let (id, mut parameters) = scheme.oid().zip(scheme.enter(SEQUENCE)).ok_or(Unreadable::Malformed)?;
    let (key_len, cipher): (usize, Cipher) = match id.as_str() {
        "1.2.840.113549.1.5.13" => return pbes2(parameters, secret, password),
        "1.2.840.113549.1.5.3" => return md5_and_des(parameters, secret, password),
        "1.2.840.113549.1.12.1.1" => (16, rc4),
        "1.2.840.113549.1.12.1.2" => (5, rc4),
        "1.2.840.113549.1.12.1.3" => (24, cbc::<des::TdesEde3>),
        "1.2.840.113549.1.12.1.5" => (16, cbc::<rc2::Rc2>),
        "1.2.840.113549.1.12.1.6" => (5, cbc::<rc2::Rc2>),
        _ => return Err(Unreadable::Algorithm(id)),
    };
    let salted = salt_and_iterations(&mut parameters)?;
    let derive = |purpose, len| derive(&digest::SHA1_FOR_LEGACY_USE_ONLY, password, salted, purpose, len);
    cipher(&derive(Purpose::Key, key_len), &derive(Purpose::Vector, 8), secret)
}

/// Decrypts PBES1 (RFC 8018, 6.1), the default of `openssl pkcs8 -topk8` before OpenSSL 1.1.
fn md5_and_des(mut parameters: Der<'_>, secret: Vec<u8>, password: &str) -> Result<Vec<u8>, Unreadable> {
    let (salt, iterations) = salt_and_iterations(&mut parameters)?;
    let sum = (1..iterations.get()).fold(Md5::digest([password.as_bytes(), salt].concat()), |sum, _| Md5::digest(sum));
    cbc::<des::Des>(&sum[..8], &sum[8..], secret)
}

fn pbes2(mut parameters: Der<'_>, secret: Vec<u8>, password: &str) -> Result<Vec<u8>, Unreadable> {
    let (mut derivation, mut scheme) =
        parameters.enter(SEQUENCE).zip(parameters.enter(SEQUENCE)).ok_or(Unreadable::Malformed)?;
    let (id, mut parameters) = derivation.oid().zip(derivation.enter(SEQUENCE)).ok_or(Unreadable::Malformed)?;
    if id != "1.2.840.113549.1.5.12" {
        return Err(Unreadable::Algorithm(id));
    }
    let (salt, iterations) = salt_and_iterations(&mut parameters)?;
    // Skip the key length, which the cipher implies.
    parameters.number();
    let function = match parameters.enter(SEQUENCE).and_then(|mut function| function.oid()).as_deref() {
        None | Some("1.2.840.113549.2.7") => pbkdf2::PBKDF2_HMAC_SHA1,
        Some("1.2.840.113549.2.9") => pbkdf2::PBKDF2_HMAC_SHA256,
        Some("1.2.840.113549.2.10") => pbkdf2::PBKDF2_HMAC_SHA384,
        Some("1.2.840.113549.2.11") => pbkdf2::PBKDF2_HMAC_SHA512,
        Some(other) => return Err(Unreadable::Algorithm(other.into())),
    };
    let (id, vector) = scheme.oid().zip(scheme.bytes(OCTETS)).ok_or(Unreadable::Malformed)?;
    let (key_len, cipher): (usize, Cipher) = match id.as_str() {
        "2.16.840.1.101.3.4.1.2" => (16, cbc::<aes::Aes128Dec>),
        "2.16.840.1.101.3.4.1.22" => (24, cbc::<aes::Aes192Dec>),
        "2.16.840.1.101.3.4.1.42" => (32, cbc::<aes::Aes256Dec>),
        "1.2.840.113549.3.7" => (24, cbc::<des::TdesEde3>),
        _ => return Err(Unreadable::Algorithm(id)),
    };
    let mut key = vec![0; key_len];
    pbkdf2::derive(function, iterations, salt, password.as_bytes(), &mut key);
    cipher(&key, vector, secret)
}

/// Checks the `MacData` of a store.
pub(crate) fn check_mac(mut mac: Der<'_>, content: &[u8], password: &str) -> Result<(), Unreadable> {
    let mut info = mac.enter(SEQUENCE).ok_or(Unreadable::Malformed)?;
    let id = info.enter(SEQUENCE).and_then(|mut algorithm| algorithm.oid());
    let (id, expected) = id.zip(info.bytes(OCTETS)).ok_or(Unreadable::Malformed)?;
    let algorithm = match id.as_str() {
        "1.3.14.3.2.26" => hmac::HMAC_SHA1_FOR_LEGACY_USE_ONLY,
        "2.16.840.1.101.3.4.2.4" => hmac::HMAC_SHA224,
        "2.16.840.1.101.3.4.2.1" => hmac::HMAC_SHA256,
        "2.16.840.1.101.3.4.2.2" => hmac::HMAC_SHA384,
        "2.16.840.1.101.3.4.2.3" => hmac::HMAC_SHA512,
        _ => return Err(Unreadable::Algorithm(id)),
    };
    let hash = algorithm.digest_algorithm();
    let key = derive(hash, password, salt_and_iterations(&mut mac)?, Purpose::Mac, hash.output_len());
    hmac::verify(&hmac::Key::new(algorithm, &key), content, expected).map_err(|_| Unreadable::StorePassword)
}

fn salt_and_iterations<'a>(parameters: &mut Der<'a>) -> Result<(&'a [u8], NonZeroU32), Unreadable> {
    let salt = parameters.bytes(OCTETS);
    let iterations = NonZeroU32::new(parameters.number().unwrap_or(1)).filter(|count| count.get() <= ITERATIONS_MAX);
    salt.zip(iterations).ok_or(Unreadable::Malformed)
}

type Cipher = fn(&[u8], &[u8], Vec<u8>) -> Result<Vec<u8>, Unreadable>;

fn cbc<C: BlockCipherDecrypt + KeyInit>(key: &[u8], vector: &[u8], mut bytes: Vec<u8>) -> Result<Vec<u8>, Unreadable> {
    let cipher = cbc::Decryptor::<C>::new_from_slices(key, vector).map_err(|_| Unreadable::Malformed)?;
    check_plaintext(cipher.decrypt_padded::<Pkcs7>(&mut bytes).ok())
}

fn rc4(key: &[u8], _vector: &[u8], mut bytes: Vec<u8>) -> Result<Vec<u8>, Unreadable> {
    rc4::Rc4::new_from_slice(key).map_err(|_| Unreadable::Malformed)?.apply_keystream(&mut bytes);
    check_plaintext(Some(&bytes))
}

/// Detects a wrong password by checking that the plaintext is one SEQUENCE. Padding alone is valid for one wrong
/// password in 256, and RC4 has none.
fn check_plaintext(plain: Option<&[u8]>) -> Result<Vec<u8>, Unreadable> {
    let plain = plain.filter(|plain| Der(plain).element(SEQUENCE).is_some_and(|all| all.raw.len() == plain.len()));
    plain.map(<[u8]>::to_vec).ok_or(Unreadable::StorePassword)
}

/// Encodes a password as UTF-16BE, the form that Java's stores hash.
pub(super) fn utf16(password: &str) -> Vec<u8> {
    password.encode_utf16().flat_map(u16::to_be_bytes).collect()
}

/// The key derivation function of PKCS #12 (RFC 7292, B.2).
fn derive(
    hash: &'static digest::Algorithm,
    password: &str,
    (salt, iterations): (&[u8], NonZeroU32),
    purpose: Purpose,
    len: usize,
) -> Vec<u8> {
    let block = hash.block_len();
    let filled =
        |bytes: &[u8]| bytes.iter().copied().cycle().take(bytes.len().next_multiple_of(block)).collect::<Vec<u8>>();
    let password = if password == NULL_PASSWORD { Vec::new() } else { [utf16(password), vec![0, 0]].concat() };
    let mut input = [vec![purpose as u8; block], filled(salt), filled(&password)].concat();
    let mut out = Vec::new();
    while out.len() < len {
        let sum = (1..iterations.get()).fold(digest::digest(hash, &input), |sum, _| digest::digest(hash, sum.as_ref()));
        out.extend(sum.as_ref());
        let addend = filled(sum.as_ref());
        for number in input.chunks_mut(block).skip(1) {
            let mut carry = 1;
            for (byte, other) in number.iter_mut().zip(&addend).rev() {
                carry += u16::from(*byte) + u16::from(*other);
                (*byte, carry) = (carry as u8, carry >> 8);
            }
        }
    }
    out.truncate(len);
    out
}
