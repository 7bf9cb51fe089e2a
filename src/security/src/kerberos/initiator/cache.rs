//! Reads the ticket cache files that `kinit` writes, in versions 3 and 4 of MIT's format.

use super::credential::{Credential, ticket_granting_service};
use super::error::{CacheError, TicketError};
use crate::kerberos::asn1::{Asn1, Flags};
use crate::kerberos::crypto::{EncryptionType, Key};
use crate::kerberos::cursor::Cursor;
use crate::kerberos::messages::{INVALID, RENEWABLE, Ticket};
use crate::kerberos::name::Principal;
use ottla_os::{environment, locations};

/// Returns the default path of a user's ticket cache.
pub(crate) fn default_path(user_id: u32) -> String {
    if locations::HAS_TICKET_CACHE_IN_HOME {
        let [home, user] = [environment::HOME, environment::USER].map(|name| std::env::var(name).unwrap_or_default());
        return format!("{home}{}krb5cc_{user}", std::path::MAIN_SEPARATOR);
    }
    format!("/tmp/krb5cc_{user_id}")
}

/// Resolves a cache name, which may have a type prefix and MIT's placeholders, to a file path.
pub(super) fn path(name: &str, user_id: u32) -> Result<String, TicketError> {
    let path =
        match name.split_once(':').filter(|(kind, _)| !kind.contains('/') && locations::after_drive(name).is_none()) {
            Some((kind, path)) if kind.eq_ignore_ascii_case("FILE") => path,
            Some((kind, _)) => {
                return Err(TicketError::CacheType {
                    name: name.into(),
                    kind: kind.into(),
                    default_path: default_path(user_id),
                });
            }
            None => name,
        };
    let path = path.replace("%{TEMP}", &locations::kerberos_temp_dir());
    let with_user = |path: String, placeholder| path.replace(placeholder, &user_id.to_string());
    Ok(["%{uid}", "%{euid}", "%{USERID}"].into_iter().fold(path, with_user))
}

/// Returns the TGT for the default principal's own realm. If there are several, the one that expires last is chosen.
pub(crate) fn tgt(bytes: &[u8]) -> Result<Credential, CacheError> {
    let Some((&[5, version @ (3 | 4)], rest)) = bytes.split_first_chunk() else {
        return Err(CacheError::UnknownFormat);
    };
    let mut file = Cursor::<4>(rest);
    let client = file.header(version).ok_or(CacheError::Corrupt)?;
    let service = ticket_granting_service(&client.realm, &client.realm);
    // As in MIT's library, the list ends at a truncated entry: another program may be appending it. Configuration
    // entries are skipped, because they have other service names.
    let entries = std::iter::from_fn(|| file.entry(version));
    let own = entries.filter(|entry| entry.client == client && entry.server == service && !entry.flags.has(INVALID));
    let entry = own.max_by_key(|entry| entry.end_s).ok_or_else(|| CacheError::NoTicket(service.clone()))?;
    let etype = EncryptionType::from_number(entry.etype).ok_or(CacheError::UnsupportedType { etype: entry.etype })?;
    Ok(Credential {
        client,
        server: service,
        ticket: Ticket::decode(entry.ticket).ok_or(CacheError::Corrupt)?,
        key: Key::new(etype, entry.key).ok_or(CacheError::Corrupt)?,
        start_ms: i64::from(entry.start_s) * 1000,
        end_ms: i64::from(entry.end_s) * 1000,
        is_renewable: entry.flags.has(RENEWABLE) && entry.renew_until_s > entry.end_s,
    })
}

struct Entry<'a> {
    client: Principal,
    server: Principal,
    etype: i32,
    key: &'a [u8],
    start_s: u32,
    end_s: u32,
    renew_until_s: u32,
    flags: Flags,
    ticket: &'a [u8],
}

impl<'a> Cursor<'a, 4> {
    /// Returns the cache's principal.
    fn header(&mut self, version: u8) -> Option<Principal> {
        if version == 4 {
            let len = self.short()?;
            self.take(len.into())?;
        }
        self.principal()
    }

    fn entry(&mut self, version: u8) -> Option<Entry<'a>> {
        let client = self.principal()?;
        let server = self.principal()?;
        if version == 3 {
            // Version 3 stores the key type twice.
            self.short()?;
        }
        let etype = self.short()?.cast_signed().into();
        let key = self.counted()?;
        let [auth_s, start_s, end_s, renew_until_s] = [self.long()?, self.long()?, self.long()?, self.long()?];
        let _is_user_to_user = self.take(1)?;
        let flags = Flags(self.long()?);
        let _addresses = self.skip_list()?;
        let _authorization_data = self.skip_list()?;
        let ticket = self.counted()?;
        let _second_ticket = self.counted()?;
        Some(Entry { client, server, etype, key, start_s: start_s.max(auth_s), end_s, renew_until_s, flags, ticket })
    }

    fn principal(&mut self) -> Option<Principal> {
        let _name_type = self.long()?;
        let count = self.long()?;
        let realm = self.text()?;
        Some(Principal { components: (0..count).map(|_| self.text()).collect::<Option<_>>()?, realm })
    }

    /// Skips a list, and returns the number of its items.
    fn skip_list(&mut self) -> Option<u32> {
        let count = self.long()?;
        for _ in 0..count {
            self.short()?;
            self.counted()?;
        }
        Some(count)
    }
}
