//! The messages of RFC 4120, section 5, with the RFC's names. Unused fields are not declared, and the decoder skips
//! them.

use super::asn1::{Asn1, Flags, Time, sequence};
use super::crypto::{Confounder, EncryptionType, Key, Usage};
use super::name::Principal;

/// Flags of a ticket. KDC-REQ asks for them with the same bits.
pub(crate) const INVALID: Flags = Flags::bit(7);
pub(crate) const RENEWABLE: Flags = Flags::bit(8);
/// Options of KDC-REQ.
pub(crate) const CANONICALIZE: Flags = Flags::bit(15);
pub(crate) const RENEW: Flags = Flags::bit(30);
/// An option of AP-REQ.
pub(crate) const MUTUAL_REQUIRED: Flags = Flags::bit(2);

pub(crate) const NT_PRINCIPAL: i32 = 1;
pub(crate) const NT_SRV_INST: i32 = 2;
pub(crate) const NT_SRV_HST: i32 = 3;

pub(crate) const PA_TGS_REQ: i32 = 1;
pub(crate) const PA_ENC_TIMESTAMP: i32 = 2;
pub(crate) const PA_ETYPE_INFO2: i32 = 19;

sequence! {
    /// A principal's name without its realm. The name type is only a hint; the components identify the principal.
    #[derive(Debug)]
    PrincipalName {
        [0] name_type: i32,
        [1] name_string: Vec<String>,
    }
}

impl PrincipalName {
    pub(crate) fn in_realm(&self, realm: &str) -> Principal {
        Principal { components: self.name_string.clone(), realm: realm.to_owned() }
    }
}

sequence! {
    #[derive(Debug)]
    EncryptedData {
        [0] etype: i32,
        /// The key version is signed, because Active Directory's read-only domain controllers send it that way, and
        /// their tickets must be re-encoded unchanged.
        [1] kvno: Option<i32>,
        [2] cipher: Vec<u8>,
    }
}

impl EncryptedData {
    pub(crate) fn seal(key: &Key, usage: Usage, confounder: Confounder, message: &impl Asn1) -> EncryptedData {
        let cipher = key.encrypt(usage, confounder, &message.encode());
        EncryptedData { etype: key.etype().number(), kvno: None, cipher }
    }

    /// Decrypts and decodes the data. Returns `None` if the key is wrong, or the data was modified or is not a `T`.
    pub(crate) fn open<T: Asn1>(&self, key: &Key, usage: Usage) -> Option<T> {
        if self.etype != key.etype().number() {
            return None;
        }
        T::decode(&key.decrypt(usage, &self.cipher)?)
    }
}

sequence! {
    /// A key of any type.
    EncryptionKey {
        [0] keytype: i32,
        [1] keyvalue: Vec<u8>,
    }
}
opaque!(EncryptionKey);

impl EncryptionKey {
    /// Converts the key. Returns `None` if its type is unsupported or its length is wrong.
    pub(crate) fn key(&self) -> Option<Key> {
        Key::new(EncryptionType::from_number(self.keytype)?, &self.keyvalue)
    }
}

impl From<&Key> for EncryptionKey {
    fn from(key: &Key) -> EncryptionKey {
        EncryptionKey { keytype: key.etype().number(), keyvalue: key.bytes().to_vec() }
    }
}

sequence! {
    Checksum {
        [0] cksumtype: i32,
        [1] checksum: Vec<u8>,
    }
}
// A GSS checksum can contain delegated credentials, so it must not be printed.
opaque!(Checksum);

impl Checksum {
    pub(crate) fn keyed(key: &Key, usage: Usage, data: &[u8]) -> Checksum {
        Checksum { cksumtype: key.etype().checksum_type(), checksum: key.checksum(usage, data) }
    }
}

sequence! {
    #[derive(Debug)]
    Ticket application(1) [0] == 5 {
        [1] realm: String,
        [2] sname: PrincipalName,
        [3] enc_part: EncryptedData,
    }
}

sequence! {
    /// The encrypted part of a ticket. Addresses and authorization data are omitted, because Kafka ignores them.
    #[derive(Debug)]
    EncTicketPart application(3) {
        [0] flags: Flags,
        [1] key: EncryptionKey,
        [2] crealm: String,
        [3] cname: PrincipalName,
        [5] authtime: Time,
        [6] starttime: Option<Time>,
        [7] endtime: Time,
    }
}

sequence! {
    /// METHOD-DATA is a `Vec` of these.
    #[derive(Debug)]
    PaData {
        [1] padata_type: i32,
        [2] padata_value: Vec<u8>,
    }
}

sequence! {
    /// What PA-ENC-TIMESTAMP encrypts.
    #[derive(Debug)]
    PaEncTsEnc {
        [0] patimestamp: Time,
        [1] pausec: Option<u32>,
    }
}

sequence! {
    /// ETYPE-INFO2 is a `Vec` of these.
    #[derive(Debug)]
    EtypeInfo2Entry {
        [0] etype: i32,
    }
}

sequence! {
    #[derive(Debug)]
    AsReq application(10) [1] == 5 [2] == 10 {
        [3] padata: Option<Vec<PaData>>,
        [4] req_body: KdcReqBody,
    }
}

sequence! {
    #[derive(Debug)]
    TgsReq application(12) [1] == 5 [2] == 12 {
        [3] padata: Option<Vec<PaData>>,
        [4] req_body: KdcReqBody,
    }
}

sequence! {
    #[derive(Debug)]
    KdcReqBody {
        [0] kdc_options: Flags,
        [1] cname: Option<PrincipalName>,
        [2] realm: String,
        [3] sname: Option<PrincipalName>,
        [5] till: Time,
        [6] rtime: Option<Time>,
        [7] nonce: u32,
        [8] etype: Vec<i32>,
    }
}

sequence! {
    #[derive(Debug)]
    AsRep application(11) [0] == 5 [1] == 11 {
        [2] padata: Option<Vec<PaData>>,
        [3] crealm: String,
        [4] cname: PrincipalName,
        [5] ticket: Ticket,
        [6] enc_part: EncryptedData,
    }
}

sequence! {
    #[derive(Debug)]
    TgsRep application(13) [0] == 5 [1] == 13 {
        [3] crealm: String,
        [4] cname: PrincipalName,
        [5] ticket: Ticket,
        [6] enc_part: EncryptedData,
    }
}

sequence! {
    /// EncASRepPart or EncTGSRepPart. MIT's KDC gives both the second one's tag.
    #[derive(Debug)]
    EncKdcRepPart application(26, 25) {
        [0] key: EncryptionKey,
        [2] nonce: u32,
        [4] flags: Flags,
        [5] authtime: Time,
        [6] starttime: Option<Time>,
        [7] endtime: Time,
        [8] renew_till: Option<Time>,
        [9] srealm: String,
        [10] sname: PrincipalName,
    }
}

sequence! {
    #[derive(Debug)]
    ApReq application(14) [0] == 5 [1] == 14 {
        [2] ap_options: Flags,
        [3] ticket: Ticket,
        [4] authenticator: EncryptedData,
    }
}

sequence! {
    #[derive(Debug)]
    Authenticator application(2) [0] == 5 {
        [1] crealm: String,
        [2] cname: PrincipalName,
        [3] cksum: Option<Checksum>,
        [4] cusec: u32,
        [5] ctime: Time,
        [6] subkey: Option<EncryptionKey>,
        [7] seq_number: Option<u32>,
    }
}

sequence! {
    #[derive(Debug)]
    ApRep application(15) [0] == 5 [1] == 15 {
        [2] enc_part: EncryptedData,
    }
}

sequence! {
    #[derive(Debug)]
    EncApRepPart application(27) {
        [0] ctime: Time,
        [1] cusec: u32,
        [2] subkey: Option<EncryptionKey>,
        [3] seq_number: Option<u32>,
    }
}

sequence! {
    #[derive(Debug)]
    KrbError application(30) [0] == 5 [1] == 30 {
        [4] stime: Time,
        [5] susec: u32,
        [6] error_code: super::errors::ErrorCode,
        [12] e_data: Option<Vec<u8>>,
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::kerberos::errors::ErrorCode;
    use crate::kerberos::mint::Mint;
    use ottla_seed_runner::fuzz::{cases, index, mutate};

    /// Returns the encoded message, and a function that decodes and re-encodes messages of its type.
    fn sample<T: Asn1>(message: T) -> (Vec<u8>, fn(&[u8]) -> Option<Vec<u8>>) {
        (message.encode(), |bytes| T::decode(bytes).map(|message| message.encode()))
    }

    #[test]
    fn fuzz_replies() {
        let mint = Mint::new("alice@R", "kafka/host@R", EncryptionType::Aes128Sha1, 1_800_000_000_000);
        let ApReq { ticket, authenticator: enc_part, .. } = mint.request();
        let EncTicketPart { flags, key, crealm, cname, authtime, starttime, endtime } = mint.ticket;
        let info = vec![EtypeInfo2Entry { etype: 17 }];
        let methods = vec![PaData { padata_type: PA_ETYPE_INFO2, padata_value: info.encode() }];
        let (srealm, sname) = (ticket.realm.clone(), ticket.sname.clone());
        let samples = [
            sample(info),
            sample(KrbError {
                stime: authtime,
                susec: 1,
                error_code: ErrorCode::PREAUTH_REQUIRED,
                e_data: Some(methods.encode()),
            }),
            sample(EncApRepPart { ctime: authtime, cusec: 1, subkey: Some(key.clone()), seq_number: Some(u32::MAX) }),
            sample(EncKdcRepPart {
                key,
                nonce: 1,
                flags,
                authtime,
                starttime,
                endtime,
                renew_till: None,
                srealm,
                sname,
            }),
            sample(ApRep { enc_part: enc_part.clone() }),
            sample(TgsRep {
                crealm: crealm.clone(),
                cname: cname.clone(),
                ticket: ticket.clone(),
                enc_part: enc_part.clone(),
            }),
            sample(AsRep { padata: Some(methods), crealm, cname, ticket, enc_part }),
        ];
        assert!(samples.iter().all(|(good, rewrite)| rewrite(good).as_ref() == Some(good)));
        cases("Kerberos replies", 4_000, |rng| {
            let (good, rewrite) = &samples[index(rng, samples.len())];
            let mut bytes = good.clone();
            mutate(rng, &mut bytes, good);
            assert!(rewrite(&bytes).is_none_or(|written| rewrite(&written) == Some(written)));
        });
    }
}
