//! The GSS-API tokens of the Kerberos mechanism (RFC 4121), for initiators and acceptors.
//!
//! Kafka uses no security layer, so a context wraps one message in each direction, and is then dropped. There are no
//! MIC tokens, channel bindings or delegated credentials.

use super::asn1::{self, Asn1};
use super::crypto::{Key, Usage};
use super::messages::Checksum;
use crate::is_equal;
use der::Decode;

/// 1.2.840.113554.1.2.2, with its tag and length.
const MECHANISM: [u8; 11] = [6, 9, 0x2a, 0x86, 0x48, 0x86, 0xf7, 0x12, 1, 2, 2];

/// The kind of message in a context establishment token.
#[derive(Clone, Copy, Debug)]
pub(crate) enum TokenId {
    ApReq = 1,
    ApRep = 2,
    KrbError = 3,
}

pub(crate) fn frame(id: TokenId, message: &impl Asn1) -> Vec<u8> {
    asn1::write(asn1::application(0), &[&MECHANISM[..], &[id as u8, 0], &message.encode()].concat())
}

/// Decodes the message in a token. Returns `None` if the token is malformed, or is of another mechanism or kind.
pub(crate) fn unframe<T: Asn1>(id: TokenId, token: &[u8]) -> Option<T> {
    let content = asn1::content(der::asn1::AnyRef::from_der(token).ok()?, asn1::application(0))?;
    T::decode(content.strip_prefix(&MECHANISM)?.strip_prefix(&[id as u8, 0])?)
}

/// The context flags that the initiator requests. They are sent in the authenticator's checksum field.
pub(crate) const MUTUAL: u32 = 2;
pub(crate) const REPLAY: u32 = 4;
pub(crate) const SEQUENCE: u32 = 8;
pub(crate) const INTEGRITY: u32 = 32;

const CHECKSUM_TYPE: i32 = 0x8003;
const BINDINGS_LEN: [u8; 4] = 16_u32.to_le_bytes();

pub(crate) fn checksum(flags: u32) -> Checksum {
    Checksum { cksumtype: CHECKSUM_TYPE, checksum: [&BINDINGS_LEN[..], &[0; 16], &flags.to_le_bytes()].concat() }
}

/// Returns the context flags in a GSS checksum. Channel bindings and what follows the flags are ignored.
pub(crate) fn flags(checksum: &Checksum) -> Option<u32> {
    let flags = checksum.checksum.strip_prefix(&BINDINGS_LEN)?.get(16..)?.first_chunk()?;
    (checksum.cksumtype == CHECKSUM_TYPE).then_some(u32::from_le_bytes(*flags))
}

/// The "no security layer" bit, with a buffer size of 0 (RFC 4752, section 3.1). Both sides send it in a Wrap token.
pub(crate) const NO_SECURITY_LAYER: [u8; 4] = [1, 0, 0, 0];

/// Whether the peer's unwrapped message allows "no security layer". An authorization id may follow, which Kafka
/// ignores.
pub(crate) fn allows_no_security_layer(message: &[u8]) -> bool {
    message.len() >= NO_SECURITY_LAYER.len() && message[0] & NO_SECURITY_LAYER[0] != 0
}

const WRAP: [u8; 2] = [5, 4];
const SENT_BY_ACCEPTOR: u8 = 1;
const SEALED: u8 = 2;
const ACCEPTOR_SUBKEY: u8 = 4;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Side {
    Initiator,
    Acceptor,
}

/// One side of an established context.
#[derive(Clone, Debug)]
pub(crate) struct Context {
    pub side: Side,
    /// The acceptor's subkey, or else the initiator's, or else the ticket's session key.
    pub key: Key,
    pub is_acceptor_subkey: bool,
    pub own_sequence: u32,
    /// `None` if the peer's sequence number is not checked.
    pub peer_sequence: Option<u32>,
}

impl Context {
    /// Builds a Wrap token with integrity protection but no encryption.
    pub(crate) fn wrap(&self, message: &[u8]) -> Vec<u8> {
        let (usage, mut flags) = match self.side {
            Side::Initiator => (Usage::InitiatorSeal, 0),
            Side::Acceptor => (Usage::AcceptorSeal, SENT_BY_ACCEPTOR),
        };
        if self.is_acceptor_subkey {
            flags |= ACCEPTOR_SUBKEY;
        }
        let sequence = u64::from(self.own_sequence).to_be_bytes();
        let mut header = [&WRAP[..], &[flags, 0xff, 0, 0, 0, 0], &sequence].concat();
        let checksum = self.key.checksum(usage, &[message, &header].concat());
        header[5] = checksum.len() as u8;
        [&header, message, &checksum].concat()
    }

    /// Verifies or decrypts the peer's Wrap token, and returns its message.
    pub(crate) fn unwrap(&self, token: &[u8]) -> Result<Vec<u8>, &'static str> {
        let (usage, direction) = match self.side {
            Side::Initiator => (Usage::AcceptorSeal, SENT_BY_ACCEPTOR),
            Side::Acceptor => (Usage::InitiatorSeal, 0),
        };
        let parts = token.split_first_chunk::<16>().filter(|(header, _)| header[..2] == WRAP && header[3] == 0xff);
        let (&(mut header), body) = parts.ok_or("the token is not a Wrap token of RFC 4121")?;
        if header[2] & SENT_BY_ACCEPTOR != direction {
            return Err("the Wrap token is for the other direction");
        }
        let extra = usize::from(u16::from_be_bytes([header[4], header[5]]));
        let rotation = usize::from(u16::from_be_bytes([header[6], header[7]]));
        let mut body = body.to_vec();
        let rotation = rotation.checked_rem(body.len()).unwrap_or(0);
        body.rotate_left(rotation);
        header[6..8].fill(0);
        let message = match header[2] & SEALED {
            0 => self.verify(usage, header, extra, &body),
            _ => self.unseal(usage, header, extra, &body),
        };
        let message = message.ok_or("the Wrap token was altered, or made with another key")?;
        // Java writes and reads only the lower 32 bits of the sequence number.
        if self.peer_sequence.is_some_and(|expected| header[12..] != expected.to_be_bytes()) {
            return Err("the Wrap token is out of sequence");
        }
        Ok(message)
    }

    fn verify(&self, usage: Usage, mut header: [u8; 16], checksum_len: usize, body: &[u8]) -> Option<Vec<u8>> {
        let (message, checksum) = body.split_at(body.len().checked_sub(checksum_len)?);
        header[4..6].fill(0);
        is_equal(checksum, &self.key.checksum(usage, &[message, &header].concat())).then(|| message.to_vec())
    }

    fn unseal(&self, usage: Usage, header: [u8; 16], filler_len: usize, body: &[u8]) -> Option<Vec<u8>> {
        let plain = self.key.decrypt(usage, body)?;
        let filled = plain.strip_suffix(&header)?;
        Some(filled[..filled.len().checked_sub(filler_len)?].to_vec())
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::kerberos::crypto::EncryptionType;
    use ottla_seed_runner::fuzz::{cases, index, mutate};

    fn context(side: Side) -> Context {
        let key = Key::from_random(EncryptionType::Aes256Sha1, [3; 32]);
        Context { side, key, is_acceptor_subkey: false, own_sequence: 7, peer_sequence: Some(7) }
    }

    /// Rotates the token's body, as Windows does.
    fn rotated(mut token: Vec<u8>, count: u8) -> Vec<u8> {
        let places = usize::from(count) % (token.len() - 16);
        token[7] = count;
        token[16..].rotate_right(places);
        token
    }

    fn sealed(message: &[u8]) -> Vec<u8> {
        let header = [5, 4, SEALED, 0xff, 0, 3, 0, 0, 0, 0, 0, 0, 0, 0, 0, 7];
        let plain = [message, &[0xff; 3], &header].concat();
        [&header[..], &context(Side::Initiator).key.encrypt(Usage::InitiatorSeal, [1; 16], &plain)].concat()
    }

    #[test]
    fn signed_and_sealed_tokens_unwrap_in_any_rotation() {
        for token in [context(Side::Initiator).wrap(b"message"), sealed(b"message")] {
            for count in [0, 12, 28, 255] {
                assert_eq!(context(Side::Acceptor).unwrap(&rotated(token.clone(), count)).unwrap(), b"message");
            }
        }
    }

    #[test]
    fn a_token_is_for_one_direction_and_one_place_in_the_sequence() {
        let acceptor = context(Side::Acceptor);
        assert_eq!(context(Side::Initiator).unwrap(&acceptor.wrap(b"m")).unwrap(), b"m");
        assert_eq!(acceptor.unwrap(&acceptor.wrap(b"m")), Err("the Wrap token is for the other direction"));
        let late = Context { own_sequence: 8, ..context(Side::Initiator) }.wrap(b"m");
        assert_eq!(acceptor.unwrap(&late), Err("the Wrap token is out of sequence"));
        assert_eq!(Context { peer_sequence: None, ..acceptor }.unwrap(&late).unwrap(), b"m");
    }

    #[test]
    fn fuzz_wrap_tokens() {
        let tokens = [context(Side::Initiator).wrap(b"message"), sealed(b"message")];
        let acceptor = context(Side::Acceptor);
        cases("Wrap tokens", 1_000, |rng| {
            let mut token = tokens[index(rng, 2)].clone();
            mutate(rng, &mut token, &tokens[1]);
            assert!(acceptor.unwrap(&token).ok().is_none_or(|message| message == b"message"));
        });
    }
}
