//! The four encryption types with AES: those of RFC 3962 with SHA-1, and those of RFC 8009 with SHA-2.
//!
//! AES and ciphertext stealing are RustCrypto's, and HMAC is aws-lc's. This file derives their keys and combines them.
//! Older types are known only by name, for error messages. Keys come from keytabs and tickets, never from passwords,
//! which Kafka does not accept either.

use crate::is_equal;
use aes::{Aes128, Aes256};
use aws_lc_rs::hmac;
use cts::cipher::{BlockCipherDecrypt, BlockCipherEncrypt};
use cts::{CbcCs3, Decrypt, Encrypt, KeyInit, KeyIvInit};

const BLOCK: usize = 16;

/// Random bytes, fresh for each message.
pub(crate) type Confounder = [u8; BLOCK];

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum EncryptionType {
    Aes128Sha1 = 17,
    Aes256Sha1 = 18,
    Aes128Sha256 = 19,
    Aes256Sha384 = 20,
}
use EncryptionType::{Aes128Sha1, Aes128Sha256, Aes256Sha1, Aes256Sha384};

impl EncryptionType {
    /// The supported types, in the order in which Java and MIT prefer them.
    pub(crate) const ALL: [EncryptionType; 4] = [Aes256Sha1, Aes128Sha1, Aes256Sha384, Aes128Sha256];

    pub(crate) fn from_number(number: i32) -> Option<EncryptionType> {
        EncryptionType::ALL.into_iter().find(|etype| etype.number() == number)
    }

    pub(crate) fn number(self) -> i32 {
        self as i32
    }

    pub(crate) fn name(self) -> &'static str {
        match self {
            Aes128Sha1 => "aes128-cts-hmac-sha1-96",
            Aes256Sha1 => "aes256-cts-hmac-sha1-96",
            Aes128Sha256 => "aes128-cts-hmac-sha256-128",
            Aes256Sha384 => "aes256-cts-hmac-sha384-192",
        }
    }

    /// The name of any type, also of one that is not supported.
    pub(crate) fn name_of(number: i32) -> String {
        let name = match number {
            1 => "des-cbc-crc",
            2 => "des-cbc-md4",
            3 => "des-cbc-md5",
            16 => "des3-cbc-sha1",
            23 => "arcfour-hmac (RC4)",
            24 => "arcfour-hmac-exp (RC4)",
            25 => "camellia128-cts-cmac",
            26 => "camellia256-cts-cmac",
            _ => match EncryptionType::from_number(number) {
                Some(etype) => etype.name(),
                None => return format!("encryption type {number}"),
            },
        };
        name.to_owned()
    }

    pub(crate) fn checksum_type(self) -> i32 {
        match self {
            Aes128Sha1 => 15,
            Aes256Sha1 => 16,
            Aes128Sha256 => 19,
            Aes256Sha384 => 20,
        }
    }

    pub(crate) fn checksum_len(self) -> usize {
        match self {
            Aes128Sha1 | Aes256Sha1 => 12,
            Aes128Sha256 => 16,
            Aes256Sha384 => 24,
        }
    }

    fn key_len(self) -> usize {
        match self {
            Aes128Sha1 | Aes128Sha256 => 16,
            Aes256Sha1 | Aes256Sha384 => 32,
        }
    }

    fn has_sha1(self) -> bool {
        matches!(self, Aes128Sha1 | Aes256Sha1)
    }

    fn hmac(self, key: &[u8], parts: &[&[u8]]) -> hmac::Tag {
        let algorithm = match self {
            Aes128Sha1 | Aes256Sha1 => hmac::HMAC_SHA1_FOR_LEGACY_USE_ONLY,
            Aes128Sha256 => hmac::HMAC_SHA256,
            Aes256Sha384 => hmac::HMAC_SHA384,
        };
        let mut context = hmac::Context::with_key(&hmac::Key::new(algorithm, key));
        parts.iter().for_each(|part| context.update(part));
        context.sign()
    }
}

/// What a key is used for (RFC 4120, section 7.5.1, and RFC 4121, section 2). Each usage derives keys of its own.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Usage {
    AsReqTimestamp = 1,
    Ticket = 2,
    AsRep = 3,
    TgsReqChecksum = 6,
    TgsReqAuthenticator = 7,
    TgsRep = 8,
    ApReqAuthenticator = 11,
    ApRep = 12,
    AcceptorSeal = 22,
    InitiatorSeal = 24,
}

/// The last byte of the constant from which a key is derived.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Purpose {
    Checksum = 0x99,
    Encryption = 0xaa,
    Integrity = 0x55,
}

/// A key whose length fits its type.
#[derive(Clone)]
pub(crate) struct Key {
    etype: EncryptionType,
    bytes: Vec<u8>,
}
opaque!(Key);

impl Key {
    pub(crate) fn new(etype: EncryptionType, bytes: &[u8]) -> Option<Key> {
        (bytes.len() == etype.key_len()).then(|| Key { etype, bytes: bytes.to_vec() })
    }

    pub(crate) fn from_random(etype: EncryptionType, random: [u8; 32]) -> Key {
        Key { etype, bytes: random[..etype.key_len()].to_vec() }
    }

    pub(crate) fn etype(&self) -> EncryptionType {
        self.etype
    }

    pub(crate) fn bytes(&self) -> &[u8] {
        &self.bytes
    }

    pub(crate) fn encrypt(&self, usage: Usage, confounder: Confounder, plaintext: &[u8]) -> Vec<u8> {
        let plain = [&confounder, plaintext].concat();
        let mut cipher = plain.clone();
        aes_cts(Direction::Encrypt, &self.subkey(usage, Purpose::Encryption), &mut cipher);
        let mac = self.integrity(usage, &plain, &cipher);
        [cipher, mac].concat()
    }

    /// Returns `None` if the key or the usage is wrong, or the ciphertext was modified.
    pub(crate) fn decrypt(&self, usage: Usage, ciphertext: &[u8]) -> Option<Vec<u8>> {
        let cipher_len = ciphertext.len().checked_sub(self.etype.checksum_len()).filter(|len| *len >= BLOCK)?;
        let (cipher, mac) = ciphertext.split_at(cipher_len);
        let mut plain = cipher.to_vec();
        aes_cts(Direction::Decrypt, &self.subkey(usage, Purpose::Encryption), &mut plain);
        is_equal(mac, &self.integrity(usage, &plain, cipher)).then(|| plain.split_off(BLOCK))
    }

    pub(crate) fn checksum(&self, usage: Usage, data: &[u8]) -> Vec<u8> {
        self.mac(usage, Purpose::Checksum, &[data])
    }

    /// Computes a message's MAC. It covers the plaintext in RFC 3962, and the IV and the ciphertext in RFC 8009.
    fn integrity(&self, usage: Usage, plain: &[u8], cipher: &[u8]) -> Vec<u8> {
        let parts: &[&[u8]] = if self.etype.has_sha1() { &[plain] } else { &[&[0; BLOCK], cipher] };
        self.mac(usage, Purpose::Integrity, parts)
    }

    fn mac(&self, usage: Usage, purpose: Purpose, parts: &[&[u8]]) -> Vec<u8> {
        self.etype.hmac(&self.subkey(usage, purpose), parts).as_ref()[..self.etype.checksum_len()].to_vec()
    }

    fn subkey(&self, usage: Usage, purpose: Purpose) -> Vec<u8> {
        let is_full_length = self.etype.has_sha1() || purpose == Purpose::Encryption;
        let len = if is_full_length { self.etype.key_len() } else { self.etype.checksum_len() };
        self.derive(&[0, 0, 0, usage as u8, purpose as u8], len)
    }

    /// DK of RFC 3961, or KDF-HMAC-SHA2 of RFC 8009.
    fn derive(&self, constant: &[u8], len: usize) -> Vec<u8> {
        if !self.etype.has_sha1() {
            let bits = (8 * len as u32).to_be_bytes();
            return self.etype.hmac(&self.bytes, &[&[0, 0, 0, 1], constant, &[0], &bits]).as_ref()[..len].to_vec();
        }
        let mut block = n_fold(constant);
        let mut derived = Vec::new();
        while derived.len() < len {
            aes_cts(Direction::Encrypt, &self.bytes, &mut block);
            derived.extend(block);
        }
        derived
    }
}

/// Stretches a constant to one block (RFC 3961, section 5.1): copies of it, each rotated by 13 more bits, are added in
/// ones' complement until their total length is a multiple of the block size.
fn n_fold(constant: &[u8]) -> [u8; BLOCK] {
    let bits = 8 * constant.len();
    let bit = |at: usize| {
        let source = (at % bits + bits - 13 * (at / bits) % bits) % bits;
        u128::from(constant[source / 8] >> (7 - source % 8) & 1)
    };
    let mut sum = 0_u128;
    for end in (128..).step_by(128) {
        let (next, carry) = sum.overflowing_add((end - 128..end).fold(0, |block, at| block << 1 | bit(at)));
        sum = next + u128::from(carry);
        if end % bits == 0 {
            break;
        }
    }
    sum.to_be_bytes()
}

#[derive(Clone, Copy)]
enum Direction {
    Encrypt,
    Decrypt,
}

/// Runs AES with ciphertext stealing in place, with a zero IV. The key must have 16 or 32 bytes, and the data at least
/// one block.
fn aes_cts(direction: Direction, key: &[u8], data: &mut [u8]) {
    fn run<C: BlockCipherEncrypt + BlockCipherDecrypt + KeyInit>(
        direction: Direction,
        key: &[u8],
        data: &mut [u8],
    ) -> Option<()> {
        // A single block is plain AES in RFC 3962. The crate `cts` would apply the cipher twice to it.
        if let Ok(block) = <&mut cts::cipher::Block<C>>::try_from(&mut *data) {
            let cipher = C::new_from_slice(key).ok()?;
            match direction {
                Direction::Encrypt => cipher.encrypt_block(block),
                Direction::Decrypt => cipher.decrypt_block(block),
            }
            return Some(());
        }
        let mode = CbcCs3::<C>::new_from_slices(key, &[0; BLOCK]).ok()?;
        match direction {
            Direction::Encrypt => mode.encrypt(data).ok(),
            Direction::Decrypt => mode.decrypt(data).ok(),
        }
    }
    let done = if key.len() == 16 { run::<Aes128>(direction, key, data) } else { run::<Aes256>(direction, key, data) };
    done.expect("the callers have checked the lengths");
}

#[cfg(test)]
mod tests {
    use super::*;
    use aws_lc_rs::pbkdf2;

    fn hex(text: &str) -> Vec<u8> {
        (0..text.len()).step_by(2).map(|at| u8::from_str_radix(&text[at..at + 2], 16).unwrap()).collect()
    }

    /// Implements string-to-key, which the RFCs' test vectors for key derivation require.
    fn from_password(etype: EncryptionType, salt: &[u8], iterations: u32) -> Vec<u8> {
        let named_salt = || [etype.name().as_bytes(), &[0], salt].concat();
        let (algorithm, salt) = match etype {
            Aes128Sha1 | Aes256Sha1 => (pbkdf2::PBKDF2_HMAC_SHA1, salt.to_vec()),
            Aes128Sha256 => (pbkdf2::PBKDF2_HMAC_SHA256, named_salt()),
            Aes256Sha384 => (pbkdf2::PBKDF2_HMAC_SHA384, named_salt()),
        };
        let mut bytes = vec![0; etype.key_len()];
        pbkdf2::derive(algorithm, iterations.try_into().unwrap(), &salt, b"password", &mut bytes);
        Key { etype, bytes }.derive(b"kerberos", etype.key_len())
    }

    #[test]
    fn constants_fold_as_in_rfc_3961() {
        assert_eq!(n_fold(b"kerberos").to_vec(), hex("6b65726265726f737b9b5b2b93132b93"));
    }

    #[test]
    fn passwords_give_the_keys_of_rfc_3962() {
        let cases = [
            (Aes128Sha1, 1, "42263c6e89f4fc28b8df68ee09799f15"),
            (Aes256Sha1, 1, "fe697b52bc0d3ce14432ba036a92e65bbb52280990a2fa27883998d72af30161"),
            (Aes128Sha1, 1200, "4c01cd46d632d01e6dbe230a01ed642a"),
            (Aes256Sha1, 1200, "55a6ac740ad17b4846941051e1e8b0a7548d93b0ab30a8bc3ff16280382b8c2a"),
        ];
        for (etype, count, expected) in cases {
            assert_eq!(from_password(etype, b"ATHENA.MIT.EDUraeburn", count), hex(expected), "{etype:?} {count}");
        }
    }

    #[test]
    fn ciphertext_stealing_matches_rfc_3962() {
        let text = b"I would like the General Gau's Chicken, please, ";
        let cases = [
            "c6353568f2bf8cb4d8a580362da7ff7f97",
            "fc00783e0efdb2c1d445d4c8eff7ed2297687268d6ecccc0c07b25e25ecfe5",
            "39312523a78662d5be7fcbcc98ebf5a897687268d6ecccc0c07b25e25ecfe584",
            "97687268d6ecccc0c07b25e25ecfe584b3fffd940c16a18c1b5549d2f838029e39312523a78662d5be7fcbcc98ebf5",
            "97687268d6ecccc0c07b25e25ecfe5849dad8bbb96c4cdc03bc103e1a194bbd839312523a78662d5be7fcbcc98ebf5a8",
        ];
        for expected in cases.map(hex) {
            let mut data = text[..expected.len()].to_vec();
            aes_cts(Direction::Encrypt, b"chicken teriyaki", &mut data);
            assert_eq!(data, expected);
            aes_cts(Direction::Decrypt, b"chicken teriyaki", &mut data);
            assert_eq!(data, text[..expected.len()]);
        }
    }

    #[test]
    fn passwords_give_the_keys_of_rfc_8009() {
        let salt = [&hex("10df9dd783e5bc8acea1730e74355f61")[..], b"ATHENA.MIT.EDUraeburn"].concat();
        let key = |etype| from_password(etype, &salt, 32_768);
        assert_eq!(key(Aes128Sha256), hex("089bca48b105ea6ea77ca5d2f39dc5e7"));
        assert_eq!(key(Aes256Sha384), hex("45bd806dbf6a833a9cffc1c94589a222367a79bc21c413718906e9f578a78467"));
    }

    #[test]
    fn ciphertexts_and_checksums_are_those_of_rfc_8009() {
        let short = Key::new(Aes128Sha256, &hex("3705d96080c17728a0e800eab6e0d23c")).unwrap();
        let long = hex("6d404d37faf79f9df0d33568d320669800eb4836472ea8a026d16b7182460c52");
        let long = Key::new(Aes256Sha384, &long).unwrap();
        let text: Vec<u8> = (0..21).collect();
        assert_eq!(short.checksum(Usage::Ticket, &text), hex("d78367186643d67b411cba9139fc1dee"));
        assert_eq!(long.checksum(Usage::Ticket, &text), hex("45ee791567eefca37f4ac1e0222de80d43c3bfa06699672a"));
        let cases = [
            (&short, 0, "ef85fb890bb8472f4dab20394dca781dad877eda39d50c870c0d5a0a8e48c718"),
            (&short, 6, "84d7f30754ed987bab0bf3506beb09cfb55402cef7e6877ce99e247e52d16ed4421dfdf8976c"),
            (&long, 0, "41f53fa5bfe7026d91faf9be959195a058707273a96a40f0a01960621ac612748b9bbfbe7eb4ce3c"),
            (&long, 6, "4ed7b37c2bcac8f74f23c1cf07e62bc7b75fb3f637b9f559c7f664f69eab7b6092237526ea0d1f61cb20d69d10f2"),
        ];
        for (key, len, cipher) in cases {
            let cipher = hex(cipher);
            assert_eq!(key.decrypt(Usage::Ticket, &cipher).unwrap(), text[..len]);
            let mut confounded = cipher[..BLOCK + len].to_vec();
            aes_cts(Direction::Decrypt, &key.subkey(Usage::Ticket, Purpose::Encryption), &mut confounded);
            assert_eq!(key.encrypt(Usage::Ticket, confounded[..BLOCK].try_into().unwrap(), &text[..len]), cipher);
        }
    }

    #[test]
    fn decryption_needs_the_complete_ciphertext_and_the_right_usage() {
        for etype in EncryptionType::ALL {
            let key = Key::from_random(etype, [7; 32]);
            for len in [0, 1, 15, 16, 17, 32, 200] {
                let cipher = key.encrypt(Usage::ApRep, [1; BLOCK], &vec![9; len]);
                assert_eq!(key.decrypt(Usage::ApRep, &cipher), Some(vec![9; len]));
                assert_eq!(key.decrypt(Usage::Ticket, &cipher), None);
                assert!((0..cipher.len().min(50)).all(|end| key.decrypt(Usage::ApRep, &cipher[..end]).is_none()));
            }
        }
    }

    #[test]
    fn a_key_is_not_printed() {
        assert_eq!(format!("{:?}", Key::from_random(Aes128Sha1, [7; 32])), "Key");
    }
}
